"""A plan on the terminal: the change, its effect on users, its duration, and its warnings."""

from onebaton.core.util.plural import plural
from onebaton.output.report.parts import Columns, Line, Parts, format_duration
from onebaton.upgrade.planner import PlanView, headline

_INDENT = "  "


def describe_plan(view: PlanView, *, verbose: bool) -> Parts:
    yield Line(headline(view.title, view.from_version, view.to_version), "bold")
    reason = view.reason if verbose else view.short_reason or view.reason
    yield Line(f"why: {reason}", further=_INDENT)
    for change in view.changes:
        yield Line(change, "green" if change.startswith("+") else "red")
    if not view.steps:
        yield from _list_warnings(view)
        yield Line("nothing to do", "green")
        return
    yield Line(f"method: {view.strategy}", further=_INDENT)
    if view.effect:
        yield Line(f"effect on users: {view.effect}", further=_INDENT)
    if view.duration_s is not None:
        yield f"{format_duration(view.duration_s)}, without soaks and approvals"
    if view.warnings:
        subject = "it does" if len(view.warnings) == 1 else "they do"
        yield f"{plural(len(view.warnings), 'warning')}; {subject} not block this plan"
        yield from _list_warnings(view)
    yield from _list_details(view) if verbose else _list_steps(view)


def _list_warnings(view: PlanView) -> Parts:
    for warning in view.warnings:
        yield Line(f"warning: {warning}", "yellow", further=_INDENT)


def _list_steps(view: PlanView) -> Parts:
    yield Columns(("#", "step"), [(row.number, row.what) for row in view.steps], right=("#",))
    fragile = [str(row.number) for row in view.steps if row.healthy <= row.needed]
    if fragile:
        steps = f"step {fragile[0]}" if len(fragile) == 1 else f"steps {', '.join(fragile)}"
        yield f"during {steps}, the zone loses its quorum if another server fails"
    yield from _list_hosts(view)
    details = ["each step's reason"]
    if view.carried:
        details.append(f"{plural(len(view.carried), 'file')} with your edits")
    if view.jobs:
        details.append("the cron jobs")
    yield Line(f"--verbose also shows: {', '.join(details)}", "dim")


def _list_details(view: PlanView) -> Parts:
    rows = [(row.number, row.what, row.why, row.quorum) for row in view.steps]
    yield Columns(("#", "step", "reason", "quorum"), rows, right=("#",))
    yield from _list_hosts(view)
    for change in view.carried:
        yield f"carried over: {change}"
    for line in view.jobs:
        yield f"jobs: {line}"


def _list_hosts(view: PlanView) -> Parts:
    if view.hosts:
        places = [f"{node} on {host}" for node, host in view.hosts.items()]
        yield Line(f"hosts: {', '.join(places)}", further=_INDENT)
