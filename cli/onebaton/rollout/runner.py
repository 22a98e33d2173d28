"""The runner: observe, plan, take one step, observe again.

Each new plan must be the rest of the previous one; otherwise the zone was changed meanwhile, and
the run stops. A step that loses a connection is repeated. The first ^C stops a run after the
current step, the second one at once.
"""

import contextlib
import itertools
import signal
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from types import FrameType
from typing import Literal

from onebaton.errors import (
    DeadlineError,
    InterruptedRunError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.model import World
from onebaton.ports import Clock, Reporter
from onebaton.rollout.plan import Plan
from onebaton.rollout.steps.proof import wait_for_slow_followers
from onebaton.rollout.steps.provision import Provision
from onebaton.rollout.steps.step import Step, StepContext, is_needed
from onebaton.state.journal import Journal
from onebaton.views import Ending, GapRow, ReportView, SampleRow, StageRow, StepRow

#: How long a database comparison stays valid.
COMPARED_S = 3600.0
#: If the comparison took longer than this, the zone is observed again.
FRESH_S = 2.0
#: Limit between two steps, if followers lag each time.
MAX_OBSERVATIONS = 5
#: How often a step, or its verification, is repeated after a connection has failed.
MAX_REPEATS = 3


class UnexaminedError(RefusedError):
    """A node that the run needs is running, and does not answer."""


@contextlib.contextmanager
def stop_on_signals(reporter: Reporter) -> Iterator[threading.Event]:
    """Yield an event that the first SIGINT or SIGTERM sets; a second raises KeyboardInterrupt."""
    request = threading.Event()

    def handle(_number: int, _frame: FrameType | None) -> None:
        if request.is_set():
            raise KeyboardInterrupt
        request.set()
        # In a thread of its own: the signal may have interrupted this thread while it held the
        # reporter's lock, and waiting for that lock here would be a deadlock.
        text = "stopping after this step (^C again stops at once)"
        threading.Thread(target=reporter.warn, args=(text,), daemon=True).start()

    if threading.current_thread() is not threading.main_thread():
        yield request
        return
    before = {sign: signal.signal(sign, handle) for sign in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield request
    finally:
        for sign, handler in before.items():
            signal.signal(sign, handler)


Outcome = Literal["done", "skipped", "failed", "interrupted"]


class Clearance(Enum):
    """Whether the next step may run; ``OBSERVE_AGAIN`` if the world may have changed."""

    GO = "go"
    OBSERVE_AGAIN = "observe again"
    STOP = "stop"


@dataclass(frozen=True, slots=True)
class Runner:
    """Executes a plan.

    :param reporter: for the run's own messages; steps use that of ``ctx``.
    :param stop: set once the operator, or a cancelled pipeline, asked the run to stop.
    """

    ctx: StepContext
    reporter: Reporter
    observe: Callable[[], World]
    decide: Callable[[World], Plan]
    journal: Journal
    stop: threading.Event
    resume_command: str
    recorder: "RunRecorder"

    def run(
        self,
        *,
        seen: Callable[[World], None] = lambda _world: None,
        before: Callable[[Step], None] = lambda _step: None,
        reached: Callable[[World, Plan], Clearance] = lambda _world, _plan: Clearance.GO,
    ) -> None:
        """Take steps until nothing is left to do.

        :param reached: decides before each step, and when nothing is left, whether to continue.
        :raises RefusedError: if the world changed, or a step is blocked.
        :raises InterruptedRunError: if the operator asked to stop.
        """
        self.journal.write("begun", text=self.resume_command)
        previous: Plan | None = None
        compared, compared_at = "", 0.0
        taken, has_failed = 0, False
        failure: OnebatonError | None = None
        repeats = Counter[str]()
        while True:
            world, plan = self._plan_rest(previous if failure is None else None, seen)
            if failure is not None and not plan.is_urgent:
                raise failure
            if plan.steps and self.stop.is_set():
                coming = plan.steps[0]
                self.journal.write("interrupted", step=coming.id)
                raise InterruptedRunError(
                    f"stopped before the next step ({coming}); every step before it is complete",
                    resolution=f"To resume: {self.resume_command}",
                )
            with self._journalled("stopped between two steps; every step before is complete"):
                age_s = self.ctx.clock.monotonic() - compared_at
                if plan.steps and (plan.steps[0].id != compared or age_s > COMPARED_S):
                    begin = self.ctx.clock.monotonic()
                    plan.steps[0].compare(self.ctx, world)
                    compared, compared_at = plan.steps[0].id, self.ctx.clock.monotonic()
                    if compared_at - begin > FRESH_S:
                        continue
                clearance = Clearance.GO if plan.is_urgent else reached(world, plan)
            if clearance is Clearance.OBSERVE_AGAIN:
                continue
            if clearance is Clearance.STOP:
                self.journal.write("stopped", step=plan.steps[0].id if plan.steps else "")
                return
            if not plan.steps:
                self.journal.write("finished")
                return
            step = plan.steps[0]
            before(step)
            taken += 1
            try:
                self._take(step, world, f"[{taken}/{taken - 1 + len(plan)}]")
            except (StepFailedError, RefusedError, UnavailableError, DeadlineError) as error:
                if step.is_urgent or not self._is_zone_down(plan):
                    repeats[step.id] += 1
                    if repeats[step.id] > MAX_REPEATS or not self._may_repeat(plan, error, seen):
                        raise
                    self.reporter.warn(f"{error.message}; the step is repeated")
                    # The whole plan is left, as if another step had come before it.
                    previous, taken = Plan((plan.transitions[0], *plan.transitions)), taken - 1
                    continue
                self.reporter.warn(f"{error.message}; the zone accepts no writes: recovering it")
                # A server that fails each time must not cause one outage after another.
                failure = error if has_failed else None
                has_failed = True
            previous = plan

    def _plan_rest(
        self, previous: Plan | None, seen: Callable[[World], None]
    ) -> tuple[World, Plan]:
        """Observe, and plan what is left of ``previous``; slow followers are waited for."""
        for attempt in itertools.count(1):
            world = self.observe()
            seen(world)
            try:
                plan = self.decide(world)
                if previous is not None and not plan.rest_of(previous):
                    raise self._changed(previous, plan, world)
                break
            except RefusedError:
                may_wait = previous is not None and attempt < MAX_OBSERVATIONS
                if not (may_wait and wait_for_slow_followers(self.ctx, world)):
                    raise
        return world, plan

    def _is_zone_down(self, failed: Plan) -> bool:
        """Whether a failed step has left a zone without redundancy in need of an urgent step."""
        if failed.transitions[0].before.tolerance > 0:
            return False
        with contextlib.suppress(OnebatonError):
            return self.decide(self.observe()).is_urgent
        return False

    def _may_repeat(
        self, failed: Plan, error: OnebatonError, seen: Callable[[World], None]
    ) -> bool:
        """Whether a step only lost a connection, and a new observation leads to the same plan.

        A step that the zone shows as done is never passed over: it was not verified.
        """
        if not isinstance(error, UnavailableError) or failed.steps[0].restarts_zone:
            return False
        with contextlib.suppress(OnebatonError):
            return not self.stop.is_set() and self._plan_rest(None, seen)[1].steps == failed.steps
        return False

    def _verify(self, step: Step, world: World) -> str | None:
        """Verify a step; again after a lost connection, as long as the zone serves."""
        for _ in range(MAX_REPEATS):
            try:
                return step.verify(self.ctx, world)
            except UnavailableError as error:
                now = self.observe()
                if now.leader is None or not now.quorum.holds:
                    raise
                self.reporter.warn(f"{error.message}; the step is verified again")
                self.ctx.require_lock()
        return step.verify(self.ctx, world)

    def _take(self, step: Step, world: World, position: str) -> None:
        ctx = self.ctx
        started_at, begin = ctx.clock.now(), ctx.clock.monotonic()
        self.reporter.note(f"{position} {step}")
        outcome: Outcome = "failed"
        proved: str | None = None
        try:
            stopped = f"stopped in the middle of a step, which can be repeated: {step}"
            with self._journalled(stopped, step.id):
                is_left = is_needed(step, ctx, world, again=self.resume_command)
                if is_left:
                    self.journal.write("started", step=step.id, text=str(step))
                    step.apply(ctx, world)
                proved = self._verify(step, world)
            outcome = "done" if is_left else "skipped"
        except InterruptedRunError:
            outcome = "interrupted"
            raise
        finally:
            seconds = ctx.clock.monotonic() - begin
            row = StepRow(step.id, str(step), started_at, seconds, outcome, proved or "")
            self.recorder.steps.append(row)
        self.journal.write("done", step=step.id, text=str(step))
        self.reporter.note(f"{position} {outcome} in {seconds:.1f} s")

    @contextlib.contextmanager
    def _journalled(self, stopped: str, step_id: str = "") -> Iterator[None]:
        """Write errors to the journal; ``stopped`` is the message if the operator interrupts."""
        try:
            yield
        except OnebatonError as error:
            self.journal.write("failed", step=step_id, text=error.message)
            raise
        except KeyboardInterrupt:
            self.journal.write("interrupted", step=step_id)
            raise InterruptedRunError(
                stopped, resolution=f"To resume: {self.resume_command}"
            ) from None

    def _changed(self, previous: Plan, plan: Plan, world: World) -> RefusedError:
        expected, needed = (
            "; ".join(map(str, steps)) or "nothing" for steps in (previous.steps[1:], plan.steps)
        )
        problems = (f"{m.server.name}: {m.problem}" for m in world.members if m.problem)
        unseen = [f"{name}: {reason}" for name, reason in world.unseen.items()]
        # A running node that cannot be examined is planned as if it were missing.
        missing = {n.name for step in plan.steps if isinstance(step, Provision) for n in step.nodes}
        if silent := sorted(missing & world.unseen.keys()):
            return UnexaminedError(
                f"the platform runs {', '.join(silent)}, which cannot be examined; nothing more "
                "was done",
                details=unseen,
                resolution="Restore ssh access; on a slow site, raise timeout_factor. To resume: "
                f"{self.resume_command}",
            )
        return RefusedError(
            "the zone is not as the last step should have left it; nothing more was done",
            details=[f"expected next: {expected}", f"needed now: {needed}", *problems, *unseen],
            resolution=(
                f"Check `onebaton status`. To plan again and resume: {self.resume_command}"
            ),
        )


class RunRecorder:
    """Records what happens in one run, for its report.

    :ivar steps: all steps that were taken, failed ones too.
    :ivar problem: why the run failed or was interrupted; otherwise empty.
    :ivar said: why it stopped between two stages, and the state of the zone then.
    :ivar go_on: the command to run next; empty if there is none.
    """

    def __init__(self, run: str, clock: Clock) -> None:
        self.run = run
        self.steps: list[StepRow] = []
        self.ending: Ending = "finished"
        self.problem: tuple[str, ...] = ()
        self.go_on = ""
        self.said: tuple[str, ...] = ()
        self.stages: list[StageRow] = []
        self._clock = clock
        self._began_at = clock.now()
        self._samples: list[SampleRow] = []

    def seen(self, world: World) -> None:
        now = self._clock.now()
        quorum, leader = world.quorum, world.leader
        sample = SampleRow(
            at=now,
            leader=leader.server.name if leader is not None else None,
            term=leader.raft.term if leader is not None and leader.raft else None,
            voters=quorum.voters,
            healthy=quorum.healthy,
            needed=quorum.needed,
            version=leader.version if leader is not None else None,
        )
        if not self._samples or replace(sample, at=self._samples[-1].at) != self._samples[-1]:
            self._samples.append(sample)

    def record_failure(self, error: BaseException, go_on: str) -> None:
        self.ending, self.problem, self.go_on = "interrupted", ("interrupted",), go_on
        if isinstance(error, OnebatonError):
            self.problem = (error.message, *error.details)
            if not isinstance(error, InterruptedRunError):
                self.ending = "failed"

    @property
    def is_worth_keeping(self) -> bool:
        return bool(self.steps or self.stages) or self.ending != "finished"

    def view(self, title: str, gaps: Sequence[GapRow], notes: Sequence[str]) -> ReportView:
        """Build the report; the run ends now."""
        return ReportView(
            title=title,
            steps=tuple(self.steps),
            gaps=tuple(gaps),
            notes=tuple(notes),
            run=self.run,
            ending=self.ending,
            began_at=self._began_at,
            ended_at=self._clock.now(),
            problem=self.problem,
            go_on=self.go_on,
            samples=tuple(self._samples),
            stages=tuple(self.stages),
        )
