"""The lines and tables that terminal output is made of."""

import math
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import NamedTuple

from rich.cells import cell_len
from rich.text import Text

from onebaton.core.model.world import Health
from onebaton.core.util.plural import plural
from onebaton.core.views import GapRow, PartRow
from onebaton.output.report.wrapping import wrap

#: Minimum readable width of a text column.
READABLE = 40
_GAP = "  "
#: Green is normal, yellow needs attention, red is broken or blocking.
_STYLES = {
    Health.HEALTHY.value: "green",
    Health.LAGGING.value: "yellow",
    Health.UNHEALTHY.value: "red",
    Health.UNKNOWN.value: "red",
    "done": "green",
    "failed": "red",
    "interrupted": "yellow",
    "stopped": "yellow",
    "unfinished": "yellow",
    "skipped": "dim",
    "lost rows": "red",
    "changed": "yellow",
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

    def draw(self, width: int) -> Text:
        """No word is cut or broken: a table that cannot be narrow enough exceeds ``width``."""
        columns = {
            head: [head, *("-" if row[n] in (None, "") else str(row[n]) for row in self.rows)]
            for n, head in enumerate(self.heads)
            if any(row[n] != "" for row in self.rows)
        }
        widths = self._fit(columns, width)
        lines: list[Text] = []
        for number, row in enumerate(zip(*(columns[head] for head in widths), strict=True)):
            styles = [_STYLES.get(text, "") if number else "bold" for text in row]
            lines += self._draw_row(row, widths, styles)
        return Text("\n").join(lines)

    def _fit(self, columns: Mapping[str, Sequence[str]], width: int) -> dict[str, int]:
        """The widths of the columns to show: drop optional ones, then wrap the widest."""
        widths = {head: _measure(texts, None) for head, texts in columns.items()}
        least = {head: _measure(texts, 1) for head, texts in columns.items()}
        for optional in self.less:
            readable = (max(least[head], min(widths[head], READABLE)) for head in widths)
            if _add_up(readable) <= width:
                break
            widths.pop(optional, None)
        for _ in range(_add_up(widths.values()) - width):
            if wrappable := [head for head in widths if widths[head] > least[head]]:
                widths[max(wrappable, key=widths.__getitem__)] -= 1
        return widths

    def _draw_row(
        self, row: Sequence[str], widths: Mapping[str, int], styles: Sequence[str]
    ) -> Iterator[Text]:
        cells = (text.splitlines() for text in map(wrap, row, widths.values()))
        for texts in zip_longest(*cells, fillvalue=""):
            line = Text()
            for head, text, style in zip(widths, texts, styles, strict=True):
                padding = " " * (widths[head] - cell_len(text))
                line.append(padding + text if head in self.right else text + padding, style)
                line.append(_GAP)
            line.rstrip()
            yield line


def _measure(texts: Iterable[str], width: int | None) -> int:
    """The longest line of these texts, if they are wrapped at ``width``."""
    return max(cell_len(line) for text in texts for line in wrap(text, width).split("\n"))


def _add_up(widths: Iterable[int]) -> int:
    return sum(width + len(_GAP) for width in widths) - len(_GAP)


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


def format_duration(seconds: float) -> str:
    return f"estimated duration: about {plural(math.ceil(seconds / 60), 'minute')}"


def format_date(at: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(at))


def format_time(at: float | None, *, ms: bool = False) -> str | None:
    if at is None:
        return None
    text = time.strftime("%H:%M:%S", time.localtime(at))
    return f"{text}.{int(at * 1000) % 1000:03d}" if ms else text
