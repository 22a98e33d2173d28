"""Roll a cut-over back.

That is possible until the cut-over is final. The new servers are stopped permanently
before the old ones start: two leading generations would both acknowledge writes, which could not be
merged. It can be resumed after a crash at any point, because the cut-over's record is deleted last.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from onebaton.cutover.new_leader import forget, stop_and_mask_all
from onebaton.cutover.old_generation import OldGeneration, name_servers
from onebaton.errors import DeadlineError, RefusedError, UnavailableError
from onebaton.model.cutover import CutoverRecord, CutoverState
from onebaton.model.facts import FrontEndFacts
from onebaton.model.finding import Finding, refuse_if_any
from onebaton.model.node import NodeState, SshTarget, machine_of, node_at
from onebaton.model.world import World
from onebaton.model.zone import Quorum, Server, majority
from onebaton.parallel import on_each
from onebaton.rollback.losses import changed_machines, lost_writes, new_machines
from onebaton.rollout.plan import Plan, Transition
from onebaton.rollout.steps.proof import wait_one_vip_holder
from onebaton.rollout.steps.step import Step, StepContext, host_named
from onebaton.waiting import Pending

#: Errors of an unreachable machine.
UNREACHABLE = (UnavailableError, DeadlineError)


def plan_rollback(world: World, on_loss: Callable[[str], object] = str) -> Plan:
    """Plan to restore the old generation; writes since the cut are lost."""
    step = replace(choose_rollback(world), on_loss=on_loss)
    why = (
        "the cut-over is rolled back: its servers stop, then the old ones start on their databases"
    )
    back = Quorum(len(step.servers), len(step.servers))
    return Plan((Transition(step, why, world.quorum, during=back, after=back),))


def choose_rollback(world: World) -> "RollBack":
    """Refuse without an open cut-over, if an old server changed, or if a leader is unstoppable."""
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
    refuse_if_any(world.zone.name, found, again="onebaton rollback")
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
        if serving and (facts.oned_active or not facts.oned_masked):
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
    """An unreachable new server that may lead: it could keep serving beside the old ones."""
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


@dataclass(frozen=True, slots=True)
class RollBack(Step):
    """Stop the new machines ``stop`` permanently and restart the old ones, losing newer writes.

    :param on_loss: gets each sentence about what was lost in the end.
    """

    restarts_zone = True
    stop: tuple[str, ...]
    servers: tuple[Server, ...]
    on_loss: Callable[[str], object] = field(default=str, compare=False, repr=False)

    @property
    def id(self) -> str:
        return "reinstate:" + ",".join(str(server.id) for server in self.servers)

    def __str__(self) -> str:
        return f"restore the old generation: {name_servers(self.servers)}"

    def check(self, ctx: StepContext, world: World) -> bool:
        record = ctx.cutover_note.load()
        if record is not None and record.state is CutoverState.FINAL:
            raise RefusedError("the cut-over is final: the old generation was discarded")
        return record is not None

    def apply(self, ctx: StepContext, world: World) -> None:
        """Stop the new servers, start the old ones, and forget the cut-over.

        The record is changed first, so that a run that resumes this one observes the old
        generation.
        """
        record = ctx.cutover_note.load()
        if record is None:
            return
        running = self._reachable(ctx, world, record)
        old = OldGeneration.of(ctx, record, world)
        if record.state is not CutoverState.ROLLING_BACK:
            ctx.role.prepare_rollback(record, old.hosts)
        ctx.cutover_note.save(record.as_rolling_back(ctx.clock.now()))
        stop_and_mask_all(ctx, running)
        ctx.reporter.note(f"stopped and masked: {', '.join(h.name for h in running)}")
        old.restore()
        # Clients kept writing after the operator saw the list of losses, so it is shown again.
        for line in (*lost_writes(world, ctx.databases), *changed_machines(world, ctx.databases)):
            ctx.reporter.warn(line)
            self.on_loss(line)
        forget(ctx, running)

    def verify(self, ctx: StepContext, world: World) -> None:
        leader = ctx.wait_for(
            "the old generation to lead",
            lambda: ctx.observe().leader or Pending("no server leads"),
            timeout_s=ctx.timeouts.election_s,
        )
        wait_one_vip_holder(ctx, leader.host)

    def _reachable(
        self, ctx: StepContext, world: World, record: CutoverRecord
    ) -> tuple[SshTarget, ...]:
        """The reachable new machines; RefusedError if the others might keep serving."""
        new = tuple(host_named(world, name) for name in self.stop)
        leading = {record.node, *(m.host.name for m in world.members if m.is_leader)}
        answers = on_each(new, ctx.frontends.facts)
        lost = [host for host, answer in answers.items() if isinstance(answer, UNREACHABLE)]
        if any(host.name in leading for host in lost) or len(lost) >= majority(len(new)):
            names = ", ".join(host.name for host in lost)
            raise RefusedError(
                f"{names} cannot be reached and may serve the new zone: nothing was changed",
                details=["the writes of two generations that lead at once could not be merged"],
                resolution=f"Recover {names}, or remove its machine on the platform if it is "
                "lost; then run the same command.",
            )
        for host in lost:
            ctx.reporter.warn(
                f"{host.name} cannot be reached; when it comes back, stop and mask "
                "opennebula.service there: it would depose the old leader"
            )
        return tuple(host for host in new if host not in lost)
