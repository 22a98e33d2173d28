"""Servers that run before their zone admits them: each way in which that could go wrong."""

from pathlib import Path

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.cluster import SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.raft import endpoint
from tests.fakes.simulated.tool import OLD, Tool, assert_rolled, running_zone

import onebaton
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.zone import RaftState
from onebaton.machines.node.service.service import ADMIT_AFTER_S
from onebaton.upgrade.rollout.desired import DesiredState

#: All new servers run now, and none is listed.
STARTED = "after start_waiting z-b3"


def interrupted(goal: DesiredState, moment: str) -> SimulatedCluster:
    """A zone that a roll was killed in."""
    cluster = running_zone(goal)
    assert let_die(cluster, Tool(cluster, goal).roll, moment)
    return cluster


#: Within Raft's warm-up, past it, and past systemd's default deadline.
START_TIMES_S = (5.0, 30.0, 90.0)


def slow(cluster: SimulatedCluster, start_s: float) -> SimulatedCluster:
    cluster.start_s = lambda: start_s
    return cluster


@pytest.mark.parametrize("start_s", START_TIMES_S)
@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
def test_a_roll_has_one_election_however_slowly_servers_start(strategy, start_s) -> None:
    goal = desired(3, strategy)
    cluster = slow(running_zone(goal), start_s)
    term = cluster.leader.term
    tool = Tool(cluster, goal)
    tool.roll()
    assert_rolled(cluster, goal)
    assert (len(cluster.elections), cluster.leader.term) == (1, term + 1)
    assert tool.reporter.warnings == []


@pytest.mark.parametrize("start_s", START_TIMES_S)
def test_unpark_and_replace_cause_no_election_however_slow_the_start(start_s) -> None:
    goal = desired(3, of=OLD)
    cluster = slow(running_zone(goal), start_s)
    term, tool = cluster.leader.term, Tool(cluster, goal)
    tool.park("z-a2")
    tool.unpark("z-a2")
    tool.replace("z-a3")
    assert_rolled(cluster, goal)
    assert (cluster.elections, cluster.leader.term) == ([], term)


@pytest.mark.parametrize("start_s", START_TIMES_S)
def test_a_bootstrap_has_one_election_however_slow_the_start(start_s) -> None:
    goal = desired(3)
    cluster = slow(SimulatedCluster([goal.image]), start_s)
    cluster.guarded = cluster.traffic = False
    Tool(cluster, goal).bootstrap()
    assert (cluster.elections, cluster.late()) == (["z-a1"], [])
    assert len(cluster.servers) == 3


def lagging(cluster: SimulatedCluster, name: str, *, for_s: float) -> None:
    """After the first retirement, a follower stands far behind for a time."""
    sleep = cluster.clock.sleep

    def fall_behind() -> None:
        cluster.raft.deaf.add(name)
        sleep(30.0)
        until = cluster.clock.now() + for_s

        def sleep_and_heal(seconds: float) -> None:
            if cluster.clock.now() >= until:
                cluster.raft.deaf.discard(name)
            sleep(seconds)

        cluster.clock.sleep = sleep_and_heal

    let_happen(cluster, "after delete_server 1", fall_behind)


@pytest.mark.parametrize("name", ["z-a3", "z-b2"])
def test_a_follower_that_lags_on_a_busy_machine_is_waited_for(name) -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    lagging(cluster, name, for_s=20.0)
    began = cluster.clock.now()
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert cluster.clock.now() - began > 50.0


def test_a_follower_that_has_not_applied_a_retirement_yet_is_waited_for() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    cluster.write_every = 20  # it lags by fewer records than the gate allows
    sleep, began = cluster.clock.sleep, []

    def sleep_and_heal(seconds: float) -> None:
        if began and cluster.clock.now() > began[0] + 10.0:
            cluster.raft.deaf.clear()
        sleep(seconds)

    def fall_behind() -> None:
        began.append(cluster.clock.now())
        cluster.raft.deaf.add("z-b2")

    cluster.clock.sleep = sleep_and_heal
    let_happen(cluster, "before delete_server 2", fall_behind)
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert began


def test_a_follower_that_stays_behind_stops_the_roll() -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    lagging(cluster, "z-a3", for_s=3600.0)
    with pytest.raises(RefusedError) as refused:
        Tool(cluster, goal).roll()
    assert "records behind" in refused.value.details[0]


