"""Plans as people read them."""

from dataclasses import replace

from tests.fakes.desired import desired, lost, next_release
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.model.cutover import CutoverPhase
from onebaton.core.model.losses import AcceptedLosses
from onebaton.upgrade.cutover.finalize import plan_finalize
from onebaton.upgrade.planner import PlanView, describe_roll, describe_step, plan_roll
from onebaton.upgrade.rollback.plan import plan_rollback
from onebaton.upgrade.rollout.plan import Plan


def test_a_surge_of_three_line_by_line():
    lab = zone(desired(3))
    world = lab.observe()
    view = describe_roll(lab.desired, world, plan_roll(lab.desired, world))
    assert view.title == "upgrade zone z"
    assert view.reason == "3 of 3 servers are not on the target image"
    assert (view.from_version, view.to_version) == ("6.10.0", "6.10.5")
    assert [f"{row.number} {row.what} ({row.quorum})" for row in view.steps] == [
        "1 provision z-b1 (10.0.0.21), z-b2 (10.0.0.22), z-b3 (10.0.0.23) from onebaton/z:6.10.5 "
        "(2 of 3 needed, 3 healthy seen, survives 1 more failure)",
        "2 seed z-b1, z-b2, z-b3 from z-a2 "
        "(2 of 3 needed, 3 healthy seen, survives 1 more failure)",
        "3 join z-b1 as the preferred leader "
        "(3 of 4 needed, 3 healthy seen, survives no further failure)",
        "4 join z-b2 (3 of 5 needed, 4 healthy seen, survives 1 more failure)",
        "5 join z-b3 (4 of 6 needed, 5 healthy seen, survives 1 more failure)",
        "6 retire server 1 (z-a2) (4 of 6 needed, 5 healthy seen, survives 1 more failure)",
        "7 retire server 2 (z-a3) (3 of 5 needed, 4 healthy seen, survives 1 more failure)",
        "8 hand over from server 0 (z-a1) to z-b1 "
        "(3 of 4 needed, 3 healthy seen, survives no further failure)",
        "9 retire server 0 (z-a1) (3 of 4 needed, 3 healthy seen, survives no further failure)",
        "10 restore the election timeout of z-b1 "
        "(2 of 3 needed, 3 healthy seen, survives 1 more failure)",
        "11 destroy z-a1, z-a2, z-a3 (2 of 3 needed, 3 healthy seen, survives 1 more failure)",
    ]
    assert (view.steps[4].healthy, view.steps[4].voters, view.steps[4].needed) == (5, 6, 4)


def test_a_swap_line_by_line():
    lab = zone(desired(3, "swap"))
    world = lab.observe()
    view = describe_roll(lab.desired, world, plan_roll(lab.desired, world))
    assert view.strategy == "swap"
    assert [row.what for row in view.steps[:4]] == [
        "swap server 1 (z-a2): stop it, and re-create its machine from onebaton/z:6.10.5",
        "seed z-a2 from z-a3",
        "join z-a2 as the preferred leader",
        "swap server 2 (z-a3): stop it, and re-create its machine from onebaton/z:6.10.5",
    ]
    (warning,) = view.warnings
    assert "z-a2, z-a3, z-a1 have the old names and addresses, and other ssh host keys" in warning


def test_nothing_to_do():
    lab = zone(desired(3), version="6.10.5")
    world = lab.observe()
    plan = plan_roll(lab.desired, world)
    assert plan == Plan()
    view = describe_roll(lab.desired, world, plan)
    assert view.steps == ()
    assert view.reason == "every server is on the target image, and nothing else is left"


def view_of(lab: Lab) -> PlanView:
    world = lab.observe()
    return describe_roll(lab.desired, world, plan_roll(lab.desired, world))


