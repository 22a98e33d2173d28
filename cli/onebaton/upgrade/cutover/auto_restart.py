"""Before a cut in either direction: one generation serves again by itself if the run dies."""

from collections.abc import Sequence

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.model.node import SshTarget
from onebaton.upgrade.rollout.steps.step import StepContext


def arm_auto_restart(
    ctx: StepContext,
    successor: SshTarget,
    *,
    outgoing: Sequence[SshTarget],
    incoming: Sequence[SshTarget] = (),
    after_s: float,
) -> None:
    """Arrange for one generation to start by itself if this run dies in the downtime.

    The ``incoming`` servers start if the successor was released in time; otherwise the ``outgoing``
    servers start. A host on which this cannot be arranged gets a warning.
    """
    hosts = [*outgoing, *incoming]
    on_all(hosts, ctx.cutover.auto_restart.cancel_auto_restart)
    host_keys = ctx.cutover.auto_restart.open_decision(successor)

    def arm(host: SshTarget) -> bool:
        return ctx.cutover.auto_restart.arm_auto_restart(
            host, successor, host_keys=host_keys, after_s=after_s, is_incoming=host in incoming
        )

    for host, answer in on_each(hosts, arm).items():
        if answer is not True:
            why = f"it cannot ask {successor.name} over ssh as oneadmin"
            ctx.reporter.warn(
                f"if this run dies in the downtime, {host.name} stays down until the same command "
                f"is run again: {answer.message if answer else why}"
            )
