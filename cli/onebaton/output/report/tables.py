"""Terminal output, drawn by rich: one function for each view."""

import os
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import groupby
from typing import TextIO
from urllib.parse import urlsplit

from rich.console import Console, Group, RenderableType
from rich.text import Text

from onebaton.checks.health.check import Diagnosis
from onebaton.checks.health.doctor import DoctorView
from onebaton.checks.health.drift import DriftView
from onebaton.core.model.finding import Verdict
from onebaton.core.model.image import Image, short_name
from onebaton.core.model.node import ClonePhase
from onebaton.core.model.world import Health
from onebaton.core.templates import moment
from onebaton.core.util.lists import grouped
from onebaton.core.util.plural import plural
from onebaton.core.views import (
    AssessmentView,
    BackupRow,
    ClosingNote,
    DetailNote,
    RehearsalView,
    ReportView,
    RollbackView,
)
from onebaton.machines.image.catalogue import ImageRow, ImageView, PackageRow
from onebaton.maintenance.hypervisors.status import HostsView
from onebaton.output.report.assessment import describe_assessment
from onebaton.output.report.history import describe_history
from onebaton.output.report.kept import KeptRow
from onebaton.output.report.parts import (
    Columns,
    Line,
    Parts,
    as_lines,
    format_counts,
    format_date,
    format_duration,
    tabulate_seconds,
)
from onebaton.output.report.plan import describe_plan
from onebaton.output.report.rehearsal import describe_rehearsal
from onebaton.output.report.run import describe_run
from onebaton.output.report.status import CloneRow, ClonesView, CloneView, StatusView
from onebaton.output.report.wrapping import wrap
from onebaton.upgrade.planner import PlanView

Shown = (
    StatusView
    | HostsView
    | PlanView
    | ReportView
    | DoctorView
    | DriftView
    | RollbackView
    | RehearsalView
    | AssessmentView
    | ImageView
    | CloneView
    | ClonesView
    | Sequence[Image]
    | Sequence[KeptRow]
    | Sequence[BackupRow]
    | Sequence[PackageRow]
)
#: Width of tables where there is no terminal: readers of a log can scroll.
LOG_WIDTH = 200
#: Maximum width of a plan, also in a log.
PLAN_WIDTH = 100


def print_tables(what: Shown, stream: TextIO, *, verbose: bool = False) -> None:
    """Print a view; ``verbose`` adds passed checks, every probe, and every reason of a plan."""
    is_screen = stream.isatty() or "COLUMNS" in os.environ
    width = None if is_screen else LOG_WIDTH
    console = Console(file=stream, width=width, markup=False, emoji=False, highlight=False)
    if isinstance(what, PlanView) and not verbose:
        console.width, is_screen = min(console.width, PLAN_WIDTH), True
    for drawn in _draw(what, console.width, is_screen=is_screen, verbose=verbose):
        console.print(drawn, soft_wrap=True)


def omit_printed(what: Shown, notes: Collection[str], warnings: Collection[str]) -> Shown:
    """A view without the lines that the command's progress or its error has."""
    if isinstance(what, RehearsalView) and what.refusals:
        return replace(what, refusals=tuple(map(DetailNote, what.refusals)))
    if not isinstance(what, ReportView):
        return what
    left = [note for note in what.notes if note not in notes and note not in warnings]
    if not {*what.notes}.isdisjoint(warnings):
        left.insert(0, ClosingNote(f"see {plural(len(warnings), 'warning')} above"))
    return replace(what, notes=tuple(left))


def as_one(what: Shown, width: int) -> RenderableType:
    """A view as one renderable, for redrawing in place."""
    return Group(*_draw(what, width, is_screen=True))


