"""How a rollback gets from a serving new generation to old databases that may be started."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar

from onebaton.cutover.downtime import timed
from onebaton.cutover.new_leader import stop_and_mask_all
from onebaton.cutover.old_generation import OldGeneration
from onebaton.errors import OnebatonError, RefusedError, StepFailedError, UnavailableError
from onebaton.localfiles.mover import list_holders
from onebaton.model.cutover import CutoverRecord, CutoverState, RollbackMethod, RollbackProgress
from onebaton.model.facts import Unknown
from onebaton.model.node import SshTarget
from onebaton.model.world import World
from onebaton.parallel import in_background, on_all
from onebaton.rollback import losses
from onebaton.rollback.model import Sides
from onebaton.rollback.new_generation import NewGeneration
from onebaton.rollback.ports import Conversion, Reversal
from onebaton.rollback.sides import has_new_leader
from onebaton.rollback.undo import undo
from onebaton.rollout.steps.files import FileHandOver
from onebaton.rollout.steps.step import StepContext

#: Before the downtime, rounds of conversion are repeated until one is this short, or this often.
SHORT_ROUND_S, MAX_ROUNDS = 1.0, 4
#: Of the database, that a machine holds at a time besides its own.
COPIES = 2


@dataclass(slots=True)
class Switch:
    """The generations in one rollback, and its record."""

    ctx: StepContext
    world: World
    record: CutoverRecord
    sides: Sides
    old: OldGeneration
    new: NewGeneration

    def begin(self, method: RollbackMethod) -> None:
        """The record is changed first, so that a run that resumes observes the old generation."""
        self.ctx.require_lock()
        if self.record.state is not CutoverState.ROLLING_BACK:
            self.ctx.role.prepare_rollback(self.record, self.old.hosts)
        self.save(RollbackProgress(method, self.record.state is not CutoverState.CUTTING))

    def save(self, progress: RollbackProgress) -> None:
        self.record = self.record.as_rolling_back(self.ctx.clock.now(), progress)
        self.ctx.cutover_note.save(self.record)

    def quiesce(self) -> AbstractContextManager[Callable[[], bool]]:
        return self.ctx.guard.quiesce(self.world, self.record.version or "")

    def timed(self, part: str) -> AbstractContextManager[None]:
        return timed(self.ctx, "rolling back", part)

    def stop_new(self, leader: SshTarget | None) -> SshTarget | None:
        """Returns a machine that has every acknowledged write, if there is one."""
        with self.timed("new servers stopped and masked"):
            self.new.stop_and_mask(leader)
            return self.new.find_complete(leader)


class Method:
    """This one changes no database, as is right if the new generation has never served."""

    kind: ClassVar[RollbackMethod] = RollbackMethod.RESTART
    #: For the first line of the report.
    result: ClassVar[str | None] = None

    @contextmanager
    def switching(self, switch: Switch) -> Iterator[Sequence[str]]:
        """The block starts the old servers, and gets notes. What can wait is done after it."""
        switch.begin(self.kind)
        stop_and_mask_all(switch.ctx, switch.new.hosts)
        yield ()

    def follow_up(self, switch: Switch) -> Sequence[str]:
        """Once the old generation serves; returns further notes."""
        return losses.lost_writes(switch.sides, switch.ctx.databases) if switch.sides.new else ()


@dataclass(frozen=True)
class KeepWrites(Method):
    kind = RollbackMethod.KEEP
    result = "every write since the cut kept"
    reversal: Reversal
    #: Refuses if the old servers lack something. Users may have added it during the proofs.
    require_cloud: Callable[[World, CutoverRecord], object]

    @contextmanager
    def switching(self, switch: Switch) -> Iterator[Sequence[str]]:
        ctx, source = switch.ctx, switch.sides.new[0]
        _require_space(ctx, switch.sides)
        with ExitStack() as afterwards:
            conversion = afterwards.enter_context(self.reversal.convert(switch.sides))
            notes = conversion.prepare()
            self.require_cloud(switch.world, switch.record)
            files = _copy_files_back(switch)
            _catch_up(ctx, conversion, source)
            look_again = afterwards.enter_context(switch.quiesce())
            files.require_little_left()
            leader = switch.new.find_leader()
            conversion.follow(leader or source, timeout_s=ctx.timeouts.catch_up_s)
            look_again()
            switch.begin(self.kind)
            try:
                _finish(switch, conversion, files, leader)
            except OnebatonError as error:
                with suppress(UnavailableError):
                    ctx.require_lock()
                ctx.reporter.warn(f"the rollback is undone: {error.message}")
                undo(switch.record, switch.old, switch.new, self.reversal)
                raise StepFailedError(
                    f"the rollback failed in its downtime, and was undone: {error.message}",
                    details=error.details,
                    resolution=error.resolution,
                ) from error
            yield notes

    def follow_up(self, switch: Switch) -> Sequence[str]:
        return _remove_new_rules(self.reversal, switch.sides.old[0])


def _require_space(ctx: StepContext, sides: Sides) -> None:
    """For the copies and their proofs. A full disk would stop a new server that still serves."""
    facts = on_all((*sides.old, sides.prover), ctx.frontends.facts)
    needed = COPIES * max(one.database_bytes for one in facts.values())
    if short := [host.name for host, one in facts.items() if one.disk_free_bytes <= needed]:
        raise RefusedError(
            f"the converted database does not fit on {', '.join(short)}: nothing was changed",
            resolution=f"Free {needed >> 20} MiB on the database's disk there, then run the same "
            "command again.",
        )


def _copy_files_back(switch: Switch) -> FileHandOver:
    """To the old leader, which wins the election unless another server's log is newer."""
    mover, source = switch.ctx.mover, switch.sides.new[0]
    mover.collect(source, [host for host in list_holders(switch.world) if host in switch.new.hosts])
    # The old leader would use its copy from before the cut.
    mover.warn_of_missing(source)
    files = FileHandOver(mover, source, switch.sides.old[0])
    files.include_shared(also_empty=len(switch.record.zone.servers) == 1)
    for old in switch.sides.old:
        mover.copy_logs(source, old)
    files.copy_ahead()
    return files


