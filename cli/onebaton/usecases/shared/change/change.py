"""What all changes have in common: check the platform, lock, take steps, verify, report."""

import contextlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property, partial
from typing import Literal

from onebaton.checks.cloud import prometheus
from onebaton.checks.cloud.baseline import baselines
from onebaton.checks.cloud.checks import CloudError
from onebaton.checks.cloud.guard import CloudGuard
from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.world import World
from onebaton.core.state.journal import Journal
from onebaton.core.state.zone_lock import ZoneLock
from onebaton.core.util import signals
from onebaton.core.views import ClosingNote, GapRow, ReportView, StepRow
from onebaton.maintenance.jobs.mover import JobMover
from onebaton.output.report import kept
from onebaton.output.report.outcome import describe_outcome
from onebaton.upgrade.cutover.duration import Durations
from onebaton.upgrade.operations.guard import DowntimeGuard
from onebaton.upgrade.operations.handover.driver_results import Run, StillRunningError
from onebaton.upgrade.operations.model import Origin
from onebaton.upgrade.operations.recovery import StrandedError
from onebaton.upgrade.rollout.events import Event, EventStream, Listener, Observed, StepBegun
from onebaton.upgrade.rollout.interim import InterimStep
from onebaton.upgrade.rollout.numbers import StepNumbers
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.probing import ServerProbe
from onebaton.upgrade.rollout.recorder import RunRecorder
from onebaton.upgrade.rollout.runner import Runner
from onebaton.upgrade.rollout.steps.step import StepContext
from onebaton.usecases.shared.change.announcer import Announcer
from onebaton.usecases.shared.change.deletions import DeletionWatch
from onebaton.usecases.shared.change.locking import LockCheckingGuard, lock_zone
from onebaton.usecases.shared.change.state_copy import StateCopy, require_current_state
from onebaton.usecases.shared.forecast import Forecast, read_durations
from onebaton.usecases.shared.observation import observe, observe_once, read_alert
from onebaton.usecases.shared.operations.interrupted import RecoveryRun
from onebaton.usecases.shared.operations.steps import DeliverResults, RecoverOperations
from onebaton.usecases.shared.operations.wait import OperationWait
from onebaton.usecases.shared.target.target import Target

Probed = Literal["nothing", "vip", "servers"]


