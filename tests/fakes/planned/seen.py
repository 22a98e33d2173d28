"""The small model of a zone as an observation shows it, with changes that a test makes to it."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace

from tests.fakes.desired import SCHEMA, desired
from tests.fakes.planned.zone import Lab, zone

from onebaton.core.model.cutover import CutoverPhase, CutoverRecord
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.steps.prediction import stopped


@dataclass
class SeenZone:
    """A zone where things are seen otherwise than they are; members are named by their place."""

    lab: Lab
    seen: list[Callable[[World], World]] = field(default_factory=list, kw_only=True)

    def member(self, place: int, **changes: object) -> None:
        """Change what is seen of a member."""

        def change(world: World) -> World:
            members = list(world.members)
            members[place] = replace(members[place], **changes)
            return replace(world, members=tuple(members))

        self.seen.append(change)

    def part(self, part: str, place: int, /, **changes: object) -> None:
        """Change a part of what is seen of a member: its ``server``, ``raft`` or ``facts``."""

        def change(world: World) -> World:
            members = list(world.members)
            changed = replace(getattr(members[place], part), **changes)
            members[place] = replace(members[place], **{part: changed})
            return replace(world, members=tuple(members))

        self.seen.append(change)

    @property
    def world(self) -> World:
        """What is seen now."""
        world = self.lab.observe()
        for change in self.seen:
            world = change(world)
        return world


#: The generation that a cut-over left, and the record of that cut-over.
OLD = zone(desired(3)).observe()
PRIOR = CutoverRecord(
    zone=OLD.zone,
    leader_id=0,
    node="z-b1",
    schema=SCHEMA,
    version="6.10.0",
    image_digest="sha256:7",
    way="stand-by",
    phase=CutoverPhase.SERVED,
    began_at=100.0,
    cut_index=1000,
    served_at=102.5,
)


def cut_over(last_cutover: CutoverRecord | None = PRIOR, *, leader: int = 0) -> World:
    """The zone after that cut-over, with the nodes of both generations.

    :param leader: place of the server that leads.
    """
    new = zone(desired(3), slot="b", leader=leader, first_id=3).observe()
    kept = {m.host.name: stopped(m.facts) for m in OLD.members if m.facts is not None}
    nodes = (*OLD.nodes, *new.nodes)
    return replace(new, nodes=nodes, node_facts=new.node_facts | kept, last_cutover=last_cutover)
