"""Reads the output of ``list.sh``, ``stamps.sh``, ``usage.sh`` and ``moves.sh``."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from posixpath import dirname, isabs, normpath

from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import group_rows, grouped
from onebaton.machines.oned.api import vm_state
from onebaton.zone.localfiles.model import Directory, Entry, Listing, Owner, stem_of
from onebaton.zone.localfiles.usage import DriverWork, Move, Usage

#: These transfer drivers do not move a stopped or undeployed VM to the front-end.
_KEEPS_NOTHING = ("shared", "qcow2", "fs_lvm", "dummy")
#: In these states a transfer driver may change a VM's directory, or its persistent images.
_TRANSFERRING = ("PROLOG_RESUME", "PROLOG_UNDEPLOY", "EPILOG", "HOTPLUG", "DISK_", "CLEANUP")
#: STATE of a VM, of an image, and of a marketplace app; TYPE of a datastore.
_ACTIVE, _USED_PERSISTENT, _APP_LOCKED, _SYSTEM = 3, "8", "2", "1"
#: A VM has not taken its images in INIT, PENDING, HOLD, CLONING and CLONING_FAILURE.
_BEFORE_PROLOG, _PROLOG_FAILURE = ("0", "1", "2", "10", "11"), "39"
#: The database has the beginning of a disk's detachment, but not its end.
_DETACH_S = 3600
_TIME = re.compile(r"<(PSTIME|ESTIME|EETIME)>(\d+)<")

Rows = Mapping[str, Sequence[Sequence[str]]]


def parse_listing(host: SshTarget, output: str) -> Listing:
    """Parse the output of ``list.sh``.

    A name is the last field of a row, because it may contain tabs.
    """
    directories = {}
    for part in f"\n{output}".split("\ndirectory\t")[1:]:
        head, _, body = part.partition("\n")
        kind, path = head.split("\t", 1)
        directories[path] = _parse_directory(_by_kind(body), is_own=kind == "own")
    rows = _by_kind(output)
    shared = tuple(rows.get("shared", ()))
    return Listing(host, directories, frozenset(rows["name"]), shared, "drivers" in rows)


def _parse_directory(rows: Mapping[str, Sequence[str]], *, is_own: bool) -> Directory:
    entries = []
    for row in rows.get("entry", ()):
        place, version, size, written, modified, name = row.split("\t", 5)
        entries.append(Entry(name, version, int(size), int(written), int(modified), place))
    superseded = (row.split("\t", 2) for row in rows.get("superseded", ()))
    former = (row.split("\t", 1) for row in rows.get("former", ()))
    return Directory(
        is_own=is_own,
        entries={entry.name: entry for entry in entries if not entry.is_hidden},
        hidden=tuple(entry for entry in entries if entry.is_hidden),
        superseded={(name, version): int(until) for until, version, name in superseded},
        former=frozenset((name, version) for version, name in former),
        token="".join(rows.get("token", ())),
    )


def _by_kind(text: str) -> dict[str, list[str]]:
    return grouped(line.partition("\t")[::2] for line in text.split("\n"))


def parse_stamps(output: str) -> dict[str, str]:
    stamps: dict[str, str] = {}
    for line in output.split("\n"):
        time, _, path = line.partition("\t")
        if path and time != "shared":
            name = path.partition("/")[0].removesuffix(".snap")
            stamps[name] = stamps.get(name, "") + time
    return stamps


def parse_usage(output: str, address: str) -> Usage:
    """Parse the output of ``usage.sh``.

    :param address: the address of the machine whose database was read.
    """
    rows = group_rows(output)
    paths, unbridged, systems = {}, set(), set()
    for number, path, bridges, kind, driver in rows.get("datastore", ()):
        paths[number] = normpath(path)
        if kind == _SYSTEM and driver not in _KEEPS_NOTHING:
            systems.add(paths[number])
        if all(map(_is_local, bridges.split())):
            unbridged.add(paths[number])
    sources = {
        Owner(f"image:{number}", name, normpath(source)): paths[datastore]
        for number, name, datastore, source in rows.get("image", ())
        if source.startswith("/") and paths.get(datastore) in unbridged
    }
    images = {image.path: image for image in sources if dirname(image.path) in unbridged}
    persistent = {normpath(source): vms.split() for source, vms in rows.get("persistent", ())}
    markets = {normpath(path) for (path,) in rows.get("market", ())}
    started = _list_started(rows)
    return Usage(
        owners=images | _parse_vms(rows.get("vm", ()), paths),
        hosts={
            address if _is_local(name) else name: frozenset(vms.split())
            for name, vms in rows.get("host", ())
        },
        vms={number: name for number, name, _, _ in rows.get("existing", ())},
        arriving=frozenset(number for (number,) in rows.get("arriving", ())),
        work=_parse_work(rows),
        moving=_parse_vms(rows.get("moving", ()), paths),
        # An empty path would become ".", the directory in which a script happens to run.
        places=frozenset(filter(isabs, unbridged | systems | markets)),
        systems=frozenset(systems),
        persistent=frozenset(persistent),
        attached=frozenset(path for path, vms in persistent.items() if started.intersection(vms)),
        sources=sources,
    )


def _list_started(rows: Rows) -> set[str]:
    """The VMs that have taken their images."""
    started = {row[0] for row in rows.get("vm", ())}
    for number, _, state, lcm_state in rows.get("existing", ()):
        if state not in _BEFORE_PROLOG and lcm_state != _PROLOG_FAILURE:
            started.add(number)
    return started


def _parse_vms(rows: Sequence[Sequence[str]], paths: Mapping[str, str]) -> dict[str, Owner]:
    vms = (
        Owner(f"vm:{number}", name, f"{paths[datastore]}/{number}")
        for number, name, datastore, driver in rows
        if datastore in paths and driver not in _KEEPS_NOTHING
    )
    return {vm.path: vm for vm in vms}


def _parse_work(rows: Rows) -> DriverWork:
    states = ((vm, vm_state(_ACTIVE, int(state)) or "") for vm, state in rows.get("active", ()))
    vms = {vm for vm, state in states if state.startswith(_TRANSFERRING)}
    sources = [
        source
        for state, source, users in rows.get("changing", ())
        if state != _USED_PERSISTENT or not vms.isdisjoint(users.split())
    ]
    apps = rows.get("app", ())
    return DriverWork(
        frozenset(vms | {stem_of(source) for source in sources if source}),
        is_creating=bool(vms or sources) or any(state == _APP_LOCKED for state, _ in apps),
        known=frozenset(stem_of(row[-1]) for row in (*apps, *rows.get("image", ()))),
    )


def _is_local(name: str) -> bool:
    return name in ("localhost", "::1") or name.startswith(("localhost.", "127."))


def parse_moves(lines: Collection[str]) -> dict[str, Move]:
    """The last move of each VM and image, from the rows of ``moves.sql``."""
    rows = group_rows("\n".join(lines))
    moves = {}
    for vm, records in grouped((row[0], row[1:]) for row in rows.get("record", ())).items():
        if move := _find_last_move(records):
            moves[f"vm:{vm}"] = move
    saves = []
    for images, created, times in rows.get("terminated", ()):
        found = _parse_times(times)
        if found["EETIME"]:
            saves.append((images, Move(int(created), found["ESTIME"], found["EETIME"])))
    for images, begin in rows.get("detached", ()):
        saves.append((images, Move(0, int(begin), int(begin) + _DETACH_S)))
    for images, save in sorted(saves, key=lambda pair: pair[1].begin):
        for image in (f"image:{number}" for number in images.split()):
            previous_end = moves[image].end if image in moves else 0
            left = max(save.left, previous_end) or save.begin
            moves[image] = Move(left, save.begin, save.end)
    return moves


def _find_last_move(records: Iterable[Sequence[str]]) -> Move | None:
    """Find a VM's last move to a front-end in its history records.

    In these records, a stay on hypervisors begins with a prolog and ends with an epilog.
    """
    move, left = None, None
    for sequence, started, times in sorted(records, key=lambda record: int(record[0])):
        found = _parse_times(times)
        if left is None:
            # No version is earlier than the first one.
            left = 0 if sequence == "0" else found["PSTIME"] or int(started)
        if found["EETIME"]:
            move, left = Move(left, found["ESTIME"], found["EETIME"]), None
    return move


def _parse_times(text: str) -> dict[str, int]:
    return {name: int(value) for name, value in _TIME.findall(text)}
