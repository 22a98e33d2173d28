"""What all changes have in common: check the platform, lock, observe, plan, run, report.

A command opens a :class:`Change` with :func:`begin_change`, has it take steps, and reports.
"""

from __future__ import annotations

import contextlib
from dataclasses import replace
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING, Literal, Protocol

from onebaton.errors import OnebatonError
from onebaton.model import Health, World
from onebaton.views import GapRow, ReportView

if TYPE_CHECKING:
    import threading
    from collections.abc import Callable, Iterator, Sequence

    from onebaton.cloud.guard import CloudGuard
    from onebaton.cluster import Cluster, Options
    from onebaton.rollout.boundaries import StageBoundaries
    from onebaton.rollout.plan import Plan
    from onebaton.rollout.runner import Outcome, RunRecorder
    from onebaton.rollout.steps.step import Step, StepContext
    from onebaton.state.lock import Lock
    from onebaton.zone.probe import Probe

#: A silence this long is reported even for a server that got no request, in seconds.
UNANSWERED_S = 1.0


@contextlib.contextmanager
def open_cluster(options: Options) -> Iterator[Cluster]:
    """Open the cluster; it is closed at the end of the block."""
    from onebaton.cluster import Cluster

    with contextlib.ExitStack() as closing:
        yield Cluster(options, closing)


@contextlib.contextmanager
def hold_lock(cluster: Cluster, command: str) -> Iterator[Lock]:
    """Hold the cluster's lock while the block runs.

    :param command: its words without options; shown to other runs that find the lock taken.
    """
    from onebaton.state.lock import held

    with held(
        cluster.store,
        cluster.clock,
        cluster.reporter,
        cluster.options.again(command),
        break_lock=cluster.options.break_lock,
    ) as lock:
        yield lock


@contextlib.contextmanager
def begin_change(options: Options, command: str) -> Iterator[Change]:
    """Open the cluster, check that its platform works, and lock it.

    :param command: its words without options; shown as the way to continue after an interruption.
    """
    with open_cluster(options) as cluster:
        cluster.platform.check()
        with hold_lock(cluster, command) as lock:
            yield Change(cluster, lock, command)


def run_id(cluster: Cluster, command: str) -> str:
    """The name of a run's journal and report; sorts by time."""
    moment = datetime.fromtimestamp(cluster.clock.now(), UTC).strftime("%Y%m%dT%H%M%S")
    return f"{moment}-{command}"


def warn_of_operations(cluster: Cluster, world: World, plan: Plan) -> None:
    """Warn if the plan has a hand-over, which kills the operations that OpenNebula is running."""
    from onebaton.rollout.boundaries import operations
    from onebaton.rollout.steps.hand_over import HandOver

    hands_over = any(isinstance(step, HandOver) for step in plan.steps)
    if hands_over and (running := operations(cluster.api, world)):
        cluster.reporter.warn(f"the change of the leader kills what runs: {running}")


def follow_up_drivers(
    cluster: Cluster, recorder: RunRecorder, *, every: bool = False
) -> tuple[Outcome, tuple[str, ...]]:
    """Update the drivers of the hypervisors if configured; otherwise say how to do that.

    :param every: see :func:`~onebaton.rollout.drivers.report_outdated`.
    """
    from onebaton.rollout.drivers import report_outdated, update_drivers

    settings = cluster.config.rollout.hypervisors
    if cluster.config.clone is not None:
        # The hosts in its database are those of the zone that it copies.
        return "done", ()
    if not settings.sync:
        return "done", report_outdated(cluster.ctx, cluster.hypervisors, every=every)
    return update_drivers(cluster.ctx, cluster.hypervisors, settings, recorder, every=every)


class Follower(Protocol):
    """Watches a run."""

    def seen(self, world: World) -> None:
        """Called with each new observation, before the plan is made from it."""

    def before(self, step: Step, /) -> None:
        """Called before each step."""


