"""Clients that notice a skipped log record: each write changes another row, in one record."""

import contextlib
import itertools
import threading
import time
import xmlrpc.client
from collections.abc import Iterator
from http.client import HTTPException
from xml.parsers.expat import ExpatError

from tests.e2e.lab import Lab

PERIOD_S = 0.4
#: A client has to give up on a leader that is cut off, and write to the next one.
TIMEOUT_S = 5.0
#: Only a client that waits sees what a deposed leader answers.
PATIENT_S = 60.0
CLIENTS = (TIMEOUT_S, PATIENT_S, TIMEOUT_S, PATIENT_S, TIMEOUT_S)
FAILURES = (AssertionError, OSError, HTTPException, ExpatError, xmlrpc.client.Error)


class Renames:
    """Renames security groups through the virtual IP, by default twelve a second.

    :ivar acknowledged: the name of each row, if the zone has acknowledged its last write.
    :ivar times: of the acknowledgements in the latest block of ``writing``.
    """

    def __init__(self, lab: Lab, rows: int, period_s: float = PERIOD_S) -> None:
        self._lab, self._period_s = lab, period_s
        first = f"{time.time():.0f}"
        create = (lab.vip, "one.secgroup.allocate")
        self._rows = [lab.call(*create, f'NAME="{first}-{number}"') for number in range(rows)]
        self._names = (f"{first}-renamed-{number}" for number in itertools.count())
        self._turn = itertools.cycle(self._rows)
        self._guard = threading.Lock()
        self.acknowledged: dict[int, str] = {}
        self.times: list[float] = []

    @contextlib.contextmanager
    def writing(self) -> Iterator[None]:
        """No row is written twice in one block. Check the servers before the next one."""
        stop, rows = threading.Event(), itertools.islice(self._turn, len(self._rows))
        self.times = [time.monotonic()]
        clients = {
            threading.Thread(
                target=self._write, args=(rows, stop, timeout_s), daemon=True
            ): timeout_s
            for timeout_s in CLIENTS
        }
        for client in clients:
            client.start()
            time.sleep(self._period_s / len(CLIENTS))
        try:
            yield
            assert all(client.is_alive() for client in clients), "the clients ran out of rows"
        finally:
            stop.set()
            # A patient client may wait for a machine that is gone. A late answer still counts.
            for client, timeout_s in clients.items():
                client.join(None if timeout_s == TIMEOUT_S else 1.0)

    def _write(self, rows: Iterator[int], stop: threading.Event, timeout_s: float) -> None:
        while not stop.wait(self._period_s):
            with self._guard:
                row, name = next(rows, None), next(self._names)
            if row is None:
                return
            self._rename(self._lab.vip, row, name, timeout_s)

    def write_to(self, address: str) -> None:
        """One more write, of a client that does not use the virtual IP."""
        with self._guard:
            row, name = next(self._turn), next(self._names)
        self._rename(self._lab.endpoint(address), row, name)

    def _rename(self, endpoint: str, row: int, name: str, timeout_s: float = TIMEOUT_S) -> None:
        self.acknowledged.pop(row, None)
        with contextlib.suppress(*FAILURES):
            self._lab.call(endpoint, "one.secgroup.rename", row, name, timeout_s=timeout_s)
            self.acknowledged[row] = name
            self.times.append(time.monotonic())

    def find_lost(self, address: str) -> dict[int, str]:
        """The acknowledged writes that a server's database does not have."""
        query = "mariadb -N opennebula -e 'SELECT oid, name FROM secgroup_pool'"
        stored = dict(line.split("\t") for line in self._lab.sh(address, query).splitlines())
        return {
            row: name for row, name in self.acknowledged.copy().items() if stored[str(row)] != name
        }
