"""What the interim steps of a rollout share: its progress through the stages, and approvals."""

from abc import abstractmethod
from dataclasses import dataclass, replace

from onebaton.config.schema import Stage, StagesConfig
from onebaton.model.world import World
from onebaton.rollout.desired import DesiredState
from onebaton.rollout.events import Paused
from onebaton.rollout.interim import InterimStep, NextAction
from onebaton.rollout.plan import Plan
from onebaton.rollout.runner import Runner
from onebaton.rollout.stages import WINDOW_STAGES, StagedPlan, assign_stages
from onebaton.rollout.staging.hooks import StageHooks
from onebaton.rollout.staging.progress import Progress, Waiting
from onebaton.rollout.steps.step import StepContext
from onebaton.state.store import Note
from onebaton.views import StageRow

#: Polling interval during a soak, or while waiting for operations.
WATCH_EVERY_S = 5.0


@dataclass(frozen=True, slots=True)
class Staging:
    """The state that the interim steps of one run share.

    :param approve_command: the command that approves the next stage and continues.
    """

    runner: Runner
    desired: DesiredState
    settings: StagesConfig
    note: Note[Progress]
    hooks: StageHooks
    approve_command: str

    @property
    def progress(self) -> Progress:
        """The progress of this rollout; a record of another image is ignored."""
        noted = self.note.load()
        if noted is None or noted.digest != self.desired.build:
            return Progress(self.desired.build)
        return noted

    def pause_for_approval(self, stage: Stage, staged: StagedPlan, *why: str) -> NextAction:
        self.request_approval(stage, staged)
        text = f"waits for an approval before the stage {stage}"
        self.runner.events.emit(StageRow(self.runner.ctx.clock.now(), stage, "waiting", text))
        left = f"left to do: {'; '.join(map(str, staged.plan.steps))}"
        details = (*why, staged.describe_wait(), left)
        self.runner.events.emit(Paused("waiting", self.approve_command, (text, *details)))
        self.hooks.notify("waiting", f"{text}: `{self.approve_command}`", details, stage)
        return NextAction.STOP

    def request_approval(self, stage: Stage, staged: StagedPlan) -> None:
        """Record which steps `onebaton continue` will approve."""
        progress, since = self.progress, self.runner.ctx.clock.now()
        if progress.waiting is not None and progress.waiting.steps == staged.step_ids:
            since = progress.waiting.since
        waiting = Waiting(stage, self.hooks.run, since, staged.step_ids, self.approve_command)
        self.note.save(replace(progress, waiting=waiting, approval=None))


@dataclass
class StageStep(InterimStep):
    """An interim step that works with the stages of a rollout.

    It is skipped while the leader is changing, or while a server is down for its swap.
    """

    staging: Staging

    @property
    def runner(self) -> Runner:
        return self.staging.runner

    @property
    def ctx(self) -> StepContext:
        return self.staging.runner.ctx

    def run(self, world: World, plan: Plan) -> NextAction:
        staged = assign_stages(world, plan, self.staging.desired.build)
        return NextAction.GO if staged.must_continue else self.take(staged)

    @abstractmethod
    def take(self, staged: StagedPlan) -> NextAction: ...


class LeaderChangeStep(StageStep):
    """An interim step that is taken only right before the step that changes the leader."""

    def run(self, world: World, plan: Plan) -> NextAction:
        is_next = bool(plan.steps) and plan.steps[0].stage in WINDOW_STAGES
        return super().run(world, plan) if is_next else NextAction.GO
