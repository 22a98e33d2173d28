"""The lines and tables that terminal output is made of."""

import time
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from rich.cells import cell_len
from rich.table import Table
from rich.text import Text

from onebaton.model.world import Health
from onebaton.views import GapRow, PartRow

#: Minimum readable width of a text column.
READABLE = 40
#: Green is normal, yellow needs attention, red is broken or blocking.
_STYLES = {
    Health.HEALTHY.value: "green",
    Health.LAGGING.value: "yellow",
    Health.UNHEALTHY.value: "red",
    Health.UNKNOWN.value: "red",
    "done": "green",
    "failed": "red",
    "interrupted": "yellow",
    "finished": "green",
    "waiting": "yellow",
    "stopped": "yellow",
    "unfinished": "yellow",
    "skipped": "dim",
    "lost rows": "red",
    "changed": "yellow",
    "left alone": "dim",
    "expired": "yellow",
    "revoked": "red",
    "outdated": "yellow",
    "incompatible": "red",
    "unreachable": "red",
}


class Line(NamedTuple):
    """A line of text; ``first`` and ``further`` indent its first and further lines."""

    text: str
    style: str = ""
    first: str = ""
    further: str = ""


class Columns(NamedTuple):
    """A table without borders, which cost width.

    A column of only ``""`` is hidden; other empty cells become a dash.

    :param right: right-aligned columns.
    :param less: columns to drop on a narrow screen, in this order.
    """

    heads: Sequence[str]
    rows: Sequence[Sequence[object]]
    right: Sequence[str] = ()
    less: Sequence[str] = ()

    def draw(self, width: int) -> Table:
        cells = {
            head: ["-" if row[number] in (None, "") else str(row[number]) for row in self.rows]
            for number, head in enumerate(self.heads)
            if any(row[number] != "" for row in self.rows)
        }
        widths = {head: max(map(cell_len, (head, *texts))) for head, texts in cells.items()}
        for head in self.less:
            if sum(min(cell, READABLE) + 2 for cell in widths.values()) - 2 <= width:
                break
            widths.pop(head, None)
        table = Table(box=None, pad_edge=False, padding=(0, 2, 0, 0), header_style="bold")
        for head in widths:
            table.add_column(
                head,
                justify="right" if head in self.right else "left",
                overflow="fold",
                no_wrap=not any(" " in text for text in cells[head]),
            )
        for row in zip(*(cells[head] for head in widths), strict=True):
            table.add_row(*(Text(text, style=_STYLES.get(text, "")) for text in row))
        return table


Parts = Iterator[str | Line | Columns]


def tabulate_gaps(gaps: Sequence[GapRow]) -> Columns:
    heads = ("through", "kind", "longest gap", "from", "to", "requests", "failed")
    rows = []
    for row in gaps:
        times = (format_time(row.began_at, ms=True), format_time(row.ended_at, ms=True))
        longest = f"{row.longest_s:.2f} s"
        rows.append((row.target, row.kind, longest, *times, row.requests, row.failed))
    return Columns(heads, rows, right=("longest gap", "requests", "failed"), less=("to",))


def tabulate_seconds(head: str, parts: Sequence[PartRow]) -> Columns:
    rows = [(row.what, f"{row.seconds:.1f}", row.source) for row in parts]
    return Columns((head, "seconds", "source"), rows, right=("seconds",))


def as_lines(texts: Iterable[str], style: str = "") -> Iterator[Line]:
    return (Line(text, style) for text in texts)


def format_counts(rows: Sequence[tuple[str, int]]) -> str:
    return ", ".join(f"{name} {count}" for name, count in rows)


def format_date(at: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(at))


def format_time(at: float | None, *, ms: bool = False) -> str | None:
    if at is None:
        return None
    text = time.strftime("%H:%M:%S", time.localtime(at))
    return f"{text}.{int(at * 1000) % 1000:03d}" if ms else text
