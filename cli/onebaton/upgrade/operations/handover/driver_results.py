"""Follows the kept drivers of all former leaders, from before the kill to their last result."""

import contextlib
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from secrets import token_hex

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import (
    DeadlineError,
    InterruptedRunError,
    OnebatonError,
    RefusedError,
    UnavailableError,
)
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import Node, NodeState, SshTarget
from onebaton.core.model.world import Member, World
from onebaton.core.ports import Clock, Reporter
from onebaton.core.state.store import Note
from onebaton.core.util.lists import name_some
from onebaton.core.views import OperationRow
from onebaton.upgrade.operations.handover.delivery import Delivery
from onebaton.upgrade.operations.handover.model import KeptDrivers, Spool
from onebaton.upgrade.operations.handover.ports import Drivers
from onebaton.upgrade.operations.model import Operation, VmOperation
from onebaton.upgrade.operations.ports import Operations
from onebaton.zone.divergence.findings import require_sound_leader
from onebaton.zone.localfiles.mover import Mover

#: How long a command waits for the kept drivers.
WAIT_S = 600.0
POLL_S = 1.0
#: The leader is looked for again this often.
OBSERVE_S = 30.0
#: The wait ends after this many failed attempts to read or to deliver a spool.
ATTEMPTS = 3
NAMED = 5


class StillRunningError(OnebatonError):
    """The zone serves, and a former leader's drivers have not finished."""

    # Pipelines take CHANGES_PENDING for a success that awaits an approval.
    status = DeadlineError.status


@dataclass
class Run:
    """The command that holds the zone's lock. Only that one delivers results."""

    command: str
    resume_command: str
    observe: Callable[[], World]
    require_lock: Callable[[], object]
    is_stopped: Callable[[], bool] = bool


