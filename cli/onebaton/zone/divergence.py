"""Decides by its data whether a server with an unapplied mark in its log has diverged.

Such a mark stays for ever. It means either that the server lacks a write, or only that it received
a record twice (docs/opennebula.md, "Joining"). So its tables are compared with another server's,
once for each mark and run. If they are equal, the observation does not show the mark.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from onebaton.errors import OnebatonError
from onebaton.model.facts import differing_tables
from onebaton.model.finding import Finding, refuse_if_any
from onebaton.model.node import SshTarget
from onebaton.model.world import Comparison, Health, Member, World
from onebaton.ports import FrontEndRaft

#: For one observation. Under writes, two servers do not always meet at one log index in time.
MAX_ATTEMPTS = 3


@dataclass(slots=True)
class DivergenceCheck:
    raft: FrontEndRaft
    _results: dict[tuple[SshTarget, int | None], Comparison] = field(default_factory=dict)

    def observe(self, observe: Callable[[], World], is_urgent: Callable[[World], bool]) -> World:
        """An observation with the results. It is repeated after a comparison, which takes time.

        :param is_urgent: whether a comparison would prolong a downtime.
        """
        world = observe()
        for _ in range(MAX_ATTEMPTS):
            undecided = [member for member in world.members if self._is_undecided(member)]
            if not undecided or is_urgent(world):
                break
            for member in undecided:
                self._results[member.host, member.passed_over] = self._compare(member, world)
            world = observe()
        return replace(world, members=tuple(map(self._add_result, world.members)))

    def _is_undecided(self, member: Member) -> bool:
        if member.passed_over is None or member.health is not Health.HEALTHY:
            return False
        result = self._results.get((member.host, member.passed_over))
        return result is None or bool(result.problem)

    def _compare(self, member: Member, world: World) -> Comparison:
        """One equal server is proof enough: of two that differ, either may be the wrong one."""
        others = [other for other in world.members if other is not member]
        if not others:
            return Comparison()
        # A server with the same mark may lack the same write.
        witnesses = [other for other in others if other.passed_over != member.passed_over] or others
        differences, problem = [], "no other server is healthy"
        for other in sorted(witnesses, key=lambda m: (m.passed_over is not None, not m.is_leader)):
            if other.health is not Health.HEALTHY or other.facts is None:
                continue
            result = self._compare_pair(member.host, other.host)
            if result.is_equal:
                return result
            if result.tables:
                differences.append(result)
            problem = result.problem
        return differences[0] if differences else Comparison(problem=problem)

    def _compare_pair(self, host: SshTarget, other: SshTarget) -> Comparison:
        try:
            (here, ours), (there, theirs) = self.raft.checksums_at_equal_index(host, other)
        except OnebatonError as error:
            return Comparison(problem=error.message)
        if here.last_applied != there.last_applied:
            return Comparison(problem=f"it was never at the same log index as {other.name}")
        return Comparison(other.name, tuple(differing_tables(ours, theirs)))

    def _add_result(self, member: Member) -> Member:
        result, facts = self._results.get((member.host, member.passed_over)), member.facts
        if result is not None and result.is_equal and facts and facts.database:
            facts = replace(facts, database=replace(facts.database, passed_over=None))
        return member if result is None else replace(member, facts=facts, comparison=result)


def check_data(member: Member, remedy: str = "") -> Iterator[Finding]:
    """Yield a finding if the server lacks a write, or if that cannot be ruled out.

    :param remedy: for a server that lacks a write; by default, to reseed it.
    """
    record, comparison, name = member.passed_over, member.comparison, member.server.name
    if comparison is not None and comparison.tables:
        yield Finding(
            "diverged",
            f"the data of {name} diverged from the zone's",
            f"record {record} of its logdb is not applied, and these tables differ from those of "
            f"{comparison.other} at the same log index: {', '.join(comparison.tables)}",
            _describe_repair(member, remedy),
            subjects=(name,),
        )
    elif record is not None and member.health is Health.HEALTHY:  # else its health is the finding
        problem = comparison.problem if comparison else "the record was marked only just now"
        yield Finding(
            "not-compared",
            f"the data of {name} could not be compared with the zone's",
            f"record {record} of its logdb is marked as unapplied, which is harmless only if its "
            f"tables are equal; {problem}",
            "Run the same command again when all servers have caught up (`onebaton status`).",
        )


def _describe_repair(member: Member, remedy: str) -> str:
    name = member.host.name
    remedy = remedy or f"Reseed it: `onebaton park {name}`, then `onebaton unpark {name}`."
    if not member.is_leader:
        return remedy
    return (
        "It is the leader, so all clients see its data. Restart opennebula.service on it, and wait "
        f"until another server leads (`onebaton status`). {remedy}"
    )


def require_sound_leader(world: World, retry_command: str, remedy: str = "") -> None:
    """Refuse unless the leader has every write.

    Its database decides which disks are current, and which operations are completed or repeated.
    """
    if world.leader is not None:
        found = [*check_data(world.leader, remedy)]
        refuse_if_any(world.zone.name, found, retry_command=retry_command)
