"""The end of a stage and the beginning of the next: hooks, approval and maintenance window."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from onebaton.core.config.schema import Stage, Window
from onebaton.core.errors import RefusedError
from onebaton.core.util.plural import plural
from onebaton.core.views import StageRow
from onebaton.upgrade.rollout.events import Paused
from onebaton.upgrade.rollout.interim import NextAction
from onebaton.upgrade.rollout.numbers import StepNumbers
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.stage_control.state import StageStep
from onebaton.upgrade.rollout.stages import CUT, WINDOW_STAGES, StagedPlan


class EndStage(StageStep):
    def take(self, staged: StagedPlan) -> NextAction:
        has_run_hook = any(self._leave(stage, staged) for stage in staged.over)
        return NextAction.OBSERVE_AGAIN if has_run_hook else NextAction.GO

    def _leave(self, stage: Stage, staged: StagedPlan) -> bool:
        """Run the hook after a stage, and report its end; ``True`` if a hook was run."""
        progress = self.control.progress
        if not progress.has_entered(stage) or stage in progress.ended:
            return False
        text = f"the stage {stage} is over; {staged.describe_wait()}"
        self.ctx.reporter.detail(text)
        self.control.hooks.run_hook("after", stage)
        self.control.note.save(replace(progress, ended=(*progress.ended, stage)))
        self.runner.events.emit(StageRow(self.ctx.clock.now(), stage, "over", text))
        self.control.hooks.notify("stage", f"has completed the stage {stage}", (text,), stage)
        return stage in self.control.settings.hooks.after


@dataclass
class PauseAfterStage(StageStep):
    """Stops the run after the stage that ``--until`` names.

    :param finish_command: the command that resumes the rollout to its end.
    """

    until: Stage | None
    numbers: StepNumbers
    finish_command: str

    def take(self, staged: StagedPlan) -> NextAction:
        if not staged.remaining or self.until not in staged.over:
            return NextAction.GO
        left = plural(len(self.numbers.list_left()), "step is", "steps are")
        text = f"stopped after the stage {self.until}, as asked: {left} left"
        self.runner.events.emit(
            Paused("stopped", self.finish_command, (text, staged.describe_wait()))
        )
        how = f"waits after the stage {self.until}, until someone runs `{self.finish_command}`"
        self.control.hooks.notify("waiting", how, (text, staged.describe_wait()), self.until or "")
        return NextAction.STOP


class BeginStage(StageStep):
    """Begins the next stage: checks its approval and maintenance window, and runs its hook.

    :raises RefusedError: if the hook refuses, or no window is open.
    """

    def take(self, staged: StagedPlan) -> NextAction:
        if not staged.remaining:
            return NextAction.GO
        stage, plan = staged.remaining[0], staged.plan
        is_begun = self.control.progress.is_resuming(stage, staged.step_ids)
        if not is_begun and self._needs_approval(stage, staged):
            return self.control.pause_for_approval(stage, staged)
        changes_leader = plan.steps[0].stage in WINDOW_STAGES
        if changes_leader or (stage in WINDOW_STAGES and not is_begun):
            self._require_window(stage, plan)
        if not is_begun:
            self._begin(stage, staged)
            if stage in self.control.settings.hooks.before:
                # The world may have changed while the hook ran.
                return NextAction.OBSERVE_AGAIN
        return NextAction.GO

    def _begin(self, stage: Stage, staged: StagedPlan) -> None:
        self.control.hooks.run_hook("before", stage)
        progress, now = self.control.progress, self.ctx.clock.now()
        approval = progress.approval
        if approval is not None and approval.stage == stage:
            text = f"{stage} was approved by {approval.by}"
            self.ctx.reporter.note(text)
            self.runner.events.emit(StageRow(approval.at, stage, "approved", text))
        self.control.note.save(progress.entering(stage, now, staged.step_ids))
        self.runner.events.emit(StageRow(now, stage, "entered", f"the stage {stage} begins"))

    def _needs_approval(self, stage: Stage, staged: StagedPlan) -> bool:
        """Whether an approval is required, and none was given for exactly the steps left now."""
        progress = self.control.progress
        # An earlier stage may have been skipped, because an election happened by itself. If the
        # skipped stage needed an approval, the approval is asked for now.
        passed = staged.stages[: staged.stages.index(stage)]
        asked = {stage, *(other for other in passed if not progress.has_entered(other))}
        # After a cut the zone has only one server until the second one joins: do not wait then.
        if asked.isdisjoint(self.control.settings.approve) or (
            staged.stages is CUT and stage == "joined"
        ):
            return False
        approval = progress.approval
        if approval is None or approval.stage != stage:
            return True
        if approval.steps != staged.step_ids:
            self.ctx.reporter.warn(
                f"the steps changed since {approval.by} approved them: approve them again"
            )
            return True
        return False

    def _require_window(self, stage: Stage, plan: Plan) -> None:
        reason = explain_closed(self.control.settings.opened, self.ctx.clock.now())
        if reason is None:
            return
        raise RefusedError(
            f"the stage {stage} needs a maintenance window, and none is open",
            details=[reason, f"it would begin with: {plan.steps[0]}"],
            resolution="The zone is safe to leave as it is. In that window, run: "
            f"{self.runner.resume_command}",
        )


def explain_closed(windows: Sequence[Window], at: float) -> str | None:
    """Say when the next window opens; ``None`` if one is open, or none is configured."""
    if not windows or any(window.is_open(at) for window in windows):
        return None
    opens, window = min(((w.opens_next(at), w) for w in windows), key=lambda pair: pair[0])
    moment = datetime.fromtimestamp(opens, window.zone)
    wait = timedelta(seconds=round(opens - at))
    return (
        f"the next one is {window.text}, from {moment:%a %Y-%m-%d %H:%M} {window.zone.key} "
        f"(in {wait})"
    )