class Change:
    """A change of a cluster that this run has locked."""

    def __init__(self, cluster: Cluster, lock: Lock, command: str) -> None:
        self.cluster = cluster
        self.run = run_id(cluster, command.split(maxsplit=1)[0])
        self._lock = lock
        self._command = command
        self._chronicle: RunRecorder | None = None
        self._probe: ServerProbe | None = None

    def require_lock(self) -> None:
        """Refuse to go on if another run took the lock; before what cannot be undone."""
        self._lock.require()

    def carry_out(self, world: World, decide: Callable[[World], Plan]) -> bool:
        """Carry out a plan while the servers are probed.

        The first plan is made from ``world`` before the probe writes to the zone, because it may be
        refused, or empty.

        :returns: whether there was anything to do.
        """
        if not decide(world).steps:
            return False
        self.take_steps(self.cluster.look, decide, probed="servers")
        return True

    def take_steps(
        self,
        observe: Callable[[], World],
        decide: Callable[[World], Plan],
        *,
        probed: Literal["nothing", "vip", "servers"] = "nothing",
        ctx: StepContext | None = None,
        followers: Sequence[Follower] = (),
        staged: Callable[[threading.Event, RunRecorder], StageBoundaries] | None = None,
    ) -> RunRecorder:
        """Take steps until the plan is empty, or the run is to stop after a stage.

        A report is kept even if the run fails or is interrupted.

        :param probed: what is probed meanwhile; ``servers`` includes the virtual IP.
        :param ctx: by default the cluster's.
        :param staged: makes what happens between stages, if the run has any.
        """
        from onebaton.rollout.runner import Clearance, Runner, RunRecorder, stop_on_signals
        from onebaton.state.journal import Journal

        cluster, ctx = self.cluster, ctx or self.cluster.ctx
        times = _step_times(cluster)
        again = cluster.options.again(self._command)
        recorder = self._chronicle = self._chronicle or RunRecorder(self.run, cluster.clock)
        observe_ctx = ctx.observe

        def before(step: Step) -> None:
            self.require_lock()
            for follower in followers:
                follower.before(step)

        def seen(world: World) -> None:
            recorder.seen(world)
            for follower in followers:
                follower.seen(world)

        def decide_and_expect(world: World) -> Plan:
            plan = decide(world)
            kinds = [step.id.partition(":")[0] for step in plan.steps]
            is_known = bool(kinds) and times.keys() >= {*kinds}
            cluster.reporter.expect(sum(times[kind] for kind in kinds) if is_known else None)
            return plan

        def observe_in_step() -> World:
            world = observe_ctx()
            recorder.seen(world)
            return world

        with _probe_zone(cluster, probed) as self._probe:
            if self._probe is not None and probed == "servers":
                followers = (self._probe, *followers)
            try:
                with stop_on_signals(cluster.reporter) as stop:
                    between = staged(stop, recorder) if staged is not None else None
                    Runner(
                        ctx=replace(ctx, observe=observe_in_step, require_lock=self.require_lock),
                        reporter=cluster.reporter,
                        observe=observe,
                        decide=decide_and_expect,
                        journal=Journal(cluster.store, cluster.clock, self.run),
                        stop=stop,
                        resume_command=again,
                        recorder=recorder,
                    ).run(
                        seen=seen,
                        before=before,
                        reached=between.reached if between else lambda _world, _plan: Clearance.GO,
                    )
            except (OnebatonError, KeyboardInterrupt) as error:
                self._report_failure(recorder, error, again)
                raise
        return recorder

    @cached_property
    def cloud(self) -> CloudGuard | None:
        """The checks of the cloud in this run; ``None`` for a clone."""
        return self.cluster.guard_cloud(self._command)

    def verify_cloud(
        self, *, strict: bool = False, again: str = "", notes: Sequence[str] = ()
    ) -> tuple[str, ...]:
        """Verify the cloud, if that is due or ``strict``; returns the warnings of all checks.

        :param again: the command that repeats the checks, if it is not this one.
        :param notes: for the report of a failure.
        :raises CloudError: if it does not work; a report is kept then.
        """
        from onebaton.rollout.runner import RunRecorder

        if self.cloud is None:
            return ()
        world = self.cluster.look()
        self.cloud.again = self.cluster.options.again(again or self._command)
        if strict or self.cloud.is_due(world):
            recorder = self._chronicle = self._chronicle or RunRecorder(
                self.run, self.cluster.clock
            )
            try:
                self.cloud.verify(world, recorder, strict=strict)
            except (OnebatonError, KeyboardInterrupt) as error:
                self._report_failure(recorder, error, self.cloud.again, notes)
                raise
        return tuple(self.cloud.warnings)

    def introduce_nodes(self) -> tuple[str, ...]:
        """After a repair, give new machines' host keys to the hypervisors; returns warnings.

        The repair is complete, so nothing here fails it.
        """
        if self.cloud is None:
            return ()
        try:
            self.cloud.warn_of_differences(self.cluster.look())
        except OnebatonError as error:
            return (f"the cloud was not checked ({error.message}): run `onebaton verify`",)
        return tuple(self.cloud.warnings)

    def _report_failure(
        self, recorder: RunRecorder, error: BaseException, again: str, notes: Sequence[str] = ()
    ) -> None:
        from onebaton.cloud.checks import CloudError

        cluster, word = self.cluster, self._command.split(maxsplit=1)[0]
        recorder.record_failure(error, again)
        what = error.message if isinstance(error, CloudError) else f"{word} {recorder.ending}"
        title = f"zone {cluster.config.zone.name}: {what}"
        try:
            view = _keep_report(cluster, recorder.view(title, self._gaps(), notes))
        except OnebatonError as problem:
            # Only a warning: the error that ended the run must reach the operator.
            cluster.reporter.warn(f"no report was kept: {problem.message}")
        else:
            for note in view.notes:
                cluster.reporter.note(note)

    def _gaps(self) -> Sequence[GapRow]:
        return self._probe.gaps() if self._probe is not None else ()

    def report(
        self, title: str, *, notes: Sequence[str] = (), nothing: Sequence[str] = ()
    ) -> ReportView:
        """Make the report; it is kept with the state if anything was done.

        :param nothing: further notes for a run that had nothing to do.
        """
        recorder = self._chronicle
        if recorder is None or not recorder.is_worth_keeping:
            said = ("nothing was to be done", *nothing)
            return ReportView(title, (), tuple(self._gaps()), said, self.run)
        return _keep_report(self.cluster, recorder.view(title, self._gaps(), notes))


