"""Compares the servers' databases row by row, while users write. It changes nothing.

Each server is read in a snapshot, at whatever record it has reached. The records that it has yet
to apply are applied to its rows in memory. So a server whose ``oned`` is down is a witness too.
"""

import contextlib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from itertools import chain, islice
from typing import TypeVar

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Reporter
from onebaton.core.util.lists import grouped
from onebaton.zone.divergence.history import History, Wanted, name_row
from onebaton.zone.divergence.model import (
    COUNTS,
    NOTHING_SETTLED,
    Entry,
    Examination,
    Logged,
    Record,
    Row,
    Settled,
    Verb,
    Version,
)
from onebaton.zone.divergence.ports import Databases, Snapshot
from onebaton.zone.divergence.rules import Evidence, judge, may_be_stale, was_overwritten
from onebaton.zone.divergence.statements import parse

#: One examination keeps about so many rows of each server in memory.
MAX_ROWS = 500
#: A server that is further behind is no witness.
MAX_BEHIND = 5000
CHUNK = 100

Versions = dict[Row, dict[str, Version]]
K = TypeVar("K", Row, tuple[str, int])


def examine(
    databases: Databases,
    hosts: Sequence[SshTarget],
    reporter: Reporter,
    *,
    following: Collection[SshTarget] = (),
    settled: Settled = NOTHING_SETTLED,
    earlier: Examination | None = None,
) -> Examination:
    """Compare those of the servers that can be read.

    :param hosts: the leader's comes first.
    :param following: these are given a moment to reach the leader's record.
    :param earlier: the examination that a repair has just followed. If it was complete, only its
        rows and those of marked records are read.
    """
    reporter.progress(f"comparing the databases of {', '.join(host.name for host in hosts)}")
    with contextlib.ExitStack() as stack:
        snapshots, unsure, index = dict[SshTarget, Snapshot](), {}, 0
        for host in hosts:
            try:
                opening = databases.open_snapshot(host, index if host in following else 0)
                snapshots[host] = stack.enter_context(opening)
                index = index or snapshots[host].read_position().last_applied
            except OnebatonError as error:
                unsure[host.name] = error.message
        if not snapshots:
            return Examination(0, {}, unsure=unsure)
        return _Comparison(snapshots, unsure, reporter).run(settled, earlier)


