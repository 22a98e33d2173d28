"""After a cut-over: roll it back, or finalize it.

**Rolling back** is possible until the cut-over is final. The new servers are stopped permanently
before the old ones start: two leading generations would both acknowledge writes, which could not be
merged. It can be resumed after a crash at any point, because the cut-over's record is deleted last.

**Finalizing** needs a complete and healthy new zone with its virtual IP. First the record is marked
final; then each old node is destroyed, if it is stopped and masked and no member runs on it.
Machines that onebaton did not create are left unchanged.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from onebaton.cutover.single import route_vips_back
from onebaton.errors import (
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.model import (
    CutoverPhase,
    CutoverRecord,
    FrontEndFacts,
    Health,
    Node,
    NodeState,
    Quorum,
    RaftStatus,
    Server,
    SshTarget,
    VirtualMachine,
    World,
    WritesSinceCut,
    machine_of,
    majority,
    node_at,
)
from onebaton.parallel import on_all, on_each
from onebaton.plural import plural
from onebaton.ports import Databases
from onebaton.rollout.gates import Finding, local_images_finding, refuse_if_any
from onebaton.rollout.plan import Plan, Transition
from onebaton.rollout.steps.proof import (
    require_stopped_and_masked,
    wait_one_vip_holder,
    wait_write_through,
    write_once,
)
from onebaton.rollout.steps.provision import Destroy
from onebaton.rollout.steps.step import Step, StepContext, host_named, host_of
from onebaton.waiting import Pending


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
    if last_cutover.phase is CutoverPhase.FINAL:
        raise RefusedError(
            "the cut-over is final, and the old generation is discarded: no rollback is possible",
            details=[f"the zone runs on {', '.join(s.name for s in world.zone.servers)}"],
            resolution="A dump of the old database, if there is one, can be restored by hand.",
        )
    found = [*_changed_old_servers(world, last_cutover), *_unstoppable(world, last_cutover)]
    refuse_if_any(world.zone.name, found, again="onebaton rollback")
    gone = {node.spec.name for node in world.nodes if node.state is NodeState.VANISHED}
    stop = tuple(sorted(_new_machines(world, last_cutover).keys() - gone))
    return RollBack(stop, last_cutover.zone.servers)


def plan_finalize(world: World, size: int) -> Plan:
    """Plan to destroy the old generation once the new zone has ``size`` healthy servers."""
    last_cutover = world.last_cutover
    if last_cutover is None:
        return Plan()
    if last_cutover.phase is CutoverPhase.CUTTING:
        raise RefusedError(
            "a cut-over is in progress: it cannot be finalized yet",
            details=[f"to {last_cutover.node}, which has not served yet"],
            resolution="Resume it (`onebaton rollout`), or roll it back (`onebaton rollback`).",
        )
    old = _old_nodes(world, last_cutover)
    found = [*_not_stopped_and_masked(world, old)]
    steps: list[tuple[Step, str]] = []
    if last_cutover.phase is CutoverPhase.SERVED:
        seen = {node.spec.name: world.node_facts.get(node.spec.name) for node in old}
        found += _incomplete(world, last_cutover, size)
        # The cut-over has copied the images of a single server.
        found += [
            local_images_finding(name, facts.local_places)
            for name, facts in seen.items()
            if facts and facts.local_datastores and len(last_cutover.zone.servers) > 1
        ]
        why = "the new zone is complete and healthy; after this no rollback is possible"
        steps.append((Finalize(last_cutover.zone.servers), why))
    if old:
        names = tuple(node.spec.name for node in old)
        steps.append((Destroy(names), "of the discarded generation, stopped and masked"))
    refuse_if_any(world.zone.name, found, again="onebaton finalize")
    now = world.quorum
    return Plan(tuple(Transition(step, why, now, now, now) for step, why in steps))


def _new_machines(world: World, last_cutover: CutoverRecord) -> dict[str, FrontEndFacts | None]:
    """The new generation's machines by name, with their facts; ``None`` if they do not answer."""
    nodes = {
        node.spec.name: world.node_facts.get(node.spec.name)
        for node in world.nodes
        if node.spec.address not in last_cutover.addresses
    }
    members = (m for m in world.members if m.server.address not in last_cutover.addresses)
    return nodes | {member.host.name: member.facts for member in members}


# What blocks a rollback


