"""The messages of OpenNebula's drivers: which object and which state each is for. No I/O.

A message is ``ACTION STATUS ID PAYLOAD``, and names no request (docs/opennebula.md, "Drivers").
"""

import base64
import contextlib
import re
from collections.abc import Iterable, Iterator

from onebaton.upgrade.operations.handover.model import Result, Stamp, Subject

#: A pipe takes a write of up to 4,096 bytes whole, even if it is nearly full.
MAX_TEXT_BYTES = 4000
MAX_LOG_LINES = 200
_KINDS = {"vmm": "VM", "tm": "VM", "datastore": "image", "market": "app"}
_MESSAGE = re.compile(r"(\w+)\t(([A-Z_]+) (\S+) (\d+)(?: (.*))?)", re.DOTALL)

#: The states that wait for each result. Those of the datastore driver's STAT and RESTORE are
#: missing on purpose: their ids are of requests in the memory of one ``oned``.
_STATES = {
    ("vmm", "DEPLOY"): "BOOT(_POWEROFF|_UNKNOWN|_UNDEPLOY)?",
    ("vmm", "RESTORE"): "BOOT_(SUSPENDED|STOPPED|MIGRATE)",
    ("vmm", "SHUTDOWN|CANCEL"): "SHUTDOWN.*|SAVE_MIGRATE",
    ("vmm", "SAVE"): "SAVE_.*",
    ("vmm", "MIGRATE"): "MIGRATE",
    ("vmm", "ATTACHDISK|DETACHDISK|UPDATECONF|EXEC|EXEC_CANCEL"): "HOTPLUG",
    ("vmm", "ATTACHNIC|DETACHNIC|UPDATENIC"): "HOTPLUG_NIC.*",
    ("vmm", "SNAPSHOT(CREATE|REVERT|DELETE)"): "HOTPLUG_SNAPSHOT",
    ("vmm", "DISKSNAPSHOTCREATE"): "DISK_SNAPSHOT",
    ("vmm", "RESIZEDISK"): "DISK_RESIZE",
    ("vmm", "RESIZE"): "HOTPLUG_RESIZE",
    ("vmm", "BACKUP"): "BACKUP.*",
    ("vmm", "CLEANUP"): "CLEANUP_RESUBMIT",
    ("tm", "TRANSFER"): "(HOTPLUG_)?(PROLOG|EPILOG|SAVEAS).*|DISK_(SNAPSHOT|RESIZE)_.*"
    "|CLEANUP_RESUBMIT|RESTORE",
    ("datastore", "CP|CLONE|MKFS|SNAP_(DELETE|REVERT|FLATTEN)|INCREMENT_FLATTEN"): "LOCKED",
    ("datastore", "RM"): "DELETE",
    ("market", "IMPORT"): "LOCKED",
}
#: These results are also sent for an object that is in no operation.
_AT_REST = {
    ("market", "DELETE"),
    *(("vmm", a) for a in ("REBOOT", "RESET", "UPDATESG", "UPDATENIC")),
}


def parse_results(lines: Iterable[str]) -> Iterator[Result]:
    """The results that another leader can use, from a spool's lines."""
    logs: dict[tuple[str, Subject], list[str]] = {}
    for number, line in enumerate(lines):
        if (found := _MESSAGE.fullmatch(line)) is None or found[1] not in _KINDS:
            continue
        driver, message, action, status, object_id, payload = found.groups("")
        subject, is_success = (_KINDS[driver], int(object_id)), status == "SUCCESS"
        if not is_success:
            message = message.encode()[:MAX_TEXT_BYTES].decode(errors="ignore")
        if action == "LOG":
            logs.setdefault((driver, subject), []).append(message)
        elif _find_states(driver, action) or (driver, action) in _AT_REST:
            messages = (*logs.pop((driver, subject), [])[-MAX_LOG_LINES:], message)
            yield Result(number, driver, action, is_success, subject, payload, messages)


def _find_states(driver: str, action: str) -> str:
    rows = _STATES.items()
    return next((s for (d, a), s in rows if d == driver and re.fullmatch(a, action)), "")


def is_awaited(result: Result, stamp: Stamp) -> bool:
    """Whether the result is one that ends this state."""
    return bool(re.fullmatch(_find_states(result.driver, result.action), stamp.state))


def needs_no_state(result: Result) -> bool:
    return (result.driver, result.action) in _AT_REST


def list_names(result: Result, stamp: Stamp) -> frozenset[str]:
    """The names in a datastore or marketplace that the operation may have written or removed."""
    paths = [*stamp.paths, *([str(stamp.id)] if stamp.kind == "VM" else [])]
    if result.is_success and result.action in ("CP", "CLONE", "MKFS"):
        paths += result.payload.split()[:1]
    if result.is_success and result.action == "IMPORT":
        with contextlib.suppress(ValueError):
            paths += re.findall(
                r'SOURCE *= *"?([^"\s]+)', base64.b64decode(result.payload).decode()
            )
    return frozenset(path.rpartition("/")[2] for path in paths)
