"""A rehearsal on the terminal: its findings, and then its result."""

from collections.abc import Sequence

from onebaton.checks.health.coverage import list_unchecked
from onebaton.checks.health.evidence import amount
from onebaton.core.util.plural import plural
from onebaton.core.views import DetailNote, RehearsalView, WorkloadsView
from onebaton.output.report.parts import (
    Columns,
    Line,
    Parts,
    as_lines,
    format_counts,
    tabulate_gaps,
    tabulate_seconds,
)
from onebaton.upgrade.trials.findings import describe_effect

NAMED_POOLS = 5
FOR_CLIENTS, NOT_COVERED = "what clients have to change", "not covered by the trials"


def describe_rehearsal(view: RehearsalView, *, verbose: bool) -> Parts:
    if verbose:
        yield from _details(view)
    yield from _findings(view)
    yield from as_lines((f"the stand-by is not proved: {why}" for why in view.doubts), "yellow")
    yield from as_lines(view.notes, "yellow")
    yield from as_lines(
        (r for r in view.refusals if verbose or not isinstance(r, DetailNote)), "red"
    )
    yield ""
    is_blocked = bool(view.refusals) or (view.verdict == "cut-over" and view.way is None)
    result, colour = ("blocked", "red") if is_blocked else ("passed", "green")
    yield Line(f"{view.title}: {result}", f"bold {colour}")
    yield f"{view.verdict}: schema {view.from_schema} → {view.to_schema}; production is unchanged"
    if view.tables:
        lost = ", ".join(f"{table} ({rows})" for table, rows in view.losses.items())
        yield f"rows that the migration drops: {lost or 'none'}"
    if view.workloads is not None:
        yield describe_tried(view.workloads)
    yield from _downtime(view)
    if view.kept_as:
        yield f"report: {view.kept_as}"
    if not is_blocked:
        yield from list_unchecked("rollout")
        yield "next: `onebaton plan`, then `onebaton rollout`"


def describe_tried(trials: WorkloadsView) -> str:
    """The VMs and what they are made from come first."""
    counts = [plural(count, noun) for noun, count in trials.objects[:NAMED_POOLS]]
    if others := sum(count for _, count in trials.objects[NAMED_POOLS:]):
        counts.append(plural(others, "other object"))
    return f"tried on both releases: {', '.join(counts) or 'nothing'}"


def _downtime(view: RehearsalView) -> Parts:
    if view.measured_s is not None:
        yield Line(f"write downtime in the clone {view.clone}: {view.measured_s:.1f} s", "bold")
    elif view.way == "stand-by":
        both = f"{view.forecast_ahead_s:.1f} s; {view.forecast_s:.0f} s with an offline migration"
        yield Line(f"estimated write downtime: {both}", "bold")
    elif view.way is not None:
        yield Line(f"estimated write downtime: {view.forecast_s:.1f} s, offline", "bold")
    elif view.why_this_way:
        yield Line(f"a rollout will be refused: {view.why_this_way}", "red")


def _details(view: RehearsalView) -> Parts:
    yield f"a copy of {view.source} at log index {view.log_index}"
    if view.migrators:
        yield f"migrators: {', '.join(view.migrators)}"
    if view.tables:
        yield from _migrated(view)
    if view.ahead_proven is not None:
        yield from _premigrated(view)
    yield tabulate_seconds("rehearsed", view.parts)
    if view.forecast:
        yield tabulate_seconds("estimated write downtime, offline migration", view.forecast)
    if view.forecast_ahead:
        yield tabulate_seconds("estimated write downtime, held stand-by", view.forecast_ahead)
    if view.way is not None:
        yield f"method of the cut-over: {view.why_this_way}"
    if view.measured:
        yield tabulate_gaps(view.measured)


def _migrated(view: RehearsalView) -> Parts:
    touched = [row for row in view.tables if row.change != "left alone"]
    rows = [
        (row.name, row.rows_before, row.rows_after, row.change, "accepted" if row.accepted else "")
        for row in touched
    ]
    heads = ("table", "rows before", "after", "the migration", "loss")
    yield Columns(heads, rows, right=("rows before", "after"))
    yield f"{len(view.tables) - len(touched)} of {len(view.tables)} tables are unchanged"
    yield f"files in /var/lib/one/.one: {'; '.join(view.files) or 'none changed'}"
    yield f"pools read through the new release: {format_counts(view.pools)}"
    yield (
        f"database {amount(view.database_bytes)}, migrator's peak memory "
        f"{amount(view.peak_rss_bytes)}, errors found by fsck {view.fsck_errors}"
    )


def _findings(view: RehearsalView) -> Parts:
    removed = [f"{row} is {row.change}" for row in view.removed]
    trials = view.workloads or WorkloadsView()
    effects = [describe_effect(row) for row in trials.effects]
    not_refused = [one for one in effects if not any(r.startswith(one) for r in view.refusals)]
    yield from list_lines("with the new nodes", not_refused)
    yield from list_lines(FOR_CLIENTS, trials.clients)
    yield from list_lines(NOT_COVERED, trials.not_covered)
    yield from list_lines("warnings of the migration", view.warnings)
    yield from list_lines("OpenNebula will no longer manage these", removed)
    yield from list_lines(
        "fsck finds in production already; for these, see `onebaton fsck` after the upgrade",
        view.fsck_known,
    )
    yield from list_lines(
        "fsck finds only after the migration; the rollout repairs these", view.fsck_caused
    )


def list_lines(head: str, lines: Sequence[str], limit: int = 20) -> Parts:
    if lines:
        yield Line(f"{head}:", "yellow")
        yield from (Line(line, "", "  ", "    ") for line in lines[:limit])
    if len(lines) > limit:
        yield f"  and {len(lines) - limit} more: see --json"


def _premigrated(view: RehearsalView) -> Parts:
    if rows := format_counts([(name, count) for name, count in view.brought_over if count]):
        yield f"premigrated, then synced in batches: {rows}"
    if view.batch_s is not None:
        yield (
            f"compared with a full migration: all {len(view.tables)} tables; the last batch "
            f"took {view.batch_s:.1f} s"
        )
    if view.stamps:
        yield f"not compared: {'; '.join(view.stamps)}"
    if view.ahead_proven:
        yield Line("premigrated: equal", "green")