def _changed_old_servers(world: World, last_cutover: CutoverRecord) -> Iterator[Finding]:
    serving = [
        name
        for name, facts in _new_machines(world, last_cutover).items()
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
    enough = _is_rolling_back(last_cutover) and majority(len(seen_at)) <= sum(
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
        yield Finding(f"the old server {server.name} has no database", "none was found", remedy)
    elif facts.schema != last_cutover.schema:
        yield Finding(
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
            f"the old leader {server.name} lacks records that it had",
            f"{facts.database.last_applied} applied, and the cut was at {last_cutover.cut_index}",
            remedy,
        )


def _unstoppable(world: World, last_cutover: CutoverRecord) -> Iterator[Finding]:
    """An unreachable new server that may lead: it could keep serving beside the old ones."""
    new = world.node_facts | _new_machines(world, last_cutover)
    leading = {last_cutover.node, *(m.host.name for m in world.members if m.is_leader)}
    for node in world.nodes:
        name, is_gone = node.spec.name, node.state is NodeState.VANISHED
        if name not in leading or node.spec.address in last_cutover.addresses or is_gone:
            continue
        # A running machine without facts may only lack MariaDB. The step tries to reach it.
        if new.get(name) is None and node.state is not NodeState.RUNNING:
            yield Finding(
                f"the new server {name} cannot be stopped",
                f"its machine is {node.state.value} and does not answer over ssh at "
                f"{node.spec.address}; it may serve, now or when it is switched on",
                f"Recover {name}, or remove its machine if it is lost.",
            )


# What blocks finalizing


def _incomplete(world: World, last_cutover: CutoverRecord, size: int) -> Iterator[Finding]:
    down = [m for m in world.members if m.health is not Health.HEALTHY]
    if world.leader is None:
        yield Finding(
            "the new zone has no leader",
            f"{plural(len(world.members), 'server')} listed",
            "Make it healthy first: `onebaton status`, `onebaton rollout`.",
        )
    for member in down:
        yield Finding(
            f"server {member.server.id} ({member.server.name}) is {member.health.value}",
            member.problem or "it was not seen healthy",
            "Repair it first: a rollback is possible only while the old generation is kept.",
        )
    if len(world.members) < size:
        yield Finding(
            "the new zone is not complete",
            f"{len(world.members)} of {size} servers",
            "Let the rollout finish: `onebaton rollout`.",
        )
    leader = world.leader
    if leader is not None and world.vip_holders != (leader.host.name,):
        yield Finding(
            "the virtual IP is not on the leader's machine alone",
            f"{', '.join(world.vip_holders) or 'no machine'} holds it, {leader.host.name} leads",
            "Check the Raft hooks in oned.conf on these machines.",
        )
    again = [m.server.name for m in world.members if m.server.address in last_cutover.addresses]
    if again:
        yield Finding(
            "servers of the old generation are in the zone",
            ", ".join(again),
            "Retire them first: `onebaton rollout`.",
        )


def _not_stopped_and_masked(world: World, old: tuple[Node, ...]) -> Iterator[Finding]:
    for node in old:
        facts = world.node_facts.get(node.spec.name)
        if node.state is not NodeState.RUNNING:
            continue
        if facts is None or facts.oned_active or not facts.oned_masked:
            seen = "runs" if facts is not None and facts.oned_active else "is not seen masked"
            yield Finding(
                f"the old node {node.spec.name} is not seen stopped and masked",
                world.why_uninspected(node.host) if facts is None else f"oned {seen}",
                f"Stop and mask opennebula.service on {node.spec.name}.",
            )


def _old_nodes(world: World, last_cutover: CutoverRecord) -> tuple[Node, ...]:
    """The platform's nodes at the old servers' addresses, by name, without members.

    After finalizing, later nodes may reuse these addresses: their schema distinguishes them.
    """
    places = last_cutover.addresses - {member.server.address for member in world.members}
    there = []
    for node in sorted(world.nodes, key=lambda node: node.spec.name):
        facts = world.node_facts.get(node.spec.name)
        is_later = facts is not None and facts.schema != last_cutover.schema
        if node.spec.address in places and not (
            last_cutover.phase is CutoverPhase.FINAL and is_later
        ):
            there.append(node)
    return tuple(there)


#: The table in which the probes of a rollout write.
_DOCUMENTS = "document_pool"
NOTHING = "nothing was written since the cut"


def lost_writes(world: World, databases: Databases) -> tuple[str, ...]:
    """Describe the writes since the cut, which would be lost.

    An unreachable database is not an error here: it may be the reason for the rollback.
    """
    last_cutover = world.last_cutover
    if last_cutover is None or last_cutover.cut_index is None:
        return (NOTHING,)
    if _is_rolling_back(last_cutover) and not _has_new_leader(world, last_cutover):
        return ("the cut-over is already being rolled back: this resumes the rollback",)
    try:
        since = databases.written_since(_new_leader(world, last_cutover), last_cutover.cut_index)
    except OnebatonError as error:
        return (f"what was written since the cut is unknown: {error.message}",)
    if not since.records:
        return (NOTHING,)
    count = f"at least {since.records}" if since.purged else str(since.records)
    summary = f"what was written since the cut is lost: {count} log records{_times(since)}"
    summary += "; the log does not go back to the cut" if since.purged else ""
    changes = ", ".join(f"{table} {count}" for table, count in sorted(since.objects.items()))
    if not changes:
        return (summary,)
    own = " (the probes of the rollout write documents too)" if _DOCUMENTS in changes else ""
    return (summary, f"changes lost, by table: {changes}{own}")


def _times(since: WritesSinceCut) -> str:
    if since.first_at is None or since.last_at is None:
        return ""
    first, last = (datetime.fromtimestamp(at, UTC) for at in (since.first_at, since.last_at))
    return f", from {first:%Y-%m-%d %H:%M:%S} to {last:%Y-%m-%d %H:%M:%S} UTC"


def _is_rolling_back(last_cutover: CutoverRecord) -> bool:
    return last_cutover.phase is CutoverPhase.CUTTING and last_cutover.served_at is not None


def _has_new_leader(world: World, last_cutover: CutoverRecord) -> bool:
    """Whether a new server leads: they keep serving if a rollback was killed early."""
    return world.leader is not None and world.leader.server not in last_cutover.zone.servers


def _new_leader(world: World, last_cutover: CutoverRecord) -> SshTarget:
    """The machine of the new leader; if no server leads, the one with the newest log."""
    if world.leader is not None and _has_new_leader(world, last_cutover):
        return world.leader.host
    facts = _new_machines(world, last_cutover)
    logs = {
        name: seen_facts.database
        for name, seen_facts in facts.items()
        if seen_facts is not None and seen_facts.database
    }
    ages = {name: (log.term, log.last_index) for name, log in logs.items()}
    newest = max(ages, key=lambda name: ages[name], default=last_cutover.node)
    for node in world.nodes:
        if node.spec.name == newest:
            return node.host
    raise UnavailableError(
        f"{last_cutover.node} is gone",
        resolution="Recover its machine: only it has the writes since the cut.",
    )


def changed_machines(world: World, databases: Databases) -> tuple[str, ...]:
    """Describe the VMs that changed since the cut; none if the new generation is not serving.

    The old generation is unaware of these changes: it could start a moved VM a second time.
    """
    last_cutover = world.last_cutover
    if last_cutover is None or not (
        last_cutover.phase is CutoverPhase.SERVED or _has_new_leader(world, last_cutover)
    ):
        return ()
    leader = next(s for s in last_cutover.zone.servers if s.id == last_cutover.leader_id)
    try:
        new = databases.machines(_new_leader(world, last_cutover))
        old = databases.machines(machine_of(leader, world.nodes))
    except OnebatonError as error:
        return (f"which virtual machines changed is unknown: {error.message}",)
    return tuple(
        f"VM {oid} ({(new.get(oid) or old[oid]).name}) {change}"
        for oid in sorted(old.keys() | new.keys())
        if (change := _change(old.get(oid), new.get(oid)))
    )


def _change(old: VirtualMachine | None, new: VirtualMachine | None) -> str:
    if old is None and new is not None:
        return f"was created since the cut: {_state_of(new)}"
    if old is not None and new is None:
        return f"was deleted since the cut: {_state_of(old)} before"
    if old is None or new is None or (old.state, old.host) == (new.state, new.host):
        return ""
    return f"changed since the cut: {_state_of(new)}, {_state_of(old)} before"


def _state_of(machine: VirtualMachine) -> str:
    return f"{machine.state} on {machine.host}" if machine.host else machine.state


def describe_foreign_machines(world: World) -> tuple[str, ...]:
    """Describe the old servers on machines that onebaton did not create."""
    silent = "and does not answer: opennebula.service must stay stopped and masked there"
    return tuple(
        f"{server.name} ({server.address}) is not a node of this cluster: it stays as it is, "
        + (silent if server.name in world.unseen else "stopped and masked")
        for server in (world.last_cutover.zone.servers if world.last_cutover is not None else ())
        if node_at(server.address, world.nodes) is None
    )


# Rolling back, on request or after a failed cut-over

OldServers = Mapping[Server, SshTarget]
#: Errors of an unreachable machine.
UNREACHABLE = (UnavailableError, DeadlineError)
POLL_S = 0.1


def old_servers(last_cutover: CutoverRecord, world: World) -> OldServers:
    return {server: host_of(world, server) for server in last_cutover.zone.servers}


def stop_and_mask_all(ctx: StepContext, hosts: Sequence[SshTarget]) -> None:
    """Stop and mask ``oned`` on these machines, and check that it is stopped.

    SIGKILL is used, because a candidate ignores SIGTERM (docs/opennebula.md, "Elections"), and a
    server that will not serve again has nothing to finish.

    :raises StepFailedError: if one of them still runs or holds the virtual IP.
    :raises UnavailableError: if one of them is unreachable: it may still serve.
    """
    # cut_off_leader itself checks that oned and the virtual IP are gone. The facts are only a
    # second check, because they need MariaDB, which may be what has failed.
    on_all(hosts, lambda host: ctx.frontends.cut_off_leader(host, drain_s=0.0))
    for host, facts in on_each(hosts, ctx.frontends.facts).items():
        if isinstance(facts, FrontEndFacts):
            require_stopped_and_masked(host, facts)


def arm_auto_restart(
    ctx: StepContext, old: Sequence[SshTarget], new: SshTarget, *, after_s: float
) -> None:
    """Make the old servers restart by themselves if this run dies before a new one may lead."""
    on_all(old, ctx.auto_restart.cancel_auto_restart)
    host_keys = ctx.auto_restart.open_decision(new)

    def prepare(host: SshTarget) -> bool:
        return ctx.auto_restart.arm_auto_restart(host, new, host_keys=host_keys, after_s=after_s)

    for host, answer in on_each(old, prepare).items():
        if answer is not True:
            why = answer.message if answer else f"it cannot ask {new.name} over ssh as oneadmin"
            ctx.reporter.warn(
                f"if this run dies in the cut-over, {host.name} stays down until the same command "
                f"is run again: {why}"
            )


def bring_back(ctx: StepContext, old: OldServers, leader_id: int) -> None:
    """Start the old generation on its unchanged databases, and wait until it serves."""
    started = _start(ctx, old)
    route_vips_back(ctx, old)
    _end_warm_up(ctx, list(started), leader_id)
    leader = ctx.wait_for(
        "the old generation to elect a leader",
        lambda: _find_leader(ctx, list(old)),
        timeout_s=ctx.timeouts.election_s,
        interval_s=POLL_S,
    )
    wait_first_write(ctx)
    on_each(list(started.values()), ctx.auto_restart.cancel_auto_restart)
    if leader in started:
        wait_one_vip_holder(ctx, old[leader])
    else:
        # Its machine could not be reached to stop or start it: it has been running all the time.
        ctx.reporter.warn(f"{old[leader].name} leads, and its machine cannot be inspected")


def wait_first_write(ctx: StepContext) -> None:
    """Wait until a write through the virtual IP succeeds, polling fast: the zone is down."""
    wait_write_through(ctx, "the virtual IP", ctx.vip_endpoint, interval_s=0.05)


def forget(ctx: StepContext, new: Sequence[SshTarget]) -> None:
    """Remove the new nodes' databases, then the cut-over's record; warn of unreachable nodes."""
    for host, answer in on_each(new, ctx.copies.discard).items():
        if isinstance(answer, OnebatonError):
            ctx.reporter.warn(f"{host.name} keeps its copy of the zone: {answer.message}")
    ctx.cutover_note.forget()


def _start(ctx: StepContext, old: OldServers) -> OldServers:
    answers = on_each(
        list(old.values()),
        lambda host: ctx.frontends.start(host, timeout_s=ctx.timeouts.start_s),
    )
    problems = {h: a.message for h, a in answers.items() if isinstance(a, OnebatonError)}
    started = {server: host for server, host in old.items() if host not in problems}
    if len(started) < majority(len(old)):
        raise StepFailedError(
            f"the old generation cannot be restored: {len(started)} of {len(old)} of its servers "
            "run, and the zone is down",
            details=[f"{host.name}: {message}" for host, message in problems.items()],
            resolution="Their databases are untouched. Start opennebula.service on these "
            "machines (systemctl unmask opennebula && systemctl start opennebula), or run the same "
            "command again.",
        )
    for host, message in problems.items():
        ctx.reporter.warn(f"{host.name} could not be started: {message}")
    return started


def _end_warm_up(ctx: StepContext, started: Sequence[Server], leader_id: int) -> None:
    """Send an empty heartbeat to the server with the newest log, which ends its warm-up.

    It becomes a candidate one election timeout later, before the others (docs/opennebula.md,
    "Elections").
    """
    statuses = _raft_statuses(ctx, started)
    if not statuses or any(server.leads_in(own.state) for server, own in statuses.items()):
        return
    newest = max(
        statuses, key=lambda s: (statuses[s].log_term, statuses[s].log_index, s.id == leader_id)
    )
    highest = max(status.term for status in statuses.values())
    try:
        ctx.api.heartbeat(newest.endpoint, highest + 1)
    except OnebatonError as error:
        ctx.reporter.warn(f"{newest.name} goes through its warm-up: {error.message}")


def _find_leader(ctx: StepContext, servers: Sequence[Server]) -> Server | Pending:
    seen = _raft_statuses(ctx, servers)
    leaders = [server for server, status in seen.items() if server.leads_in(status.state)]
    if len(leaders) == 1:
        return leaders[0]
    states = (
        f"{server.name} {seen[server].state.name.lower() if server in seen else 'does not answer'}"
        for server in servers
    )
    return Pending(", ".join(states))


def _raft_statuses(ctx: StepContext, servers: Sequence[Server]) -> dict[Server, RaftStatus]:
    statuses = {}
    for server in servers:
        with suppress(UnavailableError):
            statuses[server] = ctx.api.raft_status(server.endpoint)
    return statuses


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
        return f"restore the old generation: {_named(self.servers)}"

    def check(self, ctx: StepContext, world: World) -> bool:
        record = ctx.cutover_note.load()
        if record is not None and record.phase is CutoverPhase.FINAL:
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
        served_at = record.served_at or ctx.clock.now()
        ctx.cutover_note.save(replace(record, phase=CutoverPhase.CUTTING, served_at=served_at))
        stop_and_mask_all(ctx, running)
        ctx.reporter.note(f"stopped and masked: {', '.join(h.name for h in running)}")
        bring_back(ctx, old_servers(record, world), record.leader_id)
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


@dataclass(frozen=True, slots=True)
class Finalize(Step):
    """Make a cut-over final: the old generation cannot be restored afterwards."""

    servers: tuple[Server, ...]

    @property
    def id(self) -> str:
        return "give-up:" + ",".join(str(server.id) for server in self.servers)

    def __str__(self) -> str:
        return f"discard the old generation: {_named(self.servers)}"

    def check(self, ctx: StepContext, world: World) -> bool:
        record = ctx.cutover_note.load()
        if record is None:
            raise RefusedError("there was no cut-over")
        if record.phase is CutoverPhase.CUTTING:
            raise RefusedError("the cut-over is not complete: finish it, or roll it back")
        return record.phase is not CutoverPhase.FINAL

    def apply(self, ctx: StepContext, world: World) -> None:
        old = [machine_of(server, world.nodes) for server in self.servers]
        write_once(ctx, ctx.vip_endpoint)
        answers = on_each(old, ctx.frontends.facts)
        silent = [h.name for h, answer in answers.items() if isinstance(answer, OnebatonError)]
        stop_and_mask_all(ctx, [host for host in old if host.name not in silent])
        for name in silent:
            ctx.reporter.warn(
                f"{name} cannot be reached: if it comes back, opennebula.service must stay "
                "masked there"
            )
        new = [member.host for member in world.members if member.host not in old]
        for host, answer in on_each(new, ctx.copies.settle).items():
            if isinstance(answer, OnebatonError):
                ctx.reporter.warn(f"leftovers stay on {host.name}: {answer.message}")
        record = ctx.cutover_note.load()
        if record is None:
            raise RefusedError(
                "the record of the cut-over is gone",
                resolution="Restore cutover.json under `state` from a copy.",
            )
        ctx.cutover_note.save(replace(record, phase=CutoverPhase.FINAL))


def _named(servers: Sequence[Server]) -> str:
    return ", ".join(f"{server.name} (server {server.id})" for server in servers)
