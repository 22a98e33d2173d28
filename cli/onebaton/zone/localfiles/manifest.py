"""Decides how each file of an entry gets to another machine. No I/O.

A file that the target has already is not sent. rsync sends only the changed blocks of a large file,
and resumes an interrupted one, but it reads and sends holes. So tar, which skips them, sends the
thin files, and the small ones.
"""

from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass, field

from onebaton.core.errors import RefusedError
from onebaton.core.model.node import SshTarget

INCOMING = ".onebaton/incoming"
#: Stays free on the target, whose database may be on the same disk.
RESERVE_KIB = 512 * 1024
LARGE_KIB = 16 * 1024
#: rsync is used only for a file of which at least this share is allocated.
DENSE = 0.95


@dataclass(frozen=True, slots=True)
class File:
    """One file of a manifest.

    :param kind: a letter of ``find -type``.
    :param modified: the modification time, with microseconds.
    """

    kind: str
    size: int
    modified: str
    allocated_kib: int = field(compare=False)

    @property
    def suits_rsync(self) -> bool:
        return self.kind == "f" and self.allocated_kib >= max(LARGE_KIB, DENSE * self.size / 1024)


#: The files by path; a path need not be text. A directory comes before its contents.
Manifest = Mapping[bytes, File]


def parse_manifest(line: str) -> Manifest:
    files = {}
    for row in filter(None, b64decode(line).split(b"\0")):
        kind, allocated, size, time, path = row.split(b" ", 4)
        seconds, _, fraction = time.decode().partition(".")
        files[path] = File(kind.decode(), int(size), f"{seconds}.{fraction[:6]}", int(allocated))
    return files


@dataclass
class CopyPlan:
    """The paths of one copy, grouped by what is done with them.

    :ivar discard: useless files that an earlier copy has left in ``INCOMING``.

    :ivar reuse: files that the target has already, by the place where it has them.

    :ivar send: files that have to be sent, by the tool that sends them.

    :ivar written_kib: how much more space the target's disk will use.
    """

    discard: list[bytes] = field(default_factory=list)
    reuse: dict[str, list[bytes]] = field(default_factory=dict)
    send: dict[str, list[bytes]] = field(default_factory=dict)
    written_kib: int = 0


def plan_copy(wanted: Manifest, present: Mapping[str, Manifest]) -> CopyPlan:
    """Decide which files to reuse, which to send, and which leftovers to discard.

    :param wanted: the source's files.
    :param present: the target's files, by their place.
    """
    plan, incoming = CopyPlan(), present.get(INCOMING, {})
    for path, partial in incoming.items():
        file = wanted.get(path)
        is_kept = (
            file is not None
            and file.kind == partial.kind
            and (file.kind == "d" or file == partial or file.suits_rsync)
        )
        if not is_kept:
            plan.discard.append(path)
            plan.written_kib -= partial.allocated_kib
    for path, file in wanted.items():
        places = [place for place in present if _has_file(present[place], path, file)]
        if INCOMING in places:
            continue
        plan.written_kib += file.allocated_kib
        if places:
            plan.reuse.setdefault(places[0], []).append(path)
        else:
            plan.send.setdefault("rsync" if file.suits_rsync else "tar", []).append(path)
    return plan


def _has_file(manifest: Manifest, path: bytes, file: File) -> bool:
    """Whether the manifest has the same plain file, and not a copy whose holes were filled."""
    found = manifest.get(path)
    if file.kind != "f" or found is None or found != file:
        return False
    return found.allocated_kib <= file.allocated_kib / DENSE + 1024


def require_space(
    source: str, target: SshTarget, path: str, *, written_kib: int, free_kib: int
) -> None:
    if written_kib + RESERVE_KIB > free_kib:
        raise RefusedError(
            f"the files of {source} need {(written_kib + RESERVE_KIB) >> 10} MiB on "
            f"{target.name}, and {free_kib >> 10} MiB are free",
            resolution=f"Enlarge the storage of {path} there, then run the same command again.",
        )
