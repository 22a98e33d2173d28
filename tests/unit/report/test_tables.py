"""Tables: every fact is there, nothing is taken for markup, narrow screens break no word."""

import io
import json
from dataclasses import replace

import pytest
from tests.fakes.desired import desired, next_release
from tests.fakes.planned.zone import zone
from tests.unit.commands.test_clones import ROW as CLONE
from tests.unit.report.test_tables_rehearsal import VIEW as REHEARSAL

from onebaton.checks.health.check import Diagnosis
from onebaton.checks.health.doctor import CHECKS, DoctorView
from onebaton.checks.health.drift import Drift, DriftView
from onebaton.core.model.finding import Verdict
from onebaton.core.model.image import Image, Schema
from onebaton.core.views import (
    BackupRow,
    ClosingNote,
    DetailNote,
    GapRow,
    Initiator,
    ReportView,
    StepRow,
)
from onebaton.machines.image.catalogue import ImageRow, ImageView, PackageRow
from onebaton.output.report import tables
from onebaton.output.report.console import to_json
from onebaton.output.report.kept import FORMATS, KeptRow
from onebaton.output.report.parts import Columns
from onebaton.output.report.status import ClonesView, CloneView, MemberRow, NodeRow, StatusView
from onebaton.output.report.wrapping import wrap
from onebaton.upgrade.planner import PlanRow, PlanView, describe_roll, plan_roll

LEADER = MemberRow(
    0,
    "n1",
    "http://10.0.0.11:2633/RPC2",
    "leader",
    7,
    4711,
    0,
    "healthy",
    "6.10.0",
    "6.10.0",
    True,
    "lab-a-1",
    "a",
    "lab:6.10.0",
)
SILENT = MemberRow(
    1,
    "n2",
    "http://10.0.0.12:2633/RPC2",
    None,
    None,
    None,
    None,
    "unknown",
    None,
    None,
    None,
    None,
    None,
    None,
    "does not answer [timed out]",
)
STATUS = StatusView(
    0,
    "lab",
    True,
    "10.0.0.100/24",
    ("n1",),
    "n1",
    0.0,
    (LEADER, SILENT),
    (
        NodeRow("lab-a-1", "10.0.0.11", "running", "a", "lab:6.10.0", 0),
        NodeRow("lab-b-1", "10.0.0.21", "stopped", "b", "lab:6.10.5", None),
    ),
    ("2 of 3 servers make no quorum", "n2: does not answer [timed out]"),
)


def shown(what, monkeypatch, width=None, *, verbose=False) -> str:
    if width is None:
        monkeypatch.delenv("COLUMNS", raising=False)
    else:
        monkeypatch.setenv("COLUMNS", str(width))
    stream = io.StringIO()
    tables.print_tables(what, stream, verbose=verbose)
    return stream.getvalue()


def test_status_in_a_log_is_one_table_of_servers_and_one_of_idle_nodes(monkeypatch):
    text = shown(STATUS, monkeypatch)
    first, *_ = text.splitlines()
    assert first == "zone lab: 1 of 2 servers healthy, n1 leads, VIP 10.0.0.100 on n1"
    (line,) = [line for line in text.splitlines() if "n1  " in line and "4711" in line]
    assert line.split() == [
        *("0", "n1", "10.0.0.11", "leader", "healthy", "0", "6.10.0", "lab:6.10.0", "yes"),
        *("a", "6.10.0", "7", "4711"),
    ]
    assert "lab-a-1" not in text, "its server is shown"
    assert "lab-b-1" in text
    assert "n2: does not answer [timed out]" in text
    assert "2 of 3 servers make no quorum" in text
    assert "\x1b[" not in text


def test_what_was_not_seen_is_no_fact(monkeypatch):
    (line,) = [line for line in shown(STATUS, monkeypatch).splitlines() if "unknown" in line]
    assert line.split()[3:] == ["-", "unknown", "-", "-", "-", "?", "-", "-", "-", "-"]


def test_the_vip_is_unheld_only_if_all_machines_were_examined(monkeypatch):
    nobody = replace(STATUS, vip_holders=(), members=(replace(LEADER, holds_vip=False),))
    assert "10.0.0.100 on no machine\n" in shown(nobody, monkeypatch)
    unseen = replace(nobody, members=(*nobody.members, SILENT))
    assert "10.0.0.100 on no reachable machine\n" in shown(unseen, monkeypatch)


