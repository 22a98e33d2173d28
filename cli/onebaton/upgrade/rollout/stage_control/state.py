"""What the interim steps of a rollout share: its progress through the stages, and approvals."""

from abc import abstractmethod
from dataclasses import dataclass, replace

from onebaton.core.config.schema import Stage, StagesConfig
from onebaton.core.model.world import World
from onebaton.core.state.store import Note
from onebaton.core.views import StageRow
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.events import Paused
from onebaton.upgrade.rollout.interim import InterimStep, NextAction
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.runner import Runner
from onebaton.upgrade.rollout.stage_control.hooks import StageHooks
from onebaton.upgrade.rollout.stage_control.progress import Progress, Waiting
from onebaton.upgrade.rollout.stages import WINDOW_STAGES, StagedPlan, assign_stages
from onebaton.upgrade.rollout.steps.step import StepContext

#: Polling interval during a soak, or while waiting for operations.
WATCH_EVERY_S = 5.0


@dataclass(frozen=True, slots=True)
class StageControl:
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

    control: StageControl

    @property
    def runner(self) -> Runner:
        return self.control.runner

    @property
    def ctx(self) -> StepContext:
        return self.control.runner.ctx

    def run(self, world: World, plan: Plan) -> NextAction:
        staged = assign_stages(world, plan, self.control.desired.build)
        return NextAction.GO if staged.must_continue else self.take(staged)

    @abstractmethod
    def take(self, staged: StagedPlan) -> NextAction: ...


class LeaderChangeStep(StageStep):
    """An interim step that is taken only right before the step that changes the leader."""

    def run(self, world: World, plan: Plan) -> NextAction:
        is_next = bool(plan.steps) and plan.steps[0].stage in WINDOW_STAGES
        return super().run(world, plan) if is_next else NextAction.GO
