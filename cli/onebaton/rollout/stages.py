"""Stages of a rollout: between them it may stop, wait, ask for an approval, and send notices.

===========  ==================================================================================
provisioned  the new nodes run and are seeded, and are not in the zone yet
prepared     (cut-over) their copies are migrated ahead
held         (cut-over) the next release runs on its copy, unable to win an election
cut          (cut-over) one new node leads; the old generation is stopped, masked and kept
joined       every new node is a member, has the whole log, and is known to the others
handed-over  (roll) a new node leads, and the old servers have left the zone
retired      (roll) the nodes of the old generation are destroyed
===========  ==================================================================================

A stage is over when no step of it is left in the plan, so a run that is started again finds its
stage by looking at the world. What the world does not show is noted: which hooks have run, since
when the zone is watched, who approved what.

A swap has no new nodes beside the old ones: *provisioned* is over at once, *joined* exchanges all
followers, and *handed-over* ends when the old leader's machine was exchanged as well.

Between two stages come, in this order: the hook after the old one, the soak (the zone is watched
for a while), the approval, the maintenance window, and the hook before the new one. All of this is
skipped while the leader is changing, or a server is down because it is being exchanged.
"""

import queue
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta
from typing import Self

from onebaton import process
from onebaton.config.schema import Event, Stage, StagesConfig, Window
from onebaton.errors import (
    InterruptedRunError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.model import Health, Member, PriorPhase, Secret, World
from onebaton.parallel import within
from onebaton.ports import Clock, Reporter, Store, ZoneApi
from onebaton.rollout.plan import Plan
from onebaton.rollout.runner import Chronicle, Clearance
from onebaton.rollout.situation import put_away
from onebaton.rollout.steps.hand_over import HandOver
from onebaton.rollout.steps.join import Join
from onebaton.rollout.steps.provision import Provision, Seed
from onebaton.rollout.steps.retire import Retire, Swap
from onebaton.rollout.steps.step import Step
from onebaton.state.store import Note
from onebaton.views import StageRow

#: Stages of a rollout to the same schema.
ROLL: tuple[Stage, ...] = ("provisioned", "joined", "handed-over", "retired")
#: Stages of a rollout to another schema.
CUT: tuple[Stage, ...] = ("provisioned", "prepared", "held", "cut", "joined")
#: Stages in which the leader changes: they need an open maintenance window, if any is configured.
IN_A_WINDOW: tuple[Stage, ...] = ("cut", "handed-over")


@dataclass(frozen=True, slots=True)
class Itinerary:
    """What is left of a rollout, stage by stage.

    :param stages: all stages of this kind of rollout.
    :param ahead: the stage of each step that is left.
    """

    world: World
    plan: Plan
    stages: tuple[Stage, ...]
    ahead: tuple[Stage, ...]

    @property
    def over(self) -> tuple[Stage, ...]:
        """Stages that have no steps left."""
        return self.stages[: self.stages.index(self.ahead[0])] if self.ahead else self.stages

    @property
    def step_ids(self) -> tuple[str, ...]:
        """Ids of all steps that are left."""
        return tuple(step.id for step in self.plan.steps)

    @property
    def must_go_on(self) -> bool:
        """Whether the next step must not wait.

        True if no server leads, if a cut-over has begun and no new server serves yet, or if the
        step removes a stopped server or brings back one that is down: that still counts as a voter,
        and weakens the quorum.
        """
        if self.world.leader is None or self.world.cutting:
            return True
        return any(
            _retires(step, self.world, put_away)
            or any(m.health is not Health.HEALTHY for m in _brings_back(step, self.world))
            for step in self.plan.steps[:1]
        )

    def describe_wait(self) -> str:
        """A sentence on the state of the zone while the rollout waits here."""
        world = self.world
        text = f"meanwhile the zone runs on {len(world.members)} servers: {world.quorum}"
        match self.over[-1:]:
            case ("held",):
                return f"{text}; the stand-by is held and may wait, its copy is brought level again"
            case ("prepared" | "provisioned",):
                return f"{text}; the new nodes wait outside of it"
            case ("cut",):
                return f"{text}; go on at once, it has no other server that could take over"
        return text


def itinerary(world: World, plan: Plan, image_digest: str) -> Itinerary:
    """Find the stage of each step that is left.

    :param plan: what is left, planned from ``world``.
    :param image_digest: of the wanted image.
    """
    steps, leader, prior = plan.steps, world.leader, world.prior
    node = leader.node if leader is not None else None
    new_leads = node is not None and node.spec.image_digest == image_digest
    if any(isinstance(step, Swap) for step in steps) or (
        # The last machine that was exchanged is on its way back.
        new_leads and any(_brings_back(step, world) for step in steps[:1])
    ):
        ahead = tuple(_stages_of_swap(world, plan, new_leads=new_leads))
        return Itinerary(world, plan, ROLL, ahead)
    works = [_work_of(step, world) for step in steps]
    for stages in (CUT, ROLL):
        change, last = stages[-2:]
        if change in works:
            # All steps after the change of the leader, even seeds and joins, are the last stage.
            end = len(works) - works[::-1].index(change)
            ahead = _assign(works[:end], stages[:-1]) + (last,) * len(works[end:])
            return Itinerary(world, plan, stages, ahead)
    was_cut = prior is not None and prior.phase is not PriorPhase.FINAL
    if was_cut and prior is not None and prior.image_digest == image_digest:
        return Itinerary(world, plan, CUT, (CUT[-1],) * len(works))
    return Itinerary(world, plan, ROLL, _assign(works, ROLL))


def _stages_of_swap(world: World, plan: Plan, *, new_leads: bool) -> Iterator[Stage]:
    for step in plan.steps:
        hands_over = isinstance(step, HandOver)
        new_leads = new_leads or hands_over
        if not new_leads:
            yield "joined"
        else:
            yield "handed-over" if hands_over or _brings_back(step, world) else "retired"


def _brings_back(step: Step, world: World) -> tuple[Member, ...]:
    """Members whose machines the step exchanges, creates, seeds or starts."""
    match step:
        case Swap(node=node):
            names = {node.name}
        case Provision(nodes=nodes):
            names = {spec.name for spec in nodes}
        case Seed(targets=targets):
            names = set(targets)
        case Join(node=name):
            names = {name}
        case _:
            return ()
    return tuple(member for member in world.members if member.host.name in names)


def _assign(works: Sequence[Stage | None], stages: tuple[Stage, ...]) -> tuple[Stage, ...]:
    """Assign each step to the earliest stage that it, or any step after it, does work for.

    Steps without a stage of their own (retire a server, destroy a node) so belong to the stage of
    a later step: one by one, old followers leave between two joins.
    """
    found: list[Stage] = []
    earliest = len(stages) - 1
    for work in reversed(works):
        if work is not None and work in stages:
            earliest = min(earliest, stages.index(work))
        found.append(stages[earliest])
    return tuple(reversed(found))


def _work_of(step: Step, world: World) -> Stage | None:
    # Retiring the old leader belongs to the hand-over: until then it weakens the quorum.
    ends_hand_over = _retires(step, world, lambda m: m.is_leader or put_away(m))
    return "handed-over" if ends_hand_over else step.stage


def _retires(step: Step, world: World, which: Callable[[Member], bool]) -> bool:
    """Whether the step retires a member for which ``which`` is true."""
    return isinstance(step, Retire) and any(
        member.server == step.server and which(member) for member in world.members
    )


def unsettled(world: World) -> str | None:
    """Why the zone is not healthy; ``None`` if it is."""
    if not world.zone.enabled:
        return "the zone is disabled"
    leaders = [member.server.name for member in world.members if member.is_leader]
    if len(leaders) != 1:
        return f"{len(leaders)} servers lead" if leaders else "no server leads"
    for member in world.members:
        if member.health is not Health.HEALTHY:
            return f"{member.server.name} is {member.health.value}: {member.problem or 'no reason'}"
    holders = world.vip_holders
    if len(holders) != 1:
        return f"the virtual IP is held by {', '.join(holders) or 'no machine'}"
    if world.missing_vips:
        return f"the leader lacks the virtual IP {', '.join(world.missing_vips)}"
    return None


def explain_closed(windows: Sequence[Window], at: float) -> str | None:
    """Say when the next window opens; ``None`` if one is open, or none is configured.

    :param at: seconds since the epoch.
    """
    if not windows or any(window.is_open(at) for window in windows):
        return None
    opens, window = min(((w.opens_next(at), w) for w in windows), key=lambda pair: pair[0])
    moment = datetime.fromtimestamp(opens, window.zone)
    wait = timedelta(seconds=round(opens - at))
    return (
        f"the next one is {window.text}, from {moment:%a %Y-%m-%d %H:%M} {window.zone.key} "
        f"(in {wait})"
    )


# What is noted until the rollout is finished


@dataclass(frozen=True, slots=True)
class Entered:
    """A stage that was begun, with the ids of all steps that were left then."""

    stage: Stage
    at: float
    steps: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Soak:
    """A time after a stage in which the zone is watched.

    :param since: seconds since the epoch.
    :param leader: name of the server that led then.
    """

    stage: Stage
    since: float
    leader: str
    term: int


@dataclass(frozen=True, slots=True)
class Waiting:
    """A rollout that waits for an approval before a stage.

    :param run: id of the first run that stopped there.
    :param steps: ids of all steps that are left.
    :param again: the command that goes on.
    """

    stage: Stage
    run: str
    since: float
    steps: tuple[str, ...]
    again: str


@dataclass(frozen=True, slots=True)
class Approval:
    """The approval of a stage, valid only for exactly these steps."""

    stage: Stage
    by: str
    at: float
    run: str
    steps: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Progress:
    """How far the rollout to one image has come.

    :param digest: of the image.
    :param ended: stages that are over, including the hooks after them.
    :param soaked: stages after which the zone was watched for long enough.
    :param approval: of the next stage.
    """

    digest: str
    entered: tuple[Entered, ...] = ()
    ended: tuple[Stage, ...] = ()
    soaked: tuple[Stage, ...] = ()
    soak: Soak | None = None
    waiting: Waiting | None = None
    approval: Approval | None = None

    def has_entered(self, stage: Stage) -> bool:
        return any(one.stage == stage for one in self.entered)

    def goes_on(self, stage: Stage, steps: tuple[str, ...]) -> bool:
        """Whether the stage was begun, and all steps left now were already planned then."""
        return any(one.stage == stage and {*steps} <= {*one.steps} for one in self.entered)

    def entering(self, stage: Stage, at: float, steps: tuple[str, ...]) -> "Progress":
        """The progress once this stage is begun, which uses up the approval."""
        others = tuple(one for one in self.entered if one.stage != stage)
        return replace(
            self,
            entered=(*others, Entered(stage, at, steps)),
            ended=tuple(one for one in self.ended if one != stage),
            soaked=tuple(one for one in self.soaked if one != stage),
            soak=None,
            waiting=None,
            approval=None,
        )


def is_unfinished(progress: Progress | None, digest: str, settings: StagesConfig) -> bool:
    """Whether a hook or a soak is still due, even if no step is left."""
    if progress is None or progress.digest != digest or not progress.entered:
        return False
    last = progress.entered[-1].stage
    return any(one.stage not in progress.ended for one in progress.entered) or (
        last in settings.soak_s and last not in progress.soaked
    )


def progress_of(store: Store) -> Note[Progress]:
    return Note(
        store,
        Progress,
        key="stages.json",
        about="the note of the stages of the rollout that is under way",
        resolution="The file can be removed: what was approved has to be approved again then, and "
        "hooks of the stage under way run again.",
    )


#: How often the zone is looked at while it is watched, in seconds.
WATCH_EVERY_S = 5.0
#: How long a change of the leader waits for running operations before it asks for an approval.
QUIET_S = 600.0


@dataclass(frozen=True, slots=True)
class Notice:
    """A message about a run, for the webhook.

    :param at: seconds since the epoch, UTC.
    :param stage: empty if the message is about the whole run.
    """

    event: Event
    zone: str
    run: str
    at: float
    text: str
    stage: str = ""
    details: tuple[str, ...] = field(default=())


#: Sends a notice; returns at once, and never fails.
Notify = Callable[[Notice], None]


@dataclass(frozen=True, slots=True)
class Run:
    """What :class:`Boundaries` has to know of a run.

    :param image_digest: of the wanted image.
    :param again: the command that continues the run with the same options.
    :param beyond: the command that continues it to the end.
    :param approving: the command that approves the next stage and continues.
    :param until: the stage after which the run stops.
    """

    zone: str
    version: str
    image_digest: str
    again: str
    beyond: str
    approving: str
    until: Stage | None = None


@dataclass(slots=True)
class Boundaries:
    """What happens between the stages of one run: hooks, soaks, approvals, windows and notices.

    :param check_cloud: makes the checks of the cloud that are due, and says whether there were any.
    """

    run: Run
    chronicle: Chronicle
    settings: StagesConfig
    note: Note[Progress]
    observe: Callable[[], World]
    api: ZoneApi
    clock: Clock
    reporter: Reporter
    stop: threading.Event
    run_program: Callable[[Sequence[str], Mapping[str, str], float, str], int]
    notify: Notify
    check_cloud: Callable[[Itinerary], bool] = lambda _way: False
    _quiet_until: float | None = None

    def reached(self, world: World, plan: Plan) -> Clearance:
        """Do what is due before the next step.

        :raises RefusedError: if a hook refuses, or no window is open.
        :raises StepFailedError: if the zone was seen unhealthy while it was watched.
        :raises InterruptedRunError: if the operator asked to stop.
        """
        way = itinerary(world, plan, self.run.image_digest)
        if way.must_go_on:
            return Clearance.GO
        if self.check_cloud(way) or any(self._leave(stage, way) for stage in way.over):
            return Clearance.LOOK_AGAIN
        if way.ahead and self.run.until in way.over:
            return self._stop(way)
        # Only the stage begun last may need a soak: those of earlier ones are over, or were
        # configured too late.
        entered = self._progress.entered
        last = entered[-1].stage if entered else None
        if last is not None and last in way.over and self._watch(last, world):
            return Clearance.LOOK_AGAIN
        return self._enter(way.ahead[0], way) if way.ahead else Clearance.GO

    # After a stage

    def _leave(self, stage: Stage, way: Itinerary) -> bool:
        """Run the hook after a stage, and report its end; ``True`` if a hook was run."""
        progress = self._progress
        if not progress.has_entered(stage) or stage in progress.ended:
            return False
        text = f"the stage {stage} is over; {way.describe_wait()}"
        self.reporter.note(text)
        self._run_hook("after", stage)
        self.note.save(replace(progress, ended=(*progress.ended, stage)))
        self.chronicle.stages.append(StageRow(self.clock.now(), stage, "over", text))
        self._tell("stage", stage, text)
        return stage in self.settings.hooks.after

    def _watch(self, stage: Stage, world: World) -> bool:
        """Watch the zone after a stage, if configured; ``False`` if nothing had to be watched."""
        lasts_s = next((s for name, s in self.settings.soak_s.items() if name == stage), None)
        if lasts_s is None or stage in self._progress.soaked:
            return False
        soak = self._begin_soak(stage, world)
        while (rest_s := soak.since + lasts_s - self.clock.now()) > 0:
            self._require_healthy(soak, world)
            if self.stop.is_set():
                raise InterruptedRunError(
                    f"stopped while the zone was watched after the stage {stage}, with "
                    f"{rest_s:.0f} s to go",
                    resolution=f"To go on: {self.run.again}",
                )
            self.reporter.progress(f"watching the zone after the stage {stage}: {rest_s:.0f} s")
            self.clock.sleep(min(rest_s, WATCH_EVERY_S))
            try:
                world = self.observe()
            except UnavailableError as error:
                raise self._unhealthy(soak, error.message) from error
        self._require_healthy(soak, world)
        text = f"the zone was watched for {lasts_s:g} s after the stage {stage}, healthy throughout"
        self.reporter.note(text)
        progress = self._progress
        self.note.save(replace(progress, soaked=(*progress.soaked, stage), soak=None))
        self.chronicle.stages.append(StageRow(self.clock.now(), stage, "soaked", text))
        return True

    def _begin_soak(self, stage: Stage, world: World) -> Soak:
        """Continue the soak that is under way, or begin one."""
        progress, now = self._progress, self.clock.now()
        soak = progress.soak
        if soak is not None and soak.stage == stage:
            if (soak.leader, soak.term) == _leading(world) and soak.since <= now:
                return soak
            self.reporter.warn(
                f"an election took place since the zone was watched last: watched anew ({stage})"
            )
        soak = Soak(stage, now, *_leading(world))
        self._require_healthy(soak, world)
        self.note.save(replace(progress, soak=soak))
        return soak

    def _require_healthy(self, soak: Soak, world: World) -> None:
        problem, (leader, term) = unsettled(world), _leading(world)
        if problem is None and (leader, term) != (soak.leader, soak.term):
            problem = (
                f"{leader} leads in term {term}, and {soak.leader} led in term {soak.term} when it "
                "began"
            )
        if problem is not None:
            raise self._unhealthy(soak, problem)

    def _unhealthy(self, soak: Soak, problem: str) -> StepFailedError:
        """Make the error; the soak begins anew with the next run."""
        self.note.save(replace(self._progress, soak=None))
        watched_s = self.clock.now() - soak.since
        return StepFailedError(
            f"the zone was not healthy {watched_s:.0f} s after the stage {soak.stage}",
            details=[problem, "nothing more was done"],
            resolution="Look at it with `onebaton status`. When it is repaired, it is watched "
            f"anew by: {self.run.again}",
        )

    # Before a stage

    def _enter(self, stage: Stage, way: Itinerary) -> Clearance:
        plan = way.plan
        is_begun = self._progress.goes_on(stage, way.step_ids)
        if not is_begun and self._needs_approval(stage, way):
            return self._wait(stage, way)
        changes_leader = plan.steps[0].stage in IN_A_WINDOW
        if changes_leader or (stage in IN_A_WINDOW and not is_begun):
            self._require_window(stage, plan)
        if not is_begun:
            self._begin(stage, way)
            if stage in self.settings.hooks.before:
                # The world may have changed while the hook ran.
                return Clearance.LOOK_AGAIN
        return self._wait_for_operations(stage, way) if changes_leader else Clearance.GO

    def _begin(self, stage: Stage, way: Itinerary) -> None:
        self._run_hook("before", stage)
        progress, now = self._progress, self.clock.now()
        approval = progress.approval
        if approval is not None and approval.stage == stage:
            text = f"{stage} was approved by {approval.by}"
            self.reporter.note(text)
            self.chronicle.stages.append(StageRow(approval.at, stage, "approved", text))
        self.note.save(progress.entering(stage, now, way.step_ids))
        self.chronicle.stages.append(StageRow(now, stage, "entered", f"the stage {stage} begins"))

    def _wait_for_operations(self, stage: Stage, way: Itinerary) -> Clearance:
        """Wait for operations that a change of the leader would kill; ask if they take too long."""
        allowed_s = self.settings.interrupt_after_s
        if self._quiet_until is None:
            self._quiet_until = self.clock.monotonic() + (allowed_s or QUIET_S)
        clearance = Clearance.GO
        while running := operations(self.api, way.world):
            rest_s = self._quiet_until - self.clock.monotonic()
            # The approval of the stage was used up when the stage began. If there is one now, it
            # was given for killing these operations.
            approval = self._progress.approval
            is_approved = approval is not None and approval.steps == way.step_ids
            if is_approved or (rest_s <= 0 and allowed_s is not None):
                self.reporter.warn(f"the change of the leader kills what runs: {running}")
                break
            if self.stop.is_set():
                self._ask(stage, way)
                raise InterruptedRunError(
                    f"stopped before a change of the leader that would kill what runs: {running}",
                    details=[way.describe_wait()],
                    resolution=f"To wait for its end again: {self.run.again}. To go on at once: "
                    f"{self.run.approving}",
                )
            if rest_s <= 0:
                why = f"the change of the leader would kill what runs: {running}"
                return self._wait(stage, way, why)
            self.reporter.progress(
                f"waiting up to {allowed_s or QUIET_S:g} s for the end of what a change of the "
                f"leader would kill: {running}"
            )
            self.clock.sleep(min(rest_s, WATCH_EVERY_S))
            clearance = Clearance.LOOK_AGAIN
        return clearance

    def _needs_approval(self, stage: Stage, way: Itinerary) -> bool:
        """Whether an approval is required, and none was given for exactly the steps left now."""
        progress = self._progress
        # An earlier stage may have been skipped, because an election happened by itself: if it
        # needed an approval, that is asked for now.
        passed = way.stages[: way.stages.index(stage)]
        asked = {stage, *(one for one in passed if not progress.has_entered(one))}
        # After a cut the zone has only one server until the second one joins: do not wait then.
        if asked.isdisjoint(self.settings.approve) or (way.stages is CUT and stage == "joined"):
            return False
        approval = progress.approval
        if approval is None or approval.stage != stage:
            return True
        if approval.steps != way.step_ids:
            self.reporter.warn(
                f"what {approval.by} approved is not what is left to do now: it has to be approved "
                "again"
            )
            return True
        return False

    def _wait(self, stage: Stage, way: Itinerary, *why: str) -> Clearance:
        self._ask(stage, way)
        text = f"waits for an approval before the stage {stage}"
        self.chronicle.stages.append(StageRow(self.clock.now(), stage, "waiting", text))
        self.chronicle.ending, self.chronicle.go_on = "waiting", self.run.approving
        self.chronicle.said = (
            text,
            *why,
            way.describe_wait(),
            f"left to do: {'; '.join(map(str, way.plan.steps))}",
        )
        self._tell("waiting", stage, *self.chronicle.said)
        return Clearance.STOP

    def _ask(self, stage: Stage, way: Itinerary) -> None:
        """Note which steps `onebaton continue` will approve."""
        progress, since = self._progress, self.clock.now()
        if progress.waiting is not None and progress.waiting.steps == way.step_ids:
            since = progress.waiting.since
        waiting = Waiting(stage, self.chronicle.run, since, way.step_ids, self.run.approving)
        self.note.save(replace(progress, waiting=waiting, approval=None))

    def _stop(self, way: Itinerary) -> Clearance:
        self.chronicle.ending, self.chronicle.go_on = "stopped", self.run.beyond
        left = len(way.ahead)
        self.chronicle.said = (
            f"stopped after the stage {self.run.until}, as asked: {left} "
            f"{'step is' if left == 1 else 'steps are'} left",
            way.describe_wait(),
        )
        return Clearance.STOP

    def _require_window(self, stage: Stage, plan: Plan) -> None:
        reason = explain_closed(self.settings.opened, self.clock.now())
        if reason is None:
            return
        raise RefusedError(
            f"the stage {stage} needs a maintenance window, and none is open",
            details=[reason, f"it would begin with: {plan.steps[0]}"],
            resolution=f"The zone can wait as it is. In that window: {self.run.again}",
        )

    # Hooks and notices

    def _run_hook(self, moment: str, stage: Stage) -> None:
        hooks = self.settings.hooks
        command = (hooks.before if moment == "before" else hooks.after).get(stage)
        if command is None:
            return
        told = {
            "ONEBATON_MOMENT": moment,
            "ONEBATON_STAGE": stage,
            "ONEBATON_ZONE": self.run.zone,
            "ONEBATON_RUN": self.chronicle.run,
            "ONEBATON_VERSION": self.run.version,
        }
        what = f"the hook {moment} the stage {stage}"
        status = self.run_program(command, told, hooks.timeout_s, what)
        if status != 0:
            raise RefusedError(
                f"the hook {moment} the stage {stage} ended with status {status}: nothing more "
                "was done",
                details=[f"stages.hooks.{moment}.{stage}: {command[0]}"],
                resolution=f"When all is in order, it is run again by: {self.run.again}",
            )

    def _tell(self, event: Event, stage: Stage, text: str, *details: str) -> None:
        run, now = self.run, self.clock.now()
        self.notify(Notice(event, run.zone, self.chronicle.run, now, text, stage, details))

    @property
    def _progress(self) -> Progress:
        """The progress of this rollout; a note of another image does not count."""
        noted = self.note.load()
        if noted is None or noted.digest != self.run.image_digest:
            return Progress(self.run.image_digest)
        return noted


def _leading(world: World) -> tuple[str, int]:
    """Name and term of the leader."""
    leader = world.leader
    if leader is None or leader.raft is None:
        return "", 0
    return leader.server.name, leader.raft.term


def operations(api: ZoneApi, world: World) -> str:
    """List the first operations on virtual machines and images: a change of the leader kills them.

    :returns: a text; empty if none is running.
    """
    if world.leader is None:
        return ""
    try:
        seen = api.transients(world.leader.server.endpoint, limit=10_000_000)
    except OnebatonError as error:
        return f"not known ({error.message})"
    named = [f"{one.kind} {one.id} ({one.name}) {one.state}" for one in seen.found]
    return ", ".join(named[:5] + ([f"{len(named) - 5} more"] if len(named) > 5 else []))


def run_program(
    reporter: Reporter, command: Sequence[str], told: Mapping[str, str], timeout_s: float, what: str
) -> int:
    """Run a program of the operator, and show its output.

    It inherits this process's environment without the variables that hold onebaton's secrets.

    :param told: further environment variables for it.
    :param what: describes it in messages.
    :returns: its exit status.
    :raises DeadlineError: if it does not end in time; it is killed then.
    :raises UnavailableError: if it cannot be started.
    """
    reporter.progress(f"{what}: {command[0]}")
    done = process.run(
        command,
        timeout_s=timeout_s,
        env=told,
        check=False,
        what=what,
        on_line=lambda line: reporter.note(f"{what}: {line}"),
    )
    for line in done.stderr.splitlines():
        reporter.note(f"{what}: {line}")
    return done.status


#: Pause before the second attempt, in seconds; it doubles before each further one.
PAUSE_S = 0.5
#: How long the end of a run waits for notices that are not sent yet, in seconds.
FAREWELL_S = 10.0


@dataclass(slots=True)
class Webhook:
    """Posts notices about a run to a webhook, as JSON.

    A thread sends them in order, so the run does not wait for it; a failure is only a warning. At
    the end of the block, the rest has a little time left. The address is a secret, because most
    such services accept posts from everyone who knows it.

    :param events: only notices of these are sent.
    :param timeout_s: for one whole attempt.
    :param pause: sleeps between two attempts.
    """

    url: Secret
    reporter: Reporter
    events: Collection[Event]
    timeout_s: float
    attempts: int
    pause: Callable[[float], None] = time.sleep
    _waiting: queue.Queue[Notice | None] = field(default_factory=queue.Queue)
    _thread: threading.Thread = field(init=False)

    def tell(self, notice: Notice) -> None:
        if notice.event in self.events:
            self._waiting.put(notice)

    def __enter__(self) -> Self:
        self._thread = threading.Thread(target=self._work, name="webhook", daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._waiting.put(None)
        self._thread.join(FAREWELL_S)
        if self._thread.is_alive():
            self.reporter.warn("the webhook was not told everything in time")

    def _work(self) -> None:
        while (notice := self._waiting.get()) is not None:
            problem = self._post(notice)
            if problem is not None:
                self.reporter.warn(f"the webhook was not told of {notice.event!r}: {problem}")

    def _post(self, notice: Notice) -> str | None:
        """Send one notice; returns why that failed, or ``None``."""
        import requests

        problem = None
        for attempt in range(self.attempts):
            if attempt:
                self.pause(PAUSE_S * 2 ** (attempt - 1))
            try:
                status = within(self.timeout_s, lambda: self._send(notice), name="webhook post")
            except (TimeoutError, requests.Timeout):
                problem = f"no answer within {self.timeout_s:g} s"
            except requests.RequestException as error:
                # Only the type: the error's text may contain the secret address.
                problem = f"it cannot be reached ({type(error).__name__})"
            except ValueError:
                return "its address is none"
            else:
                if status < 300:
                    return None
                problem = f"it answers with HTTP status {status}"
                if 400 <= status < 500 and status != requests.codes.too_many_requests:
                    return problem  # another attempt would get the same answer
        return problem

    def _send(self, notice: Notice) -> int:
        import requests

        # Redirects are not followed: they may lead to another service.
        with requests.post(
            self.url.reveal(),
            json=asdict(notice),
            timeout=self.timeout_s,
            allow_redirects=False,
            stream=True,
        ) as answer:
            return answer.status_code
