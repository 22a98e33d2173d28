"""``drift``: where the zone differs from its configuration."""

from dataclasses import replace

from onebaton.context import Context
from onebaton.errors import RefusedError
from onebaton.health import drift
from onebaton.hypervisors.record import Records
from onebaton.node.inspection.facts import Configurations
from onebaton.usecases.doctor import find_undecided
from onebaton.usecases.observation import observe, survey_cloud
from onebaton.usecases.target import Target

#: Deadline of a call to an address where no server should answer, in seconds.
STRANGER_S = 2.0


def find_drift(context: Context) -> drift.DriftView:
    context.platform.check()
    config, target, why_unbaked = context.config, Target(context), ""
    try:
        desired = target.desired
    except RefusedError as error:
        desired, why_unbaked = target.desired_or_unbaked, error.message
    world, zone, channel = observe(context), config.zone, config.image.channel
    context.reporter.progress("reading the configuration files of the nodes")
    inputs = drift.collect_drift_inputs(
        drift.DriftInputs(
            desired, world, zone.vips[0], zone.monitored_at, why_unbaked, channel, target.revoked
        ),
        context.platform,
        Configurations(context.ssh, config),
        context.open_api(STRANGER_S, connect_timeout_s=STRANGER_S / 2),
    )
    undecided = find_undecided(context, desired, world)
    inputs = replace(
        inputs,
        undecided=undecided,
        has_inventory=config.inventory is not None,
        survey=survey_cloud(context, world, log_in=True),
        in_maintenance={r.name: r.error for r in Records(context.store).hosts.values()},
    )
    return drift.drift_view(inputs, context.clock.now(), context.notes.read_pending())
