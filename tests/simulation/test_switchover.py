"""The leadership moves while clients write, in memory: killed at any point, it moves once."""

import itertools
import json
from functools import partial
from pathlib import Path

import pytest
from tests.fakes.desired import NORMAL_MS, desired
from tests.fakes.simulated import cutover
from tests.fakes.simulated.cluster import SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone
from tests.fakes.store import notes_in
from tests.fakes.terminal import Terminal

from onebaton.core.errors import DeadlineError, RefusedError, StepFailedError, UsageError

GOAL = desired(3, of=OLD)
TO_SECOND = ["restart:z-a2", "hand-over:0:z-a1:z-a2", "restart:z-a1", "restore:z-a2"]


@pytest.fixture
def zone(tmp_path: Path, monkeypatch, capsys) -> Commands:
    return commands(tmp_path, running_zone(GOAL), monkeypatch, capsys)


def assert_at_rest(cluster: SimulatedCluster, elections: list[str], size: int = 3) -> None:
    assert_rolled(cluster, desired(size, of=OLD))
    assert cluster.elections == elections
    assert set(cluster.servers) == set(range(size))
    followers = [oned for oned in cluster.raft.oneds.values() if oned is not cluster.leader]
    assert {oned.election_timeout_s for oned in followers} == {NORMAL_MS / 1000}
    assert not any(machine.masked for machine in cluster.machines.values())
    assert notes_in(cluster.store).switchover.load() is None


def elect(cluster: SimulatedCluster, name: str) -> None:
    """An election that onebaton has no part in; the deposed leader keeps running."""
    cluster.traffic = False
    cluster.clock.sleep(1.0)
    oned = cluster.raft.oneds[name]
    oned.heard_at = 0.0
    cluster.raft.heartbeat_at = cluster.clock.now() + 0.3
    cluster.clock.sleep(1.0)
    cluster.traffic = True
    assert cluster.leader is oned


def refusal(cluster: SimulatedCluster, node: str | None = None, size: int = 3) -> str:
    """The text of a refusal that comes before any change."""
    changes: list[str] = []
    cluster.at_point = changes.append
    with pytest.raises(RefusedError) as error:
        Tool(cluster, desired(size, of=OLD)).switch_over(node)
    assert changes == []
    assert notes_in(cluster.store).switchover.load() is None
    return " ".join([error.value.message, *error.value.details])


@pytest.mark.parametrize("size", [3, 5])
def test_there_and_back_while_clients_write(size: int) -> None:
    cluster = running_zone(goal := desired(size, of=OLD))
    assert Tool(cluster, goal).switch_over() == TO_SECOND
    assert Tool(cluster, goal).switch_over("z-a2") == []
    assert len(Tool(cluster, goal).switch_over("z-a3")) == 4
    assert len(Tool(cluster, goal).switch_over("z-a1")) == 4
    assert cluster.longest_gap_s < 2.0
    assert_at_rest(cluster, ["z-a2", "z-a3", "z-a1"], size)


def test_it_follows_a_rollout_and_ignores_the_configured_image() -> None:
    cluster = running_zone(GOAL)
    Tool(cluster, desired(3)).roll()
    steps = Tool(cluster, desired(5, of=OLD, strategy="swap")).switch_over("z-b3")
    assert steps == ["restart:z-b3", "hand-over:3:z-b1:z-b3", "restart:z-b1", "restore:z-b3"]
    assert Tool(cluster, desired(3)).roll() == []
    assert_rolled(cluster, desired(3))


def test_an_earlier_successor_that_was_deposed_does_not_compete() -> None:
    cluster = running_zone(GOAL)
    Tool(cluster, GOAL).switch_over("z-a2")
    elect(cluster, "z-a1")
    assert cluster.raft.oneds["z-a2"].election_timeout_s < NORMAL_MS / 1000
    assert Tool(cluster, GOAL).switch_over("z-a3")[:2] == ["restart:z-a2", "restart:z-a3"]
    assert_at_rest(cluster, ["z-a2", "z-a1", "z-a3"])


def test_a_rollout_restarts_a_follower_that_was_left_with_the_short_timeout() -> None:
    cluster = running_zone(GOAL)
    tool = Tool(cluster, GOAL)
    follower = next(node.host for node in cluster.platform.nodes() if node.spec.name == "z-a3")
    tool.ctx.configure(follower, 2, [*cluster.servers.values()], preferred=True)
    cluster.kill("z-a3")
    cluster.bring_back("z-a3")
    cluster.clock.sleep(20.0)
    assert cluster.raft.oneds["z-a3"].election_timeout_s < NORMAL_MS / 1000
    tool.roll()
    assert cluster.raft.oneds["z-a3"].election_timeout_s == NORMAL_MS / 1000


def test_killed_at_each_change_it_switches_over_once() -> None:
    start = running_zone(GOAL)
    for number in itertools.count():
        cluster = start.copy()
        if not let_die(cluster, Tool(cluster, GOAL).switch_over, number):
            break
        cluster.clock.sleep((0.0, 3.0, 25.0)[number % 3])
        Tool(cluster, GOAL).switch_over()
        assert cluster.longest_gap_s < 2.0
        assert_at_rest(cluster, ["z-a2"])
    assert number > 30


