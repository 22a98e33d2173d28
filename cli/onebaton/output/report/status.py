"""Views of a zone and its clones, and the effect of an abort on its machines."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from types import MappingProxyType

from onebaton.core.errors import Status
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.facts import PremigrationStage
from onebaton.core.model.federation import FederatedZone
from onebaton.core.model.image import short_name
from onebaton.core.model.node import ClonePhase, Node
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import Vip
from onebaton.core.templates import moment
from onebaton.core.views import OperationRow, PartRow
from onebaton.maintenance.backup.backup import LatestBackup
from onebaton.maintenance.clone.clone import Clone
from onebaton.output.report.supervisors import (
    ActionRow,
    describe_supervisors,
    list_actions,
    list_failing,
)
from onebaton.upgrade.cutover.finalize import kept_generation
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.progress import AT_REST, PendingChanges, find_unmasked_kept
from onebaton.upgrade.rollout.stage_control.progress import Waiting
from onebaton.upgrade.rollout.steps.provision import Destroy
from onebaton.upgrade.rollout.steps.retire import Fence, Retire, Swap


@dataclass(frozen=True, slots=True)
class MemberRow:
    """A server of the zone.

    :param lag: records behind the leader.
    :param node: ``None`` if onebaton did not create the machine.
    :param supervisor: ``running``, ``paused``, ``failing`` or ``missing``.
    """

    id: int
    name: str
    endpoint: str
    state: str | None
    term: int | None
    log_index: int | None
    lag: int | None
    health: str
    version: str | None
    schema: str | None
    holds_vip: bool | None
    node: str | None
    generation: str | None
    image: str | None
    problem: str | None = None
    supervisor: str | None = None


@dataclass(frozen=True, slots=True)
class NodeRow:
    """A node of the platform; ``server_id`` is ``None`` if no server runs on it."""

    name: str
    address: str
    state: str
    generation: str
    image: str
    server_id: int | None
    role: str = ""


@dataclass(frozen=True, slots=True)
class StatusView:
    """The zone and its nodes at one moment.

    :param vip_holders: there should be exactly one.
    :param problems: all that is wrong. It is empty only if every server is healthy.
    """

    zone_id: int
    zone_name: str
    enabled: bool
    vip: str
    vip_holders: tuple[str, ...]
    leader: str | None
    observed_at: float
    members: tuple[MemberRow, ...]
    nodes: tuple[NodeRow, ...]
    problems: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    federation: tuple[FederatedZone, ...] = ()
    operations: tuple[OperationRow, ...] = ()
    supervisor_actions: tuple[ActionRow, ...] = ()

    @property
    def exit_status(self) -> Status:
        return Status.STEP_FAILED if self.problems else Status.OK


@dataclass(frozen=True, slots=True)
class CloneRow:
    name: str
    zone: str
    of: str
    subnet: str
    size: int
    version: str
    source: str
    made_at: float
    expires_at: float
    phase: ClonePhase
    expired: bool


@dataclass(frozen=True, slots=True)
class ClonesView:
    clones: tuple[CloneRow, ...]


@dataclass(frozen=True, slots=True)
class CloneView:
    """A clone that was created or verified.

    :param user: may log in at ``endpoint`` with the password in ``password_file``.
    :param fence: what isolates its network: ``platform`` or ``own``.
    :param changed: rows of the copy that were changed, by table.
    """

    clone: CloneRow
    endpoint: str
    user: str
    password_file: str
    fence: str
    parts: tuple[PartRow, ...]
    changed: tuple[tuple[str, int], ...] = ()
    notes: tuple[str, ...] = ()


def status_view(
    world: World,
    vip: Vip,
    observed_at: float,
    under_way: PendingChanges = AT_REST,
    revoked: Mapping[str, str] = MappingProxyType({}),
    *,
    clones: Sequence[Clone] = (),
    itself: Clone | None = None,
    waiting: Waiting | None = None,
    backup: LatestBackup | None = None,
) -> StatusView:
    """Describe the observed zone.

    :param revoked: why images were revoked, by digest.
    :param itself: the zone's own record as a clone, if it is one.
    """
    members = tuple(map(_member_row, world.members))
    unexamined = {member.host.name for member in world.members if member.facts is None}
    ids = {member.host.name: member.server.id for member in world.members}
    nodes = (
        NodeRow(
            name=node.spec.name,
            address=node.spec.address,
            state=node.state.value,
            generation=node.spec.generation,
            image=node.spec.image,
            server_id=ids.get(node.spec.name),
            role=_role(node, world),
        )
        for node in world.nodes
    )
    notes = [label(itself, observed_at)] if itself is not None else []
    notes += describe_supervisors(world)
    notes += kept_generation(world.last_cutover)
    if change := under_way.describe(world):
        notes.append(change)
    if waiting is not None:
        notes.append(
            f"the rollout waits for an approval before the stage {waiting.stage}, with "
            f"{len(waiting.steps)} steps left: `{waiting.again}` approves them and resumes"
        )
    if expired := [clone.name for clone in clones if clone.expires_at <= observed_at]:
        notes.append(
            f"expired clones: {', '.join(expired)}; `onebaton clone destroy --expired` destroys "
            "them"
        )
    if backup is not None:
        notes.append(restorable(backup))
    return StatusView(
        zone_id=world.zone.id,
        zone_name=world.zone.name,
        enabled=world.zone.enabled,
        vip=vip.cidr,
        vip_holders=world.vip_holders,
        leader=world.leader.server.name if world.leader is not None else None,
        observed_at=observed_at,
        members=members,
        nodes=tuple(nodes),
        problems=(*_problems(world, revoked), *_member_problems(members, unexamined)),
        notes=tuple(notes),
        supervisor_actions=list_actions(world, observed_at),
    )


def restorable(backup: LatestBackup) -> str:
    text = f"restorable as of {moment(backup.holds_until)} UTC"
    if not backup.drill:
        return f"{text}, untested: run `onebaton drill`"
    return f"{text}; the drill of {moment(backup.drilled_at)} UTC {backup.drill}"


def _member_row(member: Member) -> MemberRow:
    raft, facts = member.raft, member.facts
    spec = member.node.spec if member.node is not None else None
    health, problem = member.health, member.problem
    # Only here: such a leader must not keep a rollout from replacing it.
    if health is Health.HEALTHY and member.is_leader and facts is not None and facts.down_services:
        units = " ".join(facts.down_services)
        health = Health.UNHEALTHY
        problem = f"it leads without its services: read `systemctl status {units}` there"
    if health is Health.HEALTHY and member.passed_over is not None:
        health = Health.UNKNOWN
        problem = f"it may have skipped log record {member.passed_over}: run `onebaton recover`"
    return MemberRow(
        id=member.server.id,
        name=member.server.name,
        endpoint=member.server.endpoint,
        state=raft.state.name.lower() if raft is not None else None,
        term=raft.term if raft is not None else None,
        log_index=raft.log_index if raft is not None else None,
        lag=member.lag,
        health=health.value,
        version=member.version,
        schema=str(facts.schema) if facts is not None and facts.schema is not None else None,
        holds_vip=facts.holds_vip if facts is not None else None,
        node=spec.name if spec is not None else None,
        generation=spec.generation if spec is not None else None,
        image=spec.image if spec is not None else None,
        problem=problem,
        supervisor=facts.supervisor.value if facts is not None and facts.supervisor else None,
    )


_PREMIGRATION_ROLES = {
    PremigrationStage.REPLICATED: "being premigrated",
    PremigrationStage.MIGRATED: "premigrated",
    PremigrationStage.HELD: "held stand-by",
    PremigrationStage.RELEASED: "",
}


def _role(node: Node, world: World) -> str:
    last_cutover = world.last_cutover
    if last_cutover is not None and last_cutover.state is not CutoverState.FINAL:
        was_there = node.spec.address in last_cutover.addresses
        if was_there and last_cutover.state is CutoverState.SERVED:
            return "kept for rollback"
        if was_there:
            return "being cut over"
        if last_cutover.is_switching and last_cutover.node == node.spec.name:
            return "taking over"
    facts = world.node_facts.get(node.spec.name)
    if facts is not None and facts.oned_active and facts.waiting is not None:
        return "waiting to be listed"
    return (
        _PREMIGRATION_ROLES[facts.premigrated.stage]
        if facts is not None and facts.premigrated is not None
        else ""
    )


def _leader_problems(world: World) -> Iterator[str]:
    leaders = [member.server.name for member in world.members if member.is_leader]
    if (stalled := world.stalled_leader) is not None:
        remedy = (
            "the command that was adding a server recovers it, without a loss of writes"
            if len(world.members) == 2
            else "`onebaton recover` starts the servers that have merely stopped"
        )
        yield f"{stalled.server.name} leads without a quorum, and accepts no writes: {remedy}"
    elif not leaders:
        yield "no server leads"
    elif len(leaders) > 1:
        yield f"more than one server leads: {', '.join(leaders)}"


def _member_problems(members: Sequence[MemberRow], unexamined: Collection[str]) -> Iterator[str]:
    """A machine that answers neither ssh nor the API is among the zone's problems already."""
    for row in members:
        is_reported = row.state is None and row.name in unexamined
        if (row.problem or row.health != Health.HEALTHY.value) and not is_reported:
            yield f"{row.name}: {row.problem or row.health}"


