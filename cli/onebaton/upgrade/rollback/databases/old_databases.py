"""Reads and writes equal databases on the stopped old servers, in MariaDB or SQLite.

With Raft, each write is appended to the log as an applied record, as if the old leader had made it.
So everything that follows the log stays right: a server that was down, the log of a backup, and
the recovery of interrupted operations.
"""
# ruff: noqa: S608 - names are the servers' own, of tables and columns; values are literals

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import cached_property

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.rows import Row
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.digests import compute_digest
from onebaton.machines.node.database.mariadb import Session, identifiers, literal
from onebaton.machines.node.database.tables import Column, Table
from onebaton.machines.node.raft import raft_log
from onebaton.machines.node.raft.row_sync import SqliteReader, open_reader
from onebaton.upgrade.rollback.databases.reading import narrow

#: MySQL takes no bytes for this column, and stores it in a form of its own.
_JSON = "body_json"


class OldDatabases:
    """``script`` starts a client on each host. The first one is read."""

    def __init__(
        self,
        ssh: Ssh,
        hosts: Sequence[SshTarget],
        script: str,
        closing: ExitStack,
        *,
        has_log: bool,
    ) -> None:
        self._has_log = has_log
        self.sessions = {}
        for host in hosts:
            pipe = ssh.pipe(host, script, stdin=True, timeout_s=ONEDB_TIMEOUT_S)
            self.sessions[host] = Session(closing.enter_context(pipe), host.name)
        self._readers = {host: open_reader(session) for host, session in self.sessions.items()}
        self.reader = self._readers[hosts[0]]

    @cached_property
    def columns(self) -> Mapping[str, Sequence[str]]:
        return {name: self.reader.list_columns(name) for name in self.reader.list_tables()}

    def pool(self, name: str) -> Table:
        """A table whose first column is its key, for use without the new database."""
        names = self.columns[name]
        kinds = ("int" if column == "oid" else "text" for column in names)
        columns = (Column(n, kind, True, False) for n, kind in zip(names, kinds, strict=True))
        return Table(name, tuple(columns), (names[0],))

    @contextmanager
    def limit(self, timeout_s: float) -> Iterator[None]:
        with ExitStack() as limits:
            for session in self.sessions.values():
                limits.enter_context(session.limit(timeout_s))
            yield

    def drop_unapplied(self) -> None:
        """A new leader would apply these records over later rows. None of them was acknowledged."""
        for session in self.sessions.values() if self._has_log else ():
            last = raft_log.position(session).last_applied
            after = f"log_index > {last} AND log_index < {raft_log.NO_INDEX}"
            session.change(f"DELETE FROM logdb WHERE {after}", what="shortening the log")

    def write(self, table: Table, rows: Mapping[str, Row | None]) -> None:
        """Replace rows by their keys, or delete them, and check each database by digests."""
        if not rows:
            return
        self.execute([self._to_statement(table, key, row) for key, row in rows.items()])
        checked = narrow(table, {*table.names} - {_JSON})
        expected = {
            f"{key}:{compute_digest(row.values[name] for name in checked.names)}"
            for key, row in rows.items()
            if row is not None
        }
        for host, reader in self._readers.items():
            if {entry.lower() for entry in reader.entries(checked, [*rows])} != expected:
                raise StepFailedError(
                    f"{host.name} does not store rows of {table.name} unchanged",
                    resolution="Compare that table's character set with the new servers'.",
                )

    def execute(self, statements: Sequence[str]) -> None:
        """Run the statements in one transaction on each database."""
        text = ";\n".join(["BEGIN", *statements, *self._to_records(statements), "COMMIT"])
        on_all([*self.sessions], lambda host: self.sessions[host].change(text, what="writing rows"))

    def _to_records(self, statements: Sequence[str]) -> Iterator[str]:
        if not self._has_log:
            return
        last = raft_log.position(self.reader.client)
        for index, statement in enumerate(statements, last.last_index + 1):
            yield (
                "INSERT INTO logdb (log_index, term, sqlcmd, timestamp, fed_index, applied) VALUES "
                f"({index}, {last.term}, '{raft_log.encode(statement.encode())}', "
                f"{time.time():.0f}, {raft_log.NO_INDEX}, 1)"
            )

    def _to_statement(self, table: Table, key: str, row: Row | None) -> str:
        """``upgrade/operations/history.sql`` reads the state of a VM or an image from this form."""
        name = table.name if table.name.endswith("_pool") else identifiers([table.name])
        if row is None:
            return f"DELETE FROM {name} WHERE {self.reader.choose(table, [key])}"
        values = ", ".join(self._to_literal(column, row.values[column]) for column in table.names)
        # REPLACE, because a unique name may have moved here from a row of a later chunk.
        return f"REPLACE INTO {name} ({identifiers(table.names)}) VALUES ({values})"

    def _to_literal(self, column: str, value: bytes | None) -> str:
        """Write a literal that has the same bytes in a connection with any character set."""
        if value is None:
            return "NULL"
        if isinstance(self.reader, SqliteReader):
            return f"CAST(X'{value.hex()}' AS TEXT)"
        try:
            return f"{'_utf8mb4' if column == _JSON else '_binary'} {literal(value.decode())}"
        except UnicodeDecodeError:
            return literal(value)
