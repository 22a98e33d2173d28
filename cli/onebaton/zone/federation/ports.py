"""What a federated zone needs of the other zones, and of its own machines."""

from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Protocol

from onebaton.core.model.federation import FederatedRecord, Peer, RowKey
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server


class FederationApi(Protocol):
    """XML-RPC to any zone. "This zone" is the configured one. Errors are those of ``ZoneApi``."""

    def list_zones(self, endpoint: str) -> Sequence[Peer]: ...

    def last_record(self, endpoint: str) -> int:
        """Index of the last federated record that a zone has applied, or ``NO_RECORD``."""

    def count_after(self, endpoint: str, index: int) -> int | None:
        """The number of federated records after this one; ``None`` if the log lacks it."""

    def records_from(self, endpoint: str, index: int) -> Sequence[FederatedRecord]:
        """The applied federated records from this index on."""

    def digests(self, endpoint: str) -> Mapping[RowKey, str]:
        """A digest of each row of the shared tables."""

    def rewrite(self, endpoint: str, row: RowKey) -> None:
        """Make the master write a user, group or zone unchanged, and so send it to all slaves."""

    def publish_endpoint(self, master: str, endpoint: str) -> None:
        """Set this zone's ``ENDPOINT`` at the master."""

    def publish_servers(self, master: str, servers: Sequence[Server]) -> None:
        """Replace this zone's server list at the master."""

    def withdraw_servers(self, master: str, *, after: int) -> None:
        """Empty the master's later records that change this zone's row."""


class FederatedNodes(Protocol):
    """This zone's machines, over ssh."""

    def stored_zones(self, host: SshTarget) -> Sequence[Peer]: ...

    def last_applied(self, host: SshTarget) -> FederatedRecord:
        """The last federated record that a database has applied; its index may be ``NO_RECORD``."""

    def has_unapplied(self, host: SshTarget) -> bool:
        """Whether a database has a federated record after its last applied record."""

    def replay(self, host: SshTarget, records: Sequence[FederatedRecord]) -> None:
        """Apply later records to a stopped master's database, and log them at their indexes."""

    def close_address(self, host: SshTarget, *, limit_s: int) -> AbstractContextManager[None]:
        """Delay all calls to the machine's own address in the block, for at most ``limit_s``."""

    def delete_once(self, leader: SshTarget, server_id: int, *, term: int) -> bool:
        """Call ``one.zone.delserver``; ``False`` if this leader has got that call before."""

    def forget_deletions(self, leader: SshTarget) -> None:
        """Allow :meth:`delete_once` for all ids again: a new server may get a deleted one's."""
