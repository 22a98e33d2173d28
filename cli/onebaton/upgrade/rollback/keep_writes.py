"""The rollback that keeps the writes: a cut in the other direction.

While the new generation serves, the old servers get converted databases and are held on them. The
downtime only stops the new servers, converts the last rows, and releases the old leader. As in a
cut-over, that release is one decision on the next leader's machine. If this run dies before it, the
new servers start again by themselves; after it, the old ones do.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial

from onebaton.core.concurrency.parallel import in_background, on_all, on_each
from onebaton.core.errors import DeadlineError, OnebatonError, StepFailedError, UnavailableError
from onebaton.core.model.cutover import CutoverRecord, CutoverState, RollbackMethod
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.upgrade.cutover.auto_restart import arm_auto_restart
from onebaton.upgrade.rollback.held import HeldServers
from onebaton.upgrade.rollback.methods import Method, Switch, remove_new_rules
from onebaton.upgrade.rollback.model import Sides
from onebaton.upgrade.rollback.ports import Conversion, Reversal
from onebaton.upgrade.rollback.quotas import Repair, correct_quotas
from onebaton.upgrade.rollback.refusals import refuse_obstacles
from onebaton.upgrade.rollback.undo import undo
from onebaton.upgrade.rollout.steps.files import FileHandOver
from onebaton.upgrade.rollout.steps.step import StepContext, preparing
from onebaton.zone.localfiles.surveying import Machines

#: Before the downtime, rounds of conversion are repeated until one is this short, or this often.
SHORT_ROUND_S, MAX_ROUNDS = 1.0, 4
#: How many copies of the database a machine holds at a time, besides its own database.
COPIES = 2
#: Seconds from the arming of the automatic restart, in which the old leader has to be released.
RELEASE_S = 40.0
_OLD_QUOTAS = (
    "the default quotas were changed during the rollback, and the old servers still use the "
    "previous ones: restart opennebula.service on one of them after another"
)


@dataclass(frozen=True)
class KeepWrites(Method):
    kind = RollbackMethod.KEEP
    result = "every write since the cut kept"
    reversal: Reversal
    #: Refuses if the old servers lack something that the cloud needs. Users may have added such a
    #: thing during the proofs.
    require_cloud: Callable[[World, CutoverRecord], object]
    repair: Repair

    @contextmanager
    def switching(self, switch: Switch) -> Iterator[Sequence[str]]:
        ctx, source = switch.ctx, switch.sides.new[0]
        with ExitStack() as afterwards:
            conversion, notes = afterwards.enter_context(proving(ctx, self.reversal, switch.sides))
            notes += correct_quotas(switch, conversion.list_inherited_errors(), self.repair)
            self.require_cloud(switch.world, switch.record)
            files = _copy_files_back(switch)
            conversion.follow(source, timeout_s=ctx.timeouts.catch_up_s)
            switch.record_exchange()
            with self._undoing_on_error(switch):
                conversion.activate()
                conversion.copy_secrets(source)
                with preparing(ctx, switch.old.source):
                    held = HeldServers.start(switch.old, switch.new.hosts, self.reversal)
                _catch_up(ctx, conversion, source)
                recheck = afterwards.enter_context(switch.quiesce())
                files.require_little_left()
                leader = switch.new.find_leader()
                held.admit_followers()
                armed, limit_s = _arm(switch, is_serving=leader is not None)
                afterwards.enter_context(ctx.cutover.auto_restart.postponing(armed))
                conversion.follow(leader or source, timeout_s=ctx.timeouts.catch_up_s)
                recheck()
                if ctx.cutover.auto_restart.is_abandoned(switch.old.source):
                    raise _explain_late(limit_s)
                if leader is not None:
                    ctx.require_no_stop()
                switch.begin(self.kind, [*notes, *_describe_exempted(conversion)])
                _transfer_last_writes(switch, conversion, files, leader, limit_s)
                # A run that took the lock from this stalled one may have opened its own decision.
                ctx.require_lock()
            self._release(switch, limit_s)
            held.wait_until_serving()
            on_each(switch.new.hosts, ctx.cutover.auto_restart.cancel_auto_restart)
            if held.keeps_old_quotas and conversion.has_new_settings():
                notes.append(_OLD_QUOTAS)
            yield [*notes, *_describe_exempted(conversion)]

    def _release(self, switch: Switch, limit_s: float) -> None:
        """Release the old leader; undo the rollback if it is too late for that.

        If its machine does not answer, nothing is undone: the machines act on the decision by
        themselves.
        """
        with switch.timed("old leader released"):
            is_released = switch.ctx.cutover.auto_restart.decide(switch.old.source, release=True)
        if not is_released:
            with self._undoing_on_error(switch):
                raise _explain_late(limit_s)

    @contextmanager
    def _undoing_on_error(self, switch: Switch) -> Iterator[None]:
        """Undo the rollback if the block fails.

        Use this only for blocks in which the old leader cannot have been released.
        """
        try:
            yield
        except OnebatonError as error:
            with suppress(UnavailableError):
                switch.ctx.require_lock()
            switch.ctx.reporter.warn(f"the rollback is undone: {error.message}")
            undo(switch.record, switch.old, switch.new, self.reversal)
            if switch.record.state is not CutoverState.ROLLING_BACK:
                raise
            raise StepFailedError(
                f"the rollback failed in its downtime, and was undone: {error.message}",
                details=error.details,
                resolution=error.resolution,
            ) from error

    def follow_up(self, switch: Switch) -> Sequence[str]:
        for former_leader in switch.sides.new[:1]:
            _copy_logs_back(switch, former_leader)
        return remove_new_rules(self.reversal, switch.sides.old[0])


@contextmanager
def proving(
    ctx: StepContext, reversal: Reversal, sides: Sides
) -> Iterator[tuple[Conversion, list[str]]]:
    """Convert copies of the database, and prove them. Yields the conversion, and its notes."""
    _require_space(ctx, sides)
    with reversal.convert(sides, ctx.accepted.items) as conversion:
        yield conversion, [*conversion.prepare()]


def _describe_exempted(conversion: Conversion) -> list[str]:
    return [f"{one.what}. {one.remedy}" for one in conversion.list_exempted()]


def _require_space(ctx: StepContext, sides: Sides) -> None:
    """Refuse unless the disks have room for the copies and their proofs.

    A full disk would stop a new server that still serves.
    """
    facts = on_all((*sides.old, sides.prover), ctx.frontends.facts)
    needed = COPIES * max(one.database_bytes for one in facts.values())
    if short := [host.name for host, one in facts.items() if one.disk_free_bytes <= needed]:
        what = f"the converted database does not fit on {', '.join(short)}"
        remedy = "Make room on the database's disk there."
        refuse_obstacles([Finding("space", what, f"it needs {needed >> 20} MiB", remedy)])


def _copy_files_back(switch: Switch) -> FileHandOver:
    """Copy the local files and logs ahead to the old leader.

    The old leader wins the election, unless another server's log is newer.
    """
    mover, source = switch.ctx.mover, switch.sides.new[0]
    # The other old servers will be followers.
    mover.collect(replace(Machines.of(switch.world, source), kept=frozenset(switch.sides.old[:1])))
    files = FileHandOver(mover, source, switch.sides.old[0])
    files.include_shared(also_empty=len(switch.record.zone.servers) == 1)
    _copy_logs_back(switch, source)
    files.copy_ahead()
    return files


def _copy_logs_back(switch: Switch, source: SshTarget) -> None:
    for old in switch.sides.old:
        switch.ctx.mover.copy_logs(source, old)


def _catch_up(ctx: StepContext, conversion: Conversion, source: SshTarget) -> None:
    for _ in range(MAX_ROUNDS):
        begin = ctx.clock.monotonic()
        conversion.follow(source, timeout_s=ctx.timeouts.catch_up_s)
        if ctx.clock.monotonic() - begin <= SHORT_ROUND_S:
            return


def _explain_late(limit_s: float) -> DeadlineError:
    return DeadlineError(
        f"the old leader was not released within {limit_s:g} s",
        resolution="Check which part was slow, then run the same command again. timeout_factor "
        "raises this limit, up to rollout.max_outage_s.",
    )


def _arm(switch: Switch, *, is_serving: bool) -> tuple[list[SshTarget], float]:
    """Arm the automatic restart; return its machines, and the time limit for the release.

    A new generation that is down already is not started again.
    """
    ctx, old = switch.ctx, switch.old
    limit_s, outgoing = ctx.config.rollout.max_outage_s, []
    if is_serving:
        limit_s = min(limit_s, RELEASE_S * ctx.deadline_factor)
        outgoing = [*switch.new.list_unparked().values()]
    arm_auto_restart(ctx, old.source, outgoing=outgoing, incoming=old.hosts, after_s=limit_s)
    return [*outgoing, *old.hosts], limit_s


def _transfer_last_writes(
    switch: Switch,
    conversion: Conversion,
    files: FileHandOver,
    leader: SshTarget | None,
    limit_s: float,
) -> None:
    switch.stop_new(leader)
    # The search for changed files begins first, because it takes longer with more VMs.
    with (
        switch.timed("last writes converted"),
        in_background(partial(files.finish, lambda: limit_s)) as copied,
    ):
        if (source := switch.new.find_complete(leader)) is None:
            raise StepFailedError(
                "no readable new database is known to have every acknowledged write",
                resolution="Start the new servers' machines and MariaDB, and run `onebaton "
                "recover`. Then run the same command again. To roll back without the writes: "
                "onebaton rollback --discard-writes",
            )
        with in_background(partial(conversion.copy_secrets, source)) as secrets:
            conversion.follow(source, timeout_s=limit_s)
        copied.result()
        secrets.result()
