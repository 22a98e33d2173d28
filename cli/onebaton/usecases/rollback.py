"""``rollback``: the old generation of a cut-over serves again."""

from collections.abc import Collection, Sequence
from functools import partial

from onebaton.context.context import Context
from onebaton.context.local import Confirm
from onebaton.core.concurrency.parallel import in_background
from onebaton.core.errors import RefusedError, UsageError
from onebaton.core.model.cutover import CutoverRecord, CutoverState, RollbackMethod
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.views import ClosingNote, ReportView
from onebaton.machines.node.database.mariadb import ClientEndedError, SqlError
from onebaton.machines.node.migration.repair import Repaired, Row
from onebaton.maintenance.hypervisors.record import Records
from onebaton.output.review.use import RollbackGuard
from onebaton.upgrade.operations.record import RecoveryRecord
from onebaton.upgrade.rollback import losses, refusals
from onebaton.upgrade.rollback.keep_writes import KeepWrites
from onebaton.upgrade.rollback.methods import DiscardWrites, Method, is_undecided
from onebaton.upgrade.rollback.plan import (
    choose_rollback,
    plan_return,
    plan_rollback,
    require_possible,
)
from onebaton.upgrade.rollback.sides import find_sides, may_have_served, old_machines
from onebaton.upgrade.rollback.undo import (
    ReturnToNew,
    close_decision,
    has_open_decision,
    is_to_be_undone,
)
from onebaton.upgrade.rollout.plan import Plan
from onebaton.usecases.rollback_check import find_obstacles, require_complete_source
from onebaton.usecases.shared import old_servers
from onebaton.usecases.shared.change.change import Change, begin_change, make_step_context
from onebaton.usecases.shared.change.locking import lock_zone
from onebaton.usecases.shared.forecast import read_rollback_durations
from onebaton.usecases.shared.hypervisors.driver_sync import follow_up_drivers
from onebaton.usecases.shared.hypervisors.run import HostRun
from onebaton.usecases.shared.observation import observe

_observe = partial(observe, for_rollback=True)
_NEXT = ClosingNote(
    "next: `onebaton rollout` tries again, or `onebaton abort` removes the new nodes"
)
_NEXT_AFTER_REVERT = ClosingNote("next: `onebaton abort` removes the new nodes")
_EFFECTS = {
    RollbackMethod.KEEP: ", with all writes since the cut",
    RollbackMethod.DISCARD: ", without the writes since the cut",
    RollbackMethod.RESTART: "",
}


def roll_back(
    context: Context, *, discard: bool = False, reviewed: RollbackGuard | None = None
) -> ReportView:
    """Roll back the last cut-over, or resume an interrupted rollback.

    :param discard: discard the writes since the cut, instead of keeping them.
    :param reviewed: the guard of a reviewed plan. A reviewed rollback asks for no confirmation, and
        never discards a write.
    """
    if (until := context.options.until) is not None:
        raise UsageError(
            f"--until {until}: this plan is a rollback, which has no stages",
            resolution="Leave the option out. `onebaton rollback --check` changes nothing.",
        )
    if reviewed:
        command = "rollout"
    elif discard:
        command = "rollback --discard-writes"
    else:
        command = "rollback"
    confirm = (lambda _question, _word: None) if reviewed else context.confirm
    context.platform.check()
    has_drivers = any(kept.command == command for kept in context.driver_results.list_kept())
    is_unfinished = has_drivers or Records(context.store).is_rolling_back
    if is_unfinished and context.notes.cutover.load() is None:
        with begin_change(context, command) as change:
            change.announcer.subject = f"Rollback of zone {context.config.zone.name}"
            change.recover(observe(context))
            if has_drivers:
                context.notes.forget_changes()
            notes = _restore_drivers(change, ())
            title = f"zone {context.config.zone.name} is back on its old servers"
            return change.report(title, notes=notes, nothing=notes)
    world = _observe(context)
    if has_open_decision(world.last_cutover):
        with lock_zone(context, command):
            _require_unchanged(context, world.last_cutover)
            close_decision(make_step_context(context), world)
        world = _observe(context)
    if is_to_be_undone(world, discard=discard):
        _return_to_new(context, world, command, confirm)
        world = _observe(context)
    record, step = require_possible(world), choose_rollback(world)
    _require_reversible(context, world, record)
    method = _choose_method(context, world, record, discard=discard)
    if method.kind is RollbackMethod.KEEP:
        require_complete_source(context, world, record)
    if reviewed is not None and method.kind is RollbackMethod.DISCARD:
        raise RefusedError(
            "the reviewed rollback keeps all writes, but this one would discard them",
            resolution="See `onebaton rollback --check`.",
        )
    warnings = _check_old_servers(context, world, record, method)
    stopped, started = ", ".join(step.stop), ", ".join(server.name for server in step.servers)
    confirm(f"stop {stopped or 'no node'} and bring {started} back{_EFFECTS[method.kind]}", "")
    with begin_change(context, command) as change:
        _require_unchanged(context, record)
        _require_reversible(context, world, record)
        context.divergence.clear_marks()
        if reviewed is not None:
            reviewed.take(change.run)
        return _carry_out(change, record, method, warnings)


