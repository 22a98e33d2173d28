"""The end of a run on the terminal: the zone's state, the effect on users, and what is next."""

from onebaton.core.views import ClosingNote, DetailNote, ReportView
from onebaton.output.report.kept import list_results
from onebaton.output.report.parts import Columns, Line, Parts, as_lines, format_time, tabulate_gaps


def describe_run(view: ReportView, *, verbose: bool) -> Parts:
    if verbose:
        yield from _tabulate(view)
    hidden = ClosingNote if verbose else ClosingNote | DetailNote
    notes = [note for note in view.notes if not isinstance(note, hidden)]
    # There can be many notes, and a terminal shows the end.
    if notes and view.steps:
        yield from (*notes, "")
    yield Line(view.title, "bold green" if view.ending == "finished" else "bold")
    yield from as_lines(view.problem, "red")
    if not view.steps:
        yield from notes
    if view.gaps:
        yield Line(", ".join(part for part in list_results(view) if part != view.title), "bold")
    yield from (note for note in view.notes if isinstance(note, ClosingNote))
    if view.go_on:
        yield Line(f"to resume: {view.go_on}", "bold")
    if view.alert:
        yield Line(f"warning: {view.alert}", "bold red")


def _tabulate(view: ReportView) -> Parts:
    if initiator := str(view.initiator):
        yield f"run {view.run}, {initiator}"
    yield from view.changes
    rows = []
    for row in view.steps:
        took = None if row.duration_s is None else f"{row.duration_s:.1f} s"
        rows.append((row.what, format_time(row.started_at), took, row.outcome))
    if rows:
        yield Columns(("step", "began", "took", "outcome"), rows, right=("took",))
    if view.gaps:
        yield tabulate_gaps((*view.gaps, *view.services))
