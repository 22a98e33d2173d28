"""``recover``: gives a new leader its files, and ends the operations that were interrupted."""

from collections.abc import Sequence

from onebaton.context import Context
from onebaton.localfiles.choices import Choices
from onebaton.localfiles.surveying import Machines
from onebaton.operations.model import Origin
from onebaton.rollout.steps.step import leader_of
from onebaton.usecases.change import begin_change, require_no_clone
from onebaton.usecases.observation import observe
from onebaton.util.plural import plural
from onebaton.views import ReportView
from onebaton.zone.divergence import require_sound_leader


def recover_operations(
    context: Context, use: Sequence[str] = (), discard: Sequence[str] = ()
) -> ReportView:
    """``use`` and ``discard`` name versions of disks and images that are set aside."""
    require_no_clone(context, "the hypervisors")
    context.platform.check()
    found = context.driver_results.without_kept(
        context.operations.survey(leader_of(observe(context)))
    )
    origins = [Origin.FORMER]
    if old := [operation for operation in found if operation.origin is Origin.OLD]:
        for operation in old:
            context.reporter.note(f"began more than a day ago: {operation}")
        count = plural(len(old), "operation")
        context.confirm(f"also complete or repeat {count} that users may no longer expect", "")
        origins.append(Origin.OLD)
    with begin_change(context, "recover") as change:
        world = observe(context)
        require_sound_leader(world, change.resume_command)
        machines = Machines.of(world, leader_of(world).host)
        choices = Choices(context.mover, machines, lambda question: context.confirm(question, ""))
        for name in use:
            choices.use(name)
        if discard:
            choices.discard(discard)
        change.recover(world, origins)
        result = "recovered" if change.recorder.steps else "interrupted operations were not found"
        return change.report(f"zone {context.config.zone.name}: {result}")
