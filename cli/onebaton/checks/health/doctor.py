"""The one list of checks, and what ``assess``, ``rehearse``, ``doctor`` and a plan take from it.

A check calls the rollout's gate (``rollout/gates.py``) instead of repeating its condition,
and adds what the gate does not cover. :func:`find_blockers` makes a rollout refuse those too.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from onebaton.checks.health import (
    fault_checks,
    host_checks,
    hypervisor_checks,
    machine_checks,
    zone_checks,
)
from onebaton.checks.health.check import Check, CloudInputs, Diagnosis, DoctorInputs, busy_members
from onebaton.core.errors import Status
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.situation import Situation


@dataclass(frozen=True, slots=True)
class DoctorView:
    """All results; ``blocked`` if a rollout has to wait."""

    zone_name: str
    to_version: str
    observed_at: float
    blocked: bool
    rows: tuple[Diagnosis, ...]
    not_checked: tuple[str, ...] = ()

    @property
    def exit_status(self) -> Status:
        return Status.REFUSED if self.blocked else Status.OK


#: In the order in which an operator would ask.
CHECKS = [
    value
    for part in (zone_checks, machine_checks, host_checks, hypervisor_checks, fault_checks)
    for value in vars(part).values()
    if isinstance(value, Check)
]


def diagnose(case: DoctorInputs) -> tuple[Diagnosis, ...]:
    return tuple(found for check in CHECKS for found in check.diagnose(case))


def judge_cloud(case: CloudInputs) -> Iterator[tuple[Check, Finding]]:
    """Yield the problems that can be found without ``cluster.yaml``, each with its check."""
    for check in CHECKS:
        for found in check.on_cloud(case):
            if found.verdict is not Verdict.OK:
                yield check, replace(found, id=found.id or check.id, what=check.sentence(found))


def list_plan_warnings(case: DoctorInputs) -> tuple[str, ...]:
    """List what a plan warns of, each with its remedy."""
    return tuple(
        f"{found.what} ({found.evidence}). {found.remedy}"
        for check in CHECKS
        if check.warns_in_plan
        for found in check.evaluate(case)
        if found.verdict is Verdict.WARNING
    )


def without_busy_members(desired: DesiredState, world: World) -> World | None:
    """The world without members that an interrupted step was changing.

    That step repairs them when it resumes.

    :returns: ``None`` during a change of leader, which is finished first, without a doctor.
    """
    situation = Situation(desired, world)
    if situation.cutting or situation.leader is None or world.stalled_leader is not None:
        return None
    busy_with = busy_members(situation)
    return replace(world, members=tuple(m for m in world.members if m not in busy_with))


def find_blockers(case: DoctorInputs) -> tuple[Finding, ...]:
    """Blockers that no gate found; a plan runs its gates itself.

    Unknown results count only before a rollout: during one, machines boot and servers stop.

    :param case: with the world that :func:`without_busy_members` returns.
    """
    listed = {member.host.name for member in case.members}
    others = [node for node in case.situation.world.nodes if node.spec.name not in listed]
    is_begun = bool(others or case.situation.down)
    return tuple(
        replace(found, id=found.id or check.id, what=check.sentence(found))
        for check in CHECKS
        for found in check.evaluate(case)
        if check.is_blocking(found) and not found.by_gate
        if found.blocks or not is_begun
    )
