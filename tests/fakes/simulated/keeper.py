"""What ``keep_waiting.sh`` and ``keep_solo.sh`` do on the machines of a simulated cluster."""

from typing import TYPE_CHECKING

from tests.fakes.simulated.machines import can_win
from tests.fakes.simulated.raft import Oned

from onebaton.core.model.facts import WaitingState
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import RaftState
from onebaton.machines.node.service.service import ADMIT_AFTER_S, HELD_S

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster


class Keeper:
    """Keeps waiting servers out of Raft until they follow a leader, without the tool."""

    def __init__(self, cluster: "SimulatedCluster") -> None:
        self._cluster = cluster
        self._held: dict[str, Oned] = {}
        self._leads: dict[str, bool | None] = {}
        self._ready_at: dict[str, float] = {}
        self._follows_since: dict[str, float] = {}
        #: Since when each server without Raft is suspended. It has no oned that could answer.
        self._suspended: dict[str, float] = {}
        #: From the leader's first call until the unit is enabled and the marks are gone.
        self.release_s = 0.0

    def hold(self, oned: Oned, term: int, *, leads: bool | None = None) -> None:
        """It was just started, and is to wait in this term. ``leads`` is for a held server."""
        self._leads[oned.machine] = leads
        oned.term, oned.voted_for = term - 1, -1
        oned.is_gated = oned.is_locked = True
        # A heartbeat ends its warm-up once its API is open.
        oned.heard_at = min(oned.heard_at, oned.opens_at)
        self._held[oned.machine] = oned
        self._follows_since.pop(oned.machine, None)

    def suspend(self, name: str) -> None:
        self._suspended[name] = self._cluster.clock.now()

    def is_suspended(self, name: str) -> bool:
        return name in self._suspended and self._cluster.machines[name].waiting is not None

    def _watch_suspended(self, name: str, now: float) -> None:
        machine = self._cluster.machines[name]
        if machine.waiting is not None and machine.given_up is False:
            machine.waiting = None
            self._cluster.frontends.start_now(SshTarget(name, ""))
            if (oned := self._cluster.raft.oneds.get(name)) is not None:
                oned.opens_at = min(oned.opens_at, now)
        elif now >= self._suspended[name] + HELD_S:
            self.end(name)
        if machine.waiting is None:
            del self._suspended[name]

    def tick(self, now: float) -> None:
        for name in list(self._suspended):
            self._watch_suspended(name, now)
        for name, oned in list(self._held.items()):
            if self._cluster.raft.oneds.get(name) is not oned:
                del self._held[name]
            elif name in self._cluster.raft.no_database:
                self._cluster.kill(name)  # the lock is lost
            else:
                self._advance(oned, now)

    def is_in_rollback(self, name: str) -> bool:
        return self._leads.get(name) is not None

    def end(self, name: str) -> None:
        """Stop and mask it, if it waits."""
        machine = self._cluster.machines[name]
        if machine.waiting is not None:
            if name in self._cluster.raft.oneds:
                self._cluster.kill(name)
            machine.waiting, machine.masked = None, True

    def _advance(self, oned: Oned, now: float) -> None:
        machine = self._cluster.machines[oned.machine]
        leads = self._leads[oned.machine]
        if machine.waiting is WaitingState.STARTING:
            if oned.is_blocked and oned.opens_at <= now:
                machine.waiting, self._ready_at[oned.machine] = WaitingState.READY, now
        elif leads and machine.given_up is False:
            oned.follow(oned.term + 1)
            oned.is_locked = oned.is_blocked = oned.is_gated = False
            oned.retry_at, machine.waiting, machine.enabled = now, None, True
            del self._held[oned.machine]
        elif leads is not None and now >= self._ready_at[oned.machine] + HELD_S:
            self.end(oned.machine)
        elif machine.waiting is WaitingState.READY:
            is_due = now >= self._ready_at[oned.machine] + ADMIT_AFTER_S
            if leads is None and is_due and can_win(oned.database):
                machine.waiting, oned.is_gated = WaitingState.ADMITTED, False
        elif oned.state is RaftState.FOLLOWER:
            oned.is_locked = oned.is_blocked = False
            oned.heard_at = now
            if now >= self._follows_since.setdefault(oned.machine, now) + self.release_s:
                machine.waiting, machine.enabled = None, True
                del self._held[oned.machine]
