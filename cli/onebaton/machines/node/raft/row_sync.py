"""Keeps a copy of a database current by comparison, if its server runs without Raft.

Each machine computes a digest of every row, and only rows whose digests differ are transferred.
Each round repairs whatever an earlier one left, and a round after the source has stopped makes the
copy equal to it. The source may use SQLite; if that has a change log (``sqlite.rb``), only the
first round reads all rows of the tables that it covers.
"""
# ruff: noqa: S608 - names are the servers' own, of tables and columns; values are numbers or hex

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from onebaton.core.concurrency.parallel import in_background
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.machines.node.database.digests import digest_sql
from onebaton.machines.node.database.mariadb import Client, Session, identifiers
from onebaton.machines.node.database.tables import Table, read_tables
from onebaton.machines.node.raft.parity import LOCAL_TABLES, replicated
from onebaton.machines.node.raft.raft_log import NO_INDEX

#: Rows in one transfer.
CHUNK_ROWS = 200
#: Rows that one statement reads from SQLite, where a reader blocks ``oned``'s writes.
PAGE_ROWS = 500
CHANGE_LOG = "onebaton_changes"
_NULL = "-"
_WHAT = "comparing rows"


#: Keys of rows, by table.
Keys = dict[str, set[str]]


@dataclass(slots=True)
class Bookmark:
    """How far one copy has followed the change log. It is kept in memory, for one run.

    :ivar position: SQLite's schema version, which changes with any trigger, and the last entry.
    :ivar transferred: in the last round; the next one compares these rows again.
    """

    position: tuple[int, int] | None = None
    transferred: Keys = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class MariaDbReader:
    """Reads a table's rows, or an *entry* for each: ``KEY:DIGEST``, with the key in hex."""

    client: Client

    def query(self, statement: str) -> list[tuple[str, ...]]:
        return self.client.rows(statement, what=_WHAT, timeout_s=3600)

    def list_tables(self) -> set[str]:
        return {name for (name,) in self.query(self._tables_sql())} - {CHANGE_LOG}

    def read_changes(self, _since: Bookmark, /) -> tuple[tuple[int, int] | None, Keys]:
        """The change log's position, and the rows to compare in each table that it covers."""
        return None, {}

    def count(self, name: str, condition: str = "1") -> int:
        return int(self.query(f"SELECT COUNT(*) FROM `{name}` WHERE {condition}")[0][0])

    def entries(self, table: Table, keys: Sequence[str] | None = None) -> Iterator[str]:
        chosen = replicated(table) if keys is None else self.choose(table, keys)
        rows = self.query(f"SELECT {self._entry(table)} FROM `{table.name}` WHERE {chosen}")
        return (entry for (entry,) in rows)

    def list_columns(self, name: str) -> list[str]:
        return [column[0] for column in self.query(f"SHOW COLUMNS FROM `{name}`")]

    def list_keys(self, table: Table, condition: str = "1") -> list[str]:
        key, chosen = (
            ", ".join(map(self._hex, table.key)),
            f"({condition}) AND {replicated(table)}",
        )
        rows = self.query(f"SELECT {key} FROM `{table.name}` WHERE {chosen}")
        return [",".join(row).lower() for row in rows]

    def literals(self, table: Table, keys: Sequence[str]) -> Iterator[str]:
        """The values of each row with one of these keys, for a statement."""
        for row in self.values(table, keys):
            yield ", ".join("NULL" if value is None else f"UNHEX('{value.hex()}')" for value in row)

    def values(self, table: Table, keys: Sequence[str]) -> Iterator[list[bytes | None]]:
        fields = ", ".join(
            f"CASE WHEN `{name}` IS NULL THEN '{_NULL}' ELSE {self._hex(name)} END"
            for name in table.names
        )
        rows = self.query(f"SELECT {fields} FROM `{table.name}` WHERE {self.choose(table, keys)}")
        for row in rows:
            yield [None if text == _NULL else bytes.fromhex(text) for text in row]

    def choose(self, table: Table, keys: Sequence[str]) -> str:
        """The condition for rows with these keys; for all rows of a table without a key."""
        if not table.key:
            return "1"

        def equals(name: str, text: str) -> str:
            is_number = table.shape[name].is_number
            return f"`{name}` = {int(bytes.fromhex(text)) if is_number else self._text(text)}"

        return " OR ".join(" AND ".join(map(equals, table.key, key.split(","))) for key in keys)

    def _tables_sql(self) -> str:
        return (
            "SELECT table_name FROM information_schema.tables "
            "WHERE table_schema = DATABASE() AND table_type = 'BASE TABLE'"
        )

    def _hex(self, name: str) -> str:
        return f"HEX(CAST(`{name}` AS BINARY))"

    def _text(self, text: str) -> str:
        return f"UNHEX('{bytes.fromhex(text).hex()}')"

    def _entry(self, table: Table) -> str:
        key = ", ',', ".join(map(self._hex, table.key)) or "''"
        return f"CONCAT({key}, ':', {digest_sql(table.names)})"


