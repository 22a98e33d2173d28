"""Before a leader change: waits for the operations that could not be finished afterwards."""

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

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
POLL_S = 0.25
NAMED = 5


@dataclass
class DowntimeGuard(OperationGuard):
    """The guard of one run.

    An operation that could only be failed is waited for if it was running at the first look. Later
    ones are not, or a cloud that always has one could never be upgraded.
    """

    operations: Operations
    clock: Clock
    reporter: Reporter
    deadline_factor: float
    #: The origin of each operation at the first look, by its key.
    _first: dict[str, Origin] | None = field(default=None, init=False)

    def describe_awaited(self, world: World) -> str:
        leader = world.leader
        return self._describe(leader, Cost.REPAIR, Cost.FAILURE) if leader is not None else ""

    def _describe(self, leader: Member, *costs: Cost) -> str:
        try:
            running = [op for op in self.operations.list_running(leader) if cost_of(op) in costs]
            if self._first is None:
                found = self.operations.survey(leader) if running else ()
                self._first = {operation.key: operation.origin for operation in found}
        except OnebatonError as error:
            return f"not known ({error.message})"
        return name_some([*filter(partial(_is_awaited, self._first), running)], NAMED)

    @contextlib.contextmanager
    def quiesce(self, world: World) -> Iterator[Callable[[], None]]:
        if (leader := world.leader) is None:
            yield lambda: None
            return
        until: float | None = None

        def look() -> None:
            nonlocal until
            until = until or self.clock.monotonic() + LAST_WAIT_S * self.deadline_factor
            self._wait(leader, until)

        try:
            self.operations.pause(leader, limit_s=PAUSE_LIMIT_S * self.deadline_factor)
            look()
            yield look
        finally:
            # Otherwise its timer does that.
            with contextlib.suppress(OnebatonError):
                self.operations.resume(leader)

    def _wait(self, leader: Member, until: float) -> None:
        while running := self._describe(leader, Cost.REPAIR):
            if self.clock.monotonic() < until:
                self.reporter.progress(f"waiting for running operations: {running}")
                self.clock.sleep(POLL_S)
            elif self.may_interrupt:
                self.reporter.warn(f"the leader change aborts running operations: {running}")
                return
            else:
                self.postponed_for = running
                raise PostponedError(f"the leader change would abort operations: {running}")


def _is_awaited(first: dict[str, Origin], operation: Operation) -> bool:
    origin = first.get(operation.key)
    if origin in (Origin.FORMER, Origin.OLD):
        return False  # It is stranded, and never ends by itself.
    return origin is not None or cost_of(operation) is Cost.REPAIR
