"""``doctor``: examines the zone and its machines, also before each plan."""

from dataclasses import replace
from functools import partial

from onebaton.adoption.inventory import review, review_image
from onebaton.concurrency.parallel import in_background, on_each
from onebaton.context import Context
from onebaton.errors import OnebatonError
from onebaton.health.check import DoctorInputs
from onebaton.health.checkup import collect_checkup
from onebaton.health.doctor import DoctorView, diagnose
from onebaton.health.fault_search import Impact, search_faults
from onebaton.hypervisors.upgrade import can_reach_hosts
from onebaton.jobs.rules import describe_jobs
from onebaton.localfiles.problems import list_findings
from onebaton.localfiles.surveying import Machines
from onebaton.model.facts import ConfigChange, Undecided, Unknown
from onebaton.model.finding import Finding
from onebaton.model.references import Reference
from onebaton.model.world import World
from onebaton.node.access.answers import query_each
from onebaton.node.config.configuration import unread
from onebaton.node.config.oned_conf import hook_of
from onebaton.operations.model import Origin
from onebaton.rollout.desired import DesiredState
from onebaton.rollout.situation import Situation
from onebaton.rollout.steps.step import desired_nodes, leader_of
from onebaton.usecases.host_run import observe_hosts
from onebaton.usecases.observation import observe, survey_cloud, survey_zones
from onebaton.usecases.rollback_check import look_for_obstacles
from onebaton.usecases.target import Target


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
    rows = diagnose(replace(inputs, checkup=checkup, under_way=context.notes.read_pending()))
    is_blocked = any(row.blocks for row in rows)
    return DoctorView(world.zone.name, desired.image.version, context.clock.now(), is_blocked, rows)


def collect_inputs(
    context: Context, desired: DesiredState, world: World, *, window_s: float, log_in: bool = False
) -> DoctorInputs:
    """Read what the doctor judges besides ``world``, over ``window_s`` seconds.

    :param log_in: to the hypervisors too. That finds no blocker, and waits for those that are down.
    """
    config, situation = context.config, Situation(desired, world)
    with in_background(partial(_search_faults, context, situation)) as searching:
        checkup = collect_checkup(
            context.api,
            context.examiner.examine,
            world,
            clock=context.clock,
            window_s=window_s,
            compare=partial(_find_changed_files, context, situation),
            take_inventory=partial(find_undecided, context, desired, world),
            survey_cloud=partial(survey_cloud, context, world, log_in=log_in),
        )
        faults = searching.result()
    checkup = replace(checkup, jobs=_describe_jobs(context, situation), faults=faults)
    hook, is_baked = hook_of(config, "leader"), bool(desired.image.digest)
    monitored_at, dropped = config.zone.monitored_at, config.fates.dropped
    placement = context.platform.place(desired_nodes(world.nodes, made=situation.targets))
    return DoctorInputs(
        situation,
        checkup,
        monitored_at,
        hook,
        is_baked,
        dropped=dropped,
        placement=placement,
        zones=survey_zones(context, world),
    )


def find_undecided(context: Context, desired: DesiredState, world: World) -> tuple[Undecided, ...]:
    """What the servers have and new nodes would lack, although it has no fate."""
    config = context.config
    if config.clone is not None:
        return ()
    hosts = [member.host for member in world.leader_first if member.facts is not None]
    files = context.catalogue.configuration(desired.image) if desired.image.digest else None
    of_image = review_image(config, files, tuple(host.name for host in hosts))
    # What has left the repository is meant to go.
    found, provided = context.inspector.take_inventory(hosts), context.definitions.list_provided()
    foreign = {member.host.name for member in world.members if member.node is None}
    items = (i for i in found.items if i.id not in provided or not foreign.isdisjoint(i.servers))
    return (*review(replace(found, items=(*items,)), config), *of_image)


def _search_faults(context: Context, situation: Situation) -> tuple[Impact, ...] | None:
    """Search the cloud for the target release's faults. A clone's drivers are only simulated."""
    leader = situation.leader
    if context.config.clone is not None or leader is None:
        return None
    read = partial(context.cloud.read_pool, leader)
    running, target = leader.version or "0", situation.desired.image.version
    return search_faults(read, running=running, target=target)


def _describe_jobs(context: Context, situation: Situation) -> tuple[str, ...]:
    config = context.config
    if config.clone is not None or config.inventory is None or not situation.old_leads:
        return ()
    answers = on_each([m.host for m in situation.old if m.facts], context.jobs.list_jobs)
    jobs = {host: own for host, own in answers.items() if not isinstance(own, OnebatonError)}
    unread = (f"those of {host.name} could not be listed" for host in answers if host not in jobs)
    return (*describe_jobs(jobs, config.fates), *unread)


def _find_references(context: Context, world: World) -> tuple[Reference, ...] | Unknown:
    """They block nothing, so a plan does not wait for this search."""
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


def _find_changed_files(
    context: Context, situation: Situation
) -> tuple[ConfigChange, ...] | Unknown:
    """What an operator changed on the machine that new nodes are seeded from."""
    source, image = situation.source, situation.desired.image
    if source is None or not image.digest:
        return Unknown("there is no image yet" if source else "there is no server to examine")
    files = context.catalogue.configuration(image)
    if files is None:
        return Unknown(f"{image.short} was baked by an earlier onebaton: bake again with --force")
    try:
        return context.frontends.configuration.changed_configuration(source.host, files)
    except OnebatonError as error:
        return (unread(error),)
