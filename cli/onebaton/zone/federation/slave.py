"""A slave zone. Its server list is a shared row: a change goes to the master, and returns later.

Raft allows one change of the list at a time, so none begins while another may be on its way.
"""

from collections.abc import Sequence

from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.federation import MASTER_ID, Peer
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member
from onebaton.core.model.zone import Server, Zone
from onebaton.core.series.catalogue import supports_grpc
from onebaton.zone.federation import findings
from onebaton.zone.federation.federated import Federated

_CHANGED = "the zone's server list was changed through the master meanwhile"
_REPLAN_REMEDY = "Run the same command again to plan from the current state."


class Slave(Federated):
    def _links(self) -> dict[Peer, str]:
        peers = self.zones.list_zones(self.own.endpoint)
        return {peer: self.own.endpoint for peer in peers if peer.id == MASTER_ID}

    def _publish(self) -> None:
        self._settle(self.own.endpoint)

    def _settle(self, leader: str) -> tuple[Server, ...]:
        """Make the leader's list and the master's equal, and return it.

        If they differ when nothing is on its way, onebaton has written the leader's: in a cut-over,
        a rollback or a recovery.
        """
        theirs = self.api.zone(self.master).servers
        self._wait_replicated(leader)
        own = self.api.zone(leader).servers
        if self.api.zone(self.master).servers != theirs:
            raise RefusedError(_CHANGED, resolution=_REPLAN_REMEDY)
        if own != theirs:
            self.zones.publish_servers(self.master, own)
            self._wait_replicated(leader)
        return own

    def prepare_list_change(self, leader: Member, planned: Zone) -> None:
        settled = self._settle(leader.server.endpoint)
        if settled != planned.servers and not leader.server.is_solo:
            raise RefusedError(_CHANGED, resolution=_REPLAN_REMEDY)

    def prepare_addition(self, leader: Member) -> None:
        self._wait_replicated(leader.server.endpoint)
        self.nodes.forget_deletions(leader.host)

    def delete_server(self, leader: Member, server_id: int) -> None:
        """Each ``delserver`` lowers the leader's quorum, also one that does not reach the master.

        So it is never repeated: the second attempt changes only the master's list.
        """
        endpoint = leader.server.endpoint
        listed = self._settle(endpoint)
        term = self.api.raft_status(endpoint).term
        if not self.nodes.delete_once(leader.host, server_id, term=term):
            self.zones.publish_servers(self.master, [s for s in listed if s.id != server_id])
        self._wait_replicated(endpoint)

    def require_reversible(self, cutover: CutoverRecord, old: Sequence[SshTarget]) -> None:
        if cutover.state is CutoverState.SERVED:
            self._require_resumable(old)
            if not supports_grpc(cutover.old_release):
                self._require_called_by_xmlrpc()

    def prepare_rollback(self, cutover: CutoverRecord, old: Sequence[SshTarget]) -> None:
        """The old servers must not replay the new lists: with one entry, each would win alone."""
        if cutover.state is CutoverState.SERVED:
            self.zones.withdraw_servers(self.master, after=self._require_resumable(old))

    def resynchronise(self, host: SshTarget, server: Server) -> None:
        if not server.grpc:
            self._require_called_by_xmlrpc()
        self.zones.withdraw_servers(self.master, after=self._require_resumable([host]))
        self.zones.publish_servers(self.master, (server,))

    def _require_called_by_xmlrpc(self) -> None:
        """A master does not fall back to it."""
        if supports_grpc(self.api.version(self.master)):
            listed = self.zones.list_zones(self.master)
            self._refuse(
                findings.called_by_grpc(z) for z in listed if z.id == self.own.id and z.grpc
            )

    def _require_resumable(self, hosts: Sequence[SshTarget]) -> int:
        """The last record that all these databases have, if the master can resume after it."""
        index = min(self.nodes.last_applied(host).index for host in hosts)
        if self.zones.count_after(self.master, index) is None:
            raise RefusedError(
                f"the master cannot bring the database on {hosts[0].name} up to date",
                details=[findings.lacks(index)],
                resolution="Keep the servers that run, or restore a newer backup.",
            )
        return index
