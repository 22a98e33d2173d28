"""The interim steps of a rollout that concern the cloud, the hypervisors and the new nodes."""

from dataclasses import dataclass, replace
from functools import partial

from onebaton.cloud.guard import FRESH_S, CloudGuard
from onebaton.cutover.prepare import keeping_in_sync
from onebaton.errors import InterruptedRunError
from onebaton.rollout.interim import Clearance
from onebaton.rollout.plan import plan_restarts
from onebaton.rollout.stages import Itinerary
from onebaton.rollout.staging.state import LeaderChangeStep, StageStep
from onebaton.usecases.change import Change, make_step_context
from onebaton.usecases.first_look import FirstLook
from onebaton.usecases.host_run import HostRun
from onebaton.usecases.workloads import LastTrials

#: A run repeats the hypervisors' pre-flight before their waves only after this time.
PREFLIGHT_VALID_S = 1800.0
#: Kinds of steps that change neither an old server nor a hypervisor.
ON_NEW_NODES = ("destroy", "provision", "seed", "prepare", "hold")


@dataclass
class CheckCloud(StageStep):
    """Compares new nodes with the leader before they join, and verifies the cloud after a roll."""

    first: FirstLook
    hosts: HostRun

    def take(self, route: Itinerary) -> Clearance:
        change = self.first.change
        if (cloud := change.cloud) is None or self._is_deferred(cloud, route):
            return Clearance.GO
        if cloud.compare_new_nodes(self.staging.desired, route):
            return Clearance.OBSERVE_AGAIN
        # A cut-over destroys nothing, and is verified at its very end.
        if not cloud.is_due(route.world) or "cut" in route.stages:
            return Clearance.GO
        cloud.verify(route.world, change.recorder, ctx=replace(cloud.ctx, watch=self._watch))
        return Clearance.OBSERVE_AGAIN

    def _watch(self) -> None:
        if self.runner.stop.is_set():
            raise InterruptedRunError(
                "stopped while the cloud was checked",
                resolution=f"To resume: {self.runner.resume_command}",
            )

    def _is_deferred(self, cloud: CloudGuard, route: Itinerary) -> bool:
        """A run that resumes with the hypervisors checks its new nodes after their waves.

        An earlier run has seen them pass, and the waves would outdate another result.
        """
        decision, options = self.first.decision, self.first.change.context.options
        begins_with_hosts = decision.leader_change == 0 and bool(decision.waves[0])
        is_next = begins_with_hosts and not self.hosts.has_begun and options.until is None
        # After an election of its own, the zone needs no hand-over, and has to be verified now.
        is_as_planned = route.plan.steps[:1] == decision.plan.steps[:1]
        return is_next and is_as_planned and cloud.has_compared(decision.desired)


@dataclass
class RestartChangedNodes(StageStep):
    """As early as possible, because each old server that is retired weakens the quorum.

    In a cut-over, the cut restarts the stand-by and the waiting servers.
    """

    change: Change

    def take(self, route: Itinerary) -> Clearance:
        decide = partial(plan_restarts, self.staging.desired)
        if not route.remaining or not decide(route.world).steps:
            return Clearance.GO
        self.change.take_steps(decide, inherits_stop=True)
        return Clearance.OBSERVE_AGAIN


@dataclass
class UpgradeHypervisors(LeaderChangeStep):
    """Their packages, under the old leader, whose drivers run with them.

    :param only: the hosts of a reviewed plan.
    """

    first: FirstLook
    hosts: HostRun
    only: frozenset[int] | None

    def take(self, route: Itinerary) -> Clearance:
        context, decision, world = self.first.change.context, self.first.decision, route.world
        if self.hosts.has_begun or not context.config.upgrades_hosts:
            return Clearance.GO
        is_current = self.first.is_current(PREFLIGHT_VALID_S, despite=ON_NEW_NODES)
        if decision.waves[0]:  # a refusal should come before the waves
            self.first.require_nothing_added(world, is_current=is_current)
        seen = decision.preflight if is_current else None
        with keeping_in_sync(make_step_context(context), world):
            self.hosts.prepare(decision.desired.image.version, self.only, seen, world)
        return Clearance.OBSERVE_AGAIN


@dataclass
class UpdateNewNodes(LeaderChangeStep):
    """They get what the old leader has now: after all long waits, and after a postponement.

    The trials come first, so that no edit is missed while they run.
    """

    first: FirstLook
    trials: LastTrials
    _is_done: bool = False

    def take(self, route: Itinerary) -> Clearance:
        if self._is_done:
            self._is_done = False
            return Clearance.GO
        self.trials.run(route.world)
        self.first.require_nothing_added(route.world, is_current=self.first.is_current(FRESH_S))
        if (cloud := self.first.change.cloud) is not None:
            cloud.update_nodes(self.staging.desired, route)
        self._is_done = True
        return Clearance.OBSERVE_AGAIN
