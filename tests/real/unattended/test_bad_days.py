"""Faults that have lost writes or stopped a sound zone, each ``TIMES`` times, on ``RELEASE``."""

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from tests.e2e.running import run, wait_until
from tests.e2e.unattended import list_unsound, wait_for_none
from tests.faults import outages
from tests.raft.faults import Fault, Kind, link_groups
from tests.real.packages import LATEST
from tests.real.unattended.rounds import Rounds
from tests.real.unattended.site import unattended_zone

from onebaton.core.model.secret import Secret
from onebaton.machines.oned.api import OneZone
from onebaton.supervisor.raft_rules import YIELD_S

TIMES, RELEASE = int(os.environ.get("TIMES", "5")), os.environ.get("RELEASE", LATEST)
ALL, FOLLOWERS = (0, 1, 2), (1, 2)
BAD_FILE = "/etc/mysql/mariadb.conf.d/99-bad.cnf"
REFUSE_RECORDS = "BEFORE INSERT ON logdb FOR EACH ROW SIGNAL SQLSTATE '45000'"
STRING_MATCH = Path("/usr/lib/x86_64-linux-gnu/xtables/libxt_string.so")
OF_ALL_DRIVERS, TIMER_EXPIRED = "/usr/lib/one/mads/madcommon.sh", "Failed to get heartbeat"
MAIN_PID = "systemctl show --property=MainPID opennebula"
#: The oldest records are purged, up to one that was received twice.
MARK_AFTER_PURGE = """mariadb opennebula -e "
  SELECT MIN(log_index) + 3 INTO @marked FROM logdb WHERE applied = 1;
  DELETE FROM logdb WHERE log_index < @marked AND applied = 1;
  UPDATE logdb SET applied = 0, timestamp = 0 WHERE log_index = @marked" """

pytestmark = [pytest.mark.timeout(3600), pytest.mark.usefixtures("packages")]
repeated = pytest.mark.usefixtures("_again")


@pytest.fixture(scope="module")
def rounds() -> Iterator[Rounds]:
    with unattended_zone(RELEASE, logs := f"test_bad_days-{RELEASE}") as lab:
        yield (made := Rounds(lab, logs))
        made.finish()


@pytest.fixture(scope="module", params=range(TIMES))
def _again() -> None:
    """With this scope, every fault has its first turn before any has its second."""


def on_all(rounds: Rounds, act: Callable[[str], object]) -> None:
    with ThreadPoolExecutor() as threads:
        list(threads.map(act, rounds.lab.running()))


def test_a_slow_start_takes_one_attempt_and_no_election(rounds: Rounds):
    """Each driver takes some seconds longer, so the API opens after the end of the warm-up."""
    lab, follower = rounds.lab, rounds.list_servers()[1]

    def start_slowly() -> None:
        lab.sh(follower, f"sed -i '1a sleep 2' {OF_ALL_DRIVERS}; : > /var/log/one/oned.log")
        lab.sh(follower, "systemctl kill --signal=KILL opennebula")
        wait_until(
            "its timer", lambda: TIMER_EXPIRED in lab.sh(follower, "cat /var/log/one/oned.log")
        )
        process = lab.sh(follower, MAIN_PID)
        wait_for_none(lambda: list_unsound(lab, lab.running()))
        assert lab.sh(follower, MAIN_PID) == process
        lab.sh(follower, f"sed -i 2d {OF_ALL_DRIVERS}")

    assert rounds.survive("a slow start", start_slowly)


def test_a_write_that_mariadb_refuses_is_reported(rounds: Rounds):
    """Only a change of OpenNebula can prevent this loss."""
    lab, leader = rounds.lab, rounds.lab.leader()
    group = lab.call(lab.vip, "one.secgroup.allocate", 'NAME="before"')
    lab.sh(leader, f'mariadb opennebula -e "CREATE TRIGGER refuse {REFUSE_RECORDS}"')
    lab.call(lab.vip, "one.secgroup.rename", group, "after")
    lab.sh(leader, "mariadb opennebula -e 'DROP TRIGGER refuse'")
    rounds.survive("after a refused write", lambda: None)
    assert "<NAME>before<" in lab.call(lab.vip, "one.secgroup.info", group)
    done = [row["text"] for row in lab.status()["supervisor_actions"]]
    assert any("may have acknowledged a write" in text for text in done), done


def test_doctor_names_a_supervisor_that_cannot_load_its_filter(rounds: Rounds):
    lab, follower = rounds.lab, rounds.list_servers()[1]
    problem = "cat /run/onebaton-supervisor/problem || true"

    def lose_filter() -> None:
        lab.sh(follower, f"mv {STRING_MATCH} /root; systemctl restart onebaton-supervisor")
        wait_until("its report", lambda: "xt_string" in lab.sh(follower, problem))
        said = run(lab.command("doctor", "--json")).out
        assert "cannot load its packet filter" in said, said
        lab.sh(follower, f"mv /root/{STRING_MATCH.name} {STRING_MATCH}")
        wait_until("its filter", lambda: not lab.sh(follower, problem).strip())

    assert rounds.survive("a follower without a filter", lose_filter)


