"""Progress: rare and new in a log, in one place on a terminal, whole lines from any thread."""

import io
import os
import sys
import threading
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tests.e2e.running import wait_until
from tests.fakes.terminal import Terminal
from tests.unit.report.test_tables_rehearsal import VIEW as REHEARSAL

from onebaton.core.views import ReportView
from onebaton.output.report import console
from onebaton.output.report.console import PlainReporter, is_live, live_reporter, open_reporter


@pytest.fixture
def log(monkeypatch):
    """A plain reporter, its lines, and a hand that turns its clock."""

    class Log:
        now = 0.0
        stream = io.StringIO()

        def reporter(self, *, verbose=False):
            return PlainReporter(self.stream, verbose=verbose)

        def lines(self):
            return self.stream.getvalue().splitlines()

    log = Log()
    log.stream = io.StringIO()
    clock = SimpleNamespace(monotonic=lambda: log.now, strftime=lambda _form: "12:00:00")
    monkeypatch.setattr(console, "time", clock)
    return log


def test_lines_carry_the_time(log):
    reporter = log.reporter()
    reporter.note("joined n4")
    reporter.warn("n2 lags")
    assert log.lines() == ["12:00:00  joined n4", "12:00:00  warning: n2 lags"]


def test_progress_is_shown_when_new_and_not_too_often(log):
    reporter = log.reporter()
    for now, text in [
        (0, "30 records"),
        (1, "20 records"),  # too soon
        (59, "10 records"),  # too soon
        (60, "9 records"),
        (120, "9 records"),  # nothing new
        (121, ""),  # nothing at all
        (122, "8 records"),
    ]:
        log.now = now
        reporter.progress(text)
    assert [line[10:] for line in log.lines()] == ["30 records", "9 records", "8 records"]


def test_a_long_silence_gets_a_line_unless_nothing_runs_or_a_question_is_open(log):
    reporter = log.reporter()
    for now, act in [
        (0, lambda: reporter.warn("n2 lags")),
        (100, reporter.break_silence),
        (100, lambda: reporter.note("step 1")),
        (159, reporter.break_silence),
        (160, reporter.break_silence),
        (220, lambda: reporter.progress("copying")),
        (221, lambda: reporter.progress("migrating")),  # too soon
        (281, reporter.break_silence),
        (282, lambda: reporter.progress("")),
        (400, reporter.break_silence),
    ]:
        log.now = now
        act()
    assert [line[10:] for line in log.lines()] == [
        "warning: n2 lags",
        "step 1",
        "still working (for 60 s)",
        "copying",
        "migrating (for 60 s)",
    ]


def test_a_wait_with_a_slow_poll_has_one_duration(log):
    reporter = log.reporter()
    reporter.progress("waiting for n2: no answer", 11)
    log.now += 60
    reporter.break_silence()
    assert log.lines()[-1][10:] == "waiting for n2: no answer (for 71 s)"


def test_a_log_breaks_its_silence_by_itself(monkeypatch):
    monkeypatch.setattr(console, "SILENCE_S", 0.01)
    stream = io.StringIO()
    with console.plain_reporter(stream) as reporter:
        reporter.progress("migrating")
        wait_until("a second line", lambda: "migrating (for" in stream.getvalue(), interval_s=0.01)


def test_verbose_shows_every_change(log):
    reporter = log.reporter(verbose=True)
    for text in ("a", "b", "b", "c"):
        reporter.progress(text)
    assert [line[10:] for line in log.lines()] == ["a", "b", "c"]


