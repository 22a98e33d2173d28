"""The one zone of ``make test``: faults, a roll, a cut-over and a rollback, all under writes.

The commands run as under sudo. Each test starts from the result of the previous one.
"""

import json
import time
from collections.abc import Iterator

import pytest
from tests.e2e.clients import Clients, clients, prove
from tests.e2e.conftest import LATEST, NEW, OLD, lab_of, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.login import logged_in
from tests.e2e.renames import Renames
from tests.e2e.running import run, wait_until
from tests.e2e.unattended import require_survival
from tests.faults.faults import partition
from tests.faults.outages import cause, cut_off
from tests.raft.faults import Fault, Kind

pytestmark = pytest.mark.e2e


@pytest.fixture(scope="module")
def zone() -> Iterator[Lab]:
    with (
        logged_in(),
        lab_of("main-path", "main", "10.201.111", version=NEW, bakes=(OLD, NEW, LATEST)) as lab,
    ):
        lab.onebaton("bootstrap", "--version", OLD)
        wait_whole(lab)
        yield lab


def run_under_writes(lab: Lab, *words: str) -> tuple[Clients, dict]:
    """Returns the clients and the report."""
    with clients(lab) as used:
        outcome = run(lab.command(*words, "--json"))
        assert outcome.status == 0, outcome.err
        wait_until("each operation on each pool", lambda: not used.churn.unused())
    return used, json.loads(outcome.out)


@pytest.fixture(scope="module")
def renames(zone: Lab) -> Renames:
    return Renames(zone, rows=1000)


def test_a_leader_that_was_cut_off_returns_with_every_write(zone: Lab, renames: Renames):
    leader = zone.leader()
    require_survival(zone, renames, lambda: cut_off(zone, leader, 12))
    done = [row["text"] for row in zone.status()["supervisor_actions"]]
    assert any(text.startswith("killing oned: it has lost its quorum") for text in done), done


def test_a_failed_link_does_not_depose_the_leader(zone: Lab, renames: Renames):
    leader = zone.leader()
    term, follower = zone.raft(leader)["TERM"], min({*zone.running()} - {leader})

    def fail_link() -> None:
        with partition(zone, leader, follower):
            wait_until("a later term", lambda: zone.raft(follower)["TERM"] > term)
            time.sleep(3)

    require_survival(zone, renames, fail_link)
    assert (zone.leader(), zone.raft(leader)["TERM"]) == (leader, term)


def test_a_follower_returns_after_its_database(zone: Lab, renames: Renames):
    """Without a supervisor, so that systemd alone keeps it from electing itself."""
    follower = min({*zone.running()} - {zone.leader()})

    def restart_mariadb() -> None:
        zone.sh(follower, "systemctl stop onebaton-supervisor mariadb")
        wait_until(
            "the end of oned", lambda: not zone.sh(follower, "pgrep -x oned || true"), timeout_s=4
        )
        zone.sh(follower, "systemctl start mariadb onebaton-supervisor")

    require_survival(zone, renames, restart_mariadb)


def test_a_crash_of_the_leaders_database_loses_no_write(zone: Lab, renames: Renames):
    """The lock keeps a write waiting in MariaDB. ``oned`` would acknowledge it if it failed."""
    leader = zone.leader()
    term = zone.raft(leader)["TERM"]
    faults = Fault(Kind.LOCKED_DATABASE, 0, 3, (0,)), Fault(Kind.KILLED_DATABASE, 2, 0, (0,))
    require_survival(zone, renames, lambda: cause(zone, [leader], faults))
    assert (zone.leader(), zone.raft(leader)["TERM"]) == (leader, term)


def test_a_roll_loses_no_write(zone: Lab):
    # Beside the clients, creating nodes takes twice as long.
    zone.onebaton("rollout", "--until", "provisioned")
    used, _ = run_under_writes(zone, "rollout")
    prove(zone, used, "b", NEW, keeps_other=False)
    assert used.watch.leaders()[-1] == zone.addresses("b")[0]


def test_a_cut_over_with_a_stand_by_loses_no_write(zone: Lab):
    zone.onebaton("rehearse", "--version", LATEST)
    zone.onebaton("rollout", "--version", LATEST, "--until", "prepared")
    used, report = run_under_writes(zone, "rollout", "--version", LATEST)
    prove(zone, used, "a", LATEST)
    assert "hold:main-a1" in [step["step_id"] for step in report["steps"]]


def test_a_rollback_keeps_the_writes_since_the_cut(zone: Lab):
    template = zone.call(zone.vip, "one.template.allocate", 'NAME="after-the-cut"')
    used, _ = run_under_writes(zone, "rollback", "--yes")
    prove(zone, used, "b", NEW)
    assert "after-the-cut" in zone.call(zone.vip, "one.template.info", template)
