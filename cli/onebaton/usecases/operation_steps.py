"""The interim steps that finish the operations of users after a leader change."""

from dataclasses import dataclass

from onebaton.context import Context
from onebaton.model.world import World
from onebaton.operations.handover.courier import Courier
from onebaton.rollout.interim import Clearance, InterimStep
from onebaton.rollout.plan import Plan
from onebaton.rollout.runner import Runner
from onebaton.rollout.steps.provision import Destroy
from onebaton.usecases.interrupted import RecoveryRun
from onebaton.usecases.observation import observe
from onebaton.util.plural import plural


@dataclass
class DeliverResults(InterimStep):
    """Those of a former leader's drivers. The rest is waited for once the zone is complete."""

    courier: Courier

    def run(self, world: World, plan: Plan) -> Clearance:
        if all(isinstance(step, Destroy) for step in plan.steps):
            has_worked = self.courier.finish(world)
        else:
            # A result's files may take long to copy, and the zone's redundancy comes first.
            has_worked = world.quorum.tolerance > 0 and self.courier.deliver(world)
        return Clearance.OBSERVE_AGAIN if has_worked else Clearance.GO


@dataclass
class RecoverOperations(InterimStep):
    """Those that have no result, when the run ends or pauses.

    :param is_early: also as soon as the zone survives a failure, as the rest may take long.
    """

    context: Context
    runner: Runner
    recovery: RecoveryRun
    is_early: bool = False

    def run(self, world: World, plan: Plan) -> Clearance:
        is_safe = world.quorum.tolerance > 0 and world.quorum.healthy == world.quorum.voters
        is_due = not plan.steps or (self.is_early and is_safe)
        if not is_due or not self._recover(world):
            return Clearance.GO
        if plan.steps and (count := len(self.recovery.undecided)):
            left = plural(count, "interrupted operation")
            self.context.reporter.warn(f"{left} cannot be recovered: see the end of this run")
        return Clearance.OBSERVE_AGAIN

    def finish_before_pause(self, world: World) -> None:
        self._recover(observe(self.context) if self.context.courier.finish(world) else world)

    def _recover(self, world: World) -> bool:
        return self.recovery.run(self.runner.ctx, world, is_stopped=self.runner.stop.is_set)
