"""Steps that make a seeded node a member of the zone, or start a listed server again.

A listed server weakens the quorum until it is caught up, and a server that starts slowly forces
elections. So every server is started as a waiting server (``admission.py``),
and a new one is listed only when it is ready. All new servers are started together, and each is
informed of those that will join later.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.errors import RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.facts import FrontEndFacts, WaitingState
from onebaton.core.model.node import NodeSpec, SshTarget
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import Quorum, Server, grpc_endpoint
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.admission import (
    is_waiting_as,
    list_server,
    start_outside,
    wait_until_released,
)
from onebaton.upgrade.rollout.steps.prediction import (
    booted,
    following,
    known_in,
    predict_server_ids,
    running,
    spec_named,
    with_facts,
    with_member,
    with_members,
)
from onebaton.upgrade.rollout.steps.proof import (
    prepare_start,
    require_parity,
    require_parity_or_stop,
    require_same_secrets,
    ship_until_caught_up,
    wait_caught_up,
    wait_listed_by,
    wait_write_through,
)
from onebaton.upgrade.rollout.steps.step import (
    FollowerStep,
    Step,
    StepContext,
    host_named,
    host_of,
    leader_of,
    member_named,
    require_leads,
)


@dataclass(frozen=True, slots=True)
class Join(Step):
    """Start a server, add it to the zone unless it is listed, wait until it is caught up.

    :param preferred: give it the shorter election timeout, so that it wins the one election.
    :param source: name of the machine that the log is copied from.
    :param later: nodes that will join after it; it is informed of them at its start.
    :param together: whether the ``later`` nodes are seeded, and are started at the same time.
    """

    stage = "joined"
    node: str
    preferred: bool
    source: str = field(compare=False)
    later: tuple[NodeSpec, ...] = field(compare=False, default=())
    together: bool = field(compare=False, default=False)

    @property
    def id(self) -> str:
        return f"join:{self.node}"

    def __str__(self) -> str:
        return f"join {self.node}" + (" as the preferred leader" if self.preferred else "")

    def quorum_during(self, situation: Situation) -> Quorum:
        is_listed = any(s.name == self.node and situation.member_of(s) for s in situation.targets)
        return situation.quorum if is_listed else situation.quorum.adding()

    def world_after(self, situation: Situation) -> World:
        world, spec = situation.world, spec_named(situation, self.node)
        member = situation.member_of(spec)
        seeded = situation.facts_of(spec) or booted(situation)
        others = [m for m in world.members if m is not member]
        # A listed server that never heard from the leader is removed, and joins again.
        if member is None or seeded.has_no_voting_peers:
            joining = ((s.name, situation.desired.endpoint(s.address)) for s in (spec, *self.later))
            coming = predict_server_ids(
                [m.server for m in others], (Server(-1, *s) for s in joining)
            )
            server, known = coming[0], known_in(world) | {peer.known_as for peer in coming}
        else:
            server = member.server
            known = seeded.known_servers if seeded.oned_active else known_in(world)
        joined = Member(
            server,
            Health.HEALTHY,
            raft=following(situation, server.id),
            lag=0,
            node=situation.node_of(spec),
            facts=replace(
                running(situation, seeded, server_id=server.id, preferred=self.preferred),
                known_servers=known,
                has_no_voting_peers=False,
            ),
        )
        unlisted = {name: f for name, f in world.node_facts.items() if name != spec.name}
        knowing = (_knowing(situation, m, server) for m in others)
        return with_members(replace(world, node_facts=unlisted), (*knowing, joined))

    def check(self, ctx: StepContext, world: World) -> bool:
        restart = self._restart(world)
        if restart is not None:
            return restart.check(ctx, world)
        require_leads(ctx, leader_of(world).server)
        ctx.role.prepare_list_change(leader_of(world), world.zone)
        return True

    def apply(self, ctx: StepContext, world: World) -> None:
        restart = self._restart(world)
        if restart is not None:
            restart.apply(ctx, world)
            return
        host, source = host_named(world, self.node), host_named(world, self.source)
        leader = leader_of(world).server
        listed = _others_listed(ctx, leader_of(world), host)
        coming = self._coming(ctx, leader, host, listed)
        own, servers = coming[0], (*listed, *coming)
        if not is_waiting_as(ctx, host, own, servers, preferred=self.preferred):
            self._start_together(ctx, world, listed, coming)
        # Records that are written during a slow start are shipped meanwhile. If that fails for a
        # node, the failure shows in that node's own join.
        ship = partial(ctx.frontends.raft.ship_log, source, keep_list=True)
        ctx.frontends.service.wait_admissible(
            host,
            timeout_s=ctx.timeouts.start_s,
            meanwhile=partial(on_each, self._starting(world), ship),
        )
        # With other secrets it would reject the leader's calls, and force an election.
        require_same_secrets(ctx, source, host)
        _require_followed(ctx, leader, source)
        # Raft would send these records one at a time, while the server counts against the quorum.
        ship_until_caught_up(ctx, source, host, outside=True)
        list_server(ctx, leader_of(world), host, own)
        began = ctx.clock.monotonic()
        wait_caught_up(_watching(ctx, world, host), leader, own)
        waited = ctx.clock.monotonic() - began
        ctx.reporter.detail(f"{host.name} is caught up {waited:.1f} s after it was listed")

    def verify(self, ctx: StepContext, world: World) -> None:
        """Check that the server accepts writes, and that its tables equal the source's.

        The write comes first, because a server that was just started applies no records until
        something new is committed. If the tables differ it is stopped and stays listed; the next
        run begins with it.
        """
        restart = self._restart(world)
        if restart is not None:
            restart.verify(ctx, world)
            return
        host = host_named(world, self.node)
        ctx = _watching(ctx, world, host)
        wait_write_through(ctx, host.name, ctx.endpoint(host.address))
        _note_known(ctx, world, host)
        require_parity_or_stop(ctx, host_named(world, self.source), host)
        wait_until_released(ctx, host)

    def _restart(self, world: World) -> Restart | None:
        """Return a Restart if the node is a member already, and has heard from the leader."""
        member = next((m for m in world.members if m.host.name == self.node), None)
        if member is None or (member.facts is not None and member.facts.has_no_voting_peers):
            return None
        return Restart(member.server, self.preferred, self.source)

    def _coming(
        self, ctx: StepContext, leader: Server, host: SshTarget, listed: Sequence[Server]
    ) -> tuple[Server, ...]:
        version = ctx.api.version(leader.endpoint)
        term = require_leads(ctx, leader).term
        places = [(host.name, host.address), *((spec.name, spec.address) for spec in self.later)]
        endpoints = ((name, ctx.endpoint(address)) for name, address in places)
        return predict_server_ids(
            listed,
            (Server(-1, name, at, grpc_endpoint(at, version), term) for name, at in endpoints),
        )

    def _starting(self, world: World) -> list[SshTarget]:
        names = (self.node, *(spec.name for spec in self.later if self.together))
        return [host_named(world, name) for name in names]

    def _start_together(
        self, ctx: StepContext, world: World, listed: Sequence[Server], coming: Sequence[Server]
    ) -> None:
        """Start the server outside of the zone, together with the later ones if they are seeded."""
        leading, source = leader_of(world).host, host_named(world, self.source)
        servers = (*listed, *coming)
        by_name = {server.name: server for server in coming}

        def prepare(host: SshTarget) -> None:
            # An interrupted run may have left it running.
            if ctx.frontends.facts(host).oned_active:
                ctx.frontends.service.cut_off_leader(host, drain_s=0.0)
            prepare_start(ctx, leading, source, host, by_name[host.name], outside=True)

        def start(host: SshTarget) -> None:
            preferred = self.preferred and host.name == self.node
            start_outside(ctx, host, by_name[host.name], servers, preferred=preferred)

        hosts = self._starting(world)
        on_all(hosts, prepare)
        ctx.reporter.progress(f"starting oned on {', '.join(host.name for host in hosts)}")
        on_all(hosts, start)


def _watching(ctx: StepContext, world: World, host: SshTarget) -> StepContext:
    """A context whose waits end as soon as a zone's second server fails: the zone is down then."""

    def watch() -> None:
        try:
            ctx.api.raft_status(ctx.endpoint(host.address))
        except UnavailableError as error:
            raise StepFailedError(
                f"{host.name} failed right after it was listed",
                details=[error.message],
                resolution=f"Read /var/log/one/oned.log on {host.name}, then run the same command "
                "again.",
            ) from error

    return replace(ctx, watch=watch) if len(world.members) == 1 else ctx


