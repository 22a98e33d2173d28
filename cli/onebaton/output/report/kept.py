"""Run reports, stored with the state as JSON, Markdown, and HTML with a timeline.

A run that has not ended, or was killed, has only its journal, which is shown in the same form.
"""

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from itertools import groupby
from statistics import mean

from onebaton.core.errors import UsageError
from onebaton.core.ports import Store
from onebaton.core.state.journal import Entry, read, runs
from onebaton.core.state.store import read_json
from onebaton.core.templates import of_day, render_template
from onebaton.core.views import Ending, GapRow, Initiator, ReportView, StepRow

PREFIX = "reports/"
FORMATS = ("html", "md", "json")
#: Margin around a restart in which a server may be silent: the probe only samples each server.
RESTART_S = 2.0
#: Number of recent runs that step durations are estimated from.
LAST_RUNS = 10
_RUN = re.compile(r"\d{8}T\d{6}-[a-z]+(-[a-z]+)*")


@dataclass(frozen=True, slots=True)
class KeptRow:
    """A report in a list; without ``formats`` there is only the run's journal."""

    run: str
    title: str
    ending: Ending
    began_at: float | None
    ended_at: float | None
    formats: tuple[str, ...]
    initiator: Initiator
    changes: tuple[str, ...]


def key_of(run: str, form: str) -> str:
    return f"{PREFIX}{run}.{form}"


def render(view: ReportView, form: str) -> str:
    if form == "json":
        return json.dumps(asdict(view), indent=2)
    alert = f"Warning: {view.alert} " if view.alert else ""
    variables = {
        "view": view,
        "headline": alert + headline(view),
        "picture": draw(view),
        "is_restart": is_restart,
    }
    return render_template(f"reports/report.{form}.j2", variables)


def headline(view: ReportView) -> str:
    """The run in one line, with observed and measured facts only.

    E.g. ``6.10.0 → 6.10.5, one election, write downtime 1.1 s, no acknowledged write lost``.
    """
    return ", ".join(list_results(view))


def list_results(view: ReportView) -> list[str]:
    versions = [sample.version for sample in view.samples if sample.version]
    is_upgrade = view.ending == "finished" and len(set(versions)) > 1
    parts = [f"{versions[0]} → {versions[-1]}" if is_upgrade else view.title]
    kinds = {step.step_id.partition(":")[0] for step in view.steps}
    terms = [sample.term for sample in view.samples if sample.term is not None]
    # Across a bootstrap, cut-over, rollback or recovery, terms do not count elections.
    # Nor has a resumed run seen all of them.
    if terms and not view.resumes and not {"found", "cut-over", "reinstate", "recover"} & kinds:
        # Each election begins a new term.
        count = terms[-1] - terms[0]
        parts.append({0: "no election", 1: "one election"}.get(count, f"{count} elections"))
    writes = (gap for gap in view.gaps if (gap.target, gap.kind) == ("VIP", "write"))
    parts += [f"write downtime {gap.longest_s:.1f} s" for gap in writes if gap.requests]
    parts += _name_longest_pause(view)
    parts += [step.proved for step in view.steps if step.proved]
    if view.ending != "finished" and view.samples:
        last = view.samples[-1]
        parts.append(f"{last.healthy} of {last.voters} servers healthy at the end")
    return parts


def _name_longest_pause(view: ReportView) -> list[str]:
    """Name the longest pause of all services, unless the API is the only one."""
    if not view.services:
        return []
    pauses = [(gap.longest_s, gap.target) for gap in view.services]
    pauses += [(gap.longest_s, "API") for gap in view.gaps if gap.target == "VIP" and gap.requests]
    longest_s, service = max(pauses)
    return [f"longest pause {longest_s:.1f} s ({service})"]


def is_restart(view: ReportView, server: str, first: float | None, last: float | None) -> bool:
    """Whether the server's silence in this period was a planned restart."""
    return any(
        step.step_id == f"restart:{server}"
        and first is not None
        and step.started_at - RESTART_S <= first
        and last is not None
        and last <= step.started_at + (step.duration_s or 0.0) + RESTART_S
        for step in view.steps
    )


def keep(store: Store, view: ReportView) -> None:
    """Store a report in all formats. JSON is last: if it exists, the others do too."""
    for form in FORMATS:
        store.write(key_of(view.run, form), render(view, form).encode())


