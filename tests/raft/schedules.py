"""Plays one seed's faults, and checks the two properties.

**Safety.** Every acknowledged write is on a majority, and on all servers after the faults' end.

**No harm.** Where a zone without supervisors keeps its leader and its writes, so does ours, and its
writes do not pause for longer.
"""

import itertools
import random
from dataclasses import dataclass, field

from tests.raft.clock import Thread
from tests.raft.faults import Fault, Kind, deal
from tests.raft.oned import ELECTION_S
from tests.raft.zone import Node, Supervisor, Zone

#: The zone is whole again so soon after the last fault.
RECOVERY_S = 180
#: A supervisor may lengthen a pause by so much: it looks only a few times a second.
SLACK_S = 3.5
#: A zone without supervisors has to keep its leader in so many timings, or it was only lucky.
TIMINGS = 200
WATCHDOG_S = 20.0
#: A killed MariaDB is back after so long: a small one, and one that has much to recover.
DATABASE_RESTART_S = (2.0, 6.0)
#: One zone in five has slow machines, on which a start outlasts the warm-up of ``oned``.
LOADING_S = (*[0.0] * 8, 14.0, 30.0)
_DATABASE = {
    Kind.LOCKED_DATABASE: "locked",
    Kind.SLOW_DATABASE: "slow",
    Kind.FROZEN_DATABASE: "frozen",
    Kind.KILLED_DATABASE: "down",
}


@dataclass(frozen=True)
class Schedule:
    """``period_s`` is the mean time between two writes; 0 means that nobody writes."""

    seed: int
    size: int
    has_grpc: bool
    period_s: float
    faults: list[Fault]
    election_s: float = ELECTION_S
    database_restart_s: float = DATABASE_RESTART_S[0]
    loading_s: float = 0.0

    @classmethod
    def of(cls, seed: int) -> "Schedule":
        dice = random.Random(seed)  # noqa: S311 - dice that can be thrown again
        size = dice.choice((3, 3, 3, 5))
        period_s = dice.choice((0, 0.3, 0.3, 1, 4))
        has_grpc, faults = dice.random() < 0.6, deal(dice, size)
        machines = dice.choice(DATABASE_RESTART_S), dice.choice(LOADING_S)
        return cls(seed, size, has_grpc, period_s, faults, ELECTION_S, *machines)

    def measure(self, fault: Fault) -> float:
        """The seconds for which a fault lasts."""
        return self.database_restart_s if fault.kind is Kind.KILLED_DATABASE else fault.seconds

    def __str__(self) -> str:
        writes = f"a write every {self.period_s} s" if self.period_s else "no writes"
        protocol = "gRPC" if self.has_grpc else "XML-RPC"
        faults = "; ".join(map(str, self.faults))
        servers = f"{self.size} {'slow ' if self.loading_s else ''}servers"
        return f"seed {self.seed}: {servers}, {protocol}, {writes}: {faults}"


@dataclass
class Outcome:
    zone: Zone
    violations: list[str] = field(default_factory=list)

    @property
    def pause_s(self) -> float:
        times = [0.0, *self.zone.acknowledged.values()]
        return max((later - earlier for earlier, later in itertools.pairwise(times)), default=0.0)


def judge(schedule: Schedule, supervisor: type[Supervisor]) -> Outcome:
    ours = play(schedule, supervisor)
    is_busy = 0 < schedule.period_s < 1
    if ours.zone.has_kept_leader and not (is_busy and ours.pause_s > SLACK_S):
        return ours
    for timing in range(TIMINGS):
        twin = play(schedule, None, timing, to_the_end=False)
        is_as_slow = ours.zone.has_kept_leader and ours.pause_s <= twin.pause_s + SLACK_S
        if twin.violations or not twin.zone.has_kept_leader or is_as_slow:
            return ours
    harm = f"a pause of {ours.pause_s:.1f} s" if ours.zone.has_kept_leader else "the leader's end"
    ours.violations.append(f"harm: without supervisors, the zone is spared {harm}")
    return ours


