"""How a rollback gets from a serving new generation to old databases that may be started."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, replace
from typing import ClassVar

from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.cutover import (
    CutoverRecord,
    CutoverState,
    RollbackMethod,
    RollbackProgress,
)
from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.upgrade.cutover.downtime import timed
from onebaton.upgrade.cutover.new_leader import stop_and_mask_all
from onebaton.upgrade.cutover.old_generation import OldGeneration
from onebaton.upgrade.rollback import losses
from onebaton.upgrade.rollback.model import Sides
from onebaton.upgrade.rollback.new_generation import NewGeneration
from onebaton.upgrade.rollback.ports import Reversal
from onebaton.upgrade.rollback.sides import has_new_leader
from onebaton.upgrade.rollout.steps.step import StepContext, preparing


@dataclass(slots=True)
class Switch:
    """The generations in one rollback, and its record."""

    ctx: StepContext
    world: World
    record: CutoverRecord
    sides: Sides
    old: OldGeneration
    new: NewGeneration

    def begin(self, method: RollbackMethod, notes: Sequence[str] = ()) -> None:
        """Record that the rollback has begun.

        This precedes the stop of the new servers, so that a run that resumes observes the old
        generation.
        """
        self.ctx.require_lock_now()
        if self.record.state is not CutoverState.ROLLING_BACK:
            self.ctx.role.prepare_rollback(self.record, self.old.hosts)
        has_decision = method is RollbackMethod.KEEP
        self.save(
            RollbackProgress(method, self._was_served, notes=(*notes,), has_decision=has_decision)
        )

    def record_exchange(self) -> None:
        """Record that the old servers' databases are about to be exchanged for converted copies.

        From here on, a later run puts the old servers' own databases back.
        """
        self.ctx.require_lock()
        progress = RollbackProgress(RollbackMethod.KEEP, self._was_served)
        self.record = replace(self.record, rollback=progress)
        self.ctx.cutover_note.save(self.record)

    @property
    def _was_served(self) -> bool:
        return self.record.state is not CutoverState.CUTTING

    def save(self, progress: RollbackProgress) -> None:
        self.record = self.record.as_rolling_back(self.ctx.clock.now(), progress)
        self.ctx.cutover_note.save(self.record)

    def quiesce(self) -> AbstractContextManager[Callable[[], bool]]:
        return self.ctx.guard.quiesce(self.world, self.record.version or "")

    def timed(self, part: str) -> AbstractContextManager[None]:
        return timed(self.ctx, "rolling back", part)

    def stop_new(self, leader: SshTarget | None) -> None:
        with self.timed("new servers stopped and masked"):
            self.new.stop_and_mask(leader)


class Method:
    """How a rollback switches from the new generation to the old one.

    This base class changes no database, which is right if the new generation has never served.
    """

    kind: ClassVar[RollbackMethod] = RollbackMethod.RESTART
    #: For the first line of the report.
    result: ClassVar[str | None] = None

    @contextmanager
    def switching(self, switch: Switch) -> Iterator[Sequence[str]]:
        """Stop the new servers, and prepare the old databases for the block.

        The block starts the old servers, and gets the notes for the report. Work that can wait is
        done after the block.
        """
        switch.begin(self.kind)
        stop_and_mask_all(switch.ctx, switch.new.hosts)
        yield ()

    def follow_up(self, switch: Switch) -> Sequence[str]:
        """Do what is left once the old generation serves; return further notes."""
        return (
            losses.lost_writes(switch.sides, switch.ctx.cutover.databases)
            if switch.sides.new
            else ()
        )


@dataclass(frozen=True)
class DiscardWrites(Method):
    """The rollback that discards the writes since the cut.

    :param is_asked_for: this run has ``--discard-writes``. Without it, it may only finish one whose
        new servers have stopped.
    """

    kind = RollbackMethod.DISCARD
    result = "the writes since the cut discarded"
    reversal: Reversal
    is_asked_for: bool
    resume_command: str

    def require_permission(self, world: World, record: CutoverRecord) -> None:
        if is_undecided(world, record) and not self.is_asked_for:
            raise RefusedError(
                "the interrupted rollback would discard the writes since the cut",
                details=["the new servers still serve, so users may have written more"],
                resolution=f"To resume it: {self.resume_command}",
            )

    @contextmanager
    def switching(self, switch: Switch) -> Iterator[Sequence[str]]:
        # A new leader may have returned since the command began.
        self.require_permission(switch.world, switch.record)
        sides = switch.sides
        with self.reversal.compare(sides) as comparison, ExitStack() as afterwards:
            # In the downtime, only what was written after this comparison is read.
            losses.compare(comparison, sides)
            with preparing(switch.ctx, switch.old.source):
                comparison.align()
            afterwards.enter_context(switch.quiesce())
            leader = switch.new.find_leader()
            switch.begin(self.kind)
            switch.stop_new(leader)
            source = switch.new.find_complete(leader)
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
            *losses.lost_writes(switch.sides, switch.ctx.cutover.databases),
            *remove_new_rules(self.reversal, old),
            *self.reversal.find_misplaced(old),
            'to correct what differs, see "Discarding the writes" in docs/rollback.md',
        )


def is_undecided(world: World, record: CutoverRecord) -> bool:
    """Whether the losses of a rollback still have to be shown and accepted.

    That is so before the rollback begins, and also if it was killed early: the new servers have
    then kept serving, and more may be lost.
    """
    return record.state is not CutoverState.ROLLING_BACK or has_new_leader(world, record)


def remove_new_rules(reversal: Reversal, old: SshTarget) -> Sequence[str]:
    """Remove the new release's firewall rules from the hypervisors; return notes.

    The zone serves already, so a failure is only a note.
    """
    try:
        failed = ", ".join(reversal.remove_new_rules(old))
    except OnebatonError as error:
        failed = f"the hypervisors ({error.message})"
    problem = f"firewall rules of the new release may be left on {failed}: see docs/rollback.md"
    return [problem] if failed else []
