"""Reads the output of ``inspect.sh``, ``sessions.sh`` and ``drivers.sh``. No I/O."""

import json
import re
from collections.abc import Iterable

from onebaton.core.util.lists import group_rows, grouped
from onebaton.upgrade.operations.model import (
    ImageOperation,
    Inspection,
    Operation,
    VmOperation,
    Volume,
)

#: How a command line names any VM or image: by a volume, a domain, a directory or a UUID.
_ANY_OBJECT = re.compile(r"\bone-(sys-)?\d|/datastores/+\d+/+\d|\b\w{8}(-\w{4}){3}-\w{12}\b")


def list_volumes(operation: Operation) -> list[Volume]:
    match operation:
        case VmOperation(disks=disks):
            return [disk.volume for disk in disks if disk.volume]
        case ImageOperation(volume=Volume() as volume):
            return [volume]
    return []


def _pattern_of(operation: Operation) -> re.Pattern[str]:
    """Matches a command line on a host that names this object."""
    names = [rf"{re.escape(volume.name)}(?![\w-])" for volume in list_volumes(operation)]
    if isinstance(operation, VmOperation):
        vm = operation.id
        names += [rf"/datastores/+\d+/+{vm}(?!\w)", rf"(?<![\w/-])one-{vm}(?![\w-])"]
        names += [rf"(?<![\w/-]){re.escape(operation.domain)}(?![\w-])"]
    return re.compile("|".join(names) or "$^")


def has_script(operation: Operation, command_lines: Iterable[str]) -> bool:
    """Whether a front-end runs a driver's script for this object."""
    if isinstance(operation, VmOperation):
        return any(map(_pattern_of(operation).search, command_lines))
    actions = "clone|cp|mkfs|rm|restore|snap_\\w+|increment_flatten"
    own = re.compile(rf"/remotes/datastore/\w+/({actions}) {operation.id}$")
    return any(own.search(line.strip()) for line in command_lines)


def parse_inspection(operation: Operation, output: str) -> Inspection:
    rows = group_rows(output)

    def column(kind: str) -> list[str]:
        return [row[0] for row in rows.get(kind, ())]

    own, workers, is_busy = _pattern_of(operation), [], "job" in rows
    sessions = grouped((row[0], row[1:]) for row in rows.get("process", ()))
    for processes in sessions.values():
        text = "\n".join(" ".join(words) for _, *words in processes)
        if own.search(text):
            workers += [int(process) for process, *_ in processes]
        # A session that names no object may work on this one.
        is_busy |= bool(own.search(text)) or not _ANY_OBJECT.search(text)
    return Inspection(
        domain="".join(column("domain")),
        targets=frozenset(column("target")),
        files=frozenset(column("file")) if "directory" in rows else None,
        volumes={
            name: {snap["name"]: str(snap.get("protected")) == "true" for snap in json.loads(text)}
            for name, text in rows.get("volume", ())
        },
        workers=tuple(workers),
        is_busy=is_busy,
        paths={name: "".join(path) for name, *path in rows.get("path", ())},
        sources={target: "".join(path) for target, *path in rows.get("source", ())},
        system_snapshots=frozenset(column("snapshot")),
    )
