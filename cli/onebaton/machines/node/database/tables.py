"""The columns and primary keys of a MariaDB database's tables."""

import re
from dataclasses import dataclass

from onebaton.machines.node.database.mariadb import Rows, Session, sql

_NUMBER = re.compile(r"(?:tiny|small|medium|big)?int\b", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Column:
    name: str
    type: str
    nullable: bool
    is_generated: bool

    @property
    def is_number(self) -> bool:
        return _NUMBER.match(self.type) is not None


@dataclass(frozen=True, slots=True)
class Table:
    """A table, with the names of its primary key's columns (empty without a key)."""

    name: str
    columns: tuple[Column, ...]
    key: tuple[str, ...]

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(column.name for column in self.columns if not column.is_generated)

    @property
    def shape(self) -> dict[str, Column]:
        return {column.name: column for column in self.columns}


Tables = dict[str, Table]


def read_tables(session: Session, *databases: str) -> list[Tables]:
    # Each database has its own statements: the server finds a schema fast only by a constant name.
    statements = [sql("machines/node/database/tables.sql", database=name) for name in databases]
    rows = session.rows(";\n".join(statements), what="reading the tables' columns")
    return [parse_tables(rows, name) for name in databases]


def parse_tables(rows: Rows, database: str) -> Tables:
    """The tables of one database; a key that covers only parts of columns counts as none."""
    columns: dict[str, list[Column]] = {}
    keys: dict[str, list[str]] = {}
    partial = set()
    for kind, schema, table, name, what, nullable, extra in rows:
        if schema != database:
            continue
        if kind == "t":
            columns[table], keys[table] = [], []
        elif table not in columns:
            pass  # a view
        elif kind == "c":
            is_generated = "GENERATED" in extra.upper()
            columns[table].append(Column(name, what, nullable == "YES", is_generated))
        else:
            keys[table].append(name)
            if what:
                partial.add(table)
    return {
        name: Table(name, tuple(columns[name]), () if name in partial else tuple(keys[name]))
        for name in columns
    }
