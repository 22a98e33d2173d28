"""The measured figures of a run. They are printed, and never asserted."""

from collections.abc import Sequence
from dataclasses import dataclass

from tests.real.writers import Writers

HEADINGS = ("operation", "duration", "writes/s", "write downtime", "failed calls", "oned starts")


@dataclass(frozen=True)
class Figures:
    """What the clients of the virtual IP saw during one operation.

    :param downtime_s: the longest time between two acknowledged writes.
    :param failed_calls: reads and writes that were refused or timed out.
    :param start_times_s: of the servers that the operation started.
    """

    operation: str
    duration_s: float
    writes_hz: float
    downtime_s: float
    failed_calls: int
    start_times_s: Sequence[float]

    @classmethod
    def measure(
        cls, operation: str, duration_s: float, writers: Writers, start_times_s: Sequence[float]
    ) -> "Figures":
        writes, reads = writers.writes["vip"], writers.reads["vip"]
        return cls(
            operation,
            duration_s,
            len(writers.history) / (writers.ended - writers.began),
            writes.longest_gap()[0],
            sum(writes.failures.values()) + sum(reads.failures.values()),
            start_times_s,
        )

    def cells(self) -> tuple[str, ...]:
        return (
            self.operation,
            f"{self.duration_s:.0f} s",
            f"{self.writes_hz:.1f}",
            f"{self.downtime_s:.2f} s",
            str(self.failed_calls),
            ", ".join(f"{seconds:.0f} s" for seconds in self.start_times_s) or "none",
        )


def format_table(figures: Sequence[Figures]) -> list[str]:
    """Lines of a table with one row for each operation."""
    rows = [HEADINGS, *(one.cells() for one in figures)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]