def _knowing(situation: Situation, member: Member, joined: Server) -> Member:
    """Predict the member after a join: it knows the joined server if it was informed of it.

    The member must have been informed at its own start, in the current term.
    """
    term = situation.leader.raft.term if situation.leader and situation.leader.raft else None
    foreseen = replace(joined, foreseen_in=term).known_as
    if member.facts is None or foreseen not in member.facts.known_servers:
        return member
    known = member.facts.known_servers | {joined.known_as}
    return replace(member, facts=replace(member.facts, known_servers=known))


def _others_listed(ctx: StepContext, leader: Member, host: SshTarget) -> tuple[Server, ...]:
    """Delete the joining server from the zone if it is listed, and return the other servers.

    A leader talks only to servers that it knew as a candidate (docs/opennebula.md, "Known
    servers"). If the leader changed just when the joining server was listed, the new leader may
    never talk to it. So the server has to be stopped, deleted, and added again.
    """
    servers = ctx.api.zone(leader.server.endpoint).servers
    unheard = [peer for peer in servers if peer.endpoint == ctx.endpoint(host.address)]
    for server in unheard:
        ctx.frontends.service.cut_off_leader(host, drain_s=0.0)
        ctx.role.delete_server(leader, server.id)
    return tuple(server for server in servers if server not in unheard)


