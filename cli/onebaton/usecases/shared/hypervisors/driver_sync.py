"""The hypervisors after a change of release. ``run.py`` upgrades their packages."""

from onebaton.checks.health.hypervisor_checks import describe_incompatible, list_remaining_work
from onebaton.core.errors import InterruptedRunError, OnebatonError
from onebaton.core.model.world import World
from onebaton.maintenance.hypervisors.sync import report_outdated, update_drivers
from onebaton.upgrade.rollout.runner import Outcome
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.change.change import Change, make_step_context
from onebaton.usecases.shared.hypervisors.run import HostRun
from onebaton.usecases.shared.observation import observe


def follow_up_drivers(change: Change, *, every: bool = False) -> tuple[Outcome, tuple[str, ...]]:
    """Update the hypervisors' drivers if that is configured; otherwise explain how to.

    After a rollout, the notes begin with what else remains to be done on the hypervisors.

    :param every: see :func:`~onebaton.maintenance.hypervisors.sync.report_outdated`.
    """
    context = change.context
    if context.config.clone is not None:
        # The hosts in its database are those of the zone that it copies.
        return "done", ()
    ctx, config = make_step_context(context), context.config
    settings = config.scale_timeouts(config.rollout.hypervisors, "timeout_s")
    try:
        remaining = () if every else _list_remaining_work(change)
    except KeyboardInterrupt:
        return "interrupted", ("the hypervisors were not examined",)
    hypervisors = context.hypervisors
    if not settings.sync and remaining and change.alert:
        # A sync would break these hosts, so only their upgrade is advised.
        return "done", remaining
    if not settings.sync and every:
        return "done", report_outdated(ctx, hypervisors, every=True)
    outcome, notes = update_drivers(ctx, hypervisors, settings, change.recorder, every=every)
    if not settings.sync and outcome == "done":
        notes += report_outdated(ctx, hypervisors)
    return outcome, (*remaining, *notes)


def take_drivers_back(change: Change, hosts: HostRun, world: World) -> None:
    """Give the hypervisors an older leader's drivers. The newer ones may be why it went back."""
    context, config = change.context, change.context.config
    if config.upgrades_hosts:
        hosts.prepare(None, None)
    else:
        ctx = make_step_context(context)
        settings = config.scale_timeouts(config.rollout.hypervisors, "timeout_s")
        if update_drivers(ctx, context.hypervisors, settings, change.recorder)[0] == "interrupted":
            raise InterruptedRunError(
                "stopped while the hypervisors got the older drivers",
                resolution=f"To resume: {change.resume_command}",
            )
    # oned may have copied its drivers to some hosts by itself.
    if failed := context.reversal.remove_new_rules(leader_of(world).host):
        context.reporter.warn(
            f"a newer release's firewall rules were not removed on {', '.join(failed)}: the first "
            "termination of a VM there may fail"
        )


def _list_remaining_work(change: Change) -> tuple[str, ...]:
    """The zone is complete, so nothing here fails the rollout."""
    context = change.context
    context.reporter.progress("examining the hypervisors")
    try:
        world = observe(context)
        survey = context.cloud.survey(leader_of(world), log_in=True)
    except OnebatonError as error:
        return (f"the hypervisors were not examined ({error.message}): run `onebaton doctor`",)
    change.alert = describe_incompatible(survey, world)
    return list_remaining_work(survey, change.target.desired.image.version)
