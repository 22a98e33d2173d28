"""Plans and describes a rollout: a roll, a swap or a cut-over."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from onebaton.core.model.fields import NOT_IN_JSON
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.world import World
from onebaton.core.series.versions import version_key
from onebaton.upgrade.cutover import rules as cutover
from onebaton.upgrade.cutover.finalize import kept_generation
from onebaton.upgrade.cutover.limits import METHODS
from onebaton.upgrade.cutover.rules import CUT_GATES, ROLL_GATES, duration
from onebaton.upgrade.cutover.step import CutOver
from onebaton.upgrade.rollout.desired import CutoverOptions, DesiredState
from onebaton.upgrade.rollout.gates import require_gates, same_schema_only
from onebaton.upgrade.rollout.observed import served_cutover
from onebaton.upgrade.rollout.plan import (
    Choice,
    Plan,
    Transition,
    first_of,
    next_in_roll,
    plan_recovery,
    plan_steps,
)
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.steps.retire import Swap

LOGIN_WARNING = "users of the web interface have to log in again after the leader has changed"


@dataclass(frozen=True, slots=True)
class PlanRow:
    """One planned step, with the quorum at the worst moment while it runs.

    :param healthy: healthy voters; a server that is being added counts as dead.
    """

    number: int
    step_id: str
    what: str
    why: str
    quorum: str
    healthy: int
    voters: int
    needed: int


@dataclass(frozen=True, slots=True)
class PlanView:
    """What a rollout would do, and why; ``carried`` lists configuration changes carried over."""

    title: str
    strategy: str
    reason: str
    from_version: str | None
    to_version: str
    steps: tuple[PlanRow, ...]
    warnings: tuple[str, ...] = ()
    carried: tuple[str, ...] = ()
    #: What happens to the cron jobs and timers.
    jobs: tuple[str, ...] = ()
    #: The host of each new node by its name, on a platform that chooses hosts.
    hosts: Mapping[str, str] = field(default_factory=dict)
    #: An estimate for the front-ends' steps; ``None`` without a rehearsal.
    duration_s: float | None = None
    #: How the repository differs from the nodes: lines that begin with - or +.
    changes: tuple[str, ...] = ()
    #: ``reason`` without its details; empty if it has none.
    short_reason: str = field(default="", metadata=NOT_IN_JSON)
    #: What the cloud's users will notice.
    effect: str = field(default="", metadata=NOT_IN_JSON)


def plan_roll(desired: DesiredState, world: World) -> Plan:
    """Plan the remaining steps of a rollout.

    If the target image has another database schema, or the zone is a single server, the plan is a
    cut-over (:mod:`onebaton.upgrade.cutover.rules`), which keeps the old generation.

    :raises RefusedError: with the findings of all gates, or if a step would lose the quorum.
    """
    situation = Situation(desired, world)
    if served_cutover(world) and (recovery := plan_recovery(situation)) is not None:
        return recovery
    refuse_if_any(desired.zone, [*same_schema_only(situation)], retry_command="onebaton plan")
    if situation.cutting:
        found = [*cutover.continuable(situation)]
        refuse_if_any(desired.zone, found, retry_command="onebaton rollout")
    elif situation.needs_cut_over:
        require_gates(situation, but=ROLL_GATES, also=CUT_GATES)
    else:
        require_gates(situation)
    return plan_steps(situation, next_step)


def next_step(situation: Situation) -> Choice | None:
    if situation.cutting or situation.needs_cut_over:
        return first_of(cutover.RUNBOOK, situation)
    return next_in_roll(situation)


def describe_roll(
    desired: DesiredState, world: World, plan: Plan, *, dated: bool = False
) -> PlanView:
    """Describe a plan; ``dated`` gives dates instead of ages, for texts that are read later."""
    situation, last_cutover = Situation(desired, world), world.last_cutover
    warnings = (*_step_warnings(desired, plan), *kept_generation(last_cutover))
    if (method := cut_method(situation, plan)) is not None:
        strategy = f"cut-over, {METHODS[method]}"
        short_reason, effect = _cut_reason(situation), _cut_effect(situation)
        details = _rehearsed_cut(situation, dated=dated)
        warnings = (*_cut_warnings(situation), *warnings)
    else:
        strategy = desired.strategy
        short_reason, effect = _roll_reason(situation, plan), _roll_effect(situation, plan)
        details = _rolled_in_clone(situation, dated=dated)
    # During a cut-over no server may answer; its record shows which version the zone ran.
    recorded = last_cutover.version if last_cutover and world.cutting else None
    from_version = world.leader.version if world.leader is not None else recorded
    return PlanView(
        title=f"{_choose_verb(from_version, desired.image.version)} zone {desired.zone}",
        strategy=strategy,
        reason=short_reason + details,
        from_version=from_version,
        to_version=desired.image.version,
        steps=tuple(describe_step(*numbered) for numbered in enumerate(plan, start=1)),
        warnings=warnings,
        short_reason=short_reason,
        effect=effect,
    )


def _choose_verb(from_version: str | None, to_version: str) -> str:
    if from_version is None or from_version == to_version:
        return "update"
    return "upgrade" if version_key(from_version) < version_key(to_version) else "downgrade"


def headline(title: str, from_version: str | None, to_version: str) -> str:
    """A plan's title with its versions: ``Upgrade zone shop from 6.10.0 to 7.4.0``."""
    title = title[:1].upper() + title[1:]
    if from_version == to_version:
        return f"{title}, which stays on {to_version}"
    return (
        f"{title} from {from_version} to {to_version}"
        if from_version
        else f"{title} to {to_version}"
    )


