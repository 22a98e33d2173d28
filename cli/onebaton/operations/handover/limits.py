"""The operations that cannot be handed over, so that a leader change waits for them. No I/O.

docs/opennebula.md, "Results in another release", has the reason for each.
"""

import re
from typing import NamedTuple

from onebaton.model.zone import version_key
from onebaton.operations.handover.model import Examination
from onebaton.operations.model import Operation, VmOperation
from onebaton.operations.proven import is_proven

#: The last release of each series whose source was compared with the others.
COMPARED = {(6, 8): 3, (6, 10): 5, (7, 0): 2, (7, 2): 0, (7, 4): 0}
#: In these states a driver may log in to its own front-end, or have a hypervisor do so.
_COPYING = "PROLOG.*|EPILOG.*|HOTPLUG(_(PROLOG|EPILOG|SAVEAS).*)?|DISK_RESIZE_UNDEPLOYED"


class Misfit(NamedTuple):
    """From the release ``since`` on, an operation with all ``traits`` ends in another way.

    :param is_mutual: otherwise only an earlier release cannot end a later one's operation.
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


def is_known(release: str, successor: str) -> bool:
    """A release of a compared series always understands itself."""
    keys = {_key(release), _key(successor)}
    return all(
        (major, minor) in COMPARED and (len(keys) == 1 or patch <= COMPARED[major, minor])
        for major, minor, patch in keys
    )


def fits(operation: Operation, release: str, successor: str) -> bool:
    """Whether the successor ends the operation as its own release would."""
    old, new = _key(release), _key(successor)
    return is_known(release, successor) and not any(
        (new < _key(one.since) <= old or (one.is_mutual and old < _key(one.since) <= new))
        and re.fullmatch(one.states, operation.state)
        and operation.traits.issuperset(one.traits)
        for one in MISFITS
    )


def must_wait(operation: Operation, drivers: Examination, release: str, successor: str) -> bool:
    """Without a hand-over, only what ``recover`` completes or repeats is not waited for."""
    is_recoverable = isinstance(operation, VmOperation) and is_proven(operation)
    if drivers.obstacle or not is_known(release, successor):
        return not is_recoverable
    # The proven ones are on Ceph, where they copy nothing through the front-end.
    if drivers.is_at_vip and re.fullmatch(_COPYING, operation.state) and not is_recoverable:
        return True
    # That script calls the API for each disk, at the endpoint that it had when it began.
    if operation.state == "RESTORE" and "rbd" in operation.traits:
        return True
    return not fits(operation, release, successor)


def _key(release: str) -> tuple[int, ...]:
    return (*version_key(release), 0, 0, 0)[:3]
