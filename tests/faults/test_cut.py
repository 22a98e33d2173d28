"""A change of the schema that fails in the middle of its outage: the old generation serves again.

One zone, whose tests build on each other: each taking back leaves it as it was, and the last
one changes the schema for good.
"""

import contextlib
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.e2e.clients import unit
from tests.e2e.conftest import wait_whole
from tests.e2e.running import Outcome, wait_until
from tests.faults.cutting import (
    BROKEN,
    FROZEN,
    MIGRATED,
    NEXT,
    OLD,
    Seen,
    fails_after,
    rehearsed_zone,
    rollout,
    writes,
)
from tests.faults.diverged import heal_diverged
from tests.faults.faults import (
    kill_server,
    migrator_trap,
    record_of_its_own,
    remove_machine,
    server_does_not_start,
    ssh_black_holed,
    stop_and_mask,
)
from tests.faults.test_killed import kill_at_each_transition, kinds
from tests.faults.trial import DEADLINE, FAILED, REFUSED, UNAVAILABLE, Trial, told

pytestmark = [pytest.mark.faults]

#: What is said, whatever the reason.
TAKEN_BACK = "the cut-over failed and was rolled back; the old generation serves"
#: Longer than a cut-over takes here, and shorter than the migrator sleeps.
MAX_OUTAGE_S, SLEEP_S = 15, 600
#: What old servers need after that to ask, to start and to elect one of them.
RETURN_S = 60
SLOW = f"time.sleep({SLEEP_S})"
#: How long clients go on writing to the zone that serves again, in seconds.
AFTERWARDS_S = 2.0


@pytest.fixture(scope="module")
def cut() -> Iterator[Trial]:
    with rehearsed_zone("faults-cut", "flc", "10.201.13") as zone:
        zone.lab.onebaton("rollout", "--until", "provisioned")
        yield zone


def is_taken_back(zone: Trial, seen: Seen, outcome: Outcome, *texts: str) -> None:
    """The old generation serves, by itself; to be called while clients still write."""
    told(outcome, FAILED, TAKEN_BACK, *texts)
    assert zone.lab.call(zone.lab.vip, "one.system.version") == OLD
    back = len(seen.traffic.writes["vip"].successes)
    time.sleep(AFTERWARDS_S)
    assert len(seen.traffic.writes["vip"].successes) > back
    assert len(zone.vip_holders()) == 1


def require_nothing_lost(zone: Trial, seen: Seen) -> None:
    """All that was acknowledged is on each old server, and nobody else led or leads.

    The new machines are stopped for good, and no record of a cut is left.
    """
    lab = zone.lab
    wait_whole(lab, "a")
    assert len(seen.traffic.acknowledged) > 0
    for address in lab.addresses("a"):
        assert lab.call(lab.endpoint(address), "one.system.version") == OLD
    heal_diverged(lab)
    lab.require_none_lost(lab.addresses("a"), seen.traffic)
    assert seen.watch.looks > 50
    assert seen.watch.rival_holders() == []
    assert seen.watch.leaders_at_a_time() == []
    assert set(seen.watch.leaders()) <= set(lab.addresses("a"))
    node = lab.addresses("b")[0]
    assert unit(lab, node) == ["inactive", "masked"]
    assert not (lab.folder / "state" / "cutover.json").exists()
    seen.traffic.show()
    print(f"led: {seen.watch.leaders()}")  # noqa: T201 - for a human to judge


def brief_outage(zone: Trial) -> Path:
    """A configuration that allows an outage of a few seconds."""
    strategy = f"  strategy: {zone.lab.strategy}\n"
    return zone.lab.variant("brief", (strategy, f"{strategy}  max_outage_s: {MAX_OUTAGE_S}\n"))


def test_an_outage_that_takes_too_long(cut: Trial):
    """The migrator hangs in the last batch, past the longest outage that is allowed."""
    brief = brief_outage(cut)
    with writes(cut.lab) as seen, migrator_trap(cut.lab, cut.new(1), SLOW) as arm:
        outcome = fails_after(cut, FROZEN, arm, config=brief)
        is_taken_back(cut, seen, outcome)
        assert "onedb" not in cut.lab.sh(cut.new(1), "ps -u oneadmin -o args= || true")
    require_nothing_lost(cut, seen)
    gap_s, _, _ = seen.traffic.writes["vip"].longest_gap()
    assert MAX_OUTAGE_S < gap_s < SLEEP_S


def test_the_migrator_fails_in_the_last_batch(cut: Trial):
    with writes(cut.lab) as seen, migrator_trap(cut.lab, cut.new(1), BROKEN) as arm:
        outcome = fails_after(cut, FROZEN, arm)
        is_taken_back(cut, seen, outcome, "broken for this test")
    require_nothing_lost(cut, seen)


def test_the_last_batch_leaves_other_rows_than_the_old_leader_has(cut: Trial):
    spoil = "mariadb opennebula_warm -e 'UPDATE document_pool SET uid = 7'"
    with writes(cut.lab) as seen:
        outcome = fails_after(cut, FROZEN, lambda: cut.lab.sh(cut.new(1), spoil))
        is_taken_back(cut, seen, outcome, "differ from", "document_pool")
    require_nothing_lost(cut, seen)


def test_an_old_follower_has_a_record_that_the_leader_lacks(cut: Trial):
    lab, follower = cut.lab, cut.follower()
    with writes(lab) as seen, rollout(cut) as command, contextlib.ExitStack() as fault:
        with command.frozen_at("started", "cut-over:"):
            fault.enter_context(record_of_its_own(lab, follower))
        is_taken_back(cut, seen, command.finish(), "other databases hold records that it lacks")
    require_nothing_lost(cut, seen)