class Change:
    """A run that holds the zone's lock.

    :param command: the words of the command, without options. The same command resumes the run
        after an interruption.
    """

    def __init__(self, context: Context, lock: ZoneLock, command: str) -> None:
        self.context, self.lock, self.command = context, lock, command
        self.resume_command = context.options.command_line(command)
        self.target = Target(context)
        self.run = name_run(context, command.split(maxsplit=1)[0])
        self._journal = Journal(context.store, context.clock, self.run, context.initiator)
        self.numbers: StepNumbers | None = None
        #: The reports of the earlier runs of the same change.
        self.earlier: Sequence[ReportView] = ()
        self._probes: list[ServerProbe] = []
        self._is_reporting = False
        self.state_copy = StateCopy(context)
        self.announcer = Announcer(context, command, lambda: self.recorder)
        self._run = context.run = Run(
            command, self.resume_command, partial(observe, context), lock.require
        )

    @cached_property
    def recorder(self) -> RunRecorder:
        return RunRecorder(self.run, self.context.clock)

    @cached_property
    def durations(self) -> Durations:
        return read_durations(self.context)

    @cached_property
    def cloud(self) -> CloudGuard | None:
        return guard_cloud(self.context, self.command)

    @cached_property
    def _jobs(self) -> JobMover:
        return JobMover(self.context.jobs, self.context.reporter)

    def _move_jobs(self, world: World) -> None:
        if self.context.config.clone is None:
            self.lock.require()
            self._jobs.follow_leader(world, self.context.notes.rollout.load())

    def on(self, event: Event) -> None:
        """Announce the first step, and move the cron jobs to the leader's generation between steps.

        The move is no interim step, because those are left out when a run is stopped or refused.
        The jobs would then stay on machines whose ``oned`` no longer runs.
        """
        if isinstance(event, StepBegun):
            self.announcer.start()
        if isinstance(event, Observed) and not event.is_in_step and event.world.quorum.holds:
            self._move_jobs(event.world)

    @cached_property
    def recovery(self) -> RecoveryRun:
        return RecoveryRun(self.context, self.recorder)

    @cached_property
    def _last_world(self) -> World | None:
        """The zone when the run has ended; ``None`` if it cannot be observed."""
        try:
            return observe_once(self.context)
        except OnebatonError:
            return None

    @cached_property
    def alert(self) -> str:
        """The alert about hypervisors that cannot run the zone's drivers.

        The value is cached, so read it only when the run has ended.
        """
        if self.context.config.clone is None and self.recorder.ending != "interrupted":
            with contextlib.suppress(OnebatonError):
                return read_alert(self.context, self._last_world) if self._last_world else ""
        return ""

    def carry_out(self, world: World, decide: Callable[[World], Plan]) -> bool:
        """Take the steps while the servers are probed; return whether there were any.

        The first plan is made before the probe writes to the zone, because that plan may be refused
        or empty.
        """
        if not decide(world).steps:
            self.recover(world)
            return False
        self.take_steps(decide, probed="servers")
        return True

    def take_steps(
        self,
        decide: Callable[[World], Plan],
        *,
        observer: Callable[[Context], World] = observe,
        probed: Probed = "nothing",
        inherits_stop: bool = False,
    ) -> None:
        """Take all steps of a change without stages; see :meth:`open_runner`."""
        with self.open_runner(
            decide, observer=observer, probed=probed, inherits_stop=inherits_stop
        ) as runner:
            runner.run([] if probed == "nothing" else [*self._protect_operations(runner)])

    def _protect_operations(self, runner: Runner) -> Iterator[InterimStep]:
        yield DeliverResults(self.context.driver_results)
        yield RecoverOperations(self.context, runner, self.recovery)
        if isinstance(guard := runner.ctx.guard, DowntimeGuard):
            options, allowed_s = self.context.options, self.context.config.stages.interrupt_after_s
            allowed_s = 0 if options.interrupts_operations else allowed_s
            yield OperationWait(runner, guard, allowed_s, options, self.command)

    @contextlib.contextmanager
    def open_runner(
        self,
        decide: Callable[[World], Plan],
        *,
        observer: Callable[[Context], World] = observe,
        probed: Probed = "nothing",
        listeners: Sequence[Listener] = (),
        inherits_stop: bool = False,
    ) -> Iterator[Runner]:
        """Yield a runner that is connected to this run's lock, journal and probe.

        A report is kept even if the block fails or is interrupted.

        :param probed: what is probed; ``servers`` includes the virtual IP. A zone that is probed
            has users: their operations are guarded before a leader change, and recovered after it.
        :param inherits_stop: whether an earlier request to stop also applies to this runner. Do not
            set it for a runner that takes a part of a step.
        """
        context, resume = self.context, self.resume_command
        ctx = self._make_locked_context()
        if probed != "nothing" and context.config.clone is None:
            guard = LockCheckingGuard(
                context.operations,
                context.driver_results,
                ctx.clock,
                ctx.reporter,
                ctx.deadline_factor,
                lock=self.lock,
            )
            ctx = replace(ctx, guard=guard)
        probing = contextlib.nullcontext() if probed == "nothing" else context.open_probe()
        with probing as probe:
            if probe is not None:
                self._probes.append(probe)
                listeners = (probe if probed == "servers" else probe.watch_vip_only(), *listeners)
            forecast = Forecast(context.reporter, self.durations, self.numbers)
            deletions = DeletionWatch(context.notes.deletion)
            listeners = (self.recorder, forecast, deletions, self.state_copy, *listeners, self)
            events = EventStream(listeners, self._journal, context.reporter)
            with (
                self.reporting_failure(),
                signals.stop_on_signals(context.reporter.warn, inherits=inherits_stop) as stop,
            ):
                runner = Runner(
                    ctx, events, partial(observer, context), decide, stop, resume, self.numbers
                )
                if probed == "nothing":
                    yield runner
                    return
                self._run.is_stopped = stop.is_set
                try:
                    yield runner
                except StepFailedError:
                    self._recover_after_failure(runner)
                    raise

    def _recover_after_failure(self, runner: Runner) -> None:
        """Recover the operations that a failed step has interrupted, if the zone has a leader.

        Even a cut that was rolled back has interrupted operations.
        """
        context = self.context
        try:
            if (world := observe(context)).leader and not world.cutting:
                self._move_jobs(world)
                world = observe(context) if context.driver_results.finish(world) else world
                self.recovery.run(runner.ctx, world, is_stopped=runner.stop.is_set)
        except OnebatonError as error:
            context.reporter.warn(f"operations may be left: {error.message}")

    def recover(self, world: World, origins: Collection[Origin] = (Origin.FORMER,)) -> None:
        """Recover interrupted operations in a run without steps."""
        ctx = self._make_locked_context()
        with self.reporting_failure(), signals.stop_on_signals(ctx.reporter.warn) as stop:
            self._run.is_stopped = stop.is_set
            self._move_jobs(world)
            if self.context.driver_results.finish(world):
                world = observe(self.context)
            self.recovery.run(ctx, world, origins, is_stopped=stop.is_set)

    def _make_locked_context(self) -> StepContext:
        ctx, lock = make_step_context(self.context), self.lock
        return replace(ctx, require_lock=lock.require, require_lock_now=lock.require_now)

    @contextlib.contextmanager
    def acting(self, what: str) -> Iterator[None]:
        """Announce and record the only step of a change that needs no plan."""
        clock = self.context.clock
        began_at = clock.now()
        self.announcer.start()
        with self.reporting_failure(), signals.as_one_step(self.context.reporter.warn):
            yield
        step_id = self.command.split(maxsplit=1)[0]
        self.recorder.steps.append(StepRow(step_id, what, began_at, clock.now() - began_at, "done"))

    def verify_cloud(
        self, *, strict: bool = False, retry: str = "", notes: Sequence[str] = ()
    ) -> tuple[str, ...]:
        """Verify the cloud, if that is due or ``strict``; returns the warnings of all checks.

        :param retry: the command that repeats the checks, if it is not this one.
        :param notes: for the report of a failure.
        :raises CloudError: if the cloud does not work.
        """
        if self.cloud is None:
            return ()
        world = observe(self.context)
        self.cloud.warnings += update_prometheus(self.context, world)
        self.cloud.retry_command = self.context.options.command_line(retry or self.command)
        if strict or self.cloud.is_due(world):
            with self.reporting_failure(self.cloud.retry_command, notes):
                self.cloud.verify(world, self.recorder, strict=strict)
        return tuple(self.cloud.warnings)

    def verify_federation(self, notes: Sequence[str]) -> None:
        """Raise a CloudError unless the zones are in sync.

        :param notes: for the report of a failure.
        """
        retry = self.context.options.command_line("verify")
        with self.reporting_failure(retry, notes):
            if failures := self.context.role.verify()[0]:
                raise CloudError(failures, f"Then: {retry}.")

    def introduce_nodes(self) -> tuple[str, ...]:
        """After a repair, give new machines' host keys to the hypervisors; returns warnings.

        The repair is complete, so nothing here fails it.
        """
        if self.cloud is None:
            return ()
        try:
            world = observe(self.context)
            self.cloud.warnings += update_prometheus(self.context, world)
            self.cloud.warn_of_differences(world)
        except OnebatonError as error:
            return (f"the cloud was not checked ({error.message}): run `onebaton verify`",)
        return tuple(self.cloud.warnings)

    def report(
        self, title: str, *, notes: Sequence[str] = (), nothing: Sequence[str] = ()
    ) -> ReportView:
        """Build the run's report, and keep it with the state if anything was done.

        :param nothing: the notes of a run that had nothing to do.
        :raises StrandedError: if an interrupted operation is left to the operator.
        """
        with self.reporting_failure(self.context.options.command_line("recover"), notes):
            self.recovery.require_decided()
            self._jobs.require_started(self.context.options.command_line("recover"))
        self.announcer.result = (*filter(None, [self.alert]), title, *notes)
        if not self.recorder.is_worth_keeping:
            notes = ("nothing to do", *nothing, *self.recovery.notes)
            return ReportView(title, (), self._gaps(), notes, self.run, alert=self.alert)
        return self._keep(self.recorder.view(title, self._gaps(), notes))

    @contextlib.contextmanager
    def reporting_failure(self, resume: str = "", notes: Sequence[str] = ()) -> Iterator[None]:
        """Keep a report if the block fails. If blocks are nested, the outermost one keeps it."""
        reporter, recorder = self.context.reporter, self.recorder
        is_nested, self._is_reporting = self._is_reporting, True
        try:
            yield
        except (OnebatonError, KeyboardInterrupt) as error:
            if is_nested:
                raise
            recorder.record_failure(error, resume or self.resume_command)
            if isinstance(error, OnebatonError):
                error.alert, error.outcome = self.alert, self._describe_outcome()
            ended = f"{self.command.split(maxsplit=1)[0]} {recorder.ending}"
            is_served = isinstance(error, CloudError | StrandedError | StillRunningError)
            what = str(error) if is_served else ended
            view = recorder.view(
                f"zone {self.context.config.zone.name}: {what}", self._gaps(), notes
            )
            in_error = {d.note for d in self.recovery.undecided if str(d) in recorder.problem}
            try:
                for note in self._keep(view).notes:
                    if note not in in_error and not reporter.has_printed(note):
                        reporter.note(note)
            except OnebatonError as problem:
                # Only a warning: the error that ended the run must reach the operator.
                reporter.warn(f"no report was kept: {problem.message}")
            raise
        finally:
            self._is_reporting = is_nested

    def _describe_outcome(self) -> str:
        """An interrupted run ends at once, and does not look at the zone again."""
        if self.recorder.ending == "interrupted":
            return ""
        if (world := self._last_world) is None:
            return "the zone's state is unknown: see `onebaton status`"
        return describe_outcome(world, self._gaps())

    def _gaps(self) -> tuple[GapRow, ...]:
        own = (gap for probe in self._probes for gap in probe.gaps())
        earlier = (gap for view in self.earlier for gap in view.gaps if gap.target == "VIP")
        return _keep_longest(own, earlier)

    def _keep(self, view: ReportView) -> ReportView:
        """Save the report in all formats, with its location as the last note."""
        location = f"{self.context.config.state}/{kept.key_of(view.run, 'html')}"
        note = ClosingNote(f"report: {location}")
        services = _keep_longest(
            (gap for probe in self._probes for gap in probe.service_gaps()),
            (gap for earlier in self.earlier for gap in earlier.services),
        )
        notes = (*view.notes, *self.recovery.notes, note)
        view = replace(view, notes=notes, alert=self.alert, services=services)
        resumes = tuple(earlier.run for earlier in self.earlier)
        view = replace(view, resumes=resumes, initiator=self.context.initiator)
        kept.keep(self.context.store, view)
        self.recovery.forget()
        return view