def _require_followed(ctx: StepContext, leader: Server, source: SshTarget) -> None:
    """Check that another server follows the leader.

    A leader that is cut off from the others still believes that it leads. It could not list the new
    server, but would send it records that never become part of the zone's log.

    :raises RefusedError: if another server leads by now.
    """
    term = require_leads(ctx, leader).term
    follower = ctx.api.raft_status(ctx.endpoint(source.address))
    if follower.term != term:
        raise RefusedError(
            f"{leader.name} leads in term {term}, and {source.name} is in term "
            f"{follower.term}: there was an election",
            resolution="Run the same command again to plan from the current state.",
        )


def _note_known(ctx: StepContext, world: World, host: SshTarget) -> None:
    """Record on the machines that the joined server knows the zone, and which members know it.

    Members that were informed of the server at their start may have forgotten it, because a member
    that stands for election rereads its list. So the server is recorded as known only on members
    that are still in the same term.
    """
    leader = leader_of(world).server
    term = require_leads(ctx, leader).term
    servers = ctx.api.zone(leader.endpoint).servers
    listed = [replace(server, foreseen_in=term) for server in servers]
    ctx.frontends.raft.note_known(host, listed)
    own = next(server for server in listed if server.address == host.address)
    for member in world.members:
        known = member.facts.known_servers if member.facts is not None else frozenset()
        if not any(f"@{host.address}#" in name for name in known):
            continue
        wait_listed_by(ctx, member.host, own)
        if ctx.api.raft_status(ctx.endpoint(member.host.address)).term == term:
            ctx.frontends.raft.note_known(member.host, [own])


