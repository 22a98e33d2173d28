"""``recover``: starts a stopped zone, repairs its data, and ends interrupted operations."""

from collections.abc import Sequence

from onebaton.context.context import Context
from onebaton.core.errors import UnavailableError
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.world import World
from onebaton.core.util.plural import plural
from onebaton.core.views import ReportView
from onebaton.upgrade.operations.model import Origin
from onebaton.upgrade.rollout.gates import one_leader, quorum_holds
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.change.change import Change, begin_change, require_no_clone
from onebaton.usecases.shared.observation import observe, observe_uncompared
from onebaton.usecases.shared.recovery.backed_up import BackedUpVersions
from onebaton.usecases.shared.recovery.equalize import Equalizer, parse_choices
from onebaton.usecases.shared.recovery.stopped_zone import start_stopped_zone
from onebaton.zone.divergence.findings import check_data, require_sound_leader
from onebaton.zone.localfiles.choices import Choices
from onebaton.zone.localfiles.surveying import Machines


def recover(
    context: Context, use: Sequence[str] = (), discard: Sequence[str] = (), rows: Sequence[str] = ()
) -> ReportView:
    """Start a stopped zone, repair its data, and end its interrupted operations.

    ``use`` and ``discard`` name versions of disks and images, and ``rows`` those of rows.
    """
    require_no_clone(context, "the hypervisors")
    with begin_change(context, "recover") as change:
        world, backed_up = _observe_serving(change), BackedUpVersions(context)
        context.mover.offer = backed_up.offer
        equalizer = Equalizer(change, world, parse_choices(rows, world))
        with change.reporting_failure(notes=equalizer.notes):
            if len(world.members) > 1 or leader_of(world).passed_over is not None:
                equalizer.run()
            world = observe(context)
            # A question about a follower's data does not keep users' operations waiting.
            if equalizer.failure is None or not any(check_data(leader_of(world))):
                _recover_operations(change, world, backed_up, use, discard)
            if equalizer.failure is not None:
                raise equalizer.failure
            change.recovery.require_decided()
            equalizer.require_all_compared()
            if context.config.zone.federation is not None:
                # This sends the master's users and groups to the slaves in which they differ.
                change.verify_federation(equalizer.notes)
        result = "recovered" if change.recorder.steps else "no operation was interrupted"
        title = f"zone {context.config.zone.name}: {result}"
        return change.report(title, notes=equalizer.notes, nothing=equalizer.notes)


def _observe_serving(change: Change) -> World:
    """Observe a zone that has a leader and a quorum, if it can get them."""
    context = change.context
    try:
        world = observe_uncompared(context)
    except UnavailableError:
        if not start_stopped_zone(change):
            raise
        return observe_uncompared(context)
    if not (world.leader and world.quorum.holds) and start_stopped_zone(change):
        world = observe_uncompared(context)
    if not (world.leader and world.quorum.holds):
        situation = Situation(change.target.desired_or_unbaked, world)
        found = [*one_leader(situation), *quorum_holds(situation)]
        refuse_if_any(world.zone.name, found, retry_command=change.resume_command)
    return world


def _recover_operations(
    change: Change,
    world: World,
    backed_up: BackedUpVersions,
    use: Sequence[str],
    discard: Sequence[str],
) -> None:
    context, origins = change.context, [Origin.FORMER]
    require_sound_leader(world, change.resume_command)
    found = context.driver_results.without_kept(context.operations.survey(leader_of(world)))
    if old := [operation for operation in found if operation.origin is Origin.OLD]:
        for operation in old:
            context.reporter.note(f"began more than a day ago: {operation}")
        count = plural(len(old), "operation")
        context.confirm(f"also complete or repeat {count} that users may no longer expect", "")
        origins.append(Origin.OLD)
        world = observe(context)
    machines = Machines.of(world, leader_of(world).host)
    choices = Choices(context.mover, machines, lambda question: context.confirm(question, ""))
    for name in use:
        backed_up.bring(name, machines)
        choices.use(name)
    if discard:
        choices.discard(discard)
    change.recover(world, origins)
