"""Decides what to copy between two machines' versions of one directory. No I/O.

One rule prevents every loss: a version is replaced or removed only if the history of the other
machine has it. Where neither machine has seen the other's version, both are kept. The leader's
stays in use, unless a former leader has already set it aside.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from hashlib import sha256

from onebaton.localfiles.model import Directory, Entry, Listing, Transfer, Usage


def name_conflict(entry: Entry) -> str:
    """The name under which a version is kept beside another one."""
    return f"{entry.name}.conflict-{sha256(entry.version.encode()).hexdigest()[:8]}"


def _has_set_aside(directory: Directory, entry: Entry) -> bool:
    return Entry(name_conflict(entry), entry.version) in directory.history


@dataclass(frozen=True, slots=True)
class Comparison:
    """The directory at ``path`` on the leader, and on another machine."""

    path: str
    leader: Listing
    other: Listing
    usage: Usage

    @property
    def at_leader(self) -> Directory:
        return self.leader.directories[self.path]

    @property
    def at_other(self) -> Directory:
        return self.other.directories[self.path]

    def is_needed(self, name: str) -> bool:
        return self.usage.find_owner(f"{self.path}/{name}") is not None

    def list_to_send(self) -> Iterator[Transfer]:
        """What the other machine needs before it leads."""
        deployed = self._deployed(self.leader) | self._deployed(self.other)
        for name, entry in self.at_leader.entries.items():
            theirs = self.at_other.entries.get(name)
            if name in deployed or theirs == entry or self.usage.work.defers(name, self.at_leader):
                continue
            if theirs is None:
                yield Transfer(entry, name)
            elif self._is_kept(theirs):
                yield Transfer(entry, name, theirs.version)
            elif entry not in self.at_other.history:
                yield Transfer(entry, name, theirs.version, keep_as=name_conflict(theirs))

    def list_to_fetch(self) -> Iterator[Transfer]:
        """What only the other machine has."""
        deployed_here, deployed_there = self._deployed(self.leader), self._deployed(self.other)
        for name, entry in self.at_other.entries.items():
            if name in deployed_there or self._is_kept(entry):
                continue
            ours = self.at_leader.entries.get(name)
            # It has vanished from the leader, so it may be older than what the database expects.
            if name in deployed_here or entry in self.at_leader.history:
                yield Transfer(entry, name_conflict(entry))
            elif ours is None:
                yield Transfer(entry, name)
            elif ours in self.at_other.history:
                yield Transfer(entry, name, ours.version)
            elif self.is_needed(name) and _has_set_aside(self.at_other, ours):
                yield Transfer(entry, name, ours.version, keep_as=name_conflict(ours))
            else:
                yield Transfer(entry, name_conflict(entry))

    def find_at_risk(self, transfers: Iterable[Transfer], *, is_adopted: bool) -> set[str]:
        """The paths of the VMs that a user can have resumed from an earlier copy on the leader.

        :param is_adopted: the leader did not hide its copies while it was a follower.
        """
        earlier = {past.name for past in self.at_leader.history} if is_adopted else set()
        names = {one.name for one in transfers if one.replaces or one.name in earlier}
        return {f"{self.path}/{name}" for name in names - self.usage.arriving if name.isdecimal()}

    def list_to_preserve(self, paths: Collection[str]) -> Iterator[Transfer]:
        """Second copies for those of these VMs that have left: a driver removes the first one."""
        for name, entry in self.at_other.entries.items():
            has_left = f"{self.path}/{name}" in paths and not self.is_needed(name)
            if has_left and not _has_set_aside(self.at_leader, entry):
                yield Transfer(entry, name_conflict(entry))

    def list_deleted(self) -> list[Entry]:
        """The other machine's copies of what users have deleted, or moved to a hypervisor."""
        return [e for e in self._list_removable() if e.name not in self.at_leader.entries]

    def list_consumed(self) -> list[Entry]:
        """The leader's copies of what the other machine had, and its drivers have removed."""
        absent = (
            self.at_leader.entries.keys() - {*self.at_other.entries} - self._deployed(self.leader)
        )
        entries = (self.at_leader.entries[name] for name in sorted(absent))
        return [entry for entry in entries if entry in self.at_other.history]

    def list_misleading(self) -> list[Entry]:
        """A follower's copies that OpenNebula would use after a failover, although outdated."""
        return [
            entry
            for entry in self._list_removable()
            if entry.name not in self.usage.arriving
            if entry.name.isdecimal()
            or self.is_needed(entry.name)
            or self.at_leader.entries.get(entry.name) != entry
        ]

    def list_useless_spares(self, directory: Directory) -> list[str]:
        deleted = {entry.name for entry in self.at_leader.history} - self.at_leader.entries.keys()
        return sorted(name for name in directory.spares & deleted if not self.is_needed(name))

    def _list_removable(self) -> Iterator[Entry]:
        # A VM can arrive on a hypervisor at any moment.
        is_hypervisor = self.usage.is_hypervisor(self.other)
        deployed = self._deployed(self.other)
        for name, entry in self.at_other.entries.items():
            is_in_use = name in deployed or (is_hypervisor and name.isdecimal())
            if self.other.runs_drivers:
                # Its drivers may also be reading any image.
                is_in_use |= self.usage.work.includes(name) or not name.isdecimal()
            if not is_in_use and self._is_kept(entry):
                yield entry

    def _is_kept(self, entry: Entry) -> bool:
        """Whether the leader has this version or a later one, or users have deleted it."""
        leader = self.at_leader
        if leader.entries.get(entry.name) == entry or _has_set_aside(leader, entry):
            return True
        is_missing = entry.name not in leader.entries and self._is_required(entry.name)
        return entry in leader.history and not is_missing

    def _is_required(self, name: str) -> bool:
        """Unlike an image, its snapshots may be deleted while the database lists it."""
        return f"{self.path}/{name}" in self.usage.owners

    def _deployed(self, machine: Listing) -> frozenset[str]:
        return self.usage.list_deployed(machine, machine.directories[self.path])


def list_new_history(source: Directory, target: Directory) -> list[Entry]:
    """An entry's history is passed on once the target has had the entry, or both lack it.

    A user may change the target's copy as soon as it has arrived.
    """
    return [
        past
        for past in source.history - target.history
        if (entry := source.entries.get(past.name)) == target.entries.get(past.name)
        or entry in target.history
    ]
