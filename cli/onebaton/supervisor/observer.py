"""Puts one observation together. While all is well, that seldom starts a program."""

import contextlib
import os
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from onebaton.supervisor import api, programs
from onebaton.supervisor.database import DownError, UnreadableError
from onebaton.supervisor.firewall import Rules
from onebaton.supervisor.machine import Machine
from onebaton.supervisor.model import Comparison, Mode, Observation, Peer, Process
from onebaton.supervisor.rules import find_conflict
from onebaton.supervisor.settings import HIDING_SCRIPT, MAY_HAVE_LED, YIELDED
from onebaton.supervisor.units import read_mode, read_units
from onebaton.supervisor.watching import DatabaseWatcher, ServerWatcher

#: The vendor's election timeout. A shorter one does not make the supervisor less patient.
SHORTEST_ELECTION_S = 5.0
#: systemd is asked this seldom, except for some time after a change.
UNITS_S, UNSETTLED_S = 5.0, 30.0
#: Exists while a planned step keeps the services ready (``node/leader_services/standby.sh``).
_SUCCESSOR = Path("/run/onebaton-services")
_LOCAL_ADDRESS = re.compile(r"-- (\S+)\n(?: +/.*\n)*? +/32 host LOCAL")


class Observer:
    def __init__(self, machine: Machine, now: float) -> None:
        self._machine, self._settings = machine, machine.settings
        self._database: DatabaseWatcher | None = None
        self._servers: dict[tuple[str, int], ServerWatcher] = {}
        self._units, self._units_at = read_units(), now
        self._packets: dict[str, int] = {}
        self._previous: Observation | None = None
        #: When each of these last happened: "change", "applied", "leader", and a server's packet.
        self._times: dict[str, float] = {}
        self._awake_since = now

    def wake(self, now: float) -> None:
        """Call this after the supervisor has stood still: that time is nobody else's silence."""
        self._awake_since = now

    def close(self) -> None:
        self._watch(frozenset())
        if self._database is not None:
            self._database.stop()
            self._database = None

    def observe(self, now: float) -> Observation:
        mode, previous = read_mode(), self._previous
        seen = self._observe_machine(mode, now)
        if mode is Mode.MEMBER:
            seen = self._observe_zone(seen, now)
        else:
            self.close()
            isolated = sorted(self._machine.firewall.rules.isolated)
            seen = replace(seen, peers=tuple(Peer(one, is_isolated=True) for one in isolated))
        if previous is None or _summarise(seen) != _summarise(previous):
            self._times["change"] = now
        self._previous = seen
        return seen

    def _since(self, event: str, now: float, *others: float) -> float:
        return now - max(self._times.get(event, 0.0), self._awake_since, *others)

    def _observe_machine(self, mode: Mode, now: float) -> Observation:
        settings, process = self._settings, self._units.read_process()
        has_changed = self._previous is not None and process is not self._previous.process
        is_unsettled = mode is not Mode.HANDS_OFF and self._since("change", now) < UNSETTLED_S
        if has_changed or is_unsettled or now - self._units_at >= UNITS_S:
            self._units, self._units_at = read_units(), now
            process = self._units.read_process()
        local = _LOCAL_ADDRESS.findall(Path("/proc/net/fib_trie").read_text())
        held = [vip.partition("/")[0] in local for vip in settings.vips]
        if any(held) and not MAY_HAVE_LED.exists():
            MAY_HAVE_LED.touch()
        # A planned step has compared the data of the server that it chose.
        if (is_successor := _SUCCESSOR.exists()) and self._has_skipped():
            YIELDED.touch()
        return Observation(
            mode,
            settings.address,
            settings.server_id,
            max(SHORTEST_ELECTION_S, settings.election_timeout_ms / 1000),
            process,
            free_mib=_read_free_mib(),
            has_any_address=any(held),
            has_all_addresses=all(held),
            missing_services=self._units.missing_services,
            running_services=self._units.running_services,
            is_successor=is_successor,
            has_yielded=YIELDED.exists(),
            may_have_led=MAY_HAVE_LED.exists() and HIDING_SCRIPT.exists(),
            is_hiding=self._machine.is_hiding,
            refused=self._machine.firewall.rules.refused,
            is_closed=self._machine.firewall.rules.is_closed,
        )

    def _has_skipped(self) -> bool:
        log = self._previous.log if self._previous is not None else None
        return log is not None and log.has_skipped

    def _observe_zone(self, seen: Observation, now: float) -> Observation:
        if self._database is None:
            self._database, self._awake_since = DatabaseWatcher(self._settings), now
        database, own_place = self._database, ("127.0.0.1", self._settings.port)
        log = database.log if database.is_fresh(now) else None
        others = database.servers  # its thread may replace them at any time
        self._watch(others | {own_place})
        own, is_running = self._servers[own_place], seen.process is Process.RUNNING
        for server in self._servers.values():
            server.known_term = log.term if log is not None and is_running else None
        status = own.status if own.is_fresh(now) else None
        if status is not None and log is not None and status.term < log.term:
            status = None  # it is from before the last election
        before = self._previous.log if self._previous is not None else None
        if log is None or before is None or log.last_applied != before.last_applied:
            self._times["applied"] = now
        silent_s = self._since("", now, database.answered_at)
        seen = replace(
            seen,
            status=status,
            is_listening=not (own.is_fresh(now) and own.is_refusing),
            log=log,
            peers=tuple(self._observe_peers(sorted(others), now)),
            database_down_s=0.0 if database.is_fresh(now) else silent_s,
            idle_s=self._since("applied", now),
        )
        if status is None or seen.find_leader() is not None:
            self._times["leader"] = now
        return replace(
            seen, leaderless_s=self._since("leader", now), comparison=self._compare_tail(seen)
        )

    def _watch(self, places: frozenset[tuple[str, int]]) -> None:
        for place in self._servers.keys() - places:
            self._servers.pop(place).stop()
        for place in places - self._servers.keys():
            self._servers[place] = ServerWatcher(*place)

    def _observe_peers(self, places: list[tuple[str, int]], now: float) -> Iterator[Peer]:
        servers = [self._servers[place] for place in places]
        self._note_packets(servers, now)
        previous = self._previous.peers if self._previous is not None else ()
        were_absent = {peer.address for peer in previous if peer.is_silent and peer.is_isolated}
        for server in servers:
            address, is_fresh = server.address, server.is_fresh(now)
            yield Peer(
                address,
                status=server.status if is_fresh else None,
                is_refusing=is_fresh and server.is_refusing,
                absent_s=self._since(address, now, server.answered_at),
                is_isolated=address in self._machine.firewall.rules.isolated,
                is_denying=is_fresh and server.is_denying,
                has_returned=is_fresh and address in were_absent,
            )

    def _note_packets(self, servers: list[ServerWatcher], now: float) -> None:
        """A server whose API is only busy still sends. Without counters, none counts as absent."""
        firewall, addresses = self._machine.firewall, frozenset(one.address for one in servers)
        ports = (self._settings.port, self._settings.grpc_port)
        rules = firewall.rules
        isolated, refused = rules.isolated & addresses, rules.refused & addresses
        wanted = Rules(ports, addresses, isolated, refused, rules.is_closed)
        is_quiet = all(now - server.answered_at < 1.0 for server in servers)
        try:
            if rules != wanted:
                firewall.write(wanted)
            counted = {} if is_quiet else firewall.count_packets()
        except programs.ERRORS:
            # A reload of the node's own firewall removes all tables.
            firewall.rules, counted = Rules(), {}
            self._times |= dict.fromkeys(addresses, now)
        for address, count in counted.items():
            if count not in (0, self._packets.get(address, count)):
                self._times[address] = now
        self._packets = counted

    def _compare_tail(self, seen: Observation) -> Comparison | None:
        log, leader = seen.log, seen.find_leader(without=seen.address)
        is_starting = seen.process in (Process.AT_GATE, Process.RUNNING) and not seen.is_listening
        if not is_starting or leader is None or log is None or log.tail_term is None:
            return None
        address, status = leader
        if log.tail_term >= status.term:
            return None
        (port,) = (port for one, port in self._servers if one == address)
        with contextlib.suppress(*api.ERRORS, DownError, UnreadableError):
            tail = self._machine.database.read_tail(log.last_applied)
            leaders = api.read_terms(address, port, log.last_applied + 1, len(tail))
            return Comparison(find_conflict(tail, leaders, status.term))
        return None


def _summarise(seen: Observation) -> tuple[object, ...]:
    """What changes before a service has to be started or stopped."""
    services = seen.missing_services, seen.running_services
    return seen.mode, seen.process, seen.role, seen.is_listening, seen.has_any_address, services


def _read_free_mib() -> int | None:
    try:
        found = os.statvfs("/var/lib/mysql")
    except OSError:
        return None
    return found.f_bavail * found.f_frsize >> 20
