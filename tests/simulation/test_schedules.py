"""Seeded schedules: faults of all kinds fall on rollouts, and a broken rollout is found out.

``python -m tests.simulation --seeds 0:20000`` (``make test-schedules``) plays many more;
``python -m tests.simulation --seed N`` plays one again and tells what happens.
"""

import random

import pytest
from tests.fakes.danger import DangerError
from tests.fakes.desired import desired
from tests.fakes.simulated.api import SimulatedApi
from tests.fakes.simulated.faults import StormyCluster
from tests.fakes.simulated.tool import Tool, assert_rolled, running_zone
from tests.simulation.playing import play
from tests.simulation.playing_rollback import play_rollback
from tests.simulation.schedules import drawn

from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.plan import RUNBOOK, SWAP_RUNBOOK, Choice, retire_follower
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.join import Join
from onebaton.upgrade.rollout.steps.retire import Retire, Swap
from onebaton.upgrade.rollout.steps.step import StepContext, host_of, leader_of

#: Schedules played here, in batches.
PLAYED, BATCH = 120, 40
#: Among so many schedules a broken rollout has to be found out.
FOUND_OUT_WITHIN = 300


@pytest.mark.parametrize("seed", [380, 15795, 16848, 16986])
def test_a_failed_server_that_waits_to_rejoin_during_a_swap_may_be_started_again(seed: int) -> None:
    assert play(drawn(seed)).end == "rolled"


@pytest.mark.parametrize("first", range(0, PLAYED, BATCH))
def test_whatever_falls_on_it_no_rollout_endangers_its_zone(first: int) -> None:
    for seed in range(first, first + BATCH):
        try:
            play(drawn(seed))
        except Exception as error:  # any error, to add the seed; it is raised again
            error.add_note(f"to see it: python -m tests.simulation --seed {seed}\n{drawn(seed)}")
            raise


@pytest.mark.parametrize("seed", [10734, 10850, 14011])
def test_what_only_thousands_of_schedules_found_does_no_harm(seed: int) -> None:
    """A new leader still sent to a deleted server; a silent one was restarted beside a swap."""
    assert play(drawn(seed)).end == "rolled"


def test_a_swap_keeps_its_node_if_another_is_lost_while_the_drivers_finish() -> None:
    outcome = play(drawn(7973))
    assert any("other servers to hold record" in refusal for refusal in outcome.refusals)
    assert outcome.end == "rolled"


def test_an_operation_is_repeated_later_if_its_retry_finds_no_leader() -> None:
    assert play(drawn(6746)).end == "rolled"


def test_a_schedule_can_be_played_again() -> None:
    told: list[list[str]] = [[], []]
    for lines in told:
        play(drawn(7), lines.append)
    assert told[0] == told[1]
    assert len(told[0]) > 50
    assert drawn(7) == drawn(7) != drawn(8)


@pytest.mark.parametrize("way", ["to it", "from it"])
def test_a_new_server_that_the_leader_does_not_reach_is_not_started(way: str) -> None:
    """It would stand for election, and the healthy leader would step down."""
    goal = desired(3)
    cluster = running_zone(goal, made_by=lambda images: StormyCluster(images, random.Random(1)))
    assert isinstance(cluster, StormyCluster)
    leader, new = cluster.leader, "z-b2"
    assert leader is not None
    apart = (leader.machine, new) if way == "to it" else (new, leader.machine)
    cluster.network.cut.add(apart)
    with pytest.raises(StepFailedError, match=f"{leader.machine} and {new} do not reach"):
        Tool(cluster, goal).roll()
    assert new not in [server.name for server in cluster.servers.values()]
    assert not cluster.machines[new].active
    assert cluster.elections == []
    cluster.network.mend()
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert len(cluster.elections) == 1


def found_out(words: str) -> bool:
    """Whether one of the first schedules objects in these words."""
    for seed in range(FOUND_OUT_WITHIN):
        try:
            play(drawn(seed))
        except DangerError as danger:
            if words in str(danger):
                return True
    return False


def test_a_leader_that_is_retired_before_the_hand_over_is_found_out(monkeypatch) -> None:
    def retire_unchecked(situation: Situation) -> Choice | None:
        return (Retire(situation.old[0].server), "it is old") if situation.old else None

    rules = {retire_follower: retire_unchecked}
    broken = tuple(rules.get(rule, rule) for rule in RUNBOOK)
    monkeypatch.setattr("onebaton.upgrade.rollout.plan.RUNBOOK", broken)
    monkeypatch.setattr(Retire, "check", lambda _step, _site, _world: True)
    assert found_out("is stopped, and leads")


def test_two_joins_at_once_are_found_out(monkeypatch) -> None:
    join_one = Join.apply

    def join_all(step: Join, ctx: StepContext, world: World) -> None:
        listed = {server.endpoint for server in ctx.observe().zone.servers}
        for node in ctx.platform.nodes():
            there = ctx.endpoint(node.spec.address)
            if there not in listed and node.spec.name != step.node:
                ctx.api.add_server(leader_of(world).server.endpoint, node.spec.name, there)
        join_one(step, ctx, world)

    monkeypatch.setattr(Join, "apply", join_all)
    assert found_out("more than one server is down by the tool's doing")


def test_a_server_that_is_deleted_before_it_is_stopped_is_found_out(monkeypatch) -> None:
    def delete_first(step: Retire, ctx: StepContext, world: World) -> None:
        ctx.api.delete_server(leader_of(world).server.endpoint, step.server.id)
        ctx.frontends.stop(host_of(world, step.server), mask=True, timeout_s=60.0)

    monkeypatch.setattr(Retire, "apply", delete_first)
    assert found_out("is deleted and not stopped and masked")


def test_two_that_are_swapped_at_once_are_found_out(monkeypatch) -> None:
    def swap_unchecked(situation: Situation) -> Choice | None:
        left = [m for m in situation.old if not m.is_leader]
        spec = situation.place_of(left[0]) if left else None
        return (Swap(left[0].server, spec), "it is old") if spec is not None else None

    monkeypatch.setattr(
        "onebaton.upgrade.rollout.plan.SWAP_RUNBOOK", (swap_unchecked, *SWAP_RUNBOOK)
    )
    monkeypatch.setattr("onebaton.upgrade.rollout.plan.require_quorum", lambda *_: None)
    assert found_out("more than one server is down by the tool's doing")


def test_a_new_server_and_its_source_that_is_cut_off_elect_nobody(monkeypatch) -> None:
    """The source has not got the record that lists it: with that list two would be a majority."""
    goal = desired(3)
    dice = random.Random(1)
    cluster = running_zone(goal, made_by=lambda images: StormyCluster(images, dice))
    assert isinstance(cluster, StormyCluster)
    add_server = SimulatedApi.add_server

    def cut_off_first(api: SimulatedApi, *server: str) -> int:
        cluster.network.cut |= {
            pair for name in cluster.machines for pair in (("z-a2", name), (name, "z-a2"))
        }
        return add_server(api, *server)

    monkeypatch.setattr(SimulatedApi, "add_server", cut_off_first)
    with pytest.raises(OnebatonError):
        Tool(cluster, goal).roll()
    monkeypatch.undo()
    assert "z-b1" in {server.name for server in cluster.servers.values()}
    cluster.clock.sleep(60.0)
    assert cluster.elections == []
    cluster.mend()
    cluster.clock.sleep(30.0)
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


@pytest.mark.parametrize("seed", range(20))
def test_a_rollback_ends_on_the_old_generation_with_every_write(seed):
    assert play_rollback(drawn(seed)).end == "rolled back"
