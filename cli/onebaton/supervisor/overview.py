"""What the loop leaves for the monitoring. Other threads read it, and the loop waits for none."""

import json
import math
import time
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

from onebaton.supervisor.actions import Action
from onebaton.supervisor.model import Mode, Observation, Process, Role
from onebaton.supervisor.raft_rules import QUORUM_LOST

#: An older observation says nothing about the present.
OLD_S = 5.0
#: A run of onebaton names itself here, and touches the file before each of its steps.
ZONE_LOCK = Path("/run/onebaton-lock.json")
#: A run that has taken no step for this long may have been killed.
ABANDONED_S = 1800.0


@dataclass
class Overview:
    """The counters begin with the supervisor's process.

    :ivar last: the latest observation, after its time on the monotonic clock.
    :ivar failovers: how often this server was elected while no run was changing the zone.
    """

    last: tuple[float, Observation | None] = (-math.inf, None)
    taken: Counter[type[Action]] = field(default_factory=Counter)
    failed: Counter[type[Action]] = field(default_factory=Counter)
    failovers: int = 0
    #: The term of the first status, or the last one in which this server has led.
    _term: int | None = None

    def note(self, seen: Observation, now: float) -> None:
        self.last = now, seen
        if seen.status is None:
            return
        if self._term is None:
            # A candidate may win in the term that it has now.
            self._term = seen.status.term - (seen.role is Role.CANDIDATE)
        elif seen.role is Role.LEADER and seen.status.term != self._term:
            self._term = seen.status.term
            self.failovers += bool(seen.peers) and not is_changing()

    def read(self, now: float) -> tuple[float, Observation | None]:
        """The age of the latest observation, and the observation itself unless it is old."""
        at, seen = self.last
        return now - at, seen if now - at < OLD_S else None


def is_changing() -> bool:
    """Whether a run of onebaton holds the zone's lock."""
    try:
        age_s = time.time() - ZONE_LOCK.stat().st_mtime
        return age_s < ABANDONED_S and bool(json.loads(ZONE_LOCK.read_text())["owner"])
    except (OSError, ValueError, LookupError, TypeError):
        return False


def is_healthy(seen: Observation) -> bool:
    """Whether ``oned`` serves. While a planned step controls it, only its machine is observed."""
    if seen.node.process is not Process.RUNNING:
        return False
    if seen.node.mode is not Mode.MEMBER:
        return seen.node.has_any_address
    return seen.is_listening and not (seen.is_blocked or seen.is_database_down)


def is_leader(seen: Observation) -> bool:
    """Whether ``oned`` can accept writes. Without a quorum, it would still call itself leader."""
    if seen.node.mode is not Mode.MEMBER or seen.role is Role.SOLO:
        return is_healthy(seen)
    has_quorum = seen.no_quorum_s < QUORUM_LOST * seen.node.election_s
    return is_healthy(seen) and seen.role is Role.LEADER and has_quorum
