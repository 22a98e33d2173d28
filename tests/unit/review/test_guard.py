"""Each changed input of a plan is reported by name, and nothing else is."""

from collections.abc import Iterable
from dataclasses import replace

import pytest
from tests.fakes.clock import VirtualClock
from tests.fakes.planned.plans import SETTINGS, STATE, planned, planned_cut
from tests.fakes.store import MemoryStore

from onebaton.core.errors import RefusedError, UnreadableError
from onebaton.core.model.node import StateIdentity
from onebaton.output.review.artefact import Artefact, ListedServer, Waypoint
from onebaton.output.review.compose import waypoint_of
from onebaton.output.review.guard import (
    Deviation,
    PlanGuard,
    PlanInputs,
    changed_inputs,
    changed_steps,
    changed_zone,
)
from onebaton.output.review.plan_file import PlanFile
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.events import Observed, StepBegun
from onebaton.upgrade.rollout.plan import Plan

DIGEST = "sha256:" + "a" * 64
AROUND = PlanInputs(
    onebaton="0.1.0",
    settings=SETTINGS,
    known=True,
    revoked="",
    channel_digest=None,
    rehearsal="",
    state=STATE,
)


@pytest.fixture
def artefact() -> Artefact:
    return planned()[1]


def told(found: Iterable[Deviation]) -> list[str]:
    return [str(one) for one in found]


def test_nothing_changed(artefact):
    assert told(changed_zone(artefact, artefact.start, fresh=True)) == []
    assert told(changed_inputs(artefact, AROUND, state=STATE)) == []


def moved(zone: Waypoint, number: int, **changes: object) -> Waypoint:
    """One member is another."""
    members = list(zone.members)
    members[number] = replace(members[number], **changes)
    return replace(zone, members=tuple(members))


@pytest.mark.parametrize(
    ("change", "text"),
    [
        (lambda z: replace(z, leader="z-a3"), "leader: planned z-a1; now z-a3"),
        (
            lambda z: moved(z, 1, id=7),
            "server at http://10.0.0.12:2633/RPC2: planned server 1 (z-a2); now server 7 (z-a2)",
        ),
        (
            lambda z: moved(z, 1, name="other"),
            "server at http://10.0.0.12:2633/RPC2: planned server 1 (z-a2); now server 1 (other)",
        ),
        (
            lambda z: replace(z, members=z.members[:2]),
            "server at http://10.0.0.13:2633/RPC2: planned server 2 (z-a3); now none",
        ),
        (
            lambda z: replace(
                z, members=(*z.members, ListedServer(9, "new", "http://10.0.0.9:2633/"))
            ),
            "server at http://10.0.0.9:2633/: planned none; now server 9 (new)",
        ),
        (
            lambda z: replace(z, schema="6.12.0"),
            "schema of the zone: planned 6.10.0; now 6.12.0",
        ),
    ],
    ids=["leader", "id", "name", "gone", "added", "schema"],
)
def test_another_zone(artefact, change, text):
    assert told(changed_zone(artefact, change(artefact.start), fresh=True)) == [text]


def test_a_server_that_moved_is_reported_at_both_addresses(artefact):
    there = moved(artefact.start, 1, endpoint="http://10.0.0.55:2633/RPC2")
    assert told(changed_zone(artefact, there, fresh=True)) == [
        "server at http://10.0.0.12:2633/RPC2: planned server 1 (z-a2); now none",
        "server at http://10.0.0.55:2633/RPC2: planned none; now server 1 (z-a2)",
    ]


def test_a_missing_leader_is_for_the_gates_to_report(artefact):
    nobody = replace(artefact.start, leader=None)
    assert told(changed_zone(artefact, nobody, fresh=True)) == []


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"onebaton": "0.2.0"}, "onebaton: planned 0.1.0; now 0.2.0"),
        (
            {"settings": {**SETTINGS, "rollout.strategy": "9", "new": "1"}},
            "configuration: planned as it was; now other values of new, rollout.strategy",
        ),
        ({"known": False}, "image: planned onebaton/z:6.10.5; now not in the catalogue any more"),
        ({"revoked": "it leaks"}, "image: planned onebaton/z:6.10.5; now revoked: it leaks"),
        (
            {"state": StateIdentity("lineage", 8)},
            "Terraform state: planned serial 7 of lineage; now serial 8 of lineage",
        ),
        (
            {"state": StateIdentity("other", 7)},
            "Terraform state: planned serial 7 of lineage; now serial 7 of other",
        ),
        ({"state": None}, "Terraform state: planned serial 7 of lineage; now none"),
    ],
)
def test_something_else_beside_the_zone(artefact, changes, text):
    found = changed_inputs(artefact, replace(AROUND, **changes), state=STATE)
    assert told(found) == [text]


def test_a_channel_that_moved():
    _, artefact = planned(channel="staging")
    there = replace(AROUND, channel_digest="sha256:6.10.5")
    assert told(changed_inputs(artefact, there, state=STATE)) == []
    moved_on = replace(AROUND, channel_digest="sha256:6.10.6")
    assert told(changed_inputs(artefact, moved_on, state=STATE)) == [
        "channel staging: planned sha256:6.10.5; now sha256:6.10.6"
    ]
    assert told(changed_inputs(artefact, AROUND, state=STATE)) == [
        "channel staging: planned sha256:6.10.5; now no image"
    ]


