"""SIGINT, SIGTERM and SIGHUP ask a command to stop. Only a second ^C stops it within a step.

Outside of steps, the request raises KeyboardInterrupt, so that every ``finally`` runs. One request
often arrives as several signals: from a process group and a script that passes it on, or from a CI
runner that follows SIGINT with SIGTERM. So those that follow are ignored.
"""

import contextlib
import signal
import threading
import time
from collections.abc import Callable, Iterator
from types import FrameType

#: A SIGINT that follows the first signal within this time is a copy of it.
COPY_S = 0.2

Warn = Callable[[str], None]


class _Requests:
    """Those of this process.

    :ivar last_at: when the request arrived that is being carried out.
    :ivar waiting: the open blocks of :func:`stop_on_signals`, the innermost last.
    """

    def __init__(self) -> None:
        self.was_asked = False
        self.last_at: float | None = None
        self.waiting: list[tuple[threading.Event, Warn]] = []

    def handle(self, number: int, _frame: FrameType | None) -> None:
        if self.last_at is not None:
            if number == signal.SIGINT and time.monotonic() - self.last_at > COPY_S:
                raise KeyboardInterrupt
            return
        self.was_asked, self.last_at = True, time.monotonic()
        if not self.waiting:
            raise KeyboardInterrupt
        for stop, _ in self.waiting:
            stop.set()
        # In a thread of its own: the signal may have interrupted this thread while it held the
        # reporter's lock, and waiting for that lock here would be a deadlock.
        text = "stopping after this step (^C again stops at once)"
        threading.Thread(target=self.waiting[-1][1], args=(text,), daemon=True).start()


_requests = _Requests()


@contextlib.contextmanager
def handling_signals() -> Iterator[None]:
    """Take the signals as requests during one command. An ignored one stays so, as under nohup."""
    _requests.was_asked, _requests.last_at = False, None
    before = {
        number: signal.signal(number, _requests.handle)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
        if signal.getsignal(number) is not signal.SIG_IGN
    }
    try:
        yield
    finally:
        _requests.was_asked = False
        for number, handler in before.items():
            signal.signal(number, handler)


@contextlib.contextmanager
def stop_on_signals(warn: Warn, *, inherits: bool = False) -> Iterator[threading.Event]:
    """Yield an event that a request to stop sets. The block is not interrupted.

    :param inherits: an earlier request also applies to a block inside another one. Do not set it
        for a part of a step.
    """
    stop = threading.Event()
    if _requests.was_asked and (inherits or not _requests.waiting):
        stop.set()
    _requests.waiting.append((stop, warn))
    try:
        yield stop
    finally:
        _requests.waiting.remove((stop, warn))
    if not _requests.waiting:
        # The request came too late for these steps, so the next signal interrupts what follows.
        _requests.last_at = None


@contextlib.contextmanager
def as_one_step(warn: Warn) -> Iterator[None]:
    """Complete the block despite a request to stop, and then raise KeyboardInterrupt."""
    with stop_on_signals(warn) as stop:
        yield
        if stop.is_set() and len(_requests.waiting) == 1:
            raise KeyboardInterrupt
