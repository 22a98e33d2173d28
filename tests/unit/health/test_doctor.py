"""What the doctor says to a rollout: blockers, but never what an interrupted step left."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired, next_release
from tests.fakes.examiner import HOOK, VIP, sound
from tests.fakes.planned.zone import Lab, zone

from onebaton.checks.health.check import DoctorInputs
from onebaton.checks.health.checkup import Checkup, Reading
from onebaton.checks.health.doctor import find_blockers, without_busy_members
from onebaton.core.model.facts import Examination, Unknown
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.zone import Transients
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.situation import Situation


def looked_at(lab: Lab, **others: Examination) -> Checkup:
    """Sound machines, but for some."""
    ids = tuple(sorted(s.id for s in lab.servers))
    machines: dict[str, Examination | Unknown] = {s.name: sound() for s in lab.servers} | others
    readings = {i: Reading(lab.term, ids, "6.10.0") for i in ids}
    return Checkup(2.0, machines, readings, Transients((), 1, complete=True))


def found(lab: Lab, checkup: Checkup) -> tuple[Finding, ...]:
    plan_roll(lab.desired, lab.observe())  # it is not refused
    seen = without_busy_members(lab.desired, lab.observe())
    return (
        find_blockers(DoctorInputs(Situation(lab.desired, seen), checkup, VIP.address, HOOK))
        if seen is not None
        else ()
    )


@pytest.mark.parametrize("goal", [desired(3), next_release(3)])
def test_a_sound_zone_is_rolled_and_cut_over(goal):
    lab = zone(goal)
    assert found(lab, looked_at(lab)) == ()


def test_what_no_gate_asks_blocks():
    lab = zone(desired(3))
    hookless = replace(sound(), may_change_addresses=False)
    (finding,) = found(lab, looked_at(lab, **{"z-a2": hookless}))
    assert finding.id == "hook-rights"
    assert "z-a2" in finding.what
    assert finding.remedy


def test_a_term_that_rises_blocks():
    lab = zone(desired(3))
    checkup = looked_at(lab)
    readings = {i: Reading(lab.term + 4, r.servers, "6.10.0") for i, r in checkup.readings.items()}
    assert found(lab, replace(checkup, readings=readings))[0].id == "term"


def test_a_warning_does_not_and_what_is_unknown_does():
    lab = zone(desired(3))
    assert found(lab, looked_at(lab, **{"z-a2": replace(sound(), has_arping=False)})) == ()
    told = found(lab, looked_at(lab, **{"z-a3": "no answer"}))
    assert told
    assert {(one.verdict, one.subjects) for one in told} == {(Verdict.UNKNOWN, ("z-a3",))}
    assert all("z-a3" in one.what for one in told)


def test_a_member_that_a_step_was_busy_with_is_that_steps():
    """It was listed, then its machine went down."""
    lab = zone(desired(3))
    for _ in range(3):
        lab.do(plan_roll(lab.desired, lab.observe()).steps[0])
    join = plan_roll(lab.desired, lab.observe()).steps[0]
    for step in lab.steps(join)[:-1]:
        step()
    lab.named("z-b2").oned = False
    assert not lab.runs(lab.servers[-1])
    blank = replace(sound(), may_change_addresses=False, hooks=())
    checkup = looked_at(lab, **{"z-b2": blank})
    own = checkup.readings | {lab.servers[-1].id: Reading(0, (), "6.10.0")}
    assert found(lab, replace(checkup, readings=own)) == ()


@pytest.mark.parametrize(
    "goal",
    [desired(3), desired(3, "one-by-one"), next_release(3), next_release(3, method="offline")],
    ids=["surge", "one-by-one", "stand-by", "offline"],
)
def test_nothing_that_a_rollout_passes_through_stands_in_its_way(goal):
    trunk = zone(goal)
    looks = 0
    while planned := plan_roll(trunk.desired, trunk.observe()).steps:
        for carried_out in range(len(trunk.steps(planned[0]))):
            lab = trunk.copy()
            for step in lab.steps(planned[0])[:carried_out]:
                step()
            lab.write(10)
            assert found(lab, looked_at(lab)) == (), planned[0].id
            looks += 1
        trunk.do(planned[0])
        trunk.write(100)  # one that has just started stands some records back
    assert looks > 20


def test_a_hand_over_that_was_begun_waits_for_no_doctor():
    lab = zone(desired(3))
    while not (action := plan_roll(lab.desired, lab.observe()).steps[0]).id.startswith("hand"):
        lab.do(action)
    lab.steps(action)[0]()
    assert without_busy_members(lab.desired, lab.observe()) is None
