"""Reads from and writes to a zone during a change, to measure read and write downtime.

Each kind of request to each target has one client, which waits for its answer as real ones do. So a
gap includes the second until TCP retries a dropped connection (docs/opennebula.md, "Clients of a
hand-over"). Another client may have been dropped a moment earlier, and need one more retry: the
probe makes that client's retry too.

At its full rate the probe loads the zone as much as many clients do. So while no downtime is
expected, it skips most requests to a target that answers them all.
"""

import math
import os
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass

from onebaton.core.concurrency.parallel import within
from onebaton.core.errors import OnebatonError, ZoneRefusal
from onebaton.core.ports import Clock, ZoneApi
from onebaton.core.util.lists import grouped
from onebaton.core.views import GapRow
from onebaton.machines.oned.api import NO_EXISTS
from onebaton.machines.oned.gaps import MIN_LISTED_GAP_S, Kind, Ledger, gap_of

#: Name prefix of the documents that steps create as test writes.
CHECK_PREFIX = "onebaton-check-"
#: The target that clients use; writes go through it at the full rate.
VIP_TARGET = "VIP"
#: Name prefix of the probes' documents.
PREFIX = "onebaton-probe-"
#: While no downtime is expected, one of this many requests is sent to a target that answers.
IDLE_FACTOR = 5
#: The share of the timeout after which an answer is slow. The probe's write is one log record.
#: Creating an object takes two or more, so a client with the same timeout fails by then.
SLOW_SHARE = 0.5
#: Seconds after which TCP retries a dropped connection.
RETRY_S = 1.0
#: Longest sleep, in seconds, before a thread checks whether to stop.
SLICE_S = 0.1
#: Seconds that a call may exceed its time limit.
GRACE_S = 1.0
#: Seconds that cleaning up may take.
CLEANING_S = 10.0
_NOT_IN_TIME = f"documents named {PREFIX}… were not removed in time"


@dataclass(frozen=True, slots=True)
class ProbeResult:
    """The measurements of a probe.

    :param gaps: the VIP's first, then those of members by name; reads before writes.
    :param removed: number of documents that were removed, those of earlier runs included.
    """

    gaps: tuple[GapRow, ...]
    removed: int = 0
    problem: str | None = None


@dataclass(slots=True)
class _Lane:
    """Requests of one kind to one target; the next one starts when it is ``due``."""

    target: str
    kind: Kind
    endpoint: str
    period_s: float
    ledger: Ledger
    due: float
    document: int | None = None
    written: int = 0
    sent: float = -math.inf
    #: While a request is unanswered: since when the target may have dropped connections.
    silent_since: float = math.inf
    #: Answers end no gap, because another client still waits.
    is_held: bool = False


