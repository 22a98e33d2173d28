"""Composes a written plan from the observation and the planned steps."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace

from onebaton.checks.health.check import Diagnosis
from onebaton.core.model.finding import Verdict
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeSpec, Preview, StateIdentity
from onebaton.core.model.world import World
from onebaton.core.model.zone import Quorum
from onebaton.core.state.store import digest_of
from onebaton.core.views import RehearsalView
from onebaton.output.review.artefact import (
    Artefact,
    ListedServer,
    PlannedFinding,
    PlannedGap,
    PlannedImage,
    PlannedLoss,
    PlannedPlatform,
    PlannedRehearsal,
    PlannedStep,
    PlanOptions,
    Votes,
    Waypoint,
)
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.planner import cut_method, describe_roll
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import schema_of
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision
from onebaton.upgrade.rollout.steps.retire import Swap
from onebaton.upgrade.rollout.steps.step import desired_nodes

#: Longest time from the end of an election to the first write through the virtual IP
#: (docs/opennebula.md, "The virtual IP").
AFTER_ELECTION_S = 0.3


@dataclass(frozen=True, slots=True)
class PlanRequest:
    """What was asked for, with which version of onebaton, and how long the plan is valid."""

    onebaton: str
    options: PlanOptions
    settings: Mapping[str, str]
    channel: str | None
    created_at: float
    expires_at: float


@dataclass(frozen=True, slots=True)
class Remarks:
    """What a plan tells its reviewer besides the steps."""

    findings: Sequence[Diagnosis] = ()
    carried: tuple[str, ...] = ()
    jobs: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()


def describe_platform(kind: str, state: StateIdentity | None, preview: Preview) -> PlannedPlatform:
    """Describe what the platform would do; ``preview`` is that of :func:`first_nodes`."""
    return PlannedPlatform(
        kind=kind,
        state=state,
        pending=preview.pending,
        changes=preview.changes,
        plan_digest=digest_of([asdict(change) for change in preview.changes]),
    )


def compose(
    desired: DesiredState,
    world: World,
    plan: Plan,
    *,
    request: PlanRequest,
    platform: PlannedPlatform,
    remarks: Remarks,
) -> Artefact:
    situation = Situation(desired, world)
    view = describe_roll(desired, world, plan, dated=True)
    method = cut_method(situation, plan)
    found = desired.cut.rehearsal if method else None
    image = desired.image
    return Artefact(
        zone=desired.zone,
        onebaton=request.onebaton,
        created_at=request.created_at,
        expires_at=request.expires_at,
        asked=request.options,
        title=view.title,
        strategy=view.strategy,
        cut_way=method,
        reason=view.reason,
        from_version=view.from_version,
        from_schema=_schema_text(situation.schema),
        image=PlannedImage(
            image.name,
            image.digest,
            image.version,
            str(image.schema),
            image.recipe_digest,
            image.built_at,
            request.channel,
        ),
        settings=dict(request.settings),
        start=waypoint_of(world),
        steps=tuple(_steps(situation, plan)),
        platform=platform,
        rehearsal=PlannedRehearsal(
            found.kept_as,
            digest_rehearsal(found),
            found.began_at,
            found.ahead_proven is True,
            found.migrators,
        )
        if found is not None
        else None,
        losses=tuple(PlannedLoss(*loss) for loss in sorted(found.losses.items())) if found else (),
        gaps=tuple(_gaps(desired, plan)),
        findings=tuple(
            PlannedFinding(row.check, row.verdict, row.what, row.evidence, row.way_out)
            for row in remarks.findings
            if row.verdict is not Verdict.OK
        ),
        warnings=(*view.warnings, *remarks.warnings),
        carried=remarks.carried,
        changes=remarks.changes,
        jobs=remarks.jobs,
    )


def digest_rehearsal(view: RehearsalView) -> str:
    return digest_of(asdict(view))


def waypoint_of(world: World) -> Waypoint:
    servers = sorted((m.server for m in world.members), key=lambda server: server.endpoint)
    return Waypoint(
        leader=world.leader.server.name if world.leader is not None else None,
        members=tuple(ListedServer(server.id, server.name, server.endpoint) for server in servers),
        schema=_schema_text(schema_of(world)),
    )


def _schema_text(schema: Schema | None) -> str | None:
    return str(schema) if schema is not None and schema.shared else None


def _steps(situation: Situation, plan: Plan) -> Iterator[PlannedStep]:
    known = {m.server.endpoint: m.server.id for m in situation.world.members}
    for transition in plan:
        step = transition.step
        world = step.world_after(situation)
        zone = waypoint_of(world)
        # New servers have placeholder ids: the leader will choose the real ones.
        members = (
            server if known.get(server.endpoint) == server.id else replace(server, id=None)
            for server in zone.members
        )
        yield PlannedStep(
            id=step.id,
            kind=step.kind,
            what=str(step),
            why=transition.why,
            before=_votes(transition.before),
            during=_votes(transition.during),
            after=_votes(transition.after),
            zone=replace(zone, members=tuple(members)),
        )
        situation = Situation(situation.desired, world)


def _votes(quorum: Quorum) -> Votes:
    return Votes(quorum.voters, quorum.healthy, quorum.needed)


def _gaps(desired: DesiredState, plan: Plan) -> Iterator[PlannedGap]:
    preferred_s = desired.preferred_timeout_ms / 1000
    for step in plan.steps:
        if isinstance(step, HandOver):
            yield PlannedGap(
                step.id,
                round(preferred_s + AFTER_ELECTION_S, 1),
                f"one election: {preferred_s:g} s until the new leader stands for it, and "
                f"up to {AFTER_ELECTION_S:g} s until the virtual IP has moved",
            )
        if isinstance(step, CutOver):
            found = desired.cut.rehearsal
            seconds = found.outage_s(step.method) if found is not None else None
            if seconds is None:
                yield PlannedGap(step.id, None, "it was not rehearsed")
            else:
                yield PlannedGap(step.id, round(seconds, 1), "measured in the rehearsal")


def first_nodes(world: World, plan: Plan) -> tuple[NodeSpec, ...] | None:
    """All nodes after the first step that creates or destroys some, by name; ``None`` if none."""
    for step in plan.steps:
        match step:
            case Provision(nodes=nodes):
                return desired_nodes(world.nodes, made=nodes)
            case Destroy(names=names):
                return desired_nodes(world.nodes, gone=names)
            case Swap(node=spec):
                return desired_nodes(world.nodes, made=[spec])
    return None
