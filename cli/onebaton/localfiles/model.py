"""The zone's files on a front-end's own disk, and what the database says about them.

An *entry* is a name directly in a datastore: an image, its snapshots, or a VM's directory. It is
copied and replaced as a whole. Its *version* stands for the names, sizes and times of its files.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

#: The version of an entry that oneadmin cannot read.
UNREADABLE = "unreadable"


@dataclass(frozen=True, slots=True)
class Entry:
    name: str
    version: str
    size_kib: int = field(default=0, compare=False)


@dataclass(frozen=True, slots=True)
class Directory:
    """A datastore, or the directory of a marketplace, on one machine.

    :param is_own: it is on the machine's own disk, and not on shared storage.
    :param history: the versions that it has, or that users have changed or deleted since. Only
        these may be replaced or removed on another machine.
    :param spares: names of hidden copies, from which the next transfer starts.
    :param token: that the previous listing left there, from whichever machine.
    """

    is_own: bool = True
    entries: Mapping[str, Entry] = field(default_factory=dict)
    history: frozenset[Entry] = frozenset()
    spares: frozenset[str] = frozenset()
    free_kib: int = 0
    token: str = ""


@dataclass(frozen=True, slots=True)
class Listing:
    """One machine's directories by path, its names and addresses, and the paths it shares.

    :param runs_drivers: its drivers have outlived their leader, and have not finished.
    """

    directories: Mapping[str, Directory]
    names: frozenset[str] = frozenset()
    shared: tuple[str, ...] = ()
    runs_drivers: bool = False

    def list_entries(self) -> Iterator[tuple[str, Entry]]:
        """Each entry with its whole path."""
        for path, directory in self.directories.items():
            yield from ((f"{path}/{name}", entry) for name, entry in directory.entries.items())

    def list_spares(self) -> Iterator[str]:
        """The path of the entry that each spare is a copy of."""
        for path, directory in self.directories.items():
            yield from (f"{path}/{name}" for name in sorted(directory.spares))


@dataclass(frozen=True, slots=True)
class Transfer:
    """Copies an entry to ``name``, if the target still has the version ``replaces`` there.

    :param replaces: empty if the target has nothing of that name.
    :param keep_as: the name under which the replaced version is kept, if it is.
    """

    entry: Entry
    name: str
    replaces: str = ""
    keep_as: str = ""


@dataclass(frozen=True, slots=True)
class Owner:
    """A VM or an image whose files the leader needs at ``path``; ``id`` is like ``vm:12``."""

    id: str
    name: str
    path: str

    def __str__(self) -> str:
        kind, _, number = self.id.partition(":")
        return f"{'VM' if kind == 'vm' else kind} {number} ({self.name})"


def stem_of(path: str) -> str:
    """What the names of an image, its snapshots and its temporary files have in common."""
    return path.rpartition("/")[2].partition(".")[0]


@dataclass(frozen=True, slots=True)
class DriverWork:
    """The entries that drivers may be changing, by their stems. They follow with the results.

    :param is_creating: a driver may be writing a new image or a temporary file, whose name only
        it knows.
    :param known: the images and apps that have a name.
    """

    stems: frozenset[str] = frozenset()
    is_creating: bool = False
    known: frozenset[str] = frozenset()

    def includes(self, path: str) -> bool:
        stem = stem_of(path)
        is_new = self.is_creating and not stem.isdecimal() and stem not in self.known
        return is_new or stem in self.stems

    def defers(self, name: str, directory: Directory) -> bool:
        """Whether a leader change leaves it out. An unknown entry has to be seen changing."""
        versions = (past for past in directory.history if past.name == name)
        return self.includes(name) and (stem_of(name) in self.stems or len([*versions]) > 1)


@dataclass(frozen=True, slots=True)
class Usage:
    """From the database: the owners by path, and the ids of the VMs on each hypervisor.

    :param arriving: VMs that a hypervisor is sending to a front-end, perhaps to a former leader.
    :param moving: VMs between a front-end and a hypervisor. Either may have the only copy.
    """

    owners: Mapping[str, Owner] = field(default_factory=dict)
    hosts: Mapping[str, frozenset[str]] = field(default_factory=dict)
    arriving: frozenset[str] = frozenset()
    work: DriverWork = field(default_factory=DriverWork)
    moving: tuple[Owner, ...] = ()

    def find_owner(self, path: str) -> Owner | None:
        return self.owners.get(path) or self.owners.get(path.removesuffix(".snap"))

    def describe(self, path: str) -> str:
        return str(self.find_owner(path) or path)

    def is_hypervisor(self, machine: Listing) -> bool:
        return not machine.names.isdisjoint(self.hosts)

    def list_deployed(self, machine: Listing, directory: Directory) -> frozenset[str]:
        """Names in the directory that belong to a hypervisor, and are never touched."""
        hosts = (name for name in self.hosts if name in machine.names or not directory.is_own)
        return frozenset().union(*(self.hosts[name] for name in hosts))