def test_parking_the_leader_may_die_at_each_change() -> None:
    start = running_zone(GOAL)
    for number in itertools.count():
        cluster = start.copy()
        has_died = let_die(cluster, partial(Tool(cluster, GOAL).park, "z-a1"), number)
        cluster.clock.sleep(3.0 * (number % 2))
        Tool(cluster, GOAL).park("z-a1")
        assert cluster.machines["z-a1"].parked_at is not None
        assert Tool(cluster, GOAL).unpark("z-a1") == ["restart:z-a1"]
        assert_at_rest(cluster, ["z-a2"])
        if not has_died:
            break
    assert number > 20


@pytest.mark.parametrize(("node", "elections"), [("z-a3", ["z-a3"]), ("z-a1", [])])
def test_before_the_hand_over_it_can_be_redirected_or_cancelled(
    node: str, elections: list[str]
) -> None:
    cluster = running_zone(GOAL)
    assert let_die(cluster, Tool(cluster, GOAL).switch_over, "before cut_off_leader")
    assert Tool(cluster, GOAL).switch_over(node)[0] == "restart:z-a2"
    assert_at_rest(cluster, elections)


def test_an_old_leader_that_was_down_too_long_is_seeded() -> None:
    cluster = running_zone(GOAL)
    cluster.log_retention = 200
    assert let_die(cluster, Tool(cluster, GOAL).switch_over, "after cut_off_leader")
    cluster.clock.sleep(120.0)
    assert Tool(cluster, GOAL).switch_over() == ["seed:z-a1", *TO_SECOND[2:]]
    assert_at_rest(cluster, ["z-a2"])


def test_a_resumed_run_notices_a_write_that_only_the_old_leader_has() -> None:
    cluster = running_zone(GOAL)
    assert let_die(cluster, Tool(cluster, GOAL).switch_over, "after cut_off_leader")
    database = cluster.machines["z-a1"].database
    assert database is not None
    database.append(database.position.term, ("user_pool", "only-here", "1"))
    cluster.clock.sleep(5.0)
    with pytest.raises(StepFailedError, match="lacks writes"):
        Tool(cluster, GOAL).switch_over()
    assert cluster.machines["z-a1"].parked_at is not None


def test_if_another_follower_wins_the_zone_is_restored_and_the_command_fails() -> None:
    cluster = running_zone(GOAL)

    def hurry() -> None:
        cluster.raft.oneds["z-a3"].heard_at = 0.0

    let_happen(cluster, "after cut_off_leader z-a1", hurry)
    tool = Tool(cluster, GOAL)
    with pytest.raises(DeadlineError):
        tool.switch_over("z-a2")
    assert "z-a3 was elected; z-a1 stays stopped" in tool.reporter.warnings
    with pytest.raises(StepFailedError, match="z-a3 leads, instead of z-a2"):
        Tool(cluster, GOAL).switch_over("z-a2")
    assert_at_rest(cluster, ["z-a3"])


def test_refusals_come_before_any_change() -> None:
    assert "one server" in refusal(running_zone(desired(1)), size=1)
    assert "did not create" in refusal(running_zone(GOAL, own=False), "one-2")
    cluster = running_zone(desired(5))
    with pytest.raises(UsageError, match="not a server"):
        Tool(cluster, GOAL).switch_over("z-a9")
    Tool(cluster, GOAL).park("z-a5")
    assert "onebaton unpark z-a5" in refusal(cluster, size=5)
    cluster = running_zone(GOAL)
    cluster.kill("z-a3")
    assert "(z-a3)" in refusal(cluster, "z-a2")
    assert Tool(cluster, GOAL).switch_over("z-a1") == []


def test_it_is_refused_while_another_change_is_unfinished() -> None:
    cluster = running_zone(GOAL)
    assert let_die(cluster, Tool(cluster, desired(3)).roll, "after create z-b1")
    assert "`onebaton rollout` resumes it" in refusal(cluster)
    cluster = running_zone(GOAL)
    assert let_die(cluster, partial(Tool(cluster, GOAL).replace, "z-a3"), "before stop")
    assert "`onebaton replace z-a3` resumes it" in refusal(cluster)
    cluster = cutover.zone(goal := cutover.goal_of())
    assert let_die(cluster, Tool(cluster, goal).roll, "after freeze")
    assert "a cut-over" in refusal(cluster)


def test_an_unfinished_one_is_shown_and_comes_first(zone: Commands) -> None:
    zone.killed("switchover", at="after cut_off_leader z-a1")
    zone.cluster.clock.sleep(3.0)
    zone.run("status")
    assert "onebaton switchover" in " ".join(zone.out.split())
    zone.refused("rollout", naming="onebaton switchover")
    zone.refused("switchover", "z-a3", naming="onebaton switchover")
    assert zone.run("switchover", "--json") == 0, zone.err
    assert [step["step_id"] for step in json.loads(zone.out)["steps"]] == TO_SECOND[2:]
    assert_at_rest(zone.cluster, ["z-a2"])


def test_park_asks_before_it_switches_over(zone: Commands, monkeypatch) -> None:
    zone.refused("park", "z-a1", naming="onebaton switchover")
    monkeypatch.setattr("sys.stdin", Terminal("n\n"))
    assert zone.run("park", "z-a1") == 130
    assert not zone.cluster.elections
    assert zone.run("park", "z-a1", "--yes", "--json") == 0, zone.err
    steps = [step["step_id"] for step in json.loads(zone.out)["steps"]]
    assert steps == [*TO_SECOND[:2], "restore:z-a2", "park:0:z-a1"]
    assert zone.cluster.longest_gap_s < 2.0
