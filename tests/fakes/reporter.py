"""A reporter that remembers."""


class ListReporter:
    """Implements the port ``Reporter``; each kind of line in a list of its own."""

    def __init__(self) -> None:
        self.notes: list[str] = []
        self.details: list[str] = []
        self.waits: list[str] = []
        self.warnings: list[str] = []

    def note(self, text: str) -> None:
        """A line that stays."""
        self.notes.append(text)

    def detail(self, text: str) -> None:
        self.details.append(text)

    def progress(self, text: str, waited_s: float | None = None) -> None:
        """What is waited for."""
        self.waits.append(text if waited_s is None else f"{text} ({waited_s:.0f} s)")

    def warn(self, text: str) -> None:
        """A line that must be seen."""
        self.warnings.append(text)

    def has_printed(self, text: str) -> bool:
        return text in self.notes or text in self.warnings

    def expect(self, seconds: float | None) -> None:
        """How long it should take, which nobody looks at here."""
