"""Without a fault, the supervisor costs little and does nothing, even on an overloaded machine.

``LOAD_MINUTES`` is the duration of the overload.
"""

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator

import pytest
from tests.e2e.renames import Renames
from tests.e2e.unattended import list_differences, wait_for_none
from tests.real.packages import LATEST
from tests.real.unattended.site import UnattendedLab, unattended_zone

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]

LOAD, LOAD_MINUTES = 20, int(os.environ.get("LOAD_MINUTES", "30"))
PID = "$(systemctl show --value -p MainPID onebaton-supervisor)"
#: The supervisor looks more often for 30 s after a change.
SETTLE_S, IDLE_S = 35, 60


@pytest.fixture(scope="module")
def lab() -> Iterator[UnattendedLab]:
    with unattended_zone(LATEST, "test_quiet") as made:
        yield made


def read_processor_s(lab: UnattendedLab, address: str) -> float:
    """Of the supervisor and of the programs that it has run."""
    ticks = lab.sh(address, f"cut -d ' ' -f 14-17 /proc/{PID}/stat").split()
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


@contextlib.contextmanager
def overloaded() -> Iterator[None]:
    """Each loop has a session of its own, and so the same share as a node's process."""
    loop = ["timeout", f"{LOAD_MINUTES + 5}m", "sh", "-c", "while :; do :; done"]
    loops = [subprocess.Popen(loop, start_new_session=True) for _ in range(LOAD)]
    try:
        yield
    finally:
        for one in loops:
            one.terminate()
            one.wait()


def require_idle(lab: UnattendedLab) -> None:
    time.sleep(SETTLE_S)
    before = {address: read_processor_s(lab, address) for address in lab.running()}
    time.sleep(IDLE_S)
    for address, seconds in before.items():
        share = (read_processor_s(lab, address) - seconds) / IDLE_S
        memory_kib = int(lab.sh(address, f"ps -o rss= -p {PID}"))
        print(f"{address}: {share:.1%} of a core, {memory_kib / 1000:.0f} MB")  # noqa: T201 - the figure
        assert share < 0.02
        assert memory_kib < 50_000


def test_an_idle_supervisor_costs_little(lab: UnattendedLab):
    require_idle(lab)


def test_an_overload_is_not_taken_for_a_fault(lab: UnattendedLab):
    servers, renames, since = lab.running(), Renames(lab, rows=800), int(time.time())
    with overloaded():
        while time.time() - since < LOAD_MINUTES * 60:
            with renames.writing():
                time.sleep(60)
            wait_for_none(lambda: list_differences(lab, servers, renames))
        assert os.getloadavg()[0] >= LOAD
    journal = f"journalctl --quiet --unit onebaton-supervisor --since @{since}"
    assert [lab.sh(address, journal) for address in servers] == [""] * len(servers)
