"""Reads what the checks of ``doctor`` and of each plan judge."""

from dataclasses import replace
from functools import partial

from onebaton.checks.health.check import CloudInputs, DoctorInputs
from onebaton.checks.health.checkup import collect_checkup
from onebaton.checks.health.fault_search import Impact, search_faults
from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import in_background, on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import ConfigChange, Undecided, Unknown
from onebaton.core.model.world import Member, World
from onebaton.machines.node.oned_conf import hook_of
from onebaton.machines.node_files.changes import unread
from onebaton.maintenance.jobs.rules import describe_jobs
from onebaton.upgrade.adoption.inventory import review, review_image
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.step import desired_nodes, leader_of
from onebaton.usecases.shared.observation import survey_cloud, survey_zones
from onebaton.usecases.shared.planning.removals import list_unbaked_items


def collect_inputs(
    context: Context, desired: DesiredState, world: World, *, window_s: float, log_in: bool = False
) -> DoctorInputs:
    """Read what the doctor judges besides ``world``, over ``window_s`` seconds.

    :param log_in: to the hypervisors too. That finds no blocker, and waits for those that are down.
    """
    config, situation = context.config, Situation(desired, world)
    with in_background(partial(_search_faults, context, situation.leader, desired)) as searching:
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


def collect_cloud_inputs(context: Context, desired: DesiredState, world: World) -> CloudInputs:
    """Read only what the checks of the cloud judge, without logging in to the hypervisors."""
    config, leader = context.config, leader_of(world)
    with in_background(partial(_search_faults, context, leader, desired)) as searching:
        return CloudInputs(
            running=leader.version or "0",
            target=desired.image.version,
            examinations=context.examiner.examine([member.host for member in world.members]),
            survey=survey_cloud(context, world, log_in=False),
            faults=searching.result(),
            accepted=(*desired.cut.accepted.items, *config.fates.dropped),
            is_federated=desired.role != "standalone",
            has_containers=bool(config.podman_hosts),
            is_clone=desired.is_clone,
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
    nodes = [member.node for member in world.members if member.node is not None]
    provided = {*context.definitions.list_provided()}
    provided.update(list_unbaked_items(context, nodes, desired.image))
    found = context.inspector.take_inventory(hosts)
    foreign = {member.host.name for member in world.members if member.node is None}
    items = (i for i in found.items if i.id not in provided or not foreign.isdisjoint(i.servers))
    return (*review(replace(found, items=(*items,)), config), *of_image)


def _search_faults(
    context: Context, leader: Member | None, desired: DesiredState
) -> tuple[Impact, ...] | None:
    """Search the cloud for the target release's faults. A clone's drivers are only simulated."""
    if context.config.clone is not None or leader is None:
        return None
    read = partial(context.cloud.read_pool, leader)
    running, target = leader.version or "0", desired.image.version
    return search_faults(read, running=running, target=target, now=context.clock.now())


def _describe_jobs(context: Context, situation: Situation) -> tuple[str, ...]:
    config = context.config
    if config.clone is not None or config.inventory is None or not situation.old_leads:
        return ()
    answers = on_each([m.host for m in situation.old if m.facts], context.jobs.list_jobs)
    jobs = {host: own for host, own in answers.items() if not isinstance(own, OnebatonError)}
    unread = (f"those of {host.name} could not be listed" for host in answers if host not in jobs)
    return (*describe_jobs(jobs, config.fates), *unread)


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
