"""What ``status`` says of the zone as a whole: only what was seen."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.planned.seen import OLD, PRIOR, cut_over
from tests.fakes.planned.zone import zone

from onebaton.core.model.cutover import CutoverPhase
from onebaton.core.model.facts import PremigratedCopy, PremigrationStage, SupervisorState
from onebaton.core.model.world import World
from onebaton.core.model.zone import Vip
from onebaton.output.report.status import status_view

VIP = Vip("10.0.0.100", 24, "eth0")


def problems(world: World) -> tuple[str, ...]:
    return status_view(world, VIP, 0.0).problems


def unseen(world: World, *names: str) -> World:
    """The same, but ssh does not answer on these machines."""
    members = (replace(m, facts=None) if m.server.name in names else m for m in world.members)
    return replace(world, members=tuple(members))


def test_a_whole_zone_has_no_problems():
    assert problems(zone(desired(3)).observe()) == ()


def test_the_vip_is_unheld_only_if_all_machines_were_examined():
    world = zone(desired(3)).observe()
    bare = replace(
        world,
        members=tuple(replace(m, facts=replace(m.facts, holds_vip=False)) for m in world.members),
    )
    assert problems(bare) == ("the virtual IP is held by no machine",)

    found = problems(unseen(bare, "z-a1", "z-a2", "z-a3"))
    assert found[0] == (
        "z-a1 may hold the virtual IP and cannot be examined: no answer over ssh at 10.0.0.11"
    )
    assert len(found) == 3


def test_a_machine_that_was_not_examined_may_be_a_second_holder():
    (only,) = problems(unseen(zone(desired(3)).observe(), "z-a3"))
    assert "z-a3 may hold the virtual IP" in only


def test_nodes_on_a_revoked_image_are_named():
    world = zone(desired(3)).observe()
    digest = world.nodes[0].spec.image_digest
    assert status_view(world, VIP, 0.0, revoked={"sha256:other": "x"}).problems == ()
    found = status_view(world, VIP, 0.0, revoked={digest: "it has a hole"}).problems
    assert [text.split()[0] for text in found] == ["z-a1", "z-a2", "z-a3"]
    assert found[0].endswith("which was revoked: it has a hole")


def roles(world: World) -> dict[str, str]:
    return {row.name: row.role for row in status_view(world, VIP, 0.0).nodes if row.role}


def test_a_generation_that_is_kept_is_reported():
    world = cut_over(PRIOR)
    assert roles(world) == dict.fromkeys(("z-a1", "z-a2", "z-a3"), "kept for rollback")
    (note,) = status_view(world, VIP, 0.0).notes
    assert "onebaton rollback" in note
    assert "onebaton finalize" in note


def test_a_kept_server_that_runs_or_is_not_seen_is_a_problem():
    world = cut_over()
    assert problems(world) == ()
    awake = replace(world.node_facts["z-a2"], oned_active=True)
    facts = {"z-a1": world.node_facts["z-a1"], "z-a2": awake}
    first, second = problems(replace(world, node_facts=facts))
    assert first == "z-a2 should be stopped and masked until the cut-over is final: oned runs"
    assert "z-a3 should be stopped" in second
    assert "cannot be inspected" in second


def test_a_virtual_ip_that_is_unreachable_is_a_problem():
    world = replace(zone(desired(3)).observe(), vip_problem="no route to host")
    assert problems(world) == ("the virtual IP is unreachable: no route to host",)


@pytest.mark.parametrize("last_cutover", [None, replace(PRIOR, phase=CutoverPhase.FINAL)])
def test_without_a_rollback_nothing_is_kept(last_cutover):
    world = cut_over(last_cutover)
    assert roles(world) == {}
    assert status_view(world, VIP, 0.0).notes == ()


def test_in_the_middle_of_a_cut_over_both_sides_are_named():
    cutting = replace(PRIOR, phase=CutoverPhase.CUTTING, served_at=None)
    world = replace(OLD, nodes=(*OLD.nodes, *cut_over(None).nodes[3:]), last_cutover=cutting)
    assert roles(world) == {
        "z-a1": "being cut over",
        "z-a2": "being cut over",
        "z-a3": "being cut over",
        "z-b1": "taking over",
    }
    (note,) = status_view(world, VIP, 0.0).notes
    assert "onebaton rollout" in note

    (note,) = status_view(
        replace(world, last_cutover=replace(cutting, served_at=9.0)), VIP, 0.0
    ).notes
    assert "onebaton rollback" in note
    assert "onebaton rollout" not in note


@pytest.mark.parametrize(
    ("stage", "role"),
    [
        (PremigrationStage.REPLICATED, "being premigrated"),
        (PremigrationStage.MIGRATED, "premigrated"),
        (PremigrationStage.HELD, "held stand-by"),
    ],
)
def test_a_node_on_the_way_to_a_cut_over_shows_how_far_it_is(stage, role):
    facts = OLD.members[0].facts
    assert facts is not None
    node = cut_over(None).nodes[3]
    ahead = {node.spec.name: replace(facts, premigrated=PremigratedCopy(stage, None))}
    assert roles(replace(OLD, nodes=(*OLD.nodes, node), node_facts=ahead)) == {"z-b1": role}


def with_facts(world: World, name: str, **changes: object) -> World:
    members = (
        replace(m, facts=replace(m.facts, **changes)) if m.server.name == name else m
        for m in world.members
    )
    return replace(world, members=tuple(members))


def test_a_leader_without_its_services_is_not_healthy():
    world = zone(desired(3)).observe()
    name = world.leader.server.name
    view = status_view(with_facts(world, name, down_services=("opennebula-gate",)), VIP, 0.0)
    (row,) = (row for row in view.members if row.health != "healthy")
    assert row.name == name
    assert "`systemctl status opennebula-gate`" in row.problem


def test_each_state_of_a_supervisor_is_named():
    world = zone(desired(3)).observe()
    for number, state in enumerate(("running", "paused", "failing"), start=1):
        world = with_facts(world, f"z-a{number}", supervisor=SupervisorState(state))
    view = status_view(world, VIP, 0.0)
    assert [text.partition(":")[0] for text in (*view.notes, *view.problems)] == [
        "the supervisor runs on z-a1",
        "the supervisor is paused on z-a2",
        "the supervisor fails on z-a3",
    ]


def test_the_supervisors_actions_of_the_last_day_are_shown_in_their_order():
    world = zone(desired(3)).observe()
    world = with_facts(world, "z-a1", supervisor_actions=((1.0, "old"), (90_002.0, "second")))
    world = with_facts(world, "z-a2", supervisor_actions=((90_001.0, "first"),))
    rows = status_view(world, VIP, 100_000.0).supervisor_actions
    assert [(row.node, row.text) for row in rows] == [("z-a2", "first"), ("z-a1", "second")]
