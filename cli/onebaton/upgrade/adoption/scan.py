"""Reads the files, packages and settings of a front-end (``scan.sh``)."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from onebaton.core import shell
from onebaton.core.errors import StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import SUSPECTED_SECRET
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.upgrade.adoption import debian

TIMEOUT_S = 300.0
#: Limit on files and links in the searched directories.
MAX_FILES = 200_000
#: How many fields these kinds of records have; the last one is a path, and may hold tabs.
_FIELDS = {"file": 5, "digest": 2, "owned": 2, "packaged": 2}
_WHOLE = ("target", "secret", "certificate", "text", "directory", "bound", "local", "patched")


@dataclass(frozen=True, slots=True)
class Entry:
    """A file (``f``), symbolic link (``l``) or directory (``d``); ``owner`` is ``user:group``."""

    path: str
    kind: str
    mode: int
    owner: str
    size: int
    target: str = ""


@dataclass(frozen=True)
class Scan:
    """The records of one machine, with its address in the zone."""

    address: str
    records: Mapping[str, Sequence[Sequence[str]]]
    entries: tuple[Entry, ...]

    def rows(self, kind: str) -> Sequence[Sequence[str]]:
        return self.records.get(kind, ())

    def names(self, kind: str) -> list[str]:
        """The first field of each record of a kind, without duplicates."""
        return list(dict.fromkeys(row[0] for row in self.rows(kind)))

    def by_path(self, kind: str) -> dict[str, str]:
        return {path: value for value, path in self.rows(kind)}

    @property
    def is_own(self) -> bool:
        """Whether onebaton created it; then only changes since its first boot are recorded."""
        return bool(self.rows("own"))

    @property
    def is_hypervisor(self) -> bool:
        return bool(self.rows("hypervisor"))

    @property
    def distribution(self) -> str:
        return self.rows("system")[0][0]

    @property
    def is_like_image(self) -> bool:
        """Whether its packages and their files have the names and the syntax of a new node's."""
        return self.distribution == "debian" and bool(self.rows("manual"))

    @cached_property
    def owners(self) -> Mapping[str, str]:
        return self.by_path("owned")

    @cached_property
    def vendor_packages(self) -> frozenset[str]:
        """The packages whose origin is OpenNebula itself."""
        return frozenset(self.names("vendor"))

    def is_add_on_file(self, path: str) -> bool:
        """Whether another package has put it among OpenNebula's programs."""
        owner = self.owners.get(path)
        return bool(owner) and owner not in self.vendor_packages and debian.is_program_file(path)


def scan(ssh: Ssh, host: SshTarget, database: str) -> Scan:
    script = shell.script(
        "upgrade/adoption/scan.sh",
        secret=SUSPECTED_SECRET,
        roots="\n".join(debian.SEARCHED),
        pruned="\n".join(debian.MACHINE_STATE),
        most=MAX_FILES,
        database=database,
        data=" ".join(debian.SERVICE_DATA),
    )
    done = ssh.run(host, script, timeout_s=TIMEOUT_S, what="taking the inventory")
    found = parse_or_raise(host.name, lambda: parse(done.stdout, ssh.resolve(host.address)))
    if len(found.entries) + sum(bool(file.target) for file in found.entries) >= MAX_FILES:
        raise StepFailedError(
            f"{host.name} has more than {MAX_FILES} files in {', '.join(debian.SEARCHED)}",
            resolution="Move data out of these directories, or onto a file system of its own.",
        )
    return found


def scan_needs(
    ssh: Ssh, host: SshTarget, paths: Iterable[str], database: str
) -> Sequence[Sequence[str]]:
    """The records of ``needs.sh`` for these files."""
    script, what = (
        shell.script("upgrade/adoption/needs.sh", database=database),
        "following references",
    )
    stdin = "".join(f"{path}\n" for path in paths)
    done = ssh.run(host, script, stdin=stdin, timeout_s=TIMEOUT_S, what=what)
    return parse_or_raise(host.name, lambda: parse(done.stdout, "")).rows("need")


def parse(output: str, address: str) -> Scan:
    """Parse the output of ``scan.sh``; ValueError if it is truncated."""
    if not output.endswith("end\0"):
        raise ValueError("it is truncated")
    records: defaultdict[str, list[list[str]]] = defaultdict(list)
    entries: list[list[str]] = []
    for kind, fields in _split(output):
        if kind == "file":
            entries.append(fields)
        elif kind == "target":
            entries[-1] += fields
        else:
            records[kind].append(fields)
    files = (
        Entry(path, kind, int(mode, 8), owner, int(size), *target)
        for kind, mode, owner, size, path, *target in entries
    )
    return Scan(address, dict(records), tuple(files))


def _split(output: str) -> Iterator[tuple[str, list[str]]]:
    for record in output.split("\0"):
        kind, _, rest = record.partition("\t")
        # A start-up file of the shell may have printed lines before the first record.
        kind = kind.rpartition("\n")[2]
        yield kind, rest.split("\t", 0 if kind in _WHOLE else _FIELDS.get(kind, 0) - 1)
