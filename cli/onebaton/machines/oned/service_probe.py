"""Calls OneGate, OneFlow and the other services at the virtual IP, to measure their pauses.

Each service has one client, which waits for its connection as real ones do. A service is measured
from its first answer on: one that listens only on loopback, or behind a firewall, has no pause.
"""

import threading
from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from onebaton.core.ports import Clock
from onebaton.core.views import GapRow
from onebaton.machines.oned.gaps import Ledger, gap_of
from onebaton.machines.oned.services import name_service

#: A service's name in the facts, and its port.
Service = tuple[str, int]

PERIOD_S = 0.25
#: While no downtime is expected, one of this many requests is sent to a service that answers.
IDLE_FACTOR = 8
#: A service that has never answered is tried again after this time.
ABSENT_S = 10.0
#: Shorter gaps are not listed.
LISTED_S = 1.0


@dataclass(slots=True)
class _Client:
    ledger: Ledger | None = None
    is_ended: bool = False


@dataclass
class ServiceProbe:
    """Probes the services of :meth:`follow` until :meth:`stop`."""

    is_served: Callable[[str, int], bool]
    clock: Clock
    expects_downtime: Callable[[], bool]
    _clients: dict[Service, _Client] = field(default_factory=dict, init=False)
    _lock: threading.Lock = field(default_factory=threading.Lock, init=False)

    def follow(self, services: Collection[Service]) -> None:
        """Probe exactly these. One that the next leader lacks was removed, and has not paused."""
        with self._lock:
            for service in self._clients.keys() - services:
                self._clients.pop(service).is_ended = True
            for service in {*services} - self._clients.keys():
                client = self._clients[service] = _Client()
                name = f"probe {service[0]}"
                arguments = (service, client)
                threading.Thread(target=self._work, args=arguments, name=name, daemon=True).start()

    def stop(self) -> tuple[GapRow, ...]:
        """The longest pause of each service; one that is ongoing ends now."""
        now = self.clock.monotonic()
        epoch, rows = self.clock.now() - now, []
        with self._lock:
            for (name, _), client in sorted(self._clients.items()):
                client.is_ended = True
                if client.ledger is not None:
                    client.ledger.close(now)
                    rows.append(gap_of(name_service(name), "read", [client.ledger], now, epoch))
        return tuple(rows)

    def _work(self, service: Service, client: _Client) -> None:
        while not client.is_ended and not self.is_served(*service):
            self.clock.sleep(ABSENT_S)
        if client.is_ended:
            return
        ledger = client.ledger = Ledger(self.clock.monotonic(), worth_s=LISTED_S)
        while not client.is_ended:
            self.clock.sleep(PERIOD_S)
            one_of = 1 if self.expects_downtime() else IDLE_FACTOR
            with self._lock:
                if not ledger.take_turn(self.clock.monotonic(), one_of):
                    continue
            is_good = self.is_served(*service)
            with self._lock:
                ledger.take(self.clock.monotonic(), is_good=is_good)