@pytest.mark.parametrize(
    ("script", "state"),
    [
        ("systemctl restart mariadb", "active"),
        ("systemctl stop mariadb", "inactive"),
        (f"printf '[mariadbd]\\nbad=1\\n' > {BAD_FILE}; systemctl kill -s KILL mariadb", "failed"),
    ],
    ids=["restart", "stop", "failed start"],
)
def test_mariadb_is_shut_down_under_the_leaders_writes(rounds: Rounds, script: str, state: str):
    """Its clients do not start it again."""
    lab, servers = rounds.lab, rounds.list_servers()

    def shut_down() -> None:
        with ThreadPoolExecutor() as threads:
            threads.submit(outages.cause, lab, servers, [Fault(Kind.LOCKED_DATABASE, 0, 3, (0,))])
            time.sleep(2)
            lab.sh(servers[0], script)
        time.sleep(4)
        assert lab.sh(servers[0], "systemctl is-active mariadb || true").strip() == state
        lab.sh(servers[0], f"rm -f {BAD_FILE}; systemctl start mariadb")

    rounds.survive(script, shut_down)


def test_a_full_disk_and_a_stuck_driver(rounds: Rounds):
    lab = rounds.lab
    rounds.survive("a full disk", lambda: outages.fill_disk(lab, rounds.list_servers()[1], 10))
    rounds.survive("a stuck driver", lambda: outages.kill_oned_before_its_driver(lab, lab.leader()))


@repeated
def test_a_lost_leader(rounds: Rounds):
    rounds.survive_as_modelled([Fault(Kind.KILLED_ONED, 0, 0, (0,))])
    rounds.survive_as_modelled([Fault(Kind.LINKS, 0, 7, links=link_groups((0,), FOLLOWERS))])


@repeated
def test_one_failed_link(rounds: Rounds):
    assert rounds.survive_as_modelled([Fault(Kind.LINKS, 0, 45, links=link_groups((0,), (1,)))])


@repeated
def test_a_wrong_login(rounds: Rounds):
    rounds.survive_as_modelled([Fault(Kind.WRONG_LOGIN, 0, 20, ALL)])


@repeated
def test_a_power_cut_during_a_partition(rounds: Rounds):
    partition = Fault(Kind.LINKS, 0, 17, links=link_groups((0,), FOLLOWERS))
    rounds.survive_as_modelled([partition, Fault(Kind.POWER_CUT, 14, 1, ALL)])


@repeated
def test_a_dump_on_both_followers(rounds: Rounds):
    assert rounds.survive_as_modelled([Fault(Kind.LOCKED_DATABASE, 0, 15, FOLLOWERS)])


@repeated
def test_all_are_cut_off_from_each_other(rounds: Rounds):
    rounds.survive_as_modelled([Fault(Kind.LINKS, 0, 20, links=link_groups(ALL, ALL))])


@repeated
def test_an_idle_zone_is_left_alone(rounds: Rounds):
    """Low source ports are dropped, and each server has a harmless mark without a predecessor."""
    lab, leader = rounds.lab, rounds.lab.leader()
    term, started_at = lab.raft(leader)["TERM"], [*map(lab.started_at, lab.running())]
    on_all(rounds, lambda address: lab.sh(address, MARK_AFTER_PURGE))
    time.sleep(2)
    count = "grep -c one.zone.raftstatus /var/log/one/oned.log || true"
    logged = [lab.sh(address, count) for address in lab.running()]
    on_all(rounds, lambda address: outages.drop_low_ports(lab, address, YIELD_S + 3))
    assert [lab.sh(address, count) for address in lab.running()] == logged
    assert (lab.leader(), lab.raft(leader)["TERM"]) == (leader, term)
    assert [*map(lab.started_at, lab.running())] == started_at


@repeated
def test_a_follower_starts_in_a_disabled_zone(rounds: Rounds):
    """It is the former leader, with a record that the zone has never accepted."""
    lab, (former, *others) = rounds.lab, rounds.list_servers()

    def replace_leader() -> None:
        with outages.partition(lab, former, *others):
            wait_until("a successor", lambda: any(map(lab.held_by, others)))
            successor = lab.endpoint(next(filter(lab.held_by, others)))
            wait_until("a write", lambda: time.monotonic() - rounds.renames.times[-1] < 1)
            lab.call(successor, "one.zone.enable", lab.zone_id, False)
        wait_for_none(lambda: list_unsound(lab, lab.running()))
        lab.call(successor, "one.zone.enable", lab.zone_id, True)

    rounds.survive("a start in a disabled zone", replace_leader)


@repeated
def test_all_have_taken_term_minus_one(rounds: Rounds):
    lab, api = rounds.lab, OneZone(Secret(rounds.lab.session))
    before = lab.raft(lab.leader())["TERM"]
    # This call deposes the leader past the packet filter, so nobody writes at that moment.
    on_all(rounds, lambda address: api.heartbeat(lab.endpoint(address), -1))
    wait_for_none(lambda: list_unsound(lab, lab.running()))
    assert before < lab.raft(lab.leader())["TERM"] < before + 5000
    rounds.survive("after term -1", lambda: None)


@repeated
def test_mariadb_dies_under_the_leaders_writes(rounds: Rounds):
    """The lock keeps a write waiting in MariaDB."""
    faults = Fault(Kind.LOCKED_DATABASE, 0, 3, (0,)), Fault(Kind.KILLED_DATABASE, 2, 0, (0,))
    assert rounds.survive_as_modelled(faults)