def test_threads_write_whole_lines(log):
    reporter = log.reporter()
    threads = [
        threading.Thread(target=lambda n=n: [reporter.note(f"{n}" * 50) for _ in range(50)])
        for n in range(4)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    lines = [line[10:] for line in log.lines()]
    assert sorted(lines) == sorted(f"{n}" * 50 for n in range(4) for _ in range(50))


@pytest.mark.parametrize(
    ("streams", "environ", "live"),
    [
        ((Terminal(), Terminal()), {"TERM": "xterm"}, True),
        ((Terminal(), io.StringIO()), {"TERM": "xterm"}, False),
        ((Terminal(), Terminal()), {"TERM": "xterm", "CI": "true"}, False),
        ((Terminal(), Terminal()), {"TERM": "dumb"}, False),
        ((Terminal(), Terminal()), {}, False),
    ],
)
def test_live_only_on_a_terminal(streams, environ, live):
    assert is_live(environ, *streams) is live


def test_without_a_terminal_the_log_is_plain(capsys):
    with open_reporter() as reporter:
        reporter.note("here")
    out, err = capsys.readouterr()
    assert out == ""
    assert err[8:] == "  here\n"


def test_a_terminal_keeps_notes_and_shows_the_wait(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "60")
    stream = Terminal()
    with live_reporter(stream) as reporter:
        reporter.progress("waiting for [bold]n4[/bold]: 30 records behind")
        reporter.note("FEDERATION = [ MODE ] [red]as it is[/red]")
        reporter.warn("n2 lags")
    text = stream.getvalue()
    assert "FEDERATION = [ MODE ] [red]as it is[/red]" in text
    assert "warning: n2 lags" in text
    assert " 0 s  waiting for [bold]n4[/bold]: 30 records behind" in text
    # The cursor is shown again, and the live line is wiped out.
    assert text.rindex("\x1b[?25h") > text.rindex("\x1b[?25l")
    assert text.endswith("\x1b[2K")


def test_a_long_wait_stays_on_one_line(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "60")
    stream = Terminal()
    with live_reporter(stream) as reporter:
        reporter.progress("waiting " * 20 + "\nand more")
    assert " 0 s  waiting waiting" in stream.getvalue()
    assert "…\n" in stream.getvalue()
    assert "and more" not in stream.getvalue()
    assert stream.getvalue().count("\n") == 1


def test_the_live_line_counts_towards_the_end_and_makes_room_for_an_answer(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "60")
    stream = Terminal()
    with live_reporter(stream) as reporter:
        reporter.expect(80.0)
        reporter.note("[1/2] join n4")
        reporter.progress("30 records behind")
        reporter.progress("")
        text = stream.getvalue()
        assert " 0 s of about 80 s " in text
        assert text.rindex("\x1b[?25h") > text.rindex("\x1b[?25l"), "the cursor is back"
        reporter.note("a question")
        assert stream.getvalue() == f"{text}a question\n"


def test_a_terminal_breaks_no_name_in_a_note(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setenv("COLUMNS", "20")
    stream, path = Terminal(), "state/reports/20261231T070803-rollout.html"
    with live_reporter(stream) as reporter:
        reporter.note(f"report: {path}")
    assert path in stream.getvalue()


@pytest.mark.parametrize("plain", [True, False])
@pytest.mark.parametrize("is_shared", [True, False])
def test_the_output_has_each_note_once(plain, is_shared, tmp_path, monkeypatch):
    view = ReportView("done", (), notes=("fe1 stays", "kvm1 is pinned", "1 host passed"))
    with (
        (tmp_path / "out").open("w") as out,
        os.fdopen(os.dup(out.fileno()), "w") as same,
        monkeypatch.context() as patch,
    ):
        patch.setattr(sys, "stdout", out)
        patch.setattr(sys, "stderr", same if is_shared else io.StringIO())
        with open_reporter(plain=plain) as reporter:
            reporter.note(view.notes[0])
            reporter.warn(view.notes[1])
        console.show(view, printed=reporter)
    text = (tmp_path / "out").read_text()
    assert [text.count(note) for note in view.notes] == [1, 1, 1]
    assert ("see 1 warning above" in text) == is_shared


def test_a_rehearsal_leaves_its_refusals_to_the_error(monkeypatch, capsys):
    monkeypatch.setattr(console, "is_one_output", lambda: True)
    console.show(replace(REHEARSAL, refusals=("rows are lost",)), printed=console.Transcript())
    text = capsys.readouterr().out
    assert ("blocked" in text, "rows are lost" in text) == (True, False)
