"""Finds what the log says about a few rows."""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property, reduce

from onebaton.core.ports import Reporter
from onebaton.core.util.lists import grouped
from onebaton.zone.divergence.model import Entry, Logged, Record, Row, Verb, Version, Write
from onebaton.zone.divergence.ports import Snapshot
from onebaton.zone.divergence.statements import parse, read_basis

#: Progress is reported after so many records.
PROGRESS_RECORDS = 5000


class Wanted:
    """The rows that a search is still looking for."""

    def __init__(self, rows: Iterable[Row]) -> None:
        self._tables = {name: {*own} for name, own in grouped((r.table, r) for r in rows).items()}

    def __bool__(self) -> bool:
        return bool(self._tables)

    def discard(self, row: Row) -> None:
        self._tables.get(row.table, set()).discard(row)
        if not self._tables.get(row.table):
            self._tables.pop(row.table, None)

    def match(self, record: Record) -> list[tuple[Row, Entry]]:
        """List the record's writes to these rows."""
        is_repair = read_basis(record.statement) is not None
        return [
            (row, Entry(record.index, record.term, _narrow(write, row), is_repair))
            for write in parse(record.statement, self._tables)
            for row in self._list_concerned(write)
        ]

    def _list_concerned(self, write: Write) -> list[Row]:
        if not write.table:
            return [row for rows in self._tables.values() for row in rows]
        rows = self._tables[write.table]
        named = name_row(write, [column for column, _ in next(iter(rows)).key])
        return [*rows & {named}] if named else [row for row in rows if write.concerns(row)]


def name_row(write: Write, key: Collection[str]) -> Row | None:
    """The row that a write chooses by these columns, if it names them all."""
    pairs = tuple((name, value) for name in key if (value := write.where.get(name)) is not None)
    return Row(write.table, pairs) if key and len(pairs) == len(key) else None


def _narrow(write: Write, row: Row) -> Write:
    return write if write.is_known_for(row) else Write(Verb.UNKNOWN, row.table)


@dataclass(frozen=True)
class History:
    """The committed part of a log, up to the record with this index."""

    log: Snapshot
    index: int
    reporter: Reporter

    def search(
        self, wanted: Wanted, first: int, last: int, *, backwards: bool = False
    ) -> Iterator[tuple[Row, Entry]]:
        """Yield the writes to the wanted rows, until none is wanted."""
        if not wanted:
            return
        records = self.log.read_records(first, last, backwards=backwards)
        for count, record in enumerate(records):
            if not wanted:
                return
            if count % PROGRESS_RECORDS == PROGRESS_RECORDS - 1:
                self.reporter.progress(f"searching the log: record {record.index}")
            for row, entry in wanted.match(record):
                if not (entry.is_repair and self._was_overtaken(record, row)):
                    yield row, entry

    def _was_overtaken(self, repair: Record, row: Row) -> bool:
        """Whether a user wrote the row after the repair's basis, so that it had no effect."""
        between = self.log.read_records((read_basis(repair.statement) or 0) + 1, repair.index - 1)
        return any(map(Wanted([row]).match, between))

    def find_versions(
        self, known: Mapping[Row, Version], columns: Mapping[Row, set[str]]
    ) -> dict[Row, Logged]:
        """Find what the last records have made of each row. Rows without any are left out.

        :param known: any existing version of each row, for the columns that no record sets.
        :param columns: of each row, those whose values have to come from the log.
        """
        if not known:
            return {}
        wanted, entries, found = Wanted(known), {row: list[Entry]() for row in known}, {}
        missing = {row: {*columns[row]} for row in known}
        for row, entry in self.search(wanted, self.first_index, self.index, backwards=True):
            write = entry.write
            if write.verb is Verb.UNKNOWN:
                wanted.discard(row)
                continue
            is_update = write.verb is Verb.UPDATE and not entry.is_repair
            if not is_update or not entries[row] or not missing[row].isdisjoint(write.values):
                entries[row].append(entry)
            missing[row] -= write.values.keys()
            if not is_update or (known[row] is not None and not missing[row]):
                version = reduce(_redo, reversed(entries[row]), known[row])
                found[row] = Logged(entries.pop(row)[0].index, version)
                wanted.discard(row)
        return found

    @cached_property
    def first_index(self) -> int:
        """The log has no gap from this record on."""
        return self.log.find_unbroken_start(self.index)

    def find_neighbours(
        self, marked: Collection[tuple[Row, Entry]], *, backwards: bool = False
    ) -> dict[tuple[Row, int], Entry]:
        """For each marked write, find the next or the previous one to the same columns."""
        left = grouped((row, own) for row, own in marked if own.index >= self.first_index)
        wanted, found = Wanted(left), {}
        indexes = [own.index for entries in left.values() for own in entries] or [0]
        limits = (self.first_index, max(indexes)) if backwards else (min(indexes), self.index)
        for row, entry in self.search(wanted, *limits, backwards=backwards):
            for own in [*left[row]]:
                is_beyond = entry.index < own.index if backwards else entry.index > own.index
                if is_beyond and _overlap(own.write, entry.write):
                    found[row, own.index] = entry
                    left[row].remove(own)
            if not left[row]:
                wanted.discard(row)
        return found


def _redo(version: Version, entry: Entry) -> Version:
    """The row after a write, on a server that had what the leader had."""
    is_update = entry.write.verb is Verb.UPDATE and not entry.is_repair
    return entry.write.apply(version) if is_update else entry.write.impose(version)


def _overlap(one: Write, other: Write) -> bool:
    return not one.values or not other.values or not one.values.keys().isdisjoint(other.values)
