"""The operations that cannot be handed over, so that a leader change waits for them. No I/O.

docs/opennebula.md, "Results in another release", says which releases were compared.
"""

import re

from onebaton.core.series.catalogue import find_series, list_series, series_of
from onebaton.core.series.model import Misfit
from onebaton.core.series.versions import numbers_of
from onebaton.upgrade.operations.handover.model import Examination
from onebaton.upgrade.operations.model import Operation, VmOperation
from onebaton.upgrade.operations.proven import is_proven

#: In these states a driver may log in to its own front-end, or have a hypervisor do so.
_COPYING = "PROLOG.*|EPILOG.*|HOTPLUG(_(PROLOG|EPILOG|SAVEAS).*)?|DISK_RESIZE_UNDEPLOYED"
#: How a plan names the operations of :func:`list_patch_risks`.
_RISKY = (
    "incremental backups on Ceph, restores of VMs with incremental backups, and cold migrations "
    "with PCI devices or NUMA nodes"
)


def list_patch_risks() -> list[Misfit]:
    """What patch releases have changed so that an earlier release damages a backup or a VM.

    A patch release that was not compared may do that again.
    """
    misfits = ((series, one) for series in list_series() for one in series.misfits)
    return [one for series, one in misfits if one.since != series.first and not one.is_mutual]


def _last_compared(release: str) -> str:
    series = find_series(release)
    return series.compared if series else ""


def is_known(release: str, successor: str) -> bool:
    return all(map(_last_compared, (release, successor)))


def _is_compared(release: str) -> bool:
    return numbers_of(release) <= numbers_of(_last_compared(release))


def _may_have_unknown_results(release: str, successor: str) -> bool:
    """Whether ``release`` was not compared, and the successor may lack its changes."""
    is_patched = series_of(release) == series_of(successor) and numbers_of(release) <= numbers_of(
        successor
    )
    return not _is_compared(release) and not is_patched


def fits(operation: Operation, release: str, successor: str) -> bool:
    """Whether the successor ends the operation as its own release would."""
    old, new = numbers_of(release), numbers_of(successor)
    misfits = [
        one
        for series in list_series()
        for one in series.misfits
        if new < numbers_of(one.since) <= old
        or (one.is_mutual and old < numbers_of(one.since) <= new)
    ]
    if _may_have_unknown_results(release, successor):
        misfits += list_patch_risks()
    return is_known(release, successor) and not any(
        re.fullmatch(one.states, operation.state) and operation.traits.issuperset(one.traits)
        for one in misfits
    )


def describe_fallback(release: str, successor: str) -> str:
    """What a plan says if onebaton has not compared one of the releases; otherwise empty."""
    unseen = " and ".join(dict.fromkeys(r for r in (release, successor) if not _is_compared(r)))
    if not is_known(release, successor):
        return (
            f"onebaton does not know OpenNebula {unseen}: the leader change waits for running "
            "operations instead of handing them over (docs/failover.md)"
        )
    if not unseen or numbers_of(release) == numbers_of(successor):
        return ""
    when = "this leader change"
    if not _may_have_unknown_results(release, successor):
        when = f"a return to {release}"
    return (
        f"OpenNebula {unseen} is a patch release that onebaton has not examined. Running "
        "operations are handed over, which may leave quota counters wrong: run `onebaton fsck` "
        f"afterwards. As a precaution, {when} waits for {_RISKY}"
    )


def must_wait(operation: Operation, drivers: Examination, release: str, successor: str) -> bool:
    """Whether a leader change has to wait for this operation, instead of handing it over.

    If no hand-over is possible, it waits for everything except what ``recover`` completes or
    repeats.
    """
    is_recoverable = isinstance(operation, VmOperation) and is_proven(operation)
    if drivers.obstacle or not is_known(release, successor):
        return not is_recoverable
    # The recoverable operations are on Ceph, where they copy nothing through the front-end.
    if drivers.is_at_vip and re.fullmatch(_COPYING, operation.state) and not is_recoverable:
        return True
    # The restore script calls the API for each disk, at the endpoint that it had when it began.
    if operation.state == "RESTORE" and "rbd" in operation.traits:
        return True
    return not fits(operation, release, successor)
