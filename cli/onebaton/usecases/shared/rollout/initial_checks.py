"""Whether what a rollout has examined at its beginning still holds before the leader changes."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from onebaton.core.config.inventory import is_accepted
from onebaton.core.errors import RefusedError
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import Node
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.usecases.shared.change.change import Change
from onebaton.usecases.shared.planning.check_inputs import find_undecided
from onebaton.usecases.shared.planning.plan import Decision


@dataclass(frozen=True, slots=True)
class InitialChecks:
    """The results of the checks at the beginning of a run.

    :param at: when they ran, by the monotonic clock.
    :param lacking: what new nodes lacked when the rollout began, which its first plan has shown.
    """

    change: Change
    decision: Decision
    at: float
    lacking: Collection[str] | None

    def is_current(self, valid_s: float, despite: Sequence[str] = ()) -> bool:
        """Whether the results of the checks still count.

        They count if they are younger than ``valid_s``, no hook is configured, and no step has run
        since.

        :param despite: kinds of steps that may have run.
        """
        context = self.change.context
        hooks = context.config.stages.hooks
        is_recent = context.clock.monotonic() - self.at < valid_s
        kinds = {step.step_id.partition(":")[0] for step in self.change.recorder.steps}
        return is_recent and not (kinds - {*despite} or hooks.before or hooks.after)

    def require_nothing_added(self, world: World, *, is_current: bool) -> None:
        """Refuse if the old servers have gained a file or package that the new nodes lack.

        Items whose loss the operator has accepted are ignored.

        :param is_current: the first inventory still counts; otherwise a new one is taken.
        """
        context, known = self.change.context, self.lacking
        if self.change.cloud is None or known is None:
            return
        desired, examined = self.decision.desired, self.decision.examined
        members = tuple(member for member in world.members if not _is_new(member.node, desired))
        if is_current and examined:
            taken = examined.checkup.undecided
        else:
            context.reporter.progress("taking the inventory of the old servers again")
            taken = find_undecided(context, desired, replace(world, members=members))
        old = {member.host.name for member in members}
        added = [
            found
            for found in taken
            if found.item not in known and not old.isdisjoint(found.servers)
            if not is_accepted(found.item, context.accepted.items)
        ]
        if added:
            raise RefusedError(
                "the old servers have changed during the rollout, and the new nodes lack that",
                details=[f"{one}: {one.problem}" if one.problem else str(one) for one in added],
                resolution="The old generation still serves. Put a file into inventory.carried, "
                f"then: {self.change.resume_command}. For a package or a baked file, run "
                "`onebaton abort`, update inventory.baked, and bake again. To do without them: "
                + offer_losses([found.item for found in added]),
                losses=[found.item for found in added],
            )


def _is_new(node: Node | None, desired: DesiredState) -> bool:
    return node is not None and node.spec.build == desired.build
