"""What happens between two stages of a rollout.

In this order: the hook after the old stage, the soak (the zone is watched for a while), the
approval, the maintenance window, and the hook before the new stage. All of this is skipped while
the leader is changing, or a server is down because it is being swapped.
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from onebaton import process
from onebaton.config.schema import Event, Stage, StagesConfig, Window
from onebaton.errors import (
    InterruptedRunError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.model import Health, World
from onebaton.ports import Clock, Reporter, ZoneApi
from onebaton.rollout.notices import Notice, Notify
from onebaton.rollout.plan import Plan
from onebaton.rollout.runner import Clearance, RunRecorder
from onebaton.rollout.stage_progress import Progress, Soak, Waiting
from onebaton.rollout.stages import CUT, IN_A_WINDOW, Itinerary, itinerary
from onebaton.state.store import Note
from onebaton.views import StageRow


def find_instability(world: World) -> str | None:
    """Why the zone is not healthy; ``None`` if it is."""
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
    """Say when the next window opens; ``None`` if one is open, or none is configured.

    :param at: seconds since the epoch.
    """
    if not windows or any(window.is_open(at) for window in windows):
        return None
    opens, window = min(((w.opens_next(at), w) for w in windows), key=lambda pair: pair[0])
    moment = datetime.fromtimestamp(opens, window.zone)
    wait = timedelta(seconds=round(opens - at))
    return (
        f"the next one is {window.text}, from {moment:%a %Y-%m-%d %H:%M} {window.zone.key} "
        f"(in {wait})"
    )


#: How often the zone is looked at while it is watched, in seconds.
WATCH_EVERY_S = 5.0
#: How long a change of the leader waits for running operations before it asks for an approval.
QUIET_S = 600.0


@dataclass(frozen=True, slots=True)
class Run:
    """What :class:`StageBoundaries` has to know of a run.

    :param image_digest: of the wanted image.
    :param again: the command that continues the run with the same options.
    :param beyond: the command that continues it to the end.
    :param approving: the command that approves the next stage and continues.
    :param until: the stage after which the run stops.
    """

    zone: str
    version: str
    image_digest: str
    again: str
    beyond: str
    approving: str
    until: Stage | None = None


@dataclass(slots=True)
class StageBoundaries:
    """What happens between the stages of one run: hooks, soaks, approvals, windows and notices.

    :param check_cloud: makes the checks of the cloud that are due, and says whether there were any.
    """

    run: Run
    recorder: RunRecorder
    settings: StagesConfig
    note: Note[Progress]
    observe: Callable[[], World]
    api: ZoneApi
    clock: Clock
    reporter: Reporter
    stop: threading.Event
    run_program: Callable[[Sequence[str], Mapping[str, str], float, str], int]
    notify: Notify
    check_cloud: Callable[[Itinerary], bool] = lambda _way: False
    _quiet_until: float | None = None

    def reached(self, world: World, plan: Plan) -> Clearance:
        """Do what is due before the next step.

        :raises RefusedError: if a hook refuses, or no window is open.
        :raises StepFailedError: if the zone was seen unhealthy while it was watched.
        :raises InterruptedRunError: if the operator asked to stop.
        """
        way = itinerary(world, plan, self.run.image_digest)
        if way.must_continue:
            return Clearance.GO
        if self.check_cloud(way) or any(self._leave(stage, way) for stage in way.over):
            return Clearance.OBSERVE_AGAIN
        if way.ahead and self.run.until in way.over:
            return self._stop(way)
        # Only the stage begun last may need a soak: those of earlier ones are over, or were
        # configured too late.
        entered = self._progress.entered
        last = entered[-1].stage if entered else None
        if last is not None and last in way.over and self._watch(last, world):
            return Clearance.OBSERVE_AGAIN
        return self._enter(way.ahead[0], way) if way.ahead else Clearance.GO

    # After a stage

    def _leave(self, stage: Stage, way: Itinerary) -> bool:
        """Run the hook after a stage, and report its end; ``True`` if a hook was run."""
        progress = self._progress
        if not progress.has_entered(stage) or stage in progress.ended:
            return False
        text = f"the stage {stage} is over; {way.describe_wait()}"
        self.reporter.note(text)
        self._run_hook("after", stage)
        self.note.save(replace(progress, ended=(*progress.ended, stage)))
        self.recorder.stages.append(StageRow(self.clock.now(), stage, "over", text))
        self._tell("stage", stage, text)
        return stage in self.settings.hooks.after

    def _watch(self, stage: Stage, world: World) -> bool:
        """Watch the zone after a stage, if configured; ``False`` if nothing had to be watched."""
        lasts_s = next((s for name, s in self.settings.soak_s.items() if name == stage), None)
        if lasts_s is None or stage in self._progress.soaked:
            return False
        soak = self._begin_soak(stage, world)
        while (rest_s := soak.since + lasts_s - self.clock.now()) > 0:
            self._require_healthy(soak, world)
            if self.stop.is_set():
                raise InterruptedRunError(
                    f"stopped while the zone was watched after the stage {stage}, with "
                    f"{rest_s:.0f} s to go",
                    resolution=f"To go on: {self.run.again}",
                )
            self.reporter.progress(f"watching the zone after the stage {stage}: {rest_s:.0f} s")
            self.clock.sleep(min(rest_s, WATCH_EVERY_S))
            try:
                world = self.observe()
            except UnavailableError as error:
                raise self._unhealthy(soak, error.message) from error
        self._require_healthy(soak, world)
        text = f"the zone was watched for {lasts_s:g} s after the stage {stage}, healthy throughout"
        self.reporter.note(text)
        progress = self._progress
        self.note.save(replace(progress, soaked=(*progress.soaked, stage), soak=None))
        self.recorder.stages.append(StageRow(self.clock.now(), stage, "soaked", text))
        return True

    def _begin_soak(self, stage: Stage, world: World) -> Soak:
        """Continue the soak that is under way, or begin one."""
        progress, now = self._progress, self.clock.now()
        soak = progress.soak
        if soak is not None and soak.stage == stage:
            if (soak.leader, soak.term) == _leading(world) and soak.since <= now:
                return soak
            self.reporter.warn(
                f"an election took place since the zone was watched last: watched anew ({stage})"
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
        """Make the error; the soak begins anew with the next run."""
        self.note.save(replace(self._progress, soak=None))
        watched_s = self.clock.now() - soak.since
        return StepFailedError(
            f"the zone was not healthy {watched_s:.0f} s after the stage {soak.stage}",
            details=[problem, "nothing more was done"],
            resolution="Look at it with `onebaton status`. When it is repaired, it is watched "
            f"anew by: {self.run.again}",
        )

    # Before a stage

    def _enter(self, stage: Stage, way: Itinerary) -> Clearance:
        plan = way.plan
        is_begun = self._progress.goes_on(stage, way.step_ids)
        if not is_begun and self._needs_approval(stage, way):
            return self._wait(stage, way)
        changes_leader = plan.steps[0].stage in IN_A_WINDOW
        if changes_leader or (stage in IN_A_WINDOW and not is_begun):
            self._require_window(stage, plan)
        if not is_begun:
            self._begin(stage, way)
            if stage in self.settings.hooks.before:
                # The world may have changed while the hook ran.
                return Clearance.OBSERVE_AGAIN
        return self._wait_for_operations(stage, way) if changes_leader else Clearance.GO

    def _begin(self, stage: Stage, way: Itinerary) -> None:
        self._run_hook("before", stage)
        progress, now = self._progress, self.clock.now()
        approval = progress.approval
        if approval is not None and approval.stage == stage:
            text = f"{stage} was approved by {approval.by}"
            self.reporter.note(text)
            self.recorder.stages.append(StageRow(approval.at, stage, "approved", text))
        self.note.save(progress.entering(stage, now, way.step_ids))
        self.recorder.stages.append(StageRow(now, stage, "entered", f"the stage {stage} begins"))

    def _wait_for_operations(self, stage: Stage, way: Itinerary) -> Clearance:
        """Wait for operations that a change of the leader would kill; ask if they take too long."""
        allowed_s = self.settings.interrupt_after_s
        if self._quiet_until is None:
            self._quiet_until = self.clock.monotonic() + (allowed_s or QUIET_S)
        clearance = Clearance.GO
        while running := operations(self.api, way.world):
            rest_s = self._quiet_until - self.clock.monotonic()
            # The approval of the stage was used up when the stage began. If there is one now, it
            # was given for killing these operations.
            approval = self._progress.approval
            is_approved = approval is not None and approval.steps == way.step_ids
            if is_approved or (rest_s <= 0 and allowed_s is not None):
                self.reporter.warn(f"the change of the leader kills what runs: {running}")
                break
            if self.stop.is_set():
                self._ask(stage, way)
                raise InterruptedRunError(
                    f"stopped before a change of the leader that would kill what runs: {running}",
                    details=[way.describe_wait()],
                    resolution=f"To wait for its end again: {self.run.again}. To go on at once: "
                    f"{self.run.approving}",
                )
            if rest_s <= 0:
                why = f"the change of the leader would kill what runs: {running}"
                return self._wait(stage, way, why)
            self.reporter.progress(
                f"waiting up to {allowed_s or QUIET_S:g} s for the end of what a change of the "
                f"leader would kill: {running}"
            )
            self.clock.sleep(min(rest_s, WATCH_EVERY_S))
            clearance = Clearance.OBSERVE_AGAIN
        return clearance

    def _needs_approval(self, stage: Stage, way: Itinerary) -> bool:
        """Whether an approval is required, and none was given for exactly the steps left now."""
        progress = self._progress
        # An earlier stage may have been skipped, because an election happened by itself: if it
        # needed an approval, that is asked for now.
        passed = way.stages[: way.stages.index(stage)]
        asked = {stage, *(one for one in passed if not progress.has_entered(one))}
        # After a cut the zone has only one server until the second one joins: do not wait then.
        if asked.isdisjoint(self.settings.approve) or (way.stages is CUT and stage == "joined"):
            return False
        approval = progress.approval
        if approval is None or approval.stage != stage:
            return True
        if approval.steps != way.step_ids:
            self.reporter.warn(
                f"what {approval.by} approved is not what is left to do now: it has to be approved "
                "again"
            )
            return True
        return False

    def _wait(self, stage: Stage, way: Itinerary, *why: str) -> Clearance:
        self._ask(stage, way)
        text = f"waits for an approval before the stage {stage}"
        self.recorder.stages.append(StageRow(self.clock.now(), stage, "waiting", text))
        self.recorder.ending, self.recorder.go_on = "waiting", self.run.approving
        self.recorder.said = (
            text,
            *why,
            way.describe_wait(),
            f"left to do: {'; '.join(map(str, way.plan.steps))}",
        )
        self._tell("waiting", stage, *self.recorder.said)
        return Clearance.STOP

    def _ask(self, stage: Stage, way: Itinerary) -> None:
        """Note which steps `onebaton continue` will approve."""
        progress, since = self._progress, self.clock.now()
        if progress.waiting is not None and progress.waiting.steps == way.step_ids:
            since = progress.waiting.since
        waiting = Waiting(stage, self.recorder.run, since, way.step_ids, self.run.approving)
        self.note.save(replace(progress, waiting=waiting, approval=None))

    def _stop(self, way: Itinerary) -> Clearance:
        self.recorder.ending, self.recorder.go_on = "stopped", self.run.beyond
        left = len(way.ahead)
        self.recorder.said = (
            f"stopped after the stage {self.run.until}, as asked: {left} "
            f"{'step is' if left == 1 else 'steps are'} left",
            way.describe_wait(),
        )
        return Clearance.STOP

    def _require_window(self, stage: Stage, plan: Plan) -> None:
        reason = explain_closed(self.settings.opened, self.clock.now())
        if reason is None:
            return
        raise RefusedError(
            f"the stage {stage} needs a maintenance window, and none is open",
            details=[reason, f"it would begin with: {plan.steps[0]}"],
            resolution=f"The zone can wait as it is. In that window: {self.run.again}",
        )

    # Hooks and notices

    def _run_hook(self, moment: str, stage: Stage) -> None:
        hooks = self.settings.hooks
        command = (hooks.before if moment == "before" else hooks.after).get(stage)
        if command is None:
            return
        told = {
            "ONEBATON_MOMENT": moment,
            "ONEBATON_STAGE": stage,
            "ONEBATON_ZONE": self.run.zone,
            "ONEBATON_RUN": self.recorder.run,
            "ONEBATON_VERSION": self.run.version,
        }
        what = f"the hook {moment} the stage {stage}"
        status = self.run_program(command, told, hooks.timeout_s, what)
        if status != 0:
            raise RefusedError(
                f"the hook {moment} the stage {stage} ended with status {status}: nothing more "
                "was done",
                details=[f"stages.hooks.{moment}.{stage}: {command[0]}"],
                resolution=f"When all is in order, it is run again by: {self.run.again}",
            )

    def _tell(self, event: Event, stage: Stage, text: str, *details: str) -> None:
        run, now = self.run, self.clock.now()
        self.notify(Notice(event, run.zone, self.recorder.run, now, text, stage, details))

    @property
    def _progress(self) -> Progress:
        """The progress of this rollout; a note of another image does not count."""
        noted = self.note.load()
        if noted is None or noted.digest != self.run.image_digest:
            return Progress(self.run.image_digest)
        return noted


def _leading(world: World) -> tuple[str, int]:
    """Name and term of the leader."""
    leader = world.leader
    if leader is None or leader.raft is None:
        return "", 0
    return leader.server.name, leader.raft.term


def operations(api: ZoneApi, world: World) -> str:
    """List the first operations on virtual machines and images: a change of the leader kills them.

    :returns: a text; empty if none is running.
    """
    if world.leader is None:
        return ""
    try:
        seen = api.transients(world.leader.server.endpoint, limit=10_000_000)
    except OnebatonError as error:
        return f"not known ({error.message})"
    named = [f"{one.kind} {one.id} ({one.name}) {one.state}" for one in seen.found]
    return ", ".join(named[:5] + ([f"{len(named) - 5} more"] if len(named) > 5 else []))


def run_program(
    reporter: Reporter, command: Sequence[str], told: Mapping[str, str], timeout_s: float, what: str
) -> int:
    """Run a program of the operator, and show its output.

    It inherits this process's environment without the variables that hold onebaton's secrets.

    :param told: further environment variables for it.
    :param what: describes it in messages.
    :returns: its exit status.
    :raises DeadlineError: if it does not end in time; it is killed then.
    :raises UnavailableError: if it cannot be started.
    """
    reporter.progress(f"{what}: {command[0]}")
    done = process.run(
        command,
        timeout_s=timeout_s,
        env=told,
        check=False,
        what=what,
        on_line=lambda line: reporter.note(f"{what}: {line}"),
    )
    for line in done.stderr.splitlines():
        reporter.note(f"{what}: {line}")
    return done.status
