"""The reports of all runs on the terminal, as the zone's history."""

from collections.abc import Sequence

from onebaton.core.templates import seconds
from onebaton.core.util.plural import plural
from onebaton.output.report.kept import KeptRow
from onebaton.output.report.parts import Line, Parts, format_date

SHOWN_CHANGES = 8


def describe_history(reports: Sequence[KeptRow]) -> Parts:
    for number, row in enumerate(reports):
        if number:
            yield ""
        began = "" if row.began_at is None else f"{format_date(row.began_at)}  "
        ending: str = row.ending
        if row.began_at is not None and row.ended_at is not None:
            ending += f" after {seconds(row.ended_at - row.began_at)}"
        yield Line(f"{began}{row.title}", "bold" if row.ending == "finished" else "bold red")
        yield "  " + ", ".join(filter(None, (f"{row.run} {ending}", str(row.initiator))))
        yield from (f"  {line}" for line in row.changes[:SHOWN_CHANGES])
        if more := len(row.changes[SHOWN_CHANGES:]):
            yield f"  and {plural(more, 'more change')}: onebaton report {row.run}"
