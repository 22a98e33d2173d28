"""Adds to an observation whether each server has every write.

A mark in a server's log means either that the server lacks a write, or only that it received a
record twice (docs/opennebula.md, "Joining"). So the servers are compared, once for each mark and
run. The observation does not show a harmless mark, and a run that holds the zone's lock clears it.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field, replace

from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Comparison, Health, Member, World
from onebaton.core.ports import Reporter
from onebaton.zone.divergence.examination import examine
from onebaton.zone.divergence.model import NOTHING_SETTLED, Examination, Settled
from onebaton.zone.divergence.ports import Databases

#: For one observation: a follower may have yet to apply a record whose effect is unknown.
MAX_ATTEMPTS = 3


@dataclass(slots=True)
class DivergenceCheck:
    """Remembers the results of one run.

    :param may_clear: whether this run may clear harmless marks.
    """

    databases: Databases
    reporter: Reporter
    may_clear: Callable[[], bool] = bool
    _results: dict[tuple[SshTarget, int | None], Comparison] = field(default_factory=dict)
    _harmless: dict[SshTarget, Sequence[int]] = field(default_factory=dict)

    def observe(self, observe: Callable[[], World], is_urgent: Callable[[World], bool]) -> World:
        """An observation with the results. It is repeated after a comparison, which takes time.

        :param is_urgent: whether a comparison would prolong a downtime.
        """
        world = observe()
        for _ in range(MAX_ATTEMPTS):
            if is_urgent(world) or not any(map(self._is_undecided, world.members)):
                break
            self.examine(world)
            world = observe()
        if self.may_clear() and not is_urgent(world):
            self.clear_marks()
        return self._add_results(world)

    def compare(self, world: World) -> World:
        """Add the results for all servers, with or without a mark."""
        if not self._results and len(_list_witnesses(world)) > 1 and not world.cutting:
            for _ in range(MAX_ATTEMPTS):
                self.examine(world)
                if not any(map(self._is_undecided, world.members)):
                    break
        return self._add_results(world)

    def examine(
        self, world: World, settled: Settled = NOTHING_SETTLED, earlier: Examination | None = None
    ) -> Examination:
        witnesses = _list_witnesses(world)
        following = [member.host for member in witnesses if member.health is Health.HEALTHY]
        hosts = [member.host for member in witnesses]
        found = self.examine_hosts(hosts, len(world.members), following, settled, earlier)
        self._results = {
            (member.host, member.passed_over): _conclude(found, member) for member in witnesses
        }
        return found

    def examine_hosts(
        self,
        hosts: Sequence[SshTarget],
        zone_size: int,
        following: Collection[SshTarget] = (),
        settled: Settled = NOTHING_SETTLED,
        earlier: Examination | None = None,
    ) -> Examination:
        """Compare the servers on these machines, the leader's first. An error is a result too."""
        try:
            found = examine(
                self.databases,
                hosts,
                self.reporter,
                following=following,
                settled=settled,
                earlier=earlier,
            )
        except OnebatonError as error:
            found = Examination(0, {}, unsure={host.name: error.message for host in hosts})
        if len(found.marks) == 1 < zone_size:
            alone = {
                name: "no other server can be read" for name, own in found.marks.items() if own
            }
            found = replace(found, unsure={**found.unsure, **alone})
        self._harmless = {
            host: marks
            for host in hosts
            if (marks := found.marks.get(host.name)) and found.conclude(host.name).is_equal
        }
        return found

    def clear_marks(self) -> list[str]:
        """Clear the marks that the last comparison has found harmless; return their servers."""
        cleared = []
        while self._harmless:
            host, marks = self._harmless.popitem()
            try:
                self.databases.clear_marks(host, marks)
                cleared.append(host.name)
            except OnebatonError as error:
                self.reporter.warn(f"a harmless mark stays in a log: {error.message}")
        return sorted(cleared)

    def _is_undecided(self, member: Member) -> bool:
        if (result := self._results.get((member.host, member.passed_over))) is None:
            return member.passed_over is not None and _is_witness(member)
        return bool(result.problem) and not result.rows and member.health is Health.HEALTHY

    def _add_results(self, world: World) -> World:
        return replace(world, members=tuple(map(self._add_result, world.members)))

    def _add_result(self, member: Member) -> Member:
        result, facts = self._results.get((member.host, member.passed_over)), member.facts
        if result is not None and result.is_equal and facts and facts.database:
            facts = replace(facts, database=replace(facts.database, passed_over=None))
        return member if result is None else replace(member, facts=facts, comparison=result)


def _conclude(found: Examination, member: Member) -> Comparison:
    """A server that is down and has no mark gives no reason for a doubt."""
    result = found.conclude(member.host.name)
    needs_proof = member.passed_over is not None or member.health is Health.HEALTHY
    return result if needs_proof else replace(result, problem="")


def _is_witness(member: Member) -> bool:
    """Whether its database is a copy of the zone's, and is not being prepared by a step."""
    facts = member.facts
    if facts is None or facts.database is None:
        return False
    return member.is_leader or not (facts.waiting or facts.has_no_voting_peers)


def _list_witnesses(world: World) -> list[Member]:
    once = {member.host: member for member in reversed(world.leader_first) if _is_witness(member)}
    return [member for member in world.leader_first if once.get(member.host) is member]
