"""``rollback`` and ``finalize``: what becomes of the old generation after a cut-over."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from onebaton.context import Context
from onebaton.cutover.finalize import describe_foreign_machines, plan_finalize
from onebaton.errors import RefusedError
from onebaton.hypervisors.model import Machine
from onebaton.hypervisors.record import Records
from onebaton.model.cutover import CutoverState
from onebaton.model.world import World
from onebaton.operations.record import RecoveryRecord
from onebaton.rollback.losses import changed_machines, lost_writes
from onebaton.rollback.plan import RollBack, choose_rollback, plan_rollback
from onebaton.rollout.plan import Plan
from onebaton.rollout.steps.provision import Destroy
from onebaton.rollout.steps.step import host_of, leader_of
from onebaton.usecases.change import Change, begin_change
from onebaton.usecases.host_run import HostRun, observe_hosts, require_window
from onebaton.usecases.observation import observe
from onebaton.views import ReportView


def roll_back(context: Context) -> ReportView:
    lost_in_the_end: list[str] = []

    def decide(world: World) -> Plan:
        # The last step forgets the cut-over: after it nothing is left to do.
        if world.last_cutover is None:
            return Plan()
        return plan_rollback(world, lost_in_the_end.append)

    context.platform.check()
    if Records(context.store).is_rolling_back and context.notes.cutover.load() is None:
        with begin_change(context, "rollback") as change:
            notes = _restore_drivers(change, ())
            title = f"zone {context.config.zone.name} is back on its old servers"
            return change.report(title, notes=notes, nothing=notes)
    step, lost = _assess(context)
    for line in lost:
        context.reporter.note(line)
    stopped, started = ", ".join(step.stop), ", ".join(server.name for server in step.servers)
    context.confirm(f"stop {stopped or 'no node'} and bring {started} back", "")
    with begin_change(context, "rollback") as change:
        _assess(context)
        record = context.notes.cutover.load()
        if context.config.upgrades_hosts:
            # The last step forgets the cut-over, and the drivers come after it.
            hosts = Records(context.store)
            hosts.is_rolling_back = True
            hosts.save()
        context.notes.recovery.save(RecoveryRecord(is_stale=True))
        # Every server of both generations stops or starts: only the virtual IP is probed.
        change.take_steps(decide, observer=partial(observe, for_rollback=True), probed="vip")
        context.notes.forget_changes()
        if context.config.upgrades_hosts:
            drivers = _restore_drivers(change, lost_in_the_end)
        else:
            _, drivers = change.follow_up_drivers(every=True)
        change.verify_federation((*lost_in_the_end, *drivers))
        version = (record and record.version) or "its old servers"
        title = f"zone {context.config.zone.name} is back on {version}"
        return change.report(title, notes=(*lost_in_the_end, *drivers))


def _restore_drivers(change: Change, lost: Sequence[str]) -> Sequence[str]:
    """The hosts keep their new packages, with which the old drivers run. Returns notes."""
    run = HostRun(change)
    run.upgrade(None, notes=lost)
    run.require_no_failure((*lost, *run.notes))
    return run.notes


def _assess(context: Context) -> tuple[RollBack, tuple[str, ...]]:
    """The step that rolls back, and what would be lost, a sentence each."""
    world = observe(context, for_rollback=True)
    step = choose_rollback(world)
    if (record := world.last_cutover) is not None and record.state is not CutoverState.ROLLING_BACK:
        context.role.require_reversible(record, [host_of(world, old) for old in step.servers])
    machines = changed_machines(world, context.databases)
    lost = (*lost_writes(world, context.databases), *machines)
    if machines and not context.accepted.allows_stale_objects:
        raise RefusedError(
            "the old generation is out of date about virtual machines: one could run twice",
            details=lost,
            resolution="Keep this list, and correct these machines after the rollback. To roll "
            f"back: {context.options.command_line('rollback')} --accept-loss vm_pool",
        )
    return step, lost


def finalize(context: Context) -> ReportView:
    def decide(world: World) -> Plan:
        return plan_finalize(world, context.config.zone.size)

    context.platform.check()
    world, zone = observe(context), context.config.zone.name
    steps, hosts = decide(world).steps, _check_old_front_ends(context, world)
    if steps:
        for line in describe_foreign_machines(world):
            context.reporter.note(line)
        nodes = [name for step in steps if isinstance(step, Destroy) for name in step.names]
        context.confirm(f"destroy {', '.join(nodes) or 'no node'}, and rule out a rollback", "")
    with begin_change(context, "finalize") as change:
        world = observe(context)
        if not decide(world).steps and not hosts:
            why = (
                "the last cut-over is final already"
                if world.last_cutover
                else "there was no cut-over"
            )
            return change.report(f"zone {zone} keeps no old generation", nothing=(why,))
        change.verify_cloud()
        change.take_steps(decide)
        notes = describe_foreign_machines(world)
        if hosts:
            run = HostRun(change)
            run.upgrade(leader_of(world).version, hosts, notes=notes)
            notes += tuple(run.notes)
            run.require_no_failure(notes)
        return change.report(f"zone {zone}: the last cut-over is final", notes=notes)


def _check_old_front_ends(context: Context, world: World) -> frozenset[int]:
    """Run the pre-flight of the hypervisors that have waited for this; returns their ids."""
    if not context.config.upgrades_hosts or world.last_cutover is None:
        return frozenset()
    upgrade = observe_hosts(context, world, "finalize", leader_of(world).version)
    machines = upgrade.fleet.machines.items()
    old = frozenset(n for n, m in machines if isinstance(m, Machine) and m.software.is_front_end)
    upgrade.goal = replace(upgrade.goal, only=old, defers_front_ends=False)
    upgrade.check(world)
    waves = upgrade.plan(world)
    for wave in waves:
        require_window(context, wave, upgrade.again)
        context.reporter.note(f"afterwards: {wave}")
    return old if waves else frozenset()