def describe_loss(table: str, rows: str) -> str:
    return f"rows of {table} are lost, as accepted: {rows} in the rehearsal"


def cut_method(situation: Situation, plan: Plan) -> MethodName | None:
    """How the plan cuts over; ``None`` for a roll or a swap."""
    if not (situation.cutting or situation.needs_cut_over):
        return None
    return next((step.method for step in plan.steps if isinstance(step, CutOver)), situation.method)


def _roll_reason(situation: Situation, plan: Plan) -> str:
    old, new = len(situation.old), len(situation.new)
    if not plan.steps:
        return "every server is on the target image, and nothing else is left"
    digest = situation.desired.image.digest
    if old and all(m.node and m.node.spec.image_digest == digest for m in situation.old):
        return f"{old} of {old + new} servers have outdated settings or files"
    if old:
        return f"{old} of {old + new} servers are not on the target image"
    return f"{new} of {situation.desired.size} servers are on the target image, and steps remain"


def _roll_effect(situation: Situation, plan: Plan) -> str:
    if not any(isinstance(step, HandOver) for step in plan.steps):
        return "none, because the leader does not change"
    found = situation.desired.cut.rehearsal
    if found is None or found.measured_s is None:
        return "the API pauses once for a few seconds; VMs keep running"
    return _describe_downtime(found.measured_s, f"as measured in the clone {found.clone}")


def _cut_effect(situation: Situation) -> str:
    found = situation.desired.cut.rehearsal
    seconds = None if found is None else found.outage_s(situation.method)
    if found is None or seconds is None or situation.cutting:
        return "the API is down during the cut, for an unknown time; VMs keep running"
    if found.measured_s is not None:
        return _describe_downtime(seconds, f"as measured in the clone {found.clone}")
    return _describe_downtime(seconds, "as the rehearsal estimates")


def _describe_downtime(seconds: float, source: str) -> str:
    return f"the API pauses once for about {seconds:.1f} s, {source}; VMs keep running"


def _rolled_in_clone(situation: Situation, *, dated: bool) -> str:
    cut = situation.desired.cut
    found = cut.rehearsal
    if found is None or found.measured_s is None:
        return ""
    return (
        f"; rehearsed in the clone {found.clone} {_when(cut, dated=dated)} ({found.kept_as}): "
        f"write downtime {found.measured_s:.1f} s"
    )


