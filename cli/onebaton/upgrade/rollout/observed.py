"""Questions about the observed world that do not depend on the desired state."""

from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.facts import FrontEndFacts, PremigrationStage
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeSpec, NodeState
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import RaftState
from onebaton.zone.divergence.findings import check_data


def stage_of(facts: FrontEndFacts) -> PremigrationStage | None:
    return facts.premigrated.stage if facts.premigrated is not None else None


def answers(member: Member) -> bool:
    """Whether its ``oned`` answers, and as a member of the zone."""
    return member.raft is not None and (member.is_leader or member.raft.state is not RaftState.SOLO)


def is_stopped_and_masked(member: Member) -> bool:
    """Whether the server was observed stopped and masked, so that it cannot start by itself."""
    facts = member.facts
    stopped = facts is not None and not facts.oned_active and facts.oned_masked
    return stopped and member.raft is None


def parked(member: Member) -> bool:
    """Whether an operator took the server out of service, as recorded on its machine."""
    return member.facts is not None and member.facts.parked_at is not None


def choose_source(world: World) -> Member:
    if world.solo is not None:
        raise RefusedError(
            "a front-end without Raft has no log, which backups and clones need",
            resolution="Use `onedb backup` there until `onebaton rollout` has replaced it.",
        )
    healthy = [m for m in world.members if m.health is Health.HEALTHY and m.facts is not None]
    able = [m for m in healthy if not m.may_lack_write]
    if not able:
        found = [finding for member in healthy for finding in check_data(member)]
        refuse_if_any(world.zone.name, found, retry_command="the same command")
        raise RefusedError(
            "no server can be copied from",
            resolution="A healthy server is needed: see `onebaton status`. If the servers have "
            "merely stopped, `onebaton recover` starts them.",
        )
    return min(able, key=lambda member: (member.is_leader, member.server.id))


def is_machine_gone(member: Member) -> bool:
    """Whether the platform has no machine for it any more, and nothing answers at its address."""
    there = member.node is not None and member.node.state is not NodeState.VANISHED
    return not there and member.facts is None and member.raft is None


def identity(spec: NodeSpec) -> tuple[str, str, str]:
    """What two specs of the same node have in common, even if its image was renamed."""
    return spec.name, spec.address, spec.build


def served_cutover(world: World) -> CutoverRecord | None:
    """The last cut-over, if its new generation serves and the old one is still kept."""
    record = world.last_cutover
    return record if record is not None and record.state is CutoverState.SERVED else None


def schema_of(world: World) -> Schema | None:
    seen = (m.facts.schema for m in world.leader_first if m.facts is not None)
    return next((schema for schema in seen if schema is not None), None)