def _keep_longest(own: Iterable[GapRow], earlier: Iterable[GapRow]) -> tuple[GapRow, ...]:
    """Return the longest gap of each target and kind: a change may be probed in several parts.

    Those of earlier runs have no place in this run's timeline.
    """
    longest: dict[tuple[str, str], GapRow] = {}
    for gap in (*own, *(replace(one, others=()) for one in earlier)):
        if gap.longest_s > longest.setdefault((gap.target, gap.kind), gap).longest_s:
            longest[gap.target, gap.kind] = gap
    return tuple(longest.values())


@contextlib.contextmanager
def begin_change(context: Context, command: str) -> Iterator[Change]:
    context.platform.check()
    with lock_zone(context, command) as lock:
        require_current_state(context, command, lock.hosts)
        change = Change(context, lock, command)
        try:
            with change.announcer.telling_end(), change.state_copy.updating(lock.require):
                yield change
        finally:
            context.run = None


def make_step_context(context: Context) -> StepContext:
    return StepContext(
        config=context.config,
        accepted=context.accepted,
        credentials=lambda: (context.config.zone.credentials.user, context.password),
        api=context.api,
        frontends=context.frontends,
        platform=context.platform,
        cutover=context.cutover,
        cutover_note=context.notes.cutover,
        mover=context.mover,
        role=context.role,
        clock=context.clock,
        reporter=context.reporter,
        observe=partial(observe, context),
        removal_checks=context.removal_checks,
    )


def guard_cloud(context: Context, command: str) -> CloudGuard | None:
    """The checks of the cloud; ``None`` for a clone, which must not reach the hypervisors."""
    if context.config.clone is not None:
        return None
    retry = context.options.command_line(command)
    return CloudGuard(context.cloud, make_step_context(context), baselines(context.store), retry)


def update_prometheus(context: Context, world: World) -> list[str]:
    """Update the targets of Prometheus if the image includes it; return warnings."""
    if prometheus.PACKAGE not in context.config.image.packages:
        return []
    context.reporter.progress("updating the targets of Prometheus")
    return [*prometheus.update_targets(context.ssh, world)]


def name_run(context: Context, command: str) -> str:
    """The name of a run's journal and report; it sorts by time."""
    return f"{datetime.fromtimestamp(context.clock.now(), UTC):%Y%m%dT%H%M%S}-{command}"


def require_no_clone(context: Context, what: str) -> None:
    """Refuse to run on a clone.

    :param what: a plural noun for the things that belong to the zone that the clone copies.
    """
    if (clone := context.config.clone) is not None:
        raise RefusedError(
            f"{context.config.zone.name} is a clone, and {what} are {clone.of}'s",
            resolution=f"Use the cluster.yaml of {clone.of} (--config).",
        )