@dataclass(frozen=True, slots=True)
class Restart(FollowerStep):
    """Bring the log of a listed follower up to date, and start or restart it.

    A stopped follower needs this step after it was parked or swapped, after it has handed over, or
    after its join was interrupted. A running follower needs it if it does not know the servers that
    joined after its start, needs another election timeout, or was given another configuration.

    :param source: name of the machine that the log is copied from: a follower, if there is one.
    """

    stage = "joined"
    preferred: bool
    source: str = field(compare=False)

    @property
    def id(self) -> str:
        return f"restart:{self.server.name}"

    def __str__(self) -> str:
        return f"restart {self.server.name}" + (
            " as the preferred leader" if self.preferred else ""
        )

    def world_after(self, situation: Situation) -> World:
        def back(member: Member) -> Member:
            server_id = member.server.id
            facts = member.facts and replace(
                running(situation, member.facts, server_id=server_id, preferred=self.preferred),
                known_servers=known_in(situation.world),
                parked_at=None,
                is_reconfigured=False,
                is_outdated=False,
            )
            raft = following(situation, server_id)
            return replace(
                member, health=Health.HEALTHY, raft=raft, lag=0, problem=None, facts=facts
            )

        return with_member(situation.world, self.server, back)

    def apply(self, ctx: StepContext, world: World) -> None:
        """Stop the server if it needs a restart, start it as a waiting server, and admit it.

        The log is copied in bulk before that. The leader remembers where the server stopped, and
        would send all those records again, one by one: ``reset_server`` makes it skip them.
        """
        leader, source = leader_of(world), host_named(world, self.source)
        host, timeout_ms = host_of(world, self.server), ctx.timeout_ms(preferred=self.preferred)
        servers = ctx.api.zone(leader.server.endpoint).servers
        facts = ctx.frontends.facts(host)
        is_ours = any(node.host == host for node in world.nodes)
        if facts.waiting is WaitingState.ADMITTED:
            return
        if facts.oned_active and facts.waiting is None:
            knows = facts.known_servers >= {server.known_as for server in servers}
            # While another server is stopped, this one is not stopped for its timeout alone.
            others = (member.facts for member in world.members if member.server != self.server)
            one_is_down = any(other is not None and not other.oned_active for other in others)
            has_timeout = facts.election_timeout_ms == timeout_ms and not facts.is_reconfigured
            in_time = has_timeout or (one_is_down and not self.preferred)
            if not is_ours or (knows and in_time and not facts.is_outdated):
                return
            ctx.frontends.configuration.check_syntax(host)
            ctx.frontends.service.stop(host, mask=False, timeout_s=ctx.timeouts.stop_s)
        else:
            if facts.waiting is not None:
                ctx.frontends.service.stop(host, mask=False, timeout_s=ctx.timeouts.stop_s)
            prepare_start(ctx, leader.host, source, host, self.server)
        if is_ours:
            ctx.configure(host, self.server.id, servers, preferred=self.preferred)
        # A server that was just listed must get the record that lists it with the log. Without it,
        # it would still vote, and could elect a leader together with a source that is cut off.
        wait_listed_by(ctx, source, self.server)
        ctx.frontends.raft.ship_log(source, host)
        term = require_leads(ctx, leader.server).term
        ctx.frontends.service.start_waiting(host, self.server, term=term)
        ctx.frontends.service.wait_admissible(host, timeout_s=ctx.timeouts.start_s)
        ship_until_caught_up(ctx, source, host)
        ctx.api.reset_server(leader.server.endpoint, self.server.id)
        ctx.frontends.service.admit(host, term=term)

    def verify(self, ctx: StepContext, world: World) -> None:
        host = host_of(world, self.server)
        wait_caught_up(ctx, leader_of(world).server, self.server)
        wait_write_through(ctx, host.name, self.server.endpoint)
        # A server that was running was not compared before its start, so the source may be wrong.
        facts = member_named(world, self.server.name).facts
        was_serving = facts is not None and facts.oned_active and facts.waiting is None
        compare = require_parity if was_serving else require_parity_or_stop
        compare(ctx, host_named(world, self.source), host)
        wait_until_released(ctx, host)
        if ctx.frontends.facts(host).parked_at is not None:
            ctx.frontends.service.note_parked(host, None)


@dataclass(frozen=True, slots=True)
class ResetElectionTimeout(Step):
    """Write the usual election timeout into ``oned.conf``, for the next start.

    ``oned`` is not restarted, because that would be an election. The databases that only a cut-over
    needed are dropped too, on all nodes: the zone is redundant by now. If the node leads, the
    record of its known servers is updated: it read their list when it was elected.
    """

    node: str

    @property
    def id(self) -> str:
        return f"restore:{self.node}"

    def __str__(self) -> str:
        return f"restore the election timeout of {self.node}"

    def world_after(self, situation: Situation) -> World:
        leader, timeout_ms = situation.leader, situation.desired.oned.election_timeout_ms
        is_leader = leader is not None and leader.host.name == self.node

        def restored(facts: FrontEndFacts) -> FrontEndFacts:
            known = known_in(situation.world) if is_leader else facts.known_servers
            return replace(
                facts, known_servers=known, election_timeout_ms=timeout_ms, premigrated=None
            )

        return with_facts(situation.world, (self.node,), restored)

    def apply(self, ctx: StepContext, world: World) -> None:
        member = member_named(world, self.node)
        if member.facts is not None and member.facts.premigrated is not None:
            # This node is settled last: as long as it is marked as pre-migrated, this step is
            # planned again.
            others = (m for m in world.members if m is not member and m.node and m.facts)
            on_all([other.host for other in others], ctx.cutover.copies.settle)
            ctx.cutover.copies.settle(member.host)
        servers = ctx.api.zone(member.server.endpoint).servers
        ctx.configure(member.host, member.server.id, servers)
