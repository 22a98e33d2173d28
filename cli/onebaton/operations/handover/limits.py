"""The operations that cannot be handed over, so that a leader change waits for them. No I/O.

docs/opennebula.md, "Results in another release", has the reason for each.
"""

import re
from typing import NamedTuple

from onebaton.model.zone import version_key
from onebaton.operations.handover.model import Examination
from onebaton.operations.model import Operation, VmOperation
from onebaton.operations.proven import is_proven

#: The last release of each series whose source was compared with the others. Its later patch
#: releases are known too: none has ever changed a state's number, or removed a driver's message.
COMPARED = {(6, 8): 3, (6, 10): 5, (7, 0): 2, (7, 2): 0, (7, 4): 0}
#: In these states a driver may log in to its own front-end, or have a hypervisor do so.
_COPYING = "PROLOG.*|EPILOG.*|HOTPLUG(_(PROLOG|EPILOG|SAVEAS).*)?|DISK_RESIZE_UNDEPLOYED"


class Misfit(NamedTuple):
    """From the release ``since`` on, an operation with all ``traits`` ends in another way.

    :param is_mutual: whether neither release can end the other's operation. Otherwise only the
        earlier release cannot end an operation of the later one.
    """

    since: str
    states: str
    traits: tuple[str, ...] = ()
    is_mutual: bool = False


MISFITS = (
    Misfit("6.8.1", "EPILOG_(STOP|UNDEPLOY)", is_mutual=True),
    Misfit("6.8.3", "DISK_SNAPSHOT_REVERT_POWEROFF", is_mutual=True),
    Misfit("6.8.3", "LOCKED.*", ("snapshot",), is_mutual=True),
    Misfit("6.10.0", "RESTORE"),
    Misfit("6.10.1", "BACKUP.*", ("cd",), is_mutual=True),
    Misfit("6.10.1", "BACKUP.*", ("rbd", "increments")),
    Misfit("6.10.1", "RESTORE", ("increments",)),
    Misfit("6.10.1", "SAVE_MIGRATE", ("host devices",)),
    Misfit("7.0.0", "DISK_SNAPSHOT.*", ("linear snapshots",)),
    Misfit("7.0.1", "BACKUP.*", ("rbd", "increments")),
    Misfit("7.2.0", "HOTPLUG", ("exec",)),
    Misfit("7.4.0", "MIGRATE", ("same host",)),
    Misfit("7.4.0", "BACKUP.*", ("backup options",)),
)


#: What patch releases have changed so that an earlier release damages a backup or a VM when it ends
#: the operation. A patch release that was not compared may do that again.
PATCH_RISKS = tuple(one for one in MISFITS if not one.since.endswith(".0") and not one.is_mutual)
#: How a plan names the operations of ``PATCH_RISKS``.
_RISKY = (
    "incremental backups on Ceph, restores of VMs with incremental backups, and cold migrations "
    "with PCI devices or NUMA nodes"
)


def is_known(release: str, successor: str) -> bool:
    return all(_key(one)[:2] in COMPARED for one in (release, successor))


def _is_compared(release: str) -> bool:
    major, minor, patch = _key(release)
    return patch <= COMPARED.get((major, minor), -1)


def _may_have_unknown_results(release: str, successor: str) -> bool:
    """Whether ``release`` was not compared, and the successor may lack its changes."""
    old, new = _key(release), _key(successor)
    return not _is_compared(release) and not (old[:2] == new[:2] and old <= new)


def fits(operation: Operation, release: str, successor: str) -> bool:
    """Whether the successor ends the operation as its own release would."""
    old, new = _key(release), _key(successor)
    misfits = [
        one
        for one in MISFITS
        if new < _key(one.since) <= old or (one.is_mutual and old < _key(one.since) <= new)
    ]
    if _may_have_unknown_results(release, successor):
        misfits += PATCH_RISKS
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
    if not unseen or _key(release) == _key(successor):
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


def _key(release: str) -> tuple[int, ...]:
    return (*version_key(release), 0, 0, 0)[:3]
