"""Machines that are replaced, in memory: killed at any point, and nothing acknowledged is lost."""

import itertools
from functools import partial

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import SimulatedCluster, let_die
from tests.fakes.simulated.commands import commands
from tests.fakes.simulated.tool import NEW, OLD, Tool, assert_rolled, running_zone

from onebaton.core.errors import OnebatonError, ZoneRefusal
from onebaton.output.report import kept
from onebaton.upgrade.rollout.desired import Replacement
from onebaton.upgrade.rollout.repair import begin_replacement
from onebaton.upgrade.rollout.steps.retire import Retire
from onebaton.upgrade.rollout.steps.step import Step

GOAL = desired(3, of=OLD)


def machine_called(cluster: SimulatedCluster, name: str) -> Replacement:
    return begin_replacement(Tool(cluster, GOAL).observe(), name)


def assert_replaced(cluster: SimulatedCluster, one: Replacement) -> None:
    assert_rolled(cluster, GOAL)
    (node,) = (n for n in cluster.platform.nodes() if n.spec.name == one.name)
    assert node.instance != one.instance
    assert Tool(cluster, GOAL).roll() == []


def test_a_suspect_follower_while_clients_write() -> None:
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a2")
    steps = Tool(cluster, GOAL).replace(one.name)
    assert steps[:3] == ["retire:1:z-a2", "destroy:z-a2", "provision:z-a2"]
    assert not cluster.elections
    assert cluster.longest_gap_s < 1.0
    assert set(cluster.servers) == {0, 2, 3}, "the leader gave a new id"
    assert_replaced(cluster, one)


def test_the_leader_hands_over_first() -> None:
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a1")
    assert "hand-over:0:z-a1:z-a2" in Tool(cluster, GOAL).replace(one.name)
    assert cluster.elections == ["z-a2"]
    assert cluster.longest_gap_s < 2.0
    assert_replaced(cluster, one)


def test_a_machine_that_was_switched_off_goes_before_its_server() -> None:
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a3")
    cluster.switch_off("z-a3")
    cluster.clock.sleep(10.0)
    assert Tool(cluster, GOAL).replace(one.name)[:2] == ["fence:2:z-a3", "provision:z-a3"]
    assert not cluster.elections
    assert_replaced(cluster, one)


def test_a_machine_that_nobody_reaches_and_that_votes_on() -> None:
    """Its oned runs: deleted while it does, it would depose the leader. Its machine goes first."""
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a3")
    cluster.machines["z-a3"].reachable = False
    assert "z-a3" in cluster.raft.oneds
    assert Tool(cluster, GOAL).replace(one.name)[0] == "fence:2:z-a3"
    assert not cluster.elections
    assert_replaced(cluster, one)


def test_a_machine_that_is_lost_before_new_servers_joined_is_replaced_and_the_roll_goes_on() -> (
    None
):
    goal = desired(3)
    cluster = running_zone(goal)

    def lose(action: Step) -> None:
        if action.id.startswith("seed:"):
            cluster.switch_off("z-a3")
            cluster.clock.sleep(10.0)

    with pytest.raises(OnebatonError):
        Tool(cluster, goal, before=lose).roll()
    with pytest.raises(OnebatonError, match="1 problem blocks") as refused:
        Tool(cluster, goal).roll()
    assert "onebaton replace z-a3" in refused.value.details[0]
    Tool(cluster, goal).replace("z-a3")
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


@pytest.mark.parametrize("is_off", [False, True])
def test_another_node_that_vanished_is_not_made_again(is_off: bool) -> None:
    """Its image is gone too: an attempt would fail, and leave the zone with two servers."""
    cluster = running_zone(GOAL)
    assert let_die(cluster, Tool(cluster, desired(3)).roll, "after create z-b1")
    cluster.vanish("z-b1")
    del cluster.platform.images[NEW.name]
    one = machine_called(cluster, "z-a2")
    if is_off:
        cluster.switch_off("z-a2")
    Tool(cluster, GOAL).replace(one.name)
    assert_replaced(cluster, one)


@pytest.mark.parametrize(("name", "is_off"), [("z-a2", False), ("z-a1", False), ("z-a3", True)])
def test_it_may_die_at_each_change_and_goes_on(name: str, is_off: bool) -> None:
    start = running_zone(GOAL)
    one = machine_called(start, name)
    if is_off:
        start.switch_off(name)
    for number in itertools.count():
        cluster = start.copy()
        if not let_die(cluster, partial(Tool(cluster, GOAL).replace, name), number):
            break
        cluster.clock.sleep((0.0, 3.0, 25.0)[number % 3])
        Tool(cluster, GOAL).replace(one.name)
        assert_replaced(cluster, one)
        assert len(cluster.elections) == (name == "z-a1")
    assert number > 20


def test_a_server_that_left_the_zone_a_moment_before_is_not_deleted_again() -> None:
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a2")
    tool = Tool(cluster, GOAL)

    def delete_first(step: Step) -> None:
        if isinstance(step, Retire):
            step.apply(tool.ctx, tool.observe())

    tool.before = delete_first
    tool.replace(one.name)
    assert tool.report is not None
    assert [step.outcome for step in tool.report.steps][:2] == ["skipped", "done"]
    assert_replaced(cluster, one)


def test_a_password_that_is_refused_ends_a_wait_at_once() -> None:
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a2")

    def change_password(what: str) -> None:
        if what.startswith("after delete_server"):
            cluster.api.secrets = "oneadmin:another"

    cluster.at_point = change_password
    tool = Tool(cluster, GOAL)
    with pytest.raises(ZoneRefusal, match="authenticated"):
        tool.replace(one.name)
    report = kept.load(cluster.store, kept.newest_run(cluster.store))
    assert (report.steps[-1].duration_s or 0.0) < 10.0


def test_with_another_server_down_nothing_is_begun() -> None:
    cluster = running_zone(GOAL)
    one = machine_called(cluster, "z-a2")
    cluster.kill("z-a3")
    cluster.clock.sleep(2.0)
    with pytest.raises(OnebatonError):
        Tool(cluster, GOAL).replace(one.name)
    assert set(cluster.raft.oneds) == {"z-a1", "z-a2"}
    assert len(cluster.servers) == 3


def test_an_id_that_is_given_again_is_known_at_its_new_place() -> None:
    """The highest id is free again once its server is deleted: z-a2 becomes what z-a4 was."""
    cluster = running_zone(GOAL)
    Tool(cluster, desired(5, of=OLD)).roll()
    Tool(cluster, GOAL).roll()
    assert "3@10.0.0.14" in cluster.machines["z-a3"].known_servers
    one = machine_called(cluster, "z-a2")
    assert "restart:z-a3" in Tool(cluster, GOAL).replace(one.name)
    server = cluster.servers[3]
    assert server.name == "z-a2"
    assert cluster.raft.oneds["z-a3"].servers[3] == server
    assert_replaced(cluster, one)


def test_a_leader_that_is_elected_during_a_deletion_is_replaced(tmp_path, monkeypatch, capsys):
    """It may have read its servers before it applied the deletion."""
    zone = commands(tmp_path, cluster := running_zone(desired(3), leader=1), monkeypatch, capsys)
    zone.killed("replace", "z-a1", "--yes", at="after delete_server 0")
    cluster.leader.term += 1
    cluster.clock.sleep(1.0)
    assert (zone.run("status"), "may still count the deleted server z-a1" in zone.out) == (1, True)
    assert zone.run("replace", "z-a1", "--yes") == 0, zone.err
    assert cluster.leader.machine != "z-a2"
    assert zone.run("status") == 0, zone.out
