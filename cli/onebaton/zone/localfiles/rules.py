"""Decides which version of an entry is used, hidden, kept or removed. No I/O.

1. A copy is put in use only if the database shows it to be current.
2. What a guest writes to is visible on the leader alone. After a failover, a VM then has no disk
   instead of an outdated one.
3. A version is removed only if it is superseded: it was in use, and a user has changed, resumed or
   deleted it. Every other version is set aside until the operator names it.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from posixpath import basename, dirname

from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped
from onebaton.zone.localfiles.model import UNREADABLE, Copy, Listing, Owner, SetAside, Superseded
from onebaton.zone.localfiles.usage import Usage

#: Part of the name under which onebaton 0.3.0 has kept a version beside another one.
_CONFLICT = ".conflict-"


@dataclass(frozen=True)
class Survey:
    """The files of all machines, and the database as it was right after their listing.

    :param unread: the machines without a listing, and why.
    :param kept: the machines of the old generation, whose copies stay visible for a rollback.
    :param own: the owners' directories that are on the leader's own disk.
    :param changed: the paths whose owner has moved during the listings.
    """

    leader: SshTarget | None
    listings: Mapping[SshTarget, Listing]
    usage: Usage
    unread: Mapping[SshTarget, OnebatonError] = field(default_factory=dict)
    kept: frozenset[SshTarget] = frozenset()
    own: frozenset[str] = frozenset()
    changed: frozenset[str] = frozenset()

    @cached_property
    def in_use(self) -> Mapping[str, Copy]:
        """The leader's visible entries, by path."""
        return self.listings[self.leader].list_visible() if self.leader else {}

    @cached_property
    def unused(self) -> Mapping[str, Sequence[Copy]]:
        """The copies of the zone's files that are not in use, by path."""
        copies = (copy for listing in self.listings.values() for copy in listing.list_copies())
        return grouped((copy.path, copy) for copy in copies if self._is_unused(copy))

    def list_unused(self) -> Iterator[Copy]:
        for copies in self.unused.values():
            yield from copies

    def _is_unused(self, copy: Copy) -> bool:
        usage, path = self.usage, copy.path
        if copy.entry.is_hidden:
            return True
        if copy.host == self.leader or usage.is_deployed(self.listings[copy.host], path):
            return False
        # An adopted machine may serve other files, such as backups.
        is_owned = path in usage.owners or path in usage.moving or usage.is_left_over(copy)
        return is_owned or bool(copy.host.identity)

    def is_busy(self, path: str) -> bool:
        """Whether a driver may be changing the path, so that the database is not reliable."""
        return path in self.changed or path in self.usage.moving or self.usage.work.includes(path)

    def is_superseded(self, copy: Copy) -> bool:
        directories = [listing.at(copy.directory) for listing in self.listings.values()]
        if any(directory.has_superseded(copy.entry) for directory in directories):
            return True
        # onebaton 0.3.0 has also recorded disks that were overwritten by mistake.
        if self.usage.is_writable(copy.path) or self.usage.find_move(copy.path):
            return False
        key = copy.entry.name, copy.entry.version
        return any(key in directory.former for directory in directories)

    def is_duplicate(self, copy: Copy) -> bool:
        used = self.in_use.get(copy.path)
        return used is not None and used.entry.version == copy.entry.version != UNREADABLE

    # What is used

    def list_current(self, path: str) -> list[Copy]:
        """The unused copies that may be put in use, the best one first."""
        usage = self.usage
        # A VM's driver would overwrite it with files that may not be derived from it.
        is_on_hypervisor = usage.find_owner(path) is not None and not usage.is_needed(path)
        if is_on_hypervisor or self.is_busy(path) or usage.is_orphan(path):
            return []
        copies = self.unused.get(path, ())
        current = [
            copy for copy in copies if usage.is_current(copy) and not self.is_superseded(copy)
        ]
        return sorted(current, key=lambda copy: (-copy.entry.written, copy.host != self.leader))

    def list_to_use(self) -> Iterator[Copy]:
        for path in self.unused:
            if path not in self.in_use:
                yield from self.list_current(path)[:1]

    @cached_property
    def missing(self) -> Mapping[str, Owner]:
        """The VMs and images whose current files the leader needs, and lacks."""
        missing = {}
        for path, owner in self.usage.owners.items():
            is_local = dirname(path) in self.own or path in self.unused
            is_lacking = path not in self.in_use or self._is_outdated(self.in_use[path])
            if is_local and is_lacking and self.usage.is_needed(path) and not self.is_busy(path):
                missing[path] = owner
        return missing

    @property
    def local_owners(self) -> list[Owner]:
        return [owner for owner in self.usage.owners.values() if dirname(owner.path) in self.own]

    def list_uncertain(self) -> list[Owner]:
        """The VMs and images whose only copy may be on the way to or from any front-end."""
        usage = self.usage
        owners = [*usage.moving.values()]
        for path, owner in usage.owners.items():
            if self.is_busy(path) and (path in usage.persistent or path not in self.in_use):
                owners.append(owner)
        return [owner for owner in owners if dirname(owner.path) in self.own]

    # What is hidden

    def list_outdated(self) -> list[Copy]:
        """The leader's visible entries that must not be used."""
        return [copy for copy in self.in_use.values() if self._is_outdated(copy)]

    def _is_outdated(self, used: Copy) -> bool:
        usage, path, listing = self.usage, used.path, self.listings[used.host]
        if self.is_busy(path) or usage.is_deployed(listing, path):
            return False
        if self.is_superseded(used):
            later = (copy.entry.written > used.entry.written for copy in self.list_current(path))
            if any(later):
                return True
        if not listing.at(used.directory).is_own or used.entry.version == UNREADABLE:
            return False
        if usage.is_needed(path):
            return not usage.is_current(used) and not self._is_newest(used)
        # The VM has booted from another version, and will overwrite this one when it returns.
        return usage.is_hosted(used.entry.name) and usage.is_left_over(used)

    def _is_newest(self, image: Copy) -> bool:
        """Whether the copy is of an image, and no machine can have a later version of it."""
        if self.usage.is_vm_directory(image.path) or self.unread or self.list_current(image.path):
            return False
        others = self.unused.get(image.path, ())
        return all(other.entry.modified <= image.entry.modified for other in others)

    def list_unproven(self) -> Iterator[Copy]:
        """The images that stay in use without a proof, because they are the newest that exist.

        There is no proof after ``onevm recover --success``, or if someone has copied an image that
        its last VM did not write to.
        """
        for path, used in self.in_use.items():
            is_at_rest = self.usage.is_needed(path) and not self.is_busy(path)
            is_judged = is_at_rest and used.directory in self.own
            if is_judged and not self.usage.is_current(used) and self._is_newest(used):
                yield used

    def list_misleading(self) -> list[Copy]:
        """The followers' copies that OpenNebula could use after a failover, although outdated."""
        return [copy for copy in self.list_unused() if self._is_misleading(copy)]

    def _is_misleading(self, copy: Copy) -> bool:
        usage, path, listing = self.usage, copy.path, self.listings[copy.host]
        if copy.entry.is_hidden or copy.host in self.kept or copy.entry.version == UNREADABLE:
            return False
        is_vm = usage.is_vm_directory(path)
        # The drivers that still run on this machine may be reading any image.
        if listing.runs_drivers and (usage.work.includes(path) or not is_vm):
            return False
        if is_vm and copy.entry.name in usage.arriving:
            return False
        # The current version can arrive on a hypervisor at any moment, and boot there.
        if is_vm and usage.is_hypervisor(listing):
            return usage.is_needed(path) and not self.is_busy(path) and not usage.is_current(copy)
        if usage.is_writable(path) or self.is_superseded(copy) or not usage.is_current(copy):
            return True
        # A node hides even a current image, because the image can be made persistent.
        return bool(copy.host.identity) and path in usage.owners

    # What is kept

    def must_keep(self, copy: Copy) -> bool:
        """Whether only the operator may give this unused version up."""
        # Without its current files, an earlier version is the best that is left of an owner.
        return not self.is_duplicate(copy) and (
            copy.path in self.missing or not self.is_superseded(copy)
        )

    def list_set_aside(self) -> dict[Copy, SetAside]:
        runs_drivers = any(listing.runs_drivers for listing in self.listings.values())
        copies = [copy for path, copy in self.in_use.items() if _CONFLICT in basename(path)]
        for copy in filter(self.must_keep, self.list_unused()):
            # An entry that a former leader's driver works on is copied later, with that driver's
            # result.
            if runs_drivers and self.is_busy(copy.path):
                continue
            copies.append(copy)
        return {copy: self.describe(copy) for copy in copies}

    def describe(self, copy: Copy) -> SetAside:
        name = f"{self.usage.name_loss(copy.path)}@{copy.entry.digest}"
        owner = self.usage.describe(copy.path.partition(_CONFLICT)[0])
        return SetAside(name, owner, copy.host.name, copy.location, copy.entry.modified)

    def list_removable(self) -> Iterator[Copy]:
        """List the hidden copies that may be deleted: duplicates and superseded versions.

        A follower keeps its newest copy of an entry in use, because the next transfer reuses it.
        """
        for path, copies in self.unused.items():
            if self.is_busy(path):
                continue
            hidden = (copy for copy in copies if copy.entry.is_hidden and not self.must_keep(copy))
            for host, own in grouped((copy.host, copy) for copy in hidden).items():
                own.sort(key=lambda copy: (self.is_duplicate(copy), copy.entry.written))
                yield from own[:-1] if host != self.leader and path in self.in_use else own

    def list_new_superseded(self, host: SshTarget) -> dict[str, Superseded]:
        """By directory, the superseded versions that other machines know of and ``host`` lacks."""
        news: dict[str, dict[tuple[str, str], int]] = {}
        for listing in self.listings.values():
            for path, directory in listing.directories.items():
                known = self.listings[host].at(path).superseded
                for key, until in directory.superseded.items():
                    if until > known.get(key, -1):
                        news.setdefault(path, {})[key] = until
        return {**news}