def _draw(what: Shown, width: int, *, is_screen: bool, verbose: bool = False) -> Iterator[Text]:
    before: str | Line | Columns = ""
    for part in _parts(what, verbose=verbose):
        if before and Columns in (type(before), type(part)):
            yield Text()
        if isinstance(part, Columns):
            yield part.draw(width)
        else:
            text, style, first, further = Line(part) if isinstance(part, str) else part
            text = wrap(text, width if is_screen else None, first=first, further=further)
            yield Text(text, style=style)
        before = part


def _parts(what: Shown, *, verbose: bool) -> Parts:  # noqa: PLR0911, PLR0912 - one a view
    match what:
        case StatusView():
            return _status(what)
        case HostsView():
            return _hosts(what)
        case PlanView():
            return describe_plan(what, verbose=verbose)
        case ReportView():
            return describe_run(what, verbose=verbose)
        case DoctorView():
            return _doctor(what, verbose=verbose)
        case RollbackView():
            return _rollback(what)
        case DriftView():
            return _drift(what)
        case RehearsalView():
            return describe_rehearsal(what, verbose=verbose)
        case AssessmentView():
            return describe_assessment(what)
        case ImageView():
            return _image(what)
        case CloneView():
            return _clone(what)
        case ClonesView():
            return _clones(what.clones)
    if backups := [row for row in what if isinstance(row, BackupRow)]:
        return _backups(backups)
    if packages := [row for row in what if isinstance(row, PackageRow)]:
        rows = [(row.package, row.before, row.now) for row in packages]
        return iter([Columns(("package", "before", "now"), rows)])
    reports = [row for row in what if isinstance(row, KeptRow)]
    images = [row for row in what if isinstance(row, Image)]
    return describe_history(reports) if reports else _images(images)


def _status(view: StatusView) -> Parts:
    healthy = [row for row in view.members if row.health == Health.HEALTHY.value]
    # A machine that could not be examined may hold it.
    is_unheld = all(row.holds_vip is False for row in view.members)
    yield Line(
        f"zone {view.zone_name}: {len(healthy)} of {len(view.members)} servers healthy, "
        f"{view.leader or 'no server'} leads, VIP {view.vip.partition('/')[0]} on "
        f"{', '.join(view.vip_holders) or ('no machine' if is_unheld else 'no reachable machine')}",
        "bold" if view.problems else "bold green",
    )
    yield from as_lines(view.problems, "red")
    heads = ("id", "server", "address", "state", "health", "lag", "version", "image", "VIP")
    rows = []
    for row in view.members:
        vip = {None: "?", True: "yes", False: None}[row.holds_vip]
        image = None if row.image is None else short_name(row.image)
        cells = (row.id, row.name, urlsplit(row.endpoint).hostname, row.state, row.health, row.lag)
        more = (row.generation, row.schema, row.term, row.log_index)
        rows.append((*cells, row.version, image, vip, *more))
    yield Columns(
        (*heads, "generation", "schema", "term", "index"),
        rows,
        right=("id", "lag", "term", "index"),
        less=("index", "term", "schema", "generation", "VIP", "version", "address"),
    )
    if idle := [node for node in view.nodes if node.server_id is None]:
        yield Columns(
            ("node", "address", "state", "image", "role", "generation"),
            [(n.name, n.address, n.state, short_name(n.image), n.role, n.generation) for n in idle],
            less=("generation",),
        )
    if view.federation:
        yield Columns(
            ("id", "zone", "role", "version", "lag", "endpoint"),
            [(z.id, z.name, z.role, z.version, z.lag, z.endpoint) for z in view.federation],
            right=("id", "lag"),
            less=("endpoint",),
        )
    if view.supervisor_actions:
        yield Columns(
            ("UTC", "node", "supervisor's action"),
            [(moment(row.at), row.node, row.text) for row in view.supervisor_actions],
        )
    yield from view.notes


