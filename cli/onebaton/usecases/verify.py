"""``verify``: checks that the cloud works."""

from dataclasses import replace

from onebaton.checks.cloud.checks import CloudError
from onebaton.context.context import Context
from onebaton.core.errors import RefusedError
from onebaton.core.views import ReportView
from onebaton.upgrade.rollout.recorder import RunRecorder
from onebaton.usecases.shared.change.change import guard_cloud, name_run, update_prometheus
from onebaton.usecases.shared.observation import observe, read_alert
from onebaton.zone.divergence.findings import check_data


def verify_cloud(context: Context) -> tuple[ReportView, CloudError | None]:
    guard, zone = guard_cloud(context, "verify"), context.config.zone.name
    if guard is None:
        raise RefusedError(
            f"{zone} is a clone: it has no hypervisors and no datastores",
            resolution="Use the cluster.yaml of the zone that it copies (--config).",
        )
    recorder = RunRecorder(name_run(context, "verify"), context.clock)
    world = context.divergence.compare(observe(context))
    context.divergence.clear_marks()
    alert = read_alert(context, world)
    guard.warnings += update_prometheus(context, world)
    try:
        if found := [finding for member in world.members for finding in check_data(member)]:
            raise CloudError(found, f"Then: {guard.retry_command}.")
        guard.verify(world, recorder, strict=True)
    except CloudError as error:
        recorder.ending = "failed"
        return replace(recorder.view(f"zone {zone}: {error.message}", (), ()), alert=alert), error
    proved = ", ".join(row.proved for row in recorder.steps)
    return replace(recorder.view(f"zone {zone}: {proved}", (), guard.warnings), alert=alert), None
