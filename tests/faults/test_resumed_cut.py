"""Rare states in which a run finds a cut. The tests build on each other, in one zone."""

import signal
import time
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
from tests.e2e.clients import unit
from tests.e2e.conftest import wait_whole
from tests.e2e.lab import LEADER
from tests.e2e.running import run, wait_until
from tests.faults.cutting import FROZEN, MIGRATED, fails_after, rehearsed_zone, rollout, writes
from tests.faults.faults import (
    API_PORT,
    TABLE,
    api_closed,
    revive,
    ssh_black_holed,
    stop_and_mask,
)
from tests.faults.test_cut import is_taken_back, kill_in_the_outage, require_nothing_lost
from tests.faults.trial import FAILED, REFUSED, Trial, told

pytestmark = [pytest.mark.faults]

#: Longer than the stand-by waits for its real server list.
STALLED_S = 6


@pytest.fixture(scope="module")
def cut() -> Iterator[Trial]:
    with rehearsed_zone("faults-resumed", "flr", "10.201.93") as zone:
        yield zone


def test_a_seed_discards_the_copy_and_the_stand_by_of_an_earlier_attempt(cut: Trial):
    lab, new = cut.lab, cut.new(1)
    lab.onebaton("rollout", "--until", "held")
    lab.onebaton("rollout", "--until", "provisioned", "--cut", "offline")
    assert unit(lab, new) == ["inactive", "masked"]
    assert lab.sh(new, "mariadb -Ne \"SHOW DATABASES LIKE 'open%'\"").split() == ["opennebula"]


def revive_old_servers(cut: Trial) -> None:
    lab = cut.lab
    for address in lab.addresses("a"):
        revive(lab, address)
    wait_until(
        "an old leader",
        lambda: any((lab.raft(a) or {}).get("STATE") == LEADER for a in lab.addresses("a")),
    )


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


def test_an_old_server_leads_again_and_the_released_one_has_not_written(cut: Trial):
    lab = cut.lab
    with writes(lab) as seen:
        with rollout(cut) as command, ExitStack() as fault:
            command.wait_for_line(MIGRATED)
            with command.frozen():
                # Without its timer, it stays a candidate with the old list after its release.
                lab.sh(cut.new(1), "ln -s /bin/true /usr/local/sbin/systemd-run")
                fault.enter_context(api_closed(lab, cut.new(1), f"{lab.net}.1"))
                time.sleep(STALLED_S)
            command.wait_for_line("stand-by released: ")
            command.signal(signal.SIGKILL)
        lab.sh(cut.new(1), "rm /usr/local/sbin/systemd-run")
        revive_old_servers(cut)
        is_taken_back(cut, seen, run(lab.command("rollout")), "may lead too")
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
    revive_old_servers(cut)
    told(run(lab.command("rollout")), REFUSED, "has accepted writes of its own")
    lab.call(lab.endpoint(cut.old(1)), "one.template.allocate", 'NAME="written to the old"')
    for address in lab.addresses("a"):
        stop_and_mask(lab, address)
        lab.sh(address, f"ip address flush to {lab.vips[0]}")
    lab.sh(cut.new(1), f"arping -c 1 -U -I eth0 {lab.vips[0]} || true")
    lab.onebaton("rollout")
    wait_whole(lab, "b")
    lab.require_none_lost(lab.addresses("b"), seen.traffic)
    assert cut.vip_holders() == [cut.new(1)]


def test_a_rollback_cannot_keep_the_writes_of_both_generations(cut: Trial):
    lab = cut.lab
    told(run(lab.command("rollback", "--yes")), REFUSED, "has accepted writes since the cut")
    lab.onebaton("rollback", "--yes", "--discard-writes")
    wait_whole(lab, "a")
    assert "written to the old" in lab.call(lab.vip, "one.templatepool.info", -2, -1, -1)


def test_a_cut_that_fails_after_the_new_server_has_led_is_not_rolled_back(cut: Trial):
    """Clients reach it at the virtual IP, but onebaton does not at its own address."""
    lab, new = cut.lab, cut.new(1)
    block = (
        f"nft 'add table {TABLE}; add chain {TABLE} input {{ type filter hook input priority 0; }};"
        f" add rule {TABLE} input ip daddr {new} tcp dport {API_PORT} drop'"
    )
    with writes(lab) as seen:
        outcome = fails_after(cut, FROZEN, lambda: lab.sh(new, block))
        told(outcome, FAILED, "was not rolled back", "leads the new zone")
        lab.sh(new, f"nft delete table {TABLE}")
        lab.onebaton("rollout")
    wait_whole(lab, "b")
    lab.require_none_lost(lab.addresses("b"), seen.traffic)
    assert seen.watch.leaders_at_a_time() == []


def test_a_new_follower_is_unreachable_in_a_rollback(cut: Trial):
    with ssh_black_holed(cut.lab, cut.new(3)):
        outcome = run(cut.lab.command("rollback", "--yes"))
    assert outcome.status == 0, outcome.err
    assert f"{cut.node(3)} cannot be reached" in outcome.err
    stop_and_mask(cut.lab, cut.new(3))
    wait_whole(cut.lab, "a")
