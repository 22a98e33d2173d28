"""For all tests in memory: a simulated cluster answers at once, and always in the same order."""

from collections.abc import Iterator

import pytest
from tests.fakes.simulated.tool import AtOnce

from onebaton.core.concurrency import parallel


@pytest.fixture(autouse=True, scope="module")
def _no_threads() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(parallel, "ThreadPoolExecutor", AtOnce)
        yield
