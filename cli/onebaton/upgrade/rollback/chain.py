"""The inverse steps between two releases, applied from the newest to the oldest. No I/O."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from onebaton.core.series.catalogue import is_older_series, list_series
from onebaton.core.series.downgrade.rows import Pair, Ref, Row, list_differences, remove, select
from onebaton.core.series.downgrade.step import (
    Declared,
    Downgrade,
    Feature,
    NewDatabase,
    Setting,
    Subject,
)
from onebaton.core.series.versions import version_key
from onebaton.machines.node.database import object_xml

#: Each generation has its own servers.
_SERVERS = Declared(("zone_pool",), "SERVER_POOL.*|STATE", "")
#: For each object, by the release of the step that has found them.
Annotations = Mapping[tuple[str, Ref], Sequence[str]]


def _list_steps() -> list[Downgrade]:
    """The newest first."""
    return [series.downgrade for series in reversed(list_series()) if series.downgrade]


@dataclass(frozen=True)
class Chain:
    """From the schema ``newer`` to the schema ``older``, which ``old_version`` will serve.

    :param new_version: the release that serves now; without it, any of the series of ``newer``.
    """

    older: str
    newer: str
    old_version: str
    new_version: str = ""

    @cached_property
    def steps(self) -> Sequence[Downgrade]:
        older, newer = version_key(self.older), version_key(self.newer)
        return [step for step in _list_steps() if older < version_key(step.newer) <= newer]

    @property
    def is_complete(self) -> bool:
        begins, ends = [s.newer for s in self.steps], [s.older for s in self.steps]
        return [self.newer, *ends] == [*begins, self.older]

    @cached_property
    def features(self) -> Sequence[Feature]:
        """The features that the old release lacks. Some come without a migrator."""
        return [one for step in _list_steps() for one in step.features if self._is_new(one.since)]

    @property
    def settings(self) -> Sequence[Setting]:
        return [one for step in _list_steps() for one in step.settings if self._is_new(one.since)]

    def _is_new(self, since: str) -> bool:
        key = version_key(since)
        if self.new_version and version_key(self.new_version) < key:
            return False
        return version_key(self.old_version) < key and not is_older_series(self.newer, since)

    def drops(self, row: Row) -> bool:
        return any(step.drops(row) for step in self.steps)

    def annotate(self, database: NewDatabase) -> Annotations:
        return {
            (step.newer, ref): found
            for step in self.steps
            for ref, found in step.annotate(database).items()
        }

    def convert(self, pair: Pair, database: NewDatabase, annotations: Annotations) -> Row | None:
        """The row that the old database is to have; ValueError if it cannot be converted."""
        if pair.new is None:
            return pair.old if self.drops(pair.row) else None
        row = pair.new.copy()
        if row.table == "zone_pool" and pair.old is not None:
            bodies = (one.values["body"] or b"" for one in (row, pair.old))
            row.values["body"] = object_xml.with_local_state(*bodies)
        ref = (row.table, int(row.values.get("oid") or -1))
        for step in self.steps:
            for tables, convert in step.conversions:
                if row.table in tables:
                    convert(
                        Subject(row, pair.old, database, annotations.get((step.newer, ref), ()))
                    )
        return row

    def judge_round_trip(self, pair: Pair) -> tuple[list[str], list[str]]:
        """Compare a converted row that was migrated again (``old``) with the one that it is from.

        :returns: the effects of the declared differences, and the paths of all others.
        """
        every = (_SERVERS, *(one for step in self.steps for one in step.declared))
        declared = [one for one in every if pair.row.table in one.tables]
        original, found, undeclared = pair.new and pair.new.copy(), [], []
        for one in declared:
            if original is not None and one.omitted and select(original.xml, one.omitted):
                found.append(one)
                with original.edit() as root:
                    remove(root, one.omitted)
        for path in list_differences(pair.old, original):
            matching = (one for one in declared if re.fullmatch(one.paths, path))
            if reasons := [one for one in matching if one.applies(pair.row, path)]:
                found += reasons
            else:
                undeclared.append(path or "the whole row")
        return [one.effect for one in found if one.effect], undeclared
