"""The wait for running operations in a command that changes the leader, and has no stages."""

from dataclasses import dataclass, replace

from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.world import World
from onebaton.core.options import SHARED_OPTIONS, Options
from onebaton.upgrade.operations.guard import DowntimeGuard
from onebaton.upgrade.rollback.step import RollBack
from onebaton.upgrade.rollout.interim import InterimStep, NextAction
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.runner import Runner
from onebaton.upgrade.rollout.stage_control.operations import QUIET_S
from onebaton.upgrade.rollout.steps.hand_over import HandOver

POLL_S = 1.0


@dataclass
class OperationWait(InterimStep):
    """Waits before the step, and again whenever the step's own last look has postponed it.

    :param allowed_s: the operator allows to interrupt them after this time.
    :param command: the words of the running command, without its ``options``.
    """

    runner: Runner
    guard: DowntimeGuard
    allowed_s: float | None
    options: Options
    command: str
    _since: float | None = None
    _has_waited: bool = False

    def run(self, world: World, plan: Plan) -> NextAction:
        """Raises RefusedError if they do not end in time."""
        guard, clock, reporter = self.guard, self.runner.ctx.clock, self.runner.ctx.reporter
        postponed_for, guard.postponed_for = guard.postponed_for, ""
        has_waited, self._has_waited = self._has_waited, False
        guard.may_interrupt |= self.allowed_s == 0
        if has_waited or guard.may_interrupt or not (postponed_for or _stops_leader(world, plan)):
            return NextAction.GO
        if self._since is None:
            self._since = clock.monotonic()
        limit_s, interrupting = self.allowed_s or QUIET_S, self._offer_interruption(plan)
        successor = plan.steps[0].find_next_release(world) if plan.steps else ""
        running = postponed_for or guard.describe_awaited(world, successor)
        while running and not self.runner.stop.is_set():
            # The step asks a broken leader for some seconds; a longer wait would not repair it.
            if guard.is_blind and not postponed_for:
                break
            is_hopeless = guard.is_blind and self.allowed_s is None
            if is_hopeless or clock.monotonic() - self._since >= limit_s:
                self._interrupt_or_refuse(running, interrupting)
                break
            text = (
                f"waiting up to {limit_s:g} s for operations that the leader change would abort: "
                f"{running}"
            )
            if not self._has_waited:
                reporter.note(f"{text}. In an emergency, press ^C and run: {interrupting}")
            self._has_waited = True
            reporter.progress(text)
            clock.sleep(POLL_S)
            running = guard.describe_awaited(world, successor)
        is_fresh = not self._has_waited and not self.runner.stop.is_set()
        return NextAction.GO if is_fresh else NextAction.OBSERVE_AGAIN

    def _offer_interruption(self, plan: Plan) -> str:
        """A reviewed rollback and a hypervisor's switchover run in commands without the flag."""
        command = self.command
        if "interrupt_operations" not in SHARED_OPTIONS.get(command.split()[0], ""):
            is_rollback = any(isinstance(step, RollBack) for step in plan.steps)
            command = "rollback" if is_rollback else "switchover"
        return replace(self.options, interrupts_operations=True).command_line(command)

    def _interrupt_or_refuse(self, running: str, interrupting: str) -> None:
        if self.allowed_s is None:
            raise RefusedError(
                f"the leader change would abort running operations: {running}",
                details=[
                    "the leader has not changed",
                    "an interruption can pause a guest or damage a disk: see docs/failover.md",
                ],
                resolution=f"To wait again: {self.runner.resume_command}\n"
                f"In an emergency, to accept that risk: {interrupting}",
            )
        self.guard.may_interrupt = True


def _stops_leader(world: World, plan: Plan) -> bool:
    step, record = next(iter(plan.steps), None), world.last_cutover
    is_served = record is not None and record.state is CutoverState.SERVED
    return isinstance(step, HandOver) or (isinstance(step, RollBack) and is_served)
