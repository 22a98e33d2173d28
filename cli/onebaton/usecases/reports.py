"""``report``: the reports that runs have kept."""

from pathlib import Path

from onebaton.context.context import Context
from onebaton.core.errors import UsageError, writing
from onebaton.core.views import ReportView
from onebaton.output.report import kept


def read_report(
    context: Context, run: str | None = None, form: str | None = None, out: Path | None = None
) -> tuple[kept.KeptRow, ...] | ReportView | bytes | None:
    """The report, its text in a format, or nothing if that goes to a file; without a run, all."""
    if run is None and (form or out):
        raise UsageError(
            "--format and --out are about one report",
            resolution="Name its run, or `last`: onebaton report last --out report.html",
        )
    if run is None:
        return kept.list_reports(context.store)
    if form is None and out is not None and (form := out.suffix[1:]) not in kept.FORMATS:
        raise UsageError(
            f"--out {out}: its ending names no format", resolution="Add --format html, md or json."
        )
    run = kept.newest_run(context.store) if run == "last" else run
    if form is None:
        return kept.load(context.store, run)
    content = kept.load_text(context.store, run, form)
    if out is None:
        return content
    with writing(out):
        out.write_bytes(content)
    return None
