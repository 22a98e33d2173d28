"""What all commands that may change the leader share: recovering the interrupted operations."""

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from onebaton.context.context import Context
from onebaton.core.model.world import World
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.core.views import StepRow
from onebaton.upgrade.operations.model import Origin
from onebaton.upgrade.operations.record import Decision
from onebaton.upgrade.operations.recovery import Recovery, StrandedError
from onebaton.upgrade.rollout.recorder import RunRecorder
from onebaton.upgrade.rollout.steps.step import StepContext
from onebaton.zone.divergence.findings import require_sound_leader

STEP_ID, DELIVERY_ID = "operations:recover", "operations:deliver"
FILES_ID = "operations:files"


@dataclass
class RecoveryRun:
    """The recoveries of one command: one under each leader, and after its predecessor's drivers."""

    context: Context
    recorder: RunRecorder
    _decisions: list[Decision] = field(default_factory=list)
    _left: str = ""
    _done: set[tuple[object, ...]] = field(default_factory=set)
    _reported: int = 0

    def run(
        self,
        ctx: StepContext,
        world: World,
        origins: Collection[Origin] = (Origin.FORMER,),
        is_stopped: Callable[[], bool] = bool,
    ) -> bool:
        """Returns whether anything was decided."""
        context, leader = self.context, world.leader
        # A clone must not reach the hypervisors in its database.
        if context.config.clone is not None or leader is None or leader.raft is None:
            return False
        self._record_deliveries(ctx)
        spools = (
            (k.id, k.id in context.driver_results.unread)
            for k in context.driver_results.list_kept()
        )
        tenure = leader.server.name, leader.raft.term, *spools
        if world.cutting or tenure in self._done:
            return False
        require_sound_leader(world, context.options.command_line("recover"))
        # The files come first: an operation that is repeated may need them.
        self._gather_files(ctx, world)
        started_at, begin = ctx.clock.now(), ctx.clock.monotonic()
        recovery = Recovery(
            context.operations, context.driver_results, ctx, context.notes.recovery, world
        )
        earlier, self._decisions = self._decisions, recovery.run(origins, is_stopped)
        self._left = name_some(recovery.left, 5)
        self._done.add(tenure)
        if not (new := [decision for decision in self._decisions if decision not in earlier]):
            return False
        counts = Counter(decision.outcome for decision in new)
        proved = "interrupted operations: " + ", ".join(f"{n} {word}" for word, n in counts.items())
        what, took_s = "recover interrupted operations", ctx.clock.monotonic() - begin
        row = StepRow(STEP_ID, what, started_at, took_s, "done", proved)
        self.recorder.steps.append(replace(row, outcome="failed") if counts["undecided"] else row)
        return True

    def _gather_files(self, ctx: StepContext, world: World) -> None:
        started_at, begin = ctx.clock.now(), ctx.clock.monotonic()
        ctx.mover.gather(world)
        if changes := ctx.mover.changes:
            what, took_s = "give the leader its disks and images", ctx.clock.monotonic() - begin
            row = StepRow(FILES_ID, what, started_at, took_s, "done", "; ".join(changes))
            self.recorder.steps.append(row)
            changes.clear()

    def _record_deliveries(self, ctx: StepContext) -> None:
        if count := len(self.context.driver_results.notes) - self._reported:
            what, proved = "deliver the former leader's results", plural(count, "result")
            row = StepRow(DELIVERY_ID, what, ctx.clock.now(), 0.0, "done", proved)
            self.recorder.steps.append(row)
            self._reported += count

    @property
    def notes(self) -> tuple[str, ...]:
        """The report's lines: local files, every decision, and what was not touched."""
        notes = [*self.context.mover.warnings, *self.context.driver_results.notes]
        notes += [decision.note for decision in self._decisions]
        if self._left:
            command = self.context.options.command_line("recover")
            notes.append(f"possibly stranded by an earlier failover: {self._left}. See `{command}`")
        return tuple(notes)

    @property
    def undecided(self) -> list[Decision]:
        return [decision for decision in self._decisions if decision.outcome == "undecided"]

    def require_decided(self) -> None:
        if (failure := self.context.mover.failure) is not None:
            # Missing files must not hide the remedies for the operations.
            for decision in self.undecided:
                self.context.reporter.warn(decision.note)
            raise failure
        if self.undecided:
            raise StrandedError(self.undecided, self.context.options.command_line("recover"))

    def forget(self) -> None:
        """Forget the decisions, once a report has them."""
        note = self.context.notes.recovery
        if self._decisions and (record := note.load()) is not None:
            # A later recovery may have been interrupted.
            rest = tuple(d for d in record.decisions if d not in self._decisions)
            if rest or record.is_stale:
                note.save(replace(record, decisions=rest))
            else:
                note.forget()
