"""Before a leader change: keeps the drivers, and waits for what they cannot hand over."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member, World
from onebaton.core.ports import Clock, Reporter
from onebaton.core.util.lists import name_some
from onebaton.upgrade.operations.handover import limits
from onebaton.upgrade.operations.handover.driver_results import DriverResults
from onebaton.upgrade.operations.handover.model import Examination
from onebaton.upgrade.operations.model import Origin
from onebaton.upgrade.operations.ports import Operations
from onebaton.upgrade.rollout.steps.quiet import OperationGuard, PostponedError

#: How long operations are waited for right before the downtime. A cut's last batch grows meanwhile.
LAST_WAIT_S = 15.0
#: After this time the leader ends a pause by itself, in case this run has died.
PAUSE_LIMIT_S = 90.0
POLL_S = 0.25
NAMED = 5


@dataclass
class DowntimeGuard(OperationGuard):
    """Protects the running operations during the leader changes of one run."""

    operations: Operations
    driver_results: DriverResults
    clock: Clock
    reporter: Reporter
    deadline_factor: float
    #: Whether the last attempt to ask the leader for its running operations failed.
    is_blind: bool = field(default=False, init=False)
    #: The keys of the operations that a former leader has left: they never end by themselves.
    _stranded: set[str] | None = field(default=None, init=False)
    _examined: dict[SshTarget, Examination] = field(default_factory=dict, init=False)
    #: The machine whose drivers are kept.
    _kept: SshTarget | None = field(default=None, init=False)
    #: Whether the drivers' results are held back from ``oned``.
    _is_held: bool = field(default=False, init=False)
    _has_seen_operations: bool = field(default=False, init=False)

    def deliver(self, world: World) -> None:
        self.driver_results.deliver(world)

    def describe_awaited(self, world: World, successor: str) -> str:
        if (leader := world.leader) is None:
            return ""
        try:
            text = self._describe(leader, successor)
        except OnebatonError as error:
            self.is_blind = self._has_seen_operations = True
            return f"not known ({error.message})"
        self.is_blind = False
        return text

    def _describe(self, leader: Member, successor: str) -> str:
        if not (running := self.operations.list_running(leader)):
            return ""
        self._has_seen_operations = True
        drivers, release = self._examine(leader), leader.version or ""
        awaited = [op for op in running if limits.must_wait(op, drivers, release, successor)]
        if awaited and self._stranded is None:
            found = self.operations.survey(leader)
            self._stranded = {op.key for op in found if op.origin in (Origin.FORMER, Origin.OLD)}
            reason = drivers.obstacle or f"see docs/failover.md for {release} to {successor}"
            self.reporter.note(f"{leader.host.name} cannot hand all operations over: {reason}")
        return name_some([op for op in awaited if op.key not in (self._stranded or ())], NAMED)

    def _examine(self, leader: Member) -> Examination:
        if leader.host not in self._examined:
            self._examined[leader.host] = self.driver_results.drivers.examine(leader.host)
        return self._examined[leader.host]

    @contextlib.contextmanager
    def quiesce(self, world: World, successor: str) -> Iterator[Callable[[], bool]]:
        if (leader := world.leader) is None:
            yield lambda: False
            return
        until: float | None = None

        def look() -> bool:
            nonlocal until
            until = until or self.clock.monotonic() + LAST_WAIT_S * self.deadline_factor
            has_waited = self._wait(world, successor, until)
            if self._kept is not None:
                self.driver_results.drivers.require_kept(self._kept)
            return has_waited

        # If the calls that undo the keeping and the pause fail, timers on the leader undo them.
        try:
            self._keep(leader)
            self._pause(leader)
            look()
            yield look
        except (OnebatonError, KeyboardInterrupt):
            with contextlib.suppress(OnebatonError):
                self.driver_results.drivers.cancel(leader.host)
            raise
        finally:
            with contextlib.suppress(OnebatonError):
                self.operations.resume(leader)

    def hold_results(self) -> bool:
        if self._kept is None or self._is_held or not self._has_seen_operations:
            return False
        self.driver_results.drivers.hold(self._kept)
        self._is_held = True
        return True

    def _keep(self, leader: Member) -> None:
        """Keep the drivers. If that is impossible, their operations are waited for instead."""
        self._kept, self._is_held, self._has_seen_operations = None, False, False
        try:
            if not self._examine(leader).obstacle:
                self.driver_results.keep(leader)
                self._kept = leader.host
        except OnebatonError as error:
            self._examined[leader.host] = Examination(error.message)
            self.reporter.warn(f"running operations are not handed over: {error.summary}")
        if self._kept is None:
            self._cancel_spooler(leader)

    def _cancel_spooler(self, leader: Member) -> None:
        """End the spooler that a failed start, or a killed run, may have left."""
        try:
            self.driver_results.drivers.cancel(leader.host)
        except OnebatonError as error:
            if not self.may_interrupt:
                raise RefusedError(
                    f"the state of the drivers on {leader.host.name} is not known",
                    details=[error.summary, "the leader has not changed"],
                    resolution="Run the same command again. In an emergency, to abort running "
                    "operations: onebaton switchover --interrupt-operations",
                ) from error
            self.reporter.warn(f"the state of the drivers is not known: {error.message}")

    def _pause(self, leader: Member) -> None:
        """Pause the leader's scheduler.

        If the operator allows interrupting operations, a failure is only a warning: a broken leader
        has to be replaceable.
        """
        try:
            self.operations.pause(leader, limit_s=PAUSE_LIMIT_S * self.deadline_factor)
        except OnebatonError as error:
            if not self.may_interrupt:
                raise
            self.reporter.warn(f"the scheduler was not paused: {error.message}")

    def _wait(self, world: World, successor: str, until: float) -> bool:
        has_waited = False
        while running := self.describe_awaited(world, successor):
            if self.clock.monotonic() < until:
                self.reporter.progress(f"waiting for running operations: {running}")
                self.clock.sleep(POLL_S)
                has_waited = True
            elif self.may_interrupt:
                self.reporter.warn(f"the leader change aborts running operations: {running}")
                break
            else:
                self.postponed_for = running
                raise PostponedError(f"the leader change would abort operations: {running}")
        return has_waited
