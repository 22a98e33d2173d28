"""How a step that changes the leader gives its successor the files on the leader's own disk."""

from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field

from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.upgrade.rollout.steps.quiet import PostponedError
from onebaton.zone.localfiles.model import Copy
from onebaton.zone.localfiles.mover import MAX_ROUNDS, Mover
from onebaton.zone.localfiles.transfers import (
    ROUND_TIMEOUT_S,
    Comparison,
    bring,
    describe_paths,
    make_unsettled_error,
)

#: What may be left to copy right before or in the downtime: 10 s at 1 Gbit/s.
LAST_COPY_KIB = 1 << 20
#: The limit for rounds of copying ahead, and for attempts of the whole step while more than
#: ``LAST_COPY_KIB`` is left.
ATTEMPTS = 3


@dataclass
class FileHandOver:
    """Copies the files on the leader's own disk to its successor, in rounds.

    The first round compares everything. Later rounds look only at what has changed since. The
    leader's files are only read, so a failed leader change has nothing to undo.

    :param is_follower: whether the successor can be elected at any moment. If so, the files that
        guests write to stay hidden on the successor until :meth:`reveal`.
    :param unfenced: opens a block in which the successor reaches its network file systems.
    """

    mover: Mover
    leader: SshTarget
    successor: SshTarget
    is_follower: bool = False
    unfenced: Callable[[], AbstractContextManager[None]] = nullcontext
    _also: frozenset[str] = field(default=frozenset(), init=False)
    #: The leader's stamps at the last round. They are empty for what that round has left out.
    _stamps: dict[str, str] | None = field(default=None, init=False)
    _hidden: list[Copy] = field(default_factory=list, init=False)

    def include_shared(self, *, also_empty: bool) -> None:
        """Also send what the leader has on shared storage, and the successor on its own disk.

        :param also_empty: include directories that are empty on the successor. Without it, an empty
            directory is taken for a missing mount.
        """
        disks = self.mover.disks
        own = disks.find_own(self.successor, disks.list_files(self.leader, names=()).shared)
        if own and not also_empty:
            own &= {copy.directory for copy in disks.list_files(self.successor).list_copies()}
        self._also, self._stamps = own, None

    def copy_ahead(self) -> None:
        """Copy the files while the zone serves.

        Files that drivers are writing are left for a later round.
        """
        self.mover.prepare_failovers([self.successor])
        with self.unfenced():
            self.mover.require_outside_files([self.leader], self.successor, self.leader)
            for _ in range(ATTEMPTS):
                if not self._send():
                    break

    def copy_logs(self) -> None:
        """Copy the leader's logs to the successor.

        Call it before the leader change, and again after it for the lines written meanwhile.
        """
        self.mover.copy_logs(self.leader, self.successor)

    def require_little_left(self) -> None:
        """Postpone the step if users have added more than a downtime can copy."""
        disks = self.mover.disks
        if not (names := self._list_changed(disks.read_stamps(self.leader, self._also))):
            return
        now = disks.list_files(self.leader, also=self._also, names=names)
        usage = disks.read_usage(self.leader, names)
        left = {
            path: copy.entry.size_kib
            for path, copy in now.list_visible().items()
            if not usage.is_deployed(now, path)
            and not usage.work.defers(copy.entry.name, now.at(copy.directory))
        }
        if sum(left.values()) > LAST_COPY_KIB:
            raise self._postpone(describe_paths(usage, left))

    def _postpone(self, left: str) -> PostponedError | RefusedError:
        self.mover.postponements += 1
        if self.mover.postponements < ATTEMPTS:
            return PostponedError(f"{left} must be copied first")
        return RefusedError(
            f"the files on {self.leader.name} change too fast to copy the rest in the downtime",
            details=[f"left to copy: {left}"],
            resolution="Wait until uploads and undeployments have ended, then run the same "
            "command again.",
        )

    def catch_up(self, recheck: Callable[[], bool]) -> None:
        """Copy in rounds until nothing differs, or else postpone the step.

        This runs right before an election, because the election does not wait for a copy.

        :param recheck: returns whether an operation may have ended since the last round.
        """
        for _ in range(MAX_ROUNDS):
            self.require_little_left()
            differing = self._send()
            if not recheck() and not differing:
                return
        raise self._postpone(differing or "the files of operations that keep ending")

    def reveal(self) -> None:
        """Put the successor's hidden copies in use, once the leader has stopped."""
        disks = self.mover.disks
        if not self._hidden:
            return
        try:
            changed = self._list_changed(disks.read_stamps(self.leader, self._also))
            disks.put_in_use([copy for copy in self._hidden if copy.entry.name not in changed])
        except OnebatonError as error:
            # The election comes first. Afterwards, the database says which copies are current.
            self.mover.reporter.warn(f"{self.successor.name} gets its disks late: {error.message}")

    def finish(self, time_left: Callable[[], float]) -> None:
        """Copy all remaining files that no driver is changing, while neither server runs."""
        for _ in range(MAX_ROUNDS):
            if not (differing := self._send(time_left())):
                return
        raise make_unsettled_error(self.leader, differing)

    def _list_changed(self, stamps: Mapping[str, str]) -> set[str]:
        return {name for name, _ in stamps.items() ^ (self._stamps or {}).items()}

    def _send(self, timeout_s: float = ROUND_TIMEOUT_S) -> str:
        """Copy one round, and return a description of the objects that differed.

        Only a round in which nothing differed proves that the successor has everything.
        """
        disks, leader = self.mover.disks, self.leader
        stamps = disks.read_stamps(leader, self._also)
        names = None if self._stamps is None else self._list_changed(stamps)
        if names is not None and not names:
            return ""
        found = Comparison.read(
            disks, leader, self.successor, leader=leader, names=names, also=self._also
        )
        valid = {path: copy for path, copy in found.ours.items() if not found.is_deferred(copy)}
        wanted = [copy for copy in valid.values() if not found.is_equal(copy)]
        replaced = [copy for copy in found.theirs.values() if found.is_replaced(copy)]
        done = {copy.path for copy in disks.hide(replaced, is_follower=self.is_follower)}
        done -= {copy.path for copy in wanted}
        arrived = self._install(found, bring(disks, wanted, found.target, timeout_s), names)
        differing = {copy.path: copy for copy in (*wanted, *replaced)}
        failed = [copy for path, copy in differing.items() if path not in done | arrived]
        skipped = [copy for path, copy in found.source.list_visible().items() if path not in valid]
        self._stamps = {**stamps} | {copy.entry.name: "" for copy in (*failed, *skipped)}
        self._note_copied(found, [copy for copy in wanted if copy.path in arrived])
        return describe_paths(found.usage, differing)

    def _install(
        self, found: Comparison, copies: Collection[Copy], names: Collection[str] | None
    ) -> set[str]:
        """Put the successor's copies in use, now or in :meth:`reveal`; returns their paths."""
        now: list[Copy] = []
        later: list[Copy] = []
        for copy in copies:
            is_writable = found.usage.is_writable(copy.path)
            (later if self.is_follower and is_writable else now).append(copy)
        self._hidden = [c for c in self._hidden if names and c.entry.name not in names] + later
        return {copy.path for copy in (*self.mover.disks.put_in_use(now), *later)}

    def _note_copied(self, found: Comparison, copies: Collection[Copy]) -> None:
        had = {(copy.path, copy.entry.version) for copy in found.target.list_copies()}
        if new := [copy.path for copy in copies if (copy.path, copy.entry.version) not in had]:
            names = f"{self.leader.name} to {self.successor.name}"
            self.mover.reporter.note(f"copied from {names}: {describe_paths(found.usage, new)}")
