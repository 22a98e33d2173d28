"""Progress by phases, for a command whose steps would otherwise read as changes of production."""

from collections.abc import Callable
from dataclasses import dataclass, field

from onebaton.core.ports import Reporter


@dataclass
class PhaseReporter(Reporter):
    """Prints one line for each phase. The steps in a phase are only progress, after their place.

    :param reword: is applied to each warning.
    """

    console: Reporter
    reword: Callable[[str], str]
    _place: str = field(default="", init=False)

    def begin(self, phase: str, place: str) -> None:
        self._place = place
        self.console.note(phase)

    def note(self, text: str) -> None:
        """Dropped: the next progress says what is going on."""

    def detail(self, text: str) -> None:
        """Dropped."""

    def progress(self, text: str, waited_s: float | None = None) -> None:
        self.console.progress(text and f"{self._place}: {text}", waited_s)

    def warn(self, text: str) -> None:
        if not self.console.has_printed(warning := self.reword(text)):
            self.console.warn(warning)

    def has_printed(self, text: str) -> bool:
        return self.console.has_printed(text)

    def expect(self, seconds: float | None) -> None:
        self.console.expect(seconds)