def test_a_plan_shows_what_why_and_with_which_quorum(monkeypatch):
    rows = (
        PlanRow(1, "join-n4", "join n4", "a new server first", "3 of 4 needed, 3 healthy", 3, 4, 3),
        PlanRow(2, "retire-n1", "retire n1", "n4 took over", "3 of 4 needed, 4 healthy", 4, 4, 3),
    )
    view = PlanView("roll lab", "surge", "same schema", "6.10.0", "6.10.5", rows, ("slow disk",))
    text = shown(view, monkeypatch)
    assert text.startswith("Roll lab from 6.10.0 to 6.10.5\nwhy: same schema\n")
    lines = [" ".join(line.split()) for line in text.splitlines()]
    assert {"1 join n4", "2 retire n1"} <= {*lines}
    assert "during step 1, the zone loses its quorum if another server fails" in lines
    lines = [" ".join(line.split()) for line in shown(view, monkeypatch, verbose=True).splitlines()]
    assert "1 join n4 a new server first 3 of 4 needed, 3 healthy" in lines
    assert "2 retire n1 n4 took over 3 of 4 needed, 4 healthy" in lines
    assert "warning: slow disk" in text


def test_an_empty_plan_is_reported(monkeypatch):
    view = PlanView("roll lab", "surge", "all is done", None, "6.10.5", ())
    text = shown(view, monkeypatch)
    assert "lab to 6.10.5" in text
    assert "nothing to do" in text


def test_a_report_has_times_outcomes_and_gaps(monkeypatch):
    monkeypatch.setenv("TZ", "UTC")
    view = ReportView(
        "rolled lab",
        (
            StepRow("seed", "seed 3 nodes", 3600.0, 2.04, "done"),
            StepRow("join", "join n4", 3603.0, None, "failed"),
        ),
        (
            GapRow("VIP", "write", 1.104, 3610.5, 3611.604, 900, 11),
            GapRow("n2", "read", 0.12, None, None, 900, 0),
        ),
        (ClosingNote("next"), "3 servers", DetailNote("in the cut")),
    )
    summary = shown(view, monkeypatch)
    assert summary == "3 servers\n\nrolled lab\nwrite downtime 1.1 s\nnext\n"
    lines = [" ".join(line.split()) for line in shown(view, monkeypatch, verbose=True).splitlines()]
    assert "seed 3 nodes 01:00:00 2.0 s done" in lines
    assert "join n4 01:00:03 - failed" in lines
    assert "VIP write 1.10 s 01:00:10.500 01:00:11.604 900 11" in lines
    assert "n2 read 0.12 s - - 900 0" in lines
    assert {"3 servers", "in the cut", "next"} <= {*lines}


@pytest.mark.parametrize("there", [True, False])
def test_images(there, monkeypatch):
    digest = f"sha256:{'ab' * 32}"
    schema = Schema("6.10.0", "6.10.0")
    times = ("2026-01-01T00:00:00Z", "1.6.6")
    image = Image("lab:1", digest, "6.10.5", schema, "podman", "mmdebstrap:bookworm", "r", *times)
    text = shown((image,) if there else (), monkeypatch)
    assert ("no image was baked yet" in text) != there
    assert ("lab:1" in text) == there


def test_the_doctor_lists_problems_and_counts_passed_checks(monkeypatch):
    def row(check: str, verdict: str, blocks: bool) -> Diagnosis:
        way_out = "" if verdict == "ok" else f"mend {check}"
        said = (f"{check} is so", "[seen]", "a trap", way_out)
        return Diagnosis(check, Verdict(verdict), blocks, *said)

    rows = (
        row("vip", "ok", False),
        row("clock", "warning", False),
        row("term", "blocker", True),
    )
    view = DoctorView("cloud", "6.10.5", 0.0, True, rows)
    text = shown(view, monkeypatch)
    assert text.startswith("zone cloud: one problem blocks a rollout to")
    assert text.index("mend term") < text.index("mend clock")
    assert "vip is so" not in text
    assert "a trap" not in text
    assert text.endswith("\n1 check passed; --verbose shows them\n")
    text = shown(view, monkeypatch, verbose=True)
    assert text.index("mend clock") < text.index("vip is so")
    assert text.count("[seen]") == 3
    assert text.count("a trap") == 2
    view = replace(view, blocked=False, rows=rows[:2])
    assert "cloud: nothing blocks a rollout" in shown(view, monkeypatch)
    view = replace(view, blocked=True, rows=(replace(rows[2], is_next_step=True),))
    assert "cloud: a rehearsal is the next step" in shown(view, monkeypatch)