class SqliteReader(MariaDbReader):
    """The same through ``sqlite.rb``."""

    def read_changes(self, since: Bookmark, /) -> tuple[tuple[int, int] | None, Keys]:
        (version,), *tracked = self.query(
            "PRAGMA schema_version; SELECT tbl_name FROM sqlite_master WHERE type = 'trigger' AND "
            f"name GLOB '{CHANGE_LOG}_' || tbl_name || '_*' GROUP BY 1 HAVING COUNT(*) = 3"
        )
        if not tracked:
            return None, {}
        known_version, known = since.position or (None, 0)
        (last,), *entries, (is_complete,) = self.query(
            f"SELECT MAX(id) FROM {CHANGE_LOG}; "
            f"SELECT DISTINCT name, row_key FROM {CHANGE_LOG} WHERE id > {known}; "
            f"SELECT COUNT(*) FROM {CHANGE_LOG} WHERE id = {known}"
        )
        is_usable = known_version == int(version) and is_complete == "1"
        keys = {name: {*since.transferred.get(name, ())} for (name,) in tracked if is_usable}
        for name, key in entries:
            keys.get(name, set()).add(key)
        return (int(version), int(last)), keys

    def entries(self, table: Table, keys: Sequence[str] | None = None) -> Iterator[str]:
        if keys is not None:
            yield from super().entries(table, keys)
            return
        rest = ""
        while rows := self.query(
            f"SELECT rowid, {self._entry(table)} FROM `{table.name}` "
            f"WHERE {replicated(table)} {rest} ORDER BY rowid LIMIT {PAGE_ROWS}"
        ):
            rest = f"AND rowid > {int(rows[-1][0])}"
            yield from (entry for _, entry in rows)

    def list_columns(self, name: str) -> list[str]:
        return [column[1] for column in self.query(f"PRAGMA table_info(`{name}`)")]

    def _tables_sql(self) -> str:
        return "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT LIKE 'sqlite%'"

    def _hex(self, name: str) -> str:
        return f"HEX(`{name}`)"

    def _text(self, text: str) -> str:
        return f"CAST(X'{bytes.fromhex(text).hex()}' AS TEXT)"

    def _entry(self, table: Table) -> str:
        key = " || ',' || ".join(map(self._hex, table.key)) or "''"
        return f"{key} || ':' || ROW_DIGEST({identifiers(table.names)})"


def open_reader(client: Client) -> MariaDbReader:
    version = client.rows("SELECT VERSION()", what=_WHAT)
    return SqliteReader(client) if version == [("SQLite",)] else MariaDbReader(client)