def play(
    schedule: Schedule,
    supervisor: type[Supervisor] | None,
    timing: int = 0,
    *,
    to_the_end: bool = True,
) -> Outcome:
    """Without ``to_the_end``, it is only played for as long as the zone keeps its leader."""
    zone = Zone(
        schedule.seed,
        schedule.size,
        supervisor,
        has_grpc=schedule.has_grpc,
        timing=timing,
        election_s=ELECTION_S if supervisor is None else schedule.election_s,
        loading_s=schedule.loading_s,
    )
    if schedule.period_s:
        zone.network.step(zone.keep_writing(schedule.period_s))
    faults = [fault._replace(seconds=schedule.measure(fault)) for fault in schedule.faults]
    for fault in faults:
        zone.clock.after(1 + fault.at_s, _cause, zone, fault)
    end_s = 1 + max(fault.at_s + fault.seconds for fault in faults)
    while zone.clock.now < end_s + 1:
        zone.clock.run(1.0)
        if not (to_the_end or zone.has_kept_leader):
            return Outcome(zone)
    zone.is_writing = False
    # Raft tells a follower of its outdated records only with a new one.
    for second in range(RECOVERY_S):
        if second % 3 == 0:
            zone.network.step(zone.write())
        zone.clock.run(1.0)
        is_written = zone.clock.now - max(zone.acknowledged.values(), default=-3.0) < 3
        if (is_written and not zone.list_unsound()) or (not (to_the_end or zone.has_kept_leader)):
            return Outcome(zone, _list_losses(zone))
    return Outcome(zone, [f"no recovery: {'; '.join(zone.list_unsound()) or 'no write succeeds'}"])


def _list_losses(zone: Zone) -> list[str]:
    found = [
        f"loss: write {write} was acknowledged without a majority: "
        + zone.failed_updates.get(write, "oned has logged no error")
        for write in zone.unreplicated
    ]
    kept = zone.acknowledged.keys() - zone.unreplicated
    rows = [node.database.rows for node in zone.nodes]
    found += [
        f"loss: server {n} lacks writes {sorted(kept - one)}"
        for n, one in enumerate(rows)
        if kept - one
    ]
    if unequal := set.union(*rows) - set.intersection(*rows) - kept:
        found.append(f"divergence: only some servers have the writes {sorted(unequal)}")
    return found


def _cause(zone: Zone, fault: Fault) -> None:
    def block(links: list[tuple[int, int]]) -> Thread:
        zone.network.blocked.update(links)
        yield fault.seconds
        zone.network.blocked.subtract(links)

    ids = [node.id for node in zone.by_role]
    links = [(ids[source], ids[target]) for source, target in fault.links]
    zone.note(
        f"{fault.kind} on {[ids[one] for one in fault.servers] or links} for {fault.seconds:.1f} s"
    )
    zone.network.step(block(links))
    for server in fault.servers:
        zone.network.step(_afflict(zone.by_role[server], fault.kind, fault.seconds))


def _afflict(node: Node, kind: Kind, seconds: float) -> Thread:
    if kind is Kind.KILLED_DATABASE and node.database.faults["down"]:
        return
    if kind in _DATABASE:
        node.database.change(_DATABASE[kind], 1)
        yield seconds
        node.database.change(_DATABASE[kind], -1)
    elif kind is Kind.WRONG_LOGIN:
        node.wrong_logins += 1
        yield seconds
        node.wrong_logins -= 1
    elif kind is Kind.FILTERED_SUPERVISOR:
        node.filters += 1
        yield seconds
        node.filters -= 1
    elif kind is Kind.POWER_CUT:
        node.switch_off()
        yield seconds
        node.switch_on()
    elif kind is Kind.KILLED_ONED:
        node.kill_oned()
    elif kind is Kind.RESTARTED_ONED:
        node.restart_oned()
    elif kind is Kind.KILLED_SUPERVISOR:
        node.kill_supervisor()
    else:
        yield from _freeze(node, kind, seconds)


def _freeze(node: Node, kind: Kind, seconds: float) -> Thread:
    supervisor, zone = node.supervisor, node.zone
    if kind is not Kind.FROZEN_SUPERVISOR and node.oned is not None:
        node.oned.freeze(seconds, lambda: zone.dice.random() * 0.01)
    if kind is Kind.FROZEN_NODE:
        node.system.freeze(seconds, lambda: 0.0)
    if kind is not Kind.FROZEN_ONED and supervisor is not None:
        supervisor.program.freeze(seconds, lambda: zone.supervisors_dice.random() * 0.01)
        if seconds > WATCHDOG_S:
            yield seconds if kind is Kind.FROZEN_NODE else WATCHDOG_S
            if node.supervisor is supervisor:
                node.kill_supervisor()
