"""``replace`` gives up a machine that is lost in the middle of a rollout, which then continues."""

import contextlib
import itertools
import random
from functools import partial

import pytest
from tests.fakes.danger import DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import let_die
from tests.fakes.simulated.faults import TOOL, StormyCluster
from tests.fakes.simulated.tool import Tool, assert_rolled, running_zone

from onebaton.core.errors import RefusedError, UsageError
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.steps.step import Step


def half_rolled(goal: DesiredState, *, own: bool = True) -> StormyCluster:
    """A rollout that was killed after its first join."""
    cluster = running_zone(goal, own=own, made_by=lambda i: StormyCluster(i, random.Random(1)))
    assert isinstance(cluster, StormyCluster)
    taken: list[str] = []

    def die_after_join(step: Step) -> None:
        if taken and taken[-1].startswith("join:"):
            raise DiedError
        taken.append(step.id)

    with pytest.raises(DiedError):
        Tool(cluster, goal, before=die_after_join).roll()
    return cluster


@pytest.mark.parametrize("fault", ["switch_off", "lose"])
@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
@pytest.mark.parametrize("role", ["leader", "old", "new"])
def test_the_offered_command_lets_the_rollout_finish(strategy, role: str, fault: str) -> None:
    goal = desired(3, strategy)
    cluster = half_rolled(goal)
    name = {"leader": "z-a1", "old": "z-a3", "new": "z-a2" if strategy == "swap" else "z-b1"}[role]
    getattr(cluster, fault)(name)
    try:
        Tool(cluster, goal).roll()
    except RefusedError as refusal:
        remedies = " ".join(refusal.details)
    else:
        remedies = None
        assert fault == "lose", "only a machine that is gone is replaced without a question"
    if remedies is not None:
        assert f"`onebaton replace {name}`" in remedies
        assert len(Tool(cluster, goal).replace(name)) == 1
        Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


@pytest.mark.parametrize("name", ["z-a3", "z-b1"])
def test_it_may_die_at_each_change(name: str) -> None:
    goal = desired(3)
    for number in itertools.count():
        cluster = half_rolled(goal)
        cluster.switch_off(name)
        if not let_die(cluster, partial(Tool(cluster, goal).replace, name), number):
            break
        with contextlib.suppress(UsageError):  # its server has left the zone already
            Tool(cluster, goal).replace(name)
        Tool(cluster, goal).roll()
        assert_rolled(cluster, goal)
    assert number >= 4


def require_refused(cluster: StormyCluster, goal: DesiredState, name: str) -> None:
    before = cluster.platform.nodes(), cluster.servers
    with pytest.raises(RefusedError):
        Tool(cluster, goal).replace(name)
    assert (cluster.platform.nodes(), cluster.servers) == before


def test_a_machine_that_runs_and_is_only_unreachable_is_not_abandoned() -> None:
    cluster = half_rolled(desired(3))
    cluster.network.cut.add((TOOL, "z-a3"))
    require_refused(cluster, desired(3), "z-a3")


def test_a_foreign_machine_is_not_abandoned_because_no_platform_shows_its_state() -> None:
    cluster = half_rolled(desired(3), own=False)
    cluster.network.cut.add((TOOL, "one-3"))
    require_refused(cluster, desired(3), "one-3")


@pytest.mark.parametrize("strategy", ["surge", "swap"])
def test_nothing_is_destroyed_without_a_quorum(strategy) -> None:
    goal = desired(3, strategy)
    cluster = half_rolled(goal)
    cluster.switch_off("z-a2")
    cluster.switch_off("z-a3")
    require_refused(cluster, goal, "z-a3")
