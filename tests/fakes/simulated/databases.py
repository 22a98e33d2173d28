"""The servers' databases in a simulated cluster, behind the port ``Databases``.

Every table has the columns ``id`` and ``body``. Records are read as SQL, and repairs arrive as SQL.
"""
# ruff: noqa: S608 - statements of the tests' own

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass
from typing import TYPE_CHECKING

from tests.fakes.simulated.machines import Change, FakeDatabase, Repair, find_machine

from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.facts import LogPosition
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.database.mariadb import literal
from onebaton.machines.node.database.tables import Column, Table
from onebaton.zone.divergence.model import Record, Row
from onebaton.zone.divergence.statements import parse, read_basis

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

COLUMNS = tuple(Column(name, "text", nullable=False, is_generated=False) for name in ("id", "body"))
LOOKS, LOOK_S = 20, 0.1


def row_of(table: str, key: str) -> Row:
    return Row(table, (("id", key.encode()),))


def write_sql(change: Change) -> bytes:
    if isinstance(change, Repair):
        return change.statement
    table, key, value = change
    return f"REPLACE INTO {table} (id, body) VALUES ({literal(key)}, {literal(value)})".encode()


@dataclass
class FakeSnapshot:
    database: FakeDatabase
    tables: dict[str, Table]

    def read_position(self) -> LogPosition:
        return self.database.position

    def read_records(self, first: int, last: int, *, backwards: bool = False) -> Iterator[Record]:
        log, indexes = self.database.log, range(first, last + 1)
        for index in reversed(indexes) if backwards else indexes:
            if index in log:
                yield Record(index, log[index][0], write_sql(log[index][1]))

    def list_marked(self) -> list[Record]:
        return [r for index in sorted(self.database.marks) for r in self.read_records(index, index)]

    def find_unbroken_start(self, last: int) -> int:
        return next((i for i in range(last, 0, -1) if i - 1 not in self.database.log), 1)

    def read_sums(self, tables: Sequence[str]) -> dict[tuple[str, int], str]:
        sums = self.database.checksums()
        return {(table, 0): str(sums[table]) for table in tables if table in sums}

    def read_digests(self, table: str, _buckets: Sequence[int]) -> dict[Row, str]:
        return {row_of(table, k): body for k, body in self.database.tables.get(table, {}).items()}

    def read_rows(self, rows: Sequence[Row]) -> dict[Row, dict[str, bytes]]:
        bodies = {r: self.database.tables.get(r.table, {}).get(r.key[0][1].decode()) for r in rows}
        return {r: {**dict(r.key), "body": b.encode()} for r, b in bodies.items() if b is not None}


class SimulatedDatabases:
    def __init__(self, cluster: "SimulatedCluster") -> None:
        self._cluster = cluster
        # A table comes with its first row here. All snapshots share this, so they agree.
        self._tables: dict[str, Table] = {}

    def _find(self, host: SshTarget) -> FakeDatabase:
        database = find_machine(self._cluster.machines, host).database
        if host.name in self._cluster.raft.no_database:
            raise UnavailableError(f"MariaDB does not answer on {host.name}")
        if database is None:
            raise StepFailedError(f"{host.name} has no database")
        return database

    @contextmanager
    def open_snapshot(self, host: SshTarget, index: int = 0) -> Iterator[FakeSnapshot]:
        for _ in range(LOOKS):
            if self._find(host).applied >= index:
                break
            self._cluster.clock.sleep(LOOK_S)
        database = deepcopy(self._find(host))
        names = {*database.tables, *(database.log[index][1][0] for index in database.marks)}
        self._tables |= {name: Table(name, COLUMNS, ("id",)) for name in names}
        yield FakeSnapshot(database, self._tables)

    @contextmanager
    def open_log(self, host: SshTarget) -> Iterator[FakeSnapshot]:
        yield FakeSnapshot(self._find(host), {})

    def clear_marks(self, host: SshTarget, indexes: Sequence[int]) -> None:
        with self._cluster.change(f"clear_marks {host.name}"):
            self._find(host).marks -= {*indexes}

    def execute(self, endpoint: str, statement: str) -> None:
        (write,) = parse(statement.encode())
        body = write.values.get("body")
        repair = Repair((write.table, write.where["id"].decode(), body and body.decode()))
        repair.statement, repair.verb = statement.encode(), write.verb.name
        repair.basis = read_basis(repair.statement)
        self._cluster.api.write(f"repair {repair[0]}:{repair[1]}", endpoint, repair)
