"""Servers that run before their zone lists them: each way in which that could go wrong."""

from collections.abc import Callable

import pytest
from tests.fakes.simulated.cluster import SimulatedCluster, let_die, let_happen
from tests.fakes.simulated.raft import endpoint
from tests.fakes.simulated.tool import Tool, assert_rolled, running_zone
from tests.fakes.wanted import wanted

from onebaton.errors import StepFailedError
from onebaton.model import RaftState
from onebaton.rollout.situation import Wanted

#: All new servers run now, and none is listed.
STARTED = "after start_outside z-b3"


def interrupted(goal: Wanted, moment: str) -> SimulatedCluster:
    """A zone that a roll was killed in."""
    cluster = running_zone(goal)
    assert let_die(cluster, Tool(cluster, goal).roll, moment)
    return cluster


def reboot(cluster: SimulatedCluster) -> None:
    cluster.kill("z-b2")
    cluster.clock.sleep(5.0)
    cluster.bring_back("z-b2")


@pytest.mark.parametrize("meanwhile", [lambda _: None, reboot], ids=["left alone", "rebooted"])
def test_they_disturb_nobody_for_an_hour(meanwhile: Callable[[SimulatedCluster], None]) -> None:
    goal = wanted(3)
    cluster = interrupted(goal, STARTED)
    leader = cluster.leader
    assert leader is not None
    term = leader.term
    cluster.clock.sleep(20.0)
    meanwhile(cluster)
    cluster.clock.sleep(3600.0)
    waiting = [cluster.raft.oneds[name] for name in ("z-b1", "z-b2", "z-b3")]
    assert all(oned.state is RaftState.CANDIDATE and oned.term > term for oned in waiting)
    assert cluster.elections == []
    assert leader.term == term
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert len(cluster.elections) == 1


def test_the_leader_dies_right_after_it_listed_one() -> None:
    """The next leader lists the new server, and does not speak to it: it is added once more."""
    goal = wanted(3)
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
    goal = wanted(3)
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


def test_a_machine_on_which_oned_starts_too_slowly() -> None:
    """It stands for election before it can be listed, and has forgotten the zone by then."""
    goal = wanted(3)
    cluster = running_zone(goal)
    let_happen(cluster, STARTED, lambda: cluster.clock.sleep(30.0))
    tool = Tool(cluster, goal)
    tool.roll()
    assert "stood for election, or heard a leader" in " ".join(tool.reporter.warnings)
    assert_rolled(cluster, goal)


def test_one_that_stands_for_election_is_not_listed_as_it_is() -> None:
    """Its term may be newer than the leader's, which would step down."""
    goal = wanted(3)
    cluster = running_zone(goal)
    let_happen(cluster, "after note_known z-b2", lambda: cluster.clock.sleep(60.0))
    Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
    assert len(cluster.elections) == 1


def test_it_is_known_to_know_the_zone_only_once_that_was_seen() -> None:
    goal = wanted(3)
    cluster = interrupted(goal, "after add_server z-b3")
    cluster.clock.sleep(2.0)
    assert cluster.machines["z-b3"].known_servers == frozenset()
    assert "restart:z-b3" in Tool(cluster, goal).roll()
    assert_rolled(cluster, goal)
