"""``rollout`` and ``continue``: bring the zone onto the configured image."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.views import ReportView
from onebaton.maintenance.renewal.step import STEP_ID as RENEWAL
from onebaton.output.report import kept
from onebaton.output.report.cut import CutReport
from onebaton.output.review import plan_file
from onebaton.output.review.artefact import RollbackArtefact
from onebaton.output.review.guard import PlanGuard
from onebaton.upgrade.cutover.cut import AbandonedCutError
from onebaton.upgrade.planner import PlanView, plan_roll
from onebaton.upgrade.rollout.interim import InterimStep
from onebaton.upgrade.rollout.observed import served_cutover
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.progress import goal_of
from onebaton.upgrade.rollout.runner import Runner
from onebaton.upgrade.rollout.stage_control.boundaries import BeginStage, EndStage, PauseAfterStage
from onebaton.upgrade.rollout.stage_control.hooks import StageHooks
from onebaton.upgrade.rollout.stage_control.operations import WaitForOperations
from onebaton.upgrade.rollout.stage_control.progress import Approval, is_unfinished
from onebaton.upgrade.rollout.stage_control.soak import SoakZone
from onebaton.upgrade.rollout.stage_control.state import StageControl
from onebaton.upgrade.rollout.steps.hand_over import OtherLeaderError
from onebaton.usecases.fsck import repair_after_migration
from onebaton.usecases.revert import apply_revert
from onebaton.usecases.shared.change.change import Change, begin_change
from onebaton.usecases.shared.hypervisors.driver_sync import follow_up_drivers
from onebaton.usecases.shared.hypervisors.run import HostRun
from onebaton.usecases.shared.losses import suggesting_settings
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.old_servers import read_inherited
from onebaton.usecases.shared.operations.steps import DeliverResults, RecoverOperations
from onebaton.usecases.shared.planning.plan import Decision, add_hosts, decide
from onebaton.usecases.shared.planning.review import (
    NoGuard,
    confirm_plan,
    fetch_plan_file,
    guard_plan,
    keep_plan_file,
    use_plan_options,
)
from onebaton.usecases.shared.planning.workloads import LastTrials
from onebaton.usecases.shared.rollout.changes import add_changes
from onebaton.usecases.shared.rollout.initial_checks import InitialChecks
from onebaton.usecases.shared.rollout.steps import (
    CheckCloud,
    RestartChangedNodes,
    UpdateNewNodes,
    UpgradeHypervisors,
)
from onebaton.usecases.shared.servers import recount_servers
from onebaton.usecases.shared.target.renewal import plan_renewal


class _SupersededError(Exception):
    """An earlier rollout had to be finished first, and the repository describes other nodes."""


def roll_out(given: Context, show_plan: Callable[[PlanView], None] | None = None) -> ReportView:
    """Carry out a rollout; with a reviewed plan, exactly that one.

    :param show_plan: with it, a plan that was not reviewed is shown and has to be confirmed.
    """
    try:
        return _roll_out_or_retry(given, show_plan)
    except _SupersededError:
        given.reporter.note("the earlier rollout is finished; the repository's change follows")
    with given.derive() as again:
        return roll_out(again, show_plan)


def _roll_out_or_retry(given: Context, show_plan: Callable[[PlanView], None] | None) -> ReportView:
    try:
        return _roll_out_once(given, show_plan)
    except OtherLeaderError as error:
        given.reporter.note(f"{error.message}; the rollout goes on from there")
    except AbandonedCutError as error:
        given.reporter.warn(f"{error.message}; the rollout begins a new cut")
    with given.derive() as again:
        return _roll_out_once(again, show_plan)


def _roll_out_once(given: Context, show_plan: Callable[[PlanView], None] | None) -> ReportView:
    file = plan_file.read(given.options.plan) if given.options.plan else None
    if file is not None and isinstance(file.artefact, RollbackArtefact):
        return apply_revert(given, file)
    with (
        use_plan_options(given, file) as context,
        suggesting_settings(context),
        begin_change(context, "rollout") as change,
    ):
        world, examined_at = observe(context, with_rate=True), context.clock.monotonic()
        guard = guard_plan(context, file, world)
        decision = decide(context, change.target, world)
        decision = replace(decision, plan=guard.decided(world, decision.plan))
        if file is not None:
            decision = replace(decision, numbered=tuple(step.id for step in file.artefact.steps))
            if RENEWAL not in decision.numbered:
                decision = replace(decision, renewal=Plan())
        _require_stage(context, decision)
        if _may_wait(decision):
            decision = add_hosts(context, decision, guard.hosts)
        if show_plan is not None and file is None:
            decision = confirm_plan(context, decision, show_plan)
        change.target.compare(world).record()
        change.target.record(world, has_steps=bool(decision.plan.steps))
        rollout = Rollout(change, decision, guard, examined_at)
        rollout.renew_secrets(decision.renewal)
        if not rollout.has_work():
            return rollout.report_nothing()
        rollout.begin()
        if not rollout.take_steps():
            return rollout.report_pause()
        if context.config.configuration and context.config.configuration.secrets:
            # The first nodes have copied their secrets from adopted machines.
            rollout.renew_secrets(plan_renewal(context, observe(context)))
        rollout.repair_database()
        if not rollout.update_hypervisors():
            return rollout.report_interruption()
        rollout.verify_cloud()
        report = rollout.finish()
    is_plain = file is None and given.options.until is None and given.options.version is None
    if decision.differences.is_superseded and is_plain:
        raise _SupersededError
    return report


def approve_and_resume(
    context: Context, approver: str | None, *, is_reviewed: bool = False
) -> ReportView:
    """Approve the next stage of a waiting rollout, for the steps that were left, and resume it."""
    name, notes = approver or context.initiator.actor, context.notes
    with context.hold_lock("continue"):
        progress = notes.stages.load()
        if progress is None or (waiting := progress.waiting) is None or not notes.rollout.load():
            raise RefusedError(
                "no rollout waits for an approval",
                resolution=f"To begin or resume one: {context.options.command_line('rollout')}",
            )
        stage, steps = waiting.stage, waiting.steps
        if progress.approval is not None:
            context.reporter.note(f"{stage} was approved by {progress.approval.by} already")
        else:
            approval = Approval(stage, name, context.clock.now(), waiting.run, steps)
            notes.stages.save(replace(progress, approval=approval))
            context.reporter.note(
                f"{name} approves the stage {stage}, with {len(steps)} steps left"
            )
    return resume_reviewed(context) if is_reviewed else roll_out(context)


def resume_reviewed(context: Context) -> ReportView:
    """Resume the unfinished rollout with the reviewed plan that began it."""
    if context.notes.rollout.load() is None:
        # With --break-lock, this removes the lock of a job that was killed before its first step.
        with begin_change(context, "rollout"):
            raise RefusedError(
                "no rollout is unfinished, and no run holds the lock",
                resolution="To begin one, run its job again, or pass its plan with --plan.",
            )
    with context.derive(plan=context.options.plan or fetch_plan_file(context)) as reviewed:
        return roll_out(reviewed)


def _may_wait(decision: Decision) -> bool:
    """Whether the plan can wait while the hypervisors are examined.

    Once the leader is changing, it cannot: the zone is completed first.
    """
    staged = decision.staged
    return not staged.must_continue and (decision.leader_change is not None or not staged.remaining)


def _require_stage(context: Context, decision: Decision) -> None:
    until = context.options.until
    stages = decision.staged.stages
    if until is not None and until not in stages:
        kind = "a cut-over" if "cut" in stages else "a roll"
        raise UsageError(
            f"--until {until}: this rollout is {kind}, which has no such stage",
            resolution=f"Its stages are {', '.join(stages)}.",
        )


class Rollout:
    """One run of a rollout whose plan is approved."""

    def __init__(
        self, change: Change, decision: Decision, guard: PlanGuard | NoGuard, examined_at: float
    ) -> None:
        self._numbers = change.numbers = decision.numbers
        change.durations = decision.durations
        self._change, self._decision, self._guard = change, decision, guard
        self._context = context = change.context
        self._image = image = decision.desired.image
        self._build, self._is_cut_over = decision.desired.build, "cut" in decision.staged.stages
        verb = "cut over" if self._is_cut_over else "rolled"
        self._title = f"zone {context.config.zone.name} {verb} to {image.version}"
        self._cut = CutReport(
            context.clock, decision.world, is_probed=context.config.rollout.probe.enabled
        )
        noted = context.notes.rollout.load()
        #: The record of this rollout, if the run resumes it.
        self._earlier = noted if noted is not None and noted.build == self._build else None
        self._record = goal_of(decision.desired, context.clock.now(), decision.world, noted)
        self._record = replace(self._record, lacking=self._list_lacking(), steps=self._numbers.ids)
        self._record = add_changes(context, decision, self._record, self._earlier)
        self._notes: list[str] = [*decision.effects, *decision.differences.follow_ups]
        self._include_earlier_runs()
        self._trials = LastTrials(context, decision.desired, change.resume_command)
        self._hosts = HostRun(change)
        self._initial = InitialChecks(change, decision, examined_at, self._record.lacking)
        self._hooks = StageHooks(
            change.run,
            decision.desired,
            context.config.stages,
            change.resume_command,
            context.run_hook,
            change.announcer.tell,
        )
        change.announcer.subject += f" to {image.version}"

    def _include_earlier_runs(self) -> None:
        """The report of a resumed run has the downtime of the whole rollout."""
        if self._earlier is None:
            return
        views = kept.load_rollouts(self._context.store, self._earlier.began_at)
        self._change.earlier = [view for view in views if view.run != self._change.run]
        if any(view.ending == "unfinished" for view in self._change.earlier):
            self._notes.append("an earlier run was killed, so its downtime was not measured")

    def _list_lacking(self) -> tuple[str, ...] | None:
        """List what the first plan of this rollout has shown as missing on the new nodes."""
        earlier, examined = self._earlier, self._decision.examined
        if earlier is not None and earlier.lacking is not None:
            return earlier.lacking
        return tuple(found.item for found in examined.checkup.undecided) if examined else None

    def has_work(self) -> bool:
        """Whether steps are left, or an earlier run stopped after its last step."""
        context, decision, cloud = self._context, self._decision, self._change.cloud
        is_resumed = self._earlier is not None
        progress = context.notes.stages.load()
        if not is_resumed:
            progress = None
            context.notes.stages.forget()
        return (
            len(decision.whole_plan) > len(decision.renewal)
            or (is_resumed and context.config.upgrades_hosts)
            or (is_resumed and decision.desired.syncs_hypervisors)
            or (cloud is not None and cloud.is_due(decision.world))
            or is_unfinished(progress, self._build, context.config.stages)
        )

    def begin(self) -> None:
        """Record the rollout, and announce it."""
        self._guard.take(self._change.run)
        keep_plan_file(self._context)
        if (cutover := served_cutover(self._decision.world)) and not self._is_cut_over:
            inherited = read_inherited(self._context, self._decision.world, cutover)
            self._context.notes.cutover.save(replace(cutover, is_rolled=True, inherited=inherited))
        self._context.notes.rollout.save(self._record)
        self._change.recorder.before = self._record.before
        self._change.announcer.start(self._record.changes)

    def renew_secrets(self, renewal: Plan) -> None:
        if renewal.steps:
            self._change.take_steps(partial(plan_renewal, self._context))

    def take_steps(self) -> bool:
        """Take the planned steps; return ``False`` if the run stopped between two stages."""
        desired, guard = self._decision.desired, self._guard
        with self._change.open_runner(
            lambda world: guard.decided(world, plan_roll(desired, world)),
            probed="servers",
            listeners=(self._cut, guard),
        ) as runner:
            runner.run(self._list_interim_steps(runner))
        return self._change.recorder.ending == "finished"

    def _list_interim_steps(self, runner: Runner) -> Sequence[InterimStep]:
        """Everything that happens between two planned steps, in its order."""
        context, change, options = self._context, self._change, self._context.options
        control = StageControl(
            runner,
            self._decision.desired,
            context.config.stages,
            context.notes.stages,
            self._hooks,
            approve_command=options.command_line("continue"),
        )
        finish_command = replace(options, until=None).command_line("rollout")
        return (
            DeliverResults(context.driver_results),
            RecoverOperations(context, runner, change.recovery, is_early=True),
            CheckCloud(control, self._initial, self._hosts),
            EndStage(control),
            PauseAfterStage(control, options.until, self._numbers, finish_command),
            SoakZone(control),
            BeginStage(control),
            RestartChangedNodes(control, change),
            # Only right before the leader changes:
            UpgradeHypervisors(control, self._initial, self._hosts, self._guard.hosts),
            WaitForOperations(control),
            UpdateNewNodes(control, self._initial, self._trials),
        )

    def repair_database(self) -> None:
        """Repair what the migration of a cut-over has left for ``onedb fsck``."""
        rehearsal = self._decision.desired.cut.rehearsal
        if self._is_cut_over and rehearsal is not None and rehearsal.fsck_caused:
            self._notes += repair_after_migration(self._context, rehearsal.fsck_caused)

    def update_hypervisors(self) -> bool:
        """Upgrade the hypervisors, or update only their drivers.

        :returns: ``False`` if the update was interrupted.
        """
        if self._context.config.upgrades_hosts:
            self._hosts.upgrade(self._image.version, self._guard.hosts)
            outcome, driver_notes = "done", tuple(self._hosts.notes)
        else:
            outcome, driver_notes = follow_up_drivers(self._change)
        self._notes += (*self._cut.notes(self._change.recorder.steps), *driver_notes)
        return outcome != "interrupted"

    def verify_cloud(self) -> None:
        self._notes += (*self._trials.warnings, *self._change.verify_cloud())
        self._hosts.require_no_failure(self._notes)

    def finish(self) -> ReportView:
        self._change.recorder.changes = self._record.changes
        self._forget()
        recount_servers(self._change)
        self._notes += (
            f"{name} was not created by onebaton: it stays as it is, "
            "with its oned stopped and masked"
            for name in (() if self._is_cut_over else self._record.strangers)
        )
        return self._change.report(self._title, notes=self._notes)

    def report_nothing(self) -> ReportView:
        self._change.recover(self._decision.world)
        with self._context.open_probe(start=False):
            pass  # removes the document that the probe of a killed run may have left
        self._forget()
        recount_servers(self._change)
        notes = (*self._cut.notes(), *replace(self._decision, advice=()).warnings)
        if self._decision.renewal.steps:
            self._title = f"zone {self._context.config.zone.name}: the secrets are renewed"
        return self._change.report(self._title, nothing=notes)

    def report_pause(self) -> ReportView:
        recorder, zone = self._change.recorder, self._context.config.zone.name
        title = f"zone {zone}: the rollout to {self._image.version} is paused; the zone is running"
        return self._change.report(title, notes=(*recorder.pause_reason, *self._hosts.notes))

    def report_interruption(self) -> ReportView:
        recorder = self._change.recorder
        recorder.ending = "interrupted"
        recorder.resume_command = self._change.resume_command
        return self._change.report(self._title, notes=self._notes)

    def _forget(self) -> None:
        self._context.notes.forget_rollout()
        self._guard.finished()
