"""Drift of a simulated zone: none at rest, each disturbance named, none once it is healed."""

import pytest
from tests.fakes.configurations import VIP, FakeConfigurations, as_written
from tests.fakes.desired import desired
from tests.fakes.hypervisors import software, survey_of
from tests.fakes.simulated.cluster import SimulatedCluster, let_die
from tests.fakes.simulated.tool import OLD, Tool, running_zone

from onebaton.checks.health.drift import DriftInputs, DriftView, collect_drift_inputs, drift_view
from onebaton.core.model.zone import RaftState
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.progress import PendingChanges, goal_of

REST, GOAL = desired(3, of=OLD), desired(3)


def look(cluster: SimulatedCluster, goal: DesiredState, *, is_rolling: bool = False) -> DriftView:
    """What the command would tell."""
    before = list(cluster.frontends.calls)
    world = Tool(cluster, goal).observe_after_election()
    files = {m.host.name: as_written(m.server.id) for m in world.members}
    seen = DriftInputs(goal, world, VIP, VIP.address, unbaked="", channel=None, revoked={})
    sight = collect_drift_inputs(seen, cluster.platform, FakeConfigurations(files), cluster.api)
    changed = [call for call in cluster.frontends.calls[len(before) :] if "facts" not in call]
    assert changed == []
    under_way = PendingChanges(goal_of(goal, 1.0) if is_rolling else None)
    return drift_view(sight, cluster.clock.now(), under_way)


def told(cluster: SimulatedCluster, goal: DesiredState = REST) -> set[tuple[str, str]]:
    return {(row.area, row.place) for row in look(cluster, goal).rows}


def test_a_zone_at_rest_has_none() -> None:
    assert told(running_zone(REST)) == set()


def test_a_machine_that_is_switched_off_and_on_again() -> None:
    cluster = running_zone(REST)
    cluster.switch_off("z-a2")
    assert told(cluster) == {("nodes", "z-a2")}
    cluster.platform.switch_on("z-a2")
    machine = cluster.machines["z-a2"]
    machine.reachable = True
    cluster.bring_back("z-a2")
    cluster.clock.sleep(5.0)
    assert told(cluster) == set()


def test_a_machine_that_vanished_and_was_replaced() -> None:
    cluster = running_zone(REST)
    cluster.vanish("z-a2")
    # Terraform would make it anew, and says so.
    assert told(cluster) == {("nodes", "z-a2"), ("terraform", "nodes as they are")}
    Tool(cluster, REST).replace("z-a2")
    cluster.clock.sleep(5.0)
    assert told(cluster) == set()


def test_a_leader_that_was_killed_keeps_the_address() -> None:
    cluster = running_zone(REST)
    cluster.kill("z-a1")
    cluster.clock.sleep(15.0)
    assert told(cluster) == {("members", "server 0 (z-a1)"), ("vip", "10.0.0.100/24")}
    cluster.bring_back("z-a1")
    cluster.clock.sleep(5.0)
    assert told(cluster) == set()


def test_an_election_that_is_under_way_is_none() -> None:
    cluster = running_zone(REST)
    # It has won, and the old leader has not heard of that yet.
    winner = cluster.raft.oneds["z-a3"]
    winner.state, winner.term = RaftState.LEADER, winner.term + 1
    assert len(cluster.raft.leaders) == 2
    assert ("members", "zone z") not in told(cluster)


def test_a_zone_that_elects_no_leader_is_named_in_the_end() -> None:
    cluster = running_zone(REST)
    cluster.kill("z-a1")
    cluster.raft.no_database.update({"z-a2", "z-a3"})
    began = cluster.clock.monotonic()
    assert ("members", "zone z") in told(cluster)
    assert 15 <= cluster.clock.monotonic() - began < 30


def test_a_parked_server_until_it_is_back() -> None:
    cluster = running_zone(REST)
    Tool(cluster, REST).park("z-a3")
    (row,) = look(cluster, REST).rows
    assert (row.place, row.found[:12]) == ("server 2 (z-a3)", "parked since")
    assert "onebaton unpark z-a3" in row.way_back
    Tool(cluster, REST).unpark("z-a3")
    cluster.clock.sleep(5.0)
    assert told(cluster) == set()


@pytest.mark.parametrize("at", [5, 20, 40])
def test_a_half_done_rollout_is_expected_and_ends_without(at: int) -> None:
    cluster = running_zone(GOAL)
    assert {area for area, _ in told(cluster, GOAL)} == {"images"}
    assert let_die(cluster, Tool(cluster, GOAL).roll, at)
    cluster.clock.sleep(10.0)
    view = look(cluster, GOAL, is_rolling=True)
    assert view.rows
    (note,) = view.notes
    assert "unfinished" in note
    Tool(cluster, GOAL).roll()
    cluster.clock.sleep(5.0)
    view = look(cluster, GOAL, is_rolling=True)
    assert (view.rows, view.notes) == ((), ())


def test_hypervisors_with_too_old_packages_or_out_of_service() -> None:
    world = Tool(running_zone(REST), REST).observe()
    survey = survey_of(kvm1=software(node="6.8.0"), kvm2=software(node="7.4.0"))
    seen = DriftInputs(
        REST,
        world,
        VIP,
        VIP.address,
        "",
        None,
        {},
        survey=survey,
        in_maintenance={"kvm3": "apt failed"},
    )
    rows = drift_view(seen, 0.0, PendingChanges(None)).rows
    found = [row.found for row in rows if row.area == "hypervisors"]
    assert found == ["the node packages are too old on kvm1", "apt failed"]
