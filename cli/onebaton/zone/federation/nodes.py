"""The federated log in the databases of this zone's machines, over ssh."""
# ruff: noqa: S608 - statements are put together from numbers and constants alone

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from xml.etree import ElementTree

from onebaton.core.errors import RefusedError, UnavailableError, ZoneRefusal
from onebaton.core.model.federation import NO_RECORD, FederatedRecord, Peer
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import xmlrpc_endpoint
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S
from onebaton.machines.node.database.mariadb import sql
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.machines.node.migration.rpc import api_on_node
from onebaton.machines.node.raft import raft_log
from onebaton.zone.federation.api import APPLIED, FEDERATED, NO_CHANGE, read_peer

#: On a leader: a directory for each ``delserver`` that it got, named after term and server id.
DELETIONS = "/run/onebaton-deletions"
#: ``oned``'s error code for a call that it has begun to execute.
ACTION = 2048
_READING = "reading the federated log"


@dataclass(frozen=True, slots=True)
class SshFederatedNodes:
    """The port ``FederatedNodes``."""

    nodes: NewNodes
    session: Callable[[], Secret]

    def stored_zones(self, host: SshTarget) -> Sequence[Peer]:
        rows = self.nodes.own(host).rows("SELECT HEX(body) FROM zone_pool", what="reading zones")
        bodies = (bytes.fromhex(body).decode("utf-8", "replace") for (body,) in rows)
        return [read_peer(ElementTree.fromstring(body)) for body in bodies]  # noqa: S314 - oned's

    def last_applied(self, host: SshTarget) -> FederatedRecord:
        rows = self.nodes.own(host).rows(
            f"SELECT fed_index, sqlcmd FROM logdb WHERE {FEDERATED} AND {APPLIED} "
            "ORDER BY fed_index DESC LIMIT 1",
            what=_READING,
        )
        index, sqlcmd = rows[0] if rows else (NO_RECORD, "")
        return FederatedRecord(int(index), str(sqlcmd))

    def has_unapplied(self, host: SshTarget) -> bool:
        statement = f"SELECT {APPLIED} FROM logdb WHERE {FEDERATED} ORDER BY fed_index DESC LIMIT 1"
        return self.nodes.own(host).rows(statement, what=_READING) == [("0",)]

    def replay(self, host: SshTarget, records: Sequence[FederatedRecord]) -> None:
        own, now = self.nodes.own(host), int(time.time())
        applied, term = map(
            int, own.rows(sql("machines/node/raft/last_applied.sql"), what=_READING)[0]
        )
        if records[0].index <= applied:
            raise RefusedError(
                f"the slaves have another record {records[0].index} than the backup",
                resolution="The backup is from before another restore. Choose a newer one.",
            )
        ((encoding,),) = own.rows("SELECT @@character_set_database", what=_READING)
        entries = [raft_log.Record(r.index, term, now, r.index, r.sqlcmd) for r in records]
        # The lost local records leave gaps. Raft reads each record with its predecessor.
        entries += (
            raft_log.Record(records[-1].index + more, term, now, raft_log.NO_INDEX, NO_CHANGE)
            for more in (1, 2)
        )
        own.change(
            f"DELETE FROM logdb WHERE log_index > {applied} AND log_index <> {raft_log.NO_INDEX};\n"
            + raft_log.replay_script(entries, encoding),
            what="replaying the slave's records",
            timeout_s=LONG_TIMEOUT_S,
        )

    @contextmanager
    def close_address(self, host: SshTarget, *, limit_s: int) -> Iterator[None]:
        text = self.nodes.script(
            "zone/federation/close_address.sh", address=host.address, limit_s=limit_s
        )
        with self.nodes.ssh.pipe(
            host, text, stdin=True, timeout_s=limit_s + SHORT_TIMEOUT_S
        ) as pipe:
            try:
                if not pipe.stdout.readline():
                    raise UnavailableError(f"{host.name} did not close its own address")
                yield
            finally:
                pipe.finish(timeout_s=SHORT_TIMEOUT_S, what=f"closing the address of {host.name}")

    def delete_once(self, leader: SshTarget, server_id: int, *, term: int) -> bool:
        nodes, mark = self.nodes, f"{DELETIONS}/{term}-{server_id}"
        if nodes.run(leader, f"[ ! -d {mark} ] || echo yes", "reading the deletions").strip():
            return False
        # One script makes the mark and the call, also if this run dies.
        marking = f"mkdir -p {DELETIONS}; mkdir {mark}"
        api = api_on_node(nodes, leader, self.session(), before=marking)
        try:
            api.delete_server(xmlrpc_endpoint(leader.name, nodes.port), server_id)
        except ZoneRefusal as refusal:
            if refusal.code != ACTION:
                nodes.run(leader, f"rmdir {mark}", "forgetting a refused deletion")
            raise
        return True

    def forget_deletions(self, leader: SshTarget) -> None:
        self.nodes.run(leader, f"rm -rf {DELETIONS}", "forgetting the deletions")
