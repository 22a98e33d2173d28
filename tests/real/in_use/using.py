"""Runs a block while users work, and checks the cloud afterwards."""

import contextlib
from collections.abc import Iterator

from tests.e2e.running import wait_until
from tests.real.in_use.checker import find_differences
from tests.real.in_use.gates import Gates
from tests.real.in_use.site import Site
from tests.real.in_use.workload import Workload
from tests.real.zone import Zone

from onebaton.core.process import ProgramError

#: How long after a command the cloud has to be at rest.
SETTLE_S = 120.0
#: By how much each of the drivers' commands is slowed down while users work. That also leaves the
#: processors to the front-ends.
DELAY_S = 10.0


def require_consistent(site: Site, list_unanswered=list) -> None:
    found = []

    def is_consistent() -> bool:
        try:
            found[:] = [*list_unanswered(), *find_differences(site)]
        except ProgramError as error:  # a domain can end while the domains are read
            found[:] = error.details
        return not found

    with contextlib.suppress(AssertionError):
        wait_until("a cloud at rest", is_consistent, timeout_s=SETTLE_S, interval_s=3)
    assert not found, found
    site.require_guest_reporting()


@contextlib.contextmanager
def in_use(
    site: Site, zone: Zone, operation: str, *, seed: int, may_idle: bool = False
) -> Iterator[None]:
    """Users work during the block. Afterwards each has an answer, and the cloud is consistent.

    :param may_idle: the test does not depend on an operation running at every moment.
    """
    with (
        Gates(site.estate).delaying(DELAY_S),
        Workload(site, seed) as workload,
        zone.under_writes(f"{operation}, in use"),
    ):
        yield
    require_consistent(site, workload.list_unanswered)
    idle_s, outcomes = workload.measure_idle_s(), sorted(workload.count_outcomes().items())
    print(f"{operation}: idle for {idle_s:.1f} s", outcomes)  # noqa: T201 - for a human to read
    assert outcomes
    assert may_idle or idle_s == 0
