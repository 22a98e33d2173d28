"""A server's MariaDB: what ``oned`` stores, and the ways in which statements wait or fail."""

import random
from collections import Counter
from dataclasses import dataclass

from tests.raft.clock import Signal, Thread

#: The duration of a write, and that on a slow disk.
WRITE_S, SLOW_S = 0.002, 0.4


@dataclass(slots=True)
class Record:
    term: int
    write: int
    is_applied: bool = False


class Database:
    """Each write changes a row of its own, so ``rows`` has the writes that were applied.

    :param holds_socket: systemd keeps the socket open during a crash, as in the image. ``oned``
        then waits, and repeats its statement.
    :ivar faults: how many of "down", "frozen", "locked" and "slow" are in force.
    """

    def __init__(
        self, term: int, voted_for: int, dice: random.Random, *, holds_socket: bool
    ) -> None:
        self._dice = dice
        self.term, self.voted_for, self.holds_socket = term, voted_for, holds_socket
        self.log = [Record(term, 0, is_applied=True)]
        self.rows: set[int] = set()
        self.faults: Counter[str] = Counter(down=0, frozen=0, locked=0, slow=0)
        self.is_zone_locked = False
        self._zone_readers: list[Signal] = []
        self._waiting: list[Signal] = []

    @property
    def last_applied(self) -> int:
        index = len(self.log) - 1
        while not self.log[index].is_applied:
            index -= 1
        return index

    def await_zone(self) -> Thread:
        while self.is_zone_locked:
            self._zone_readers.append(unlocked := Signal())
            yield unlocked

    def unlock_zone(self) -> None:
        readers, self._zone_readers, self.is_zone_locked = self._zone_readers, [], False
        for signal in readers:
            signal.set()

    def change(self, fault: str, by: int) -> None:
        self.faults[fault] += by
        if self.faults["down"]:
            self.unlock_zone()
        waiting, self._waiting = self._waiting, []
        for signal in waiting:
            signal.set()

    def run(self, *, is_write: bool) -> Thread:
        """Wait as a statement does. Returns whether it succeeds."""
        faults = self.faults
        if is_write:
            yield SLOW_S if faults["slow"] else WRITE_S
        while faults["down"] or faults["frozen"] or (is_write and faults["locked"]):
            if faults["down"] and not self.holds_socket:
                return False
            self._waiting.append(changed := Signal())
            yield changed
            yield self._dice.random() * 0.01  # waiting statements continue in no order
        return True
