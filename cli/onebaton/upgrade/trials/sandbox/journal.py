"""Finds the rows that a trial has changed in a sandbox's database, and undoes those changes.

Triggers note the keys of the changed rows, as before a cut-over. A second database has the rows as
they were. ``oned`` reads an object again for each call, so it sees what an undo has put back.
"""
# ruff: noqa: S608 - names are the server's own, of tables and columns

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from onebaton.core.util.lists import grouped
from onebaton.machines.node.database.mariadb import Names, Rows, Session, identifiers
from onebaton.machines.node.database.tables import Table, read_tables
from onebaton.machines.node.migration.change_log import notes_sql
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S
from onebaton.upgrade.trials.model import Change, Journal, RowKey

#: No object is in these tables. ``oned`` writes to some of them by itself.
_NOT_FOLLOWED = ("logdb", "host_monitoring", "vm_monitoring", "hook_log")


@dataclass(frozen=True)
class DatabaseJournal(Journal):
    """``names.replica`` is the database that is served, and ``names.migrated`` its copy."""

    session: Session
    names: Names
    tables: Sequence[Table]

    @classmethod
    def begin(cls, session: Session, names: Names) -> Self:
        (found,) = read_tables(session, names.replica)
        tables = [one for one in found.values() if one.key and one.name not in _NOT_FOLLOWED]
        session.change(notes_sql(names, tables), what="following the changes in a sandbox")
        return cls(session, names, tables)

    @property
    def table_names(self) -> set[str]:
        return {table.name for table in self.tables}

    def read(self) -> dict[RowKey, Change]:
        statement = " UNION ALL ".join(map(self._select_changes, self.tables))
        return {
            (table, key): Change(_decode(before), _decode(after))
            for table, key, before, after in self._run(statement, "reading changes")
            if before != after
        }

    def undo(self) -> None:
        self._copy_changed(self.names.migrated, self.names.replica)

    def keep(self) -> None:
        self._copy_changed(self.names.replica, self.names.migrated)

    def find_first(self, table: str, condition: str) -> int | None:
        statement = f"SELECT oid FROM `{table}` WHERE {condition} ORDER BY oid LIMIT 1"
        rows = self._run(statement, f"reading {table}")
        return int(rows[0][0]) if rows else None

    def _run(self, statements: str, what: str) -> Rows:
        with self.session.limit(LONG_TIMEOUT_S):
            return self.session.change(statements, what=what)

    def _select_changes(self, table: Table) -> str:
        names, name, key = self.names, identifiers([table.name]), identifiers(table.key)
        return (
            f"SELECT '{table.name}', CAST(CONCAT_WS(' ', {key}) AS BINARY), "
            f"{_select_content(table, 'old')}, {_select_content(table, 'new')} "
            f"FROM `{names.change_log}`.{name} "
            f"LEFT JOIN `{names.migrated}`.{name} AS old USING ({key}) "
            f"LEFT JOIN `{names.replica}`.{name} AS new USING ({key})"
        )

    def _copy_changed(self, source: str, target: str) -> None:
        """The keys are read first: a statement must not use a table that its triggers write to."""
        what = "resetting a sandbox"
        statement = " UNION ALL ".join(map(self._select_keys, self.tables))
        keys = grouped((name, key) for name, key in self._run(statement, what))
        removals, insertions, notes = [], [], []
        for table in (one for one in self.tables if one.name in keys):
            name, columns = identifiers([table.name]), identifiers(table.names)
            rows = f"{name} WHERE ({identifiers(table.key)}) IN ({', '.join(keys[table.name])})"
            removals.append(f"DELETE FROM `{target}`.{rows}")
            insertions.append(
                f"INSERT INTO `{target}`.{name} ({columns}) SELECT {columns} FROM `{source}`.{rows}"
            )
            notes.append(f"DELETE FROM `{self.names.change_log}`.{rows}")
        statements = ["BEGIN", *removals, *insertions, *notes, "COMMIT"]
        self._run(";\n".join(statements), what)

    def _select_keys(self, table: Table) -> str:
        values = ", ".join(f"QUOTE({identifiers([column])})" for column in table.key)
        return (
            f"SELECT '{table.name}', CAST(CONCAT('(', CONCAT_WS(', ', {values}), ')') AS BINARY) "
            f"FROM `{self.names.change_log}`.{identifiers([table.name])}"
        )


def _select_content(table: Table, side: str) -> str:
    """A row's XML in hexadecimal, or empty. A row without XML only says that it exists."""
    if "body" in table.shape:
        return f"COALESCE(HEX(CONVERT({side}.body USING utf8mb4)), '')"
    exists = f"<{table.name}><EXISTS>1</EXISTS></{table.name}>"
    return f"IF({side}.`{table.key[0]}` IS NULL, '', HEX('{exists}'))"


def _decode(digits: str) -> str:
    return bytes.fromhex(digits).decode("utf-8", "replace")