@dataclass
class _Comparison:
    snapshots: dict[SshTarget, Snapshot]
    unsure: dict[str, str]
    reporter: Reporter
    odd_tables: dict[str, frozenset[str]] = field(default_factory=dict)

    @cached_property
    def applied(self) -> dict[str, int]:
        return {h.name: own.read_position().last_applied for h, own in self.snapshots.items()}

    @cached_property
    def history(self) -> History:
        newest = max(self.snapshots, key=lambda host: self.applied[host.name])
        return History(self.snapshots[newest], self.applied[newest.name], self.reporter)

    @property
    def first(self) -> Snapshot:
        return next(iter(self.snapshots.values()))

    def run(self, settled: Settled, earlier: Examination | None) -> Examination:
        self._leave_out_strangers()
        marked = {host.name: own.list_marked() for host, own in self.snapshots.items()}
        marks = {name: tuple(record.index for record in own) for name, own in marked.items()}
        tables = self._list_comparable()
        named = sorted({row for r in chain(*marked.values()) for row in self._name_rows(r, tables)})
        versions = self._read(named)
        if earlier is not None and earlier.covers(marks):
            suspected: Iterable[Row] = (difference.row for difference in earlier.differences)
        else:
            suspected = self._list_differing(tables)
        candidates = (row for row in suspected if row not in versions)
        while len(versions) < len(named) + MAX_ROWS and (rows := [*islice(candidates, CHUNK)]):
            versions |= {row: own for row, own in self._read(rows).items() if _differ(own)}
        is_partial = next(candidates, None) is not None
        evidence = self._collect(versions, marked, settled)
        differences = tuple(judge(evidence, marks, is_partial=is_partial))
        index = self.history.index
        return Examination(index, marks, differences, self.unsure, self.odd_tables, is_partial)

    def _leave_out_strangers(self) -> None:
        """Leave out the servers whose log the newest one does not continue."""
        for host, own in [*self.snapshots.items()]:
            index = self.applied[host.name]
            ours, theirs = ([*log.read_records(index, index)] for log in (own, self.history.log))
            if self.history.index - index > MAX_BEHIND or not self._is_continued(index):
                self.unsure[host.name] = f"it is {self.history.index - index} records behind"
            elif [record.term for record in ours] != [record.term for record in theirs]:
                self.unsure[host.name] = f"the zone has never accepted its record {index}"
            if host.name in self.unsure and own is not self.history.log:
                del self.snapshots[host]

    def _is_continued(self, index: int) -> bool:
        """Whether the newest log has all records from this one on."""
        records = self.history.log.read_records(index, self.history.index)
        return sum(1 for _ in records) > self.history.index - index

    def _list_comparable(self) -> list[str]:
        """The tables that have the same columns and key on all servers."""
        shapes = {
            host.name: {name: (table.names, table.key) for name, table in own.tables.items()}
            for host, own in self.snapshots.items()
        }
        for name in {*chain(*shapes.values())}:
            if odd := _list_unlike_first({s: own.get(name) for s, own in shapes.items()}):
                self.odd_tables[name] = odd
        return sorted(self.first.tables.keys() - self.odd_tables.keys())

    def _name_rows(self, record: Record, tables: Collection[str]) -> Iterator[Row]:
        for write in parse(record.statement, tables):
            if write.table and (row := name_row(write, self.first.tables[write.table].key)):
                yield row

    def _list_differing(self, tables: Sequence[str]) -> Iterator[Row]:
        """The rows that differ in the snapshots, also if that is only because a server lags."""
        sums = on_all([*self.snapshots], lambda host: self.snapshots[host].read_sums(tables))
        for table, buckets in grouped(_list_unequal([*sums.values()])).items():
            if not self.first.tables[table].key:
                own = {host.name: found.get((table, 0)) for host, found in sums.items()}
                self.odd_tables[table] = _list_unlike_first(own)
                continue
            for start in range(0, len(buckets), CHUNK):
                chunk = buckets[start : start + CHUNK]
                digests = [own.read_digests(table, chunk) for own in self.snapshots.values()]
                yield from _list_unequal(digests)

    def _read(self, rows: Sequence[Row]) -> Versions:
        """Each server's versions of these rows, as they will be at the newest record."""
        stored = {host.name: own.read_rows(rows) for host, own in self.snapshots.items()}
        versions = {row: {name: own.get(row) for name, own in stored.items()} for row in rows}
        first = min(self.applied[name] for name in stored) + 1
        for row, entry in self.history.search(Wanted(rows), first, self.history.index):
            late = [name for name in versions[row] if self.applied[name] < entry.index]
            self._advance(versions[row], late, entry)
        # oned runs a record before it marks the record as applied.
        for host, own in self.snapshots.items():
            index = self.applied[host.name] + 1
            records = own.read_records(index, index) if index > self.history.index else ()
            for row, entry in chain(*map(Wanted(rows).match, records)):
                version = versions[row].get(host.name)
                if _differ(versions[row]) and entry.write.apply(version) == version:
                    self._advance(versions[row], [*versions[row]], entry)
        return {row: own for row, own in versions.items() if own}

    def _advance(self, versions: dict[str, Version], names: Sequence[str], entry: Entry) -> None:
        for name in names:
            if entry.is_repair or entry.write.verb is Verb.UNKNOWN:
                self.unsure[name] = f"it has yet to apply record {entry.index}"
                del versions[name]
            else:
                versions[name] = entry.write.apply(versions[name])

    def _collect(
        self, versions: Versions, marked: Mapping[str, Sequence[Record]], settled: Settled
    ) -> list[Evidence]:
        wanted, skippers = Wanted(versions), {row: set[str]() for row in versions}
        skipped: dict[tuple[Row, int], Entry] = {}
        columns = {row: _list_disputed(own) for row, own in versions.items()}
        for server, records in marked.items():
            for row, entry in chain(*map(wanted.match, records)):
                if entry.write.verb is not Verb.UNKNOWN:
                    skipped[row, entry.index] = entry
                    skippers[row].add(server)
                    columns[row] |= entry.write.values.keys()
        known = {row: next(filter(None, own.values()), None) for row, own in versions.items()}
        logged = self.history.find_versions(known, columns)
        writes = [(row, entry) for (row, _), entry in skipped.items()]
        later = self.history.find_neighbours(writes)
        doubtful = [(r, e) for r, e in writes if may_be_stale(e, later.get((r, e.index)))]
        undecided = [
            (row, entry)
            for row, entry in doubtful
            if row not in settled.chosen and was_overwritten(None, entry, later[row, entry.index])
        ]
        previous = self.history.find_neighbours(undecided, backwards=True)
        lost = {
            row: Logged(entry.index, entry.write.impose(known[row]))
            for row, entry in undecided
            if was_overwritten(previous.get((row, entry.index)), entry, later[row, entry.index])
        }
        uncounted = {row for row, _ in doubtful if row.table in COUNTS} - settled.recounted
        return [
            Evidence(
                row, own, frozenset(skippers[row]), logged.get(row), lost.get(row), row in uncounted
            )
            for row, own in versions.items()
        ]


def _differ(versions: Mapping[str, Version]) -> bool:
    return bool(_list_unlike_first(versions))


def _list_unlike_first(values: Mapping[str, object]) -> frozenset[str]:
    first = next(iter(values.values()), None)
    return frozenset(name for name, own in values.items() if own != first)


def _list_unequal(mappings: Sequence[Mapping[K, str]]) -> list[K]:
    """The keys that do not have the same value in all mappings."""
    keys = {key for own in mappings for key in own}
    return sorted(key for key in keys if len({own.get(key) for own in mappings}) > 1)


def _list_disputed(versions: Mapping[str, Version]) -> set[str]:
    """The columns in which the existing versions differ."""
    existing = [version for version in versions.values() if version is not None]
    return {name for own in existing for name in own if own[name] != existing[0].get(name)}