def _when(cut: CutoverOptions, *, dated: bool) -> str:
    if dated and cut.rehearsal is not None:
        return f"{datetime.fromtimestamp(cut.rehearsal.began_at, UTC):%Y-%m-%d %H:%M} UTC"
    return f"{duration(cut.rehearsal_age_s)} ago"


def _step_warnings(desired: DesiredState, plan: Plan) -> Iterator[str]:
    if names := [step.node.name for step in plan.steps if isinstance(step, Swap)]:
        yield (
            f"the new machines of {', '.join(names)} have the old names and addresses, and other "
            "ssh host keys: remove the old keys from known_hosts files"
        )
    if desired.has_web_interface and any(isinstance(s, HandOver | CutOver) for s in plan.steps):
        yield LOGIN_WARNING
    if plan.steps and desired.syncs_hypervisors:
        yield "the drivers of the hypervisors are updated at the end"


def _cut_reason(situation: Situation) -> str:
    last_cutover, image = situation.world.last_cutover, situation.desired.image
    if last_cutover is not None and situation.cutting:
        return (
            f"a cut-over from schema {last_cutover.schema} to {image.schema} was begun on "
            f"{last_cutover.node}, and is resumed or rolled back"
        )
    if not situation.changes_schema:
        return "a single server cannot be rolled"
    return f"the database schema changes from {situation.schema} to {image.schema}"


def _rehearsed_cut(situation: Situation, *, dated: bool) -> str:
    """Describe the rehearsal of a cut-over that has not begun, as the end of its reason."""
    cut = situation.desired.cut
    found = cut.rehearsal
    if found is None or situation.cutting:
        return ""
    ran = f" by {', '.join(found.migrators)}" if found.migrators else ""
    forecast_s = found.outage_s(situation.method)
    out = "unknown" if forecast_s is None else f"{forecast_s:.1f} s"
    if found.measured_s is not None:
        out = f"{out}, as measured in the clone {found.clone}"
    when = _when(cut, dated=dated)
    return (
        f"{ran}; rehearsed {when} ({found.kept_as}): "
        f"estimated write downtime {METHODS[situation.method]}: {out}"
    )


def _cut_warnings(situation: Situation) -> Iterator[str]:
    cut = situation.desired.cut
    found = cut.rehearsal
    if found is None or situation.cutting:
        return
    for table in sorted(found.losses.keys() & cut.accepted.tables):
        yield describe_loss(table, found.losses[table])
    for table in sorted(cut.accepted.tables - found.losses.keys()):
        yield f"{table} was accepted to lose rows and lost none in the rehearsal"
    if cut.method == "auto" and not found.ahead_proven:
        doubts = "; ".join(found.doubts) or "it was not tried"
        yield f"offline migration is used, as the rehearsal did not prove the stand-by: {doubts}"
    if situation.desired.role == "master":
        yield "the master cannot be rolled back once a slave has a record of its new servers"
    if situation.desired.role != "standalone" and situation.world.is_solo_without_vip:
        yield "the rollout stops after adding the virtual IP: the other zones have to move there"
    if holders := [m.host.name for m in situation.old if m.facts and m.facts.local_datastores]:
        yield (
            f"the images on the disk of {', '.join(holders)} are copied to the next leader before "
            "the cut; only their last changes are copied in the downtime"
        )
    if situation.desired.size > 1:
        yield (
            "after the cut the zone is one server until the second has joined: it survives no "
            "failure meanwhile"
        )


def describe_step(number: int, transition: Transition) -> PlanRow:
    during = transition.during
    return PlanRow(
        number=number,
        step_id=transition.step.id,
        what=str(transition.step),
        why=transition.why,
        quorum=(
            f"the zone restarts: {during.needed} of {during.voters} needed then"
            if transition.step.restarts_zone
            else str(during)
        ),
        healthy=during.healthy,
        voters=during.voters,
        needed=during.needed,
    )
