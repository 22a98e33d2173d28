"""Which files were edited on a new node, and whether an old server has each edit. No I/O."""

import json
import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.changes import (
    BASIS,
    FOR_MIGRATORS,
    STATEMENT_FILES,
    TIME_ZONE,
    Edited,
)
from onebaton.machines.node_files.edits import has_edits_of
from onebaton.machines.node_files.inherited import plan_update

HOSTS = "etc/hosts"
#: onebaton writes these itself.
_GENERATED = re.compile(r"etc/one/prometheus/prometheus\.yml.*|.*\.onebaton-[^/]*")


@dataclass(frozen=True, slots=True)
class Edit:
    """``before`` is ``None`` if it is unknown, and ``after`` if the file was removed."""

    name: str
    before: File | None = field(repr=False)
    after: File | None = field(repr=False)


def list_edits(edited: Edited, record: str, bases: Files) -> Iterator[Edit]:
    """The differences from the image that are not as the node has inherited them.

    :param record: of what it inherited before the cut; empty if that is unknown.
    :param bases: the files from which onebaton has generated others.
    """
    present, inherited = {**edited.present, **bases}, json.loads(record or "{}")
    update = plan_update(record, present, [*edited.digests.keys() - present.keys()], {})
    differing = {*update.files.keys() & present.keys(), *update.removed}
    for name in sorted(differing - {TIME_ZONE, *FOR_MIGRATORS}):
        if _GENERATED.fullmatch(name):
            continue
        before = edited.originals.get(name)
        if name in BASIS and BASIS[name] not in differing:
            before = bases.get(BASIS[name], before)
        elif name in inherited and name not in STATEMENT_FILES:
            before = None
        yield Edit(name, before, present.get(name))


def is_lacking(edit: Edit, old: File | None, nodes: Collection[str] = ()) -> bool:
    """Releases differ in their files, so the changes are compared where they are known.

    :param nodes: the addresses of the new nodes, whose names the old servers do not need.
    """
    before, after = edit.before, edit.after
    if after is None or old is None:
        return after is not old
    if after.content == old.content:
        return False
    if edit.name == HOSTS:
        return any(address not in nodes for address, _ in _list_hosts(after) - _list_hosts(old))
    if before is None:
        return True
    if edit.name in STATEMENT_FILES:
        return not has_edits_of(edit.name, before, after, old)
    was, now, there = (Counter(file.text.splitlines()) for file in (before, after, old))
    changed = (now - was) + (was - now)
    return not changed or any(now[line] != there[line] for line in changed)


def _list_hosts(file: File) -> set[tuple[str, str]]:
    """Each address with each of its names, without those that the system or podman adds."""
    rows = filter(None, (line.partition("#")[0].split() for line in file.text.splitlines()))
    return {
        (address, name)
        for address, *names in rows
        for name in names
        if not re.match(r"127\.|::1$", address)
        if not re.match(r"ip6-|host\.(containers|docker)\.internal$", name)
    }
