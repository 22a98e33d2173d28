"""Cut-overs that an operator takes back or makes final, in memory, killed at any point."""

from dataclasses import replace
from functools import partial

import pytest
from tests.fakes.simulated.cluster import let_die, let_happen
from tests.fakes.simulated.cutover import (
    PAUSES_S,
    accept_loss,
    assert_served_by_the_old,
    goal_of,
    moments,
    new_names,
    old_names,
    through,
    zone,
)
from tests.fakes.simulated.tool import Tool

from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.cutover import CutoverPhase


def test_discarding_brings_the_old_generation_back_without_the_newer_writes() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    cluster.clock.sleep(5.0)
    assert accept_loss(cluster) > 20
    cluster.elections.clear()
    began = cluster.clock.now()
    assert Tool(cluster, goal).rollback(discard=True) == ["reinstate:0,1,2"]
    assert cluster.elections == ["z-a2"]
    # In here the machines start one after the other.
    assert cluster.clock.now() - began < 30.0
    cluster.traffic = True
    cluster.clock.sleep(5.0)
    assert_served_by_the_old(cluster)
    for name in new_names(cluster):
        machine = cluster.machines[name]
        assert (machine.active, machine.masked, machine.database) == (False, True, None)
    through(cluster, goal)


def test_the_old_leader_wins_although_slow_starts_have_used_up_the_warm_up() -> None:
    """Only that server gets the files of the new leader's own disk."""
    goal = goal_of()
    cluster = zone(goal)
    endpoint = cluster.leader.servers[cluster.leader.server_id].endpoint
    Tool(cluster, goal).roll()

    def use_up_warm_up() -> None:
        for name in old_names(cluster):
            cluster.raft.oneds[name].heard_at = cluster.clock.now() - 2.0

    let_happen(cluster, f"before heartbeat {endpoint}", use_up_warm_up)
    cluster.elections.clear()
    Tool(cluster, goal).rollback()
    assert cluster.elections == ["z-a2"]


def test_the_report_counts_the_writes_until_the_new_servers_have_stopped() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()

    def write_until_the_step() -> None:
        if cluster.traffic:
            cluster.clock.sleep(5.0)
            accept_loss(cluster)

    tool = Tool(cluster, goal, require_lock=write_until_the_step)
    tool.rollback(discard=True)
    (reported,) = (note for note in tool.report.notes if "log records" in note)
    assert reported not in tool.reporter.notes


def test_discarding_may_die_before_and_after_each_change() -> None:
    goal = goal_of()
    trunk = zone(goal)
    Tool(trunk, goal).roll()
    trunk.clock.sleep(3.0)
    accept_loss(trunk)
    for number, (what, cluster) in enumerate(
        moments(trunk, partial(Tool(trunk, goal).rollback, discard=True))
    ):
        cluster.clock.sleep(PAUSES_S[number % 2])
        Tool(cluster, goal).rollback(discard=True)
        assert cluster.leader.database.tables["pool_control"] == {"ids": "raised"}, what
        assert cluster.reversal.dumps.keys() == {*old_names(cluster)}, what
        cluster.traffic = True
        cluster.clock.sleep(2.0)
        assert_served_by_the_old(cluster)


def test_a_new_leader_that_nobody_reaches_is_not_joined_by_the_old_ones() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    cluster.machines["z-b1"].reachable = False
    with pytest.raises(OnebatonError, match="cannot be reached and may serve"):
        Tool(cluster, goal).rollback(discard=True)
    assert not {"z-a1", "z-a2", "z-a3"} & cluster.raft.oneds.keys()


def test_a_new_server_without_its_mariadb_does_not_keep_the_old_ones_down() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    accept_loss(cluster)

    def broken(method: str, name: str) -> None:
        if (method, name) == ("facts", "z-b3"):
            raise StepFailedError("MariaDB does not answer on z-b3")

    cluster.frontends.before = broken
    Tool(cluster, goal).rollback()
    cluster.frontends.before = None
    assert not cluster.machines["z-b3"].active
    cluster.traffic = True
    cluster.clock.sleep(2.0)
    assert_served_by_the_old(cluster)


def test_a_new_generation_that_does_not_run_any_more_is_taken_back() -> None:
    """Its machines answer, and no server of it does: the best reason for a rollback."""
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    accept_loss(cluster)
    for name in new_names(cluster):
        cluster.kill(name)
    cluster.guarded = False  # the killed leader keeps the virtual IP while the zone is asked again
    with pytest.raises(UnavailableError) as error:
        Tool(cluster, goal).roll()
    let_happen(cluster, "after freeze z-b3", lambda: setattr(cluster, "guarded", True))
    assert "onebaton rollback" in str(error.value.resolution)
    assert Tool(cluster, goal).rollback() == ["reinstate:0,1,2"]
    cluster.traffic = True
    cluster.clock.sleep(2.0)
    assert_served_by_the_old(cluster)


def test_an_old_machine_that_vanished_is_not_made_again_and_does_not_block_finalize() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    cluster.vanish("z-a3")
    Tool(cluster, goal).replace("z-b2")
    assert Tool(cluster, goal).finalize() == ["give-up:0,1,2", "destroy:z-a1,z-a2"]
    assert not old_names(cluster)


def test_a_rollback_in_the_middle_of_a_cut_loses_nothing() -> None:
    goal = goal_of()
    trunk = zone(goal)
    taken_back = 0
    for what, cluster in moments(trunk, Tool(trunk, goal).roll):
        record = cluster.cutover_note.record
        if record is None or record.phase is not CutoverPhase.CUTTING or cluster.elections:
            continue
        assert Tool(cluster, goal).rollback() == ["reinstate:0,1,2"], what
        assert_served_by_the_old(cluster)
        taken_back += 1
    assert taken_back > 10


def test_a_rollback_that_was_begun_is_not_mixed_with_a_rollout() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    accept_loss(cluster)
    assert let_die(cluster, Tool(cluster, goal).rollback, "before decide z-a2")
    with pytest.raises(OnebatonError) as error:
        Tool(cluster, goal).roll()
    assert "onebaton rollback" in " ".join([*error.value.details, str(error.value.resolution)])
    assert all(oned.is_locked for oned in cluster.raft.oneds.values())
    Tool(cluster, goal).rollback()
    assert_served_by_the_old(cluster)


def test_finalize_destroys_the_old_generation_and_ends_the_way_back() -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    taken = Tool(cluster, goal).finalize()
    assert taken == ["give-up:0,1,2", "destroy:z-a1,z-a2,z-a3"]
    assert not old_names(cluster)
    assert Tool(cluster, goal).finalize() == []
    with pytest.raises(OnebatonError, match="final"):
        Tool(cluster, goal).rollback()
    assert set(cluster.raft.oneds) == new_names(cluster)


@pytest.mark.parametrize("moment", ["before freeze z-b1", "after freeze z-b3", "after start z-a1"])
def test_a_rollback_that_an_earlier_version_began_is_finished(moment) -> None:
    goal = goal_of()
    cluster = zone(goal)
    Tool(cluster, goal).roll()
    accept_loss(cluster)
    assert let_die(cluster, partial(Tool(cluster, goal).rollback, discard=True), moment)
    cluster.cutover_note.save(replace(cluster.cutover_note.record, rollback=None))
    if is_serving := moment == "before freeze z-b1":
        with pytest.raises(RefusedError, match="would discard the writes"):
            Tool(cluster, goal).rollback()
    Tool(cluster, goal).rollback(discard=is_serving)
    assert_served_by_the_old(cluster)
