"""Steps that stop a server that does not lead: retire, fence, discard, park, and swap."""

from contextlib import suppress
from dataclasses import dataclass, replace

from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.image import short_name
from onebaton.core.model.node import NodeSpec
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import RaftState, Server, majority
from onebaton.upgrade.rollout.observed import is_stopped_and_masked
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.prediction import (
    SOME_TIME,
    stopped,
    stopped_member,
    with_member,
    with_members,
    with_new_nodes,
    without_nodes,
)
from onebaton.upgrade.rollout.steps.proof import require_stopped_and_masked, wait_leads
from onebaton.upgrade.rollout.steps.step import (
    FollowerStep,
    StepContext,
    desired_nodes,
    host_of,
    leader_of,
    require_leads,
)
from onebaton.zone.localfiles.surveying import Machines


@dataclass(frozen=True, slots=True)
class Retire(FollowerStep):
    """Take a server out of the zone: stop and mask it, then delete it.

    It is stopped first, because a deleted server that still runs keeps forcing elections: ``oned``
    votes for every server that knows the secret (docs/opennebula.md, "Elections").

    No confirmed write is lost. The deletion is a log record too, and the leader answers only when a
    majority of the others has that record and all before it.
    """

    @property
    def id(self) -> str:
        return f"retire:{self.server.id}:{self.server.name}"

    def __str__(self) -> str:
        return f"retire server {self.server.id} ({self.server.name})"

    def world_after(self, situation: Situation) -> World:
        world = situation.world
        gone = next(m for m in world.members if m.server.id == self.server.id)
        node = situation.node_at(gone.server.address)
        facts = world.node_facts
        if node is not None and gone.facts is not None:
            facts = facts | {node.spec.name: stopped(gone.facts)}
        left = (m for m in world.members if m is not gone)
        return with_members(replace(world, node_facts=facts), left)

    def check(self, ctx: StepContext, world: World) -> bool:
        ctx.role.prepare_list_change(leader_of(world), world.zone)
        return FollowerStep.check(self, ctx, world) and _is_listed(ctx, world, self.server)

    def apply(self, ctx: StepContext, world: World) -> None:
        host, leader = host_of(world, self.server), leader_of(world).server
        _wait_held_by_others(ctx, leader, self.server)
        # Collect the local files now: nothing looks at an adopted machine once it has left the
        # zone.
        ctx.mover.collect(Machines.of(world, leader_of(world).host))
        # The hand-over has stopped the old leader already.
        is_stopped = any(m.host == host and is_stopped_and_masked(m) for m in world.members)
        if not is_stopped or host.name in world.vip_holders:
            ctx.frontends.service.stop(host, mask=True, timeout_s=ctx.timeouts.stop_s)
        require_stopped_and_masked(host, ctx.frontends.facts(host))
        require_leads(ctx, leader)
        ctx.role.delete_server(leader_of(world), self.server.id)

    def verify(self, ctx: StepContext, world: World) -> None:
        _wait_unlisted(ctx, world, self.server)


