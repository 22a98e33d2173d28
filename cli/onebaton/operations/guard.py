"""Before a leader change: waits for the operations whose recovery is not proven safe."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from onebaton.errors import OnebatonError
from onebaton.lists import name_some
from onebaton.model.world import Member, World
from onebaton.operations.model import Operation, Origin
from onebaton.operations.ports import Operations
from onebaton.operations.rules import Cost, cost_of
from onebaton.ports import Clock, Reporter
from onebaton.rollout.steps.quiet import OperationGuard, PostponedError

#: How long they are waited for right before the downtime. A cut's last batch grows meanwhile.
LAST_WAIT_S = 15.0
#: After this time the leader ends a pause by itself, in case this run has died.
PAUSE_LIMIT_S = 90.0
#: After this time, harmless operations that began meanwhile are no longer waited for.
BUSY_S = 300.0
POLL_S = 0.25
NAMED = 5


@dataclass
class DowntimeGuard(OperationGuard):
    """The guard of one run.

    A cloud that is never idle must be able to change its leader too. So of the operations that
    begin after the first look, only those that can do harm are waited for without a limit.
    """

    operations: Operations
    clock: Clock
    reporter: Reporter
    deadline_factor: float
    #: The origin of each operation at the first look, by its key.
    _first: dict[str, Origin] | None = field(default=None, init=False)
    _first_at: float = field(default=0.0, init=False)
    #: The leader did not tell at the last look what is running.
    is_blind: bool = field(default=False, init=False)

    def describe_awaited(self, world: World) -> str:
        leader = world.leader
        costs = (Cost.HARM, Cost.REPAIR, Cost.FAILURE)
        return self._describe(leader, *costs) if leader is not None else ""

    def _describe(self, leader: Member, *costs: Cost) -> str:
        try:
            running = [op for op in self.operations.list_running(leader) if cost_of(op) in costs]
            if self._first is None:
                found = self.operations.survey(leader) if running else ()
                self._first = {operation.key: operation.origin for operation in found}
                self._first_at = self.clock.monotonic()
        except OnebatonError as error:
            self.is_blind = True
            return f"not known ({error.message})"
        self.is_blind = False
        return name_some([*filter(self._is_awaited, running)], NAMED)

    def _is_awaited(self, operation: Operation) -> bool:
        if (origin := (self._first or {}).get(operation.key)) is not None:
            # A stranded one never ends by itself.
            return origin not in (Origin.FORMER, Origin.OLD)
        cost, waited_s = cost_of(operation), self.clock.monotonic() - self._first_at
        return cost is Cost.HARM or (cost is Cost.REPAIR and waited_s < BUSY_S)

    @contextlib.contextmanager
    def quiesce(self, world: World) -> Iterator[Callable[[], bool]]:
        if (leader := world.leader) is None:
            yield lambda: False
            return
        until: float | None = None

        def look() -> bool:
            nonlocal until
            until = until or self.clock.monotonic() + LAST_WAIT_S * self.deadline_factor
            return self._wait(leader, until)

        try:
            self._pause(leader)
            look()
            yield look
        finally:
            # Otherwise its timer does that.
            with contextlib.suppress(OnebatonError):
                self.operations.resume(leader)

    def _pause(self, leader: Member) -> None:
        """A broken leader has to be replaceable, if its operator decides so."""
        try:
            self.operations.pause(leader, limit_s=PAUSE_LIMIT_S * self.deadline_factor)
        except OnebatonError as error:
            if not self.may_interrupt:
                raise
            self.reporter.warn(f"the scheduler and OneFlow were not paused: {error.message}")

    def _wait(self, leader: Member, until: float) -> bool:
        has_waited = False
        while running := self._describe(leader, Cost.HARM, Cost.REPAIR):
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
