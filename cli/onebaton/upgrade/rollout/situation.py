"""Compares the observed world with the desired state: which servers are new, old, or down.

* A node is **new** if it has the desired image and revision, and a desired name at its address.
  Every other node, and every member without a node (an adopted zone), is **old**.
* A member **counts** if it was observed healthy and caught up. Unknown is unhealthy.
* Members and nodes are matched by address.
* After a cut-over the old generation is **kept**, stopped and masked, until the cut-over is
  finalized or rolled back. Its machines are neither desired nor leftovers.
"""

from dataclasses import dataclass
from functools import cached_property

from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.image import UNKNOWN_SCHEMA, Schema
from onebaton.core.model.node import Node, NodeSpec, NodeState, node_at
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import Quorum, RaftState
from onebaton.core.series.versions import version_key
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import (
    answers,
    identity,
    is_machine_gone,
    is_stopped_and_masked,
    parked,
    schema_of,
    served_cutover,
)


@dataclass(frozen=True)
class Situation:
    """The observed world compared with the desired state; both are immutable, hence the caches."""

    desired: DesiredState
    world: World

    @property
    def swaps(self) -> bool:
        """Whether new machines take over names and addresses, which a cut-over never does."""
        return self.desired.strategy == "swap" and not self.cutting

    # Nodes

    @cached_property
    def slot(self) -> str:
        """The new generation's slot: one with new nodes, else the free one. A swap stays put."""
        listed = {m.server.address for m in self.world.members}
        there = {identity(node.spec) for node in self.world.nodes}

        def rank(slot: str) -> tuple[int, int, int, bool, bool, str]:
            addresses = set(self.desired.slots[slot])
            new = [spec for spec in self.desired.specs(slot) if identity(spec) in there]
            members = [spec for spec in new if spec.address in listed]
            taken = len(addresses & listed)
            used = any(n.spec.address in addresses for n in self.world.nodes)
            held = taken if self.swaps else 0
            return (-held, -len(members), -len(new), taken > 0, used, slot)

        return min(self.desired.slots, key=rank)

    @cached_property
    def targets(self) -> tuple[NodeSpec, ...]:
        """The desired nodes, in the order in which they are to join."""
        return self.desired.specs(self.slot)

    def node_at(self, address: str) -> Node | None:
        return node_at(address, self.world.nodes)

    def node_of(self, spec: NodeSpec) -> Node | None:
        """The platform's node for a desired one, in any state; ``None`` if another is there."""
        node = self.node_at(spec.address)
        same = node is not None and identity(node.spec) == identity(spec)
        return node if same and not self.desired.replaces(node) else None

    def facts_of(self, spec: NodeSpec) -> FrontEndFacts | None:
        member = self.member_of(spec)
        return member.facts if member is not None else self.world.node_facts.get(spec.name)

    def is_up(self, spec: NodeSpec) -> bool:
        node = self.node_of(spec)
        running = node is not None and node.state is NodeState.RUNNING
        return running and self.facts_of(spec) is not None

    @cached_property
    def leftovers(self) -> tuple[Node, ...]:
        desired = {identity(spec) for spec in self.targets}
        held = {m.server.address for m in self.world.members} | self.kept_addresses
        outside = (n for n in self.world.nodes if n.spec.address not in held)
        replaces = self.desired.replaces
        return tuple(n for n in outside if identity(n.spec) not in desired or replaces(n))

    @cached_property
    def blocking(self) -> tuple[Node, ...]:
        """Leftovers in the new nodes' places, and before those exist, of another revision."""
        names = {s.name for s in self.targets}
        if not any(map(self.node_of, self.targets)):
            own = (
                n.spec for n in self.leftovers if n.spec.image_digest == self.desired.image.digest
            )
            names |= {spec.name for spec in own if spec.revision != self.desired.revision}
        addresses = {s.address for s in self.targets}
        return tuple(
            n for n in self.leftovers if n.spec.name in names or n.spec.address in addresses
        )

    # Members

    def member_of(self, spec: NodeSpec) -> Member | None:
        return next((m for m in self.world.members if m.server.address == spec.address), None)

    def place_of(self, member: Member) -> NodeSpec | None:
        """The desired node at a member's address, even if another machine is there."""
        return next((s for s in self.targets if s.address == member.server.address), None)

    def target_of(self, member: Member) -> NodeSpec | None:
        """The desired node that a member runs on, ``None`` for an old member."""
        return self._targets_there.get(member.server.address)

    @cached_property
    def _targets_there(self) -> dict[str, NodeSpec]:
        return {spec.address: spec for spec in self.targets if self.node_of(spec) is not None}

    @cached_property
    def new(self) -> tuple[Member, ...]:
        """Members of the new generation, by server id: the first one joined first."""
        return tuple(m for m in self.world.members if self.target_of(m) is not None)

    @cached_property
    def old(self) -> tuple[Member, ...]:
        return tuple(m for m in self.world.members if self.target_of(m) is None)

    @cached_property
    def waiting(self) -> tuple[NodeSpec, ...]:
        """Desired nodes that are not members yet, in the order in which they are to join."""
        return tuple(s for s in self.targets if self.member_of(s) is None)

    @cached_property
    def leader(self) -> Member | None:
        return self.world.leader

    @property
    def old_leads(self) -> bool:
        return self.leader is not None and self.target_of(self.leader) is None

    @property
    def successor(self) -> Member | None:
        """The new member that is to lead: the first that joined, because all later ones know it."""
        return self.new[0] if self.new else None

    def is_preferred_leader(self, member: Member) -> bool:
        return self.old_leads and member is self.successor

    def is_replaced(self, member: Member) -> bool:
        return self.desired.replaces(member.node, member.server.address)

    def caught_up(self, member: Member) -> bool:
        """Whether it was observed healthy, and near enough to the end of the leader's log."""
        if member.health is not Health.HEALTHY or member.raft is None:
            return False
        if member.is_leader:
            return True
        near = member.lag is not None and member.lag <= self.desired.gates.max_lag_records
        return near and member.raft.state is RaftState.FOLLOWER

    def counts(self, member: Member) -> bool:
        """Whether a member counts for the quorum.

        During a hand-over there is no leader to compare logs with, so an answer is enough.
        """
        return self.caught_up(member) if self.handing_over is None else answers(member)

    @cached_property
    def down(self) -> tuple[Member, ...]:
        return tuple(m for m in self.world.members if not self.counts(m))

    @cached_property
    def quorum(self) -> Quorum:
        voters = len(self.world.members)
        return Quorum(voters, voters - len(self.down))

    # Another schema, and the generation that a cut-over leaves

    @cached_property
    def schema(self) -> Schema | None:
        return schema_of(self.world)

    @cached_property
    def changes_schema(self) -> bool:
        required = self.desired.image.schema
        return required != UNKNOWN_SCHEMA and self.schema not in (None, required)

    @property
    def goes_back(self) -> bool:
        """Whether the leader is yet to change to an older release of the same schema."""
        running = self.leader.version if self.leader is not None and self.old_leads else None
        is_older = version_key(self.desired.image.version) < version_key(running or "")
        return is_older and not self.changes_schema

    @cached_property
    def single(self) -> Member | None:
        """The zone's only server, if it is to be replaced: no roll can do that with a quorum."""
        is_single = len(self.old) == len(self.world.members) == 1
        is_rolled = not self.swaps and self.desired.replacement is None
        return self.old[0] if is_single and is_rolled else None

    @property
    def needs_cut_over(self) -> bool:
        return self.changes_schema or self.single is not None

    @cached_property
    def method(self) -> MethodName:
        cut = self.desired.cut
        if cut.method != "auto":
            return cut.method
        return "stand-by" if cut.rehearsal and cut.rehearsal.ahead_proven else "offline"

    @property
    def cutting(self) -> bool:
        return self.world.cutting

    @cached_property
    def kept_addresses(self) -> frozenset[str]:
        """Addresses of the old generation that the last cut-over stopped and may bring back."""
        return frozenset(server.address for server in self.world.kept_servers)

    @cached_property
    def kept(self) -> tuple[Node, ...]:
        kept = self.kept_addresses - {m.server.address for m in self.world.members}
        return tuple(node for node in self.world.nodes if node.spec.address in kept)

    @cached_property
    def growing(self) -> bool:
        """Whether the zone has come out of a cut-over, and its second server is not in service yet.

        Both voters are needed, so the quorum is unavoidably lost until the second has the log.
        """
        members = len(self.world.members)
        if served_cutover(self.world) is None or self.old:
            return False
        return members == 1 < self.desired.size or len(self.down) == members - 1 == 1

    # What an interrupted rollout leaves behind

    @cached_property
    def handing_over(self) -> Member | None:
        """The old leader, if a hand-over has stopped it and no other server leads yet.

        The only old member is then stopped and masked, and all new members answer.
        """
        if any(m.is_leader for m in self.world.members) or len(self.old) != 1:
            return None
        old = self.old[0]
        size = self.desired.size - (self.desired.replacement is not None or self.swaps)
        complete = len(self.new) == size and all(answers(m) for m in self.new)
        return old if complete and is_stopped_and_masked(old) else None

    @cached_property
    def interrupted(self) -> Member | None:
        """The one member that may be down because a step of ours was interrupted.

        It is a new one that was being joined or restarted, or whose machine vanished; or an old
        one, stopped and masked, at a point where the plan retires old ones.
        """
        if self.exchanged:
            return self.exchanged[0]
        if len(self.down) != 1 or self.needs_cut_over:
            return None
        member = self.down[0]
        if self.is_replaced(member):
            return member
        if parked(member):
            return None
        spec = self.target_of(member)
        if spec is not None:
            node = self.node_of(spec)
            vanished = node is not None and node.state is NodeState.VANISHED
            return member if vanished or member.facts is not None else None
        complete = len(self.new) == self.desired.size
        return (
            member
            if is_stopped_and_masked(member) and (complete or self.exceeds_desired_size)
            else None
        )

    @cached_property
    def exchanged(self) -> tuple[Member, ...]:
        """Members that are down and that a swap brings back, by server id.

        There are several if a machine vanished while another one was being swapped.
        """
        here = (m for m in self.down if self.swaps and self.place_of(m) and not parked(m))
        return tuple(m for m in here if self._is_half_swapped(m))

    def _is_half_swapped(self, member: Member) -> bool:
        """Whether an interrupted swap may have left this server down.

        True if it is stopped and masked, if its machine is gone, if the new machine is there but
        not in service yet, or if it runs the image that is abandoned. A machine that is switched
        off was not left by a swap, and may be switched on again with all its data.
        """
        node = member.node
        if node is not None and node.state is NodeState.STOPPED:
            return False
        if is_stopped_and_masked(member) or is_machine_gone(member):
            return True
        if node is None:
            return False
        if node.spec.build == self.desired.build:
            return member.facts is not None or member.raft is None
        return node.spec.build == self.desired.aborted_build

    @property
    def exceeds_desired_size(self) -> bool:
        """Whether an old member has to leave before the next join (strategy ``one-by-one``)."""
        return self.desired.strategy == "one-by-one" and len(self.world.members) > self.desired.size

    # Sources of copies

    @cached_property
    def source(self) -> Member | None:
        return self.copy_source_for(None)

    def copy_source_for(self, member: Member | None) -> Member | None:
        """Another member to copy from: old ones first, which are known to work; the leader last."""
        in_sync = (m for m in (*self.old, *self.new) if self.caught_up(m) and m.facts is not None)
        # Not by the mark: a plan made without a leader counts on a comparison that is yet to come.
        sound = (m for m in in_sync if m.comparison is None or m.comparison.is_equal)
        others = (m for m in sound if m is not member)
        return min(others, key=lambda m: m.is_leader, default=None)
