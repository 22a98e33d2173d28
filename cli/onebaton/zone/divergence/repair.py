"""Writes the right versions of rows through Raft, so that every server gets them."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import chain, takewhile

from onebaton.core.ports import Reporter
from onebaton.zone.divergence.history import Wanted
from onebaton.zone.divergence.model import Difference, Record, Row, Verb, Version
from onebaton.zone.divergence.ports import Log
from onebaton.zone.divergence.statements import (
    list_verbs,
    mentions,
    read_basis,
    write_repair,
    write_version,
)

#: A repair is sent again if another record got between it and its basis, and mentioned the row.
MAX_TRIES = 10
#: A longer statement might exceed a server's ``max_allowed_packet``, and stop that server's log.
MAX_STATEMENT = 8 << 20

Decision = tuple[Difference, Version]


def list_replaced(decisions: Sequence[Decision]) -> str:
    """The versions that these decisions replace or reject, as a file of SQL."""
    lines = []
    for difference, right in decisions:
        for source, version in difference.sources.items():
            if version != right:
                lines += [f"-- {f'{difference.row}@{source}'!r}"]
                lines += [f"{write_version(difference.row, version)};"]
    return "\n".join([*lines, ""])


@dataclass
class RowWriter:
    """Follows the leader's log, and leaves out each row that a user has written meanwhile.

    :param execute: runs a statement through Raft, and returns when the leader has applied it.
    :param index: the decisions rest on the log up to this record.
    """

    log: Log
    execute: Callable[[str], object]
    index: int
    reporter: Reporter
    _written_by_users: set[Row] = field(default_factory=set)

    def write(self, decisions: Sequence[Decision]) -> set[Row]:
        """Return the rows whose statements were sent, with nothing in their way."""
        wanted, done = Wanted(difference.row for difference, _ in decisions), set()
        # The marked rows come last: after a kill, they still explain the stray ones. Deletions
        # come first, because they may free a name that another row needs.
        ordered = sorted(decisions, key=lambda one: (one[0].is_marked, one[1] is not None))
        self._follow(wanted)
        for number, (difference, right) in enumerate(ordered, start=1):
            self.reporter.progress(f"repairing row {number} of {len(ordered)}")
            verbs = list_verbs([*difference.versions.values()], right)
            if all(self._send(verb, difference.row, right, wanted) for verb in verbs):
                done.add(difference.row)
        return done

    def _send(self, verb: Verb, row: Row, right: Version, wanted: Wanted) -> bool:
        for _ in range(MAX_TRIES):
            statement = write_repair(verb, row, right, self.index)
            if row in self._written_by_users or len(statement) > MAX_STATEMENT:
                return False
            self.execute(statement)
            own = statement.encode()
            before = takewhile(lambda record: record.statement != own, self._follow(wanted))  # noqa: B023 - used at once
            if not any(mentions(record, row) for record in before):
                return True
        return False

    def _follow(self, wanted: Wanted) -> list[Record]:
        """Read the records that were applied since the last call."""
        last = self.log.read_position().last_applied
        records = [*self.log.read_records(self.index + 1, last)]
        users = (record for record in records if read_basis(record.statement) is None)
        self._written_by_users.update(row for row, _ in chain(*map(wanted.match, users)))
        self.index = max(self.index, last)
        return records
