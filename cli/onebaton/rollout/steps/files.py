"""How a step that changes the leader gives its successor the files on the leader's own disk."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field

from onebaton.errors import RefusedError
from onebaton.localfiles.model import Entry
from onebaton.localfiles.mover import MAX_ROUNDS, Mover, make_unsettled_error
from onebaton.localfiles.transfers import ROUND_TIMEOUT_S, Link
from onebaton.model.node import SshTarget
from onebaton.rollout.steps.quiet import PostponedError

#: What may be left to copy right before or in the downtime: 10 s at 1 Gbit/s.
LAST_COPY_KIB = 1 << 20


@dataclass
class FileHandOver:
    """The leader's files are only read, so a failed leader change has nothing to undo.

    :param unfenced: a block in which the successor reaches its network file systems.
    """

    mover: Mover
    leader: SshTarget
    successor: SshTarget
    unfenced: Callable[[], AbstractContextManager[None]] = nullcontext
    _link: Link = field(init=False)
    #: What the last round has copied, or needed not to, by path.
    _settled: dict[str, Entry] = field(default_factory=dict, init=False)

    def __post_init__(self) -> None:
        self._link = self.mover.link(self.leader, self.successor)

    def include_shared(self, *, also_empty: bool) -> None:
        """Also send what the leader has on shared storage, and the successor on its own disk.

        :param also_empty: otherwise an empty directory is taken for a mount that is missing.
        """
        disks = self.mover.disks
        own = disks.find_own(self.successor, disks.list_files(self.leader).shared)
        if own and not also_empty:
            listed = disks.list_files(self.successor).directories
            own &= {path for path, directory in listed.items() if directory.entries}
        self._link.also = own

    def copy_ahead(self) -> None:
        """While the zone serves. What drivers are writing is left for a later round."""
        link = self._link
        self._settled = dict(self.mover.disks.list_files(self.leader, link.also).list_entries())
        if self._settled:
            with self.unfenced():
                for _ in range(MAX_ROUNDS):
                    if not self._send():
                        break
        if link.copied:
            names = f"{self.leader.name} to {self.successor.name}"
            self.mover.reporter.note(f"copied from {names}: {link.describe(link.copied)}")

    @contextmanager
    def offering(self) -> Iterator[None]:
        """Copy to a follower, which hides the copies again if the block leaves the leader alone."""
        try:
            self.copy_ahead()
            yield
        except (PostponedError, RefusedError):
            self.mover.clear_follower(self.leader, self.successor)
            raise

    def copy_logs(self) -> None:
        self.mover.copy_logs(self.leader, self.successor)

    def require_little_left(self) -> None:
        """Postpone the step if users have added more than a downtime can copy."""
        link, mover = self._link, self.mover
        now = mover.disks.list_files(self.leader, link.also)
        left = {path: e for path, e in now.list_entries() if self._settled.get(path) != e}
        if _is_little(left):
            return
        link.usage = mover.disks.read_usage(self.leader)
        for path, directory in now.directories.items():
            deferred = (n for n in directory.entries if link.usage.work.defers(n, directory))
            for name in (*link.usage.list_deployed(now, directory), *deferred):
                left.pop(f"{path}/{name}", None)
        if _is_little(left):
            return
        mover.postponements += 1
        if mover.postponements < MAX_ROUNDS:
            raise PostponedError(f"{link.describe(left)} must be copied first")
        raise RefusedError(
            f"the files on {self.leader.name} change too fast to copy the rest in the downtime",
            details=[f"left to copy: {link.describe(left)}"],
            resolution="Wait until uploads and undeployments have ended, then run the same "
            "command again.",
        )

    def catch_up(self, recheck: Callable[[], bool]) -> None:
        """Right before an election, which waits for no copy.

        :param recheck: returns whether an operation may have ended since the last round.
        """
        for _ in range(MAX_ROUNDS + 1):
            self.require_little_left()
            is_changed = self._send(deletes=True)
            if not recheck() and not is_changed:
                return

    def finish(self, time_left: Callable[[], float]) -> None:
        """While neither server runs: the successor gets all that no driver is changing."""
        for _ in range(MAX_ROUNDS + 1):
            if not (changed := self._send(deletes=True, timeout_s=time_left())):
                return
        raise make_unsettled_error(self.leader, self._link.describe(changed))

    def _send(self, *, deletes: bool = False, timeout_s: float = ROUND_TIMEOUT_S) -> list[str]:
        """One round; returns the paths that it has changed."""
        found = self._link.compare(self.leader)
        work = [(one, [*one.list_to_send()]) for one in found]
        changed = self._link.copy(self.leader, work, timeout_s)
        for one in found:
            for name, entry in one.at_leader.entries.items():
                self._settled[f"{one.path}/{name}"] = entry
                is_deferred = one.usage.work.defers(name, one.at_leader)
                if is_deferred and one.at_other.entries.get(name) != entry:
                    del self._settled[f"{one.path}/{name}"]
            if deletes and (deleted := one.list_deleted()):
                self.mover.disks.withdraw(self.successor, one.path, deleted)
                changed += [f"{one.path}/{entry.name}" for entry in deleted]
        return changed


def _is_little(entries: dict[str, Entry]) -> bool:
    return sum(entry.size_kib for entry in entries.values()) <= LAST_COPY_KIB
