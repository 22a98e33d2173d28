"""Separates a script's output from what the login shell prints before and after it.

The remote command prints a random mark on both streams when the script begins, and another one when
it has ended. So a script must wait for any background job whose output counts.
"""

import contextlib
import os
import secrets
import threading
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import IO

from onebaton.core.errors import OnebatonError
from onebaton.core.process import Completed, Pipe

CHUNK_BYTES = 1 << 20
#: How much of a login's own output is kept for messages.
GREETING_BYTES = 2000
#: How long the rest of a login's output may take after ssh has ended.
DRAIN_S = 5.0


@dataclass(slots=True)
class Frame:
    """The marks of one command.

    They start with a byte that ends no line, so a script's answer is never held back as the
    possible start of a mark.
    """

    token: str = field(default_factory=partial(secrets.token_hex, 8))
    #: Whether :meth:`cut_stream` has seen the script begin, and what it has read before.
    has_begun: bool = False
    greeting: bytes = b""

    @property
    def begin(self) -> str:
        return f"\x01begin-{self.token}"

    @property
    def end(self) -> str:
        return f"\x01end-{self.token}"

    @property
    def print_begin(self) -> str:
        return f'printf "\\001%s" begin-{self.token}'

    @property
    def print_end(self) -> str:
        return f'printf "\\001%s" end-{self.token}'

    def cut(self, output: str) -> str:
        """What is between the marks. Without the first one, ssh's own words are kept."""
        return output.rpartition(self.begin)[2].partition(self.end)[0]

    def cut_stream(self, chunks: Iterable[bytes]) -> Iterator[bytes]:
        """Yield what is between the marks, as soon as it arrives; all chunks are consumed."""
        begin, end = self.begin.encode(), self.end.encode()
        held, has_ended = b"", False
        for chunk in chunks:
            if has_ended:
                continue
            held += chunk
            if not self.has_begun:
                before, found, held = held.partition(begin)
                self.has_begun, self.greeting = bool(found), before[-GREETING_BYTES:]
                if not found:
                    held = self.greeting
                    continue
            own, found, _ = held.partition(end)
            has_ended, last = bool(found), own.rfind(end[:1], -len(end))
            may_be_end = not has_ended and last >= 0 and end.startswith(own[last:])
            own, held = (own[:last], own[last:]) if may_be_end else (own, b"")
            yield own
        if self.has_begun:
            yield held


class ScriptPipe(Pipe):
    """The pipe of ssh, whose ``stdout`` has only the script's output.

    A thread copies it into another pipe, so the start of a script does not wait for the machine.

    :param explain: the error for a login that has succeeded without running the script.
    """

    def __init__(
        self, ssh: Pipe, frame: Frame, explain: Callable[[Completed], OnebatonError]
    ) -> None:
        super().__init__(ssh.argv, ssh.process, ssh.errors, ssh.reader, ssh.locate)
        self._frame, self._explain = frame, explain
        reading, writing = os.pipe()
        self._output = os.fdopen(reading, "rb")
        self._copier = threading.Thread(
            target=_copy, args=(ssh.stdout, frame, writing), daemon=True, name="script output"
        )
        self._copier.start()

    @property
    def stdout(self) -> IO[bytes]:
        return self._output

    def finish(self, *, timeout_s: float, what: str) -> None:
        super().finish(timeout_s=timeout_s, what=what)
        if not self._frame.has_begun:
            self._copier.join(DRAIN_S)
        if not self._frame.has_begun:
            stdout = self._frame.greeting.decode(errors="replace")
            stderr = self._frame.cut("".join(self.errors))
            raise self._explain(Completed(self.argv, 0, stdout, stderr))


def _copy(source: IO[bytes], frame: Frame, writing: int) -> None:
    # If the reader is gone, closing the source tells ssh.
    with contextlib.suppress(BrokenPipeError), source, os.fdopen(writing, "wb") as target:
        for part in frame.cut_stream(iter(partial(os.read, source.fileno(), CHUNK_BYTES), b"")):
            target.write(part)
            target.flush()
