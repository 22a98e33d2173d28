"""Turns what the watchers and the packet filter have noted into an observation. It calls nobody."""

import math
from collections.abc import Mapping
from typing import NamedTuple

from onebaton.supervisor.model import (
    FRESH_S,
    Log,
    Node,
    Observation,
    Peer,
    Presence,
    Process,
    Role,
    Status,
)

#: The names of the filter's notes. Each server's confirmations are noted under its address.
HEARD, CHALLENGED, REJECTED = "heard", "challenged", "rejected"
#: ``oned`` tells its status sooner than this, unless it waits for its database.
BLOCKED_S = 0.75
#: ``oned`` adds this to its first election timeout, which runs while it loads its drivers.
WARM_UP_S = 15.0


class ServerReading(NamedTuple):
    """Times are on the monotonic clock.

    :param asked_at: of the last call for its status that has ended.
    :param waiting_since: of the call that has not ended, if there is one.
    """

    presence: Presence = Presence.UNKNOWN
    status: Status | None = None
    is_denied: bool = False
    asked_at: float = -math.inf
    waiting_since: float = math.inf


class Readings(NamedTuple):
    """``notes`` has a value for each name, which changes with each packet that is noted."""

    log: Log | None
    is_database_down: bool
    own: ServerReading
    peers: Mapping[str, ServerReading]
    notes: Mapping[str, object]
    has_foreign_peers: bool = False


class ZoneObserver:
    """Remembers when things last changed."""

    def __init__(self) -> None:
        self._previous: Observation | None = None
        self._notes: Mapping[str, object] | None = None
        self._times = {CHALLENGED: -math.inf, REJECTED: -math.inf}
        #: A tail that is there at the first look may have been waiting for long.
        self._tail: tuple[int, float] | None = None
        self._down_at = -math.inf
        self._warm_until: float | None = None
        self._is_held = self._has_ended_held = False

    def observe(self, node: Node, readings: Readings, now: float) -> Observation:
        log, own, times = readings.log, readings.own, self._times
        is_listening = own.presence is not Presence.REFUSES
        if self._notes is not None:
            times |= {
                name: now for name, note in readings.notes.items() if note != self._notes.get(name)
            }
        self._notes = readings.notes
        # A later server may get the address of one that was deleted.
        for name in times.keys() - {HEARD, CHALLENGED, REJECTED, *readings.peers}:
            del times[name]
        if node.process is not Process.RUNNING or not is_listening:
            times[HEARD] = self._down_at = now
        self._follow_hold(node, is_listening=is_listening)
        has_heard = times.setdefault(HEARD, now) > self._down_at
        self._previous = seen = Observation(
            node,
            status=self._choose_own_status(own, log, now),
            is_listening=is_listening,
            is_blocked=now - own.waiting_since >= BLOCKED_S,
            is_denied=own.is_denied and own.asked_at > self._down_at,
            log=log,
            is_database_down=readings.is_database_down,
            peers=tuple(self._observe_peer(node, *one, now) for one in readings.peers.items()),
            has_foreign_peers=readings.has_foreign_peers,
            unheard_s=now - times[HEARD],
            has_heard=has_heard,
            is_warming_up=self._follow_warm_up(node, now) and not has_heard,
            has_ended_held=self._has_ended_held,
            unchallenged_s=now - times[CHALLENGED],
            is_rejecting=now - times[REJECTED] < 3 * node.heartbeat_s,
            stalled_s=self._measure_stall(log, now),
            earlier_term=self._previous.term if self._previous is not None else 0,
        )
        return seen

    def _follow_hold(self, node: Node, *, is_listening: bool) -> None:
        if node.process is Process.RUNNING:
            self._is_held = not is_listening if node.holds_election else self._is_held
        elif self._previous is not None and self._previous.node.process is Process.RUNNING:
            self._is_held, self._has_ended_held = False, self._is_held

    def _follow_warm_up(self, node: Node, now: float) -> bool:
        if node.process is not Process.RUNNING:
            self._warm_until = None
        elif node.is_loading and self._warm_until is None:
            self._warm_until = now + WARM_UP_S
        return self._warm_until is not None and now < self._warm_until

    def _choose_own_status(self, own: ServerReading, log: Log | None, now: float) -> Status | None:
        """Only a candidate changes its role without a new term, so other answers do not age."""
        status = own.status
        if status is None or own.asked_at <= self._down_at:
            return None
        if now - own.asked_at < FRESH_S:
            return status if log is None or status.term >= log.term else None
        is_current = status.role is not Role.CANDIDATE and (log is None or status.term == log.term)
        return status if is_current else None

    def _observe_peer(self, node: Node, address: str, reading: ServerReading, now: float) -> Peer:
        if not node.has_led:
            self._times[address] = now
        unconfirmed_s = now - self._times.setdefault(address, now)
        earlier = self._previous.peers if self._previous is not None else ()
        has_returned = not reading.presence.is_silent and any(
            one.address == address
            and one.presence.is_silent
            and one.unconfirmed_s >= node.election_s
            for one in earlier
        )
        status = reading.status if now - reading.asked_at < FRESH_S else None
        return Peer(address, reading.presence, status, unconfirmed_s, has_returned)

    def _measure_stall(self, log: Log | None, now: float) -> float:
        if log is None:
            return 0.0
        if self._tail is None:
            self._tail = log.last_applied, -math.inf
        if log.tail_term is None or log.last_applied != self._tail[0]:
            self._tail = log.last_applied, now
        return now - self._tail[1]
