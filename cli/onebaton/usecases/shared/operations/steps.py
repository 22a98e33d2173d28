"""The interim steps that finish the operations of users after a leader change."""

from dataclasses import dataclass

from onebaton.context.context import Context
from onebaton.core.model.world import World
from onebaton.core.util.plural import plural
from onebaton.upgrade.operations.handover.driver_results import DriverResults
from onebaton.upgrade.rollout.interim import InterimStep, NextAction
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.runner import Runner
from onebaton.upgrade.rollout.steps.provision import Destroy
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.operations.interrupted import RecoveryRun


@dataclass
class DeliverResults(InterimStep):
    """Those of a former leader's drivers. The rest is waited for once the zone is complete."""

    driver_results: DriverResults

    def run(self, world: World, plan: Plan) -> NextAction:
        if all(isinstance(step, Destroy) for step in plan.steps):
            has_worked = self.driver_results.finish(world)
        else:
            # A result's files may take long to copy, and the zone's redundancy comes first.
            has_worked = world.quorum.tolerance > 0 and self.driver_results.deliver(world)
        return NextAction.OBSERVE_AGAIN if has_worked else NextAction.GO


@dataclass
class RecoverOperations(InterimStep):
    """Those that have no result, when the run ends or pauses.

    :param is_early: also as soon as the zone survives a failure, as the rest may take long.
    """

    context: Context
    runner: Runner
    recovery: RecoveryRun
    is_early: bool = False

    def run(self, world: World, plan: Plan) -> NextAction:
        is_safe = world.quorum.tolerance > 0 and world.quorum.healthy == world.quorum.voters
        is_due = not plan.steps or (self.is_early and is_safe)
        if not is_due or not self._recover(world):
            return NextAction.GO
        if plan.steps and (count := len(self.recovery.undecided)):
            left = plural(count, "interrupted operation")
            self.context.reporter.warn(f"{left} cannot be recovered: see the end of this run")
        return NextAction.OBSERVE_AGAIN

    def finish_before_pause(self, world: World) -> None:
        self._recover(observe(self.context) if self.context.driver_results.finish(world) else world)

    def _recover(self, world: World) -> bool:
        return self.recovery.run(self.runner.ctx, world, is_stopped=self.runner.stop.is_set)
