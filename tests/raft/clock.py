"""Simulated time. A thread is a generator that yields seconds to sleep, or a signal to wait for."""

import heapq
import itertools
from collections import deque
from collections.abc import Callable, Generator

Thread = Generator["float | Signal", object, object]


class Clock:
    def __init__(self) -> None:
        self.now = 0.0
        self._due: list[tuple[float, int, Callable[..., object], tuple]] = []
        self._order = itertools.count()

    def after(self, seconds: float, function: Callable[..., object], *arguments: object) -> None:
        heapq.heappush(self._due, (self.now + seconds, next(self._order), function, arguments))

    def run(self, seconds: float) -> None:
        end, due = self.now + seconds, self._due
        while due and due[0][0] <= end:
            self.now, _, function, arguments = heapq.heappop(due)
            function(*arguments)
        self.now = end


class Signal:
    """Its first value wakes the thread that waits for it."""

    __slots__ = ("is_set", "value", "waiter")

    def __init__(self) -> None:
        self.is_set, self.value, self.waiter = False, None, None

    def set(self, value: object = None) -> None:
        if not self.is_set:
            self.is_set, self.value = True, value
            if self.waiter is not None:
                program, thread = self.waiter
                program.clock.after(0, program.step, thread, value)


class Program:
    """Threads that are frozen and killed together."""

    def __init__(self, clock: Clock) -> None:
        self.clock = clock
        self.is_alive, self.freezes = True, 0
        self._held: list[tuple[Thread, object]] = []

    def step(self, thread: Thread, value: object = None) -> None:
        """Start a thread, or run it until it waits again."""
        while self.is_alive:
            if self.freezes:
                self._held.append((thread, value))
                return
            try:
                awaited = thread.send(value)
            except StopIteration:
                return
            if not isinstance(awaited, Signal):
                self.clock.after(awaited, self.step, thread)
                return
            if not awaited.is_set:
                awaited.waiter = self, thread
                return
            value = awaited.value

    def freeze(self, seconds: float, order: Callable[[], float]) -> None:
        """Afterwards, each thread goes on after a delay that ``order`` chooses."""

        def thaw() -> None:
            self.freezes -= 1
            held, self._held = self._held, []
            for thread, value in held:
                self.clock.after(order(), self.step, thread, value)

        self.freezes += 1
        self.clock.after(seconds, thaw)


class Slots:
    """A mutex, or a pool of connections."""

    def __init__(self, count: int = 1) -> None:
        self._free, self.queue = count, deque[Signal]()

    @property
    def is_full(self) -> bool:
        return not self._free

    def take(self) -> Thread:
        if self._free:
            self._free -= 1
        else:
            self.queue.append(turn := Signal())
            yield turn

    def release(self) -> None:
        if self.queue:
            self.queue.popleft().set()
        else:
            self._free += 1
