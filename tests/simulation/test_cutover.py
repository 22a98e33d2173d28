"""Whole cut-overs in memory: the real planner, steps, observer and runner, clients that write on.

The simulated cluster objects by itself when two generations could serve at the same time, when
the virtual IP is on two machines, and when a server leads that lacks an acknowledged write.
"""

from dataclasses import replace

import pytest
from tests.fakes.desired import SCHEMA
from tests.fakes.simulated.api import SimulatedApi
from tests.fakes.simulated.cluster import PASSWORD, TRAFFIC, USER, SimulatedCluster, let_happen
from tests.fakes.simulated.cutover import (
    METHODS,
    NEXT_SCHEMA,
    PAUSES_S,
    assert_served_by_the_new,
    assert_served_by_the_old,
    go_on,
    goal_of,
    moments,
    new_names,
    old_names,
    through,
    zone,
)
from tests.fakes.simulated.machines import can_win
from tests.fakes.simulated.raft import ONEADMIN, SETTINGS, USERS
from tests.fakes.simulated.tool import Tool

from onebaton.core.errors import LockedError, OnebatonError
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.image import Schema
from onebaton.core.model.zone import RaftState, RaftStatus
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.steps.step import Step

#: How long a cut-over may take, and what an old or new server needs to start and to lead.
MAX_OUTAGE_S, START_S = 40, 35


@pytest.mark.parametrize("own", [True, False], ids=["own", "foreign"])
@pytest.mark.parametrize("method", METHODS)
def test_a_cut_over_keeps_every_acknowledged_write(method: MethodName, own: bool) -> None:
    goal = goal_of(method)
    cluster = zone(goal, own=own)
    taken = Tool(cluster, goal).roll()
    first = "z-b1" if own else "z-a1"
    assert f"cut-over:{first}" in taken
    assert_served_by_the_new(cluster, goal)
    assert cluster.elections == [first]
    assert len(cluster.acknowledged) > 80
    # Of the offline migration: two seconds of migration, five to start, one to be elected.
    assert cluster.longest_gap_s < (3.0 if method == "stand-by" else 11.0)


class AMomentAgo(SimulatedApi):
    """The first server that is seen leading in a newer term is said to be still a candidate.

    :ivar told: that was said.
    """

    told = False
    first_term: int | None = None

    def raft_status(self, endpoint: str) -> RaftStatus:
        now = super().raft_status(endpoint)
        self.first_term = self.first_term or now.term
        if now.state is RaftState.LEADER and now.term > self.first_term and not self.told:
            self.told = True
            return replace(now, state=RaftState.CANDIDATE)
        return now


def test_a_server_that_was_just_elected_is_not_deposed() -> None:
    goal = goal_of("stand-by")
    cluster = zone(goal)
    cluster.api = AMomentAgo(cluster, f"{USER}:{PASSWORD}")
    Tool(cluster, goal).roll()
    assert cluster.api.told
    assert_served_by_the_new(cluster, goal)
    assert cluster.elections == ["z-b1"]


def test_a_password_that_changes_while_a_stand_by_is_held() -> None:
    """Its own ``one_auth`` is what a new leader calls its followers with."""
    goal = goal_of()
    cluster = zone(goal)
    changed = f"{USER}:changed"

    def change_password() -> None:
        assert cluster.leader is not None
        cluster.raft.append(cluster.leader, (USERS, ONEADMIN, changed))
        for name in old_names(cluster):
            cluster.machines[name].secrets = cluster.raft.oneds[name].secrets = changed
        cluster.api.secrets = changed

    let_happen(cluster, "after hold z-b1", change_password)
    Tool(cluster, goal).roll()
    assert_served_by_the_new(cluster, goal)
    assert {cluster.machines[name].secrets for name in new_names(cluster)} == {changed}


def change_quotas(cluster: SimulatedCluster) -> None:
    assert cluster.leader is not None
    cluster.raft.append(cluster.leader, (SETTINGS, "DEFAULT_USER_QUOTAS", "10 VMs"))


def test_default_quotas_that_change_while_a_stand_by_is_held() -> None:
    """A server reads them at its start alone: it is started anew while the old zone serves."""
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "after hold z-b1", lambda: change_quotas(cluster))
    tool = Tool(cluster, goal)
    tool.roll()
    assert not tool.reporter.warnings
    assert_served_by_the_new(cluster, goal)
    assert cluster.leader is not None
    assert cluster.leader.settings == {"DEFAULT_USER_QUOTAS": "10 VMs"}
    assert cluster.longest_gap_s < 3.0


