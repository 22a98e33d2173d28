"""Brings versions to another machine, and compares two machines for a leader change."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from secrets import token_hex
from typing import Self

from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import name_some
from onebaton.zone.localfiles.model import NAMED, UNREADABLE, Copy, Listing
from onebaton.zone.localfiles.ports import Disks
from onebaton.zone.localfiles.surveying import without_mounted
from onebaton.zone.localfiles.usage import Usage

#: Timeout of one copy, which may be the first copy of terabytes. A stalled copy ends after minutes.
ROUND_TIMEOUT_S = 7 * 86400.0


def bring(
    disks: Disks, copies: Sequence[Copy], target: Listing, timeout_s: float = ROUND_TIMEOUT_S
) -> list[Copy]:
    """Return the target's copies of these versions, after sending those that it lacks.

    A version that has changed meanwhile is left out.
    """
    if unreadable := [copy for copy in copies if copy.entry.version == UNREADABLE]:
        paths = name_some([copy.location for copy in unreadable], NAMED)
        raise RefusedError(
            f"oneadmin on {unreadable[0].host.name} cannot read {paths}",
            resolution="Give oneadmin permission to read it, or remove it. Then run the same "
            "command again.",
        )
    places: dict[tuple[str, str], str] = {}
    for own in target.list_copies():
        places.setdefault((own.path, own.entry.version), own.entry.place)
    present, lacking = [], []
    for copy in copies:
        if place := places.get((copy.path, copy.entry.version)):
            present.append(Copy(target.host, copy.directory, replace(copy.entry, place=place)))
        else:
            lacking.append(copy)
    return present + disks.send(lacking, target.host, timeout_s=timeout_s)


def describe_paths(usage: Usage, paths: Iterable[str]) -> str:
    return name_some([*dict.fromkeys(map(usage.describe, paths))], NAMED)


def make_unsettled_error(source: SshTarget, names: str) -> StepFailedError:
    return StepFailedError(
        f"files on {source.name} could not be copied unchanged: {names}",
        resolution="Wait until nothing writes to them, then run the same command again. The "
        "target's file system has to keep modification times in microseconds.",
    )


@dataclass(frozen=True)
class Comparison:
    """Compares the files of a source with those of a target that has to get them.

    The source's visible entries are the valid ones.
    """

    source: Listing
    target: Listing
    usage: Usage

    @classmethod
    def read(
        cls,
        disks: Disks,
        source: SshTarget,
        target: SshTarget,
        *,
        leader: SshTarget,
        names: Collection[str] | None = None,
        also: Collection[str] = (),
    ) -> Self:
        """List both machines, and read the leader's database if either has files.

        :param names: compare only these entries.
        :param also: further directories to list on the source; see ``Disks.list_files``.
        """
        token = token_hex(8)
        ours = disks.list_files(source, also=also, names=names, token=token)
        paths = [path for path, one in ours.directories.items() if one.entries or one.superseded]
        theirs = disks.list_files(target, also=paths, names=names)
        compared = {p: one for p, one in theirs.directories.items() if p not in ours.shared}
        ours = without_mounted(ours, theirs, token)
        theirs = without_mounted(replace(theirs, directories=compared), theirs, token)
        has_files = any(ours.list_copies()) or any(theirs.list_copies())
        return cls(ours, theirs, disks.read_usage(leader, names) if has_files else Usage())

    @cached_property
    def ours(self) -> dict[str, Copy]:
        """The source's visible entries, except those that belong to a hypervisor."""
        return self._list_movable(self.source)

    @cached_property
    def theirs(self) -> dict[str, Copy]:
        return self._list_movable(self.target)

    def _list_movable(self, listing: Listing) -> dict[str, Copy]:
        return {
            path: copy
            for path, copy in listing.list_visible().items()
            if not self.usage.is_deployed(listing, path)
            and not self.usage.is_deployed(self.target, path)
        }

    def is_deferred(self, copy: Copy) -> bool:
        """Whether a driver is changing the entry, which is then copied with the driver's result."""
        return self.usage.work.defers(copy.entry.name, self.source.at(copy.directory))

    def is_equal(self, ours: Copy) -> bool:
        """Whether the target has this version in use, with the time that proves it current."""
        theirs = self.theirs.get(ours.path)
        return (
            theirs is not None
            and theirs.entry.version == ours.entry.version != UNREADABLE
            and theirs.entry.written == ours.entry.written
        )

    def is_replaced(self, theirs: Copy) -> bool:
        """Whether the target must not use its copy: the source has another version, or none."""
        usage, path = self.usage, theirs.path
        if path in self.ours:
            return self.ours[path].entry.version != theirs.entry.version
        # A VM can arrive on a hypervisor at any moment, but not one whose files the leader lacks.
        if usage.is_vm_directory(path) and usage.is_hypervisor(self.target):
            return usage.is_needed(path)
        if self.source.at(theirs.directory).has_superseded(theirs.entry):
            return True
        return self.target.at(theirs.directory).is_own and usage.is_needed(path)
