"""Results go to standard output, progress and errors to standard error.

rich is imported only for a terminal or a table: it is slow, and a pipeline seldom needs it.
"""

from __future__ import annotations

import contextlib
import json
import os
import sys
import threading
import time
from dataclasses import fields
from typing import TYPE_CHECKING, Any, TextIO

from onebaton.core.errors import OnebatonError, Status, UsageError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from rich.progress import Progress

    from onebaton.output.report.tables import Shown
from onebaton.output.report.wrapping import wrap

#: In a log, progress gets a line at most this often, and only if it changed.
PROGRESS_INTERVAL_S = 60.0
#: A log gets a line after this many seconds of silence: pipelines end jobs that print nothing.
SILENCE_S = 60.0


def _with_duration(text: str, waited_s: float | None) -> str:
    return text if waited_s is None else f"{text} ({waited_s:.0f} s)"


class Transcript:
    """What a reporter has printed, so that the end of the command does not repeat it."""

    def __init__(self) -> None:
        self.notes: set[str] = set()
        self.warnings: set[str] = set()

    def has_printed(self, text: str) -> bool:
        return text in self.notes or text in self.warnings


class PlainReporter(Transcript):
    """Writes lines ``HH:MM:SS  text`` from any thread; ``verbose`` logs all progress."""

    def __init__(self, stream: TextIO, *, verbose: bool = False) -> None:
        super().__init__()
        self._stream, self._verbose = stream, verbose
        self._interval_s = 0.0 if verbose else PROGRESS_INTERVAL_S
        self._lock = threading.Lock()
        self._shown = ""
        self._shown_at = float("-inf")
        self._written_at = time.monotonic()
        #: What the run is doing, and since when. Empty before any work, and during a question.
        self._doing, self._doing_since = "", 0.0

    def note(self, text: str) -> None:
        with self._lock:
            self._doing, self._doing_since = "still working", time.monotonic()
            self.notes.add(text)
            self._write(text)

    def detail(self, text: str) -> None:
        if self._verbose:
            self.note(text)

    def warn(self, text: str) -> None:
        with self._lock:
            self.warnings.add(text)
            self._write(f"warning: {text}")

    def progress(self, text: str, waited_s: float | None = None) -> None:
        with self._lock:
            now = time.monotonic()
            if text != self._doing or waited_s is not None:
                self._doing, self._doing_since = text, now - (waited_s or 0.0)
            text = _with_duration(text, waited_s)
            if not text or text == self._shown or now - self._shown_at < self._interval_s:
                return
            self._shown, self._shown_at = text, now
            self._write(text)

    def expect(self, seconds: float | None) -> None:
        """Ignored: a log shows when each step began and ended."""

    def break_silence(self) -> None:
        with self._lock:
            now = time.monotonic()
            if self._doing and now - self._written_at >= SILENCE_S:
                self._shown_at = now
                self._write(f"{self._doing} (for {now - self._doing_since:.0f} s)")

    def _write(self, text: str) -> None:
        self._written_at = time.monotonic()
        self._stream.write(f"{time.strftime('%H:%M:%S')}  {text}\n")
        self._stream.flush()


class LiveReporter(Transcript):
    """Writes notes above one live line that shows progress, from any thread.

    The line counts seconds: of the whole run if there is an estimate, else since the last note.
    """

    def __init__(self, display: Progress, *, verbose: bool) -> None:
        super().__init__()
        self._display = display
        self._verbose = verbose
        self._waiting_for = ""
        self._is_expected = False
        self._line = display.add_task("", visible=False, of="")

    def note(self, text: str) -> None:
        """Write a permanent line, which ends the previous wait."""
        if not self._is_expected:
            self._display.reset(self._line)
        self._display.update(self._line, description="")
        self.notes.add(text)
        self._print(text)

    def detail(self, text: str) -> None:
        if self._verbose:
            self.note(text)

    def warn(self, text: str) -> None:
        self.warnings.add(text)
        self._print(f"warning: {text}", style="yellow")

    def progress(self, text: str, waited_s: float | None = None) -> None:
        """Replace the text of the live line; an empty text removes the line, for a question."""
        text = _with_duration(text, waited_s)
        if self._verbose and text and text != self._waiting_for:
            self._print(text, style="dim")
        self._waiting_for = text
        first_line, _, _ = text.partition("\n")
        self._display.update(self._line, description=first_line, visible=bool(text))
        if text:
            self._display.start()
        else:
            self._display.stop()

    def expect(self, seconds: float | None) -> None:
        if self._is_expected != (seconds is not None):
            self._is_expected = seconds is not None
            self._display.reset(self._line)
        passed = self._display.tasks[0].elapsed or 0.0
        of = "" if seconds is None else f" of about {passed + seconds:.0f} s"
        self._display.update(self._line, of=of, visible=True)
        self._display.start()

    def _print(self, text: str, style: str = "") -> None:
        console = self._display.console
        console.print(wrap(text, console.width), style=style, soft_wrap=True)


