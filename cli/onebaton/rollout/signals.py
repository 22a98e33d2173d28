"""The first ^C stops a run after the current step, the second one at once."""

import contextlib
import signal
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from types import FrameType

from onebaton.ports import Reporter


@contextlib.contextmanager
def stop_on_signals(reporter: Reporter) -> Iterator[threading.Event]:
    """Yield an event that the first SIGINT or SIGTERM sets; a second raises KeyboardInterrupt."""
    request = threading.Event()

    def handle(_number: int, _frame: FrameType | None) -> None:
        if request.is_set():
            raise KeyboardInterrupt
        request.set()
        # In a thread of its own: the signal may have interrupted this thread while it held the
        # reporter's lock, and waiting for that lock here would be a deadlock.
        text = "stopping after this step (^C again stops at once)"
        threading.Thread(target=reporter.warn, args=(text,), daemon=True).start()

    if threading.current_thread() is not threading.main_thread():
        yield request
        return
    before = {sign: signal.signal(sign, handle) for sign in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield request
    finally:
        for sign, handler in before.items():
            signal.signal(sign, handler)


@dataclass(frozen=True, slots=True)
class StopRequests:
    """Those of one command. One that nested steps receive reaches the steps around them too."""

    reporter: Reporter
    _all: list[threading.Event] = field(default_factory=list)

    @contextlib.contextmanager
    def watch(self, *, inherits: bool) -> Iterator[threading.Event]:
        with stop_on_signals(self.reporter) as stop:
            if inherits and any(other.is_set() for other in self._all):
                stop.set()
            self._all.append(stop)
            yield stop
        for other in self._all if stop.is_set() else ():
            other.set()
