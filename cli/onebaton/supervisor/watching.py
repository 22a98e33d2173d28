"""Threads that ask again and again, so that one who does not answer delays no decision."""

import socket
import threading
import time
from collections.abc import Callable
from urllib.parse import urlsplit

from onebaton.supervisor import api
from onebaton.supervisor.database import Database, DatabaseError
from onebaton.supervisor.model import FRESH_S, Log, Presence
from onebaton.supervisor.settings import Settings
from onebaton.supervisor.zone_observer import ServerReading

INTERVAL_S = 0.5


class Loop:
    def __init__(
        self,
        ask: Callable[[], None],
        end: Callable[[], None] = lambda: None,
        interval_s: float = INTERVAL_S,
    ) -> None:
        def run() -> None:
            while not self._stopped.is_set():
                ask()
                self._stopped.wait(interval_s)
            end()

        self._stopped = threading.Event()
        self._thread = threading.Thread(target=run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        self._stopped.set()

    def require_alive(self) -> None:
        if not self._thread.is_alive():
            raise RuntimeError("a watcher has ended")  # its silence would be taken for a fault


class ServerWatcher:
    """Pings a server all the time, and asks for its status while ``wants_status`` is set.

    ``oned`` logs each call for its status. It also remembers only one session for each user, so a
    login as oneadmin makes that user's next call through OneGate or OneFlow start the login driver.
    """

    def __init__(self, address: str, port: int) -> None:
        self._place, self.wants_status = (address, port), False
        self._presence, self._reading = Presence.UNKNOWN, ServerReading()
        self._loops = Loop(self._ping), Loop(self._ask_status)

    def read(self) -> ServerReading:
        for loop in self._loops:
            loop.require_alive()
        return self._reading._replace(presence=self._presence)

    def stop(self) -> None:
        for loop in self._loops:
            loop.stop()

    def _ping(self) -> None:
        self._presence = api.ping(*self._place)

    def _ask_status(self) -> None:
        if not self.wants_status:
            return
        now = time.monotonic()
        self._reading = self._reading._replace(waiting_since=now)
        try:
            self._reading = ServerReading(status=api.read_status(*self._place), asked_at=now)
        except api.ERRORS as error:
            self._reading = ServerReading(
                is_denied=isinstance(error, api.DeniedError), asked_at=now
            )


class DatabaseWatcher:
    """Reads Raft's state and the zone's servers.

    :ivar servers: the port of each other server by its address; it outlasts a failure of MariaDB.
    :ivar has_foreign_peers: the zone lists servers that cannot be called by HTTP and IPv4.
    """

    def __init__(self, settings: Settings) -> None:
        self.servers: dict[str, int] = {}
        self.has_foreign_peers = False
        self._state: tuple[float, Log | None, bool] = time.monotonic(), None, False
        self._endpoints: dict[int, str] = {}
        self._settings, self._database = settings, Database(settings.database)
        self._loop = Loop(self._ask, self._database.close)

    def read(self, now: float) -> tuple[Log | None, bool]:
        """The log, and whether MariaDB is down."""
        self._loop.require_alive()
        asked_at, log, is_down = self._state
        return (log, is_down) if now - asked_at < FRESH_S else (None, True)

    def stop(self) -> None:
        self._loop.stop()

    def _ask(self) -> None:
        now = time.monotonic()
        try:
            log, endpoints = self._database.read_state(self._settings.zone_id)
        except DatabaseError as error:
            self._state = now, None, error.is_down
            return
        if endpoints != self._endpoints or self.has_foreign_peers:
            located, self._endpoints = self._locate_others(endpoints), endpoints
            self.servers, self.has_foreign_peers = located or {}, located is None
        self._state = now, log, False

    def _locate_others(self, endpoints: dict[int, str]) -> dict[str, int] | None:
        """Locate the other servers; none unless this one is listed, and all have own addresses."""
        own = self._settings.server_id
        urls = [urlsplit(endpoint) for number, endpoint in endpoints.items() if number != own]
        if own not in endpoints:
            return {}
        if any(url.scheme != "http" for url in urls):
            return None
        try:
            ports = {socket.gethostbyname(url.hostname or ""): url.port or 80 for url in urls}
        except (OSError, ValueError):
            return None
        # A held server's list has servers at the loopback, which do not exist.
        others = {one for one in ports if not one.startswith("127.")} - {self._settings.address}
        return dict(sorted(ports.items())) if len(others) == len(urls) else {}
