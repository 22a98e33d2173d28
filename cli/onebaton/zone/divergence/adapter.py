"""The port ``Databases`` on real machines."""
# ruff: noqa: S608 - names are the servers' own; values are numbers

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from onebaton.core.errors import StepFailedError
from onebaton.core.model.facts import LogPosition
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.digests import checksum_sql
from onebaton.machines.node.database.mariadb import (
    NodeDatabase,
    Session,
    identifiers,
    sql,
    whole_timeout_s,
)
from onebaton.machines.node.database.tables import Table, Tables
from onebaton.machines.node.raft import parity, raft_log
from onebaton.machines.node.raft.row_sync import MariaDbReader, in_chunks
from onebaton.zone.divergence.model import Record, Row, Values

#: Of a numeric key, so many values share a bucket.
BUCKET_KEYS = 32
#: The first page of a log is short, because most searches end soon.
FIRST_PAGE, LONGEST_PAGE = 50, 1000
#: A follower applies the last record at the next heartbeat.
FOLLOW_S = 2.0
#: A repair keeps its session for all rows of one comparison.
LOG_S = 3600.0
_WHAT = "comparing rows"


@dataclass(frozen=True)
class SessionLog:
    session: Session

    def read_position(self) -> LogPosition:
        return raft_log.position(self.session)

    def read_records(self, first: int, last: int, *, backwards: bool = False) -> Iterator[Record]:
        order, size = "DESC" if backwards else "ASC", FIRST_PAGE
        while first <= last:
            page = self._select(
                f"log_index BETWEEN {max(first, 0)} AND {last} "
                f"ORDER BY log_index {order} LIMIT {size}"
            )
            yield from page
            if len(page) < size:
                return
            first, last = (first, page[-1].index - 1) if backwards else (page[-1].index + 1, last)
            size = min(2 * size, LONGEST_PAGE)

    def _select(self, condition: str) -> list[Record]:
        select = f"SELECT log_index, term, COALESCE(sqlcmd, '') FROM logdb WHERE {condition}"
        rows = self.session.rows(select, what="reading the log")
        try:
            return [Record(int(i), int(term), raft_log.decode(text)) for i, term, text in rows]
        except ValueError as error:
            raise StepFailedError(f"the log of {self.session.place} is damaged: {error}") from None


@dataclass(frozen=True)
class SessionSnapshot(SessionLog):
    position: LogPosition
    tables: Tables

    def read_position(self) -> LogPosition:
        return self.position

    def list_marked(self) -> list[Record]:
        if (last := self.position.passed_over) is None:
            return []
        unapplied = "(applied = 0 OR applied IS NULL)"
        return self._select(f"{unapplied} AND log_index BETWEEN 1 AND {last} ORDER BY log_index")

    def find_unbroken_start(self, last: int) -> int:
        statement = sql("zone/divergence/unbroken_start.sql", last=last)
        return int(self.session.rows(statement, what="reading the log")[0][0])

    def read_sums(self, tables: Sequence[str]) -> dict[tuple[str, int], str]:
        sums: dict[tuple[str, int], str] = {}
        for table in map(self.tables.__getitem__, tables):
            bucket = f"FLOOR({key} / {BUCKET_KEYS})" if (key := _number_key(table)) else "0 + 0"
            select = f"SELECT {bucket}, CONCAT(COUNT(*), ':', SUM({checksum_sql(table)}))"
            rows = self._query(select, table, "1 GROUP BY 1")
            sums |= {(table.name, int(number)): digest for number, digest in rows}
        return sums

    def read_digests(self, table: str, buckets: Sequence[int]) -> dict[Row, str]:
        found, key = self.tables[table], _number_key(self.tables[table])
        firsts = (bucket * BUCKET_KEYS for bucket in buckets)
        ranges = " OR ".join(f"{key} BETWEEN {one} AND {one + BUCKET_KEYS - 1}" for one in firsts)
        keys = ", ".join(f"HEX(CAST({identifiers([name])} AS BINARY))" for name in found.key)
        rows = self._query(
            f"SELECT {checksum_sql(found)}, {keys}", found, f"({ranges if key else 1})"
        )
        return {
            Row(table, tuple(zip(found.key, map(bytes.fromhex, values), strict=True))): digest
            for digest, *values in rows
        }

    def read_rows(self, rows: Sequence[Row]) -> dict[Row, Values]:
        reader, found = MariaDbReader(self.session), dict[Row, Values]()
        keys = grouped((row.table, ",".join(value.hex() for _, value in row.key)) for row in rows)
        for table in map(self.tables.__getitem__, keys):
            for chunk in in_chunks(keys[table.name]):
                for fields in reader.values(table, chunk):
                    values = dict(zip(table.names, fields, strict=True))
                    found[Row(table.name, tuple((n, values[n] or b"") for n in table.key))] = values
        return found

    def _query(self, select: str, table: Table, rest: str) -> list[tuple[str, ...]]:
        source = f"FROM {identifiers([table.name])} WHERE {parity.replicated(table)} AND {rest}"
        return self.session.rows(f"{select} {source}", what=_WHAT)


def _number_key(table: Table) -> str:
    """The first column of the key, if it is a number."""
    return identifiers(table.key[:1]) if table.key and table.shape[table.key[0]].is_number else ""


@dataclass(frozen=True)
class SshDatabases:
    ssh: Ssh
    name: str
    deadline_factor: float = 1.0

    def _open(self, host: SshTarget) -> NodeDatabase:
        return NodeDatabase(self.ssh, host, self.name)

    @contextlib.contextmanager
    def open_snapshot(self, host: SshTarget, index: int = 0) -> Iterator[SessionSnapshot]:
        database = self._open(host)
        timeout_s = whole_timeout_s(database) * self.deadline_factor
        with database.session(timeout_s=timeout_s) as session:
            tables = parity.read_replicated_tables(session, database.name)
            position = parity.begin_snapshot(session, index, FOLLOW_S * self.deadline_factor)
            yield SessionSnapshot(session, position, tables)

    @contextlib.contextmanager
    def open_log(self, host: SshTarget) -> Iterator[SessionLog]:
        with self._open(host).session(timeout_s=LOG_S * self.deadline_factor) as session:
            yield SessionLog(session)

    def clear_marks(self, host: SshTarget, indexes: Sequence[int]) -> None:
        """One statement for each, so that none holds a lock while it waits for another."""
        statements = (f"UPDATE logdb SET applied = 1 WHERE log_index = {i:d}" for i in indexes)
        with self._open(host).session(timeout_s=60 * self.deadline_factor) as session:
            session.rows(";\n".join(statements), what="clearing the log's marks")
