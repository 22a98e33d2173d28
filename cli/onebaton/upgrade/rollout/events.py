"""What happens in a run: one stream of events for the report, the journal and the console."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from onebaton.core.model.world import World
from onebaton.core.ports import Reporter
from onebaton.core.state import journal
from onebaton.core.views import Ending, StageRow, StepRow
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.steps.step import Applying, Preparing, Step, Timed


class Observed(NamedTuple):
    """Between two steps, this comes before the plan is made from it."""

    world: World
    is_in_step: bool = False


class Planned(NamedTuple):
    plan: Plan


class StepBegun(NamedTuple):
    step: Step
    position: str = ""


class StepEnded(NamedTuple):
    row: StepRow
    position: str = ""


class RunChanged(NamedTuple):
    """The run has begun, or has ended in one of several ways."""

    kind: journal.Event
    step_id: str = ""
    text: str = ""


class Paused(NamedTuple):
    """The run stops between two stages."""

    ending: Ending
    resume_command: str
    reason: tuple[str, ...]


class Warned(NamedTuple):
    text: str

    def __str__(self) -> str:
        return f"warning: {self.text}"


StepEvent = StepBegun | Applying | Preparing | Timed | StepEnded
Event = Observed | Planned | StepEvent | StageRow | Paused | RunChanged | Warned


class Listener(Protocol):
    def on(self, event: Event, /) -> None:
        """An exception ends the run."""


@dataclass(frozen=True, slots=True)
class EventStream:
    """Gives each event to the listeners, the journal and the console. It is the steps' reporter."""

    listeners: Sequence[Listener]
    journal: journal.Journal
    console: Reporter

    def emit(self, event: Event) -> None:
        for listener in self.listeners:
            listener.on(event)
        match event:
            case StepBegun(step, position):
                self.console.note(f"{position} {step}")
            case Applying(step):
                self.journal.write("started", step=step.id, text=str(step))
            case Timed():
                self.console.detail(str(event))
            case StepEnded(row, position) if row.outcome in ("done", "skipped"):
                self.journal.write("done", step=row.step_id, text=row.what)
                self.console.note(f"{position} {row.outcome} in {row.duration_s:.1f} s")
            case RunChanged(kind, step_id, text):
                self.journal.write(kind, step=step_id, text=text)
            case Warned(text):
                self.console.warn(text)

    def warn(self, text: str) -> None:
        self.emit(Warned(text))

    def note(self, text: str) -> None:
        self.console.note(text)

    def has_printed(self, text: str) -> bool:
        return self.console.has_printed(text)

    def detail(self, text: str) -> None:
        self.console.detail(text)

    def progress(self, text: str, waited_s: float | None = None) -> None:
        self.console.progress(text, waited_s)

    def expect(self, seconds: float | None) -> None:
        self.console.expect(seconds)
