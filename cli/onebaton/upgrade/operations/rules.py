"""The rules for all kinds of objects: how an operation ends whose driver has died."""

from collections.abc import Mapping

from onebaton.upgrade.operations import actions, image_rules, remedies, service_rules, vm_rules
from onebaton.upgrade.operations.actions import Program, Verdict, Wait
from onebaton.upgrade.operations.model import (
    ImageOperation,
    Inspection,
    Operation,
    Place,
    ServiceOperation,
    VmOperation,
)
from onebaton.upgrade.operations.proven import classify, is_proven


def list_places(operation: Operation) -> tuple[Place, ...]:
    match operation:
        case VmOperation():
            return operation.places
        case ImageOperation():
            return (Place(operation.bridge, ""),)
    return ()


def decide(
    operation: Operation, found: Mapping[Place, Inspection], *, waited_s: float, now: float
) -> Verdict | Wait:
    """Decide how an operation ends. Only a proven operation gets actions."""
    if busy := [place for place, seen in found.items() if seen.is_busy]:
        reason = f"the former leader's driver still works on {busy[0].host or 'the leader'}"
        if isinstance(operation, VmOperation) and is_proven(operation):
            return Wait(reason, vm_rules.stop_backup(operation, found))
        return Wait(reason)
    if is_proven(operation):
        match operation:
            case VmOperation():
                return vm_rules.RULES[operation.state](vm_rules.Case(operation, found, now))
            case ImageOperation():
                return image_rules.decide(operation, found, now)
            case ServiceOperation():
                return service_rules.decide(operation, waited_s, now)
    return _advise(operation, found, waited_s)


def _advise(
    operation: Operation, found: Mapping[Place, Inspection], waited_s: float
) -> Verdict | Wait:
    reason = f"no recovery is proven safe for {classify(operation)}"
    match operation:
        case VmOperation():
            reason += f"; {vm_rules.describe_domains(found)}" if found else ""
            return actions.undecided(reason, remedies.advise(operation, found))
        case ImageOperation():
            return actions.undecided(reason, image_rules.advise(operation))
        case ServiceOperation() if operation.is_growing or waited_s < service_rules.START_S:
            return Wait("OneFlow may still deploy it")
        case ServiceOperation():
            return service_rules.leave(operation, "its deployment was not saved")
    job = operation.id
    return actions.undecided(
        "it waits for the backup of a VM that has none running",
        f"run `onebackupjob cancel {job}`. Reset that VM's incremental backups, if it has any, "
        "before the job runs again",
    )


def leave(operation: Operation, reason: str) -> Verdict:
    """Leave an operation whose progress is unknown, so that no command is known to be safe."""
    if isinstance(operation, ServiceOperation):
        return service_rules.leave(operation, reason)
    remedy = f"run `onebaton recover` once that has changed, or {actions.BY_HAND}"
    return actions.undecided(reason, remedy)


def trusts_database(verdict: Verdict) -> bool:
    """Whether it or its remedy may repeat a request or remove data, though that was served."""
    removes = any(isinstance(step, Program) and step.removes_data for step in verdict.actions)
    return verdict.outcome in ("repeated", "undecided") or removes