def _check_old_servers(
    context: Context, world: World, record: CutoverRecord, method: Method
) -> Sequence[str]:
    """Check the old servers, and show and return the warnings.

    :raises RefusedError: if the writes are kept, and the cloud would not work on the old servers.
    """
    # A run that resumes may be in the downtime, and the first run has shown the warnings.
    if record.state is CutoverState.ROLLING_BACK:
        return ()
    found: list[Finding] = []
    with in_background(partial(old_servers.find_edits, context, world, record)) as edits:
        if method.kind is RollbackMethod.KEEP:
            found += old_servers.merge_servers(old_servers.require_cloud(context, world, record))
            found += old_servers.find_references(context, world, record)
    found += edits.result()
    warnings = [f"{one.what}: {one.evidence.rstrip('.')}. {one.remedy}" for one in found]
    for warning in warnings:
        context.reporter.warn(warning)
    return warnings


def _carry_out(
    change: Change, record: CutoverRecord, method: Method, warnings: Sequence[str]
) -> ReportView:
    context, notes = change.context, [*warnings]
    change.durations = read_rollback_durations(context, record)
    zone, former = context.config.zone.name, record.version or "its old servers"
    change.announcer.subject = f"Rollback of zone {zone} to {former}"

    def decide(world: World) -> Plan:
        # The last step forgets the cut-over: after it nothing is left to do.
        return plan_rollback(world, method, finish) if world.last_cutover else Plan()

    def finish(reported: Sequence[str]) -> None:
        notes.extend(reported)
        if method.kind is not RollbackMethod.KEEP:
            context.notes.recovery.save(RecoveryRecord(is_stale=True))
        if context.config.upgrades_hosts:
            hosts = Records(context.store)
            hosts.is_rolling_back = True
            hosts.save()

    with change.reporting_failure(notes=notes):
        # Every server of both generations stops or starts: only the virtual IP is probed.
        change.take_steps(decide, observer=_observe, probed="vip")
    context.notes.forget_changes()
    notes += _restore_drivers(change, notes)
    change.verify_federation(notes)
    # A reverted configuration runs as `rollout`, and no longer names the new release.
    following = _NEXT_AFTER_REVERT if change.command == "rollout" else _NEXT
    return change.report(f"zone {zone} is back on {former}", notes=(*notes, following))


def _return_to_new(context: Context, world: World, command: str, confirm: Confirm) -> None:
    step = ReturnToNew(context.reversal)
    confirm(f"{step}, before the interrupted rollback begins again", "")
    with begin_change(context, command) as change:
        _require_unchanged(context, world.last_cutover)
        change.announcer.subject = f"Return of zone {context.config.zone.name} to its new servers"
        change.take_steps(partial(plan_return, step=step), observer=_observe, probed="vip")


def _choose_method(
    context: Context, world: World, record: CutoverRecord, *, discard: bool
) -> Method:
    """Choose whether the rollback keeps the writes, discards them, or only restarts servers."""
    if record.rollback is not None:
        kind = record.rollback.method
        context.reporter.note(
            "the cut-over is already being rolled back: this resumes the rollback"
        )
    elif not may_have_served(world, record) or _has_old_started(world, record):
        kind = RollbackMethod.RESTART
    # Earlier versions of onebaton had no other method, and recorded none.
    elif discard or record.state is CutoverState.ROLLING_BACK:
        kind = RollbackMethod.DISCARD
    else:
        kind = RollbackMethod.KEEP
        _require_no_obstacle(context, world, record)
    if kind is RollbackMethod.KEEP:
        return KeepWrites(
            context.reversal, partial(old_servers.require_cloud, context), partial(_repair, context)
        )
    if kind is RollbackMethod.RESTART:
        return Method()
    resume_command = context.options.command_line("rollback --discard-writes")
    method = DiscardWrites(context.reversal, discard, resume_command)
    method.require_permission(world, record)
    if is_undecided(world, record):
        _show_losses(context, world, record)
    return method


def _show_losses(context: Context, world: World, record: CutoverRecord) -> None:
    sides = find_sides(world, record)
    lost = losses.lost_writes(sides, context.cutover.databases)
    with context.reversal.compare(sides) as comparison:
        found = losses.compare(comparison, sides)
    for line in (*lost, *losses.describe_differences(found)):
        context.reporter.note(line)


def _repair(context: Context, host: SshTarget, rows: Collection[Row]) -> Repaired:
    return context.repairer.repair(host, rows)


def _require_no_obstacle(context: Context, world: World, record: CutoverRecord) -> None:
    """A lost connection is an error of its own, so that nobody is advised to discard writes."""
    try:
        obstacles = find_obstacles(context, world, record)
    except ClientEndedError:
        raise
    except SqlError as error:
        obstacles = (refusals.unreadable(error.summary),)
    refusals.refuse_obstacles(obstacles)


def _has_old_started(world: World, record: CutoverRecord) -> bool:
    """Whether an old server runs again during the cut-over, so that its database is in use.

    It has started by itself, or in a rollback by an earlier version of onebaton.
    """
    return record.is_switching and any(f.oned_active for f in old_machines(world, record).values())


def _require_reversible(context: Context, world: World, record: CutoverRecord) -> None:
    if record.state is not CutoverState.ROLLING_BACK:
        context.role.require_reversible(record, find_sides(world, record).old)


def _require_unchanged(context: Context, record: CutoverRecord | None) -> None:
    if context.notes.cutover.load() != record:
        raise RefusedError(
            "another run has changed the cut-over meanwhile",
            resolution="Run the same command again.",
        )


def _restore_drivers(change: Change, earlier: Sequence[str]) -> Sequence[str]:
    """Put the old release's drivers back on the hypervisors; return notes.

    The hosts keep their new packages, because the old drivers work with them.
    """
    if not Records(change.context.store).is_rolling_back:
        return follow_up_drivers(change, every=True)[1]
    run = HostRun(change)
    run.upgrade(None, notes=earlier)
    run.require_no_failure((*earlier, *run.notes))
    return run.notes