def list_reports(store: Store) -> tuple[KeptRow, ...]:
    """All reports, and unfinished runs that have only a journal; oldest first."""
    rows = []
    for run in _list_runs(store):
        view = load(store, run)
        is_over = view.ending != "unfinished"
        ended_at, formats = (view.ended_at, FORMATS) if is_over else (None, ())
        times = view.began_at, ended_at
        rows.append(
            KeptRow(run, view.title, view.ending, *times, formats, view.initiator, view.changes)
        )
    return tuple(rows)


def _list_runs(store: Store) -> list[str]:
    journals = runs(store)
    found = set()
    for key in store.keys(PREFIX):
        run, _, form = key.removeprefix(PREFIX).rpartition(".")
        # A report without its JSON is built from the journal.
        if _RUN.fullmatch(run) and (form == "json" or run in journals):
            found.add(run)
    for run in journals:
        # A run that found nothing to do is finished, and has no report.
        if run not in found and [e.event for e in read(store, run)][-1:] != ["finished"]:
            found.add(run)
    return sorted(found)


def load_rollouts(store: Store, since: float) -> list[ReportView]:
    """The reports of the runs that have worked on a rollout since that time."""
    names = [run for run in _list_runs(store) if run.endswith("-rollout")][-LAST_RUNS:]
    views = (load(store, run) for run in names)
    return [view for view in views if (view.ended_at or 0.0) >= since]


def newest_run(store: Store) -> str:
    found = _list_runs(store)
    if not found:
        raise UsageError(
            "there is no report yet",
            resolution="Each run, e.g. `onebaton rollout`, saves one when it ends.",
        )
    return found[-1]


def load(store: Store, run: str) -> ReportView:
    """A run's report, built from its journal if necessary; ``UsageError`` if it has neither."""
    content = store.read(key_of(run, "json")) if _RUN.fullmatch(run) else None
    if content is None and run in runs(store):
        return from_journal(run, list(read(store, run)))
    if content is None:
        raise UsageError(
            f"there is no report of a run {run!r}",
            resolution="Run `onebaton report list` to see the reports.",
        )
    return read_json(
        content,
        ReportView,
        what=f"the report {key_of(run, 'json')} under `state`",
        resolution="Nothing depends on it: move it away, or restore it from a copy.",
    )


def step_times(store: Store) -> dict[str, float]:
    """Recent durations in seconds, by kind of step (``join``).

    Each counts until the next one began, because the zone is observed in between.
    """
    times: dict[str, float] = {}
    for run in _list_runs(store)[-LAST_RUNS:]:
        view = load(store, run)
        ends = [*(step.started_at for step in view.steps[1:]), view.ended_at]
        took: dict[str, list[float]] = {}
        for step, end in zip(view.steps, ends, strict=False):
            if step.outcome == "done" and end is not None:
                took.setdefault(step.step_id.partition(":")[0], []).append(end - step.started_at)
        times |= {kind: mean(seconds) for kind, seconds in took.items()}
    return times


def load_text(store: Store, run: str, form: str) -> bytes:
    """A stored report file; rendered if it is missing."""
    view = load(store, run)
    return store.read(key_of(run, form)) or render(view, form).encode()


def from_journal(run: str, entries: Sequence[Entry]) -> ReportView:
    steps: dict[str, StepRow] = {}
    for entry in entries:
        if entry.event == "started":
            steps[entry.step] = StepRow(entry.step, entry.text, entry.at, None, "unfinished")
        elif entry.event == "done" and entry.step in steps:
            begun = steps[entry.step]
            took_s = entry.at - begun.started_at
            steps[entry.step] = replace(begun, duration_s=took_s, outcome="done")
        elif entry.event == "done":
            steps[entry.step] = StepRow(
                entry.step, entry.text or entry.step, entry.at, 0.0, "skipped"
            )
    moment, _, command = run.partition("-")
    began_at = datetime.strptime(f"{moment}+0000", "%Y%m%dT%H%M%S%z").timestamp()
    return ReportView(
        title=f"{command}: still running, or killed",
        steps=tuple(steps.values()),
        notes=("still running, or killed: this report is built from its journal",),
        run=run,
        ending="unfinished",
        began_at=entries[0].at if entries else began_at,
        ended_at=entries[-1].at if entries else None,
        go_on=entries[0].text if entries else "",
        initiator=next((entry.initiator for entry in entries if entry.initiator), Initiator()),
    )