def _hosts(view: HostsView) -> Parts:
    current = sum(row.status == "current" for row in view.hosts)
    yield Line(
        f"zone {view.zone_name}: {current} of {plural(len(view.hosts), 'hypervisor')} up to date "
        f"(packages {view.to_version}, drivers {view.drivers or 'of the leader'})",
        "bold green" if current == len(view.hosts) else "bold",
    )
    heads = ("id", "host", "cluster", "state", "VMs", "system", "packages", "drivers", "status")
    rows = [
        (r.id, r.name, r.cluster, r.state, r.vms, r.system, r.packages, r.drivers, r.status)
        for r in view.hosts
    ]
    if rows:
        yield Columns(heads, rows, right=("id", "VMs"), less=("id", "cluster", "system"))
    yield from as_lines((f"{row.name}: {row.detail}" for row in view.hosts if row.detail), "yellow")


def _backups(backups: Sequence[BackupRow]) -> Parts:
    heads = ("backup", "complete until", "log index", "version", "schema")
    rows = [(r.name, format_date(r.holds_until), r.log_index, r.version, r.schema) for r in backups]
    yield Columns(heads, rows, right=("log index",))


def _doctor(view: DoctorView, *, verbose: bool) -> Parts:
    found = {verdict: [row for row in view.rows if row.verdict is verdict] for verdict in Verdict}
    blockers, unknown = found[Verdict.BLOCKER], found[Verdict.UNKNOWN]
    passed = found[Verdict.OK]
    joined = [*_by_machine(unknown, down={name for row in blockers for name in row.subjects})]
    blocking = sum(row.blocks and not row.is_next_step for row in (*blockers, *joined))
    nothing = "a rehearsal is the next step of" if blockers else "nothing blocks"
    problems = {0: nothing, 1: "one problem blocks"}
    yield Line(
        f"zone {view.zone_name}: {problems.get(blocking, f'{blocking} problems block')} "
        f"a rollout to OpenNebula {view.to_version}",
        "bold red" if blocking else "bold green",
    )
    for row in (*blockers, *(unknown if verbose else joined), *found[Verdict.WARNING]):
        yield ""
        is_fault = row.blocks and not row.is_next_step
        yield Line(f"{row.what}: {row.evidence}", "red" if is_fault else "yellow")
        if verbose:
            yield Line(f"because {row.why}", "dim", "  ", "  ")
        yield Line(row.way_out, "", "  → ", "    ")
    if verbose and passed:
        rows = [(row.check, row.what, row.evidence) for row in passed]
        yield Columns(("check", "condition", "evidence"), rows)
    yield ""
    left_out = f", {len(unknown)} could not run" if unknown else ""
    hint = "" if verbose else "; --verbose shows them"
    yield Line(f"{plural(len(passed), 'check')} passed{left_out}{hint}", "dim")
    yield from view.not_checked


def _by_machine(unknown: Iterable[Diagnosis], *, down: set[str]) -> Iterator[Diagnosis]:
    """Merge the unknown results of the same machines; omit those of machines reported as down."""
    for names, rows in grouped((row.subjects, row) for row in unknown).items():
        if names and down.issuperset(names):
            continue
        if len(rows) == 1:
            yield rows[0]
        else:
            yield replace(
                rows[0],
                what=f"{', '.join(names)}: {len(rows)} checks could not run",
                evidence="; ".join(dict.fromkeys(row.evidence for row in rows)),
                blocks=any(row.blocks for row in rows),
            )


def _rollback(view: RollbackView) -> Parts:
    for evidence, whats in grouped((row.evidence, row.what) for row in view.not_proved).items():
        yield f"{evidence}:" if evidence.startswith("Checked ") else f"Not checked ({evidence}):"
        yield from (Line(what, "", "  - ", "    ") for what in whats)
    for row in view.warnings:
        yield Line(f"warning: {row.what}: {row.evidence}", "yellow")
        yield f"→ {row.remedy}"
    for row in view.obstacles:
        yield f"{row.what}: {row.evidence}"
        yield f"→ {row.remedy}"
    if view.duration_s is not None:
        yield format_duration(view.duration_s)
    verb, colour = ("can", "green") if view.keeps_writes else ("cannot", "red")
    answer = f"a rollback to {view.to_version} {verb} keep the writes since the cut"
    yield Line(f"zone {view.zone_name}: {answer}", f"bold {colour}")


