"""The one zone of ``make test``. It follows the README, under writes, and then suffers faults.

A hand-built zone is adopted, cut over to nodes on its own machines, rolled back, and rolled. The
commands run as under sudo. Each test starts from the result of the previous one.
"""

import json
import re
import time
from collections.abc import Iterator

import pytest
from tests.e2e.adopted_lab import OWN, AdoptedLab, hand_built_lab
from tests.e2e.clients import Clients, clients, prove
from tests.e2e.conftest import LATEST, NEW, OLD, wait_whole
from tests.e2e.lab import Lab
from tests.e2e.login import logged_in
from tests.e2e.podman_hosts import list_nodes
from tests.e2e.renames import Renames
from tests.e2e.running import run, wait_until
from tests.e2e.unattended import require_survival
from tests.faults.faults import partition
from tests.faults.outages import cause, cut_off
from tests.raft.faults import Fault, Kind

pytestmark = pytest.mark.e2e

#: The exit status of a plan that has steps.
CHANGES = 3


@pytest.fixture(scope="module")
def zone() -> Iterator[AdoptedLab]:
    with logged_in(), hand_built_lab("main", "10.201.111") as lab:
        yield lab


def run_under_writes(lab: Lab, *words: str) -> tuple[Clients, dict]:
    """Returns the clients and the report."""
    with clients(lab) as used:
        outcome = run(lab.command(*words, "--json"))
        assert outcome.status == 0, outcome.err
        wait_until("each operation on each pool", lambda: not used.churn.unused())
    used.traffic.show()
    return used, json.loads(outcome.out)


def test_adopt_proposes_the_front_ends_as_hosts(zone: AdoptedLab):
    adopted = zone.adopt(LATEST)
    assert adopted.status == 0, adopted.err
    platform = zone.complete_draft()["platform"]
    assert (platform["kind"], platform["hosts"]) == ("podman", zone.addresses(OWN))
    assert platform["volumes"] == ["/mnt/storage:/mnt/storage"]


def test_the_preparation_leaves_the_zone_unchanged(zone: AdoptedLab):
    before = zone.servers(), zone.raft(zone.vips[0])
    for command in ("bake", "rehearse", "doctor"):
        zone.onebaton(command)
    zone.onebaton("plan", status=CHANGES)
    assert (zone.servers(), zone.raft(zone.vips[0])) == before
    assert zone.containers() == []


def test_a_cut_over_with_a_stand_by_loses_no_write(zone: AdoptedLab):
    # Beside the clients, creating nodes takes twice as long.
    zone.onebaton("rollout", "--until", "prepared")
    used, report = run_under_writes(zone, "rollout")
    prove(zone, used, "a", LATEST, kept=OWN)
    assert "hold:main-a1" in [step["step_id"] for step in report["steps"]]
    assert [*map(list_nodes, zone.hosts.values())] == [["main-a1"], ["main-a2"], ["main-a3"]]


def test_a_rollback_keeps_the_writes_since_the_cut(zone: AdoptedLab):
    template = zone.call(zone.vip, "one.template.allocate", 'NAME="after-the-cut"')
    used, _ = run_under_writes(zone, "rollback", "--yes")
    prove(zone, used, OWN, OLD, kept="a")
    assert "after-the-cut" in zone.call(zone.vip, "one.template.info", template)


def test_abort_removes_the_nodes_that_were_rolled_back(zone: AdoptedLab):
    zone.onebaton("abort", "--yes")
    assert zone.containers() == []
    wait_whole(zone, OWN)


def test_a_roll_loses_no_write(zone: AdoptedLab):
    zone.onebaton("bake", "--version", NEW)
    zone.onebaton("rollout", "--version", NEW, "--until", "provisioned")
    used, _ = run_under_writes(zone, "rollout", "--version", NEW)
    prove(zone, used, "a", NEW, kept=OWN)
    assert used.watch.leaders()[-1] == zone.addresses("a")[0]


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

    def list_exits() -> list[str]:
        journal = zone.sh(follower, "journalctl --unit opennebula --output cat")
        return re.findall(r"Main process exited, (.*)|Deactivated successfully", journal)

    def restart_mariadb() -> None:
        earlier = len(list_exits())
        zone.sh(follower, "systemctl stop onebaton-supervisor mariadb")
        exits = wait_until("the end of oned", lambda: list_exits()[earlier:])
        # By itself, it would exit only after it had failed at many statements.
        assert exits[0] == "code=killed, status=9/KILL"
        zone.sh(follower, "systemctl start mariadb onebaton-supervisor")

    require_survival(zone, renames, restart_mariadb)


def test_a_crash_of_the_leaders_database_loses_no_write(zone: Lab, renames: Renames):
    """The lock keeps a write waiting in MariaDB. ``oned`` would acknowledge it if it failed."""
    leader = zone.leader()
    term = zone.raft(leader)["TERM"]
    faults = Fault(Kind.LOCKED_DATABASE, 0, 3, (0,)), Fault(Kind.KILLED_DATABASE, 2, 0, (0,))
    require_survival(zone, renames, lambda: cause(zone, [leader], faults))
    assert (zone.leader(), zone.raft(leader)["TERM"]) == (leader, term)
