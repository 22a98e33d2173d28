"""After a rollout, the hypervisors get the drivers of the zone's release, in waves.

This is not a step of the plan: the zone is complete without it, and a hypervisor that does not
answer must not make a rollout fail. So nothing here raises an error: the report says what is left.
"""

from collections.abc import Sequence

from onebaton.config.schema import HypervisorsConfig
from onebaton.errors import OnebatonError
from onebaton.model import Hypervisor, SshTarget
from onebaton.ports import Hypervisors
from onebaton.rollout.runner import Outcome, RunRecorder, stop_on_signals
from onebaton.rollout.steps.step import StepContext, leader_of
from onebaton.views import StepRow


def report_outdated(
    ctx: StepContext, hypervisors: Hypervisors, *, every: bool = False
) -> tuple[str, ...]:
    """Say how to update hypervisors that have drivers of another release, if there are any.

    :param every: after a rollback: the old database does not know of any update since the cut.
    """
    try:
        leader = leader_of(ctx.observe()).host
        count = len(hypervisors.outdated(leader, every=every))
    except OnebatonError as error:
        return (f"which drivers the hypervisors have is not known: {error.message}",)
    if not count:
        return ()
    which = "1 hypervisor has" if count == 1 else f"{count} hypervisors have"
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
    """Update hypervisors with drivers of another release, and say which could not be updated.

    The first ^C stops after the wave under way, the second one at once.

    :param every: as for :func:`report_outdated`. If one fails, its whole wave is named then.
    """
    clock, reporter = ctx.clock, ctx.reporter
    started_at, begin = clock.now(), clock.monotonic()
    outcome: Outcome
    try:
        leader = leader_of(ctx.observe()).host
        found = hypervisors.outdated(leader, every=every)
        if not found:
            return "done", ()
        doubtful: list[Hypervisor] = []
        with stop_on_signals(reporter) as stop:
            for done in range(0, len(found), settings.wave):
                if stop.is_set():
                    raise KeyboardInterrupt
                wave = found[done : done + settings.wave]
                span = f"{done + 1} to {done + len(wave)} of {len(found)}"
                reporter.note(f"updating the drivers of hypervisors {span}")
                if not hypervisors.update(leader, wave, timeout_s=settings.timeout_s):
                    doubtful += wave
        left = doubtful if every else hypervisors.outdated(leader)
        notes = _describe_update(len(found), left, leader)
        outcome = "failed" if left else "done"
    except OnebatonError as error:
        outcome = "failed"
        notes = (
            f"not all hypervisors were updated: {error.message}",
            "to try again, as oneadmin on the leader: onehost sync --force",
        )
    except KeyboardInterrupt:
        outcome, notes = "interrupted", ("not all hypervisors were updated",)
    if outcome != "done":
        reporter.warn(notes[0])
    seconds = clock.monotonic() - begin
    what = "update the drivers of hypervisors"
    recorder.steps.append(StepRow("sync:hypervisors", what, started_at, seconds, outcome))
    return outcome, notes


def _describe_update(count: int, left: Sequence[Hypervisor], leader: SshTarget) -> tuple[str, ...]:
    """Say that all are updated; or which still have other drivers, and how to try them again."""
    if not left:
        return (f"hypervisors with new drivers: {count}",)
    ids = ",".join(str(one.id) for one in left)
    return (
        f"{len(left)} of {count} hypervisors could not be updated: "
        f"{', '.join(one.name for one in left)}",
        f"to try these again, as oneadmin on {leader.name}: onehost sync --force {ids}",
    )
