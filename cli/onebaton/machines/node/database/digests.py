"""Tells whether rows are equal, without transferring them.

The *digest* (MD5, 64 bits) decides which rows are copied, so a collision would lose a write. The
*checksum* (CRC-32) is for comparing whole databases, where it is four times as fast
(docs/figures.md). Both hash each value separately: large ones together would be too long for the
server.
"""
# ruff: noqa: S608 - names are the servers' own, of tables and columns

import hashlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from onebaton.machines.node.database.mariadb import Database, Session, identifiers, whole_timeout_s
from onebaton.machines.node.database.tables import Column, Table, read_tables

_NULL = "-"


def digest_sql(columns: Sequence[str]) -> str:
    """A row's digest in hex. ``sqlite.rb`` has it as the function ROW_DIGEST."""
    parts = (f"COALESCE(MD5(CAST({identifiers([name])} AS BINARY)), '{_NULL}')" for name in columns)
    return f"LEFT(MD5(CONCAT({', '.join(parts)})), 16)"


def compute_digest(values: Iterable[bytes | None]) -> str:
    """What :func:`digest_sql` gives for a row with these values."""
    md5 = partial(hashlib.md5, usedforsecurity=False)
    parts = (_NULL if value is None else md5(value).hexdigest() for value in values)
    return md5("".join(parts).encode()).hexdigest()[:16]


def checksum_sql(table: Table) -> str:
    """A row's checksum, as a number that can be summed over rows in any order."""
    parts = (f"COALESCE(CRC32({identifiers([name])}), '{_NULL}')" for name in table.names)
    return f"CRC32(CONCAT_WS(',', {', '.join(parts)}))"


@dataclass(frozen=True, slots=True)
class Contents:
    """The tables of a database, each by its name: number of rows, checksum, and columns."""

    rows: Mapping[str, int]
    sums: Mapping[str, int]
    shapes: Mapping[str, tuple[Column, ...]]


def read_contents(
    session: Session,
    tables: Sequence[Table],
    chosen: Callable[[Table], str] = lambda _: "1",
    *,
    database: str = "",
) -> Contents:
    """Count and sum the rows that meet the condition ``chosen``."""
    prefix = f"{identifiers([database])}." if database else ""
    statements = (
        f"SELECT COUNT(*), COALESCE(SUM({checksum_sql(table)}), 0) "
        f"FROM {prefix}{identifiers([table.name])} WHERE {chosen(table)}"
        for table in tables
    )
    found = session.rows(";\n".join(statements), what="computing checksums") if tables else []
    totals = dict(zip((table.name for table in tables), found, strict=True))
    return Contents(
        rows={name: int(count) for name, (count, _) in totals.items()},
        sums={name: int(total) for name, (_, total) in totals.items()},
        shapes={table.name: table.columns for table in tables},
    )


def contents_of(database: Database) -> Contents:
    """Read all tables of a database to which nothing writes."""
    with database.session(timeout_s=whole_timeout_s(database)) as session:
        (tables,) = read_tables(session, database.name)
        return read_contents(session, [*tables.values()])
