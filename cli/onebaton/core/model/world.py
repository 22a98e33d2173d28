"""One observation of the zone, its servers and their machines."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum

from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.node import Node, SshTarget
from onebaton.core.model.zone import (
    OnedSettings,
    Quorum,
    RaftState,
    RaftStatus,
    Server,
    Zone,
    majority,
)


class Health(Enum):
    """Unknown is unhealthy: only a server observed healthy counts."""

    HEALTHY = "healthy"
    LAGGING = "lagging"
    UNHEALTHY = "unhealthy"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Comparison:
    """A server's data against the other servers', and against the log.

    :param rows: the rows and tables in which it lacks a write, or may lack one.
    :param problem: why it could not be compared completely.
    """

    rows: tuple[str, ...] = ()
    problem: str = ""

    @property
    def is_equal(self) -> bool:
        return not self.rows and not self.problem


@dataclass(frozen=True, slots=True)
class Member:
    """A server of the zone, as observed once.

    :param raft: ``None`` if its API did not answer.
    :param lag: records behind the leader; ``None`` if unknown.
    :param node: the node at its address; ``None`` for a machine that onebaton did not create.
    :param facts: ``None`` if ssh did not answer.
    :param comparison: ``None`` unless a log has an unapplied mark, or the command compares all.
    """

    server: Server
    health: Health
    raft: RaftStatus | None = None
    lag: int | None = None
    node: Node | None = None
    facts: FrontEndFacts | None = None
    problem: str | None = None
    comparison: Comparison | None = None

    @property
    def passed_over(self) -> int | None:
        """A log record whose write it may lack; ``None`` once its tables were found equal."""
        position = self.facts.database if self.facts is not None else None
        return position.passed_over if position is not None else None

    @property
    def has_diverged(self) -> bool:
        """Whether its data are known to differ from the zone's."""
        return self.comparison is not None and bool(self.comparison.rows)

    @property
    def may_lack_write(self) -> bool:
        return self.passed_over is not None or self.has_diverged

    @property
    def is_leader(self) -> bool:
        return self.raft is not None and self.server.leads_in(self.raft.state)

    @property
    def version(self) -> str | None:
        """The installed release. The API would return the leader's instead."""
        return self.facts.package_version if self.facts is not None else None

    @property
    def host(self) -> SshTarget:
        if self.node is not None:
            return self.node.host
        return SshTarget(self.server.name, self.server.address, "")


@dataclass(frozen=True, slots=True)
class World:
    """One observation: the zone, its members by id, the platform's nodes by name.

    :param settings: of the leader.
    :param node_facts: of nodes without a server in the zone, by node name.
    :param records_per_second: growth of the leader's log while it was observed.
    :param last_cutover: the old generation of the last cut-over. While it is ``CUTTING`` and no
        server answers at the virtual IP, ``zone`` and ``members`` are taken from it.
    :param read_at: when the last member had answered, on the monotonic clock.
    :param unseen: why machines could not be examined, by name.
    :param vip_problem: why the virtual IP does not answer although the leader's machine holds it.
    """

    zone: Zone
    members: tuple[Member, ...]
    nodes: tuple[Node, ...]
    settings: OnedSettings | None
    node_facts: dict[str, FrontEndFacts] = field(default_factory=dict)
    records_per_second: float = 0.0
    last_cutover: CutoverRecord | None = None
    read_at: float | None = field(default=None, compare=False)
    unseen: dict[str, str] = field(default_factory=dict)
    vip_problem: str = field(default="", compare=False)

    @classmethod
    def without_zone(
        cls, nodes: Iterable[Node] = (), node_facts: Mapping[str, FrontEndFacts] | None = None
    ) -> World:
        empty = Zone(id=0, name="", enabled=True, servers=())
        return cls(empty, (), tuple(nodes), None, dict(node_facts or {}))

    @property
    def leader(self) -> Member | None:
        """The leader; ``None`` unless there is exactly one."""
        leaders = [m for m in self.members if m.is_leader]
        return leaders[0] if len(leaders) == 1 else None

    @property
    def is_electing(self) -> bool:
        """Whether the servers that answer do not agree on one leader and its term."""
        terms = {member.raft.term for member in self.members if member.raft is not None}
        return self.leader is None or len(terms) > 1

    @property
    def solo(self) -> Member | None:
        """The front-end without Raft, if the zone is one."""
        return next((member for member in self.members if member.server.is_solo), None)

    @property
    def leader_first(self) -> list[Member]:
        return sorted(self.members, key=lambda member: not member.is_leader)

    @property
    def quorum(self) -> Quorum:
        healthy = sum(member.health is Health.HEALTHY for member in self.members)
        return Quorum(len(self.members), healthy)

    @property
    def stalled_leader(self) -> Member | None:
        """The server that leads, if too few others follow for a quorum.

        Its API hangs after a few writes, so it may be identifiable only by its virtual IP
        (docs/opennebula.md, "A leader without a quorum"). Its supervisor may have removed that.
        """
        holders = [m for m in self.members if m.facts is not None and m.facts.holds_vip]
        holders = holders or [m for m in self.members if m.is_leader]
        if len(holders) != 1 or any(m.is_leader for m in self.members if m is not holders[0]):
            return None
        holder = holders[0]
        is_running = holder.facts is not None and holder.facts.oned_active
        if not is_running or not (holder.raft is None or holder.is_leader):
            return None
        states = [m.raft.state for m in self.members if m.raft is not None]
        has_quorum = 1 + states.count(RaftState.FOLLOWER) >= majority(len(self.members))
        return None if has_quorum else holder

    @property
    def cutting(self) -> bool:
        return self.last_cutover is not None and self.last_cutover.is_switching

    @property
    def kept_servers(self) -> tuple[Server, ...]:
        """Servers of the old generation, as long as a cut-over can be rolled back."""
        return self.last_cutover.kept_servers if self.last_cutover is not None else ()

    def why_uninspected(self, host: SshTarget) -> str:
        return self.unseen.get(host.name, f"no answer over ssh at {host.address}")

    @property
    def vip_holders(self) -> tuple[str, ...]:
        holders = [m.host.name for m in self.members if m.facts is not None and m.facts.holds_vip]
        holders += [name for name, facts in self.node_facts.items() if facts.holds_vip]
        return tuple(dict.fromkeys(holders))

    @property
    def is_solo_without_vip(self) -> bool:
        return self.solo is not None and not self.vip_holders

    @property
    def missing_vips(self) -> tuple[str, ...]:
        """Virtual IPs that the leader's machine lacks although it holds another one."""
        leader = self.leader
        return leader.facts.lacks_vips if leader is not None and leader.facts is not None else ()