def test_default_quotas_that_change_in_the_last_seconds_are_told() -> None:
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "before freeze z-a2", lambda: change_quotas(cluster))
    tool = Tool(cluster, goal)
    tool.roll()
    assert any("default quotas" in text and "z-b1" in text for text in tool.reporter.warnings)


# The tool dies


@pytest.mark.parametrize("method", METHODS)
def test_a_cut_over_may_die_before_and_after_each_change(method: MethodName) -> None:
    """The next run finishes it, whatever there is by then.

    Of the moments before the cut, when the tool's end is no more than that of a roll, some.
    """
    goal = goal_of(method)
    trunk = zone(goal)
    for number, (what, cluster) in enumerate(moments(trunk, Tool(trunk, goal).roll)):
        if cluster.cutover_note.record is None and number % 5:
            continue
        cluster.clock.sleep(PAUSES_S[number % 2])
        said = go_on(cluster, goal)
        assert said == [], (what, said)
        assert_served_by_the_new(cluster, goal)


@pytest.mark.parametrize("method", METHODS)
def test_a_run_that_dies_in_a_cut_over_and_is_not_repeated(method: MethodName) -> None:
    """One generation serves again by itself; the next run understands what happened."""
    goal = goal_of(method, max_outage_s=MAX_OUTAGE_S)
    trunk = zone(goal)
    served: set[Schema] = set()
    for what, cluster in moments(trunk, Tool(trunk, goal).roll):
        if all(machine.returns is None for machine in cluster.machines.values()):
            continue
        for _ in range(MAX_OUTAGE_S + START_S):
            cluster.clock.sleep(1.0)
        written = len(cluster.acknowledged)
        cluster.clock.sleep(2.0)
        assert len(cluster.acknowledged) > written, what
        assert cluster.longest_gap_s < MAX_OUTAGE_S + START_S, what
        leader = cluster.leader
        assert leader is not None
        assert set(cluster.acknowledged) <= leader.database.tables[TRAFFIC].keys(), what
        served.add(leader.database.schema)
        assert len(said := go_on(cluster, goal)) <= 1, (what, said)
        assert_served_by_the_new(cluster, goal)
    assert served == {SCHEMA, NEXT_SCHEMA}


# Something goes wrong on the way


def assert_taken_back(cluster: SimulatedCluster, goal: DesiredState, text: str) -> None:
    """A run ends with an error that says so, and the old generation serves."""
    with pytest.raises(OnebatonError) as error:
        Tool(cluster, goal).roll()
    assert "rolled back" in error.value.message
    assert text in " ".join([error.value.message, *error.value.details])
    assert error.value.resolution is not None
    traffic = len(cluster.acknowledged)
    cluster.clock.sleep(2.0)
    assert len(cluster.acknowledged) > traffic
    assert_served_by_the_old(cluster)


def test_a_last_batch_that_the_migrator_fails_is_taken_back() -> None:
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "after freeze z-a3", lambda: cluster.standby.faults.migrator.add("z-b1"))
    assert_taken_back(cluster, goal, "onedb upgrade")
    cluster.standby.faults.migrator.clear()
    through(cluster, goal)


def test_a_run_that_lost_its_lock_in_the_outage_takes_nothing_back() -> None:
    """Its machine was suspended. Another run went on meanwhile: the new server may serve."""
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "after freeze z-a3", lambda: cluster.standby.faults.migrator.add("z-b1"))

    def require_lock() -> None:
        if cluster.standby.faults.migrator:
            raise LockedError("another run broke the lock")

    with pytest.raises(LockedError):
        Tool(cluster, goal, require_lock=require_lock).roll()
    assert not {*old_names(cluster)} & cluster.raft.oneds.keys()
    cluster.standby.faults.migrator.clear()
    Tool(cluster, goal).roll()
    assert_served_by_the_new(cluster, goal)


def test_a_migration_that_fails_in_the_offline_migration_is_taken_back() -> None:
    goal = goal_of("offline")
    cluster = zone(goal)
    cluster.standby.faults.migrator.add("z-b1")
    assert_taken_back(cluster, goal, "onedb upgrade")
    cluster.standby.faults.migrator.clear()
    through(cluster, goal)


