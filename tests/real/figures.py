"""The measured figures of a run. They are printed, and never asserted."""

import time
from collections.abc import Sequence
from dataclasses import dataclass

from tests.real.writers import Writers

HEADINGS = (
    *("operation", "duration", "writes/s", "write downtime", "from"),
    *("failed calls", "oned starts"),
)


@dataclass(frozen=True)
class Figures:
    """What the clients of the virtual IP saw during one operation.

    :param downtime_s: the longest time between two acknowledged writes.
    :param down_at: when that began, in seconds since the epoch. An overloaded machine can cause it
        in any step.
    :param failed_calls: reads and writes that were refused or timed out.
    :param start_times_s: of the servers that the operation started.
    """

    operation: str
    duration_s: float
    writes_hz: float
    downtime_s: float
    down_at: float
    failed_calls: int
    start_times_s: Sequence[float]

    @classmethod
    def measure(
        cls, operation: str, duration_s: float, writers: Writers, start_times_s: Sequence[float]
    ) -> "Figures":
        writes, reads = writers.writes["vip"], writers.reads["vip"]
        downtime_s, began, _ = writes.longest_gap()
        return cls(
            operation,
            duration_s,
            len(writers.history) / (writers.ended - writers.began),
            downtime_s,
            began + time.time() - time.monotonic(),
            sum(writes.failures.values()) + sum(reads.failures.values()),
            start_times_s,
        )

    def cells(self) -> tuple[str, ...]:
        return (
            self.operation,
            f"{self.duration_s:.0f} s",
            f"{self.writes_hz:.1f}",
            f"{self.downtime_s:.2f} s",
            time.strftime("%H:%M:%S", time.localtime(self.down_at)),
            str(self.failed_calls),
            ", ".join(f"{seconds:.0f} s" for seconds in self.start_times_s) or "none",
        )


def format_table(figures: Sequence[Figures]) -> list[str]:
    """Lines of a table with one row for each operation."""
    rows = [HEADINGS, *(one.cells() for one in figures)]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]
