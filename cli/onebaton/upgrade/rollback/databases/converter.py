"""Turns the rows that differ between the generations into rows for the old one."""

import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from onebaton.core.model.finding import Finding
from onebaton.core.series.downgrade.rows import Pair, Row, list_differences
from onebaton.machines.node.database.tables import Table
from onebaton.upgrade.rollback import protections
from onebaton.upgrade.rollback.chain import Annotations
from onebaton.upgrade.rollback.databases.old_databases import OldDatabases
from onebaton.upgrade.rollback.databases.reading import Snapshot, find_differing, narrow, read_pairs
from onebaton.upgrade.rollback.databases.written import Scope, key_of, widen
from onebaton.upgrade.rollback.exemptions import LOCKED_TABLES, UNCONVERTIBLE, name_item, offer
from onebaton.upgrade.rollback.obstacles import Obstacles

Write = Callable[[Table, Mapping[str, Row | None]], None]


@dataclass
class Converter:
    """Converts in rounds, and gives ``write`` the rows that have changed."""

    obstacles: Obstacles
    old: OldDatabases
    progress: Callable[[str], None]
    write: Write = lambda _table, _rows: None
    _annotations: Annotations = field(default_factory=dict)

    def convert(self, new: Snapshot, scope: Scope) -> list[Finding]:
        """Returns the obstacles in this scope. A row that cannot be converted is left as it is."""
        found = [*self._find_unknown_parts(new)]
        annotated = self._update_annotations(new)
        for name in sorted({*scope, *annotated} & new.tables.keys()):
            if name in self.old.columns:
                table = narrow(new.tables[name], self.old.columns[name])
                self.progress(f"comparing {name}")
                keys = find_differing(self.old.reader, new.reader, table, scope.get(name, ()))
                found += self._convert_rows(new, table, keys | (annotated.get(name) or set()))
            elif name in self.obstacles.markers:
                for row in new.search(name, ""):
                    found += self.obstacles.find(row, new)
        return found

    def _update_annotations(self, new: Snapshot) -> Scope:
        """Returns the objects whose annotations have changed, although their rows may not have."""
        before, self._annotations = self._annotations, self.obstacles.chain.annotate(new)
        scope: Scope = {}
        for entry in {*before, *self._annotations}:
            if before.get(entry) != self._annotations.get(entry):
                table, oid = entry[1]
                widen(scope, table, [key_of(oid)])
        return scope

    def _convert_rows(self, new: Snapshot, table: Table, keys: set[str]) -> Iterator[Finding]:
        if keys and not table.key:
            yield _unknown(f"the table {table.name}", "it has changed, and has no primary key")
            return
        done = 0
        for pairs in read_pairs(self.old.reader, new.reader, table, keys):
            self.progress(f"converting {table.name}: row {done} of {len(keys)}")
            changed = {}
            for pair in pairs:
                try:
                    found = [*self.obstacles.find(pair.new, new, pair.old)] if pair.new else []
                    row = self.obstacles.chain.convert(pair, new, self._annotations)
                except ValueError as error:
                    yield _unconvertible(pair, error)
                    continue
                yield from found
                # Such a row is used only if the operator has named its object.
                if found and row is not None and row.table in LOCKED_TABLES:
                    protections.lock(row, protections.USE, time.time())
                # The migrator has reformatted many rows that no user has changed.
                if list_differences(pair.old, row):
                    changed[pair.key] = row
            self.write(table, changed)
            done += len(pairs)

    def _find_unknown_parts(self, new: Snapshot) -> Iterator[Finding]:
        added = {name for step in self.obstacles.chain.steps for name in step.added}
        for name, table in new.tables.items():
            old = self.old.columns.get(name)
            parts = {name} if old is None else {f"{name}.{c}" for c in {*table.names} ^ {*old}}
            for part in sorted(parts - added):
                if new.reader.count(name):
                    yield _unknown(part, "only one of the two databases has it")


def _unknown(part: str, evidence: str) -> Finding:
    remedy = "If it is your own, make it equal on the old servers. Otherwise upgrade onebaton."
    return Finding(
        "unknown-table", f"{part} cannot be converted", evidence, remedy, subjects=(part,)
    )


def _unconvertible(pair: Pair, error: ValueError) -> Finding:
    subject, remedy = str(pair.row), "Correct it (`onedb update-body`), or delete it."
    what = f"{subject} cannot be converted"
    obstacle = Finding(UNCONVERTIBLE, what, str(error), remedy, subjects=(subject,))
    return offer(obstacle, name_item(pair.row.table, pair.row.id))
