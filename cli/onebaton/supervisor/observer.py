"""Reads the node, and puts one observation together. In a sound zone, it seldom runs a program."""

import os
import re
from pathlib import Path

from onebaton.supervisor.machine import Machine
from onebaton.supervisor.model import Mode, Node, Observation, Process
from onebaton.supervisor.oned_log import OnedLog
from onebaton.supervisor.raft_rules import is_unsettled
from onebaton.supervisor.settings import HIDING_SCRIPT, MAY_HAVE_LED, PROBLEM, YIELDED
from onebaton.supervisor.units import read_invocations, read_mode, read_units
from onebaton.supervisor.watching import DatabaseWatcher, ServerWatcher
from onebaton.supervisor.zone_observer import Readings, ZoneObserver

#: The vendor's election timeout. A shorter one does not make the supervisor less patient.
SHORTEST_ELECTION_S = 5.0
#: systemd is asked this seldom, except after a change, and then until the units have settled.
UNITS_S, CHANGING_S = 5.0, 30.0
#: Exists while a planned step keeps the services ready (``node/leader_services/standby.sh``).
_SUCCESSOR = Path("/run/onebaton-services")
_LOCAL_ADDRESS = re.compile(r"-- (\S+)\n(?: +/.*\n)*? +/32 host LOCAL")
_LOOPBACK = "127.0.0.1"


class Observer:
    def __init__(self, machine: Machine, now: float) -> None:
        self._machine, self._settings = machine, machine.settings
        self._database: DatabaseWatcher | None = None
        self._servers: dict[tuple[str, int], ServerWatcher] = {}
        self._zone, self._oned_log = ZoneObserver(), OnedLog()
        self._invocations = read_invocations()
        self._units, self._units_at, self._changed_at = read_units(), now, now
        self._previous: Observation | None = None

    def close(self) -> None:
        self._watch(set())
        if self._database is not None:
            self._database.stop()
            self._database, self._zone = None, ZoneObserver()

    def observe(self, now: float) -> Observation:
        node = self._read_node(read_mode(), now)
        if node.mode is Mode.MEMBER:
            seen = self._observe_zone(node, now)
        else:
            self.close()
            seen = Observation(node)
        self._previous = seen
        return seen

    def _read_process(self, mode: Mode, now: float) -> Process:
        """Ask systemd again first, if its last answer may be outdated."""
        units, previous, invocations = self._units, self._previous, read_invocations()
        process = units.read_process()
        has_changed = invocations != self._invocations or (
            previous is not None and (mode, process) != (previous.node.mode, previous.node.process)
        )
        if has_changed:
            self._invocations, self._changed_at = invocations, now
        is_recent = mode is not Mode.HANDS_OFF and now - self._changed_at < CHANGING_S
        if has_changed or (is_recent and not units.is_settled()) or now - self._units_at >= UNITS_S:
            self._units, self._units_at = read_units(), now
            return self._units.read_process()
        return process

    def _read_node(self, mode: Mode, now: float) -> Node:
        settings, firewall, previous = self._settings, self._machine.firewall, self._previous
        process = self._read_process(mode, now)
        local = _LOCAL_ADDRESS.findall(Path("/proc/net/fib_trie").read_text())
        held = [vip.partition("/")[0] in local for vip in settings.vips]
        if any(held) and not MAY_HAVE_LED.exists():
            MAY_HAVE_LED.touch()
        # A planned step has compared the data of the server that it chose.
        is_successor = _SUCCESSOR.exists()
        if (
            is_successor
            and previous is not None
            and previous.log is not None
            and previous.log.has_skipped
        ):
            YIELDED.touch()
        has_led = firewall.has_led
        return Node(
            mode,
            settings.address,
            settings.server_id,
            max(SHORTEST_ELECTION_S, settings.election_timeout_ms / 1000),
            settings.broadcast_timeout_ms / 1000,
            process,
            firewall.filter,
            firewall.error,
            is_loading=self._units.is_loading(),
            holds_election=self._machine.election_lock.check(),
            has_led=has_led,
            has_failed_update=self._oned_log.has_failed_update(has_led=has_led),
            free_mib=_read_free_mib(),
            has_any_address=any(held),
            has_all_addresses=all(held),
            missing_services=self._units.missing_services,
            running_services=self._units.running_services,
            is_successor=is_successor,
            has_yielded=YIELDED.exists(),
            may_have_led=MAY_HAVE_LED.exists() and HIDING_SCRIPT.exists(),
            is_hiding=self._machine.is_hiding,
            problem=PROBLEM.read_text() if PROBLEM.exists() else "",
        )

    def _observe_zone(self, node: Node, now: float) -> Observation:
        self._database = database = self._database or DatabaseWatcher(self._settings)
        # Its thread finds the servers before it publishes the log that they belong to.
        log, is_down = database.read(now)
        others, own_place = database.servers, (_LOOPBACK, self._settings.port)
        self._watch({*others.items(), own_place})
        own = self._servers[own_place]
        peers = {place[0]: self._servers[place].read() for place in others.items()}
        notes = self._machine.firewall.read_notes()
        readings = Readings(log, is_down, own.read(), peers, notes, database.has_foreign_peers)
        seen = self._zone.observe(node, readings, now)
        is_asking = is_unsettled(seen)
        for server in self._servers.values():
            server.wants_status = is_asking
        own.wants_status |= seen.status is None and node.process is Process.RUNNING
        return seen

    def _watch(self, places: set[tuple[str, int]]) -> None:
        for place in self._servers.keys() - places:
            self._servers.pop(place).stop()
        for place in places - self._servers.keys():
            self._servers[place] = ServerWatcher(*place)


def _read_free_mib() -> int | None:
    try:
        found = os.statvfs("/var/lib/mysql")
    except OSError:
        return None
    return found.f_bavail * found.f_frsize >> 20
