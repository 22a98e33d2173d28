"""The interim steps of a rollout that concern the cloud, the hypervisors and the new nodes."""

from dataclasses import dataclass, replace
from functools import partial

from onebaton.checks.cloud.guard import FRESH_S, CloudGuard
from onebaton.core.errors import InterruptedRunError
from onebaton.upgrade.cutover.prepare import keeping_in_sync
from onebaton.upgrade.rollout.interim import NextAction
from onebaton.upgrade.rollout.plan import plan_restarts
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.stage_control.state import LeaderChangeStep, StageStep
from onebaton.upgrade.rollout.stages import StagedPlan
from onebaton.usecases.shared.change.change import Change, make_step_context
from onebaton.usecases.shared.hypervisors.driver_sync import take_drivers_back
from onebaton.usecases.shared.hypervisors.run import HostRun
from onebaton.usecases.shared.planning.going_back import judge_going_back
from onebaton.usecases.shared.planning.workloads import LastTrials
from onebaton.usecases.shared.rollout.initial_checks import InitialChecks

#: A run repeats the hypervisors' pre-flight before their waves only after this time.
PREFLIGHT_VALID_S = 1800.0
#: Kinds of steps that change neither an old server nor a hypervisor.
ON_NEW_NODES = ("destroy", "provision", "seed", "prepare", "hold")


@dataclass
class CheckCloud(StageStep):
    """Compares new nodes with the leader before they join, and verifies the cloud after a roll."""

    initial: InitialChecks
    hosts: HostRun

    def __post_init__(self) -> None:
        if (cloud := self.initial.change.cloud) is not None:
            cloud.departures = self.initial.decision.departures

    def take(self, staged: StagedPlan) -> NextAction:
        change = self.initial.change
        if (cloud := change.cloud) is None or self._is_deferred(cloud, staged):
            return NextAction.GO
        if cloud.compare_new_nodes(self.control.desired, staged):
            return NextAction.OBSERVE_AGAIN
        # A cut-over destroys nothing, and is verified at its very end.
        if not cloud.is_due(staged.world) or "cut" in staged.stages:
            return NextAction.GO
        # This rollout replaces one that has failed its checks, and has to pass them in its place.
        if Situation(self.control.desired, staged.world).old_leads:
            return NextAction.GO
        if cloud.has_gone_back(staged.world):
            take_drivers_back(change, self.hosts, staged.world)
        cloud.verify(staged.world, change.recorder, ctx=replace(cloud.ctx, watch=self._watch))
        return NextAction.OBSERVE_AGAIN

    def _watch(self) -> None:
        if self.runner.stop.is_set():
            raise InterruptedRunError(
                "stopped while the cloud was checked",
                resolution=f"To resume: {self.runner.resume_command}",
            )

    def _is_deferred(self, cloud: CloudGuard, staged: StagedPlan) -> bool:
        """Whether the check of the new nodes is put off until after the hypervisors' waves.

        It is put off in a run that resumes with the hypervisors. An earlier run has seen the nodes
        pass, and the waves would make a new result outdated.
        """
        decision, options = self.initial.decision, self.initial.change.context.options
        begins_with_hosts = decision.leader_change == 0 and bool(decision.waves[0])
        is_next = begins_with_hosts and not self.hosts.has_begun and options.until is None
        # After an election of its own, the zone needs no hand-over, and has to be verified now.
        is_as_planned = staged.plan.steps[:1] == decision.plan.steps[:1]
        return is_next and is_as_planned and cloud.has_compared(decision.desired)


@dataclass
class RestartChangedNodes(StageStep):
    """Restarts the new followers whose configuration has changed since their start.

    They restart as early as possible, because each old server that is retired weakens the quorum.
    In a cut-over, the cut restarts the stand-by and the waiting servers.
    """

    change: Change

    def take(self, staged: StagedPlan) -> NextAction:
        decide = partial(plan_restarts, self.control.desired)
        if not staged.remaining or not decide(staged.world).steps:
            return NextAction.GO
        self.change.take_steps(decide, inherits_stop=True)
        return NextAction.OBSERVE_AGAIN


@dataclass
class UpgradeHypervisors(LeaderChangeStep):
    """Upgrades the hypervisors' packages while the old leader still leads.

    The old leader's drivers work with the new packages.

    :param only: the hosts of a reviewed plan.
    """

    initial: InitialChecks
    hosts: HostRun
    only: frozenset[int] | None

    def take(self, staged: StagedPlan) -> NextAction:
        context, decision, world = self.initial.change.context, self.initial.decision, staged.world
        if self.hosts.has_begun or not context.config.upgrades_hosts:
            return NextAction.GO
        is_current = self.initial.is_current(PREFLIGHT_VALID_S, despite=ON_NEW_NODES)
        if decision.waves[0]:  # a refusal should come before the waves
            self.initial.require_nothing_added(world, is_current=is_current)
        seen = decision.preflight if is_current else None
        with keeping_in_sync(make_step_context(context), world):
            self.hosts.prepare(decision.desired.image.version, self.only, seen, world)
        return NextAction.OBSERVE_AGAIN


@dataclass
class UpdateNewNodes(LeaderChangeStep):
    """Gives the new nodes what the old leader has now.

    This happens after all long waits, and again after a postponement. The trials run first, so that
    an edit that is made during the trials is not missed.
    """

    initial: InitialChecks
    trials: LastTrials
    _is_done: bool = False

    def take(self, staged: StagedPlan) -> NextAction:
        if self._is_done:
            self._is_done = False
            return NextAction.GO
        self.trials.run(staged.world)
        self.initial.require_nothing_added(
            staged.world, is_current=self.initial.is_current(FRESH_S)
        )
        change, desired = self.initial.change, self.control.desired
        if change.cloud is not None:
            change.cloud.update_nodes(desired, staged)
        judge_going_back(change.context, Situation(desired, staged.world), change.resume_command)
        self._is_done = True
        return NextAction.OBSERVE_AGAIN
