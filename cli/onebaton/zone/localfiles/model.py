"""The zone's files on a front-end's own disk.

An *entry* is a VM's directory, an image with its snapshots, or another name directly in a
datastore. It is copied and replaced as a whole. Its *version* stands for the names, sizes and times
of its files. OpenNebula sees at most one version of an entry on a machine; others are *hidden*.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from hashlib import sha256

from onebaton.core.model.node import SshTarget
from onebaton.core.templates import moment

#: The version of an entry that oneadmin cannot read.
UNREADABLE = "unreadable"
#: The place of an entry that OpenNebula sees.
VISIBLE = "."
#: How many objects a message names.
NAMED = 10


@dataclass(frozen=True, slots=True)
class Entry:
    """One version of an entry on one machine.

    :param written: when it first reached a front-end, by that machine's clock. onebaton's copies
        keep this time. It is 0 for a spare of onebaton 0.3.0, which may be incomplete.
    :param modified: the latest modification time of its files, mostly by a hypervisor's clock.
    :param place: the directory that contains it, relative to the datastore.
    """

    name: str
    version: str
    size_kib: int = 0
    written: int = 1
    modified: int = 0
    place: str = VISIBLE

    @property
    def is_hidden(self) -> bool:
        return self.place != VISIBLE

    @property
    def digest(self) -> str:
        return sha256(self.version.encode()).hexdigest()[:8]


#: By name and version: until when a copy of that version counts as superseded. A driver may write
#: the same version again later, if a VM has not changed its persistent image.
Superseded = Mapping[tuple[str, str], int]


@dataclass(frozen=True, slots=True)
class Directory:
    """A datastore, or the directory of a marketplace, on one machine.

    :param is_own: whether it is on the machine's own disk, and not on shared storage.
    :param entries: the visible entries, by name.
    :param superseded: versions that were in use, and that users have then changed, moved to a
        hypervisor or deleted. A version that onebaton took out of use is not among them.
    :param former: names and versions that onebaton 0.3.0 has seen here, and that are gone.
    :param token: the token that the previous listing left there, from whichever machine.
    """

    is_own: bool = True
    entries: Mapping[str, Entry] = field(default_factory=dict)
    hidden: tuple[Entry, ...] = ()
    superseded: Superseded = field(default_factory=dict)
    former: frozenset[tuple[str, str]] = frozenset()
    token: str = ""

    def has_superseded(self, entry: Entry) -> bool:
        return entry.written <= self.superseded.get((entry.name, entry.version), -1)


@dataclass(frozen=True, slots=True)
class Copy:
    """An entry with its machine and its datastore."""

    host: SshTarget
    directory: str
    entry: Entry

    @property
    def path(self) -> str:
        """Where OpenNebula looks for it."""
        return f"{self.directory}/{self.entry.name}"

    @property
    def location(self) -> str:
        """Where the copy really is, which differs from ``path`` if it is hidden."""
        entry = self.entry
        return f"{self.directory}/{entry.place}/{entry.name}" if entry.is_hidden else self.path


@dataclass(frozen=True, slots=True)
class Listing:
    """One machine's directories by path, its names and addresses, and the paths it shares.

    :param runs_drivers: whether drivers of a former leader still run on the machine.
    """

    host: SshTarget
    directories: Mapping[str, Directory]
    names: frozenset[str] = frozenset()
    shared: tuple[str, ...] = ()
    runs_drivers: bool = False

    def at(self, path: str) -> Directory:
        """The directory at this path; an empty one if it was not listed."""
        return self.directories.get(path) or Directory()

    def list_copies(self) -> Iterator[Copy]:
        for path, directory in self.directories.items():
            for entry in (*directory.entries.values(), *directory.hidden):
                yield Copy(self.host, path, entry)

    def list_visible(self) -> dict[str, Copy]:
        return {copy.path: copy for copy in self.list_copies() if not copy.entry.is_hidden}


@dataclass(frozen=True, slots=True)
class Owner:
    """A VM or an image whose files are at ``path``; ``id`` is like ``vm:12``."""

    id: str
    name: str
    path: str

    @property
    def is_vm(self) -> bool:
        return self.id.startswith("vm:")

    def __str__(self) -> str:
        return f"{'VM' if self.is_vm else 'image'} {self.id.partition(':')[2]} ({self.name})"


@dataclass(frozen=True, slots=True)
class SetAside:
    """A version that is not in use, and that only the operator can give up.

    :param id: like ``vm:12@3fa2b1c4``; an entry without an owner has its path before the ``@``.
    """

    id: str
    owner: str
    machine: str
    location: str
    modified: int

    def __str__(self) -> str:
        date = f"{moment(self.modified)} UTC"
        return f"{self.id}: {self.owner} as of {date}, in {self.machine}:{self.location}"


def stem_of(path: str) -> str:
    """What the names of an image, its snapshots and its temporary files have in common."""
    return path.rpartition("/")[2].partition(".")[0]
