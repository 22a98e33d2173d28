"""Builds the worlds that steps predict for the planner. Nothing here talks to a machine."""

from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import replace

from onebaton.core.model.facts import FrontEndFacts, LogPosition
from onebaton.core.model.node import Node, NodeSpec, NodeState
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import RaftState, RaftStatus, Server
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.step import desired_nodes

#: Placeholders for a time and a machine identity that are not known yet.
SOME_TIME, SOME_MACHINE = 0.0, "to be created"


def predict_server_ids(listed: Iterable[Server], joining: Iterable[Server]) -> tuple[Server, ...]:
    """Predict ids: each is one above the highest listed (docs/opennebula.md, "Calls")."""
    next_id = 1 + max((server.id for server in listed), default=-1)
    return tuple(replace(server, id=number) for number, server in enumerate(joining, next_id))


def spec_named(situation: Situation, name: str) -> NodeSpec:
    return next(spec for spec in situation.targets if spec.name == name)


def known_in(world: World) -> frozenset[str]:
    """The servers that a server knows if it is started now."""
    return frozenset(m.server.known_as for m in world.members)


def with_members(world: World, members: Iterable[Member]) -> World:
    ordered = tuple(sorted(members, key=lambda m: m.server.id))
    servers = tuple(sorted(m.server for m in ordered))
    return replace(world, members=ordered, zone=replace(world.zone, servers=servers))


def with_member(world: World, server: Server, change: Callable[[Member], Member]) -> World:
    members = tuple(change(m) if m.server.id == server.id else m for m in world.members)
    return replace(world, members=members)


def with_facts(
    world: World, names: Iterable[str], change: Callable[[FrontEndFacts], FrontEndFacts]
) -> World:
    chosen = set(names)
    outside = {n: change(f) if n in chosen else f for n, f in world.node_facts.items()}
    inside = chosen - outside.keys()
    members = tuple(
        replace(m, facts=change(m.facts)) if m.facts is not None and m.host.name in inside else m
        for m in world.members
    )
    return replace(world, members=members, node_facts=outside)


def without_nodes(world: World, names: Container[str]) -> World:
    """The world without these nodes, and without those that vanished: see ``desired_nodes``."""
    staying = desired_nodes(world.nodes, gone=names)
    nodes = tuple(node for node in world.nodes if node.spec in staying)
    members = tuple(m if m.node in (None, *nodes) else replace(m, node=None) for m in world.members)
    facts = {name: seen for name, seen in world.node_facts.items() if name not in names}
    return replace(world, nodes=nodes, members=members, node_facts=facts)


def with_new_nodes(situation: Situation, world: World, specs: Sequence[NodeSpec]) -> World:
    world = without_nodes(world, {spec.name for spec in specs})
    made = {spec.address: Node(spec, NodeState.RUNNING, SOME_MACHINE) for spec in specs}
    members = tuple(
        replace(m, node=made[m.server.address], facts=booted(situation))
        if m.server.address in made
        else m
        for m in world.members
    )
    listed = {m.server.address for m in members}
    facts = {spec.name: booted(situation) for spec in specs if spec.address not in listed}
    nodes = tuple(sorted([*made.values(), *world.nodes], key=lambda node: node.spec.name))
    return replace(world, nodes=nodes, members=members, node_facts=world.node_facts | facts)


def booted(situation: Situation) -> FrontEndFacts:
    return FrontEndFacts(
        oned_active=False,
        oned_masked=False,
        oned_enabled=False,
        holds_vip=False,
        server_id=None,
        package_version=situation.desired.image.version,
        database=None,
        schema=None,
        secret_digest=None,
        known_servers=frozenset(),
        disk_free_bytes=0,
    )


def running(
    situation: Situation, facts: FrontEndFacts, *, server_id: int, preferred: bool
) -> FrontEndFacts:
    desired = situation.desired
    return replace(
        facts,
        oned_active=True,
        oned_masked=False,
        oned_enabled=True,
        server_id=server_id,
        election_timeout_ms=(
            desired.preferred_timeout_ms if preferred else desired.oned.election_timeout_ms
        ),
    )


def stopped(facts: FrontEndFacts) -> FrontEndFacts:
    return replace(facts, oned_active=False, oned_masked=True, oned_enabled=False, holds_vip=False)


def stopped_member(member: Member) -> Member:
    facts = member.facts and stopped(member.facts)
    return replace(member, health=Health.UNHEALTHY, raft=None, lag=None, facts=facts)


def leading_alone(
    situation: Situation, server: Server, facts: FrontEndFacts, *, index: int, preferred: bool
) -> Member:
    """Predict the only server of a zone, as its leader.

    :param index: the index of the last record in its log.
    """
    return Member(
        server,
        Health.HEALTHY,
        raft=RaftStatus(server.id, RaftState.LEADER, 1, server.id, index, index, 1, -1),
        lag=0,
        node=situation.node_at(server.address),
        facts=replace(
            running(situation, facts, server_id=server.id, preferred=preferred),
            premigrated=None,
            database=LogPosition(index, index, 1),
            schema=situation.desired.image.schema,
            holds_vip=True,
            known_servers=frozenset({server.known_as}),
        ),
    )


def following(situation: Situation, server_id: int) -> RaftStatus:
    leader = situation.leader
    if leader is None or leader.raft is None:
        return RaftStatus(server_id, RaftState.FOLLOWER, 1, -1, 0, 0, 1, -1)
    return replace(leader.raft, server_id=server_id, state=RaftState.FOLLOWER)