@dataclass(frozen=True, slots=True)
class Fence(FollowerStep):
    """Destroy a server's machine that does not answer, then delete the server.

    The machine goes first, because its ``oned`` may still run, and would force elections once the
    server is deleted. The server may also have confirmed records that another server lacks, so the
    step first waits until a majority has them. The server can come back only on a new machine.
    """

    node: str

    @property
    def id(self) -> str:
        return f"fence:{self.server.id}:{self.node}"

    def __str__(self) -> str:
        return f"destroy {self.node}, which does not answer, and retire server {self.server.id}"

    def world_after(self, situation: Situation) -> World:
        world = without_nodes(situation.world, {self.node})
        return with_members(world, (m for m in world.members if m.server.id != self.server.id))

    def check(self, ctx: StepContext, world: World) -> bool:
        ctx.role.prepare_list_change(leader_of(world), world.zone)
        is_allowed = FollowerStep.check(self, ctx, world)
        return is_allowed and (_is_listed(ctx, world, self.server) or self._is_there(ctx))

    def apply(self, ctx: StepContext, world: World) -> None:
        if self._is_there(ctx):
            _wait_held_by_others(ctx, leader_of(world).server, self.server)
            ctx.platform.apply(desired_nodes(ctx.platform.nodes(), gone={self.node}))
        if self._is_there(ctx):
            raise RefusedError(
                f"{self.node} may still exist: {self.server.name} stays in the zone",
                resolution="Check the machine on the platform, then run the same command again.",
            )
        leader = leader_of(world).server
        require_leads(ctx, leader)
        if _is_listed(ctx, world, self.server):
            ctx.role.delete_server(leader_of(world), self.server.id)

    def verify(self, ctx: StepContext, world: World) -> None:
        _wait_unlisted(ctx, world, self.server)

    def _is_there(self, ctx: StepContext) -> bool:
        return any(node.spec.name == self.node for node in ctx.platform.nodes())


@dataclass(frozen=True, slots=True)
class Discard(FollowerStep):
    """Destroy a server's machine that is switched off; a swap re-creates it under the same id."""

    node: str

    @property
    def id(self) -> str:
        return f"discard:{self.server.id}:{self.node}"

    def __str__(self) -> str:
        return f"destroy {self.node}, which is switched off; server {self.server.id} stays listed"

    def world_after(self, situation: Situation) -> World:
        return without_nodes(situation.world, {self.node})

    def apply(self, ctx: StepContext, world: World) -> None:
        _wait_held_by_others(ctx, leader_of(world).server, self.server)
        ctx.platform.apply(desired_nodes(ctx.platform.nodes(), gone={self.node}))


def _is_listed(ctx: StepContext, world: World, server: Server) -> bool:
    """Whether the leader lists this very server, not another one that got its id."""
    return server in ctx.api.zone(leader_of(world).server.endpoint).servers


def _wait_unlisted(ctx: StepContext, world: World, server: Server) -> None:
    leader = leader_of(world).server

    def poll() -> bool | Pending:
        # A follower that has yet to apply the deletion would count the server after its election.
        for member in (m for m in world.members if m.raft and m.server.id != server.id):
            with suppress(UnavailableError):
                if server.id in {peer.id for peer in ctx.api.zone(member.server.endpoint).servers}:
                    return Pending(f"still listed on {member.server.name}")
        state = ctx.api.raft_status(leader.endpoint).state
        return state is RaftState.LEADER or Pending(f"{leader.name} is {state.name.lower()}")

    ctx.wait_for(f"{server.name} to be out of the zone", poll, timeout_s=ctx.timeouts.election_s)


@dataclass(frozen=True, slots=True)
class Park(FollowerStep):
    """Take a server out of service: stop and mask it, and leave it listed under its id.

    Before that, a marker is written on its machine: without one, a stopped and masked server looks
    as if an interrupted roll was about to retire it.
    """

    @property
    def id(self) -> str:
        return f"park:{self.server.id}:{self.server.name}"

    def __str__(self) -> str:
        server = self.server
        return f"park server {server.id} ({server.name}): stopped and masked, still listed"

    def world_after(self, situation: Situation) -> World:
        def parked(member: Member) -> Member:
            facts = member.facts and replace(member.facts, parked_at=SOME_TIME)
            return stopped_member(replace(member, facts=facts))

        return with_member(situation.world, self.server, parked)

    def apply(self, ctx: StepContext, world: World) -> None:
        host = host_of(world, self.server)
        _wait_held_by_others(ctx, leader_of(world).server, self.server)
        # An interrupted run may have noted the time already.
        since = ctx.frontends.facts(host).parked_at
        ctx.frontends.service.note_parked(host, since if since is not None else ctx.clock.now())
        ctx.frontends.service.stop(host, mask=True, timeout_s=ctx.timeouts.stop_s)

    def verify(self, ctx: StepContext, world: World) -> None:
        host = host_of(world, self.server)
        require_stopped_and_masked(host, ctx.frontends.facts(host))
        wait_leads(ctx, leader_of(world).server)


