"""These tests run as a person does who has logged in, and uses sudo."""

from collections.abc import Iterator

import pytest
from tests.e2e.login import logged_in


@pytest.fixture(scope="module", autouse=True)
def _login() -> Iterator[None]:
    with logged_in():
        yield
