"""Zones that grow, shrink and get a newer image of their version, in memory, killed anywhere."""

import itertools
from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import let_die
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone

from onebaton.upgrade.rollout.desired import DesiredState

THREE, FIVE = desired(3, of=OLD), desired(5, of=OLD)


@pytest.mark.parametrize("leader", [0, 2])
def test_three_become_five_become_three(leader: int) -> None:
    cluster = running_zone(THREE, leader=leader)
    assert Tool(cluster, FIVE).roll()[:3] == ["provision:z-a4,z-a5", "seed:z-a4,z-a5", "join:z-a4"]
    assert_rolled(cluster, FIVE)
    cluster.traffic = True
    done = Tool(cluster, THREE).roll()
    assert done == ["retire:3:z-a4", "retire:4:z-a5", "destroy:z-a4,z-a5"]
    assert_rolled(cluster, THREE)
    assert not cluster.elections


def test_a_leader_that_is_one_too_many_hands_over_first() -> None:
    cluster = running_zone(FIVE, leader=4)
    Tool(cluster, THREE).roll()
    assert_rolled(cluster, THREE)
    assert cluster.elections == ["z-a1"]


@pytest.mark.parametrize(("before", "goal"), [(THREE, FIVE), (FIVE, THREE)])
def test_a_change_of_size_may_die_at_each_change(before: DesiredState, goal: DesiredState) -> None:
    start = running_zone(before, leader=1)
    for number in itertools.count():
        cluster = start.copy()
        if not let_die(cluster, Tool(cluster, goal).roll, number):
            break
        cluster.clock.sleep(25.0 * (number % 2))
        Tool(cluster, goal).roll()
        assert_rolled(cluster, goal)
        assert not cluster.elections
    assert number > 5


def test_a_newer_image_of_the_same_version_is_rolled() -> None:
    newer = replace(OLD, name="onebaton/z:6.10.0-2", digest="sha256:6.10.0-2")
    cluster = running_zone(THREE)
    cluster.take_in(newer)
    goal = desired(3, of=newer)
    assert "hand-over:0:z-a1:z-b1" in Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert len(cluster.elections) == 1
