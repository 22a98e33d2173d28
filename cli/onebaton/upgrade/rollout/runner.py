"""The runner: observe, plan, take one step, observe again.

Each new plan must be the rest of the previous one; otherwise the zone was changed meanwhile, and
the run stops. A step that loses a connection is repeated.
"""

import contextlib
import itertools
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal

from onebaton.core.errors import (
    DeadlineError,
    InterruptedRunError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.world import World
from onebaton.core.views import StepRow
from onebaton.upgrade.rollout.events import (
    Event,
    EventStream,
    Observed,
    Planned,
    RunChanged,
    StepBegun,
    StepEnded,
)
from onebaton.upgrade.rollout.interim import InterimStep, NextAction, take_interim_steps
from onebaton.upgrade.rollout.numbers import StepNumbers
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.proof import wait_for_slow_followers
from onebaton.upgrade.rollout.steps.provision import Provision
from onebaton.upgrade.rollout.steps.quiet import PostponedError
from onebaton.upgrade.rollout.steps.step import MAX_REPEATS, Step, StepContext, run_step

#: How long a database comparison stays valid.
COMPARED_S = 3600.0
#: If the comparison took longer than this, the zone is observed again.
FRESH_S = 2.0
#: How often the zone is observed between two steps at most, if followers lag each time.
MAX_OBSERVATIONS = 5


class UnexaminedError(RefusedError):
    """A node that the run needs is running, and does not answer."""


Outcome = Literal["done", "skipped", "failed", "interrupted"]


@dataclass(slots=True)
class _RunState:
    """What a run remembers from one step to the next."""

    #: The next plan has to be the rest of this one.
    previous: Plan | None = None
    taken: int = 0
    #: The id of the step whose databases were compared last, and when.
    compared: str = ""
    compared_at: float = 0.0
    #: How often each step has failed, by its id.
    failures: Counter[str] = field(default_factory=Counter)
    has_had_outage: bool = False
    #: The error that caused a second outage. The run ends with it once the zone serves again.
    fatal: OnebatonError | None = None

    def repeat_first_step(self, plan: Plan) -> None:
        self.previous = plan.with_first_step_left()
        self.taken -= 1


@dataclass(frozen=True, slots=True)
class Runner:
    """Executes a plan.

    :param stop: set once the operator, or a cancelled pipeline, asked the run to stop.
    :param numbers: the numbering of the whole plan, if the steps are a part of a larger one.
    """

    ctx: StepContext
    events: EventStream
    observe: Callable[[], World]
    decide: Callable[[World], Plan]
    stop: threading.Event
    resume_command: str
    numbers: StepNumbers | None = None

    def run(self, interim: Sequence[InterimStep] = ()) -> None:
        """Take steps until nothing is left to do.

        An urgent step waits for no interim step, and is taken even after a request to stop.

        :raises RefusedError: if the world changed, or a step is blocked.
        :raises InterruptedRunError: if the operator asked to stop.
        """
        self.events.emit(RunChanged("begun", text=self.resume_command))
        state = _RunState()
        while True:
            world, plan = self._plan_rest(state.previous if state.fatal is None else None)
            if state.fatal is not None and not plan.is_urgent:
                raise state.fatal
            if plan.steps and self.stop.is_set() and not plan.is_urgent:
                raise self._stop_before(plan.steps[0])
            with self._journalled("stopped between two steps; every step before is complete"):
                if plan.steps and self._compare(plan.steps[0], world, state) > FRESH_S:
                    continue
                action = take_interim_steps(() if plan.is_urgent else interim, world, plan)
            if action is NextAction.OBSERVE_AGAIN:
                continue
            if action is NextAction.STOP or not plan.steps:
                self._announce_end(plan, is_stopped=action is NextAction.STOP)
                return
            self._take_first_step(world, plan, state)

    def _compare(self, step: Step, world: World, state: _RunState) -> float:
        """Run the step's long checks, unless their result is still valid; return their seconds."""
        begin = self.ctx.clock.monotonic()
        if step.id == state.compared and begin - state.compared_at <= COMPARED_S:
            return 0.0
        step.compare(self.ctx, world)
        state.compared, state.compared_at = step.id, self.ctx.clock.monotonic()
        return state.compared_at - begin

    def _take_first_step(self, world: World, plan: Plan, state: _RunState) -> None:
        """Take the step, and record in ``state`` what the next plan has to be.

        A failure is raised, unless the zone has to be recovered first, or the step can be repeated.
        """
        step = plan.steps[0]
        state.taken += 1
        position = self._label(plan, state.taken)
        self.ctx.require_lock()
        self.events.emit(StepBegun(step, position))
        state.previous = plan
        try:
            self._take(step, world, position)
        except PostponedError as error:
            self.events.warn(f"{error.message}; the step is postponed")
            state.repeat_first_step(plan)
        except (StepFailedError, RefusedError, UnavailableError, DeadlineError) as error:
            if not step.is_urgent and self._is_zone_down(plan):
                self.events.warn(f"{error.message}; the zone accepts no writes: recovering it")
                # A server that fails each time must not cause one outage after another.
                state.fatal = error if state.has_had_outage else None
                state.has_had_outage = True
                return
            state.failures[step.id] += 1
            if state.failures[step.id] > MAX_REPEATS or not self._may_repeat(plan, error):
                raise
            self.events.warn(f"{error.message}; the step is repeated")
            state.repeat_first_step(plan)

    def _label(self, plan: Plan, taken: int) -> str:
        if self.numbers is not None:
            return self.numbers.label(plan.steps[0].id)
        return f"[{taken}/{taken - 1 + len(plan)}]"

    def _announce_end(self, plan: Plan, *, is_stopped: bool) -> None:
        next_id = plan.steps[0].id if plan.steps else ""
        self.events.emit(RunChanged("stopped" if is_stopped else "finished", next_id))

    def _stop_before(self, coming: Step) -> InterruptedRunError:
        self.events.emit(RunChanged("interrupted", coming.id))
        return InterruptedRunError(
            f"stopped before the next step ({coming}); every step before it is complete",
            resolution=f"To resume: {self.resume_command}",
        )

    def _require_no_stop(self) -> None:
        if self.stop.is_set():
            raise InterruptedRunError(
                "stopped before the failover; the same server leads",
                resolution=f"To resume: {self.resume_command}",
            )

    def _plan_rest(self, previous: Plan | None) -> tuple[World, Plan]:
        """Observe, and plan what is left of ``previous``; slow followers are waited for."""
        for attempt in itertools.count(1):
            world = self.observe()
            self.events.emit(Observed(world))
            try:
                plan = self.decide(world)
                self.events.emit(Planned(plan))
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

    def _may_repeat(self, failed: Plan, error: OnebatonError) -> bool:
        """Whether a step only lost a connection, and a new observation leads to the same plan.

        A step that the zone shows as done is never passed over: it was not verified.
        """
        if not isinstance(error, UnavailableError) or failed.steps[0].restarts_zone:
            return False
        with contextlib.suppress(OnebatonError):
            return not self.stop.is_set() and self._plan_rest(None)[1].steps == failed.steps
        return False

    def _may_verify_again(self, error: UnavailableError) -> bool:
        now = self.observe()
        if now.leader is None or not now.quorum.holds:
            return False
        self.events.warn(f"{error.message}; the step is verified again")
        self.ctx.require_lock()
        return True

    def _observe_in_step(self) -> World:
        world = self.ctx.observe()
        self.events.emit(Observed(world, is_in_step=True))
        return world

    def _take(self, step: Step, world: World, position: str) -> None:
        ctx = replace(
            self.ctx,
            reporter=self.events,
            emit=self.events.emit,
            observe=self._observe_in_step,
            require_no_stop=self._require_no_stop,
        )
        started_at, begin = ctx.clock.now(), ctx.clock.monotonic()
        outcome: Outcome = "failed"
        proved: str | None = None
        try:
            stopped = f"stopped in the middle of a step, which can be repeated: {step}"
            with self._journalled(stopped, step.id):
                is_left, proved = run_step(
                    step,
                    ctx,
                    world,
                    retry_command=self.resume_command,
                    may_repeat=self._may_verify_again,
                )
            outcome = "done" if is_left else "skipped"
        except (InterruptedRunError, PostponedError):
            outcome = "interrupted"
            raise
        finally:
            seconds = ctx.clock.monotonic() - begin
            row = StepRow(step.id, str(step), started_at, seconds, outcome, proved or "")
            has_failed = outcome in ("failed", "interrupted")
            emit = self._emit_despite_failure if has_failed else self.events.emit
            emit(StepEnded(row, position))

    @contextlib.contextmanager
    def _journalled(self, stopped: str, step_id: str = "") -> Iterator[None]:
        """Write the block's errors to the journal.

        :param stopped: the message of the error that is raised if the operator interrupts.
        """
        try:
            yield
        except PostponedError:
            raise
        except OnebatonError as error:
            is_stop = isinstance(error, InterruptedRunError)
            self._emit_despite_failure(
                RunChanged("interrupted" if is_stop else "failed", step_id, text=error.message)
            )
            raise
        except KeyboardInterrupt:
            self._emit_despite_failure(RunChanged("interrupted", step_id))
            raise InterruptedRunError(
                stopped, resolution=f"To resume: {self.resume_command}"
            ) from None

    def _emit_despite_failure(self, event: Event) -> None:
        """The step's error must be the one that is shown, even if the state fails as well."""
        try:
            self.events.emit(event)
        except OnebatonError as second:
            self.events.warn(f"the step's end was not recorded: {second.message}")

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
