"""Plans a rollback, which is possible until the cut-over is final. No I/O."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.node import NodeState, machine_of, node_at
from onebaton.core.model.world import World
from onebaton.core.model.zone import Quorum, Server, majority
from onebaton.upgrade.rollback.methods import Method
from onebaton.upgrade.rollback.sides import new_machines
from onebaton.upgrade.rollback.step import RollBack
from onebaton.upgrade.rollback.undo import ReturnToNew
from onebaton.upgrade.rollout.plan import Plan, Transition


def plan_rollback(
    world: World, method: Method | None = None, on_end: Callable[[Sequence[str]], object] = str
) -> Plan:
    step = replace(choose_rollback(world), method=method or Method(), on_end=on_end)
    why = (
        "the cut-over is rolled back: its servers stop, then the old ones start on their databases"
    )
    back = Quorum(len(step.servers), len(step.servers))
    return Plan((Transition(step, why, world.quorum, during=back, after=back),))


def plan_return(world: World, step: ReturnToNew) -> Plan:
    if world.last_cutover is None or world.last_cutover.rollback is None:
        return Plan()
    why, now = "an interrupted rollback begins again, while the new generation serves", world.quorum
    return Plan((Transition(step, why, now, now, now),))


def require_possible(world: World) -> CutoverRecord:
    """Return the record of the cut-over, or refuse if it cannot be rolled back.

    It is refused if no cut-over is open, an old server has changed, or a new server that may lead
    cannot be stopped.
    """
    last_cutover = world.last_cutover
    if last_cutover is None:
        raise RefusedError(
            f"there is no cut-over of the zone {world.zone.name!r} to roll back",
            details=["none is recorded, or it was already rolled back"],
            resolution="Check the zone with `onebaton status`.",
        )
    if last_cutover.state is CutoverState.FINAL:
        raise RefusedError(
            "the cut-over is final, and the old generation is discarded: no rollback is possible",
            details=[f"the zone runs on {', '.join(s.name for s in world.zone.servers)}"],
            resolution="A dump of the old database, if there is one, can be restored by hand.",
        )
    found = [*_changed_old_servers(world, last_cutover), *_unstoppable(world, last_cutover)]
    refuse_if_any(world.zone.name, found, retry_command="onebaton rollback")
    return last_cutover


def choose_rollback(world: World) -> RollBack:
    last_cutover = require_possible(world)
    gone = {node.spec.name for node in world.nodes if node.state is NodeState.VANISHED}
    stop = tuple(sorted(new_machines(world, last_cutover).keys() - gone))
    return RollBack(stop, last_cutover.zone.servers)


def _changed_old_servers(world: World, last_cutover: CutoverRecord) -> Iterator[Finding]:
    serving = [
        name
        for name, facts in new_machines(world, last_cutover).items()
        if facts is not None and facts.oned_active and not facts.has_no_voting_peers
    ]
    listed = {member.server.address: member.facts for member in world.members}
    seen_at = {
        server: listed.get(
            server.address, world.node_facts.get(machine_of(server, world.nodes).name)
        )
        for server in last_cutover.zone.servers
    }
    # A majority of them suffices to finish an interrupted rollback.
    enough = last_cutover.state is CutoverState.ROLLING_BACK and majority(len(seen_at)) <= sum(
        map(bool, seen_at.values())
    )
    for server, facts in seen_at.items():
        host, node = machine_of(server, world.nodes), node_at(server.address, world.nodes)
        if facts is None and enough:
            continue
        if facts is None:
            seen = world.why_uninspected(host)
            if node is not None and node.state is not NodeState.RUNNING:
                seen = f"its machine is {node.state.value}"
            yield Finding(
                "old-server-lost",
                f"the old server {server.name} cannot be restored",
                seen,
                "Recover its machine. If it is permanently lost and the old generation is needed, "
                "stop and mask the new servers, and start the other old ones by hand.",
            )
            continue
        yield from _old_database(server, facts, last_cutover)
        if serving and facts.waiting is None and (facts.oned_active or not facts.oned_masked):
            wrong = "runs" if facts.oned_active else "is not masked"
            yield Finding(
                "both-generations-serve",
                f"the old server {server.name} {wrong}, and {serving[0]} serves",
                "both generations may have accepted writes: neither holds all of them",
                f"Stop and mask opennebula.service on {server.name}; check what was written there "
                "before you roll back.",
            )


def _old_database(
    server: Server, facts: FrontEndFacts, last_cutover: CutoverRecord
) -> Iterator[Finding]:
    remedy = "It has changed since it served: compare it with its dumps before you use it."
    if facts.database is None:
        yield Finding(
            "old-database-missing",
            f"the old server {server.name} has no database",
            "none was found",
            remedy,
        )
    elif facts.schema != last_cutover.schema:
        yield Finding(
            "old-schema-changed",
            f"the database of the old server {server.name} has another schema",
            f"{facts.schema}, and it was {last_cutover.schema}",
            remedy,
        )
    elif (
        server.id == last_cutover.leader_id
        and last_cutover.cut_index is not None
        and facts.database.last_applied < last_cutover.cut_index
    ):
        yield Finding(
            "old-records-missing",
            f"the old leader {server.name} lacks records that it had",
            f"{facts.database.last_applied} applied, and the cut was at {last_cutover.cut_index}",
            remedy,
        )


def _unstoppable(world: World, last_cutover: CutoverRecord) -> Iterator[Finding]:
    """Find unreachable new servers that may lead: they could keep serving beside the old ones."""
    new = world.node_facts | new_machines(world, last_cutover)
    leading = {last_cutover.node, *(m.host.name for m in world.members if m.is_leader)}
    for node in world.nodes:
        name, is_gone = node.spec.name, node.state is NodeState.VANISHED
        if name not in leading or node.spec.address in last_cutover.addresses or is_gone:
            continue
        # A running machine without facts may only lack MariaDB. The step tries to reach it.
        if new.get(name) is None and node.state is not NodeState.RUNNING:
            yield Finding(
                "new-server-unstoppable",
                f"the new server {name} cannot be stopped",
                f"its machine is {node.state.value} and does not answer over ssh at "
                f"{node.spec.address}; it may serve, now or when it is switched on",
                f"Recover {name}, or remove its machine if it is lost.",
            )
