"""Collects the events of a run for its report."""

from collections.abc import Sequence
from dataclasses import replace

from onebaton.core.errors import InterruptedRunError, OnebatonError
from onebaton.core.model.world import World
from onebaton.core.ports import Clock
from onebaton.core.views import Ending, GapRow, ReportView, SampleRow, StageRow, StepRow
from onebaton.upgrade.rollout.events import Event, Observed, Paused, StepEnded
from onebaton.upgrade.rollout.outline import Outline, list_differences, outline_zone


class RunRecorder:
    """Records what happens in one run, for its report.

    :ivar steps: all steps that were taken, failed ones too.
    :ivar problem: why the run failed or was interrupted; otherwise empty.
    :ivar pause_reason: why it stopped between two stages, and the state of the zone then.
    :ivar resume_command: the command to run next; empty if there is none.
    :ivar before: the zone when the change began; by default as it was first observed.
    :ivar changes: those that no observation shows.
    """

    def __init__(self, run: str, clock: Clock) -> None:
        self.run = run
        self.steps: list[StepRow] = []
        self.ending: Ending = "finished"
        self.problem: tuple[str, ...] = ()
        self.resume_command = ""
        self.pause_reason: tuple[str, ...] = ()
        self.stages: list[StageRow] = []
        self.before: Outline = {}
        self.changes: Sequence[str] = ()
        self._after: Outline = {}
        self._clock = clock
        self._began_at = clock.now()
        self._samples: list[SampleRow] = []

    def on(self, event: Event) -> None:
        match event:
            case Observed(world):
                self._sample(world)
                self._after = outline_zone(world)
                self.before = self.before or self._after
            case StepEnded(row):
                self.steps.append(row)
            case StageRow():
                self.stages.append(event)
            case Paused():
                self.ending, self.resume_command, self.pause_reason = event

    def _sample(self, world: World) -> None:
        now = self._clock.now()
        quorum, leader = world.quorum, world.leader
        sample = SampleRow(
            at=now,
            leader=leader.server.name if leader is not None else None,
            term=leader.raft.term if leader is not None and leader.raft else None,
            voters=quorum.voters,
            healthy=quorum.healthy,
            needed=quorum.needed,
            version=leader.version if leader is not None else None,
        )
        if not self._samples or replace(sample, at=self._samples[-1].at) != self._samples[-1]:
            self._samples.append(sample)

    def record_failure(self, error: BaseException, resume_command: str) -> None:
        self.ending, self.problem = "interrupted", ("interrupted",)
        self.resume_command = resume_command
        if isinstance(error, OnebatonError):
            self.problem = (error.message, *error.details)
            if not isinstance(error, InterruptedRunError):
                self.ending = "failed"

    @property
    def is_worth_keeping(self) -> bool:
        return bool(self.steps or self.stages) or self.ending != "finished"

    def view(self, title: str, gaps: Sequence[GapRow], notes: Sequence[str]) -> ReportView:
        return ReportView(
            title=title,
            steps=tuple(self.steps),
            gaps=tuple(gaps),
            notes=tuple(notes),
            run=self.run,
            ending=self.ending,
            began_at=self._began_at,
            ended_at=self._clock.now(),
            problem=self.problem,
            go_on=self.resume_command,
            samples=tuple(self._samples),
            stages=tuple(self.stages),
            changes=(*list_differences(self.before, self._after), *self.changes),
        )