# The timeline of a run. The template turns these numbers into SVG.

WIDTH = 1200.0
#: Where the time axis begins; names are to its left.
LEFT = 330.0
RIGHT = WIDTH - 20.0
ROW = 24.0
CHART_HEIGHT = 90.0
#: Maximum number of marks on the time axis, and their possible distances.
MARKS = 8
_DISTANCES_S = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 43200, 86400)
CHAR_WIDTH = 7.2
#: Number of colours for leaders.
HUES = 6
#: Minimum width of a bar.
_THIN = 2.5


@dataclass(frozen=True, slots=True)
class Bar:
    """A period of time; ``tone`` and ``hue`` select its style.

    :param label: a sentence for tooltips and screen readers.
    :param text: shown in a leader's bar if there is room, and beside any other bar.
    :param anchor: ``end`` if the text is to the left of the bar.
    """

    x: float
    width: float
    tone: str
    label: str
    text: str = ""
    anchor: str = "start"
    hue: int = 0


@dataclass(frozen=True, slots=True)
class Row:
    y: float
    name: str
    label: str
    bars: tuple[Bar, ...]


@dataclass(frozen=True, slots=True)
class Mark:
    """A time of day, stage name or heading."""

    x: float
    text: str
    y: float = 0.0
    anchor: str = "start"


@dataclass(frozen=True, slots=True)
class Voters:
    """The chart of voters as polylines; ``levels`` has height and number of each grid line."""

    voters: str
    healthy: str
    needed: str
    levels: tuple[tuple[float, int], ...]
    label: str


def draw(view: ReportView) -> "Picture | None":
    if view.began_at is None or view.ended_at is None:
        return None
    return Picture(view, view.began_at, max(view.ended_at, view.began_at + 1.0))


