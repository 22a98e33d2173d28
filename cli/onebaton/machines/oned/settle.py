"""Repeats an observation that is inconclusive: something did not answer, or an election runs.

Each doubt gets its time once. A machine that stays silent delays one observation of a run, not all.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from onebaton.core.errors import UnavailableError
from onebaton.core.model.node import NodeState
from onebaton.core.model.world import Health, World
from onebaton.core.model.zone import RaftState, majority
from onebaton.core.ports import Clock, Reporter

#: How long something that does not answer is asked again, in seconds.
SILENCE_S = 15.0
#: Election timeouts that an election may take: a split vote costs up to one more.
ELECTION_TIMEOUTS = 3
#: Between two observations; a deposed leader has removed the virtual IP by then.
PAUSE_S = 2.0
#: If new doubts keep arising, the wait ends after this many times the longest of one doubt.
MAX_WAITS = 4
#: Subjects of the doubts that concern no single machine.
ZONE, ELECTION, VIP = "the zone", "an election", "the virtual IP"


def find_doubts(world: World) -> Iterator[tuple[str, str]]:
    """Subject and description of all that another observation may show differently.

    A machine that the platform shows as stopped or gone is not in doubt.
    """
    for name, reason in world.unseen.items():
        yield name, f"{name} cannot be examined: {reason}"
    for member in world.members:
        is_off = member.node is not None and member.node.state is not NodeState.RUNNING
        if member.health is Health.UNKNOWN and not is_off:
            yield member.host.name, f"{member.server.name} does not answer: {member.problem}"
    voting = sum(m.raft is not None and m.raft.state is not RaftState.SOLO for m in world.members)
    leader = world.leader
    if world.is_electing and voting >= majority(len(world.members)):
        yield ELECTION, "the servers do not agree on a leader yet"
    elif world.vip_problem:
        yield VIP, f"the virtual IP does not answer: {world.vip_problem}"
    elif leader and leader.facts and not leader.facts.holds_vip and world.solo is None:
        yield VIP, f"{leader.host.name} leads, and does not hold the virtual IP yet"


@dataclass(slots=True)
class ObservationRetry:
    """Repeats the observations of one run until they are conclusive.

    :param silence_s: how long a doubt is waited for.
    :param election_s: the same for an election.
    """

    clock: Clock
    reporter: Reporter
    silence_s: float
    election_s: float
    #: When each current doubt arose, on the monotonic clock.
    _since: dict[str, float] = field(default_factory=dict)

    def settle(self, observe: Callable[[], World], is_urgent: Callable[[World], bool]) -> World:
        """The first observation without a recent doubt; its error if the zone stays unreachable.

        :param is_urgent: whether a wait would prolong a downtime.
        """
        until = self.clock.monotonic() + MAX_WAITS * max(self.silence_s, self.election_s)
        is_first = True
        while True:
            try:
                world = observe()
            except UnavailableError as error:
                # Nothing is known about the machines, so what persisted there stays recorded.
                self._since.setdefault(ZONE, self.clock.monotonic())
                doubt = error.message if self._is_recent(ZONE) else None
                if doubt is None or (not is_first and self.clock.monotonic() >= until):
                    raise
            else:
                if is_urgent(world):
                    return world
                doubt = self._record(dict(find_doubts(world)))
                if doubt is None or (not is_first and self.clock.monotonic() >= until):
                    return world
            self.reporter.progress(f"observing again, because {doubt}")
            self.clock.sleep(PAUSE_S)
            is_first = False

    def _record(self, doubts: dict[str, str]) -> str | None:
        """Keep only these doubts; return the description of one that is still waited for."""
        now = self.clock.monotonic()
        self._since = {subject: self._since.get(subject, now) for subject in doubts}
        return next((text for subject, text in doubts.items() if self._is_recent(subject)), None)

    def _is_recent(self, subject: str) -> bool:
        wait_s = self.election_s if subject == ELECTION else self.silence_s
        return self.clock.monotonic() - self._since[subject] < wait_s
