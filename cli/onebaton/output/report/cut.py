"""The timings of a cut-over, for the rollout's report."""

from collections.abc import Sequence

from onebaton.core.model.world import World
from onebaton.core.ports import Clock
from onebaton.core.util.plural import plural
from onebaton.core.views import ClosingNote, DetailNote, StepRow
from onebaton.upgrade.cutover.finalize import kept_generation
from onebaton.upgrade.rollout.events import Event, Observed, StepBegun, Warned
from onebaton.upgrade.rollout.observed import served_cutover
from onebaton.upgrade.rollout.repair import SURVIVES_ONE
from onebaton.upgrade.rollout.steps.step import Timed


class CutReport:
    def __init__(self, clock: Clock, world: World, *, is_probed: bool) -> None:
        self._clock, self._is_probed = clock, is_probed
        self._world = world
        self._is_cutting = False
        self._parts: list[Timed | Warned] = []
        self._was_alone = False
        self._redundant_at: float | None = None

    def on(self, event: Event) -> None:
        match event:
            case StepBegun(step):
                self._is_cutting = step.restarts_zone
            case Timed() | Warned() if self._is_cutting:
                self._parts.append(event)
            case Observed(world, is_in_step=False):
                self._observe(world)

    def _observe(self, world: World) -> None:
        self._is_cutting = False
        self._world = world
        if served_cutover(world) is None:
            return
        if len(world.members) < SURVIVES_ONE:
            self._was_alone = True
        elif self._was_alone and self._redundant_at is None and world.quorum.tolerance > 0:
            self._redundant_at = self._clock.now()

    def notes(self, taken: Sequence[StepRow] = ()) -> tuple[str, ...]:
        """The report's closing sentences after the steps ``taken``; none without a cut-over."""
        last_cutover, size = served_cutover(self._world), len(self._world.members)
        if last_cutover is None or last_cutover.served_at is None:
            return ()
        if last_cutover.is_rolled:
            return (*map(ClosingNote, kept_generation(last_cutover)),)
        method = "offline migration" if last_cutover.is_offline else "held stand-by"
        seconds = last_cutover.served_at - last_cutover.began_at
        took = f"the cut ({method}): {seconds:.1f} s from its beginning to the first write"
        # The probe's figure is the one to show, if this run has made the cut.
        is_measured = self._is_probed and bool(self._parts)
        notes: list[str] = [DetailNote(took) if is_measured else ClosingNote(took)]
        for part in self._parts:
            line = f"in the cut: {part}"
            notes.append(DetailNote(line) if isinstance(part, Timed) else line)
        if size < SURVIVES_ONE:
            notes.append(f"redundancy: a zone of {plural(size, 'server')} survives no loss")
        elif self._redundant_at is not None:
            # The zone is redundant from the end of the step that made it so, not from the
            # observation after it.
            ends = [step.started_at + (step.duration_s or 0.0) for step in taken]
            at = max((end for end in ends if end <= self._redundant_at), default=self._redundant_at)
            notes.append(
                DetailNote(f"time without redundancy: {at - last_cutover.served_at:.0f} s")
            )
        return (*notes, *map(ClosingNote, kept_generation(last_cutover)))