def test_a_new_server_that_does_not_start_in_the_offline_migration_is_taken_back() -> None:
    goal = goal_of("offline")
    cluster = zone(goal)
    wrong = Schema("8.0.0", "8.0.0")

    def break_it() -> None:
        cluster.machines["z-b1"].requires = wrong

    let_happen(cluster, "after upgrade z-b1", break_it)
    with pytest.raises(OnebatonError, match="rolled back"):
        Tool(cluster, goal).roll()
    cluster.machines["z-b1"].requires = NEXT_SCHEMA
    assert_served_by_the_old(cluster)
    through(cluster, goal)


def test_a_stand_by_that_does_not_start_leaves_production_alone() -> None:
    goal = goal_of()
    cluster = zone(goal)
    cluster.standby.faults.starts.add("z-b1")
    with pytest.raises(OnebatonError, match="exited during startup"):
        Tool(cluster, goal).roll()
    assert cluster.longest_gap_s < 1.0
    assert_served_by_the_old(cluster)
    cluster.standby.faults.starts.clear()
    through(cluster, goal)


def test_rows_that_differ_in_the_last_batch_are_taken_back() -> None:
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "after freeze z-a3", lambda: cluster.standby.faults.rows.add("z-b1"))
    assert_taken_back(cluster, goal, TRAFFIC)
    cluster.standby.faults.rows.clear()
    through(cluster, goal)


@pytest.mark.parametrize("method", METHODS)
def test_an_overrun_budget_is_taken_back(method: MethodName) -> None:
    goal = goal_of(method, max_outage_s=12.0)
    cluster = zone(goal)
    let_happen(cluster, "after freeze z-a3", lambda: cluster.clock.sleep(13.0))
    assert_taken_back(cluster, goal, "its limit of 12 s")
    through(cluster, goal)


@pytest.mark.parametrize("name", ["z-a1", "z-a2", "z-a3"])
def test_an_old_machine_that_cannot_be_frozen(name: str) -> None:
    """The others serve on without it; it goes on as a follower when it answers again."""
    goal = goal_of()
    cluster = zone(goal)

    def lose() -> None:
        cluster.machines[name].reachable = False

    let_happen(cluster, "before freeze z-a2", lose)
    with pytest.raises(OnebatonError, match="rolled back"):
        Tool(cluster, goal).roll()
    cluster.machines[name].reachable = True
    cluster.traffic = True
    said = go_on(cluster, goal)
    assert len(said) <= 1, said
    assert_served_by_the_new(cluster, goal)


def test_the_new_node_dies_before_it_is_released() -> None:
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "after freeze z-a3", lambda: cluster.switch_off("z-b1"))
    assert_taken_back(cluster, goal, "z-b1")


def test_the_new_node_dies_after_the_run_was_killed_in_the_outage() -> None:
    goal = goal_of()
    cluster = zone(goal)

    def die() -> None:
        raise SystemExit

    let_happen(cluster, "after freeze z-a3", die)
    with pytest.raises(SystemExit):
        Tool(cluster, goal).roll()
    cluster.switch_off("z-b1")
    with pytest.raises(OnebatonError, match="was rolled back"):
        Tool(cluster, goal).roll()
    assert cluster.raft.oneds.keys() >= {*old_names(cluster)}


def test_the_new_node_dies_when_it_may_lead() -> None:
    """Nobody can tell what it has taken: nothing is begun until it is back."""
    goal = goal_of()
    cluster = zone(goal)
    let_happen(cluster, "after release z-b1", lambda: cluster.switch_off("z-b1"))
    with pytest.raises(OnebatonError, match="was not rolled back") as error:
        Tool(cluster, goal).roll()
    assert "z-b1" in error.value.message
    assert not any(can_win(oned.database) for oned in cluster.raft.oneds.values())
    cluster.platform.switch_on("z-b1")
    cluster.machines["z-b1"].reachable = True
    cluster.machines["z-b1"].active = False
    said = go_on(cluster, goal)
    assert all("rolled back" in text for text in said), said
    assert_served_by_the_new(cluster, goal)


def test_a_server_that_raft_would_not_reach_over_grpc_is_not_listed() -> None:
    goal = goal_of()
    cluster = zone(goal)

    def close(action: Step) -> None:
        if action.id == "join:z-b2":
            cluster.machines["z-b2"].closed_ports = frozenset({2634})

    with pytest.raises(OnebatonError, match="do not reach each other") as error:
        Tool(cluster, goal, before=close).roll()
    assert "z-b2 does not answer z-b1 on port 2634" in " ".join(error.value.details)
    assert [server.name for server in cluster.servers.values()] == ["z-b1"]
    cluster.machines["z-b2"].closed_ports = frozenset()
    Tool(cluster, goal).roll()
    assert_served_by_the_new(cluster, goal)