@dataclass
class DriverResults:
    """Collects the results of former leaders' drivers, and delivers them to the present leader.

    :param accepted: the accepted losses. ``results:NAME`` gives up the results on that machine.
    :ivar notes: for the run's report.
    :ivar unread: the errors of the last attempts to read each spool, if those have failed.
    """

    drivers: Drivers
    operations: Operations
    mover: Mover
    note: Note[tuple[KeptDrivers, ...]]
    clock: Clock
    reporter: Reporter
    deadline_factor: float
    accepted: Collection[str]
    find_run: Callable[[], Run | None]
    notes: list[str] = field(default_factory=list, init=False)
    unread: dict[str, list[OnebatonError]] = field(default_factory=dict, init=False)
    _undelivered: dict[str, list[OnebatonError]] = field(default_factory=dict, init=False)

    def list_kept(self) -> tuple[KeptDrivers, ...]:
        return self.note.load() or ()

    def without_kept(self, operations: Sequence[Operation]) -> list[Operation]:
        records = self.list_kept()
        return [op for op in operations if not any(kept.may_have(op) for kept in records)]

    def keep(self, leader: Member) -> None:
        """Record the leader's drivers as kept, then make them outlive its ``oned``.

        The record comes first, because no driver may run that the recovery does not know of.
        """
        command = run.command if (run := self.find_run()) else ""
        kept = KeptDrivers(token_hex(4), leader.host, leader.version or "", command)
        self.note.save((*self.list_kept(), kept))
        self.drivers.keep(leader.host, kept.id)

    def deliver(self, world: World) -> bool:
        """Deliver what is ready; returns whether anything was. A failure is only a warning."""
        leader, count = world.leader, len(self.notes)
        if (
            (run := self.find_run()) is None
            or leader is None
            or leader.facts is None
            or world.cutting
        ):
            return False
        for kept in self.list_kept():
            run.require_lock()
            if (spool := self._read(kept, world)) is None:
                continue
            try:
                require_sound_leader(world, run.resume_command)
                self._pass_on(kept, spool, leader)
                self._undelivered.pop(kept.id, None)
            except OnebatonError as error:
                self._undelivered.setdefault(kept.id, []).append(error)
                self.reporter.warn(f"results of {kept.host.name} are waiting: {error.message}")
        return len(self.notes) > count

    def _read(self, kept: KeptDrivers, world: World) -> Spool | None:
        is_destroyed = kept.host.identity and kept.host not in (node.host for node in world.nodes)
        if not is_destroyed and not self._is_silent(kept):
            try:
                spool = self.drivers.read(kept.host, kept.id)
            except OnebatonError as error:
                self.unread.setdefault(kept.id, []).append(error)
            else:
                self.unread.pop(kept.id, None)
                return spool
        if is_destroyed or is_accepted(f"results:{kept.host.name}", self.accepted):
            self._forget(kept)
        return None

    def _is_silent(self, kept: KeptDrivers) -> bool:
        return len(self.unread.get(kept.id, ())) >= ATTEMPTS

    def _pass_on(self, kept: KeptDrivers, spool: Spool, leader: Member) -> None:
        if spool.is_armed:
            # The run that was about to change the leader has died.
            self.drivers.cancel(kept.host)
        if spool.stamps is None and spool.is_running:
            return
        tools = self.drivers, self.operations, self.mover, self.clock, self.reporter
        delivery = Delivery(*tools, self.deadline_factor, leader, kept, spool)
        after = delivery.run()
        self._report(delivery.notes.values())
        if after != kept:
            self._record(kept, after)
        if delivery.problem is not None:
            raise delivery.problem
        if not spool.is_running and len(after.settled) >= len(spool.results):
            self._close(after)

    def _close(self, kept: KeptDrivers) -> None:
        if kept.pending:
            # One result can end the operations of two objects, one after the other.
            self.clock.sleep(2 * POLL_S * self.deadline_factor)
        if not kept.has_leftovers:
            self.drivers.remove(kept.host, kept.id)
        self._forget(kept)

    def _report(self, notes: Collection[str]) -> None:
        self.notes += notes
        for text in notes:
            self.reporter.note(text)

    def forget_if_unreachable(self, kept: KeptDrivers) -> None:
        """Forget the record if its machine has repeatedly failed to answer.

        Call this only if no VM and no image depends on that machine's results any longer.
        """
        if self._is_silent(kept):
            self._forget(kept)

    def _forget(self, kept: KeptDrivers) -> None:
        """Delete the record of a spool, and report the marketplace apps that got no result.

        Other operations without a result are left to the recovery, which does not handle apps.
        """
        apps = (stamp for stamp in kept.pending or () if stamp.kind == "app")
        self._report([f"not delivered: {app}: it has no result. Import it again" for app in apps])
        self._record(kept, None)

    def _record(self, kept: KeptDrivers, after: KeptDrivers | None) -> None:
        rest = (after if one.id == kept.id else one for one in self.list_kept())
        if records := tuple(filter(None, rest)):
            self.note.save(records)
        else:
            self.note.forget()

    def finish(
        self, world: World | None = None, hosts: Collection[SshTarget] | None = None
    ) -> bool:
        """Deliver until the drivers of these machines, or of all that answer, have finished.

        :returns: whether that has taken any time.
        :raises StillRunningError: after :data:`WAIT_S`.
        """
        began = observed_at = self.clock.monotonic()
        has_waited = is_announced = False
        while (run := self.find_run()) is not None and self._list_awaited(hosts):
            now = self.clock.monotonic()
            if world is None or self._undelivered or now - observed_at > OBSERVE_S:
                world, observed_at = run.observe(), now
            has_waited |= self.deliver(world)
            if not (awaited := self._list_awaited(hosts)):
                break
            running = name_some([r.subject for k in awaited for r in _list_rows(k, None)], NAMED)
            self._require_time(run, awaited, running, now - began)
            text = f"waiting up to {WAIT_S:g} s for the former leader's drivers: {running}"
            if not is_announced and any(kept.pending for kept in awaited):
                self.reporter.note(text)
                is_announced = True
            self.reporter.progress(text)
            self.clock.sleep(POLL_S)
            has_waited = True
        return has_waited

    def _list_awaited(self, hosts: Collection[SshTarget] | None) -> list[KeptDrivers]:
        found = (kept for kept in self.list_kept() if hosts is None or kept.host in hosts)
        return [kept for kept in found if not self._is_silent(kept)]

    def _require_time(
        self, run: Run, awaited: Sequence[KeptDrivers], running: str, waited_s: float
    ) -> None:
        for kept in awaited:
            if len(errors := self._undelivered.get(kept.id, [])) >= ATTEMPTS:
                raise errors[-1]
        if run.is_stopped() or waited_s >= WAIT_S:
            names = ", ".join(dict.fromkeys(kept.host.name for kept in awaited))
            raise (InterruptedRunError if run.is_stopped() else StillRunningError)(
                f"the drivers on {names} have not finished: {running}",
                details=[
                    "the zone is running",
                    "these operations end only when onebaton runs again",
                ],
                resolution=f"Leave {names} running; `onebaton status` shows the progress. To "
                f"deliver the results: {run.resume_command}",
            )

    def clear_for_removal(self, nodes: Sequence[Node]) -> None:
        """Wait for the drivers on these nodes, and refuse the nodes' removal if any may still run.

        Drivers without a record count too. A node whose results were given up is not checked.
        """
        nodes = [n for n in nodes if not is_accepted(f"results:{n.host.name}", self.accepted)]
        hosts = [node.host for node in nodes if node.state is NodeState.RUNNING]
        self.finish(hosts=hosts)
        for kept in self.list_kept():
            if any(n.host == kept.host and n.state is not NodeState.VANISHED for n in nodes):
                self._require_dispensable(kept, is_running=kept.host in hosts)
        for host, spools in on_each(hosts, self.drivers.list_running).items():
            if isinstance(spools, UnavailableError):
                continue  # a lost machine is judged by the record, which precedes every spooler
            if isinstance(spools, OnebatonError):
                raise _refuse_unread(host, f"may run a former leader's drivers: {spools.message}")
            if spools:
                raise RefusedError(
                    f"{host.name} is not destroyed: a former leader's drivers still work there",
                    resolution=f"Wait until its unit onebaton-drivers-{spools[0]} has ended, then "
                    "run the same command again.",
                )

    def _require_dispensable(self, kept: KeptDrivers, *, is_running: bool) -> None:
        """Refuse unless the leader shows that no operation depends on this unread machine.

        Until its result is delivered, the database does not place a disk on that machine.
        """
        if (run := self.find_run()) is None or (leader := run.observe().leader) is None:
            raise _refuse_unread(kept.host, "no leader tells which operations it has kept")
        own = [*filter(kept.may_have, self.operations.list_running(leader))]
        if vms := [op for op in own if isinstance(op, VmOperation) and op.moves_to_front_end]:
            raise _refuse_unread(kept.host, f"may have the only copy of {name_some(vms)}")
        if own and is_running:
            raise _refuse_unread(kept.host, f"its drivers may still work on {name_some(own)}")

    def describe(self) -> Iterator[OperationRow]:
        """List the operations that are left, as the machines show them now. Read-only."""
        for kept in self.list_kept():
            spool = None
            with contextlib.suppress(OnebatonError):
                spool = self.drivers.read(kept.host, kept.id)
            yield from _list_rows(kept, spool)


def _refuse_unread(host: SshTarget, risk: str) -> RefusedError:
    losses = [f"results:{host.name}"]
    return RefusedError(
        f"{host.name} cannot be read, and {risk}",
        resolution=f"Start or repair {host.name}, and run `onebaton recover`. To destroy it all "
        f"the same, add: {offer_losses(losses)}",
        losses=losses,
    )


def _list_rows(kept: KeptDrivers, spool: Spool | None) -> Iterator[OperationRow]:
    found = spool or Spool()
    stamps = kept.list_pending(found)
    answered = {result.subject for result in found.results if result.number not in kept.settled}
    other = "unknown" if spool is None else "running" if spool.is_running else "interrupted"
    for stamp in stamps:
        state = "undelivered" if stamp.subject in answered else other
        yield OperationRow(str(stamp), kept.host.name, state)
    if not stamps and other != "interrupted":
        yield OperationRow("a driver's action or a hook", kept.host.name, other)
