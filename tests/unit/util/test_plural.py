"""Numbers with their nouns."""

import pytest

from onebaton.core.util.plural import plural


@pytest.mark.parametrize(("count", "text"), [(0, "0 servers"), (1, "1 server"), (3, "3 servers")])
def test_only_one_is_singular(count, text):
    assert plural(count, "server") == text


def test_an_irregular_plural_is_given():
    assert plural(2, "address", "addresses") == "2 addresses"