@dataclass
class Probe:
    """Probes targets from :meth:`start` to :meth:`stop`.

    :param api: each call ends within ``timeout_s``.
    :param rate_hz: reads a second through each target, and writes through the VIP.
    :param member_write_rate_hz: writes a second through each other target.
    :ivar expects_downtime: if not, these rates apply only to targets that answer late or fail.
    """

    api: ZoneApi
    clock: Clock
    vip_endpoint: str
    rate_hz: float
    member_write_rate_hz: float
    timeout_s: float = 2.0

    def __post_init__(self) -> None:
        self.expects_downtime = False
        self._lock = threading.Lock()
        self._lanes: list[_Lane] = []
        self._threads: list[threading.Thread] = []
        self._stopping = False
        self._result: ProbeResult | None = None
        self._epoch = self.clock.now() - self.clock.monotonic()
        # The time in the name shows which documents were left by earlier runs.
        self._run_began = math.floor(self.clock.now())
        self._run_prefix = f"{PREFIX}{self._run_began}-{os.urandom(3).hex()}-"

    def start(self) -> None:
        self.add(VIP_TARGET, self.vip_endpoint)
        lanes = (lane for lane in self._lanes if lane.target == VIP_TARGET)
        self._spawn("retries", self._retry_earliest, *lanes)

    def _spawn(self, name: str, work: Callable[..., None], *lanes: _Lane) -> None:
        thread = threading.Thread(target=work, args=lanes, name=f"probe {name}", daemon=True)
        self._threads.append(thread)
        thread.start()

    def follow(self, members: Mapping[str, str]) -> None:
        """Probe the VIP and exactly these members, including those that do not answer."""
        with self._lock:
            probed = {lane.target for lane in self._lanes if lane.ledger.end is None}
        for name in probed - members.keys() - {VIP_TARGET}:
            self.remove(name)
        for name, endpoint in members.items():
            self.add(name, endpoint)

    def add(self, name: str, endpoint: str) -> None:
        now = self.clock.monotonic()
        with self._lock:
            probed = {lane.target for lane in self._lanes if lane.ledger.end is None}
            if self._stopping or name in probed:
                return
            write_hz = self.rate_hz if name == VIP_TARGET else self.member_write_rate_hz
            rates: tuple[tuple[Kind, float], ...] = (("read", self.rate_hz), ("write", write_hz))
            for kind, hz in rates:
                # Spread by the golden ratio, so that not all lanes send at the same time.
                phase = len(self._lanes) * 0.618 % 1
                ledger = Ledger(now, worth_s=max(MIN_LISTED_GAP_S, 2.5 / hz))
                lane = _Lane(name, kind, endpoint, 1 / hz, ledger, due=now + phase / hz)
                self._lanes.append(lane)
                self._spawn(f"{name} {kind}", self._work, lane)

    def remove(self, name: str) -> None:
        now = self.clock.monotonic()
        with self._lock:
            for lane in self._lanes:
                if lane.target == name:
                    lane.ledger.close(now)

    def reset(self, name: str) -> None:
        """Forget what was measured through a target."""
        now = self.clock.monotonic()
        with self._lock:
            for lane in self._lanes:
                if lane.target == name and lane.ledger.end is None:
                    lane.ledger = Ledger(now, lane.ledger.worth_s)

    def gaps(self) -> tuple[GapRow, ...]:
        """The longest gaps, ordered as in ``ProbeResult``; an ongoing gap ends now."""
        now = self.clock.monotonic()
        with self._lock:
            ledgers = grouped(((lane.target, lane.kind), lane.ledger) for lane in self._lanes)
            return tuple(
                gap_of(target, kind, ledgers[target, kind], now, self._epoch)
                for target, kind in sorted(ledgers, key=lambda key: (key[0] != VIP_TARGET, key))
            )

    def stop(self) -> ProbeResult:
        if self._result is not None:
            return self._result
        now = self.clock.monotonic()
        with self._lock:
            self._stopping = True
            for lane in self._lanes:
                lane.ledger.close(now)
        # A write in progress may still create a document.
        until = time.monotonic() + self.timeout_s + GRACE_S
        for thread in self._threads:
            thread.join(max(0.0, until - time.monotonic()))
        limit_s = CLEANING_S + self.timeout_s
        try:
            removed, problem = within(limit_s, self._clean_up, name="probe cleaning")
        except TimeoutError:
            removed, problem = 0, _NOT_IN_TIME
        self._result = ProbeResult(self.gaps(), removed, problem)
        return self._result

    def _work(self, lane: _Lane) -> None:
        """Send requests at their times until the lane ends; missed times are left out."""
        while lane.ledger.end is None:
            if (left := lane.due - self.clock.monotonic()) > 0:
                self.clock.sleep(min(left, SLICE_S))
                continue
            if self._take_turn(lane):
                self._ask(lane)
            missed = math.floor((self.clock.monotonic() - lane.due) / lane.period_s)
            lane.due += (missed + 1) * lane.period_s

    def _retry_earliest(self, reads: _Lane, writes: _Lane) -> None:
        """Call when the first client that was dropped retries; the gaps last until its answer."""
        retried = -math.inf
        while reads.ledger.end is None:
            since = reads.silent_since
            left = SLICE_S if since == retried else since + RETRY_S - self.clock.monotonic()
            if left > 0:
                self.clock.sleep(min(left, SLICE_S))
                continue
            retried = since
            with self._lock:
                for lane in (reads, writes):
                    lane.is_held = True
                    lane.ledger.widen(since - min(lane.period_s, RETRY_S / 2))
            with suppress(OnebatonError):
                self.api.zone(reads.endpoint)
            reads.is_held = writes.is_held = False

    def _take_turn(self, lane: _Lane) -> bool:
        with self._lock:
            one_of = 1 if self.expects_downtime else IDLE_FACTOR
            return lane.ledger.take_turn(self.clock.monotonic(), one_of)

    def _ask(self, lane: _Lane) -> None:
        previous, lane.sent = lane.sent, self.clock.monotonic()
        # At a low rate, the previous request alone would make a prompt answer look like a retry.
        lane.silent_since = max(previous, lane.sent - RETRY_S / 2)
        slow_at = lane.sent + SLOW_SHARE * self.timeout_s
        try:
            if lane.kind == "read":
                self.api.zone(lane.endpoint)
            else:
                self._write(lane)
            is_good = True
        except OnebatonError:
            is_good = False
        with self._lock:
            now = self.clock.monotonic()
            lane.silent_since = math.inf
            lane.ledger.take(now, is_good=is_good, is_slow=now > slow_at or lane.is_held)

    def _write(self, lane: _Lane) -> None:
        """Create the lane's document, or change it; returns when the write is acknowledged."""
        if lane.document is None:
            name = f"{self._run_prefix}{lane.target}"
            lane.document = self.api.create_document(lane.endpoint, name)
            return
        lane.written += 1
        content = f"write {lane.written} of {lane.target}"
        try:
            self.api.update_document(lane.endpoint, lane.document, content)
        except ZoneRefusal as refusal:
            if refusal.code == NO_EXISTS:  # it was removed: create a new one next time
                lane.document = None
            raise

    def _clean_up(self) -> tuple[int, str | None]:
        """Remove all documents of probes; returns their number, and why some may be left."""
        with self._lock:
            # The VIP, then targets that are still there, then the rest.
            order = sorted(
                self._lanes, key=lambda lane: (lane.target != VIP_TARGET, -(lane.ledger.end or 0))
            )
        until = time.monotonic() + CLEANING_S
        removed, problem = 0, None
        for endpoint in dict.fromkeys([lane.endpoint for lane in order] or [self.vip_endpoint]):
            try:
                for number, name in self.api.documents(endpoint, "onebaton-").items():
                    if time.monotonic() > until:
                        return removed, _NOT_IN_TIME
                    if self._is_leftover(name):
                        self.api.delete_document(endpoint, number)
                        removed += 1
            except OnebatonError as error:
                problem = f"documents named {PREFIX}… are left: {error.message}"
            else:
                return removed, None
        return removed, problem

    def _is_leftover(self, name: str) -> bool:
        """Whether a document is of this probe, an earlier one, or a step: all steps are over."""
        began = name.removeprefix(PREFIX).partition("-")[0]
        earlier = began.isdecimal() and int(began) < self._run_began
        return earlier or name.startswith((self._run_prefix, CHECK_PREFIX))
