"""Guards a rollout that applies a reviewed plan: it does what was reviewed, and nothing else.

The plan's inputs are compared again before the first step and every stage, and the zone before
every step. Any change refuses the rollout. But a failover or cut-over is finished first: a zone
must not be left without a leader because a file was edited.

Changes made by the plan itself are expected. So the zone is compared with its expected state before
and after each step, and the remaining steps with the end of the plan.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from onebaton.core.model.image import short_name
from onebaton.core.model.node import StateIdentity
from onebaton.core.model.world import World
from onebaton.maintenance.hypervisors.step import hosts_in, is_wave
from onebaton.maintenance.renewal.step import STEP_ID as RENEWAL
from onebaton.output.review.artefact import Artefact, ListedServer, Waypoint
from onebaton.output.review.compose import waypoint_of
from onebaton.output.review.use import Deviation, SingleUse, changed_setup
from onebaton.upgrade.rollout.events import Event, Observed, StepBegun
from onebaton.upgrade.rollout.plan import Plan

#: Steps that only start machines of the plan, and may be repeated: a new server joins once more if
#: its restart was interrupted, for instance.
BRINGING_UP = frozenset(
    {"provision", "seed", "prepare", "hold", "join", "restart", "restore", "recover"}
)
#: Steps that do not change Terraform's state.
OFF_PLATFORM = frozenset(
    {"seed", "join", "restart", "retire", "hand-over", "restore", "prepare", "hold", "cut-over"}
)


@dataclass(frozen=True, slots=True)
class PlanInputs:
    """The current values of a plan's inputs other than the zone.

    :param known: the plan's image is in the catalogue.
    :param revoked: why that image was revoked, if it was.
    :param channel_digest: of the image in the plan's channel, if any.
    :param rehearsal: digest of that image's newest rehearsal, if any.
    """

    onebaton: str
    settings: dict[str, str]
    known: bool
    revoked: str
    channel_digest: str | None
    rehearsal: str
    state: StateIdentity | None


def changed_zone(artefact: Artefact, seen: Waypoint, *, fresh: bool) -> list[Deviation]:
    """Compare the zone with each moment of the plan, and return the fewest differences.

    A missing leader is no difference: either a step of the plan caused it, or the gates refuse.

    :param fresh: nothing of the plan was applied yet.
    """
    foreseen = artefact.waypoints[:1] if fresh else artefact.waypoints
    first, is_cut_over = foreseen[0], any(_parts(s.id)[0] == "cut-over" for s in artefact.steps)
    if is_cut_over and not fresh and seen.leader in {server.name for server in first.members}:
        # After a cut that was rolled back, any old server may lead. The steps are the same.
        seen = replace(seen, leader=first.leader)
    return min((list(_between(zone, seen)) for zone in foreseen), key=len)


def _between(planned: Waypoint, seen: Waypoint) -> Iterator[Deviation]:
    if seen.leader is not None and seen.leader != planned.leader:
        yield Deviation("leader", planned.leader or "none", seen.leader)
    expected = {server.endpoint: server for server in planned.members}
    actual = {server.endpoint: server for server in seen.members}
    for endpoint in sorted({*expected, *actual}):
        before, now = expected.get(endpoint), actual.get(endpoint)
        if before is not None and now is not None and before.id is None:
            # This plan added it, and the leader chose its id.
            before = replace(before, id=now.id)
        if before != now:
            yield Deviation(f"server at {endpoint}", _describe(before), _describe(now))
    if seen.schema != planned.schema and None not in (seen.schema, planned.schema):
        yield Deviation("schema of the zone", f"{planned.schema}", f"{seen.schema}")


def _describe(server: ListedServer | None) -> str:
    if server is None:
        return "none"
    return server.name if server.id is None else f"server {server.id} ({server.name})"


def changed_inputs(
    artefact: Artefact, now: PlanInputs, *, state: StateIdentity | None
) -> Iterator[Deviation]:
    """What changed besides the zone.

    :param state: expected of Terraform: as the plan was made on it, or as its last step left it.
    """
    image, rehearsal = artefact.image, artefact.rehearsal
    yield from changed_setup(artefact, now.onebaton, now.settings)
    if not now.known:
        yield Deviation("image", short_name(image.name), "not in the catalogue any more")
    if now.revoked:
        yield Deviation("image", short_name(image.name), f"revoked: {now.revoked}")
    if image.channel is not None and now.channel_digest != image.digest:
        holds = now.channel_digest or "no image"
        yield Deviation(f"channel {image.channel}", image.digest, holds)
    if rehearsal is not None and now.rehearsal != rehearsal.digest:
        found = "there is a newer one, or it changed" if now.rehearsal else "it is gone"
        yield Deviation("rehearsal", rehearsal.kept_as, found)
    if now.state != state:
        yield Deviation("Terraform state", str(state or "none"), str(now.state or "none"))


def changed_steps(artefact: Artefact, plan: Plan, *, fresh: bool) -> list[Deviation]:
    """Compare the remaining steps with the end of the reviewed plan.

    :param fresh: nothing was applied yet, so they must be the whole plan.
    """
    planned = [step.id for step in artefact.steps if not is_wave(step.id) and step.id != RENEWAL]
    needed = [step.id for step in plan.steps]
    if fresh:
        is_planned = needed == planned
    else:
        needed = [step for step in needed if not _may_repeat(step, planned)]
        planned = [step for step in planned if not _may_repeat(step, planned)]
        is_planned = needed == planned[len(planned) - len(needed) :]
    if is_planned:
        return []
    texts = {step.id: step.what for step in artefact.steps}
    texts |= {step.id: str(step) for step in plan.steps}
    was, now = ("; ".join(texts[step] for step in steps) for steps in (planned, needed))
    return [Deviation("steps", was or "nothing", f"needed are {now or 'none'}")]


def _may_repeat(step: str, planned: Sequence[str]) -> bool:
    """Whether a step only starts machines of the plan, or removes what the plan removes.

    Other steps take a server out or change the leader: they must come where the plan has them.
    """
    kind, names = _parts(step)
    if kind == "destroy":
        return names <= _names(planned, {"destroy"})
    return kind in BRINGING_UP and names <= _names(planned, {*BRINGING_UP, "cut-over"})


def _names(steps: Sequence[str], kinds: set[str]) -> set[str]:
    return {name for kind, names in map(_parts, steps) if kind in kinds for name in names}


def _parts(step: str) -> tuple[str, set[str]]:
    """Kind and machines of a step, from an id like ``seed:z-b1,z-b2``."""
    kind, _, names = step.partition(":")
    return kind, set(names.split(","))


def _pair(state: StateIdentity | None) -> tuple[str, int] | None:
    return (state.lineage, state.serial) if state is not None else None


@dataclass
class PlanGuard(SingleUse[Artefact]):
    alternative = ", or roll back (`onebaton abort`)"

    _read_inputs: Callable[[], PlanInputs]
    _inputs: PlanInputs | None = None
    _stage: str = ""
    _just_compared: bool = False

    @property
    def hosts(self) -> frozenset[int]:
        """The hypervisors that may change."""
        return hosts_in(step.id for step in self._file.artefact.steps)

    def begin(self, world: World) -> None:
        """Check, before anything else, that the plan may still be applied.

        :raises RefusedError: if it was already applied, has expired, or is stale.
        :raises UnreadableError: if the record of its use cannot be read.
        """
        expired = self._load_use()
        self._compare(world, expired, everything=not _busy(world))
        self._just_compared = True

    def decided(self, world: World, plan: Plan) -> Plan:
        """Check that the remaining steps end the plan; before a new stage, check everything."""
        is_boundary = bool(plan.steps) and plan.steps[0].kind != self._stage
        if is_boundary and not self._just_compared and not _busy(world):
            self._compare(world, everything=True)
        self._just_compared = False
        self._refuse(changed_steps(self._file.artefact, plan, fresh=self._use is None))
        return plan

    def _read_state(self) -> tuple[str, int] | None:
        return _pair((self._inputs or self._read_inputs()).state)

    def on(self, event: Event) -> None:
        """Compare each observation with the plan, before the next step is chosen."""
        match event:
            case Observed(world, is_in_step=False):
                if self._use is not None and self._use.changing:
                    state = _pair(self._read_inputs().state)
                    self._save(replace(self._use, changing=False, state=state))
                self._compare(world, everything=False)
            case StepBegun(step):
                self._stage = step.kind
                if self._use is not None and self._stage not in OFF_PLATFORM:
                    self._save(replace(self._use, changing=True))

    def _compare(self, world: World, found: Iterable[Deviation] = (), *, everything: bool) -> None:
        if world.cutting:
            return
        zone = changed_zone(self._file.artefact, waypoint_of(world), fresh=self._use is None)
        if zone or everything:
            # If the zone changed, the message lists everything else that changed as well.
            self._inputs = now = self._read_inputs()
            state = self._expected_state(now)
            found = [*found, *zone, *changed_inputs(self._file.artefact, now, state=state)]
        self._refuse([*found])

    def _expected_state(self, now: PlanInputs) -> StateIdentity | None:
        if self._use is None:
            return self._file.artefact.platform.state
        if self._use.changing:
            return now.state
        return StateIdentity(*self._use.state) if self._use.state is not None else None


def _busy(world: World) -> bool:
    """Whether a change of leader is under way, which is finished first."""
    return world.cutting or world.leader is None