def test_a_cut_over_with_the_held_stand_by_line_by_line():
    view = view_of(zone(next_release(3)))
    assert view.title == "upgrade zone z"
    assert view.strategy == "cut-over, with the held stand-by"
    assert view.reason == (
        "the database schema changes from 6.10.0 to 7.0.0 by shared/6.10.0_to_7.0.0.rb, "
        "local/6.10.0_to_7.0.0.rb; rehearsed 3 hours ago (rehearsals/1.json): "
        "estimated write downtime with the held stand-by: 2.6 s"
    )
    assert (view.from_version, view.to_version) == ("6.10.0", "7.0.2")
    assert view.warnings == (
        "after the cut the zone is one server until the second has joined: it survives no "
        "failure meanwhile",
    )
    assert [f"{row.number} {row.what} ({row.quorum})" for row in view.steps[2:6]] == [
        "3 premigrate copies on z-b1, z-b2, z-b3 "
        "(2 of 3 needed, 3 healthy seen, survives 1 more failure)",
        "4 start the stand-by z-b1 (2 of 3 needed, 3 healthy seen, survives 1 more failure)",
        "5 cut over to the stand-by z-b1 (the zone restarts: 1 of 1 needed then)",
        "6 join z-b2 (2 of 2 needed, 1 healthy seen, no quorum)",
    ]


def test_a_cut_over_shows_why_it_is_an_offline_migration_and_what_is_lost():
    goal = next_release(
        1,
        "surge",
        lost("document_pool", 2099),
        ahead_proven=False,
        doubts=("vm_pool differs",),
        forecast_s=None,
        migrators=(),
    )
    cut = replace(goal.cut, accepted=AcceptedLosses.parse({"document_pool", "hook_log"}))
    view = view_of(zone(replace(goal, cut=cut)))
    assert view.strategy == "cut-over, by offline migration"
    assert view.reason.endswith(
        "to 7.0.0; rehearsed 3 hours ago (rehearsals/1.json): estimated write downtime "
        "by offline migration: unknown"
    )
    assert view.warnings == (
        "rows of document_pool are lost, as accepted: 2099 → 0 in the rehearsal",
        "hook_log was accepted to lose rows and lost none in the rehearsal",
        "offline migration is used, as the rehearsal did not prove the stand-by: vm_pool differs",
    )
    assert "cut over to z-b1 by offline migration: migrate during the downtime" in {
        row.what for row in view.steps
    }


def test_a_cut_over_that_was_begun_and_one_that_is_done():
    lab = zone(next_release(3))
    while not (plan := plan_roll(lab.desired, lab.observe()).steps)[0].id.startswith("cut-over"):
        lab.do(plan[0])
    for step in lab.steps(plan[0])[:4]:
        step()
    lab.desired = replace(lab.desired, cut=replace(lab.desired.cut, rehearsal=None))
    view = view_of(lab)
    assert view.strategy == "cut-over, with the held stand-by"
    assert view.reason == (
        "a cut-over from schema 6.10.0 to 7.0.0 was begun on z-b1, and is resumed or rolled back"
    )
    assert view.from_version == "6.10.0"
    while plan := plan_roll(lab.desired, lab.observe()).steps:
        lab.do(plan[0])
    view = view_of(lab)
    assert (view.title, view.steps) == ("update zone z", ())
    assert view.warnings == (
        "the old generation (z-a1, z-a2, z-a3) is kept: `onebaton rollback` brings it back, "
        "`onebaton finalize` ends that option",
    )
    (back,) = plan_rollback(lab.observe())
    assert describe_step(1, back).what == (
        "restore the old generation: z-a1 (server 0), z-a2 (server 1), z-a3 (server 2)"
    )
    assert describe_step(1, back).quorum == "the zone restarts: 2 of 3 needed then"
    final = plan_finalize(lab.observe(), 3).transitions[0]
    assert describe_step(1, final).what == (
        "discard the old generation: z-a1 (server 0), z-a2 (server 1), z-a3 (server 2)"
    )
    lab.do(final.step)
    assert lab.last_cutover.phase is CutoverPhase.FINAL
    assert view_of(lab).warnings == ()