def sync(
    source: Session,
    target: Session,
    *,
    is_stopped: bool,
    bookmark: Bookmark | None = None,
    progress: Callable[[str], None] = lambda _text: None,
) -> int:
    """Transfer the rows that differ, and return their number. The source is only read.

    :param is_stopped: nothing writes to the source, so the result is checked to be equal to it.
    :raises RefusedError: if the two have different tables.
    :raises StepFailedError: if that check fails.
    """
    original, copy = open_reader(source), MariaDbReader(target)
    (tables,) = read_tables(target, copy.query("SELECT DATABASE()")[0][0])
    if others := original.list_tables() ^ tables.keys():
        raise RefusedError(
            f"{source.place} and its copy on {target.place} have different tables",
            details=[f"only one has: {', '.join(sorted(others))}"],
            resolution="Run `onebaton abort`, then the same command again to copy the database.",
        )
    compared = [table for name, table in tables.items() if name not in LOCAL_TABLES]
    bookmark, transferred = bookmark or Bookmark(), {}
    position, changed = original.read_changes(bookmark)
    for number, table in enumerate(compared, start=1):
        progress(f"transferring changed rows to {target.place}: table {number} of {len(compared)}")
        among = changed.get(table.name)
        transferred[table.name] = _sync_table(original, copy, table, among, is_stopped=is_stopped)
    bookmark.position, bookmark.transferred = position, transferred
    records = _sync_table(
        original, copy, tables["logdb"], _list_new_records(original, copy), is_stopped=is_stopped
    )
    return sum(map(len, (*transferred.values(), records)))


def _list_new_records(original: MariaDbReader, copy: MariaDbReader) -> list[str]:
    """Keys of the records after the copy's last; only a federated zone logs without Raft.

    They are in order, so that an interrupted transfer leaves no gap.
    """
    records = f"FROM logdb WHERE log_index < {NO_INDEX}"
    ((last,),) = copy.query(f"SELECT COALESCE(MAX(log_index), 0) {records}")
    rows = original.query(f"SELECT log_index {records} AND log_index > {last} ORDER BY 1")
    return [index.encode().hex() for (index,) in rows]


def _sync_table(
    original: MariaDbReader,
    copy: MariaDbReader,
    table: Table,
    among: Collection[str] | None,
    *,
    is_stopped: bool,
) -> set[str]:
    """Compare all rows, or those ``among`` these keys; returns the keys of the transferred ones."""

    def read(side: MariaDbReader) -> Counter[str]:
        parts = [None] if among is None else in_chunks([*among])
        return Counter(entry for part in parts for entry in side.entries(table, part))

    with in_background(partial(read, copy)) as reading:
        surplus = read(original)
        total = surplus.total()
        surplus.subtract(reading.result())
    keys = [*dict.fromkeys(entry.partition(":")[0] for entry, count in surplus.items() if count)]
    chunks = in_chunks(keys)
    for chunk in chunks:
        # REPLACE, because a unique value may have moved here from a row of a later chunk.
        into = f"REPLACE INTO `{table.name}` ({identifiers(table.names)}) VALUES"
        statements = [
            "START TRANSACTION",
            f"DELETE FROM `{table.name}` WHERE {copy.choose(table, chunk)}",
            *(f"{into} ({values})" for values in original.literals(table, chunk)),
            "COMMIT",
        ]
        what = f"transferring rows of {table.name}"
        copy.client.change(";\n".join(statements), what=what, timeout_s=3600)
    if is_stopped and keys:
        # In a table with a change log, no REPLACE can evict another row.
        is_whole = among is not None or copy.count(table.name, replicated(table)) == total
        is_equal = is_whole and all(
            sorted(original.entries(table, chunk)) == sorted(copy.entries(table, chunk))
            for chunk in chunks
        )
        if not is_equal:
            raise StepFailedError(
                f"after the last rows, {table.name} on {copy.client.place} differs from "
                f"{original.client.place}",
                resolution="Run `onebaton doctor`, which names values that MariaDB cannot store. "
                "To copy the database again: `onebaton abort`, then the same command.",
            )
    return {*keys}


def in_chunks(keys: Sequence[str]) -> list[Sequence[str]]:
    return [keys[begin : begin + CHUNK_ROWS] for begin in range(0, len(keys), CHUNK_ROWS)]
