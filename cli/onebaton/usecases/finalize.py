"""``finalize``: discards the old generation of a cut-over."""

from collections.abc import Iterator
from dataclasses import replace

from onebaton.context.context import Context
from onebaton.core.model.world import World
from onebaton.core.views import ReportView
from onebaton.machines.node.access.names import resolve_locally
from onebaton.maintenance.hypervisors.model import Machine
from onebaton.upgrade.cutover.finalize import describe_foreign_machines, plan_finalize
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.provision import Destroy
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.change.change import begin_change
from onebaton.usecases.shared.hypervisors.run import HostRun, observe_hosts, require_window
from onebaton.usecases.shared.observation import observe


def finalize(context: Context) -> ReportView:
    """Make the last cut-over final, and destroy the old nodes, after a confirmation.

    The plan is refused unless the new zone is complete and healthy, and the old nodes are stopped
    and masked. No rollback is possible afterwards.
    """

    def decide(world: World) -> Plan:
        return plan_finalize(world, context.config.zone.size)

    context.platform.check()
    world, zone = observe(context), context.config.zone.name
    steps, hosts = decide(world).steps, _check_old_front_ends(context, world)
    if steps:
        for line in describe_foreign_machines(world):
            context.reporter.note(line)
        nodes = [name for step in steps if isinstance(step, Destroy) for name in step.names]
        destruction = f"destroy {', '.join(nodes)}, and " if nodes else ""
        context.confirm(f"{destruction}rule out a rollback", "")
    with begin_change(context, "finalize") as change:
        world = observe(context)
        if not decide(world).steps and hosts is None:
            why = (
                "the last cut-over is final already"
                if world.last_cutover
                else "there was no cut-over"
            )
            return change.report(f"zone {zone} keeps no old generation", nothing=(why,))
        context.driver_results.finish(world)
        change.verify_cloud()
        change.take_steps(decide)
        notes = (*describe_foreign_machines(world), *_describe_hosts(context, world))
        if hosts is not None:
            run = HostRun(change)
            run.upgrade(leader_of(world).version, hosts, notes=notes)
            notes += tuple(run.notes)
            run.require_no_failure(notes)
        return change.report(f"zone {zone}: the last cut-over is final", notes=notes)


def _describe_hosts(context: Context, world: World) -> Iterator[str]:
    """Say what to do with old front-ends that host nodes."""
    hosts = context.config.podman_hosts
    addresses = {*hosts, *map(resolve_locally, hosts)}
    servers = world.last_cutover.zone.servers if world.last_cutover is not None else ()
    if names := [server.name for server in servers if {server.name, server.address} & addresses]:
        yield (
            f"keep {', '.join(names)} running: the new nodes run there. To remove the old "
            "front-end, run `apt-get remove opennebula opennebula-flow opennebula-gate "
            "opennebula-fireedge`, or the same with dnf. Do not purge them, and do not delete "
            "/var/lib/one: it may hold the datastores (docs/podman.md)"
        )


def _check_old_front_ends(context: Context, world: World) -> frozenset[int] | None:
    """Run the pre-flight of the old front-ends that are hypervisors; return their host ids.

    Their upgrade has waited for ``finalize``. Returns ``None`` if no host needs anything: no wave,
    and no removal of what the old release's drivers needed.
    """
    if not context.config.upgrades_hosts or world.last_cutover is None:
        return None
    upgrade = observe_hosts(context, world, "finalize", leader_of(world).version)
    machines = {n: one for n, one in upgrade.fleet.machines.items() if isinstance(one, Machine)}
    old = frozenset(number for number, one in machines.items() if one.software.is_front_end)
    upgrade.goal = replace(upgrade.goal, only=old, defers_front_ends=False)
    upgrade.check(world)
    waves = upgrade.plan(world)
    for wave in waves:
        require_window(context, wave, upgrade.retry_command)
        context.reporter.note(f"afterwards: {wave}")
    for effect in upgrade.list_side_effects():
        context.reporter.note(f"afterwards: {effect}")
    return old if waves or any(one.keeps_former for one in machines.values()) else None