@dataclass(frozen=True, slots=True)
class Swap(FollowerStep):
    """Stop a server, and replace its machine by a new one with the same name and address.

    The server stays listed; a seed and a join bring it back under the same id.
    """

    node: NodeSpec

    @property
    def id(self) -> str:
        return f"swap:{self.server.id}:{self.node.name}"

    def __str__(self) -> str:
        return (
            f"swap server {self.server.id} ({self.server.name}): stop it, and re-create its "
            f"machine from {short_name(self.node.image)}"
        )

    def world_after(self, situation: Situation) -> World:
        world = with_member(situation.world, self.server, stopped_member)
        return with_new_nodes(situation, world, (self.node,))

    def apply(self, ctx: StepContext, world: World) -> None:
        """Stop the server, check that others have all its data, and replace the machine.

        A machine that did not answer over ssh before is destroyed without a stop, which guarantees
        that it cannot vote.
        """
        host = host_of(world, self.server)
        _wait_held_by_others(ctx, leader_of(world).server, self.server)
        try:
            ctx.frontends.service.stop(host, mask=True, timeout_s=ctx.timeouts.stop_s)
            require_stopped_and_masked(host, ctx.frontends.facts(host))
        except UnavailableError:
            if any(m.host == host and m.facts is not None for m in world.members):
                raise
        _wait_held_by_others(ctx, leader_of(world).server, self.server)
        # The node's drivers and files can take minutes, in which another server may be lost.
        ctx.removal_checks.append(
            lambda: _wait_held_by_others(ctx, leader_of(world).server, self.server)
        )
        try:
            # If another machine vanished meanwhile, it is replaced later.
            ctx.platform.apply(desired_nodes(ctx.platform.nodes(), made=[self.node]))
        finally:
            ctx.removal_checks.pop()

    def verify(self, ctx: StepContext, world: World) -> None:
        for node in ctx.platform.nodes():
            if node.spec == self.node:
                ctx.frontends.wait_ready(node.host, timeout_s=ctx.timeouts.boot_s)
        wait_leads(ctx, leader_of(world).server)


def _wait_held_by_others(ctx: StepContext, leader: Server, leaving: Server) -> None:
    """Wait until the other servers that have all the leader's records are a majority.

    Until then a confirmed write may be on a majority only because this server has it: its database
    must not be destroyed, and without it the zone may accept no writes. Another server whose disk
    is full still answers, and is only a few records behind.
    """
    servers = ctx.api.zone(leader.endpoint).servers
    others = [server for server in servers if server.id != leaving.id]
    index = require_leads(ctx, leader).log_index
    needed = majority(len(servers))

    def poll() -> bool | Pending:
        term = require_leads(ctx, leader).term
        reasons = [(peer.name, _why_not_held(ctx, peer, term, index)) for peer in others]
        holding = [name for name, why in reasons if not why]
        if len(holding) >= needed:
            return True
        return Pending(
            f"{', '.join(holding) or 'none'} hold record {index}, and {needed} must",
            [f"{name}: {why}" for name, why in reasons if why],
        )

    ctx.wait_for(
        f"{needed} of the other servers to hold record {index}",
        poll,
        timeout_s=ctx.timeouts.catch_up_s,
        interval_s=0.2,
    )


def _why_not_held(ctx: StepContext, server: Server, term: int, index: int) -> str:
    """Return the problem; empty if the server serves in this term, and has the record."""
    try:
        own = ctx.api.raft_status(server.endpoint)
    except OnebatonError as error:
        return error.summary
    serves = own.state in (RaftState.FOLLOWER, RaftState.LEADER)
    if serves and own.term == term and own.log_index >= index:
        return ""
    state = own.state.name.lower()
    return f"{state} at record {own.log_index} in term {own.term}, the leader's is {term}"
