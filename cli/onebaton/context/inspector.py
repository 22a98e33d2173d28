"""Read-only searches of front-ends: what an operator has added to them, or changed."""

from collections.abc import Sequence
from dataclasses import dataclass

from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import Reference
from onebaton.machines.definition.records import Definition
from onebaton.machines.definition.unrecorded import UnrecordedNodes
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node_files.changes import Edited
from onebaton.machines.node_files.edits import NodeEdits, read_edits
from onebaton.machines.node_files.references import find_references
from onebaton.upgrade.adoption import inventory
from onebaton.upgrade.rollback.edits.search import EditSearch


@dataclass(frozen=True)
class Inspector(NodeAdapter):
    def take_inventory(self, hosts: Sequence[SshTarget]) -> inventory.Inventory:
        return inventory.take(self.ssh, hosts, self.config.database.name)

    def find_references(self, hosts: Sequence[SshTarget]) -> tuple[Reference, ...]:
        """Find the addresses and paths that the machines' files and the database refer to."""
        fates = self.config.fates
        paths = [entry for entry in (*fates.baked, *fates.carried) if entry.startswith("/")]
        return find_references(
            self.ssh, hosts, database=self.config.database.name, vips=self._addresses, paths=paths
        )

    def read_edited(self, host: SshTarget) -> Edited:
        """Read the configuration files that differ from their packages."""
        return read_edits(self.ssh, host, self._addresses)

    def read_inherited(self, new: Sequence[SshTarget], since: float) -> str:
        """Read what these nodes had inherited of the configuration at that time."""
        return self._edit_search.read_inherited(new, since)

    def find_edits(
        self, new: Sequence[SshTarget], old: Sequence[SshTarget], since: float, inherited: str
    ) -> tuple[Finding, ...]:
        """Find the edits on the new nodes that the old servers lack."""
        return tuple(self._edit_search.find(new, old, since, inherited))

    @property
    def _edit_search(self) -> EditSearch:
        return EditSearch(NodeEdits(self.ssh, self.config, self.reporter, self.clock))

    def observe_definition(self, host: SshTarget) -> Definition:
        """Read the settings of a node that has no record of them."""
        return UnrecordedNodes(self.ssh, self.config, self.reporter, self.clock).observe(host)

    @property
    def _addresses(self) -> list[str]:
        return [vip.address for vip in self.config.zone.vips]
