"""What a zone's role in a federation adds to the steps of a roll and of a cut-over."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.federation import FederatedZone
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import Server, Zone
from onebaton.core.ports import ZoneApi


@dataclass(frozen=True)
class Role:
    """The role of a standalone zone, and the interface of the master's and the slave's."""

    api: ZoneApi

    def reached_in(self, world: World) -> Self:  # noqa: ARG002
        """The same role, at the leader's own address as long as no machine has the virtual IP."""
        return self

    def survey(self) -> tuple[FederatedZone, ...]:
        """Observe all zones. Read-only."""
        return ()

    # The server list

    def prepare_list_change(self, leader: Member, planned: Zone) -> None:
        """Refuse unless the server list can be changed now, and is the one that was planned on."""

    def prepare_addition(self, leader: Member) -> None:
        """Right before a server is listed."""

    def delete_server(self, leader: Member, server_id: int) -> None:
        self.api.delete_server(leader.server.endpoint, server_id)

    # A front-end without Raft

    def publish_vip(self, old: SshTarget) -> None:
        """List its new virtual IP as the zone's endpoint, and refuse: other zones have to move."""

    def require_called_at_vip(self, old: SshTarget) -> None:
        """Refuse if replication depends on its own address, which ends with the cut."""

    # A change of the leader

    def require_in_sync(self, *, with_tables: bool) -> None:
        """Refuse unless a change on the master reaches the zones that depend on this one."""

    def require_all_applied(self, leader: SshTarget) -> None:
        """Fail the cut if another zone may have a record that the stopped leader has not."""

    def announce(self) -> None:
        """Resume replication under a new leader, and tell the other zones its server list.

        The zone serves, so a failure is only a warning. :meth:`verify` repeats this.
        """

    def verify(self) -> tuple[Sequence[Finding], str]:
        """Bring the shared tables in sync; returns the failures, and what was proved."""
        return (), ""

    # A return to an earlier database

    def require_reversible(self, cutover: CutoverRecord, old: Sequence[SshTarget]) -> None:
        """Refuse a rollback after which replication could not resume. Read-only."""

    def prepare_rollback(self, cutover: CutoverRecord, old: Sequence[SshTarget]) -> None:
        """Right before the new servers are stopped."""

    def resynchronise(self, host: SshTarget, server: Server) -> None:
        """Fit a restored database into the federation before its first start, or refuse."""
