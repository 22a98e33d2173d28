"""The master zone. Its log must never lose a record that a slave has: replication would end."""

from collections.abc import Iterator, Sequence

from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.federation import NO_RECORD, Peer
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Server
from onebaton.zone.federation import findings
from onebaton.zone.federation.federated import NO_SERVICE, Federated


class Master(Federated):
    def _links(self) -> dict[Peer, str]:
        peers = self.zones.list_zones(self.own.endpoint)
        return {peer: peer.endpoint for peer in peers if peer.id != self.own.id}

    def _publish(self) -> None:
        self.zones.rewrite(self.master, ("zone_pool", self.own.id))

    def require_all_applied(self, leader: SshTarget) -> None:
        # oned may send a record to the slaves before it is committed.
        if self.nodes.has_unapplied(leader):
            raise StepFailedError(
                f"{leader.name} stopped during a write that a slave may have already",
                resolution="Run the same command again.",
            )

    def require_reversible(self, cutover: CutoverRecord, old: Sequence[SshTarget]) -> None:
        if (cut_index := cutover.cut_index) is None:
            return
        self._refuse(
            Finding(
                "slave-ahead",
                f"zone {peer.name} has records that the master's old servers lack",
                f"it has record {index}, and the cut was at {cut_index}",
                "Replication to it would end. To return to the old release, restore a backup of "
                "it, which takes these records from the slaves (docs/federation.md).",
            )
            for peer, index in self._read_slaves(old[0]).items()
            if index > cut_index
        )

    def prepare_rollback(self, cutover: CutoverRecord, old: Sequence[SshTarget]) -> None:
        self.require_reversible(cutover, old)

    def resynchronise(self, host: SshTarget, server: Server) -> None:  # noqa: ARG002
        """Take the records that came after the backup from the slave that has most of them."""
        last, slaves = self.nodes.last_applied(host), self._read_slaves(host)
        if max(slaves.values(), default=NO_RECORD) <= last.index:
            return
        furthest = max(slaves, key=slaves.__getitem__)
        first, *later = self.zones.records_from(furthest.endpoint, last.index)
        if first != last:
            raise RefusedError(
                f"zone {furthest.name} is ahead of the backup, and lacks the records in between",
                details=[f"its log does not have the backup's record {last.index}"],
                resolution="Choose a newer backup: onebaton backup list",
            )
        self.nodes.replay(host, later)
        self.reporter.note(f"{len(later)} shared changes were taken from zone {furthest.name}")

    def _read_slaves(self, host: SshTarget) -> dict[Peer, int]:
        """Read each slave's last record. The master may be down, so a database lists them."""
        indexes = {}

        def read() -> Iterator[Finding]:
            for peer in self.nodes.stored_zones(host):
                try:
                    if peer.id != self.own.id:
                        indexes[peer] = self.zones.last_record(peer.endpoint)
                except NO_SERVICE as error:
                    if peer.name not in self.unchecked:
                        yield findings.unreachable(peer, error.message)

        self._refuse(read())
        return indexes