def _drift(view: DriftView) -> Parts:
    count = len(view.rows)
    if count:
        differences = "one difference" if count == 1 else f"{count} differences"
        yield Line(f"zone {view.zone_name}: {differences} from the configuration", "bold yellow")
    else:
        yield Line(f"zone {view.zone_name}: no drift", "bold green")
    yield from (f"{note[0].upper()}{note[1:]}." for note in view.notes)
    for area, rows in groupby(view.rows, key=lambda row: row.area):
        yield Line(f"\n{area}", "bold")
        for row in rows:
            yield Line(f"{row.place}: {row.found}", "yellow", "  ", "    ")
            yield Line(f"expected: {row.expected}", "", "    ", "    ")
            yield Line(row.way_back, "", "    → ", "      ")


def _images(images: Sequence[Image]) -> Parts:
    if not images:
        yield "no image was baked yet: `onebaton bake` bakes one"
        return
    heads = ("image", "version", "status", "built", "platform", "schema", "base", "packer")
    rows = []
    for image in images:
        status = ""
        if isinstance(image, ImageRow):
            status = "revoked" if image.revoked is not None else ", ".join(image.channels)
        cells = (image.short, image.version, status, image.built_at, image.platform)
        rows.append((*cells, image.schema, image.base, image.packer_version, image.name))
    less = ("full name", "packer", "base", "schema", "platform", "version")
    yield Columns((*heads, "full name"), rows, less=less)


def _image(view: ImageView) -> Parts:
    image = view.image
    yield Line(f"{image.short}: OpenNebula {image.version}, schema {image.schema}", "bold")
    if image.revoked is not None:
        yield Line(f"revoked: {image.revoked}", "red")
    yield f"channels: {', '.join(image.channels) or 'none'}"
    yield f"run by: {', '.join(view.nodes) or 'no node'}"
    yield f"on {image.platform}: {'present' if view.present else 'missing'}"
    yield f"built {image.built_at} from {image.base} by Packer {image.packer_version}"
    yield f"full name {image.name}"
    yield f"digest {image.digest}"
    yield f"recipe {image.recipe_digest}"
    if image.registry:
        yield f"registry {image.registry}"
    yield from view.inputs
    if view.packages:
        yield Columns(("package", "version"), [*view.packages.items()])


def _clones(clones: Sequence[CloneRow]) -> Parts:
    if not clones:
        yield "there is no clone"
        return
    heads = ("clone", "zone", "servers", "version", "subnet", "created", "of", "expires", "status")
    rows = []
    for row in clones:
        cells = (row.name, row.zone, row.size, row.version, row.subnet, format_date(row.made_at))
        rows.append((*cells, row.source, format_date(row.expires_at), _clone_status(row)))
    yield Columns(heads, rows, less=("subnet", "of", "zone", "created"))


def _clone(view: CloneView) -> Parts:
    row = view.clone
    yield Line(f"clone {row.name} of the zone {row.of}: {_clone_status(row)}", "bold")
    yield (
        f"zone {row.zone}, {plural(row.size, 'server')} of OpenNebula "
        f"{row.version} in {row.subnet}, from {row.source}, created {format_date(row.made_at)}, "
        f"expires {format_date(row.expires_at)}"
    )
    yield f"{view.user} at {view.endpoint}, password in {view.password_file}"
    if view.changed:
        yield f"rows changed before the first start: {format_counts(view.changed)}"
    if view.parts:
        yield tabulate_seconds("part", view.parts)
    yield from view.notes


def _clone_status(row: CloneRow) -> str:
    if row.phase is not ClonePhase.READY:
        return "incomplete"
    return "expired" if row.expired else "serves"
