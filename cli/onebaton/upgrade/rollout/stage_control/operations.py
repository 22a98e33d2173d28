"""A rollout's wait for the operations of users that could not be finished by the next leader."""

from dataclasses import dataclass

from onebaton.core.config.schema import Stage
from onebaton.core.errors import InterruptedRunError
from onebaton.upgrade.rollout.interim import NextAction
from onebaton.upgrade.rollout.stage_control.state import WATCH_EVERY_S, LeaderChangeStep
from onebaton.upgrade.rollout.stages import StagedPlan

#: How long a leader change waits for running operations before it asks for an approval.
QUIET_S = 600.0


@dataclass
class WaitForOperations(LeaderChangeStep):
    _quiet_until: float | None = None
    _has_passed: bool = False

    def take(self, staged: StagedPlan) -> NextAction:
        if self._has_passed:
            # Since the wait passed, only the new nodes were updated. The planned step checks the
            # operations again itself.
            self._has_passed = False
            return NextAction.GO
        action = self._wait(staged.remaining[0], staged)
        self._has_passed = action is NextAction.GO
        return action

    def _wait(self, stage: Stage, staged: StagedPlan) -> NextAction:
        """Wait for the operations that the leader change would abort.

        On timeout, ask for an approval, unless the configuration allows interrupting them.
        """
        allowed_s, guard = self.control.settings.interrupt_after_s, self.ctx.guard
        if self._quiet_until is None:
            self._quiet_until = self.ctx.clock.monotonic() + (allowed_s or QUIET_S)
        # The approval of the stage was used up when the stage began. If there is one now, it was
        # given for aborting operations.
        approval = self.control.progress.approval
        is_approved = approval is not None and approval.steps == staged.step_ids
        action, successor = NextAction.GO, staged.plan.steps[0].find_next_release(staged.world)
        while True:
            rest_s = self._quiet_until - self.ctx.clock.monotonic()
            guard.may_interrupt = is_approved or (rest_s <= 0 and allowed_s is not None)
            running = guard.describe_awaited(staged.world, successor)
            if not running and rest_s <= 0:
                running = guard.postponed_for
            if not running or guard.may_interrupt:
                break
            if self.runner.stop.is_set():
                self.control.request_approval(stage, staged)
                raise InterruptedRunError(
                    f"stopped before a leader change that would abort operations: {running}",
                    details=[staged.describe_wait()],
                    resolution=f"To keep waiting: {self.runner.resume_command}. To continue "
                    f"immediately: {self.control.approve_command}",
                )
            if rest_s <= 0:
                why = f"the leader change would abort running operations: {running}"
                return self.control.pause_for_approval(stage, staged, why)
            self.ctx.reporter.progress(
                f"waiting up to {allowed_s or QUIET_S:g} s for operations that the leader change "
                f"would abort: {running}"
            )
            self.ctx.clock.sleep(min(rest_s, WATCH_EVERY_S))
            action = NextAction.OBSERVE_AGAIN
        return action
