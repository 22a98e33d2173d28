"""Copies between the leader and one other machine, in rounds: list both, decide, copy."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from secrets import token_hex

from onebaton.errors import RefusedError
from onebaton.localfiles.model import UNREADABLE, Listing, Transfer, Usage
from onebaton.localfiles.ports import Disks
from onebaton.localfiles.rules import Comparison, list_new_history
from onebaton.model.node import SshTarget
from onebaton.util.lists import name_some

#: For one copy, which may be the first of terabytes. A stalled one ends after two minutes.
ROUND_TIMEOUT_S = 7 * 86400.0
#: Stays free on the target, whose database may be on the same disk.
RESERVE_KIB = 512 * 1024
NAMED = 10

#: What is to be copied in each directory.
Work = Sequence[tuple[Comparison, Sequence[Transfer]]]


@dataclass
class Link:
    """The leader and another machine.

    :param warn: is told of each conflict.
    :param also: directories of the leader that are sent although they are on shared storage.
    :ivar usage: of the last round in which the machines differed.
    :ivar copied: the path of each entry whose copy has begun.
    :ivar pending: those of the last round.
    :ivar runs_drivers: of the other machine's last listing.
    """

    disks: Disks
    leader: SshTarget
    other: SshTarget
    warn: Callable[[str], None]
    also: frozenset[str] = frozenset()
    usage: Usage = field(default_factory=Usage, init=False)
    copied: dict[str, None] = field(default_factory=dict, init=False)
    pending: list[str] = field(default_factory=list, init=False)
    runs_drivers: bool = field(default=False, init=False)

    def compare(self, source: SshTarget) -> list[Comparison]:
        """Compare the directories in which ``source`` has, or has had, any files."""
        is_sending, token = source == self.leader, token_hex(8)
        first = self.disks.list_files(source, self.also if is_sending else (), token)
        paths = [p for p, d in first.directories.items() if d.entries or d.history or d.spares]
        if not paths:
            return []
        second = self.disks.list_files(self.other if is_sending else self.leader, paths)
        # One machine may have mounted the very directory of the other.
        paths = [path for path in paths if second.directories[path].token != token]
        if not is_sending or _has_difference(first, second, paths):
            self.usage = self.disks.read_usage(self.leader)
        leader, other = (first, second) if is_sending else (second, first)
        self.runs_drivers = other.runs_drivers
        return [Comparison(path, leader, other, self.usage) for path in paths]

    def copy(self, source: SshTarget, work: Work, timeout_s: float = ROUND_TIMEOUT_S) -> list[str]:
        """Returns the paths of these entries. Only the next comparison shows that they arrived."""
        is_sending = source == self.leader
        target, needed_kib = self.other if is_sending else self.leader, 0
        self.pending = [f"{one.path}/{t.entry.name}" for one, transfers in work for t in transfers]
        self.copied |= dict.fromkeys(self.pending)
        for found, transfers in work:
            there = found.at_other if is_sending else found.at_leader
            needed_kib += sum(t.entry.size_kib for t in transfers if t.name not in there.spares)
            _require_readable(source, found.path, transfers)
            if transfers and needed_kib + RESERVE_KIB > there.free_kib:
                raise RefusedError(
                    f"the files of {source.name} need {(needed_kib + RESERVE_KIB) >> 10} MiB on "
                    f"{target.name}, and {there.free_kib >> 10} MiB are free",
                    resolution=f"Enlarge the storage of {found.path} there, then run the same "
                    "command again.",
                )
        for found, transfers in work:
            sides = (found.at_leader, found.at_other)
            if history := list_new_history(*(sides if is_sending else sides[::-1])):
                self.disks.add_history(target, found.path, history)
            if transfers:
                self.disks.transfer(source, target, found.path, transfers, timeout_s=timeout_s)
                self._warn_of_conflicts(found.path, transfers, source, target)
        return [*self.pending]

    def describe(self, paths: Iterable[str], limit: int | None = NAMED) -> str:
        return name_some([*dict.fromkeys(map(self.usage.describe, paths))], limit)

    def _warn_of_conflicts(
        self, path: str, transfers: Sequence[Transfer], source: SshTarget, target: SshTarget
    ) -> None:
        for one in transfers:
            if one.keep_as or one.name != one.entry.name:
                unused, used = (target, source) if one.keep_as else (source, target)
                self.warn(
                    f"{unused.name} had another version of "
                    f"{self.usage.describe(f'{path}/{one.entry.name}')} than {used.name}. "
                    f"It is kept as {path}/{one.keep_as or one.name} on {target.name}: check "
                    "which one is current (docs/local-files.md)"
                )


def _has_difference(one: Listing, other: Listing, paths: Sequence[str]) -> bool:
    return any(one.directories[path].entries != other.directories[path].entries for path in paths)


def _require_readable(source: SshTarget, path: str, transfers: Sequence[Transfer]) -> None:
    if names := [f"{path}/{t.entry.name}" for t in transfers if t.entry.version == UNREADABLE]:
        raise RefusedError(
            f"oneadmin on {source.name} cannot read {name_some(names, NAMED)}",
            resolution="Give oneadmin permission to read it, or remove it. Then run the same "
            "command again.",
        )
