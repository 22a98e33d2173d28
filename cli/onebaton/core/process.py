"""Starts all subprocesses.

Each gets a timeout, and its own session so that ^C reaches only onebaton. Secrets go through
standard input or the environment, never through arguments, which all users can read. Each inherits
only the variables that ``environment.py`` lists for it.
"""

import contextlib
import os
import re
import shlex
import shutil
import signal
import subprocess
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from onebaton.core.environment import EVERYTHING, Needs, needs_of
from onebaton.core.errors import DeadlineError, StepFailedError, UnavailableError

#: Number of output lines that an error message shows.
SHOWN_LINES = 12
#: Default remedy for a failed program.
REMEDY = "Fix the reported error, then run the same command again to resume."

#: Environment variables with secrets, withheld from all programs.
_WITHHELD: set[str] = set()

#: Standard input, or a function that waits for it while the program runs.
Input = str | bytes | Callable[[], bytes]
LineHandler = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class Completed:
    argv: tuple[str, ...]
    status: int
    stdout: str
    stderr: str
    #: The failing line of a script; messages show it instead of the command line.
    location: str = ""


#: MariaDB's client quotes the failed statement between two dashed lines, or cuts it short. It may
#: hold secrets.
_STATEMENT = re.compile(r"^-{14}$.*?(?:^-{14}\n*|\Z)", re.MULTILINE | re.DOTALL)


class ProgramError(StepFailedError):
    """A program failed; ``completed`` is for callers that know its statuses."""

    def __init__(self, completed: Completed, *, what: str | None = None) -> None:
        output = completed.stderr.strip() or completed.stdout.strip()
        super().__init__(
            f"{what or completed.argv[0]} failed with status {completed.status}",
            details=[*_tail(output), completed.location or f"run: {shlex.join(completed.argv)}"],
            resolution=REMEDY,
        )
        self.completed = completed


def require_program(name: str, *, package: str) -> str:
    """The path of a program; ``UnavailableError`` names the ``package`` to install."""
    found = shutil.which(name)
    if found is None:
        raise UnavailableError(
            f"the executable {name!r} was not found on PATH",
            details=_describe_sudo_path(),
            resolution=f"Install {package}, then run the same command again.",
        )
    return found


def _describe_sudo_path() -> list[str]:
    if "SUDO_USER" not in os.environ:
        return []
    return [f"sudo does not keep your PATH; it is {os.environ.get('PATH', '')}"]


def withhold(variable: str) -> None:
    _WITHHELD.add(variable)


def _inherited(needs: Needs) -> dict[str, str]:
    """The part of this process's environment that a program with these needs gets."""
    return {
        name: value
        for name, value in os.environ.items()
        if name not in _WITHHELD and needs.includes(name)
    }


def run(
    argv: Sequence[str],
    *,
    timeout_s: float,
    stdin: Input | None = None,
    env: Mapping[str, str] | None = None,
    needs: Needs | None = None,
    cwd: Path | None = None,
    check: bool = True,
    what: str | None = None,
    on_line: LineHandler | None = None,
) -> Completed:
    """Run a program to completion.

    :param env: added to the variables that it inherits.
    :param needs: which variables it inherits; by default, its name decides.
    :param on_line: called with each line of standard output as it comes, from another thread.
    :raises ProgramError: if ``check`` and the status is not 0.
    :raises DeadlineError: after ``timeout_s`` seconds; the program is terminated.
    :raises UnavailableError: if it cannot be started.
    """
    process = _start(argv, stdin=stdin is not None, env=env, needs=needs, cwd=cwd)
    lines: list[str] = []
    errors: list[str] = []
    threads = [_reader(process.stdout, lines, on_line), _reader(process.stderr, errors, None)]
    if process.stdin is not None and stdin is not None:
        threads.append(_feeder(process.stdin, stdin))
    try:
        try:
            status = _wait(process, timeout_s)
        except subprocess.TimeoutExpired:
            raise DeadlineError(
                f"{what or argv[0]} timed out after {timeout_s:g} s",
                # Without its output, which may be a secret.
                details=[*_tail("".join(errors)), f"run: {shlex.join(argv)}"],
                resolution=REMEDY,
            ) from None
    finally:
        _end(process)
        for thread in threads:
            thread.join(5)
    completed = Completed(tuple(argv), status, "".join(lines), "".join(errors))
    if check and status != 0:
        raise ProgramError(completed, what=what)
    return completed


def attach(argv: Sequence[str]) -> int:
    """Run an operator's own command with this terminal and no timeout; returns its exit status."""
    status = subprocess.call(list(argv), env=_inherited(EVERYTHING))
    return status if status >= 0 else 128 - status