class Picture:
    """What the template draws, from top to bottom.

    :ivar leaders: names of all leaders, in the order of their colours.
    :ivar leader: who led when; ``None``, like ``voters``, if the zone was not observed.
    """

    width, left, right, bar = WIDTH, LEFT, RIGHT, 14.0

    def __init__(self, view: ReportView, begin: float, end: float) -> None:
        self._view, self._begin, self._end = view, begin, end
        self._y = 40.0
        self.heads: list[Mark] = []
        self.leaders = list(dict.fromkeys(s.leader for s in view.samples if s.leader is not None))
        self.clock = list(self._clock())
        self.stages = list(self._stages())
        self.steps = list(self._step_rows())
        self.leader = self._leader_row() if view.samples else None
        self.voters = self._voters() if view.samples else None
        self.gaps = list(self._gap_rows())
        self.height = self._y + 16

    def _x(self, at: float) -> float:
        share = (min(max(at, self._begin), self._end) - self._begin) / (self._end - self._begin)
        return round(LEFT + share * (RIGHT - LEFT), 2)

    def _span(self, first: float, last: float) -> tuple[float, float]:
        x = min(self._x(first), RIGHT - _THIN)
        return x, round(max(self._x(last) - x, _THIN), 2)

    def _head(self, text: str) -> None:
        self.heads.append(Mark(0, text, self._y + 18))
        self._y += 30

    def _next(self, height: float = ROW) -> float:
        self._y += height
        return self._y - height

    def _clock(self) -> Iterator[Mark]:
        lasts_s = self._end - self._begin
        every_s = next((s for s in _DISTANCES_S if lasts_s / s <= MARKS), _DISTANCES_S[-1])
        at = self._begin - self._begin % every_s + every_s
        while at < self._end:
            form = "%H:%M:%S" if every_s < 60 else "%H:%M"
            yield Mark(self._x(at), datetime.fromtimestamp(at, UTC).strftime(form))
            at += every_s

    def _stages(self) -> Iterator[Mark]:
        """Where stages begin. Their names alternate between three lines, as they may be close."""
        entered = [row for row in self._view.stages if row.what == "entered"]
        for number, row in enumerate(entered):
            x = self._x(row.at)
            anchor = "end" if x > RIGHT - 100 else "start"
            yield Mark(x, row.stage, 40.0 + 14 * (number % 3), anchor)
        self._y += 14.0 * min(len(entered), 3)

    def _step_rows(self) -> Iterator[Row]:
        if self._view.steps:
            self._head("Steps")
        for step in self._view.steps:
            took = f"{step.duration_s or 0.0:.1f} s"
            label = f"{step.what}: {step.outcome}, {took} from {of_day(step.started_at)}"
            span = self._span(step.started_at, step.started_at + (step.duration_s or 0.0))
            tone = "done" if step.outcome == "unfinished" else step.outcome
            text = took if tone == "done" else f"{took}, {step.outcome}"
            bar = Bar(*span, tone, label, text)
            yield Row(self._next(), step.what, label, (_with_text_beside(bar),))

    def _leader_row(self) -> Row:
        self._head("Leader")
        # The first sample of each time in which the leader stayed the same.
        changes = [next(same) for _, same in groupby(self._view.samples, key=lambda s: s.leader)]
        ends = [*(sample.at for sample in changes[1:]), self._end]
        bars = []
        for sample, end in zip(changes, ends, strict=True):
            name, (x, width) = sample.leader, self._span(sample.at, end)
            who = name or "no server"
            label = f"{who} leads from {of_day(sample.at)} to {of_day(end)}"
            text = who if width > len(who) * CHAR_WIDTH else ""
            hue = self.leaders.index(name) % HUES if name is not None else 0
            tone = "leader" if name is not None else "none"
            bars.append(Bar(x, width, tone, label, text, hue=hue))
        return Row(self._next(), "leader", "; ".join(bar.label for bar in bars), tuple(bars))

    def _voters(self) -> Voters:
        samples = self._view.samples
        self._head("Quorum")
        most = max(sample.voters for sample in samples) or 1
        top = self._next(CHART_HEIGHT + 16)

        def height(number: int) -> float:
            return round(top + CHART_HEIGHT - number / most * CHART_HEIGHT, 2)

        def line(numbers: Sequence[int]) -> str:
            points: list[str] = []
            ends = [*(sample.at for sample in samples[1:]), self._end]
            for sample, end, number in zip(samples, ends, numbers, strict=True):
                points += (f"{self._x(at)},{height(number)}" for at in (sample.at, end))
            return " ".join(points)

        return Voters(
            voters=line([s.voters for s in samples]),
            healthy=line([s.healthy for s in samples]),
            needed=line([s.needed for s in samples]),
            levels=tuple((height(number), number) for number in range(most + 1)),
            label="; ".join(
                f"from {of_day(s.at)} {s.healthy} of {s.voters} voters healthy, {s.needed} needed"
                for s in samples
            ),
        )

    def _gap_rows(self) -> Iterator[Row]:
        clients = [gap for gap in self._view.gaps if gap.target == "VIP"]
        servers = [gap for gap in self._view.gaps if gap.target != "VIP" and gap.others]
        for head, gaps in (
            ("Downtime at the virtual IP", [*clients, *self._view.services]),
            ("Downtime of single servers", servers),
        ):
            if gaps:
                self._head(head)
            for gap in gaps:
                name = f"{gap.target}, {gap.kind}s"
                label = (
                    f"{name}: longest {gap.longest_s:.2f} s, {gap.failed} of {gap.requests} "
                    "requests failed"
                )
                yield Row(self._next(), name, label, tuple(self._gap_bars(gap)))

    def _gap_bars(self, gap: GapRow) -> Iterator[Bar]:
        for first, last in gap.others:
            lasts = f"{last - first:.2f} s"
            label = f"{lasts} without an answer, from {of_day(first)} to {of_day(last)}"
            tone, text = "gap", lasts if (first, last) == (gap.began_at, gap.ended_at) else ""
            if is_restart(self._view, gap.target, first, last):
                tone, text, label = "planned", "restarted", f"{label}: it was restarted"
            yield _with_text_beside(Bar(*self._span(first, last), tone, label, text))


def _with_text_beside(bar: Bar) -> Bar:
    end = bar.x + bar.width + len(bar.text) * CHAR_WIDTH
    return bar if end <= RIGHT else replace(bar, anchor="end")
