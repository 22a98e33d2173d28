"""Shortened lists in messages."""

import pytest

from onebaton.core.util.lists import name_some


@pytest.mark.parametrize(
    ("limit", "total", "expected"),
    [
        (3, 0, "4, 5, 6"),
        (2, 0, "4, 5 and 1 more"),
        (None, 3, "4, 5, 6"),
        (None, 40, "4, 5, 6 and 37 more"),
        (1, 40, "4 and 39 more"),
    ],
)
def test_values_that_are_not_named_are_counted(limit, total, expected):
    assert name_some([4, 5, 6], limit, total=total) == expected
