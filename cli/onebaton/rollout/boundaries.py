"""What happens between two stages of a rollout.

In this order: the hook after the old stage, the soak (a period of health checks), the approval, the
maintenance window, and the hook before the new stage. All of this is skipped while the leader is
changing, or a server is down because it is being swapped.
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from onebaton import process
from onebaton.config.schema import Event, Stage, StagesConfig, Window
from onebaton.errors import (
    InterruptedRunError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.model.world import Health, World
from onebaton.ports import Reporter
from onebaton.rollout.desired import DesiredState
from onebaton.rollout.events import EventStream, Paused
from onebaton.rollout.numbers import StepNumbers
from onebaton.rollout.plan import Plan
from onebaton.rollout.runner import Clearance
from onebaton.rollout.stage_progress import Progress, Soak, Waiting
from onebaton.rollout.stages import CUT, WINDOW_STAGES, Itinerary, itinerary
from onebaton.rollout.steps.step import StepContext
from onebaton.state.store import Note
from onebaton.util.plural import plural
from onebaton.views import StageRow


def find_instability(world: World) -> str | None:
    if not world.zone.enabled:
        return "the zone is disabled"
    leaders = [member.server.name for member in world.members if member.is_leader]
    if len(leaders) != 1:
        return f"{len(leaders)} servers lead" if leaders else "no server leads"
    for member in world.members:
        if member.health is not Health.HEALTHY:
            return f"{member.server.name} is {member.health.value}: {member.problem or 'no reason'}"
    holders = world.vip_holders
    if len(holders) != 1:
        return f"the virtual IP is held by {', '.join(holders) or 'no machine'}"
    if world.missing_vips:
        return f"the leader lacks the virtual IP {', '.join(world.missing_vips)}"
    return None


def explain_closed(windows: Sequence[Window], at: float) -> str | None:
    """When the next window opens; ``None`` if one is open, or none is configured."""
    if not windows or any(window.is_open(at) for window in windows):
        return None
    opens, window = min(((w.opens_next(at), w) for w in windows), key=lambda pair: pair[0])
    moment = datetime.fromtimestamp(opens, window.zone)
    wait = timedelta(seconds=round(opens - at))
    return (
        f"the next one is {window.text}, from {moment:%a %Y-%m-%d %H:%M} {window.zone.key} "
        f"(in {wait})"
    )


#: Polling interval during a soak, or while waiting for operations.
WATCH_EVERY_S = 5.0
#: How long a leader change waits for running operations before it asks for an approval.
QUIET_S = 600.0


@dataclass(slots=True)
class StageBoundaries:
    """Runs the hooks, soaks, approvals, window checks and notices between stages.

    :param again: the command that resumes the run with the same options.
    :param beyond: the command that resumes it to the end.
    :param approving: the command that approves the next stage and continues.
    :param check_cloud: runs the cloud checks that are due; returns whether there were any.
    :param prepare_hosts: runs once the leader may change; returns whether time has passed.
    :param update_nodes: gives the new nodes what the old leader has now, and checks them.
    :param restart_nodes: restarts those that need it after that; returns whether there were any.
    """

    ctx: StepContext
    events: EventStream
    stop: threading.Event
    run: str
    desired: DesiredState
    numbers: StepNumbers
    until: Stage | None
    again: str
    beyond: str
    approving: str
    settings: StagesConfig
    note: Note[Progress]
    run_program: Callable[[Sequence[str], Mapping[str, str], float, str], int]
    notify: Callable[[Event, str, tuple[str, ...], Stage], None]
    prepare_hosts: Callable[[World], bool]
    check_cloud: Callable[[Itinerary], bool] = lambda _itinerary: False
    update_nodes: Callable[[Itinerary], None] = lambda _itinerary: None
    restart_nodes: Callable[[World], bool] = lambda _world: False
    _quiet_until: float | None = None
    _are_nodes_current: bool = False

    def reached(self, world: World, plan: Plan) -> Clearance:
        """Run what is due before the next step.

        :raises RefusedError: if a hook refuses, or no window is open.
        :raises StepFailedError: if the zone was unhealthy during a soak.
        :raises InterruptedRunError: if the operator asked to stop.
        """
        route = itinerary(world, plan, self.desired.build)
        if route.must_continue:
            return Clearance.GO
        if self.check_cloud(route) or any(self._leave(stage, route) for stage in route.over):
            return Clearance.OBSERVE_AGAIN
        if route.remaining and self.until in route.over:
            return self._stop(route)
        # Only the stage begun last may need a soak: those of earlier ones are over, or were
        # configured too late.
        entered = self._progress.entered
        last = entered[-1].stage if entered else None
        if last is not None and last in route.over and self._soak(last, world):
            return Clearance.OBSERVE_AGAIN
        return self._enter(route.remaining[0], route) if route.remaining else Clearance.GO

    # After a stage

    def _leave(self, stage: Stage, route: Itinerary) -> bool:
        """Run the hook after a stage, and report its end; ``True`` if a hook was run."""
        progress = self._progress
        if not progress.has_entered(stage) or stage in progress.ended:
            return False
        text = f"the stage {stage} is over; {route.describe_wait()}"
        self.ctx.reporter.detail(text)
        self._run_hook("after", stage)
        self.note.save(replace(progress, ended=(*progress.ended, stage)))
        self.events.emit(StageRow(self.ctx.clock.now(), stage, "over", text))
        self.notify("stage", text, (), stage)
        return stage in self.settings.hooks.after

    def _soak(self, stage: Stage, world: World) -> bool:
        """Soak after a stage; ``False`` if no soak was due."""
        lasts_s = next((s for name, s in self.settings.soak_s.items() if name == stage), None)
        if lasts_s is None or stage in self._progress.soaked:
            return False
        soak = self._begin_soak(stage, world)
        while (rest_s := soak.since + lasts_s - self.ctx.clock.now()) > 0:
            self._require_healthy(soak, world)
            if self.stop.is_set():
                raise InterruptedRunError(
                    f"stopped during the soak after the stage {stage}, with {rest_s:.0f} s left",
                    resolution=f"To resume: {self.again}",
                )
            self.ctx.reporter.progress(f"soak after the stage {stage}: {rest_s:.0f} s")
            self.ctx.clock.sleep(min(rest_s, WATCH_EVERY_S))
            try:
                world = self.ctx.observe()
            except UnavailableError as error:
                raise self._unhealthy(soak, error.message) from error
            self.ctx.guard.deliver(world)
        self._require_healthy(soak, world)
        text = f"the zone stayed healthy for the {lasts_s:g} s soak after the stage {stage}"
        self.ctx.reporter.note(text)
        progress = self._progress
        self.note.save(replace(progress, soaked=(*progress.soaked, stage), soak=None))
        self.events.emit(StageRow(self.ctx.clock.now(), stage, "soaked", text))
        return True

    def _begin_soak(self, stage: Stage, world: World) -> Soak:
        progress, now = self._progress, self.ctx.clock.now()
        soak = progress.soak
        if soak is not None and soak.stage == stage:
            if (soak.leader, soak.term) == _leading(world) and soak.since <= now:
                return soak
            self.ctx.reporter.warn(
                f"the soak after the stage {stage} restarts: an election took place"
            )
        soak = Soak(stage, now, *_leading(world))
        self._require_healthy(soak, world)
        self.note.save(replace(progress, soak=soak))
        return soak

    def _require_healthy(self, soak: Soak, world: World) -> None:
        problem, (leader, term) = find_instability(world), _leading(world)
        if problem is None and (leader, term) != (soak.leader, soak.term):
            problem = (
                f"{leader} leads in term {term}, and {soak.leader} led in term {soak.term} when it "
                "began"
            )
        if problem is not None:
            raise self._unhealthy(soak, problem)

    def _unhealthy(self, soak: Soak, problem: str) -> StepFailedError:
        """Build the error; the next run restarts the soak."""
        self.note.save(replace(self._progress, soak=None))
        watched_s = self.ctx.clock.now() - soak.since
        return StepFailedError(
            f"the zone was not healthy {watched_s:.0f} s after the stage {soak.stage}",
            details=[problem, "nothing more was done"],
            resolution="Check `onebaton status` and repair the zone. To restart the soak: "
            f"{self.again}",
        )

    # Before a stage

    def _enter(self, stage: Stage, route: Itinerary) -> Clearance:
        plan = route.plan
        is_begun = self._progress.is_resuming(stage, route.step_ids)
        if not is_begun and self._needs_approval(stage, route):
            return self._wait(stage, route)
        changes_leader = plan.steps[0].stage in WINDOW_STAGES
        if changes_leader or (stage in WINDOW_STAGES and not is_begun):
            self._require_window(stage, plan)
        if not is_begun:
            self._begin(stage, route)
            if stage in self.settings.hooks.before:
                # The world may have changed while the hook ran.
                return Clearance.OBSERVE_AGAIN
        if self.restart_nodes(route.world):
            return Clearance.OBSERVE_AGAIN
        return self._prepare_leader_change(stage, route) if changes_leader else Clearance.GO

    def _prepare_leader_change(self, stage: Stage, route: Itinerary) -> Clearance:
        """The new nodes are updated after all long waits, and again if the step is postponed."""
        if self.prepare_hosts(route.world):
            return Clearance.OBSERVE_AGAIN
        if self._are_nodes_current:
            # The step looks at the operations again itself.
            self._are_nodes_current = False
            return Clearance.GO
        clearance = self._wait_for_operations(stage, route)
        if clearance is Clearance.GO:
            self.update_nodes(route)
            self._are_nodes_current = True
            return Clearance.OBSERVE_AGAIN
        return clearance

    def _begin(self, stage: Stage, route: Itinerary) -> None:
        self._run_hook("before", stage)
        progress, now = self._progress, self.ctx.clock.now()
        approval = progress.approval
        if approval is not None and approval.stage == stage:
            text = f"{stage} was approved by {approval.by}"
            self.ctx.reporter.note(text)
            self.events.emit(StageRow(approval.at, stage, "approved", text))
        self.note.save(progress.entering(stage, now, route.step_ids))
        self.events.emit(StageRow(now, stage, "entered", f"the stage {stage} begins"))

    def _wait_for_operations(self, stage: Stage, route: Itinerary) -> Clearance:
        """Wait for those that could not be finished afterwards; on timeout, ask for approval."""
        allowed_s, guard = self.settings.interrupt_after_s, self.ctx.guard
        if self._quiet_until is None:
            self._quiet_until = self.ctx.clock.monotonic() + (allowed_s or QUIET_S)
        # The approval of the stage was used up when the stage began. If there is one now, it was
        # given for aborting operations.
        approval = self._progress.approval
        is_approved = approval is not None and approval.steps == route.step_ids
        clearance, successor = Clearance.GO, route.plan.steps[0].find_next_release(route.world)
        while True:
            rest_s = self._quiet_until - self.ctx.clock.monotonic()
            guard.may_interrupt = is_approved or (rest_s <= 0 and allowed_s is not None)
            running = guard.describe_awaited(route.world, successor)
            running = running or guard.postponed_for * (rest_s <= 0)
            if not running or guard.may_interrupt:
                break
            if self.stop.is_set():
                self._ask(stage, route)
                raise InterruptedRunError(
                    f"stopped before a leader change that would abort operations: {running}",
                    details=[route.describe_wait()],
                    resolution=f"To keep waiting: {self.again}. To continue immediately: "
                    f"{self.approving}",
                )
            if rest_s <= 0:
                why = f"the leader change would abort running operations: {running}"
                return self._wait(stage, route, why)
            self.ctx.reporter.progress(
                f"waiting up to {allowed_s or QUIET_S:g} s for operations that the leader change "
                f"would abort: {running}"
            )
            self.ctx.clock.sleep(min(rest_s, WATCH_EVERY_S))
            clearance = Clearance.OBSERVE_AGAIN
        return clearance

    def _needs_approval(self, stage: Stage, route: Itinerary) -> bool:
        """Whether an approval is required, and none was given for exactly the steps left now."""
        progress = self._progress
        # An earlier stage may have been skipped, because an election happened by itself: if it
        # needed an approval, that is asked for now.
        passed = route.stages[: route.stages.index(stage)]
        asked = {stage, *(other for other in passed if not progress.has_entered(other))}
        # After a cut the zone has only one server until the second one joins: do not wait then.
        if asked.isdisjoint(self.settings.approve) or (route.stages is CUT and stage == "joined"):
            return False
        approval = progress.approval
        if approval is None or approval.stage != stage:
            return True
        if approval.steps != route.step_ids:
            self.ctx.reporter.warn(
                f"the steps changed since {approval.by} approved them: approve them again"
            )
            return True
        return False

    def _wait(self, stage: Stage, route: Itinerary, *why: str) -> Clearance:
        self._ask(stage, route)
        text = f"waits for an approval before the stage {stage}"
        self.events.emit(StageRow(self.ctx.clock.now(), stage, "waiting", text))
        left = f"left to do: {'; '.join(map(str, route.plan.steps))}"
        details = (*why, route.describe_wait(), left)
        self.events.emit(Paused("waiting", self.approving, (text, *details)))
        self.notify("waiting", text, details, stage)
        return Clearance.STOP

    def _ask(self, stage: Stage, route: Itinerary) -> None:
        """Record which steps `onebaton continue` will approve."""
        progress, since = self._progress, self.ctx.clock.now()
        if progress.waiting is not None and progress.waiting.steps == route.step_ids:
            since = progress.waiting.since
        waiting = Waiting(stage, self.run, since, route.step_ids, self.approving)
        self.note.save(replace(progress, waiting=waiting, approval=None))

    def _stop(self, route: Itinerary) -> Clearance:
        left = plural(self.numbers.count_left(), "step is", "steps are")
        text = f"stopped after the stage {self.until}, as asked: {left} left"
        self.events.emit(Paused("stopped", self.beyond, (text, route.describe_wait())))
        return Clearance.STOP

    def _require_window(self, stage: Stage, plan: Plan) -> None:
        reason = explain_closed(self.settings.opened, self.ctx.clock.now())
        if reason is None:
            return
        raise RefusedError(
            f"the stage {stage} needs a maintenance window, and none is open",
            details=[reason, f"it would begin with: {plan.steps[0]}"],
            resolution=f"The zone is safe to leave as it is. In that window, run: {self.again}",
        )

    # Hooks and notices

    def _run_hook(self, moment: str, stage: Stage) -> None:
        hooks = self.settings.hooks
        command = (hooks.before if moment == "before" else hooks.after).get(stage)
        if command is None:
            return
        variables = {
            "ONEBATON_MOMENT": moment,
            "ONEBATON_STAGE": stage,
            "ONEBATON_ZONE": self.desired.zone,
            "ONEBATON_RUN": self.run,
            "ONEBATON_VERSION": self.desired.image.version,
        }
        what = f"the hook {moment} the stage {stage}"
        status = self.run_program(command, variables, hooks.timeout_s, what)
        if status != 0:
            raise RefusedError(
                f"the hook {moment} the stage {stage} exited with status {status}: nothing more "
                "was done",
                details=[f"stages.hooks.{moment}.{stage}: {command[0]}"],
                resolution=f"Fix the cause. To retry the hook: {self.again}",
            )

    @property
    def _progress(self) -> Progress:
        """The progress of this rollout; a record of another image is ignored."""
        noted = self.note.load()
        if noted is None or noted.digest != self.desired.build:
            return Progress(self.desired.build)
        return noted


def _leading(world: World) -> tuple[str, int]:
    leader = world.leader
    if leader is None or leader.raft is None:
        return "", 0
    return leader.server.name, leader.raft.term


def run_program(
    reporter: Reporter,
    command: Sequence[str],
    variables: Mapping[str, str],
    timeout_s: float,
    what: str,
) -> int:
    """Run an operator's hook, show its output, and return its exit status.

    The hook inherits this process's environment, without onebaton's secrets and with ``variables``.

    :raises DeadlineError: on timeout; the hook is killed.
    :raises UnavailableError: if the hook cannot be started.
    """
    reporter.progress(f"{what}: {command[0]}")
    done = process.run(
        command,
        timeout_s=timeout_s,
        env=variables,
        check=False,
        what=what,
        on_line=lambda line: reporter.note(f"{what}: {line}"),
    )
    for line in done.stderr.splitlines():
        reporter.note(f"{what}: {line}")
    return done.status
