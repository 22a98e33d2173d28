"""This machine's route to the clones behind a router."""

import contextlib
from collections.abc import Iterator

from tests.e2e.running import run


@contextlib.contextmanager
def route(*words: str) -> Iterator[None]:
    """The words are those of ``ip route add``."""
    assert run(["ip", "route", "replace", *words]).status == 0
    try:
        yield
    finally:
        run(["ip", "route", "del", *words])
