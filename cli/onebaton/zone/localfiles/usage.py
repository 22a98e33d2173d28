"""What the database says about the files on the front-ends: whose they are, and how new."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from onebaton.zone.localfiles.model import Copy, Directory, Listing, Owner, stem_of

#: How OpenNebula names the file of an image or of a marketplace app.
_GENERATED_NAME = re.compile(r"[0-9a-f]{32}")


@dataclass(frozen=True, slots=True)
class Move:
    """The last time that OpenNebula brought a VM's directory or an image to a front-end.

    :param left: when those files had gone to the hypervisor. Earlier versions predate this.
    """

    left: int
    begin: int
    end: int


@dataclass(frozen=True, slots=True)
class DriverWork:
    """The entries that drivers may be changing; they are copied later, with the results.

    :param stems: the stems of these entries' names.
    :param is_creating: a driver may be writing a new image or a temporary file, whose name only the
        driver knows.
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
        """Whether a leader change leaves this entry out, because a driver is changing it.

        An entry that the database does not know is left out only if it was seen changing.
        """
        if not self.includes(name):
            return False
        return stem_of(name) in self.stems or any(past == name for past, _ in directory.superseded)


@dataclass(frozen=True, slots=True)
class Usage:
    """One reading of the database.

    :param owners: the images, and the VMs that are stopped or undeployed, by path.
    :param hosts: the ids of the VMs on each hypervisor.
    :param vms: the name of each VM that is not terminated, by id.
    :param arriving: VMs that a hypervisor is sending to a front-end, perhaps to a former leader.
    :param moving: VMs between a front-end and a hypervisor. Either may have the only copy.
    :param places: the directories of all datastores and marketplaces on the front-ends.
    :param systems: those of the system datastores whose VMs are moved to a front-end.
    :param persistent: the paths of the persistent images.
    :param attached: those of them that a VM has taken, and will bring back with its changes.
    :param sources: every image that is a file on the front-end, with its datastore's directory.
    :param moves: by the owner's id; empty unless they were asked for.
    """

    owners: Mapping[str, Owner] = field(default_factory=dict)
    hosts: Mapping[str, frozenset[str]] = field(default_factory=dict)
    vms: Mapping[str, str] = field(default_factory=dict)
    arriving: frozenset[str] = frozenset()
    work: DriverWork = field(default_factory=DriverWork)
    moving: Mapping[str, Owner] = field(default_factory=dict)
    places: frozenset[str] = frozenset()
    systems: frozenset[str] = frozenset()
    persistent: frozenset[str] = frozenset()
    attached: frozenset[str] = frozenset()
    sources: Mapping[Owner, str] = field(default_factory=dict)
    moves: Mapping[str, Move] = field(default_factory=dict)

    def is_vm_directory(self, path: str) -> bool:
        directory, _, name = path.rpartition("/")
        return directory in self.systems and name.isdecimal()

    def is_writable(self, path: str) -> bool:
        """Whether a guest writes to the path, so that every copy will become outdated."""
        return self.is_vm_directory(path) or path in self.persistent

    def find_owner(self, path: str) -> Owner | None:
        """The image or VM that the path belongs to, also if that VM is on a hypervisor."""
        name = path.rpartition("/")[2]
        if path not in self.owners and self.is_vm_directory(path) and name in self.vms:
            return Owner(f"vm:{name}", self.vms[name], path)
        return self.owners.get(path)

    def is_orphan(self, path: str) -> bool:
        """Whether the path is named for a VM, image or app that the database does not have."""
        name = path.rpartition("/")[2]
        if self.find_owner(path) is not None or name in self.work.known:
            return False
        return self.is_vm_directory(path) or bool(_GENERATED_NAME.fullmatch(name))

    def is_needed(self, path: str) -> bool:
        """Whether OpenNebula will read the path on the leader."""
        return path in self.owners and path not in self.attached

    def find_move(self, path: str) -> Move | None:
        owner = self.find_owner(path)
        return self.moves.get(owner.id) if owner else None

    def is_current(self, copy: Copy) -> bool:
        """Whether the copy has what the owner's last move brought to a front-end.

        A copy that was written during that move is current. A copy that someone else made or
        changed has another time: it is current if it was modified after the files had left for the
        hypervisor.
        """
        entry, move = copy.entry, self.find_move(copy.path)
        if not entry.written:
            return False
        if move is None or move.begin <= entry.written <= move.end:
            return True
        # A VM's directory is not written again if its hypervisor is the front-end.
        earliest = move.left if self.is_vm_directory(copy.path) else move.begin
        return entry.written >= earliest and entry.modified >= move.left

    def is_left_over(self, copy: Copy) -> bool:
        """Whether the copy dates from a move, and so is not the directory of a VM running there."""
        move = self.find_move(copy.path)
        return move is not None and copy.entry.written <= move.end

    def describe(self, path: str) -> str:
        return str(self.find_owner(path) or path)

    def name_loss(self, path: str) -> str:
        """The value of ``--accept-loss`` for all versions of an entry."""
        owner = self.find_owner(path)
        return owner.id if owner else path

    def is_hypervisor(self, machine: Listing) -> bool:
        return not machine.names.isdisjoint(self.hosts)

    def is_hosted(self, name: str) -> bool:
        return any(name in vms for vms in self.hosts.values())

    def is_deployed(self, machine: Listing, path: str) -> bool:
        """Whether the visible entry belongs to a hypervisor, and must never be touched."""
        directory, _, name = path.rpartition("/")
        if not machine.at(directory).is_own:
            return self.is_hosted(name)
        return any(name in self.hosts.get(own, ()) for own in machine.names)