def _step_times(cluster: Cluster) -> dict[str, float]:
    """How long steps took in earlier runs; nothing if no report of them can be read."""
    from onebaton.report.kept import step_times

    with contextlib.suppress(OnebatonError):
        return step_times(cluster.store)
    return {}


class ServerProbe:
    """Probes the virtual IP, and the servers that are expected to answer."""

    def __init__(self, probe: Probe) -> None:
        self._probe = probe
        self._swapped: set[str] = set()

    def seen(self, world: World) -> None:
        """Probe all members, even those that are down, except one that is being swapped."""
        healthy = {m.server.name for m in world.members if m.health is Health.HEALTHY}
        self._swapped -= healthy
        servers = (m.server for m in world.members if m.server.name not in self._swapped)
        self._probe.follow({server.name: server.endpoint for server in servers})

    def before(self, step: Step) -> None:
        """Choose the probe's rate, and stop probing a server that this step stops on purpose."""
        from onebaton.rollout.steps.hand_over import HandOver
        from onebaton.rollout.steps.retire import Fence, Park, Retire, Swap

        self._probe.expects_downtime = (
            isinstance(step, HandOver) or step.restarts_zone or step.is_urgent
        )
        match step:
            case (
                Retire(server=server)
                | Fence(server=server)
                | Park(server=server)
                | HandOver(from_server=server)
            ):
                self._probe.remove(server.name)
            case Swap(server=server):
                self._swapped.add(server.name)
                self._probe.remove(server.name)
            case _ if step.restarts_zone:
                # All servers are stopped; only the virtual IP is probed on.
                self._probe.follow({})

    def gaps(self) -> Sequence[GapRow]:
        """End the probe, and return the longest gaps that it saw."""
        # A server that the first step stopped may have got no request: that is no gap.
        rows = self._probe.stop().gaps
        return [row for row in rows if row.requests or row.longest_s >= UNANSWERED_S]


@contextlib.contextmanager
def _probe_zone(cluster: Cluster, probed: str) -> Iterator[ServerProbe | None]:
    if probed == "nothing" or not cluster.config.rollout.probe.enabled:
        yield None
        return
    probe = _make_probe(cluster)
    probe.start()
    try:
        yield ServerProbe(probe)
    finally:
        _end_probe(cluster, probe)


def remove_probes_document(cluster: Cluster) -> None:
    """Remove the document that the probe of a killed run may have left in the zone."""
    _end_probe(cluster, _make_probe(cluster))


def _make_probe(cluster: Cluster) -> Probe:
    from onebaton.zone.probe import Probe

    settings = cluster.config.rollout.probe
    return Probe(
        # While no machine holds the virtual IP, connections hang instead of being refused.
        cluster.bounded_api(settings.timeout_s, connect_timeout_s=0.5),
        cluster.clock,
        vip_endpoint=cluster.vip_endpoint,
        rate_hz=settings.rate_hz,
        member_write_rate_hz=settings.member_write_rate_hz,
        timeout_s=settings.timeout_s,
    )


def _end_probe(cluster: Cluster, probe: Probe) -> None:
    problem = probe.stop().problem
    if problem is not None:
        cluster.reporter.warn(problem)


def _keep_report(cluster: Cluster, view: ReportView) -> ReportView:
    """Save a run's report in all formats; returns it with a note of where it is."""
    from onebaton.report import kept

    place = cluster.place(kept.key_of(view.run, "html"))
    view = replace(view, notes=(*view.notes, f"kept as {place}, and as .md and .json beside it"))
    kept.keep(cluster.store, view)
    return view