def _problems(world: World, revoked: Mapping[str, str]) -> Iterator[str]:
    if not world.zone.enabled:
        yield "the zone is disabled: it refuses writes"
    yield from _leader_problems(world)
    unseen = [member.host for member in world.members if member.facts is None]
    holders = world.vip_holders
    if len(holders) > 1:
        yield f"the virtual IP is held by {', '.join(holders)}"
    elif not holders and not unseen:
        yield "the virtual IP is held by no machine"
    elif world.missing_vips:
        yield f"the leader lacks the virtual IP {', '.join(world.missing_vips)}"
    elif world.vip_problem:
        yield f"the virtual IP is unreachable: {world.vip_problem}"
    for host in unseen:
        why = world.why_uninspected(host)
        yield f"{host.name} may hold the virtual IP and cannot be examined: {why}"
    for name, found in find_unmasked_kept(world):
        yield f"{name} should be stopped and masked until the cut-over is final: {found}"
    yield from list_failing(world)
    if not world.quorum.holds:
        yield f"servers: {world.quorum}"
    for node in world.nodes:
        reason = revoked.get(node.spec.image_digest)
        if reason is not None:
            image = short_name(node.spec.image)
            yield f"{node.spec.name} runs {image}, which was revoked: {reason}"


def clone_row(clone: Clone, now: float) -> CloneRow:
    hidden = ("ttl", "dump", "router")
    shown = {key: value for key, value in asdict(clone).items() if key not in hidden}
    return CloneRow(**shown, expired=clone.expires_at <= now)


def label(clone: Clone, now: float) -> str:
    """Identify this zone as a clone, so that it is not mistaken for the original."""
    verb = "expired" if clone.expires_at <= now else "expires"
    return (
        f"this is the clone {clone.name} of the zone {clone.of}, created {moment(clone.made_at)} "
        f"UTC from {clone.source or 'nothing yet'}; it {verb} at {moment(clone.expires_at)} UTC"
    )


def describe_abort(plan: Plan) -> str:
    """What an abort would do to machines, in words; empty if nothing."""
    swaps = [step.node.name for step in plan.steps if isinstance(step, Swap)]
    if swaps:
        return f"re-create {', '.join(swaps)} from their previous image, one at a time"
    retires = [step.server.name for step in plan.steps if isinstance(step, Retire | Fence)]
    destroys = [step.node for step in plan.steps if isinstance(step, Fence)]
    destroys += [name for step in plan.steps if isinstance(step, Destroy) for name in step.names]
    if not destroys:
        return ""
    out = f"remove {', '.join(retires)} from the zone and " if retires else ""
    return f"{out}destroy {', '.join(destroys)}"
