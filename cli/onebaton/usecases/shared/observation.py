"""Observes the zone of a context."""

import contextlib
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial

from onebaton.checks.health.hypervisor_checks import describe_incompatible
from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError, UsageError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.federation import FederatedZone
from onebaton.core.model.node import NodeState, SshTarget, machine_of
from onebaton.core.model.survey import CloudSurvey, Logins
from onebaton.core.model.world import World
from onebaton.core.model.zone import SOLO_ID, Server
from onebaton.machines.oned.observe import CATCH_UP_S, ROUND_S, Observer, observe_nodes
from onebaton.upgrade.rollout.observed import is_stopped_and_masked, parked

#: Seconds over which the log's growth is measured for a plan's forecast.
RATE_INTERVAL_S = 0.5


def observe(context: Context, *, with_rate: bool = False, for_rollback: bool = False) -> World:
    """An observation to draw conclusions from: it is repeated while it is inconclusive."""
    once = partial(observe_once, context, with_rate=with_rate, for_rollback=for_rollback)
    return _conclude(context, once)


def observe_uncompared(context: Context) -> World:
    """As :func:`observe`, for a command that compares the servers' data itself."""
    return context.observation_retry.settle(partial(observe_once, context), _is_urgent)


def observe_once(context: Context, *, with_rate: bool = False, for_rollback: bool = False) -> World:
    """A fresh observation; UnavailableError if no server answers at any known address.

    :param with_rate: also measure how fast the log grows, which takes time.
    :param for_rollback: see :class:`~onebaton.machines.oned.observe.Observer`.
    """
    interval_s, name = RATE_INTERVAL_S if with_rate else 0.0, context.config.zone.name
    observer = replace(_observer(context), rate_interval_s=interval_s, for_rollback=for_rollback)
    world = observer.observe()
    _require_own_machines(world, name)
    _extend_lock(context, world)
    machines = tuple(
        dict.fromkeys([*(m.host for m in world.members), *(n.host for n in world.nodes)])
    )
    with contextlib.suppress(OnebatonError):
        if context.notes.machines.load() != machines:
            context.notes.machines.save(machines)
    # OpenNebula calls every first zone "OpenNebula": operators know it by the configured name.
    return replace(world, zone=replace(world.zone, name=name))


def observe_zone_or_nodes(context: Context) -> World:
    """As :func:`observe`; if no server answers anywhere, of the nodes alone."""

    def once() -> World:
        with contextlib.suppress(UnavailableError):
            return observe_once(context, with_rate=True)
        world = observe_nodes(context.platform, context.frontends)
        _extend_lock(context, world)
        return world

    return _conclude(context, once)


def _extend_lock(context: Context, world: World) -> None:
    if context.zone_lock is not None:
        context.zone_lock.follow(world)


def _conclude(context: Context, once: Callable[[], World]) -> World:
    settled = partial(context.observation_retry.settle, once, _is_urgent)
    return context.divergence.observe(settled, _is_urgent)


def _is_urgent(world: World) -> bool:
    """Whether the zone is down until onebaton acts: in a cut, a hand-over, or a recovery."""
    is_handing_over = not any(member.is_leader for member in world.members) and any(
        is_stopped_and_masked(member) and not parked(member) for member in world.members
    )
    is_stalled = len(world.members) == 2 and world.stalled_leader is not None
    return world.cutting or is_handing_over or is_stalled


def survey_cloud(context: Context, world: World, *, log_in: Logins) -> CloudSurvey | Unknown:
    """Survey the hosts and datastores.

    Empty without a leader, and for a clone: its hosts are those of the zone that it copies.
    """
    if context.config.clone is not None or world.leader is None:
        return CloudSurvey()
    try:
        return context.cloud.survey(world.leader, log_in=log_in)
    except OnebatonError as error:
        return Unknown(error.message)


def survey_zones(context: Context, world: World) -> tuple[FederatedZone, ...] | Unknown:
    """The zones of the federation; empty without one, and without a leader."""
    try:
        return context.role.reached_in(world).survey() if world.leader is not None else ()
    except OnebatonError as error:
        return Unknown(error.message)


def read_alert(context: Context, world: World) -> str:
    """Describe the hypervisors that cannot run the zone's drivers, if there are any."""
    if not world.quorum.holds:  # the leader's API may hang
        return ""
    return describe_incompatible(survey_cloud(context, world, log_in="doubtful"), world)


def read_servers(context: Context) -> tuple[Server, ...]:
    """Read the zone's servers from the first one that answers, whether or not it leads."""
    return _observer(context).first_answer()[0].servers


def find_machines(context: Context) -> tuple[SshTarget, ...]:
    """The servers' machines and all other running nodes; if that fails, those seen last."""
    try:
        nodes = context.platform.nodes()
        servers = read_servers(context)
    except OnebatonError as error:
        seen = context.notes.machines.load()
        if not seen:
            raise
        context.reporter.warn(f"these are the machines seen last, as {error.message}")
        return seen
    running = (node.host for node in nodes if node.state is NodeState.RUNNING)
    return tuple(dict.fromkeys([*(machine_of(server, nodes) for server in servers), *running]))


def select_machines(machines: Sequence[SshTarget], node: str | None) -> list[SshTarget]:
    """The one of this name; all without a name."""
    if chosen := [machine for machine in machines if node in (None, machine.name)]:
        return chosen
    raise UsageError(
        f"there is no node {node!r}",
        resolution=f"There are {', '.join(machine.name for machine in machines)}.",
    )


def list_endpoints(context: Context) -> tuple[str, ...]:
    """Where to ask for the zone, in order; an unfinished rollout has recorded the last ones."""
    generations, record = context.config.network.generations, context.notes.rollout.load()
    configured = (context.endpoint(str(address)) for _, group in generations for address in group)
    recorded, solo = record.endpoints if record else (), _solo_server(context)
    return (context.vip_endpoint, *configured, *recorded, *([solo.endpoint] if solo else []))


def _solo_server(context: Context) -> Server | None:
    address = context.config.zone.solo_address
    return Server(SOLO_ID, address, context.endpoint(address)) if address else None


def _observer(context: Context) -> Observer:
    return Observer(
        context.api,
        context.frontends,
        context.platform,
        endpoints=list_endpoints(context),
        max_lag_records=context.config.rollout.gates.max_lag_records,
        clock=context.clock,
        deadline_s=ROUND_S * context.config.deadline_factor,
        catch_up_s=CATCH_UP_S * context.config.deadline_factor,
        last_cutover=context.notes.cutover.load(),
        solo=_solo_server(context),
    )


def _require_own_machines(world: World, zone: str) -> None:
    """Refuse a zone in which another onebaton cluster created machines: both would change it."""
    others = [
        f"{member.host.name} was created by {member.facts.cluster}"
        for member in world.members
        if member.facts is not None and member.facts.cluster not in (None, zone)
    ]
    if others:
        raise RefusedError(
            f"another onebaton cluster than {zone} created machines of this zone",
            details=others,
            resolution="Use that cluster's cluster.yaml (--config). If it is abandoned, remove "
            "/var/lib/onebaton/cluster on these machines.",
        )
