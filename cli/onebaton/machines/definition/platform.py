"""Adds revisions to a platform, which knows a node only by its name, address and image."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from typing import cast

from onebaton.core.model.hosts import Placement
from onebaton.core.model.node import Node, NodeSpec, NodeState, Preview
from onebaton.core.ports import Platform
from onebaton.machines.definition.records import Definitions, find_record


def with_revisions(platform: Platform, definitions: Definitions) -> Platform:
    return cast(Platform, _RevisedPlatform(platform, definitions))


@dataclass
class _RevisedPlatform:
    """It has the methods that take or return nodes, and passes the others on."""

    platform: Platform
    definitions: Definitions

    def __getattr__(self, name: str) -> object:
        return getattr(self.platform, name)

    def nodes(self) -> tuple[Node, ...]:
        records = self.definitions.load()
        return tuple(
            replace(node, spec=replace(node.spec, revision=record.revision))
            if (record := find_record(records, node))
            else node
            for node in self.platform.nodes()
        )

    def pending(self, desired: Sequence[NodeSpec]) -> tuple[str, ...]:
        return self.platform.pending(_without_revisions(desired))

    def preview(self, desired: Sequence[NodeSpec]) -> Preview:
        return self.platform.preview(_without_revisions(desired))

    def place(self, desired: Sequence[NodeSpec]) -> Placement:
        return self.platform.place(_without_revisions(desired))

    def apply(self, desired: Sequence[NodeSpec], recreate: Collection[str] = ()) -> None:
        nodes = self.nodes()
        there = {n.spec.name: n.spec for n in nodes if n.state is not NodeState.VANISHED}
        made = [spec for spec in desired if there.get(spec.name) != spec or spec.name in recreate]
        self.definitions.announce(made, nodes)
        revised = (
            spec.name for spec in made if there.get(spec.name, spec).revision != spec.revision
        )
        self.platform.apply(_without_revisions(desired), {*recreate, *revised})
        self.definitions.settle(self.platform.nodes())


def _without_revisions(specs: Sequence[NodeSpec]) -> tuple[NodeSpec, ...]:
    return tuple(replace(spec, revision=0) for spec in specs)
