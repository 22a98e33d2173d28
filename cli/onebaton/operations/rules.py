"""The rules for all kinds of objects: what a leader change waits for, and how the rest ends."""

from collections.abc import Mapping
from enum import Enum

from onebaton.operations import actions, image_rules, service_rules, vm_rules
from onebaton.operations.actions import Program, Verdict, Wait
from onebaton.operations.model import (
    ImageOperation,
    Inspection,
    Operation,
    Place,
    ServiceOperation,
    VmOperation,
)


class Cost(Enum):
    """What it costs to interrupt an operation."""

    #: The recovery completes or repeats it.
    DELAY = "delay"
    #: It fails with an error, and its user has to repeat it.
    FAILURE = "failure"
    #: An operator has to look at it.
    REPAIR = "repair"


def cost_of(operation: Operation) -> Cost:
    match operation:
        case VmOperation() if not vm_rules.can_finish(operation):
            return Cost.REPAIR
        case ImageOperation() if not image_rules.can_finish(operation):
            return Cost.FAILURE if image_rules.can_fail(operation) else Cost.REPAIR
    return Cost.DELAY


def list_places(operation: Operation) -> tuple[Place, ...]:
    match operation:
        case VmOperation():
            return vm_rules.list_places(operation)
        case ImageOperation():
            return image_rules.list_places(operation)
    return ()


def decide(
    operation: Operation, found: Mapping[Place, Inspection], *, waited_s: float, now: float
) -> Verdict | Wait:
    match operation:
        case VmOperation():
            return vm_rules.decide(operation, found, now)
        case ImageOperation():
            return image_rules.decide(operation, found, now)
        case ServiceOperation():
            return service_rules.decide(operation, waited_s, now)
    return leave(operation, "it waits for the backup of a VM that has none running")


def leave(operation: Operation, reason: str) -> Verdict:
    """Leave an operation to the operator."""
    match operation:
        case VmOperation():
            return vm_rules.leave(operation, reason)
        case ImageOperation():
            return image_rules.leave(operation, reason)
        case ServiceOperation():
            return service_rules.leave(operation, reason)
    job = operation.id
    command = f"run `onebackupjob cancel {job}`, then `onebackupjob backup {job}`"
    return actions.undecided(reason, command)


def trusts_database(verdict: Verdict) -> bool:
    """Whether it repeats a request or removes data, which is wrong if the request was served."""
    removes = any(isinstance(step, Program) and step.removes_data for step in verdict.actions)
    return verdict.outcome == "repeated" or removes
