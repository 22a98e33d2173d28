"""Rare states in which a run finds a cut. The tests build on each other, in one zone."""

import signal
import time
from collections.abc import Iterator

import pytest
from tests.e2e.lab import LEADER
from tests.e2e.running import run, wait_until
from tests.faults.cutting import MIGRATED, rehearsed_zone, rollout, writes
from tests.faults.faults import revive
from tests.faults.test_cut import is_taken_back, kill_in_the_outage, require_nothing_lost
from tests.faults.trial import REFUSED, Trial, told

pytestmark = [pytest.mark.faults]

#: Longer than the stand-by waits for its real server list.
STALLED_S = 6


@pytest.fixture(scope="module")
def cut() -> Iterator[Trial]:
    with rehearsed_zone("faults-resumed", "flr", "10.201.93") as zone:
        yield zone


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("systemctl kill -s KILL opennebula; systemctl stop opennebula", "no stand-by is held"),
        ("systemctl mask opennebula; systemctl kill -s KILL opennebula", "was stopped and masked"),
    ],
    ids=["exited", "masked"],
)
def test_the_stand_by_is_gone_after_a_kill(cut: Trial, fault: str, reason: str):
    with writes(cut.lab) as seen:
        kill_in_the_outage(cut)
        cut.lab.sh(cut.new(1), fault)
        is_taken_back(cut, seen, run(cut.lab.command("rollout")), reason)
    require_nothing_lost(cut, seen)


def test_a_stalled_run_is_killed_once_the_new_server_leads(cut: Trial):
    """The stand-by stands for election with its old list first. Later both generations lead."""
    lab = cut.lab
    with writes(lab) as seen, rollout(cut) as command:
        command.wait_for_line(MIGRATED)
        with command.frozen():
            time.sleep(STALLED_S)
        command.wait_for_line("new server leads: ")
        command.signal(signal.SIGKILL)
        before = len(seen.traffic.acknowledged)
        wait_until("writes to the new server", lambda: len(seen.traffic.acknowledged) > before + 5)
    for address in lab.addresses("a"):
        revive(lab, address)
    wait_until(
        "an old leader",
        lambda: any((lab.raft(a) or {}).get("STATE") == LEADER for a in lab.addresses("a")),
    )
    told(run(lab.command("rollout")), REFUSED, "has accepted writes of its own")
