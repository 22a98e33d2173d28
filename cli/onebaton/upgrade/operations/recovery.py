"""Ends the operations that a former leader left: observe, decide, act, and observe again.

Nothing is done twice, because an operation is stranded only as long as the cloud shows it so: each
verdict ends with a call that changes its state, or with a :class:`Once`. The record holds what the
cloud does not show: the report, and requests that have yet to be repeated.
"""

import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace

from onebaton.core.concurrency.parallel import map_limited
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import (
    DeadlineError,
    InterruptedRunError,
    StepFailedError,
    UnavailableError,
    ZoneRefusal,
)
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.world import World
from onebaton.core.state.store import Note
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.upgrade.operations import rules
from onebaton.upgrade.operations.actions import (
    BY_HAND,
    Action,
    Call,
    Verdict,
    Wait,
    show_error,
    undecided,
)
from onebaton.upgrade.operations.handover.driver_results import DriverResults
from onebaton.upgrade.operations.model import (
    BOOTED,
    Operation,
    Origin,
    ServiceOperation,
    VmOperation,
)
from onebaton.upgrade.operations.ports import Operations
from onebaton.upgrade.operations.record import Decision, RecoveryRecord
from onebaton.upgrade.operations.vm_rules import RULES
from onebaton.upgrade.rollout.steps.step import StepContext, leader_of, require_leads

#: How long the drivers of a former leader are waited for.
TIMEOUT_S = 600.0
POLL_S = 3.0
#: How long the results of repetitions are waited for.
REPETITION_S = 300.0
#: How long ``oned`` may take to apply a result.
CONCLUDE_S = 30.0
#: A request that a killed run has not repeated within this time is no longer repeated.
FOLLOW_UP_S = 3600.0
#: How often a failed inspection or action is tried.
ATTEMPTS = 3
#: Operations at a time: sshd allows ten sessions in a connection.
AT_ONCE = 6
#: The states from which a request can be repeated.
_AT_REST = ("RUNNING", "POWEROFF", "BOOT_UNDEPLOY_FAILURE")
_FAULTS = (StepFailedError, ZoneRefusal, UnavailableError, DeadlineError)


class StrandedError(StepFailedError):
    """The zone serves, and some operations need their operator."""

    def __init__(self, left: Sequence[Decision], retry_command: str) -> None:
        count = plural(len(left), "interrupted operation needs", "interrupted operations need")
        super().__init__(
            f"{count} a decision: {name_some([decision.subject for decision in left], 3)}",
            details=[*map(str, left)],
            resolution="The zone is running. "
            f"Follow each remedy on the leader, then: {retry_command}",
        )


def _require_running(is_stopped: Callable[[], bool]) -> None:
    if is_stopped():
        raise InterruptedRunError(
            "stopped while interrupted operations were recovered",
            resolution="To resume: onebaton recover",
        )