def test_they_wait_for_an_hour_and_are_listed_without_another_start() -> None:
    goal = desired(3)
    cluster = interrupted(goal, STARTED)
    term = cluster.leader.term
    cluster.clock.sleep(3600.0)
    waiting = {name: cluster.raft.oneds[name] for name in ("z-b1", "z-b2", "z-b3")}
    assert {(oned.state, oned.term) for oned in waiting.values()} == {(RaftState.CANDIDATE, 1)}
    assert (cluster.elections, cluster.leader.term) == ([], term)
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert all(cluster.raft.oneds[name] is oned for name, oned in waiting.items())
    assert len(cluster.elections) == 1


def test_one_that_an_operator_starts_disturbs_nobody_and_is_started_again() -> None:
    goal = desired(3)
    cluster = interrupted(goal, STARTED)
    term = cluster.leader.term
    cluster.kill("z-b2")
    cluster.bring_back("z-b2")
    cluster.clock.sleep(600.0)
    assert cluster.raft.oneds["z-b2"].term > term == cluster.leader.term
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert len(cluster.elections) == 1


def test_a_member_that_waits_comes_back_by_itself_if_the_tool_is_killed() -> None:
    goal = desired(3, of=OLD)
    cluster = slow(running_zone(goal), 30.0)
    Tool(cluster, goal).park("z-a2")
    assert let_die(cluster, lambda: Tool(cluster, goal).unpark("z-a2"), "after start_waiting")
    cluster.clock.sleep(30.0 + ADMIT_AFTER_S + 30.0)
    assert (cluster.late(), cluster.elections) == ([], [])
    assert cluster.machines["z-a2"].enabled


def test_the_leader_dies_right_after_it_listed_one() -> None:
    """The next leader lists the new server, and does not speak to it: it is added once more."""
    goal = desired(3)
    cluster = interrupted(goal, "after add_server z-b1")
    cluster.late_allowed = 2
    cluster.kill("z-a1")
    cluster.clock.sleep(20.0)
    cluster.bring_back("z-a1")
    cluster.clock.sleep(20.0)
    cluster.late_allowed = 1
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


def test_somebody_else_adds_a_server_meanwhile() -> None:
    """The id that was foreseen is taken: nobody joins under another one."""
    goal = desired(3)
    cluster = running_zone(goal)
    cluster.late_allowed = 2
    leader, other = endpoint("10.0.0.11"), endpoint("10.0.0.99")
    let_happen(cluster, STARTED, lambda: cluster.api.add_server(leader, "other", other))
    with pytest.raises(StepFailedError, match="calls z-b1 server 4, and it was started as 3"):
        Tool(cluster, goal).roll()
    assert "z-b1" not in cluster.raft.oneds
    # Its operator takes it out again.
    cluster.api.delete_server(leader, 3)
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


@pytest.mark.parametrize(
    ("moment", "fault"),
    [
        ("before admit z-b1", lambda cluster: cluster.kill("z-b1")),
        ("after admit z-b1", lambda cluster: cluster.kill("z-b1")),
        ("after admit z-b1", lambda cluster: setattr(cluster.raft.oneds["z-b1"], "term", 99)),
    ],
    ids=["dead", "dead after it was admitted", "in a later term than the leader"],
)
def test_one_that_is_not_ready_at_that_moment_is_not_listed(moment, fault) -> None:
    goal = desired(3)
    cluster = running_zone(goal)
    before = cluster.servers
    let_happen(cluster, moment, lambda: fault(cluster))
    with pytest.raises(StepFailedError, match="is not ready"):
        Tool(cluster, goal).roll()
    assert (cluster.servers, cluster.elections) == (before, [])
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


def test_only_the_checked_function_and_the_first_server_add_to_a_zone() -> None:
    package = Path(onebaton.__file__).parent
    adding = [path for path in package.rglob("*.py") if ".add_server(" in path.read_text()]
    assert sorted(path.name for path in adding) == ["admission.py", "bootstrap.py"]


def test_it_is_known_to_know_the_zone_only_once_that_was_seen() -> None:
    goal = desired(3)
    cluster = interrupted(goal, "after add_server z-b3")
    cluster.clock.sleep(2.0)
    assert cluster.machines["z-b3"].known_servers == frozenset()
    assert "restart:z-b3" in Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)


@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
def test_no_step_follows_while_a_slow_machine_still_releases_its_server(strategy) -> None:
    goal = desired(3, strategy)
    cluster = running_zone(goal)
    cluster.keeper.release_s = 40.0
    Tool(cluster, goal).roll()
    assert [name for name, machine in cluster.machines.items() if machine.waiting] == []
    assert len(cluster.elections) == 1
    assert_rolled(cluster, goal)
