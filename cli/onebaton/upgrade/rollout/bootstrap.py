"""Bootstrap: creates a new zone on the desired nodes, by OpenNebula's procedure.

The first server starts alone and adds itself to the zone's list. The others are seeded from it and
join as in a roll. Until the second server has the whole log, only one of two voters confirms
writes, so the zone has no quorum. Only a zone without clients, or right after a cut-over, can
afford that.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.image import short_name
from onebaton.core.model.node import NodeState, SshTarget
from onebaton.core.model.world import World
from onebaton.core.model.zone import SOLO_ID, OnedSettings, Server
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.gates import (
    configured_role,
    enabled,
    enough_addresses,
    one_leader,
    parked_finding,
    revoked,
    seeds_replaceable,
    series_known,
    strays,
)
from onebaton.upgrade.rollout.observed import parked
from onebaton.upgrade.rollout.plan import (
    Choice,
    Plan,
    Rule,
    first_of,
    heal_member,
    plan_recovery,
    plan_steps,
    prepare_and_join,
    provision,
    restart,
)
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.prediction import (
    booted,
    leading_alone,
    spec_named,
    with_members,
)
from onebaton.upgrade.rollout.steps.proof import wait_leads_alone
from onebaton.upgrade.rollout.steps.step import Step, StepContext, host_named


def plan_bootstrap(desired: DesiredState, world: World) -> Plan:
    """Plan the remaining steps of a bootstrap.

    :raises RefusedError: if another zone runs at those addresses, nodes of another image exist, or
        the zone is in a state that no bootstrap leaves behind.
    """
    situation = Situation(desired, replace(world, last_cutover=None))
    if (recovery := plan_recovery(situation)) is not None:
        return recovery
    refuse_if_any(desired.zone, [*_gates(situation)], retry_command="onebaton bootstrap")
    return plan_steps(situation, lambda now: first_of(BOOTSTRAP, now), keeps_quorum=False)


def start_first_server(situation: Situation) -> Choice | None:
    first = situation.targets[0]
    others = [m for m in situation.world.members if m.server.address != first.address]
    if situation.leader is not None or others:
        return None
    return provision(situation, (first,), "it is to be the first server") or (
        BootstrapFirstServer(first.name),
        "the first server starts alone, and then leads a zone of one",
    )


def provision_nodes(situation: Situation) -> Choice | None:
    return provision(situation, situation.waiting, f"runs {situation.desired.image.version}")


BOOTSTRAP: tuple[Rule, ...] = (
    provision_nodes,
    start_first_server,
    heal_member,
    prepare_and_join,
    restart,
)


def _gates(situation: Situation) -> Iterator[Finding]:
    if situation.desired.revoked:
        yield revoked(situation)
    yield from series_known(situation)
    yield from enabled(situation)
    yield from configured_role(situation)
    yield from no_foreign_servers(situation)
    if len(situation.world.members) > 1:
        yield from one_leader(situation)
    yield from one_at_a_time(situation)
    yield from (parked_finding(member) for member in situation.world.members if parked(member))
    yield from seeds_replaceable(situation)
    first = {spec.name for spec in situation.targets[:1]}
    for node, finding in strays(situation):
        # The first server may run before any server is listed.
        if situation.world.members or node.spec.name not in first:
            yield finding
    yield from no_stopped_zone(situation)


def no_stopped_zone(situation: Situation) -> Iterator[Finding]:
    """No node belongs to a zone that is down.

    Only a running leader gives the later nodes a database, so if they have one, there was a zone.
    Machines that are switched off may have one too: after a restart of their host, all are off.
    """
    if situation.world.members:
        return
    for node in situation.world.nodes:
        if node.state is NodeState.STOPPED:
            yield Finding(
                "node-switched-off",
                f"{node.spec.name} is switched off, and may hold the database of a zone",
                f"the machine at {node.spec.address}, and no server of the zone answers",
                "Switch it on, or remove the nodes if their data is not needed "
                "(`onebaton destroy`).",
            )
    for spec in situation.targets[1:]:
        facts = situation.facts_of(spec)
        if facts is not None and facts.database is not None:
            yield Finding(
                "zone-stopped",
                f"{spec.name} holds the database of a zone, and no server of it answers",
                f"log index {facts.database.last_index}",
                "Start opennebula.service on the nodes, or remove the nodes to discard that zone "
                "(`onebaton destroy`).",
            )


def no_foreign_servers(situation: Situation) -> Iterator[Finding]:
    yield from enough_addresses(situation)
    for member in situation.old:
        server = member.server
        yield Finding(
            "zone-exists",
            "a zone already runs here",
            f"server {server.id} ({server.name}) answers at {server.endpoint} and is not on a "
            "node of the target image and size",
            "Use `onebaton rollout` to bring that zone onto this image, or configure addresses "
            "that are free.",
        )
    for node in situation.leftovers:
        yield Finding(
            "foreign-node",
            f"the node {node.spec.name} does not belong to this zone",
            f"{short_name(node.spec.image)} at {node.spec.address}",
            "Remove the cluster's nodes first (`onebaton destroy`).",
        )


def one_at_a_time(situation: Situation) -> Iterator[Finding]:
    if situation.leader is None:
        return
    down = situation.down
    unseen = (m.node for m in down if m.facts is None)
    lost = any(node is None or node.state is not NodeState.VANISHED for node in unseen)
    if len(down) > 1 or lost:
        yield Finding(
            "members-down",
            "members of the zone are down, and not because of an interrupted bootstrap",
            ", ".join(f"{m.server.name} ({m.problem or m.health.value})" for m in down),
            "Start opennebula.service on them, and check that they answer over ssh.",
        )


#: Placeholder for the secrets that the first server will create.
FUTURE_SECRETS = "to be created by the first server"


@dataclass(frozen=True, slots=True)
class BootstrapFirstServer(Step):
    """Start a zone's first server: alone, then listed as server 0, then leading.

    The step resumes after an interruption; an existing database is kept.
    """

    node: str

    @property
    def id(self) -> str:
        return f"found:{self.node}"

    def __str__(self) -> str:
        return f"create the zone on {self.node}"

    def world_after(self, situation: Situation) -> World:
        world, timeout_ms = situation.world, situation.desired.oned.election_timeout_ms
        spec = spec_named(situation, self.node)
        server = Server(0, spec.name, situation.desired.endpoint(spec.address))
        facts = replace(booted(situation), secret_digest=FUTURE_SECRETS)
        first = leading_alone(situation, server, facts, index=0, preferred=False)
        settings = world.settings or OnedSettings(
            "STANDALONE", world.zone.id, 0, timeout_ms, 500, 1000, 250_000
        )
        others = {name: f for name, f in world.node_facts.items() if name != spec.name}
        return with_members(replace(world, node_facts=others, settings=settings), (first,))

    def apply(self, ctx: StepContext, world: World) -> None:
        """Create database and secret, start alone, add it to the list, restart it as a member."""
        host = host_named(world, self.node)
        endpoint, facts = ctx.endpoint(host.address), ctx.frontends.facts(host)
        server_id = facts.server_id
        if facts.database is None:
            ctx.frontends.configuration.apply_inventory((), [host])
            # There is nothing to inherit, but this applies configuration.directory too.
            ctx.frontends.configuration.inherit_configuration(host, [host], accepted=())
            ctx.frontends.database.create_database(host)
            ctx.frontends.secrets.set_password(host, *ctx.credentials())
            server_id = None
        if server_id is None or server_id == SOLO_ID:
            _start_as(ctx, host, SOLO_ID)
            server_id = ctx.wait_for(
                f"{self.node} to answer alone",
                lambda: ctx.api.add_server(endpoint, self.node, endpoint),
                timeout_s=ctx.timeouts.start_s,
            )
        if ctx.frontends.facts(host).server_id != server_id:
            # A server that was started alone becomes a member only by a restart.
            ctx.frontends.service.stop(host, mask=False, timeout_s=ctx.timeouts.stop_s)
        _start_as(ctx, host, server_id, Server(server_id, self.node, endpoint))

    def verify(self, ctx: StepContext, world: World) -> None:
        wait_leads_alone(ctx, host_named(world, self.node))


def _start_as(ctx: StepContext, host: SshTarget, server_id: int, *servers: Server) -> None:
    if not ctx.frontends.facts(host).oned_active:
        ctx.configure(host, server_id, servers)
    # An interrupted run may have begun the start.
    ctx.frontends.service.start(host, timeout_s=ctx.timeouts.start_s)
