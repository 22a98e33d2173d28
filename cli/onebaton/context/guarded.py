"""What only one machine has: users' disks and running operations. No removal may lose them."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from onebaton.context.connected import Connected
from onebaton.core.model.node import Node, SshTarget, machine_of
from onebaton.zone.localfiles.adapter import SshDisks
from onebaton.zone.localfiles.archives import Archives
from onebaton.zone.localfiles.mover import Mover
from onebaton.zone.localfiles.notes import FileNotes
from onebaton.zone.localfiles.ports import Disks
from onebaton.zone.localfiles.removal import Added, RemovalGuard

if TYPE_CHECKING:
    from onebaton.upgrade.operations.handover.driver_results import DriverResults, Run
    from onebaton.upgrade.operations.handover.ports import Drivers
    from onebaton.upgrade.operations.ports import Operations


class Guarded(Connected):
    #: The change that holds the zone's lock.
    run: "Run | None" = None

    @cached_property
    def disks(self) -> Disks:
        return SshDisks(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def archives(self) -> Archives:
        return Archives(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def mover(self) -> Mover:
        is_clone = self.config.clone is not None
        notes, accepted = FileNotes(self.store), self.accepted.items
        return Mover(self.disks, self.reporter, notes, is_clone, accepted, self._require_lock)

    @cached_property
    def operations(self) -> "Operations":
        from onebaton.upgrade.operations.adapter import SshOperations

        return SshOperations(self.ssh, self.open_api(60.0), self.config.database.name)

    @cached_property
    def drivers(self) -> "Drivers":
        from onebaton.upgrade.operations.handover.adapter import SshDrivers

        return SshDrivers(self.ssh, self.config, self.reporter, self.clock)

    @cached_property
    def driver_results(self) -> "DriverResults":
        from onebaton.upgrade.operations.handover.driver_results import DriverResults

        return DriverResults(
            self.drivers,
            self.operations,
            self.mover,
            self.notes.drivers,
            self.clock,
            self.reporter,
            self.config.deadline_factor,
            self.accepted.items,
            lambda: self.run,
        )

    @cached_property
    def removal(self) -> RemovalGuard:
        return RemovalGuard(
            self.mover,
            lambda: self.frontends.configuration,
            self.find_servers,
            self._list_kept,
            self._list_added,
            is_vanished_safe=self.config.platform.kind == "podman",
        )

    @cached_property
    def removal_checks(self) -> list[Callable[[], None]]:
        """What the running step requires right before a node is destroyed."""
        return []

    def _clear_for_removal(self, nodes: Sequence[Node]) -> None:
        if not self.removal.gives_up_all and self.config.clone is None:
            self.driver_results.clear_for_removal(nodes)
        self.removal.clear(nodes)
        self._require_lock()
        for check in self.removal_checks:
            check()
        if self.zone_lock is not None:
            self.zone_lock.forget([node.host for node in nodes])

    def _require_lock(self) -> None:
        if self.zone_lock is not None:
            self.zone_lock.require()

    def _list_kept(self) -> list[SshTarget]:
        record, nodes = self.notes.cutover.load(), self.platform.nodes()
        return [machine_of(server, nodes) for server in record.kept_servers] if record else []

    def _list_added(self, hosts: Sequence[SshTarget]) -> Added:
        from onebaton.upgrade.adoption.inventory import list_edited_paths

        inventory = self.inspector.take_inventory(hosts)
        return list_edited_paths(inventory, self.config), inventory.unread
