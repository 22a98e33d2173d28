"""Reads and changes the federated log and the shared tables of any zone, over XML-RPC.

No statement selects NULL, which ends ``oned``'s answer in the middle.
"""
# ruff: noqa: S608 - statements are put together from numbers and constants alone

import hashlib
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from xml.etree import ElementTree

from onebaton.core.errors import UnavailableError
from onebaton.core.model.federation import NO_RECORD, SHARED_TABLES, FederatedRecord, Peer, RowKey
from onebaton.core.model.zone import Server
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.raft import raft_log
from onebaton.machines.oned.answer_xml import parse_answer
from onebaton.machines.oned.api import PAGE, OneZone

#: Other records have the largest 64-bit number there, which SQLite stores as a real number.
FEDERATED = f"fed_index BETWEEN 0 AND {2**62}"
#: Not a record's own mark, which is wrong if the server received the record twice.
#: "+ 0" keeps the database on the index of the few federated records.
APPLIED = (
    "log_index + 0 BETWEEN 0 AND (SELECT MAX(log_index) FROM logdb "
    f"WHERE applied = '1' AND log_index BETWEEN 0 AND {2**62})"
)
NO_CHANGE = raft_log.encode(b"UPDATE zone_pool SET oid = oid WHERE oid = -1")
#: The argument of ``update`` calls that merges a template into the existing one.
MERGE = 1


def read_peer(zone: ElementTree.Element) -> Peer:
    paths = "ID", "NAME", "TEMPLATE/ENDPOINT", "TEMPLATE/ENDPOINT_GRPC"
    number, name, at, grpc = (zone.findtext(path, "") for path in paths)
    return Peer(int(number), name, at, grpc)


@dataclass(frozen=True, slots=True)
class OneFederation:
    """The port ``FederationApi``."""

    api: OneZone
    zone_id: int

    def list_zones(self, endpoint: str) -> Sequence[Peer]:
        return sorted(map(read_peer, self._read(endpoint, "zonepool.info")), key=lambda z: z.id)

    def last_record(self, endpoint: str) -> int:
        rows = self._query(
            endpoint,
            f"SELECT fed_index FROM logdb WHERE {FEDERATED} AND {APPLIED} "
            "ORDER BY fed_index DESC LIMIT 1",
        )
        return int(rows[0][0]) if rows else NO_RECORD

    def count_after(self, endpoint: str, index: int) -> int | None:
        ((first, count),) = self._query(
            endpoint,
            "SELECT COALESCE(MIN(fed_index), 0) AS lowest, COUNT(*) AS records FROM logdb "
            f"WHERE {FEDERATED} AND fed_index >= {index}",
        )
        return int(count) - 1 if int(count) and int(first) == index else None

    def records_from(self, endpoint: str, index: int) -> Sequence[FederatedRecord]:
        select = f"SELECT fed_index, sqlcmd FROM logdb WHERE {FEDERATED} AND {APPLIED} AND"
        rows = self._pages(endpoint, select, "fed_index", index)
        return [FederatedRecord(int(number), sqlcmd) for number, sqlcmd in rows]

    def digests(self, endpoint: str) -> Mapping[RowKey, str]:
        found = {}
        for table in SHARED_TABLES:
            columns = "userset, resource, rights, zone" if table == "acl" else "body"
            select = f"SELECT oid, {columns} FROM {table} WHERE"
            for oid, *values in self._pages(endpoint, select, "oid", 0):
                text = ",".join("".join(value.split()) for value in values)  # numbers, or base64
                found[table, int(oid)] = hashlib.sha256(text.encode()).hexdigest()
        return found

    def rewrite(self, endpoint: str, row: RowKey) -> None:
        table, oid = row
        self.api.request(endpoint, f"{table.removesuffix('_pool')}.update", oid, "", MERGE)

    def publish_endpoint(self, master: str, endpoint: str) -> None:
        self.api.request(master, "zone.update", self.zone_id, f'ENDPOINT = "{endpoint}"', MERGE)

    def publish_servers(self, master: str, servers: Sequence[Server]) -> None:
        body = str(self.api.request(master, "zone.info", self.zone_id, False)).encode()
        changed = object_xml.with_servers(body, servers, enabled=True)
        self.api.request(master, "zone.updatedb", self.zone_id, changed.decode())

    def withdraw_servers(self, master: str, *, after: int) -> None:
        of_row = re.compile(rb"UPDATE zone_pool SET .* WHERE oid = %d" % self.zone_id, re.DOTALL)
        records = self.records_from(master, after + 1)
        chosen = [str(r.index) for r in records if of_row.fullmatch(raft_log.decode(r.sqlcmd))]
        if chosen:
            where = f"log_index IN ({', '.join(chosen)})"
            statement = f"UPDATE logdb SET sqlcmd = '{NO_CHANGE}' WHERE {where}"
            self.api.request(master, "system.sql", statement, False)

    def _pages(self, endpoint: str, select: str, key: str, first: int) -> Iterator[list[str]]:
        while True:
            rows = self._query(endpoint, f"{select} {key} >= {first} ORDER BY {key} LIMIT {PAGE}")
            yield from rows
            if len(rows) < PAGE:
                return
            first = int(rows[-1][0]) + 1

    def _query(self, endpoint: str, statement: str) -> list[list[str]]:
        result = self._read(endpoint, "system.sqlquery", statement)
        return [[value.text or "" for value in row] for row in result.iterfind("RESULT/ROW")]

    def _read(self, endpoint: str, method: str, *params: object) -> ElementTree.Element:
        return parse_answer(self.api.request(endpoint, method, *params), method, UnavailableError)
