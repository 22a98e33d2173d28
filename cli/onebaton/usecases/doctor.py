"""``doctor``: makes the checks of a plan, and those that only warn."""

from dataclasses import replace

from onebaton.checks.health.coverage import list_unchecked
from onebaton.checks.health.doctor import DoctorView, diagnose
from onebaton.context.context import Context
from onebaton.core.errors import ConfigError, OnebatonError, RefusedError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import BlockedError, Finding
from onebaton.core.model.references import Reference
from onebaton.core.model.world import World
from onebaton.machines.node.access.answers import query_each
from onebaton.maintenance.hypervisors.upgrade import can_reach_hosts
from onebaton.upgrade.operations.model import Origin
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.rollback_check import look_for_obstacles
from onebaton.usecases.shared.hypervisors.run import observe_hosts
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.check_inputs import collect_inputs
from onebaton.usecases.shared.planning.plan import plan_steps, require_platform
from onebaton.usecases.shared.target.target import Target
from onebaton.zone.localfiles.problems import list_findings
from onebaton.zone.localfiles.surveying import Machines


def examine(context: Context, *, window_s: float) -> DoctorView:
    context.platform.check()
    target, world = Target(context), context.divergence.compare(observe(context, with_rate=True))
    desired = target.desired_or_unbaked
    desired = target.choose(world) if desired.image.digest else desired
    context.reporter.progress(f"watching the zone for {window_s:g} s, and examining the machines")
    inputs = collect_inputs(context, desired, world, window_s=window_s, log_in=True)
    references, stranded = _find_references(context, world), _find_stranded(context, world)
    checkup = replace(inputs.checkup, references=references, stranded=stranded)
    checkup = replace(checkup, files=_check_files(context, world))
    if context.config.upgrades_hosts and can_reach_hosts(world):
        upgrade = observe_hosts(context, world, "doctor", desired.image.version)
        inputs = replace(inputs, host_findings=tuple(upgrade.run_preflight(world)))
    checkup = replace(checkup, rollback_obstacles=look_for_obstacles(context, world))
    hosts = [member.host for member in world.members if member.facts is not None]
    served = query_each(hosts, context.secret_files.list_served)
    checkup = replace(checkup, certificates=served, checked_at=context.clock.now())
    inputs = replace(inputs, checkup=checkup, under_way=context.notes.read_pending())
    if inputs.baked and not any(row.blocks for row in diagnose(inputs)):
        inputs = replace(inputs, plan_refusals=_try_plan(context, target, world))
    rows, now = diagnose(inputs), context.clock.now()
    is_blocked = any(row.blocks for row in rows)
    unchecked = list_unchecked("rollout" if desired.cut.rehearsal else "rehearse")
    return DoctorView(world.zone.name, desired.image.version, now, is_blocked, rows, unchecked)


def _try_plan(context: Context, target: Target, world: World) -> tuple[Finding, ...]:
    """Plan as a rollout does, so that it cannot be refused for a reason that no check has."""
    try:
        require_platform(context, plan_steps(context, target, world))
    except BlockedError as error:
        return tuple(error.findings)
    except (RefusedError, ConfigError) as error:
        return (Finding("", error.message, "; ".join(error.details), error.resolution or ""),)
    return ()


def _find_references(context: Context, world: World) -> tuple[Reference, ...] | Unknown:
    """Search for references. They block nothing, so a plan does not wait for this."""
    hosts = [member.host for member in world.leader_first if member.facts is not None]
    if context.config.clone is not None or not hosts:
        return ()
    context.reporter.progress("searching the configuration and the pools for the old addresses")
    try:
        return context.inspector.find_references(hosts)
    except OnebatonError as error:
        return Unknown(error.message)


def _find_stranded(context: Context, world: World) -> tuple[str, ...] | Unknown:
    if context.config.clone is not None:
        return ()
    try:
        found = context.operations.survey(leader_of(world))
    except OnebatonError as error:
        return Unknown(error.message)
    found = context.driver_results.without_kept(found)
    return tuple(str(op) for op in found if op.origin in (Origin.FORMER, Origin.OLD))


def _check_files(context: Context, world: World) -> tuple[Finding, ...] | Unknown:
    if context.config.clone is not None:
        return ()
    try:
        survey = context.mover.survey(Machines.of(world, leader_of(world).host))
    except OnebatonError as error:
        return Unknown(error.message)
    return (*list_findings(survey, context.mover.list_set_aside(survey)),)
