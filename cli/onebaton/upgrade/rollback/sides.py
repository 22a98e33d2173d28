"""Both generations of a cut-over, as an observation shows them. No I/O."""

from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.upgrade.cutover.phase import has_written, is_released
from onebaton.upgrade.rollback.model import Sides
from onebaton.upgrade.rollout.steps.step import host_named, host_of


def new_machines(world: World, last_cutover: CutoverRecord) -> dict[str, FrontEndFacts | None]:
    """The new generation's machines by name, with their facts; ``None`` if they do not answer."""
    nodes = {
        node.spec.name: world.node_facts.get(node.spec.name)
        for node in world.nodes
        if node.spec.address not in last_cutover.addresses
    }
    members = (m for m in world.members if m.server.address not in last_cutover.addresses)
    return nodes | {member.host.name: member.facts for member in members}


def old_machines(world: World, record: CutoverRecord) -> dict[SshTarget, FrontEndFacts]:
    """The old generation's machines that answer, with their facts; the leader comes first."""
    seen = world.node_facts | {member.host.name: member.facts for member in world.members}
    servers = sorted(record.zone.servers, key=lambda server: server.id != record.leader_id)
    hosts = (host_of(world, server) for server in servers)
    return {host: facts for host in hosts if (facts := seen.get(host.name)) is not None}


def find_sides(world: World, record: CutoverRecord) -> Sides:
    leader = world.leader.host.name if world.leader is not None else ""
    # Only a single server is cut over to the same schema. In a larger zone, a database of the old
    # schema is an unmigrated seed.
    seeded = record.schema if len(record.zone.servers) > 1 else None
    ranks = sorted(
        (
            name != leader,
            facts.database.passed_over is not None,
            -facts.database.last_applied,
            name != record.node,
            name,
            facts.schema.local,
        )
        for name, facts in new_machines(world, record).items()
        if facts and facts.database and facts.schema and facts.schema != seeded
    )
    schema = ranks[0][-1] if ranks else record.schema.local
    new = tuple(host_named(world, name) for *_, name, own in ranks if own == schema)
    return Sides(record, tuple(old_machines(world, record)), new, schema)


def may_have_served(world: World, record: CutoverRecord) -> bool:
    """Whether the new generation has accepted writes, or may do so at any moment."""
    if record.cut_index is None:
        return False
    if record.state is not CutoverState.CUTTING:
        return True
    if (first := new_machines(world, record).get(record.node)) is None:
        return False
    # A failed cut masks the new server, and may then allow the old servers to start by themselves.
    return has_written(record, first) or (is_released(record, first) and not first.oned_masked)


def has_new_leader(world: World, record: CutoverRecord) -> bool:
    return world.leader is not None and world.leader.server not in record.zone.servers
