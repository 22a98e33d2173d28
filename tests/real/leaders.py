"""Records which server leads in which Raft term, by polling all front-ends."""

import contextlib
import http.client
import threading
import time
from dataclasses import dataclass

from tests.real.estate import LEADING, Estate

INTERVAL_S = 0.25


@dataclass
class Leadership:
    """One server's time as the leader of one term: the result of one election.

    :param first_seen: it led at this moment or before; monotonic seconds.
    :param last_seen: it led at this moment or after.
    """

    address: str
    term: int
    first_seen: float
    last_seen: float


class LeaderWatch:
    """Polls while its ``with`` block runs."""

    def __init__(self, estate: Estate) -> None:
        self._estate = estate
        self._stop = threading.Event()
        self._seen: dict[tuple[str, int], Leadership] = {}
        self._threads = [
            threading.Thread(target=self._poll, args=(address,), daemon=True)
            for address in estate.front_ends()
        ]

    def __enter__(self) -> "LeaderWatch":
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join(10)

    def leaderships(self) -> list[Leadership]:
        """All that were seen, the earliest first."""
        return sorted(self._seen.copy().values(), key=lambda one: one.first_seen)

    def _poll(self, address: str) -> None:
        while not self._stop.wait(INTERVAL_S):
            asked = time.monotonic()
            # A server that is killed may break off its answer.
            with contextlib.suppress(http.client.HTTPException):
                status = self._estate.raft(address)
                if status and status["STATE"] in LEADING:
                    new = Leadership(address, status["TERM"], time.monotonic(), asked)
                    self._seen.setdefault((address, new.term), new).last_seen = asked
