"""Compares the nodes with the repository, and chooses the revision that a rollout leads to."""

import contextlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import ConfigError
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node, NodeState
from onebaton.core.model.world import Member, World
from onebaton.core.util.lists import grouped
from onebaton.machines.definition.difference import (
    HIDING_ALL,
    describe_difference,
    only_declares_more,
)
from onebaton.machines.definition.records import Definition, find_record
from onebaton.machines.node_files.overlay.fetch import ServerFiles
from onebaton.machines.node_files.overlay.in_effect import (
    has_values,
    list_changed_files,
    record_as_applied,
)
from onebaton.machines.node_files.overlay.model import Overlay
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.upgrade.rollout.progress import RolloutRecord
from onebaton.usecases.shared.target.overlay import read_own_image


@dataclass
class Revisions:
    context: Context
    image: Image
    world: World

    @cached_property
    def _present(self) -> Mapping[Node, Definition]:
        """A node that has the repository's values already counts as created with them."""
        overlay = self._wanted.overlay if self._up_to_date else {}
        return {
            node: replace(one, overlay=overlay) if node in self._up_to_date else one
            for node, one in self._recorded.items()
        }

    @cached_property
    def _up_to_date(self) -> Mapping[Node, ServerFiles]:
        """The serving nodes whose overlay differs from the repository, but whose values do not."""
        try:
            wanted = self._wanted
        except ConfigError:
            return {}
        differing = {}
        for member in self.world.members:
            known = self._recorded.get(member.node) if member.node and member.facts else None
            if known and known.settings == wanted.settings and known.overlay != wanted.overlay:
                differing[member.host] = member, known.overlay
        answers = on_each([*differing], lambda host: self._read_if_equal(*differing[host]))
        found = ((node, answers.get(node.host)) for node in self._recorded)
        return {node: files for node, files in found if isinstance(files, ServerFiles)}

    def _read_if_equal(self, member: Member, former: Overlay) -> ServerFiles | None:
        context, wanted = self.context, self._wanted.overlay
        if not (image := read_own_image(context, member)):
            return None
        server = ServerFiles(member.host.name, context.inspector.read_edited(member.host), image)
        if not has_values(server, former, wanted):
            return None
        changed = list_changed_files(former, wanted)
        return None if context.overlays.has_unread(member.host, changed) else server

    @cached_property
    def _recorded(self) -> Mapping[Node, Definition]:
        """The nodes' definitions, without unknown ones and those kept for a rollback."""
        definitions, records = self.context.definitions, self.context.definitions.load()
        found = {node: definitions.read(find_record(records, node)) for node in self._nodes}
        running = (n for n in self._nodes if found[n] is None and n.state is NodeState.RUNNING)
        hosts = [node.host for node in running if node.spec.name not in self.world.unseen]
        seen = on_each(hosts, self.context.inspector.observe_definition)
        answers = ((node, known or seen.get(node.host)) for node, known in found.items())
        return {node: answer for node, answer in answers if isinstance(answer, Definition)}

    @cached_property
    def _nodes(self) -> list[Node]:
        kept = {server.address for server in self.world.kept_servers}
        return [node for node in self.world.nodes if node.spec.address not in kept]

    @cached_property
    def _groups(self) -> dict[int, list[Node]]:
        """The nodes of the image, by revision."""
        own = (node for node in self._nodes if node.spec.image_digest == self.image.digest)
        return grouped((node.spec.revision, node) for node in own)

    @cached_property
    def _unfinished(self) -> RolloutRecord | None:
        return self.context.notes.rollout.load()

    @cached_property
    def _begun(self) -> list[Node]:
        """The new nodes of an unfinished rollout to the image."""
        record = self._unfinished
        is_own = record is not None and record.digest == self.image.digest
        return self._groups.get(record.revision, []) if record and is_own else []

    @property
    def old_leads(self) -> bool:
        leader = self.world.leader
        return leader is not None and leader.node not in self._begun and not self.world.cutting

    @property
    def is_committed(self) -> bool:
        """The leader is changing or has changed: the zone is completed before anything else."""
        members = self.world.members
        is_whole = len(members) >= self.context.config.zone.size and self.world.quorum.holds
        is_complete = is_whole and all(member.node in self._begun for member in members)
        return bool(self._begun) and not self.old_leads and not is_complete

    @property
    def is_superseded(self) -> bool:
        """The repository differs from the unfinished rollout's nodes, or is invalid by now."""
        with contextlib.suppress(ConfigError):
            return self._differs_from(self._begun)
        return True

    @cached_property
    def _can_update(self) -> bool:
        """New nodes get further declared items in place, before the leader changes."""
        present = (self._present[node] for node in self._begun if node in self._present)
        is_open = bool(self._begun) and self.old_leads
        return is_open and all(only_declares_more(one, self._wanted) for one in present)

    @property
    def _wanted(self) -> Definition:
        return self.context.definitions.wanted

    @cached_property
    def chosen(self) -> int:
        if self.is_committed or self._can_update:
            return self._begun[0].spec.revision
        serving = {m.node.spec.revision for m in self.world.members if m.node is not None}
        fitting = (n for n in self._list_fitting() if n >= 0 and not self._is_retired(n))
        own = (
            node.spec for node in self.world.nodes if node.spec.image_digest == self.image.digest
        )
        unused = 1 + max([-1, *(spec.revision for spec in own)])
        record = self._unfinished
        if record is not None and record.digest == self.image.digest:
            unused = max(unused, record.revision)
        return max(fitting, key=lambda number: (number in serving, number), default=unused)

    def _is_retired(self, revision: int) -> bool:
        """Whether an unfinished rollout has taken these nodes out of the zone.

        A revert creates them again: a former leader's log may have records that the zone lacks.
        """
        nodes = self._groups[revision]
        is_serving = any(member.node in nodes for member in self.world.members)
        return self._unfinished is not None and nodes != self._begun and not is_serving

    @property
    def for_rehearsal(self) -> int:
        """Return the revision of a rehearsal's kept node, unless the repository has changed."""
        kept = (number for number in self._list_fitting() if number < 0)
        return next(kept, min([0, *self._groups]) - 1)

    def _list_fitting(self) -> list[int]:
        return [number for number, nodes in self._groups.items() if not self._differs_from(nodes)]

    def _differs_from(self, nodes: Iterable[Node]) -> bool:
        return bool(self.describe(nodes, HIDING_ALL))

    def describe(self, nodes: Iterable[Node | None], scanner: SecretScanner) -> tuple[str, ...]:
        """How the repository differs from these nodes."""
        present = [self._present[node] for node in nodes if node and node in self._present]
        lines = (
            line for one in present for line in describe_difference(one, self._wanted, scanner)
        )
        return tuple(dict.fromkeys(lines))

    def record(self) -> None:
        """Store what was observed, and what the rollout is about to add. It needs the lock."""
        definitions, records = self.context.definitions, self.context.definitions.load()
        for node, present in () if self.is_committed else self._present.items():
            now = self._wanted if self._can_update and node in self._begun else present
            if definitions.read(find_record(records, node)) != now:
                if server := self._up_to_date.get(node):
                    applied = record_as_applied(server, now.overlay)
                    self.context.overlays.write_record(node.host, applied)
                definitions.record(node, now)
