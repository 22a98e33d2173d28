"""An assessment on the terminal: its result first, then each finding with its remedy."""

from onebaton.checks.health.coverage import list_unchecked
from onebaton.core.util.plural import plural
from onebaton.core.views import AssessmentView
from onebaton.output.report.parts import Line, Parts
from onebaton.output.report.rehearsal import FOR_CLIENTS, NOT_COVERED, describe_tried, list_lines


def describe_assessment(view: AssessmentView) -> Parts:
    problems = sum(row.blocks for row in view.rows)
    result = f"{plural(problems, 'problem')} to solve first" if problems else "nothing blocks it"
    title = f"zone {view.zone_name}, OpenNebula {view.from_version} → {view.to_version}: {result}"
    yield Line(title, "bold red" if problems else "bold green")
    yield describe_tried(view.workloads)
    for row in view.rows:
        kind, colour = ("problem", "red") if row.blocks else ("warning", "yellow")
        yield ""
        yield Line(f"{kind}: {row.what}", colour, "", "  ")
        yield Line(row.evidence, "", "  ", "  ")
        yield Line(row.remedy, "", "  → ", "    ")
    trials = view.workloads
    for head, lines in ((FOR_CLIENTS, trials.clients), (NOT_COVERED, trials.not_covered)):
        if lines:
            yield ""
            yield from list_lines(head, lines)
    yield ""
    yield from list_unchecked("doctor")
    yield "production is unchanged; to prepare the upgrade: `onebaton adopt`"
