"""The objects that an operator has named, so that a rollback keeps all other writes. No I/O."""

from collections.abc import Collection, Iterable
from dataclasses import replace

from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.losses import offer_losses

#: The old drivers might damage the data of such an object, so it is locked.
LOCKED_TABLES = ("vm_pool", "image_pool")
UNCONVERTIBLE = "unconvertible"
#: These obstacles are found by the proofs, in a row that was converted as usual.
_OF_PROOFS = ("round-trip", "fsck", "unreadable")


def name_item(table: str, number: str) -> str:
    """The value of ``--accept-loss`` for an object."""
    return f"row:{table}:{number}"


def offer(obstacle: Finding, item: str) -> Finding:
    """Add the way out that does not need a change of the object."""
    remedy = f"{obstacle.remedy} To roll back with all other writes: {offer_losses([item])}"
    return replace(obstacle, remedy=remedy, loss=item)


def exempt(obstacles: Iterable[Finding], named: Collection[str]) -> list[Finding]:
    """Turn the obstacles of the named objects into warnings. A pattern names no object."""
    return [
        replace(one, verdict=Verdict.WARNING, remedy=_tell_outcome(one))
        if one.loss and one.loss in named
        else one
        for one in obstacles
    ]


def _tell_outcome(obstacle: Finding) -> str:
    if obstacle.id == UNCONVERTIBLE:
        return "It returns to its state at the cut, or is left out if it is newer."
    table = obstacle.loss.split(":")[1]
    if table in LOCKED_TABLES and obstacle.id not in _OF_PROOFS:
        return "It is kept, and locked: correct it before you unlock it."
    return "It is kept as it is, and may not work on the old release."