@dataclass(slots=True)
class Pipe:
    """A running program whose input or output the caller streams."""

    argv: tuple[str, ...]
    process: "subprocess.Popen[bytes]"
    errors: list[str] = field(default_factory=list)
    reader: threading.Thread | None = None
    #: Splits the error output into the program's own and ``Completed.location``.
    locate: Callable[[str], tuple[str, str]] = lambda stderr: (stderr, "")

    @property
    def stdin(self) -> IO[bytes]:
        if self.process.stdin is None:
            raise RuntimeError("started without a standard input")
        return self.process.stdin

    @property
    def stdout(self) -> IO[bytes]:
        if self.process.stdout is None:
            raise RuntimeError("started without a standard output")
        return self.process.stdout

    def finish(self, *, timeout_s: float, what: str) -> None:
        """Close its input and wait for its exit; raises as :func:`run` does."""
        if self.process.stdin is not None:
            with contextlib.suppress(BrokenPipeError):
                self.process.stdin.close()
        try:
            status = _wait(self.process, timeout_s)
        except subprocess.TimeoutExpired:
            stderr, _ = self.locate("".join(self.errors))
            raise DeadlineError(
                f"{what} timed out after {timeout_s:g} s",
                details=_tail(stderr),
                resolution=REMEDY,
            ) from None
        finally:
            _end(self.process)
            if self.reader is not None:
                self.reader.join(5)
        if status != 0:
            stderr, location = self.locate("".join(self.errors))
            raise ProgramError(Completed(self.argv, status, "", stderr, location), what=what)


@contextlib.contextmanager
def pipe(
    argv: Sequence[str],
    *,
    stdin: bool | IO[bytes],
    env: Mapping[str, str] | None = None,
    needs: Needs | None = None,
) -> Iterator[Pipe]:
    """Start a program for streaming; it is terminated after the block.

    :param stdin: give it a standard input to write to; or a file that it reads.
    """
    process = _start(argv, stdin=stdin, env=env, needs=needs, cwd=None)
    handle = Pipe(tuple(argv), process)
    handle.reader = _reader(process.stderr, handle.errors, None)
    try:
        yield handle
    finally:
        _end(process)


@contextlib.contextmanager
def cleaning_up(
    argv: Sequence[str], *, timeout_s: float, env: Mapping[str, str] | None = None
) -> Iterator[None]:
    """Run a program when the block ends, or when this process is killed. Its failure is ignored.

    The program waits for the end of its standard input, which only this process holds open.
    """
    wait_then_run = 'cat >/dev/null; exec "$@" >/dev/null 2>&1'
    words = ["sh", "-c", wait_then_run, "sh", *argv]
    with pipe(words, stdin=True, env=env, needs=needs_of(argv[0])) as waiting:
        try:
            yield
        finally:
            with contextlib.suppress(ProgramError):
                waiting.finish(timeout_s=timeout_s, what=shlex.join(argv))


def _start(
    argv: Sequence[str],
    *,
    stdin: bool | IO[bytes],
    env: Mapping[str, str] | None,
    needs: Needs | None,
    cwd: Path | None,
) -> "subprocess.Popen[bytes]":
    try:
        return subprocess.Popen(
            list(argv),
            stdin=subprocess.PIPE if stdin is True else stdin or subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**_inherited(needs or needs_of(argv[0])), **(env or {})},
            cwd=cwd,
            start_new_session=True,
        )
    except FileNotFoundError:
        raise UnavailableError(
            f"the executable {argv[0]!r} was not found",
            resolution="Install it, then run the same command again.",
        ) from None
    except OSError as error:
        raise UnavailableError(
            f"{argv[0]} cannot be started: {error.strerror}", resolution=REMEDY
        ) from error


def _reader(
    stream: IO[bytes] | None, into: list[str], on_line: LineHandler | None
) -> threading.Thread:
    def read() -> None:
        if stream is None:
            return
        with stream:
            for raw in stream:
                line = raw.decode("utf-8", "replace")
                into.append(line)
                if on_line is not None:
                    on_line(line.rstrip("\n"))

    thread = threading.Thread(target=read, daemon=True, name="read")
    thread.start()
    return thread


def _feeder(stream: IO[bytes], text: Input) -> threading.Thread:
    data = text.encode() if isinstance(text, str) else text

    def feed() -> None:
        # A program may exit without reading all input; its status shows whether it failed.
        with contextlib.suppress(BrokenPipeError), stream:
            stream.write(data() if callable(data) else data)

    thread = threading.Thread(target=feed, daemon=True, name="feed")
    thread.start()
    return thread


def _wait(process: "subprocess.Popen[bytes]", timeout_s: float) -> int:
    """As ``Popen.wait``, which polls if it has a timeout, and so may return 50 ms late."""
    waiter = threading.Thread(target=process.wait, daemon=True, name="wait")
    waiter.start()
    waiter.join(timeout_s)
    if process.returncode is None:
        raise subprocess.TimeoutExpired(process.args, timeout_s)
    return process.returncode


def _end(process: "subprocess.Popen[bytes]") -> None:
    for sign, grace_s in ((signal.SIGTERM, 5.0), (signal.SIGKILL, 5.0)):
        if process.poll() is not None:
            return
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, sign)
        with contextlib.suppress(subprocess.TimeoutExpired):
            _wait(process, grace_s)


def _tail(output: str) -> list[str]:
    return _STATEMENT.sub("", output).splitlines()[-SHOWN_LINES:]
