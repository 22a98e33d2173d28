"""What the trials of the workloads mean for a plan, and their repetition before a cut."""

from dataclasses import dataclass, field

from onebaton.context.context import Context
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.model.zone import SOLO_ID
from onebaton.core.views import WorkloadsView
from onebaton.machines.definition.records import digest_overlay
from onebaton.machines.node.database.mariadb import standby_names
from onebaton.machines.node_files.overlay.model import Overlay
from onebaton.upgrade.cutover.prepare import COMPLETE_STAGES
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import stage_of
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.proof import ship_until_caught_up
from onebaton.upgrade.rollout.steps.step import host_named, leader_of
from onebaton.upgrade.trials.findings import list_refusals, list_warnings
from onebaton.upgrade.trials.sandbox.settings import DECISIVE
from onebaton.usecases.shared.change.change import make_step_context

_UNTRIED = "what the new nodes do to VMs, templates and services is not known yet"


def find_trials(context: Context, desired: DesiredState) -> WorkloadsView | None:
    """Return the rehearsal's trials, unless the repository's files have changed since."""
    cut = desired.cut
    trials = cut.rehearsal.workloads if cut.rehearsal is not None else None
    if trials is None or cut.rehearsal_age_s > cut.rehearsal_max_age_s:
        return None
    return trials if trials.overlay == digest_overlay(context.definitions.wanted.overlay) else None


def can_affect_workloads(context: Context, situation: Situation) -> bool:
    """Whether the leader is yet to change to another release, or to other settings for VMs."""
    leader = situation.leader
    if context.config.clone is not None or leader is None or not situation.old_leads:
        return False
    if situation.needs_cut_over or leader.version != situation.desired.image.version:
        return True
    present = context.definitions.find_overlay(leader.host) or {}
    return _select_decisive(present) != _select_decisive(context.definitions.wanted.overlay)


def _select_decisive(overlay: Overlay) -> Overlay:
    return {name: entry for name, entry in overlay.items() if name.startswith(DECISIVE)}


def needs_trials(context: Context, situation: Situation) -> bool:
    """Whether the trials are missing or have refused: the objects may be corrected now."""
    if not can_affect_workloads(context, situation):
        return False
    trials = find_trials(context, situation.desired)
    return trials is None or bool(list_refusals(trials, context.accepted.items))


def advise_trials(context: Context, situation: Situation) -> tuple[str, ...]:
    if not can_affect_workloads(context, situation) or find_trials(context, situation.desired):
        return ()
    later = "; the rollout finds out before the cut" if situation.needs_cut_over else ""
    return (f"{_UNTRIED}: run `{context.options.command_line('rehearse')}`{later}",)


def judge_trials(context: Context, situation: Situation) -> tuple[str, ...]:
    """Returns the effects that a plan shows; raises an error for those that refuse it."""
    if not can_affect_workloads(context, situation):
        return ()
    if (trials := find_trials(context, situation.desired)) is None:
        return ()
    rehearse = context.options.command_line("rehearse")
    accepted = context.accepted.items
    refusals = list_refusals(trials, accepted)
    refuse_if_any(situation.desired.zone, refusals, retry_command=rehearse)
    return tuple(list_warnings(trials, accepted))


@dataclass
class LastTrials:
    """Right before a cut: tries the objects that are new or have changed since the rehearsal.

    :ivar warnings: the effects that the plan has not shown, for the run's report.
    """

    context: Context
    desired: DesiredState
    retry_command: str
    warnings: list[str] = field(default_factory=list)
    _known: set[str] = field(default_factory=set)

    def run(self, world: World) -> None:
        """Raises an error for an effect that was not accepted."""
        context, situation = self.context, Situation(self.desired, world)
        if not situation.needs_cut_over or not can_affect_workloads(context, situation):
            return
        rehearsed = find_trials(context, self.desired) or WorkloadsView()
        self._known.update(rehearsed.tried)
        server = leader_of(world).host
        node, replica = self._update_replica(situation, server)
        trials = context.try_workloads(server, node, replica, self._known)
        refusals = list_refusals(trials, context.accepted.items)
        refuse_if_any(self.desired.zone, refusals, retry_command=self.retry_command)
        self._known.update(trials.tried)
        shown = {*list_warnings(rehearsed, context.accepted.items), *self.warnings}
        for warning in list_warnings(trials, context.accepted.items):
            if warning not in shown:
                self.warnings.append(warning)
                context.reporter.warn(warning)

    def _update_replica(self, situation: Situation, server: SshTarget) -> tuple[SshTarget, str]:
        """Returns a new node, and its database with the old schema and the zone's present rows."""
        ctx, world = make_step_context(self.context), situation.world
        database = self.context.config.database.name
        if situation.method == "offline":
            node = host_named(world, situation.targets[0].name)
            # This creates the database's user: the migrator needs it, and a seed lacks it.
            ctx.configure(node, SOLO_ID)
            ship_until_caught_up(ctx, server, node)
            return node, database
        stages = {spec.name: stage_of(world.node_facts[spec.name]) for spec in situation.targets}
        node = host_named(world, [name for name in stages if stages[name] in COMPLETE_STAGES][-1])
        ctx.cutover.copies.follow(server, node, timeout_s=ctx.timeouts.catch_up_s)
        return node, standby_names(database).replica
