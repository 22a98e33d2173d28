"""Reads the new database in snapshots, and finds the rows in which another one differs."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial

from onebaton.core.concurrency.parallel import in_background
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.rows import Pair, Row
from onebaton.machines.node.database.mariadb import Session, literal
from onebaton.machines.node.database.tables import Table, Tables
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.raft import parity, raft_log
from onebaton.machines.node.raft.row_sync import MariaDbReader, in_chunks
from onebaton.upgrade.cutover.nodes.databases import read_records_after
from onebaton.upgrade.rollback.databases.written import Scope, add_written, key_of

_SNAPSHOT = (
    "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION WITH CONSISTENT SNAPSHOT"
)


class Snapshot:
    """The new database at one moment; ``tables`` are the replicated ones."""

    def __init__(self, session: Session, tables: Tables) -> None:
        self.session, self.tables, self.reader = session, tables, MariaDbReader(session)

    def read(self, table: str, oid: int) -> Row | None:
        return read_rows(self.reader, self.tables[table], [key_of(oid)]).get(key_of(oid))

    def search(self, table: str, text: str) -> Iterator[Row]:
        for chunk in in_chunks(self.find_keys(table, [text])):
            yield from read_rows(self.reader, self.tables[table], chunk).values()

    def find_keys(self, table: str, texts: Iterable[str]) -> list[str]:
        """Find the keys of the rows whose body contains one of the texts."""
        condition = " OR ".join(f"INSTR(BINARY body, {literal(text)})" for text in texts)
        return self.reader.list_keys(self.tables[table], condition)

    def list_written(self, after: int | None) -> Scope:
        """What may have changed after a log index: everything, unless the log reaches back."""
        scope: Scope = {}
        while after is not None and (records := read_records_after(self.session, after)):
            for _, _, statements, _ in records:
                try:
                    add_written(scope, raft_log.decode(statements), self.tables)
                except ValueError:
                    return dict.fromkeys(self.tables)
            is_whole = int(records[-1][0]) == after + len(records)
            after = after + len(records) if is_whole else None
        return dict.fromkeys(self.tables) if after is None else scope


class Follower:
    """Reads the new database again and again, on any of its servers. Connections stay open."""

    def __init__(self, nodes: NewNodes, closing: ExitStack) -> None:
        self._nodes, self._closing = nodes, closing
        self._snapshots: dict[SshTarget, Snapshot] = {}
        self._index: int | None = None

    @contextmanager
    def next_round(self, source: SshTarget, timeout_s: float) -> Iterator[tuple[Snapshot, Scope]]:
        """A snapshot, and what was written since the last round that was completed."""
        snapshot = self._snapshots.pop(source, None) or self._connect(source)
        with snapshot.session.limit(timeout_s):
            snapshot.reader.query(_SNAPSHOT)
            index = raft_log.position(snapshot.session).last_applied
            # A server that is behind the last one would take rows back to an older state.
            is_ahead = self._index is not None and index >= self._index
            yield snapshot, snapshot.list_written(self._index if is_ahead else None)
            snapshot.reader.query("COMMIT")
        self._index, self._snapshots[source] = index, snapshot

    def _connect(self, host: SshTarget) -> Snapshot:
        database = self._nodes.own(host)
        session = self._closing.enter_context(database.session(timeout_s=ONEDB_TIMEOUT_S))
        return Snapshot(session, parity.read_replicated_tables(session, database.name))


def narrow(table: Table, columns: Collection[str]) -> Table:
    return replace(table, columns=tuple(one for one in table.columns if one.name in columns))


def read_rows(reader: MariaDbReader, table: Table, keys: Sequence[str]) -> dict[str, Row]:
    rows = (dict(zip(table.names, values, strict=True)) for values in reader.values(table, keys))
    return {
        ",".join((row[name] or b"").hex() for name in table.key): Row(table.name, row)
        for row in rows
    }


def find_differing(
    old: MariaDbReader, new: MariaDbReader, table: Table, among: Collection[str] | None
) -> set[str]:
    """The keys of the rows whose bytes differ. Each machine computes its own digests."""

    def read(side: MariaDbReader) -> set[str]:
        parts = [None] if among is None else in_chunks([*among])
        return {entry for part in parts for entry in side.entries(table, part)}

    with in_background(partial(read, old)) as reading:
        return {entry.partition(":")[0].lower() for entry in read(new) ^ reading.result()}


def read_pairs(
    old: MariaDbReader, new: MariaDbReader, table: Table, keys: Iterable[str]
) -> Iterator[list[Pair]]:
    """Read the rows in chunks, so that the memory does not grow with their number."""
    for chunk in in_chunks(sorted(keys, key=lambda key: (len(key), key))):
        before, after = read_rows(old, table, chunk), read_rows(new, table, chunk)
        found = (key for key in chunk if key in before or key in after)
        yield [Pair(key, before.get(key), after.get(key)) for key in found]
