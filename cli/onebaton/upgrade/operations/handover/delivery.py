"""Gives the results of one spool to the leader: each once, and only to its own operation.

The leader marks a result as it receives it, so a killed run never sends one twice. A result counts
as delivered only when the database shows its effect.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace

from onebaton.core.errors import OnebatonError
from onebaton.core.model.world import Member
from onebaton.core.ports import Clock, Reporter
from onebaton.upgrade.operations.actions import Once
from onebaton.upgrade.operations.handover import limits, protocol
from onebaton.upgrade.operations.handover.model import (
    KeptDrivers,
    Parcel,
    Result,
    Spool,
    Stamp,
    Stamps,
)
from onebaton.upgrade.operations.handover.ports import Drivers
from onebaton.upgrade.operations.model import BOOTED
from onebaton.upgrade.operations.ports import Operations
from onebaton.zone.localfiles.mover import Mover

#: How long ``oned`` may take to store results.
STORE_S = 60.0
POLL_S = 0.5


@dataclass
class Delivery:
    """One pass over a spool.

    :ivar notes: for the report, by the number of each result that is settled.
    :ivar problem: why a result has to be tried again.
    """

    drivers: Drivers
    operations: Operations
    mover: Mover
    clock: Clock
    reporter: Reporter
    deadline_factor: float
    leader: Member
    kept: KeptDrivers
    spool: Spool
    notes: dict[int, str] = field(default_factory=dict, init=False)
    problem: OnebatonError | None = field(default=None, init=False)
    _has_leftovers: bool = field(default=False, init=False)

    def run(self) -> KeptDrivers:
        """Deliver the spool's new results, and return the updated record of the spool."""
        kept = self.kept
        pending = kept.list_pending(self.spool)
        results = [result for result in self.spool.results if result.number not in kept.settled]
        if not results and not pending:
            return replace(kept, pending=())
        now = self.drivers.read_stamps(self.leader)
        if results:
            pending = self._deliver(results, pending, now)
            now = self.drivers.read_stamps(self.leader)
        # The monitoring ends a boot before its driver has applied the network's rules.
        for stamp in pending:
            if stamp.state.startswith("BOOT") and now.get(stamp.subject) != stamp:
                booted = replace(stamp.operation, state=BOOTED)
                if self.spool.is_running or stamp.subject in (r.subject for r in results):
                    self.operations.perform(self.leader, booted, Once())
        pending = tuple(stamp for stamp in pending if now.get(stamp.subject) == stamp)
        settled = (*kept.settled, *self.notes)
        has_leftovers = kept.has_leftovers or self._has_leftovers
        return replace(kept, pending=pending, settled=settled, has_leftovers=has_leftovers)

    def _deliver(
        self, results: Sequence[Result], pending: tuple[Stamp, ...], now: Stamps
    ) -> tuple[Stamp, ...]:
        """Deliver the results that are due, and wait until the leader has stored them.

        :returns: the pending operations that still belong to this spool; some may have ended.
        """
        marks, left = self.drivers.read_tenure(self.leader, pending)
        unchanged = {s for s in pending if now.get(s.subject) == s}
        taken = {s for s in unchanged if s.subject in left or s.operation.key in marks}
        sent = [result for result in results if self._name_mark(result) in marks]
        due = [*self._choose([r for r in results if r not in sent], unchanged - taken, now)]
        if due := self._move_files(due):
            for result in due:
                self.reporter.detail(f"delivering the result of {self._describe(result)}")
            self.drivers.deliver(self.leader, [self._wrap(result, now) for result in due])
        self._confirm([*sent, *due], [stamp for stamp in unchanged if stamp.subject not in left])
        return tuple(stamp for stamp in pending if stamp not in taken)

    def _choose(
        self, results: Sequence[Result], waiting: set[Stamp], now: Stamps
    ) -> Iterator[Result]:
        for result in results:
            stamp = self._find_stamp(result)
            if stamp is not None and stamp in waiting:
                waiting.remove(stamp)
                is_due = True
            else:
                # The result must not end an operation that has begun since.
                other = now.get(result.subject)
                ends_other = other is not None and protocol.is_awaited(result, other)
                is_due = stamp is None and protocol.needs_no_state(result) and not ends_other
            if not is_due and self.spool.stamps is None:
                self._leave(result, "the list of operations at the leader change is missing")
            elif not is_due:
                self._drop(result, "its state has changed since")
            elif not self._fits(result):
                self._leave(result, f"the result of {self.kept.release} does not fit this release")
            else:
                yield result

    def _fits(self, result: Result) -> bool:
        releases = self.kept.release, self.leader.version or ""
        if releases[0] == releases[1] or not limits.is_known(*releases):
            return limits.is_known(*releases)
        operation = self.operations.read(self.leader, *result.subject)
        return operation is None or limits.fits(operation, *releases)

    def _move_files(self, results: Sequence[Result]) -> list[Result]:
        """Copy the files of these results from the former leader to the leader.

        :returns: the results whose files the leader has, and whose objects still wait.
        """
        stamps = {result: stamp for result in results if (stamp := self._find_stamp(result))}
        names = {name for pair in stamps.items() for name in protocol.list_names(*pair)}
        if not names or self.kept.host == self.leader.host:
            return [*results]
        failed = {
            n for r, s in stamps.items() if not r.is_success for n in protocol.list_names(r, s)
        }
        try:
            self.mover.take_over(self.leader.host, self.kept.host, names, failed)
        except OnebatonError as error:
            # One image that does not fit must not keep all other results back.
            if len(results) > 1:
                return [moved for result in results for moved in self._move_files([result])]
            self.problem = error
            return []
        # The copy may have taken long. The next pass handles what has changed meanwhile.
        now = self.drivers.read_stamps(self.leader)
        return [r for r in results if r not in stamps or now.get(r.subject) == stamps[r]]

    def _wrap(self, result: Result, now: Stamps) -> Parcel:
        marks, stamp = [self._name_mark(result)], self._find_stamp(result)
        # The leader goes on to save the disk, and neither object changes its state for that.
        if result.action == "MKFS" and stamp is not None and stamp.saved_from is not None:
            pair = filter(None, (stamp, now.get(("VM", stamp.saved_from))))
            marks += (one.operation.key for one in pair)
        return Parcel(result, (*marks,))

    def _confirm(self, results: Sequence[Result], waiting: Collection[Stamp]) -> None:
        until = self.clock.monotonic() + STORE_S * self.deadline_factor
        stamps = {r: stamp for r in results if (stamp := self._find_stamp(r)) and stamp in waiting}
        while stamps and self.clock.monotonic() < until:
            self.reporter.progress(f"waiting for {self.leader.host.name} to store the results")
            self.clock.sleep(POLL_S)
            now = self.drivers.read_stamps(self.leader)
            stamps = {r: stamp for r, stamp in stamps.items() if now.get(r.subject) == stamp}
        # An unchanged stamp may be a new operation: a user may have repeated the request at once.
        left = self.drivers.read_tenure(self.leader, stamps.values())[1] if stamps else ()
        for result in results:
            if result in stamps and result.subject not in left:
                self.problem = OnebatonError(
                    f"{self.leader.host.name} has not stored the result of {stamps[result]}",
                    resolution="Read /var/log/one/oned.log there. If it has refused the result, "
                    'see "Ending an operation by hand" in docs/recovery.md.',
                )
                continue
            outcome = "succeeded" if result.is_success else "failed"
            self.notes[result.number] = (
                f"handed over: {self._describe(result)}: its driver {outcome}"
            )

    def _drop(self, result: Result, reason: str) -> None:
        self.notes[result.number] = f"not delivered: {self._describe(result)}: {reason}"

    def _leave(self, result: Result, reason: str) -> None:
        self._has_leftovers = True
        place = f"{self.kept.host.name}:/var/lib/onebaton/drivers/{self.kept.id}"
        self._drop(result, f"{reason}. The result stays in {place}")

    def _find_stamp(self, result: Result) -> Stamp | None:
        """The operation that the result belongs to."""
        stamp = (self.spool.stamps or {}).get(result.subject)
        return stamp if stamp is not None and protocol.is_awaited(result, stamp) else None

    def _describe(self, result: Result) -> str:
        return str(self._find_stamp(result) or "{} {} {}".format(*result.subject, result.action))

    def _name_mark(self, result: Result) -> str:
        return f"result-{self.kept.id}-{result.number}"
