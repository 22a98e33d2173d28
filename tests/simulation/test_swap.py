"""Machines exchanged in their places, in memory: killed anywhere, nothing acknowledged is lost."""

import itertools
from contextlib import suppress

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from tests.fakes.danger import DangerError, DiedError
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import SimulatedCluster, let_die
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone

from onebaton.core.errors import OnebatonError
from onebaton.core.model.zone import Server
from onebaton.upgrade.rollout.steps import retire
from onebaton.upgrade.rollout.steps.step import Step

GOAL = desired(3, "swap")


def assert_swapped(cluster: SimulatedCluster, before: dict[int, Server]) -> None:
    assert_rolled(cluster, GOAL)
    assert cluster.servers == before
    assert Tool(cluster, GOAL).roll() == []


@pytest.mark.parametrize(("size", "leader"), [(3, 0), (3, 2), (5, 1)])
def test_a_swap_while_clients_write(size: int, leader: int) -> None:
    goal = desired(size, "swap")
    cluster = running_zone(goal, leader=leader)
    before = cluster.servers
    instances = {n.instance for n in cluster.platform.nodes()}
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert cluster.servers == before
    assert not instances & {n.instance for n in cluster.platform.nodes()}
    assert len(cluster.elections) == 1
    assert cluster.longest_gap_s < 2.0


def test_it_may_die_at_each_change_and_goes_on() -> None:
    start = running_zone(GOAL)
    before = start.servers
    for number in itertools.count(step=3):
        cluster = start.copy()
        if not let_die(cluster, Tool(cluster, GOAL).roll, number):
            break
        cluster.clock.sleep((0.0, 3.0, 25.0)[number // 3 % 3])
        Tool(cluster, GOAL).roll()
        assert_swapped(cluster, before)
        assert len(cluster.elections) == 1
    assert number > 40


@settings(
    max_examples=8, deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True
)
@given(st.sampled_from([3, 5]), st.integers(0, 4), st.lists(st.integers(0, 60), max_size=5))
def test_it_may_die_again_and_again(size: int, leader: int, deaths: list[int]) -> None:
    goal = desired(size, "swap")
    cluster = running_zone(goal, leader=leader % size)
    before = cluster.servers
    for at in deaths:
        if not let_die(cluster, Tool(cluster, goal).roll, at):
            break
        cluster.clock.sleep(at % 7)
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert cluster.servers == before


def test_a_swap_without_an_old_machine_is_not_swapped_back() -> None:
    cluster = running_zone(GOAL)
    assert let_die(cluster, Tool(cluster, GOAL).roll, "after load z-a1")
    with pytest.raises(OnebatonError, match="every server runs"):
        Tool(cluster, GOAL).abort()


@pytest.mark.parametrize("done", [1, 4, 6, 7])
def test_a_half_done_swap_is_swapped_back_and_may_die_at_each_change(done: int) -> None:
    """After so many steps: a machine made anew, one swapped, all but the leader, handed over."""
    start = running_zone(GOAL)
    before, steps = start.servers, itertools.count()

    def stop(_action: Step) -> None:
        if next(steps) == done:
            raise DiedError

    with suppress(DiedError):
        Tool(start, GOAL, before=stop).roll()
    for number in itertools.count(step=11):
        cluster = start.copy()
        died = let_die(cluster, Tool(cluster, GOAL).abort, number)
        if died:
            cluster.clock.sleep((0.0, 25.0)[number % 2])
            Tool(cluster, GOAL).abort()
        assert_rolled(cluster, desired(3, "swap", of=OLD))
        assert cluster.servers == before
        if not died:
            break


def test_a_new_machine_that_never_boots_is_waited_for_and_swapped_back() -> None:
    cluster = running_zone(GOAL)
    cluster.faults.never_boots.add("z-a2")
    for _ in range(2):
        with pytest.raises(OnebatonError, match="z-a2 to be ready"):
            Tool(cluster, GOAL).roll()
    cluster.faults.never_boots.clear()
    Tool(cluster, GOAL).abort()
    assert_rolled(cluster, desired(3, "swap", of=OLD))


def test_a_machine_that_vanishes_meanwhile_is_made_of_the_new_image_when_its_turn_comes() -> None:
    goal = desired(5, "swap")
    cluster = running_zone(goal)
    cluster.late_allowed, before, made = 2, cluster.servers, []

    def vanish(what: str) -> None:
        if what == "after stop z-a3":
            cluster.kill("z-a5")
            cluster.machines["z-a5"].reachable = cluster.machines["z-a5"].holds_vip = False
            cluster.platform.lose("z-a5")
        if what == "before create z-a5":
            made.append([n.spec.name for n in cluster.platform.nodes()])

    cluster.at_point = vanish
    with suppress(OnebatonError):
        Tool(cluster, goal).roll()
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert cluster.servers == before
    assert len(made) == 1


def test_no_machine_is_destroyed_whose_writes_the_others_lack() -> None:
    """One follower stands still: what is acknowledged is on the leader and on the other one."""
    cluster = running_zone(GOAL)

    def behind(action: Step) -> None:
        if action.id == "swap:1:z-a2":
            cluster.raft.no_database.add("z-a3")
            cluster.clock.sleep(3.0)

    with pytest.raises(OnebatonError, match="waiting for 2 of the other servers to hold record"):
        Tool(cluster, GOAL, before=behind).roll()
    assert {n.spec.image_digest for n in cluster.platform.nodes()} == {OLD.digest}


def test_one_that_does_not_look_for_them_is_found_out(monkeypatch) -> None:
    monkeypatch.setattr(retire, "_wait_held_by_others", lambda _site, _leader, _server: None)
    cluster = running_zone(GOAL)

    def behind(action: Step) -> None:
        if action.id == "swap:1:z-a2":
            cluster.raft.no_database.add("z-a3")
            cluster.clock.sleep(3.0)

    with pytest.raises(DangerError, match="only copy"):
        Tool(cluster, GOAL, before=behind).roll()