def _catch_up(ctx: StepContext, conversion: Conversion, source: SshTarget) -> None:
    for _ in range(MAX_ROUNDS):
        begin = ctx.clock.monotonic()
        conversion.follow(source, timeout_s=ctx.timeouts.catch_up_s)
        if ctx.clock.monotonic() - begin <= SHORT_ROUND_S:
            return


def _finish(
    switch: Switch, conversion: Conversion, files: FileHandOver, leader: SshTarget | None
) -> None:
    if (source := switch.stop_new(leader)) is None:
        raise StepFailedError(
            "no readable new database is known to have every acknowledged write",
            resolution="Recover the new servers' machines and MariaDB, then run the same command "
            "again. To roll back without the writes: onebaton rollback --discard-writes",
        )
    limit_s = switch.ctx.max_outage_s
    copy_files = partial(files.finish, lambda: limit_s)
    with switch.timed("last writes converted"), in_background(copy_files) as copied:
        conversion.follow(source, timeout_s=limit_s)
        copied.result()
    with switch.timed("databases exchanged"):
        conversion.activate(source)


@dataclass(frozen=True)
class DiscardWrites(Method):
    """``again`` is the command line that runs it."""

    kind = RollbackMethod.DISCARD
    result = "the writes since the cut discarded"
    reversal: Reversal
    again: str

    @contextmanager
    def switching(self, switch: Switch) -> Iterator[Sequence[str]]:
        sides = switch.sides
        with self.reversal.compare(sides) as comparison, ExitStack() as afterwards:
            found = losses.compare(comparison, sides)
            if is_undecided(switch.world, switch.record):
                losses.require_accepted(found, switch.ctx.accepted, self.again)
            comparison.align()
            afterwards.enter_context(switch.quiesce())
            leader = switch.new.find_leader()
            switch.begin(self.kind)
            source = switch.stop_new(leader)
            with switch.timed("old databases protected"):
                # Clients kept writing after the operator saw the list.
                found = losses.compare(
                    comparison, replace(sides, new=(source,)) if source else sides
                )
                is_complete = source is not None and not isinstance(found, Unknown)
                protected = comparison.protect(is_complete=is_complete)
            yield (*losses.describe_differences(found), *protected)

    def follow_up(self, switch: Switch) -> Sequence[str]:
        old = switch.sides.old[0]
        return (
            *losses.lost_writes(switch.sides, switch.ctx.databases),
            *_remove_new_rules(self.reversal, old),
            *self.reversal.find_misplaced(old),
            'to correct what differs, see "Discarding the writes" in docs/rollback.md',
        )


def is_undecided(world: World, record: CutoverRecord) -> bool:
    """The new servers keep serving if a rollback was killed early: then more may be lost."""
    return record.state is not CutoverState.ROLLING_BACK or has_new_leader(world, record)


def _remove_new_rules(reversal: Reversal, old: SshTarget) -> Sequence[str]:
    """The zone serves, so a failure is only a note."""
    try:
        failed = ", ".join(reversal.remove_new_rules(old))
    except OnebatonError as error:
        failed = f"the hypervisors ({error.message})"
    problem = f"firewall rules of the new release may be left on {failed}: see docs/rollback.md"
    return [problem] if failed else []