@pytest.mark.parametrize(
    ("now", "text"),
    [("sha256:newer", "there is a newer one, or it changed"), ("", "it is gone")],
)
def test_a_rehearsal_that_is_another(now, text):
    _, artefact = planned_cut()
    there = replace(AROUND, rehearsal=artefact.rehearsal.digest)
    assert told(changed_inputs(artefact, there, state=STATE)) == []
    found = changed_inputs(artefact, replace(AROUND, rehearsal=now), state=STATE)
    assert told(found) == [f"rehearsal: planned rehearsals/1.json; now {text}"]


def test_progress_of_its_own_making_is_no_change():
    """After each step, the zone and what is left to be done are as foreseen."""
    for make in (planned, planned_cut):
        lab, artefact = make()
        for number, step in enumerate(artefact.steps):
            world = lab.observe()
            plan = plan_roll(lab.desired, world)
            fresh = number == 0
            assert told(changed_zone(artefact, waypoint_of(world), fresh=fresh)) == []
            assert told(changed_steps(artefact, plan, fresh=fresh)) == []
            assert plan.steps[0].id == step.id
            lab.do(plan.steps[0])
        assert told(changed_zone(artefact, waypoint_of(lab.observe()), fresh=False)) == []
        assert told(changed_steps(artefact, Plan(), fresh=False)) == []


def test_what_was_begun_by_another_party_is_not_this_plans_progress():
    lab, artefact = planned()
    for _ in range(3):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    world = lab.observe()
    assert told(changed_zone(artefact, waypoint_of(world), fresh=True)) == [
        "server at http://10.0.0.21:2633/RPC2: planned none; now server 3 (z-b1)"
    ]
    (found,) = changed_steps(artefact, plan_roll(lab.desired, world), fresh=True)
    assert found.what == "steps"


def test_steps_that_take_servers_out_are_the_plans_own():
    """A plan for another leader retires others: it is no rest of this one."""
    lab, artefact = planned()
    lab.leader = 2
    lab.named("z-a1").vip, lab.named("z-a3").vip = False, True
    other = plan_roll(lab.desired, lab.observe())
    (found,) = changed_steps(artefact, other, fresh=False)
    assert found.what == "steps"
    assert "retire server 0 (z-a1)" in found.now


def guard(
    artefact: Artefact, store: MemoryStore, around: PlanInputs = AROUND, now: float = 0.0
) -> PlanGuard:
    file = PlanFile(artefact, DIGEST, b"", ())
    return PlanGuard(file, store, VirtualClock(now), "onebaton plan --out p", lambda: around)


def test_a_refusal_shows_whether_anything_was_done():
    lab, artefact = planned()
    store, other = MemoryStore(), replace(AROUND, onebaton="0.2.0")
    with pytest.raises(RefusedError, match="one input changed") as error:
        guard(artefact, store, other).begin(lab.observe())
    assert error.value.details == ("onebaton: planned 0.1.0; now 0.2.0",)
    assert "Nothing was changed" in (error.value.resolution or "")
    assert "onebaton plan --out p" in (error.value.resolution or "")
    guard(artefact, store).take("run-1")
    with pytest.raises(RefusedError, match="2 inputs changed") as error:
        guard(artefact, store, replace(other, state=None)).begin(lab.observe())
    assert "onebaton abort" in (error.value.resolution or "")


def test_a_plan_is_used_once():
    lab, artefact = planned()
    store, world = MemoryStore(), lab.observe()
    one, other = guard(artefact, store), guard(artefact, store)
    one.begin(world)
    other.begin(world)
    one.take("run-1")
    assert list(store.keys("")) == [f"plans/{'a' * 64}.json"]
    with pytest.raises(RefusedError, match="another run"):
        other.take("run-2")
    # Killed, and run again.
    again = guard(artefact, store)
    again.begin(world)
    again.take("run-3")
    again.finished()
    with pytest.raises(RefusedError, match="already applied") as error:
        guard(artefact, store).begin(world)
    assert "by the run run-1" in error.value.details[0]


def test_what_a_step_does_to_the_platforms_records_is_no_change_by_another_party():
    lab, artefact = planned()
    store, world = MemoryStore(), lab.observe()
    moved_on = replace(AROUND, state=StateIdentity("lineage", 8))
    guard(artefact, store).take("run-1")
    with pytest.raises(RefusedError, match="one input"):
        guard(artefact, store, moved_on).begin(world)
    killed = guard(artefact, store)
    killed.begin(world)
    killed.on(StepBegun(plan_roll(lab.desired, world).steps[0]))
    again = guard(artefact, store, moved_on)
    again.begin(world)
    again.on(Observed(world))
    guard(artefact, store, moved_on).begin(world)
    with pytest.raises(RefusedError, match="one input"):
        guard(artefact, store).begin(world)


def test_an_expired_plan_is_only_gone_on_with():
    lab, artefact = planned()
    store = MemoryStore()
    with pytest.raises(RefusedError) as error:
        guard(artefact, store, now=artefact.expires_at).begin(lab.observe())
    assert "the plan is expired" in error.value.details[0]
    guard(artefact, store).take("run-1")
    guard(artefact, store, now=artefact.expires_at).begin(lab.observe())


@pytest.mark.parametrize("content", [b"", b"{}", b'{"format": 2}'])
def test_a_mark_that_cannot_be_read_is_not_taken_for_none(content):
    lab, artefact = planned()
    store = MemoryStore()
    store.write(f"plans/{'a' * 64}.json", content)
    with pytest.raises(UnreadableError, match="record of a plan's use"):
        guard(artefact, store).begin(lab.observe())
