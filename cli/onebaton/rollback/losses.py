"""Describes what a rollback loses: the writes since the cut, and changes of VMs."""

from datetime import UTC, datetime

from onebaton.errors import OnebatonError, UnavailableError
from onebaton.model.cutover import CutoverRecord, CutoverState, WritesSinceCut
from onebaton.model.facts import FrontEndFacts
from onebaton.model.node import SshTarget, machine_of
from onebaton.model.world import World
from onebaton.model.zone import VirtualMachine
from onebaton.ports import Databases

#: The table in which the probes of a rollout write.
_DOCUMENTS = "document_pool"
NOTHING = "nothing was written since the cut"


def new_machines(world: World, last_cutover: CutoverRecord) -> dict[str, FrontEndFacts | None]:
    """The new generation's machines by name, with their facts; ``None`` if they do not answer."""
    nodes = {
        node.spec.name: world.node_facts.get(node.spec.name)
        for node in world.nodes
        if node.spec.address not in last_cutover.addresses
    }
    members = (m for m in world.members if m.server.address not in last_cutover.addresses)
    return nodes | {member.host.name: member.facts for member in members}


def lost_writes(world: World, databases: Databases) -> tuple[str, ...]:
    """Describe the writes since the cut, which would be lost.

    An unreachable database is not an error here: it may be the reason for the rollback.
    """
    last_cutover = world.last_cutover
    if last_cutover is None or last_cutover.cut_index is None:
        return (NOTHING,)
    if last_cutover.state is CutoverState.ROLLING_BACK and not _has_new_leader(world, last_cutover):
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


def _has_new_leader(world: World, last_cutover: CutoverRecord) -> bool:
    """Whether a new server leads: they keep serving if a rollback was killed early."""
    return world.leader is not None and world.leader.server not in last_cutover.zone.servers


def _new_leader(world: World, last_cutover: CutoverRecord) -> SshTarget:
    """The machine of the new leader; if no server leads, the one with the newest log."""
    if world.leader is not None and _has_new_leader(world, last_cutover):
        return world.leader.host
    facts = new_machines(world, last_cutover)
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
        last_cutover.state is CutoverState.SERVED or _has_new_leader(world, last_cutover)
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
