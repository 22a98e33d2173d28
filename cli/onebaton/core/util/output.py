"""Standard output and standard error that no reader can use to end or hold up a step.

What nobody reads any more is dropped: after ``| head``, a ``tee`` that was cancelled, or a closed
terminal. The command's exit status stays its own.
"""

import contextlib
import errno
import io
import os
import queue
import sys
import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

#: How long progress waits for its reader. Then it is kept in memory until the reader continues.
PATIENCE_S = 0.1

_has_no_reader = threading.Event()


class _Results(io.FileIO):
    """A full disk is still an error, because the result is incomplete."""

    def write(self, data: "ReadableBuffer", /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            if error.errno not in (errno.EPIPE, errno.EIO):
                raise
            _has_no_reader.set()
            return memoryview(data).nbytes


class _Progress(io.FileIO):
    """Written by a thread, because a pager or a stalled log collector blocks the writer."""

    def __init__(self, descriptor: int) -> None:
        super().__init__(descriptor, "w", closefd=False)
        self.backlog: queue.Queue[tuple[bytes, threading.Event]] = queue.Queue()
        threading.Thread(target=self._pass_on, daemon=True, name="progress").start()

    def write(self, data: "ReadableBuffer", /) -> int:
        is_stalled, content, written = self.backlog.unfinished_tasks, bytes(data), threading.Event()
        self.backlog.put((content, written))
        if not is_stalled:
            written.wait(PATIENCE_S)
        return len(content)

    def _pass_on(self) -> None:
        while True:
            content, written = self.backlog.get()
            with contextlib.suppress(OSError):
                while content:
                    content = content[os.write(self.fileno(), content) :]
            self.backlog.task_done()
            written.set()


def has_no_reader() -> bool:
    """Whether standard output is dropped, so that an endless result can end."""
    return _has_no_reader.is_set()


@contextlib.contextmanager
def independent_of_readers() -> Iterator[None]:
    """Replace both streams. The end of the block waits until a slow reader has all progress."""
    progress = _Progress(sys.stderr.fileno())
    sys.stdout = _as_text(_Results(sys.stdout.fileno(), "w", closefd=False), sys.stdout)
    sys.stderr = _as_text(progress, sys.stderr)
    try:
        yield
    finally:
        sys.stderr.flush()
        with contextlib.suppress(KeyboardInterrupt):
            progress.backlog.join()


def _as_text(raw: io.FileIO, former: TextIO) -> TextIO:
    # A locale such as de_DE.ISO-8859-1 has no arrows.
    return io.TextIOWrapper(
        io.BufferedWriter(raw), former.encoding, "backslashreplace", line_buffering=True
    )
