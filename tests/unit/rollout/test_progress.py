"""What a rollout goes to is noted, and another one is refused while its work is unfinished."""

import json
from dataclasses import replace

import pytest
from tests.fakes.desired import desired, image, next_release
from tests.fakes.planned.zone import Lab, zone
from tests.fakes.store import MemoryStore, notes_in

from onebaton.core.errors import RefusedError, Status, UnreadableError
from onebaton.core.model.node import NodeState
from onebaton.core.model.world import World
from onebaton.core.model.zone import Vip
from onebaton.output.report.status import describe_abort, status_view
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.desired import DesiredState, Replacement
from onebaton.upgrade.rollout.progress import (
    PendingChanges,
    RolloutRecord,
    conflicting_rollout,
    goal_of,
    half_done,
)
from onebaton.upgrade.rollout.repair import find_former, plan_abort, plan_swap_back

GOAL = goal_of(desired(3), 1.5)
OTHER = desired(3, of=image("6.10.6"))


def forward(lab: Lab, steps: int) -> None:
    for _ in range(steps):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
        lab.write(25)


def test_a_record_survives_a_round_trip():
    note = notes_in(MemoryStore()).rollout
    assert note.load() is None
    note.save(GOAL)
    assert note.load() == GOAL == RolloutRecord("onebaton/z:6.10.5", "sha256:6.10.5", "6.10.5", 1.5)
    world = zone(desired(3)).observe()
    note.save(goal_of(desired(3, "swap"), 2.5, world))
    assert note.load().strategy == "swap"
    assert note.load().endpoints == tuple(server.endpoint for server in world.zone.servers)
    note.forget()
    note.forget()
    assert note.load() is None


def test_each_note_has_a_file_of_its_own():
    store = MemoryStore()
    one = Replacement("z-a2", "10.0.0.12", "i", "sha256:6.10.0")
    notes_in(store).replacement.save(one)
    notes_in(store).rollout.save(GOAL)
    notes_in(store).rollout.forget()
    assert notes_in(store).replacement.load() == one


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b'{"format": 1, "note"', "JSON"),
        (json.dumps({"format": 2, "note": None}).encode(), "this version reads 1"),
        (json.dumps({"format": 1}).encode(), "note"),
        (
            b'{"format": 1, "note": {"image": "i", "digest": 7, "version": "v", "began_at": 0.0}}',
            "note.digest",
        ),
        (
            b'{"format": 1, "note": {"image": "i", "digest": "d", "version": "v", "began_at": 0.0,'
            b' "later": 1}}',
            "note.later",
        ),
    ],
)
def test_what_cannot_be_read_is_no_note(content, message):
    store = MemoryStore()
    store.write("rollout.json", content)
    with pytest.raises(UnreadableError) as error:
        notes_in(store).rollout.load()
    assert error.value.status == Status.UNREADABLE
    assert message in " ".join(error.value.details)
    assert "rollout.json" in error.value.message


@pytest.mark.parametrize("steps", [1, 2, 3, 4, 5, 6, 7, 8])
def test_another_image_is_refused_from_the_first_node_to_the_last_old_server(steps):
    lab = zone(desired(3))
    forward(lab, steps)
    world = lab.observe()
    assert half_done(GOAL, world)
    assert not [*conflicting_rollout(lab.desired, world, GOAL)]
    (found,) = conflicting_rollout(OTHER, world, GOAL)
    for name in ("onebaton/z:6.10.5", "onebaton/z:6.10.6"):
        assert name in found.what
    assert "z-b1" in found.evidence
    assert "onebaton rollout --version 6.10.5" in found.remedy
    assert "onebaton abort" in found.remedy


def test_the_note_alone_refuses_nothing():
    lab = zone(desired(3))
    assert not [*conflicting_rollout(OTHER, lab.observe(), GOAL)], "no node of it was made"
    forward(lab, 9)
    assert len(lab.servers) == 3
    assert not [*conflicting_rollout(OTHER, lab.observe(), GOAL)], "all servers run it"
    assert not [*conflicting_rollout(OTHER, lab.observe(), None)]