def test_a_machine_that_does_not_answer_is_one_finding(monkeypatch):
    rows = [
        Diagnosis(
            check=f"c{number}",
            verdict=Verdict.UNKNOWN,
            blocks=number == 0,
            what="n3: it is unknown whether it is so",
            evidence="no answer",
            why="",
            way_out="Start it.",
            subjects=("n3",),
        )
        for number in range(20)
    ]
    view = DoctorView("cloud", "6.10.5", 0.0, True, tuple(rows))
    text = shown(view, monkeypatch)
    assert "one problem blocks" in text
    assert text.count("n3") == 1
    assert "n3: 20 checks could not run: no answer\n  → Start it.\n" in text
    # A machine that is reported as down needs no second finding.
    down = replace(rows[0], verdict=Verdict.BLOCKER, what="server 2 (n3) is down")
    text = shown(replace(view, rows=(down, *rows)), monkeypatch)
    assert text.count("n3") == 1
    assert "0 checks passed, 20 could not run" in text
    assert shown(view, monkeypatch, verbose=True).count("n3: it is unknown") == 20
    # The typed subject decides, not the text.
    other = replace(down, what="server 2 (n30) is down", subjects=("n30",))
    assert "n3: 20 checks" in shown(replace(view, rows=(other, *rows)), monkeypatch)
    assert "subjects" not in to_json(view)


def test_drift_is_reported_by_area_with_the_remedy():
    rows = (
        Drift("nodes", "z-a2", "running", "stopped [off]", "Start it."),
        Drift("nodes", "z-a3", "running", "stopped", "Start it too."),
        Drift("vip", "10.0.0.100/24", "on z-a1", "on z-a2", "Take it off."),
    )
    shown = io.StringIO()
    tables.print_tables(
        DriftView("cloud", "6.10.5", 0.0, rows, ("a rollout is unfinished",)), shown
    )
    text = shown.getvalue()
    assert text.count("\nnodes\n") == 1
    places = [text.index(word) for word in ("nodes", "z-a2", "stopped [off]", "Start it.", "vip")]
    assert places == sorted(places)
    assert "A rollout is unfinished." in text
    assert text.startswith("zone cloud: 3 differences from the configuration\n")
    shown = io.StringIO()
    tables.print_tables(DriftView("cloud", "6.10.5", 0.0, ()), shown)
    assert "no drift" in shown.getvalue()


BAKED = "localhost/onebaton/opennebula:6.10.5-20261201093000-ab12cd34ef56-41c7"


def plan_of(goal) -> PlanView:
    """The plan of a zone of 6.10.0, with an image that has a name as baked ones have."""
    goal = replace(goal, image=replace(goal.image, name=BAKED))
    world = zone(goal).observe()
    return describe_roll(goal, world, plan_roll(goal, world))


@pytest.mark.parametrize("width", [None, 80, 100, 200])
@pytest.mark.parametrize(
    "goal", [desired(3), desired(5, "swap"), desired(3, "one-by-one"), next_release(3)]
)
def test_a_plan_fits_100_columns_also_in_a_log(goal, width, monkeypatch):
    plan = plan_of(goal)
    text = shown(plan, monkeypatch, width)
    assert max(map(len, text.splitlines())) <= min(width or 100, 100)
    words = {word.rstrip(";") for word in shown(plan, monkeypatch, 5000, verbose=True).split()}
    table = text.partition("#  step\n")[2].partition("\n\n")[0].split()
    assert table
    assert [word for word in table if word.rstrip(";") not in words and not word.isdigit()] == []


def test_a_plan_leads_with_what_matters_and_fits_a_screen(monkeypatch):
    view = replace(
        plan_of(next_release(3)),
        duration_s=350,
        carried=tuple(f"/etc/one/{n}.conf: changed" for n in range(7)),
        jobs=("/etc/cron.d/purge moves",),
    )
    lines = shown(view, monkeypatch).splitlines()
    assert lines[:6] == [
        "Upgrade zone z from 6.10.0 to 7.0.2",
        "why: the database schema changes from 6.10.0 to 7.0.0",
        "method: cut-over, with the held stand-by",
        "effect on users: the API pauses once for about 2.6 s, as the rehearsal estimates; "
        "VMs keep running",
        "estimated duration: about 6 minutes, without soaks and approvals",
        "1 warning; it does not block this plan",
    ]
    assert len(lines) <= 24
    detailed = shown(view, monkeypatch, verbose=True)
    for detail in ("6.10.0_to_7.0.0.rb", "/etc/one/6.conf", "/etc/cron.d/purge"):
        assert detail in detailed
        assert detail not in "".join(lines)
    assert {"effect", "short_reason"}.isdisjoint(json.loads(to_json(view)))


