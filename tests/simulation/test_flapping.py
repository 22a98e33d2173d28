"""A link that fails for a moment does not end a run; one that stays down is named."""

import itertools
import random

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.faults import TOOL, StormyCluster
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone

from onebaton.core.errors import OnebatonError, UnavailableError
from onebaton.core.model.world import Health
from onebaton.machines.oned.settle import SILENCE_S
from onebaton.upgrade.rollout.runner import UnexaminedError
from onebaton.upgrade.rollout.steps.join import Join
from onebaton.upgrade.rollout.steps.provision import Seed
from onebaton.upgrade.rollout.steps.step import MAX_REPEATS
from onebaton.usecases.shared.observation import observe

GOAL = desired(3)


def stormy_zone() -> StormyCluster:
    cluster = running_zone(GOAL, made_by=lambda images: StormyCluster(images, random.Random(1)))
    assert isinstance(cluster, StormyCluster)
    return cluster


def cut_off(cluster: StormyCluster, *names: str, seconds: float = float("inf")) -> None:
    """The tool does not reach these machines for a while."""
    until = cluster.clock.now() + seconds
    cluster.network.cut |= {(TOOL, name) for name in names}
    cluster.when_due = lambda now: cluster.network.mend() if now >= until else None


def cut_off_after_seed(monkeypatch, cluster: StormyCluster, name: str, seconds: float) -> None:
    verify = Seed.verify

    def verify_and_cut(*arguments) -> None:
        verify(*arguments)
        cut_off(cluster, name, seconds=seconds)

    monkeypatch.setattr(Seed, "verify", verify_and_cut)


@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
def test_a_healthy_zone_is_never_observed_again(strategy) -> None:
    goal = desired(3, strategy)
    tool = Tool(running_zone(goal), goal)
    tool.roll()
    tool.switch_over()
    tool.replace(tool.observe().members[0].host.name)
    assert not [text for text in tool.reporter.waits if text.startswith("observing again")]


@pytest.mark.parametrize("name", ["z-a1", "z-a2", "z-b2"])
def test_a_machine_that_is_silent_between_two_steps_is_asked_again(monkeypatch, name) -> None:
    cluster = stormy_zone()
    cut_off_after_seed(monkeypatch, cluster, name, 10.0)
    assert Tool(cluster, GOAL).roll() == Tool(stormy_zone(), GOAL).roll()
    assert_rolled(cluster, GOAL)


def test_a_node_that_stays_silent_is_named_and_kept(monkeypatch) -> None:
    cluster = stormy_zone()
    cut_off_after_seed(monkeypatch, cluster, "z-b2", float("inf"))
    with pytest.raises(UnexaminedError) as raised:
        Tool(cluster, GOAL).roll()
    assert [line.partition(":")[0] for line in raised.value.details] == ["z-b2"]
    assert cluster.machines["z-b2"].database is not None


def test_a_zone_that_is_unreachable_for_a_moment_is_asked_again() -> None:
    cluster = stormy_zone()
    cut_off(cluster, *cluster.machines, seconds=20.0)
    assert Tool(cluster, GOAL).ctx.observe().quorum.healthy == 3
    cut_off(cluster, *cluster.machines)
    with pytest.raises(UnavailableError):
        Tool(cluster, GOAL).ctx.observe()


def test_a_silent_machine_is_waited_for_once_and_a_stopped_one_never() -> None:
    cluster = stormy_zone()
    context = Tool(cluster, GOAL)._context()

    def duration_s() -> float:
        begin = cluster.clock.now()
        assert observe(context).members[2].health is Health.UNKNOWN
        return cluster.clock.now() - begin

    cut_off(cluster, "z-a3")
    assert duration_s() > SILENCE_S
    assert duration_s() < SILENCE_S / 3
    cluster.network.mend()
    observe(context)
    cluster.switch_off("z-a3")
    assert duration_s() < SILENCE_S / 3


def test_a_change_waits_for_an_election() -> None:
    cluster = stormy_zone()
    cluster.switch_off("z-a1")
    goal = desired(3, of=OLD)
    assert Tool(cluster, goal).observe().leader is None
    Tool(cluster, goal).replace("z-a1")
    assert_rolled(cluster, goal)


@pytest.mark.parametrize("method", ["apply", "verify"])
def test_a_step_that_loses_its_connection_is_repeated(monkeypatch, method) -> None:
    cluster, original, calls = stormy_zone(), getattr(Join, method), []

    def flap(step, ctx, world):
        calls.append(step.node)
        if len(calls) == 1:
            cut_off(cluster, step.node, seconds=8.0)
        return original(step, ctx, world)

    if method == "verify":
        # A wait retries by itself; recording the known servers does not.
        monkeypatch.setattr(
            "onebaton.upgrade.rollout.steps.join.wait_write_through", lambda *_: None
        )
    monkeypatch.setattr(Join, method, flap)
    Tool(cluster, GOAL).roll()
    assert calls == ["z-b1", "z-b1", "z-b2", "z-b3"]
    assert len(cluster.elections) == 1
    assert_rolled(cluster, GOAL)


@pytest.mark.parametrize("method", ["apply", "verify"])
def test_a_step_that_never_succeeds_ends_the_run(monkeypatch, method) -> None:
    calls = itertools.count()

    def fail(*_: object) -> None:
        next(calls)
        raise UnavailableError("no connection")

    monkeypatch.setattr(Join, method, fail)
    with pytest.raises(OnebatonError, match="no connection"):
        Tool(stormy_zone(), GOAL).roll()
    assert next(calls) == 1 + MAX_REPEATS
