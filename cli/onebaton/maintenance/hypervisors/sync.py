"""Updates the hypervisors' drivers to the zone's release after a rollout, in waves.

This is not a planned step: the zone is complete without it, and a dead hypervisor must not fail a
rollout. So errors are not raised, but listed in the report.
"""

from collections.abc import Mapping

from onebaton.core.config.schema import HypervisorsConfig
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Hypervisor
from onebaton.core.ports import Hypervisors
from onebaton.core.series.versions import version_key
from onebaton.core.util.plural import plural
from onebaton.core.util.signals import stop_on_signals
from onebaton.core.views import StepRow
from onebaton.upgrade.rollout.recorder import RunRecorder
from onebaton.upgrade.rollout.runner import Outcome
from onebaton.upgrade.rollout.steps.step import StepContext, leader_of


def report_outdated(
    ctx: StepContext, hypervisors: Hypervisors, *, every: bool = False
) -> tuple[str, ...]:
    """Explain how to update hypervisors with drivers of another release, if there are any.

    :param every: after a rollback: the old database does not know of any update since the cut.
    """
    try:
        leader = leader_of(ctx.observe()).host
        count = len(hypervisors.outdated(leader, every=every))
    except OnebatonError as error:
        return (f"the hypervisors' driver versions are unknown: {error.message}",)
    if not count:
        return ()
    which = plural(count, "hypervisor has", "hypervisors have")
    if every:
        which = "hypervisors that were updated since the cut have"
    return (
        f"{which} drivers of another release; as oneadmin on {leader.name}, this updates them: "
        "onehost sync --force",
    )


def update_drivers(
    ctx: StepContext,
    hypervisors: Hypervisors,
    settings: HypervisorsConfig,
    recorder: RunRecorder,
    *,
    every: bool = False,
) -> tuple[Outcome, tuple[str, ...]]:
    """Update hypervisors with drivers of another release, and list those that failed.

    Without ``settings.sync``, only drivers are replaced that are newer than the leader's: they are
    a part of what going back has to undo, and a plain ``onehost sync`` skips them.

    The first ^C stops after the current wave, the second one at once.

    :param every: as for :func:`report_outdated`.
    """
    clock, reporter = ctx.clock, ctx.reporter
    started_at, begin = clock.now(), clock.monotonic()
    outcome: Outcome
    try:
        member = leader_of(ctx.observe())
        leader, release = member.host, version_key(member.version or "")[:3]
        found = [
            host
            for host in hypervisors.outdated(leader, every=every)
            if settings.sync or () < release < version_key(host.drivers)[:3]
        ]
        if not found:
            return "done", ()
        doubtful: list[Hypervisor] = []
        with stop_on_signals(reporter.warn) as stop:
            for done in range(0, len(found), settings.wave):
                if stop.is_set():
                    raise KeyboardInterrupt
                wave = found[done : done + settings.wave]
                span = f"{done + 1} to {done + len(wave)} of {len(found)}"
                reporter.note(f"updating the drivers of hypervisors {span}")
                if not hypervisors.update(leader, wave, timeout_s=settings.timeout_s):
                    doubtful += wave
        # `onehost sync` may succeed without recording the release, so the hosts are asked.
        doubtful = doubtful if every else [*hypervisors.outdated(leader)]
        if not settings.sync:
            doubtful = [host for host in doubtful if host.id in {one.id for one in found}]
        reasons = hypervisors.find_lacking(leader, doubtful) if doubtful else {}
        left = {host: reasons[host.id] for host in doubtful if host.id in reasons}
        notes = _describe_update(len(found), left, leader)
        outcome = "failed" if left else "done"
    except OnebatonError as error:
        outcome = "failed"
        notes = (
            f"not all hypervisors were updated: {error.message}",
            "to retry, as oneadmin on the leader: onehost sync --force",
        )
    except KeyboardInterrupt:
        outcome, notes = "interrupted", ("not all hypervisors were updated",)
    if outcome != "done":
        reporter.warn(notes[0])
    seconds = clock.monotonic() - begin
    what = "update the drivers of hypervisors"
    recorder.steps.append(StepRow("sync:hypervisors", what, started_at, seconds, outcome))
    return outcome, notes


def _describe_update(
    count: int, left: Mapping[Hypervisor, str], leader: SshTarget
) -> tuple[str, ...]:
    if not left:
        return (f"hypervisors with new drivers: {count}",)
    ids = ",".join(str(host.id) for host in left)
    return (
        f"{len(left)} of {count} hypervisors could not be updated: "
        f"{', '.join(host.name for host in left)}",
        f"to retry these, as oneadmin on {leader.name}: onehost sync --force {ids}",
        *(f"{host.name}: {reason}" for host, reason in left.items()),
    )