class Recovery:
    """One recovery under one leader.

    :ivar left: stranded operations of other origins than those asked for, which were not touched.
    """

    def __init__(
        self,
        operations: Operations,
        driver_results: DriverResults,
        ctx: StepContext,
        note: Note[RecoveryRecord],
        world: World,
    ) -> None:
        self._operations, self._ctx, self._note, self._world = operations, ctx, note, world
        self._leader, self._began = leader_of(world), ctx.clock.monotonic()
        self._driver_results = driver_results
        record = note.load() or RecoveryRecord()
        self._is_stale = record.is_stale
        # What was undecided is looked at again.
        self._decisions = {d.key: d for d in record.decisions if d.outcome != "undecided"}
        #: How each attempt at an operation has ended, by its key.
        self._attempts: dict[str, list[str]] = {}
        self._lock = threading.Lock()
        self.left: list[Operation] = []

    def run(
        self, origins: Collection[Origin], is_stopped: Callable[[], bool] = bool
    ) -> list[Decision]:
        """Returns all decisions since the last report."""
        ctx = self._ctx
        while True:
            found = self._survey()
            free = self._without_kept(found)
            self.left = [op for op in free if op.origin not in origins]
            stranded = [op for op in free if op.origin in origins and self._is_open(op)]
            pending = [d for d in self._decisions.values() if d.follow_up is not None]
            if not stranded and not pending:
                self._watch_repetitions(is_stopped)
                return self._finish(found)
            _require_running(is_stopped)
            ctx.require_lock()
            keys = {operation.key for operation in stranded}
            for decision in pending:
                if decision.key not in keys:
                    self._follow_up(decision)
            if waits := [*filter(None, map_limited(self._handle, stranded, at_once=AT_ONCE))]:
                ctx.reporter.progress(f"recovering {name_some(waits, 2)}", self._waited_s)
            ctx.clock.sleep(POLL_S if waits else POLL_S / 10)

    def _without_kept(self, found: Sequence[Operation]) -> list[Operation]:
        """Leave out the operations for which a former leader's driver may yet answer."""
        free = former = [op for op in found if op.origin is not Origin.CURRENT]
        for kept in self._driver_results.list_kept():
            own = [op for op in former if kept.may_have(op)]
            free = [op for op in free if op not in own]
            if not own:
                self._driver_results.forget_if_unreachable(kept)
            elif errors := self._driver_results.unread.get(kept.id):
                name = kept.host.name
                verdict = undecided(
                    f"its driver may still run on {name} ({errors[-1].message})",
                    f"start {name} and run `onebaton recover`. If that machine is switched off for "
                    f"good, add {offer_losses([f'results:{name}'])}",
                )
                for operation in filter(self._is_open, own):
                    self._carry_out(operation, verdict)
        return free

    def _watch_repetitions(self, is_stopped: Callable[[], bool]) -> None:
        until_s = self._waited_s + REPETITION_S * self._ctx.deadline_factor
        while running := [
            decision.subject
            for decision in [*self._decisions.values()]
            if not self._record_result(decision, is_late=self._waited_s >= until_s)
        ]:
            _require_running(is_stopped)
            self._ctx.reporter.progress(f"waiting for the repetition of {name_some(running, 2)}")
            self._ctx.clock.sleep(POLL_S)

    def _record_result(self, decision: Decision, *, is_late: bool) -> bool:
        """Returns ``False`` while a repetition is to be waited for."""
        if decision.outcome != "repeated" or decision.error_digest is None:
            return True
        vm = self._operations.read_vm(self._leader, decision.id)
        see = f"see `onevm show {vm.id}`"
        if vm.state.endswith("_FAILURE") or vm.error_digest not in (0, decision.error_digest):
            reason = f"its repetition failed, and it is {vm.state}: {see}"
            decision = replace(decision, outcome="failed", reason=reason)
            self._ctx.reporter.warn(decision.note)
        # A repeated request adds one history record. More are from later requests.
        elif vm.state in RULES and vm.serial <= decision.serial + 1:
            if not is_late:
                return False
            reason = f"{decision.reason}. The repetition has not ended yet: {see}"
            decision = replace(decision, reason=reason)
        self._save(replace(decision, error_digest=None))
        return True

    def _finish(self, found: Sequence[Operation]) -> list[Decision]:
        """Without stranded operations, nothing is left that a stale database could misjudge."""
        decisions = tuple(self._decisions.values())
        if self._is_stale and all(operation.origin is Origin.CURRENT for operation in found):
            self._note.save(RecoveryRecord(decisions))
        return [*decisions]

    @property
    def _waited_s(self) -> float:
        return self._ctx.clock.monotonic() - self._began

    def _survey(self) -> Sequence[Operation]:
        """Origins are relative to a term, so nothing is done after another election."""
        found, then = self._operations.survey(self._leader), self._leader.raft
        now = require_leads(self._ctx, self._leader.server)
        if then is not None and now.term != then.term:
            raise UnavailableError(
                "an election took place while interrupted operations were recovered",
                resolution="Run the same command again, or `onebaton recover`.",
            )
        return found

    def _is_open(self, operation: Operation) -> bool:
        decision = self._decisions.get(operation.key)
        return decision is None or decision.outcome != "undecided"

    def _handle(self, operation: Operation) -> str:
        """Take an operation one step further; returns what it waits for."""
        attempts = self._attempts.setdefault(operation.key, [])
        if len(attempts) >= ATTEMPTS:
            self._carry_out(operation, rules.leave(operation, attempts[-1]))
            return ""
        try:
            answer = self._decide(operation)
            if isinstance(answer, Wait) and self._waited_s < TIMEOUT_S * self._ctx.deadline_factor:
                self._perform(operation, answer.actions)
                return f"{operation}: {answer.reason}"
            if isinstance(answer, Wait):
                answer = rules.leave(operation, answer.reason)
            if not self._has_moved_on(operation):
                self._carry_out(operation, answer)
        except _FAULTS as error:
            attempts.append(error.summary)
            return f"{operation}: {error.message}"
        attempts.append("it stays in this state")
        return ""

    def _decide(self, operation: Operation) -> Verdict | Wait:
        places = rules.list_places(operation)
        found = {p: self._operations.inspect(self._world, operation, p) for p in places}
        now = self._ctx.clock.now()
        answer = rules.decide(operation, found, waited_s=self._waited_s, now=now)
        if self._is_stale and isinstance(answer, Verdict) and rules.trusts_database(answer):
            doubt = "after a rollback or a restore, the request may have been served already"
            return undecided(f"{answer.reason}, and {doubt}", BY_HAND)
        return answer

    def _has_moved_on(self, operation: Operation) -> bool:
        """The monitoring ends a start or a shutdown too, and an operator may have."""
        if isinstance(operation, ServiceOperation):
            return self._operations.has_changed(self._leader, operation)
        if not isinstance(operation, VmOperation) or operation.state == BOOTED:
            return False
        return self._operations.read_vm(self._leader, operation.id).key != operation.key

    def _carry_out(self, operation: Operation, verdict: Verdict) -> None:
        decision = Decision(
            *(operation.key, operation.id, operation.serial, str(operation), self._ctx.clock.now()),
            *(verdict.outcome, verdict.reason, verdict.command, verdict.follow_up),
        )
        if verdict.outcome == "repeated" and isinstance(operation, VmOperation):
            decision = replace(decision, error_digest=operation.error_digest)
        self._save(decision)
        self._perform(operation, verdict.actions)
        if decision.outcome != "undecided":  # StrandedError lists the undecided
            self._ctx.reporter.note(decision.note)
        if decision.follow_up is not None:
            self._follow_up(decision)

    def _perform(self, operation: Operation, actions: Iterable[Action]) -> None:
        for action in actions:
            if isinstance(action, Call) and action.method == "vm.recover":
                self._conclude(operation, action)
            else:
                self._operations.perform(self._leader, operation, action)

    def _conclude(self, operation: Operation, result: Action) -> None:
        """``oned`` applies a result to whatever state the VM has, a moment after the call."""
        if self._has_moved_on(operation):
            return
        self._operations.perform(self._leader, operation, result)
        self._ctx.wait_for(
            f"{operation} to leave that state",
            lambda: True if self._has_moved_on(operation) else Pending("not yet"),
            timeout_s=CONCLUDE_S * self._ctx.deadline_factor,
            interval_s=0.1,
        )

    def _follow_up(self, decision: Decision) -> None:
        """Repeat a request, unless it was repeated, or the VM's user has asked for another."""
        vm, request = self._operations.read_vm(self._leader, decision.id), decision.follow_up
        now, refusal = self._ctx.clock.now(), "the VM has been used since, or an hour has passed"
        is_unchanged = vm.state in _AT_REST and vm.serial == decision.serial
        # The VM's mode may have changed, or an earlier release may have recorded the request.
        if request is not None and "backup" in request.method and vm.is_incremental:
            refusal = f"its next backup needs `onevm backup --reset -d DATASTORE {vm.id}`"
        elif request is not None and is_unchanged and now < decision.at + FOLLOW_UP_S:
            self._save(replace(decision, is_sending=True))
            try:
                self._operations.perform(self._leader, vm, request)
                refusal = ""
            except ZoneRefusal as error:
                refusal = error.message
        if refusal and not decision.is_sending:
            self._operations.perform(self._leader, vm, show_error("vm", vm.id, "a request", now))
            decision = replace(decision, outcome="failed", reason=f"it was not repeated: {refusal}")
        self._save(replace(decision, follow_up=None, is_sending=False))

    def _save(self, decision: Decision) -> None:
        with self._lock:
            self._decisions[decision.key] = decision
            self._note.save(RecoveryRecord((*self._decisions.values(),), self._is_stale))
