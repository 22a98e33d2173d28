"""``destroy``: destroys all nodes, and forgets what was recorded about them."""

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.cutover import CutoverState
from onebaton.maintenance.backup.backup import latest
from onebaton.maintenance.backup.restore import restore_note
from onebaton.usecases.shared.change.change import begin_change
from onebaton.usecases.shared.observation import observe_once


def destroy_zone(context: Context) -> str:
    """Destroy every node with all its data, and forget the zone's unfinished changes.

    The operator has to confirm with the zone's name, and the run holds the zone's lock.
    """
    context.platform.check()
    zone, notes = context.config.zone.name, context.notes
    names = ", ".join(node.spec.name for node in context.platform.nodes())
    if not _has_leftovers(context) and not names:
        return "there is nothing to destroy"
    if names:
        _has_other_servers(context)  # so that a refusal precedes the question
    what = f"{names} and all that is on them" if names else "what is left of it"
    context.confirm(f"destroy zone {zone}: {what}", zone)
    with begin_change(context, "destroy") as change:
        nodes = context.platform.nodes()
        context.removal.gives_up_all = not (nodes and _has_other_servers(context))
        with change.acting("destroy the nodes"):
            context.platform.apply([])
        context.mover.notes.forget()
        restore_note(context.store).forget()
        latest(context.store).forget()
        notes.forget_rollout()
        notes.replacement.forget()
        notes.switchover.forget()
        notes.deletion.forget()
        _forget_cut_over(context, {node.spec.address for node in nodes})
        result = f"destroyed {', '.join(node.spec.name for node in nodes) or 'what was left'}"
        change.alert = ""  # there is no zone left to observe
        change.report(f"zone {zone}: {result}")
    return result


def _has_other_servers(context: Context) -> bool:
    """Whether the zone lives on, on machines that are no nodes. It must not lose a server."""
    try:
        members = observe_once(context).members
    except OnebatonError:
        # Silence does not show that the zone has ended, so its last known servers count.
        return any(not host.identity for host in context.notes.machines.load() or ())
    if not any(member.node is None and member.raft is not None for member in members):
        return False
    if listed := [member.host.name for member in members if member.node is not None]:
        raise RefusedError(
            f"the zone also runs on your own machines, and still counts on {', '.join(listed)}",
            resolution="If a rollout has added these nodes: `onebaton abort`. Otherwise stop each "
            "one's server, and remove it with `onezone server-del`. Then run this again.",
        )
    return True


def _has_leftovers(context: Context) -> bool:
    """Whether the platform or the state still holds something to remove.

    An earlier run may have been killed after it destroyed the last node.
    """
    notes, cutover = context.notes, context.notes.cutover.load()
    is_cutting = cutover is not None and cutover.is_switching
    pending = context.platform.pending([])
    begun = (notes.rollout, notes.replacement, notes.switchover, restore_note(context.store))
    return bool(pending) or is_cutting or any(note.load() for note in begun)


def _forget_cut_over(context: Context, destroyed: set[str]) -> None:
    """Forget the last cut-over, unless old servers are left that are not nodes of the cluster."""
    record = context.notes.cutover.load()
    if record is None:
        return
    # An interrupted run may have destroyed some before.
    ours = destroyed | {*context.config.network.places}
    if record.state is CutoverState.FINAL or all(s.address in ours for s in record.zone.servers):
        context.notes.cutover.forget()
