"""Plans in the small model of a zone: carried out there, and as artefacts."""

from collections.abc import Callable
from dataclasses import replace

import pytest
from tests.fakes.desired import desired, next_release
from tests.fakes.planned.zone import Lab, zone

from onebaton.checks.health.check import Diagnosis
from onebaton.core.errors import Status
from onebaton.core.model.finding import BlockedError, Finding, Verdict
from onebaton.core.model.losses import AcceptedLosses
from onebaton.core.model.node import Preview, RecordedChange, StateIdentity
from onebaton.core.model.world import World
from onebaton.core.views import TableRow
from onebaton.output.review.artefact import Artefact, PlanOptions
from onebaton.output.review.compose import PlanRequest, Remarks, compose, describe_platform
from onebaton.upgrade.planner import plan_roll
from onebaton.upgrade.rollout.desired import Strategy
from onebaton.upgrade.rollout.plan import Plan

SETTINGS = {"rollout.strategy": "1", "zone.name": "2"}
STATE = StateIdentity("lineage", 7)


def ids(plan: Plan) -> list[str]:
    """Its steps by their ids."""
    return [step.id for step in plan.steps]


def carry_out(lab: Lab, *, until: str | None = None) -> list[str]:
    """Observe, plan, take the first step, and again; ids of the steps taken.

    Each plan has to be the rest of the one before it.

    :param until: how the id of the step begins to stop before.
    """
    done: list[str] = []
    plan = plan_roll(lab.desired, lab.observe())
    while plan.steps and not (until and plan.steps[0].id.startswith(until)):
        lab.do(plan.steps[0])
        lab.write(25)
        done.append(plan.steps[0].id)
        rest = plan_roll(lab.desired, lab.observe())
        assert rest.rest_of(plan), (ids(plan), ids(rest))
        plan = rest
    assert until is None or plan.steps
    return done


def finding(number: int, verdict: Verdict = Verdict.WARNING) -> Diagnosis:
    """One of many that a doctor has."""
    return Diagnosis(
        f"check-{number:04}",
        verdict,
        verdict is Verdict.BLOCKER,
        f"something is wrong with <machine> *{number}*",
        f"evidence {number} " * 10,
        "a trap",
        f"Do `this` about {number}.",
    )


def circumstances(findings=(), **changes: object) -> dict[str, object]:
    """What a plan of 6.10.5 was decided on beside the zone; ``changes`` are of its request."""
    request = PlanRequest("0.1.0", PlanOptions(None, None, ()), SETTINGS, None, 1000.0, 4600.0)
    preview = Preview(("create node z-b1",), (RecordedChange("node.z-b1", ("create",), "c"),))
    return {
        "request": replace(request, **changes),
        "platform": describe_platform("podman", STATE, preview),
        "remarks": Remarks(findings),
    }


def planned(size: int = 3, strategy: Strategy = "surge", **changes: object) -> tuple[Lab, Artefact]:
    """A zone of 6.10.0, and the plan to bring it onto 6.10.5."""
    lab = zone(desired(size, strategy))
    world = lab.observe()
    return lab, compose(
        lab.desired, world, plan_roll(lab.desired, world), **circumstances(**changes)
    )


def planned_cut(*losses: TableRow) -> tuple[Lab, Artefact]:
    """A zone of 6.10.0, and the plan to cut it over to 7.0.2."""
    goal = next_release(3, "surge", *losses)
    accepted = AcceptedLosses.parse(table.name for table in losses)
    goal = replace(goal, cut=replace(goal.cut, accepted=accepted))
    lab = zone(goal)
    world = lab.observe()
    return lab, compose(goal, world, plan_roll(goal, world), **circumstances())


def refused_for(plan: Callable[..., Plan], *arguments: object) -> list[Finding]:
    """The findings with which a planner refuses."""
    with pytest.raises(BlockedError) as refusal:
        plan(*arguments)
    assert refusal.value.status is Status.REFUSED
    assert refusal.value.resolution
    assert refusal.value.details == tuple(map(str, refusal.value.findings))
    return [*refusal.value.findings]


def blockers(lab: Lab, world: World | None = None) -> list[tuple[str, str]]:
    """The id and the evidence of each finding that refuses the rollout."""
    findings = refused_for(plan_roll, lab.desired, world or lab.observe())
    return [(found.id, found.evidence) for found in findings]


def reasons_by_id(plan: Callable[..., Plan], *arguments: object) -> dict[str, str]:
    """The text of the first finding of each id with which a planner refuses."""
    return {found.id: str(found) for found in reversed(refused_for(plan, *arguments))}
