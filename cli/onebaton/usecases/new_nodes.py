"""Right before the leader changes: the new nodes get what the old ones have gained meanwhile."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from onebaton.config.inventory import is_accepted
from onebaton.errors import RefusedError
from onebaton.model.facts import Undecided
from onebaton.model.losses import offer_losses
from onebaton.model.node import Node
from onebaton.model.world import World
from onebaton.rollout.desired import DesiredState
from onebaton.rollout.plan import plan_restarts
from onebaton.usecases.change import Change
from onebaton.usecases.doctor import find_undecided


def restart_new_nodes(change: Change, desired: DesiredState, world: World) -> bool:
    """As early as possible, because each old server that is retired weakens the quorum.

    In a cut-over, the cut restarts the stand-by and the waiting servers.
    """
    if not plan_restarts(desired, world).steps:
        return False
    change.take_steps(partial(plan_restarts, desired), inherits_stop=True)
    return True


def require_nothing_added(
    change: Change,
    desired: DesiredState,
    world: World,
    known: Collection[str],
    taken: Sequence[Undecided] | None,
) -> None:
    """``known`` has what new nodes lacked when the rollout began, which its plan has shown.

    :param taken: an inventory that is still current.
    """
    context = change.context
    members = tuple(member for member in world.members if not _is_new(member.node, desired))
    if taken is None:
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
            details=[f"{found}{f': {found.problem}' * bool(found.problem)}" for found in added],
            resolution="The old generation still serves. Put a file into inventory.carried, then: "
            f"{change.resume_command}. For a package or a baked file, run `onebaton abort`, update "
            "inventory.baked, and bake again. To do without them: "
            + offer_losses([found.item for found in added]),
            losses=[found.item for found in added],
        )


def _is_new(node: Node | None, desired: DesiredState) -> bool:
    return node is not None and node.spec.build == desired.build