@contextlib.contextmanager
def plain_reporter(stream: TextIO, *, verbose: bool = False) -> Iterator[PlainReporter]:
    """A reporter that also writes a line now and then while one long call runs."""
    reporter, ended = PlainReporter(stream, verbose=verbose), threading.Event()

    def watch() -> None:
        while not ended.wait(SILENCE_S / 10):
            reporter.break_silence()

    threading.Thread(target=watch, daemon=True, name="silence").start()
    try:
        yield reporter
    finally:
        ended.set()


@contextlib.contextmanager
def live_reporter(stream: TextIO, *, verbose: bool = False) -> Iterator[LiveReporter]:
    """A reporter whose live line disappears at the end."""
    from rich.console import Console
    from rich.progress import Progress, SpinnerColumn, TextColumn
    from rich.table import Column

    # Always one line: a second one would stay on the screen when the text gets shorter.
    text = TextColumn(
        "{task.elapsed:.0f} s{task.fields[of]}  {task.description}",
        markup=False,
        table_column=Column(ratio=1, no_wrap=True, overflow="ellipsis"),
    )
    console = Console(file=stream, markup=False, emoji=False, highlight=False)
    display = Progress(SpinnerColumn(), text, console=console, transient=True, expand=True)
    try:
        yield LiveReporter(display, verbose=verbose)
    finally:
        display.stop()


def is_live(environ: Mapping[str, str], *streams: TextIO) -> bool:
    """Whether all streams are terminals that can move a cursor, and this is no pipeline."""
    return (
        all(stream.isatty() for stream in streams)
        and not environ.get("CI")
        and environ.get("TERM", "dumb") != "dumb"
    )


@contextlib.contextmanager
def open_reporter(
    *, plain: bool | None = None, verbose: bool = False
) -> Iterator[PlainReporter | LiveReporter]:
    if plain is None:
        plain = not is_live(os.environ, sys.stdout, sys.stderr)
    with (plain_reporter if plain else live_reporter)(sys.stderr, verbose=verbose) as reporter:
        yield reporter


def is_one_output() -> bool:
    """Whether results and progress go to the same terminal or log."""
    try:
        return sys.stdout is sys.stderr or os.path.sameopenfile(
            sys.stdout.fileno(), sys.stderr.fileno()
        )
    except OSError:
        return False


def show(
    what: Shown, *, as_json: bool = False, verbose: bool = False, printed: Transcript | None = None
) -> None:
    """Lines that are ``printed`` beside the result are left out. On its own, it is complete."""
    if as_json:
        show_line(to_json(what))
        return
    from onebaton.output.report import tables

    if printed is not None and is_one_output():
        what = tables.omit_printed(what, printed.notes, printed.warnings)
    tables.print_tables(what, sys.stdout, verbose=verbose)


def show_refreshing(read: Callable[[], Shown], *, every_s: float) -> None:
    """Refresh a result in place until ^C; this needs a terminal."""
    if not is_live({**os.environ, "CI": ""}, sys.stdout):
        raise UsageError("--watch needs a terminal", resolution="Omit --watch.")
    from rich.console import Console
    from rich.live import Live
    from rich.text import Text

    from onebaton.output.report import tables

    console = Console(markup=False, emoji=False, highlight=False)
    live = Live(console=console, auto_refresh=False)
    with live as display:
        while True:
            begin = time.monotonic()
            try:
                shown = tables.as_one(read(), console.width)
            except OnebatonError as error:
                # Keep watching: the zone may answer next time.
                shown = Text(error_block(error))
            display.update(shown, refresh=True)
            time.sleep(max(0.0, begin + every_s - time.monotonic()))


def to_json(data: object) -> str:
    """Serialise views or plain values, without the fields marked ``NOT_IN_JSON``."""
    return json.dumps(data, indent=2, ensure_ascii=False, default=_json_fields)


def _json_fields(view: Any) -> dict[str, object]:  # noqa: ANN401 - any dataclass
    return {f.name: getattr(view, f.name) for f in fields(view) if f.metadata.get("json", True)}


def show_line(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def error_block(error: OnebatonError, width: int | None = None) -> str:
    """Message, details and remedy of an error. An interrupted run is not called an error."""
    head = "" if error.status is Status.INTERRUPTED else "error: "
    lines = [wrap(f"{head}{error.message}", width, further="  ")]
    lines += [wrap(detail, width, first="  - ", further="    ") for detail in error.details]
    if error.resolution:
        lines.append(wrap(error.resolution, width, first="→ ", further="  "))
    if error.settings:
        lines += ["→ To accept these losses in cluster.yaml instead:", error.settings]
    if error.outcome:
        lines.append(wrap(error.outcome, width, further="  "))
    if error.alert:
        lines.append(wrap(f"warning: {error.alert}", width, further="  "))
    return "\n".join(lines) + "\n"


def show_error(error: OnebatonError) -> None:
    if not sys.stderr.isatty():
        sys.stderr.write(error_block(error))
        return
    from rich.console import Console
    from rich.text import Text

    console = Console(stderr=True)
    text = Text(error_block(error, console.width))
    if error.status is not Status.INTERRUPTED:
        text.stylize("bold red", 0, len("error:"))
    console.print(text, end="", soft_wrap=True)
