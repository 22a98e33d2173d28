"""Threads that ask again and again, so that one who does not answer delays no decision."""

import socket
import threading
import time
from abc import ABC, abstractmethod
from urllib.parse import urlsplit

from onebaton.supervisor import api
from onebaton.supervisor.database import Database, DownError, UnreadableError
from onebaton.supervisor.model import FRESH_S, Log, Role, Status
from onebaton.supervisor.settings import Settings

INTERVAL_S = 0.5


class Watcher(ABC):
    """``answered_at`` is on the monotonic clock; before the first answer, it is the start."""

    def __init__(self) -> None:
        self.answered_at = time.monotonic()
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stopped.set()

    def is_fresh(self, now: float) -> bool:
        if not self._thread.is_alive():
            raise RuntimeError("a watcher has ended")  # its silence would be taken for a fault
        return now - self.answered_at < FRESH_S

    def _run(self) -> None:
        while not self._stopped.is_set():
            if self._ask():
                self.answered_at = time.monotonic()
            self._stopped.wait(INTERVAL_S)

    @abstractmethod
    def _ask(self) -> bool:
        """Returns whether there was an answer."""


class ServerWatcher(Watcher):
    """A known leader is only pinged.

    ``oned`` remembers one session for each user. A login as oneadmin twice a second would make each
    of that user's calls through OneGate, OneFlow or FireEdge start the login driver.

    :ivar known_term: in this term, this node's server follows a leader or is one.
    """

    def __init__(self, address: str, port: int) -> None:
        self.address, self.port = address, port
        self.known_term: int | None = None
        self.status: Status | None = None
        self.is_refusing = self.is_denying = False
        self._is_steady = False
        super().__init__()

    def _ask(self) -> bool:
        status = self.status
        is_known = status is not None and (status.role, status.term) == (
            Role.LEADER,
            self.known_term,
        )
        try:
            if is_known and self._is_steady and time.monotonic() - self.answered_at < FRESH_S:
                api.ping(self.address, self.port)
            else:
                self.status = api.read_status(self.address, self.port)
        except (ConnectionRefusedError, api.DeniedError) as error:
            self.is_denying = isinstance(error, api.DeniedError)
            self.status, self.is_refusing, self._is_steady = None, not self.is_denying, False
            return True
        except api.ERRORS:
            self._is_steady = False
            return False
        self.is_refusing, self.is_denying, self._is_steady = False, False, True
        return True


class DatabaseWatcher(Watcher):
    """``servers`` has the address and port of the others; it outlasts a failure of MariaDB."""

    def __init__(self, settings: Settings) -> None:
        self.log: Log | None = None
        self.servers: frozenset[tuple[str, int]] = frozenset()
        self._endpoints: dict[int, str] = {}
        self._settings, self._database = settings, Database(settings.database)
        super().__init__()

    def _run(self) -> None:
        super()._run()
        self._database.close()

    def _ask(self) -> bool:
        try:
            self.log, endpoints = self._database.read_state(self._settings.zone_id)
        except DownError:
            self.log = None
            return False
        except UnreadableError:
            self.log = None
            return True
        if endpoints != self._endpoints or not self.servers:
            self.servers, self._endpoints = self._locate_others(endpoints), endpoints
        return True

    def _locate_others(self, endpoints: dict[int, str]) -> frozenset[tuple[str, int]]:
        """Locate the other servers; none unless this one is listed, and all can be called."""
        own = self._settings.server_id
        urls = [urlsplit(endpoint) for number, endpoint in endpoints.items() if number != own]
        if own not in endpoints or any(url.scheme != "http" for url in urls):
            return frozenset()
        try:
            places = {(socket.gethostbyname(url.hostname or ""), url.port or 80) for url in urls}
        except (OSError, ValueError):
            return frozenset()
        # A held server's list has servers at the loopback, which do not exist.
        addresses = {address for address, _ in places if not address.startswith("127.")}
        addresses.discard(self._settings.address)
        return frozenset(places) if len(addresses) == len(urls) else frozenset()