def test_after_an_abort_another_image_is_accepted():
    lab = zone(desired(3))
    forward(lab, 4)
    while plan := plan_abort(lab.desired, lab.observe()).steps:
        lab.do(plan[0])
    assert not [*conflicting_rollout(OTHER, lab.observe(), GOAL)]


def test_a_cut_over_that_was_prepared_counts_as_well():
    lab = zone(next_release(3))
    forward(lab, 4)
    (found,) = conflicting_rollout(OTHER, lab.observe(), goal_of(lab.desired, 0.0))
    assert "outside of it" in found.evidence


def test_what_a_cut_over_left_is_not_half_done():
    """The rollout that brought the old generation is long over, whatever its note says."""
    lab = zone(next_release(3), version="6.10.5")
    forward(lab, 8)
    world = lab.observe()
    assert world.last_cutover is not None
    assert half_done(GOAL, world) == []


def test_the_status_reports_it():
    lab = zone(desired(3))
    forward(lab, 3)
    vip = Vip("10.0.0.100", 24, "eth0")
    (note,) = status_view(lab.observe(), vip, 0.0, PendingChanges(GOAL)).notes
    assert "onebaton abort" in note
    assert status_view(lab.observe(), vip, 0.0).notes == ()


def test_a_swap_is_half_done_while_machines_of_both_images_share_their_places():
    lab = zone(desired(3, "swap"))
    forward(lab, 5)
    goal, world = goal_of(lab.desired, 1.5), lab.observe()
    assert [node.spec.name for node in half_done(goal, world)] == ["z-a2", "z-a3"]
    vip = Vip("10.0.0.100", 24, "eth0")
    view = status_view(world, vip, 0.0, PendingChanges(goal))
    (note,) = view.notes
    assert "a rollout by swap to onebaton/z:6.10.5" in note
    assert [row.image for row in view.nodes] == [
        "onebaton/z:6.10.0",
        "onebaton/z:6.10.5",
        "onebaton/z:6.10.5",
    ]
    (found,) = conflicting_rollout(OTHER, world, goal)
    assert "onebaton abort" in found.remedy


@pytest.mark.parametrize(("begun", "now"), [("swap", "surge"), ("one-by-one", "swap")])
def test_a_swap_is_not_resumed_beside_the_old_machines_nor_the_other_way_round(begun, now):
    lab = zone(desired(3, begun))
    forward(lab, 3)
    (found,) = conflicting_rollout(desired(3, now), lab.observe(), goal_of(lab.desired, 1.5))
    assert f"begun as {begun}, and rollout.strategy is {now}" in found.what
    assert f"rollout.strategy to {begun}" in found.remedy
    assert not [*conflicting_rollout(desired(3, begun), lab.observe(), goal_of(lab.desired, 1.5))]


def test_the_prompt_shows_what_is_recreated():
    lab = zone(desired(3, "swap"))
    forward(lab, 5)
    former = replace(
        desired(3, "swap", of=image("6.10.0")), aborted_build=former_of(lab.desired, lab.observe())
    )
    assert describe_abort(plan_swap_back(former, lab.observe())) == (
        "re-create z-a3, z-a2 from their previous image, one at a time"
    )


def former_of(aborted: DesiredState, world: World) -> str:
    """The digest that is abandoned, once the original one was derived from the machines."""
    assert find_former(aborted, world).build == "sha256:6.10.0"
    return aborted.image.digest


def test_there_is_nothing_to_swap_back_to_once_every_machine_is_new():
    lab = zone(desired(3, "swap"))
    forward(lab, 9)
    with pytest.raises(RefusedError, match=r"every server runs onebaton/z:6\.10\.5") as refusal:
        find_former(lab.desired, lab.observe())
    assert "onebaton rollout" in str(refusal.value.resolution)


def test_the_prompt_shows_what_leaves():
    lab = zone(desired(3))
    forward(lab, 4)
    lab.named("z-b1").state = NodeState.VANISHED
    assert describe_abort(plan_abort(lab.desired, lab.observe())) == (
        "remove z-b1, z-b2 from the zone and destroy z-b1, z-b2, z-b3"
    )
