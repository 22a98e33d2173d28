"""A new zone grows from one server to three, and its second server may fail at any moment."""

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import VIP, SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.cutover import METHODS, assert_served_by_the_new, go_on, goal_of, zone
from tests.fakes.simulated.tool import Tool

from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.zone import Vip
from onebaton.output.report.status import status_view
from onebaton.upgrade.rollout.desired import DesiredState

LISTED = "after add_server z-b2"
FAULTS = {
    "killed": SimulatedCluster.kill,
    "switched off": SimulatedCluster.switch_off,
    "vanished": SimulatedCluster.vanish,
}


def fail(cluster: SimulatedCluster, fault: str = "killed") -> None:
    """The zone loses its quorum, and not by the tool's doing."""
    cluster.guarded = False
    FAULTS[fault](cluster, "z-b2")


def stalled(goal: DesiredState, fault: str = "killed") -> SimulatedCluster:
    """The tool and the second server died right after the listing; the leader hangs by now."""
    cluster = zone(goal)
    assert let_die(cluster, Tool(cluster, goal).roll, LISTED)
    fail(cluster, fault)
    cluster.clock.sleep(30.0)
    return cluster


@pytest.mark.parametrize("start_s", [5.0, 30.0, 90.0])
def test_after_a_cut_the_others_are_listed_without_a_start(start_s: float) -> None:
    goal = goal_of()
    cluster = zone(goal)
    cluster.start_s = lambda: start_s
    points: list[str] = []
    cluster.at_point = points.append
    Tool(cluster, goal).roll()
    assert_served_by_the_new(cluster, goal)
    assert cluster.elections == ["z-b1"]
    after_cut = points[points.index("before freeze z-a2") :]
    assert "after add_server z-b3" in after_cut
    assert [point for point in after_cut if "start" in point] == []


def test_the_offline_migration_causes_no_further_election_with_slow_starts() -> None:
    goal = goal_of("offline")
    cluster = zone(goal)
    cluster.start_s = lambda: 90.0
    Tool(cluster, goal).roll()
    assert_served_by_the_new(cluster, goal)
    assert cluster.elections == ["z-b1"]


@pytest.mark.parametrize("method", METHODS)
@pytest.mark.parametrize("moment", [LISTED, "after note_known z-b2", "before add_server z-b3"])
def test_the_same_run_recovers_the_zone_and_finishes(method, moment: str) -> None:
    goal = goal_of(method)
    cluster = zone(goal)
    let_happen(cluster, moment, lambda: fail(cluster))
    assert "recover:z-b1" in Tool(cluster, goal).roll()
    assert_served_by_the_new(cluster, goal)


@pytest.mark.parametrize("fault", FAULTS)
def test_the_next_run_recovers_a_leader_that_hangs(fault: str) -> None:
    goal = goal_of()
    cluster = stalled(goal, fault)
    with pytest.raises(UnavailableError):
        cluster.api.raft_status(f"http://{VIP}:2633/RPC2")
    assert Tool(cluster, goal).roll()[0] == "recover:z-b1"
    assert_served_by_the_new(cluster, goal)


@pytest.mark.parametrize(
    "moment", ["after cut_off_leader z-b2", "before restart_alone", "after restart_alone"]
)
def test_a_recovery_that_was_killed_is_resumed(moment: str) -> None:
    goal = goal_of()
    cluster = stalled(goal)
    cluster.start_s = lambda: 30.0
    assert let_die(cluster, Tool(cluster, goal).roll, moment)
    assert go_on(cluster, goal) == []
    assert_served_by_the_new(cluster, goal)


def test_a_leader_that_did_not_come_up_in_a_recovery_is_started_by_the_next_run() -> None:
    goal = goal_of()
    cluster = stalled(goal)
    assert let_die(cluster, Tool(cluster, goal).roll, "after restart_alone")
    cluster.kill("z-b1")
    assert go_on(cluster, goal) == []
    assert_served_by_the_new(cluster, goal)


def test_status_describes_the_leader_and_the_waiting_server() -> None:
    goal = goal_of()
    view = status_view(Tool(stalled(goal), goal).observe(), Vip(VIP, 24, "eth0"), 0.0)
    assert view.problems[0].startswith("z-b1 leads without a quorum, and accepts no writes")
    assert [(row.name, row.holds_vip) for row in view.members] == [("z-b1", True), ("z-b2", False)]
    assert {row.name: row.role for row in view.nodes}["z-b3"] == "waiting to be listed"


def test_a_server_that_fails_each_time_ends_the_run_with_the_zone_serving() -> None:
    goal = goal_of()
    cluster = zone(goal)
    cluster.at_point = lambda point: fail(cluster) if point == LISTED else None
    with pytest.raises(StepFailedError, match="z-b2 failed right after it was listed"):
        Tool(cluster, goal).roll()
    before = len(cluster.acknowledged)
    cluster.clock.sleep(5.0)
    assert len(cluster.acknowledged) > before
    assert [server.name for server in cluster.servers.values()] == ["z-b1"]


def test_a_zone_that_takes_writes_is_not_restarted_because_the_tool_misses_a_server() -> None:
    goal = goal_of()
    cluster = zone(goal)
    assert let_die(cluster, Tool(cluster, goal).roll, "after note_known z-b2")

    def unreachable(_method: str, endpoint: str) -> None:
        if endpoint == cluster.servers[max(cluster.servers)].endpoint:
            raise UnavailableError("no route to it")

    cluster.api.before, cluster.machines["z-b2"].reachable = unreachable, False
    with pytest.raises(RefusedError, match="may still have a quorum"):
        Tool(cluster, goal).roll()
    assert (cluster.elections, len(cluster.servers)) == (["z-b1"], 2)


def test_a_bootstrap_recovers_too() -> None:
    goal = desired(3)
    cluster = SimulatedCluster([goal.image])
    cluster.guarded = cluster.traffic = False
    let_happen(cluster, "after add_server z-a2", lambda: cluster.kill("z-a2"))
    assert "recover:z-a1" in Tool(cluster, goal).bootstrap()
    assert (len(cluster.servers), cluster.late()) == (3, [])


def test_the_only_server_is_not_left_in_its_warm_up() -> None:
    """It was restarted right after the cut, and answers as a follower."""
    goal = goal_of()
    cluster = zone(goal)
    assert let_die(cluster, Tool(cluster, goal).roll, "after mark complete z-b3")
    cluster.guarded = False
    cluster.kill("z-b1")
    cluster.bring_back("z-b1")
    assert Tool(cluster, goal).roll()[0] == "recover:z-b1"
    assert_served_by_the_new(cluster, goal)