def wide_views():
    """One of each kind, with texts as long as they are."""
    leader = replace(LEADER, name="demo-a1", image=BAKED)
    idle = NodeRow("demo-b1", "10.0.0.21", "running", "b", BAKED, None, "being premigrated")
    yield replace(STATUS, members=(leader, SILENT, leader), nodes=(idle,), vip_holders=("demo-a1",))
    plan = plan_of(desired(3))
    yield plan
    yield plan_of(next_release(3))
    yield plan_of(desired(3, "swap"))
    steps = tuple(StepRow(row.step_id, row.what, 3600.0, 712.5, "done") for row in plan.steps)
    gap = GapRow("demo-a1", "write", 11.104, 3610.5, 3611.604, 90000, 1100)
    go_on = "onebaton rollout --config cluster.yaml --version 6.10.5 --until handed-over"
    run = "20261222T200517-rollout"
    yield ReportView("zone demo: rollout failed", steps, (gap,), ("a note",), run, go_on=go_on)
    how = FORMATS, Initiator("ada", "0" * 40, True), ("version: 6.10.0 → 7.0.2",) * 9
    yield (KeptRow(run, "zone demo cut over to 7.0.2", "finished", 0.0, 900.0, *how),)
    for verdict in (Verdict.OK, Verdict.WARNING):
        seen = "demo-a1 1000 ms, demo-a2 1000 ms, demo-a3 1000 ms; heartbeats every 500 ms"
        rows = [Diagnosis(c.id, verdict, False, c.condition, seen, c.because, "-") for c in CHECKS]
        yield DoctorView("demo", "6.10.5", 0.0, False, tuple(rows))
    found = Drift("configuration", "oned.conf of demo-a1", "LOG", "no LOG at all " * 9, "Mend it.")
    yield DriftView("demo", "6.10.5", 0.0, (found,), ("a rollout is unfinished",))
    yield REHEARSAL
    schema = Schema("6.10.0", "6.10.0")
    baked = ("podman", "mmdebstrap:bookworm", f"sha256:{'ab' * 32}", "2026-01-01T00:00:00Z")
    image = ImageRow(
        BAKED, f"sha256:{'cd' * 32}", "6.10.5", schema, *baked, "1.6.6", ("production",)
    )
    yield (image, replace(image, revoked="it has a hole"))
    yield ImageView(image, True, ("demo-a1", "demo-a2", "demo-a3"))
    yield (PackageRow("libmariadb3:amd64", "1:10.11.6-0+deb12u1", "1:10.11.14-0+deb12u2"),)
    yield (BackupRow("20261222T200517-demo", 0.0, 4711, "6.10.5", "6.10.0"),)
    yield ClonesView((CLONE,) * 2)
    yield CloneView(CLONE, "http://10.0.1.2:2633/RPC2", "oneadmin", "password", "platform", ())


@pytest.mark.parametrize("view", [pytest.param(v, id=type(v).__name__) for v in wide_views()])
@pytest.mark.parametrize("width", [80, 200])
def test_no_line_is_too_long_and_no_word_is_broken(view, width, monkeypatch):
    text = shown(view, monkeypatch, width, verbose=True)
    assert [line for line in text.splitlines() if len(line) > width] == []
    words = shown(view, monkeypatch, 5000, verbose=True).split()
    assert [word for word in text.split() if word not in words] == []


@pytest.mark.parametrize("view", [pytest.param(v, id=type(v).__name__) for v in wide_views()])
def test_no_word_is_cut_off_at_any_width(view, monkeypatch):
    words = {*shown(view, monkeypatch, 5000, verbose=True).split()}
    for width in range(10, 170, 13):
        assert {*shown(view, monkeypatch, width, verbose=True).split()} <= words, width


def test_a_long_optional_name_is_dropped_instead_of_squeezing_the_others():
    table = Columns(("image", "full name"), [("7.4.0-f200", "x" * 60)], less=("full name",))
    for width in range(1, 80):
        row = table.draw(width).plain.splitlines()[-1]
        assert row == ("7.4.0-f200" if width < 72 else f"7.4.0-f200  {'x' * 60}")


def test_a_command_stays_on_a_line_of_its_own_so_that_it_can_be_copied():
    command = "onebaton rollout --config /srv/zones/demo/cluster.yaml --version 6.10.5"
    text = "Look at it with `onebaton status --config cluster.yaml`. To go on: "
    assert wrap(text + command, 56, first="→ ", further="  ").splitlines() == [
        "→ Look at it with",
        "  `onebaton status --config cluster.yaml`. To go on:",
        f"  {command}",
    ]