def test_the_held_server_dies_right_before_its_release(cut: Trial):
    with writes(cut.lab) as seen:
        outcome = fails_after(cut, MIGRATED, lambda: kill_server(cut.lab, cut.new(1)))
        is_taken_back(cut, seen, outcome, "oned is not running on flc-b1")
    require_nothing_lost(cut, seen)


def test_the_offline_migration_the_new_server_does_not_start(cut: Trial):
    with writes(cut.lab) as seen, contextlib.ExitStack() as fault:
        outcome = fails_after(
            cut,
            FROZEN,
            lambda: fault.enter_context(server_does_not_start(cut.lab, cut.new(1))),
            "--cut",
            "offline",
        )
        is_taken_back(cut, seen, outcome, "oned on flc-b1 exited during startup")
    require_nothing_lost(cut, seen)


def test_an_old_machine_that_cannot_be_reached_before_the_outage(cut: Trial):
    """Each old server is prepared for its return first: where that fails, none is stopped."""
    lab, gone = cut.lab, cut.follower()
    with writes(lab) as seen, rollout(cut) as command, contextlib.ExitStack() as fault:
        with command.frozen_at("started", "cut-over:"):
            fault.enter_context(ssh_black_holed(lab, gone))
        told(command.finish(), UNAVAILABLE, "does not answer over ssh")
        assert lab.call(lab.vip, "one.system.version") == OLD
    wait_whole(lab, "a")
    lab.require_none_lost(lab.addresses("a"), seen.traffic)
    assert seen.watch.rival_holders() == []
    assert len(seen.watch.leaders()) == 1
    assert not (lab.folder / "state" / "cutover.json").exists()


def kill_in_the_outage(zone: Trial) -> None:
    with rollout(zone) as command:
        command.wait_for_line("last record known: ")
        command.signal(signal.SIGKILL)


def test_killed_in_the_outage_and_the_new_machine_is_lost(cut: Trial):
    lab = cut.lab
    with writes(lab) as seen:
        kill_in_the_outage(cut)
        remove_machine(lab, cut.new(1))
        with rollout(cut) as command:
            is_taken_back(cut, seen, command.finish())
    wait_whole(lab, "a")
    heal_diverged(lab)
    lab.require_none_lost(lab.addresses("a"), seen.traffic)


def test_killed_in_the_outage_and_run_again_at_once(cut: Trial):
    """It is finished. Then all new servers fail, and it is taken back without a leader."""
    lab = cut.lab
    with writes(lab) as seen:
        kill_in_the_outage(cut)
        lab.onebaton("rollout")
    wait_whole(lab, "b")
    assert lab.problems(seen.traffic, generation="b", version=NEXT, kept="a") == []
    assert seen.watch.leaders_at_a_time() == []
    for address in lab.addresses("b"):
        stop_and_mask(lab, address)
    assert "every write since the cut kept" in lab.onebaton("rollback", "--yes", capture=True)
    wait_whole(lab, "a")
    lab.require_none_lost(lab.addresses("a"), seen.traffic)


def test_killed_in_the_outage_and_not_run_again(cut: Trial):
    """The zone serves again by itself, and the next run understands what happened.

    Until the new server is released it is the old generation that comes back, then the new one.
    """
    lab = cut.lab
    brief = brief_outage(cut)
    for line, versions in (
        (FROZEN, {OLD}),
        ("last record known: ", {OLD}),
        # The release follows within milliseconds, and may be on its way before the kill.
        ("last rows compared: ", {OLD, NEXT}),
        ("stand-by released: ", {NEXT}),
    ):
        with writes(lab) as seen:
            with rollout(cut, config=brief) as command:
                command.wait_for_line(line)
                command.signal(signal.SIGKILL)
            served_since = len(seen.traffic.writes["vip"].successes)
            wait_until(
                f"the zone to serve by itself, killed after {line!r}",
                lambda seen=seen, before=served_since: (
                    len(seen.traffic.writes["vip"].successes) > before + 10
                ),
                timeout_s=MAX_OUTAGE_S + RETURN_S,
            )
            version = lab.call(lab.vip, "one.system.version")
            assert version in versions, line
        seen.traffic.show()
        assert seen.watch.rival_holders() == []
        assert seen.watch.leaders_at_a_time() == []
        generation = "a" if version == OLD else "b"
        leader = lab.leader()
        assert leader in lab.addresses(generation)
        lab.require_none_lost([leader], seen.traffic)
        lab.onebaton("rollout")
        wait_whole(lab, "b")
        lab.onebaton("rollback", "--yes")
        wait_whole(lab, "a")


def test_killed_at_every_transition_it_is_cut_over(cut: Trial):
    """Nothing that was taken back is in the way; what each run left, the next one goes on from.

    Killed within the outage, it is finished or taken back.
    """
    lab = cut.lab
    with writes(lab) as seen:
        killed_at = kill_at_each_transition(
            cut, "rollout", honest=(FAILED, REFUSED, UNAVAILABLE, DEADLINE), outage=True
        )
        time.sleep(AFTERWARDS_S)
    print(*killed_at, sep="\n")  # noqa: T201 - for a human to judge
    wait_whole(lab, "b")
    assert lab.problems(seen.traffic, generation="b", version=NEXT, kept="ab") == []
    assert seen.watch.rival_holders() == []
    assert seen.watch.leaders_at_a_time() == []
    for address in lab.addresses("a"):
        assert unit(lab, address) == ["inactive", "masked"]
    begun = kinds(killed_at, "started")
    assert {"hold": 1, "cut-over": 1, "join": 2}.items() <= begun.items()
    assert {"cut-over": 1, "join": 2}.items() <= kinds(killed_at, "done", "failed").items()
