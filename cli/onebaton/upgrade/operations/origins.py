"""Tells which leader began an operation, from the output of ``history.sh``. No I/O.

An operation began with the record of Raft's log that put its object into the present state. If
that record has the leader's term, the operation is the leader's own. Without a log, the time in the
object is compared with the start of ``oned``, unless a rollback has recorded the operation.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import takewhile
from typing import NamedTuple, Self

from onebaton.core.util.lists import group_rows, grouped
from onebaton.machines.oned.api import image_state, vm_state
from onebaton.upgrade.operations.model import Operation, Origin

#: An operation that began earlier is not resumed without asking.
RECENT_S = 86400.0


class Record(NamedTuple):
    """A record that wrote an object; ``state`` is empty for one at rest."""

    term: int
    at: float
    is_creation: bool
    state: str


@dataclass(frozen=True, slots=True)
class History:
    """What the leader knows of the past.

    :param term: ``None`` for a server without Raft.
    :param led_since: by the leader's clock, as ``now`` is.
    :param has_earlier_terms: the log reaches back to a former leader.
    :param records: of each object by its kind and id, the oldest first.
    :param marks: the keys of the operations that this leader was told to repeat.
    """

    term: int | None
    now: float
    led_since: float
    has_earlier_terms: bool
    records: Mapping[tuple[str, int], Sequence[Record]]
    marks: frozenset[str]

    @classmethod
    def parse(cls, output: str, term: int | None) -> Self:
        rows = group_rows(output)
        return cls(
            term,
            float(rows["now"][0][0]),
            float(rows["tenure"][0][0]),
            rows.get("before", [["0"]])[0][0] != "0",
            grouped(_parse_record(*row) for row in rows.get("record", ()) if row[3]),
            frozenset(key for (key,) in rows.get("mark", ())),
        )

    def origin_of(self, operation: Operation) -> Origin:
        if operation.key in self.marks:
            return Origin.CURRENT
        records, state = self.records.get((operation.kind, operation.id), ()), operation.state
        # A VM that is created from a locked image changes that image's state, not its operation.
        state = state.partition("_")[0] if operation.kind == "image" else state
        same = [*takewhile(lambda record: record.state == state, reversed(records))]
        if self.term is None:
            if same and operation.began_at < self.led_since:
                return self._former(same[-1].at)
            return self.origin_at(operation.began_at, is_exact=operation.is_dated)
        if records and not same:
            return Origin.CURRENT
        return self._origin_in(same[-1] if same else None)

    def has_left(self, operation: Operation) -> bool:
        """Whether the object has been in another state under this leader."""
        records = self.records.get((operation.kind, operation.id), ())
        return any(r.term == self.term and r.state != operation.state for r in records)

    def creator_of(self, vm: int, created_at: float) -> Origin:
        if self.term is None:
            return self.origin_at(created_at)
        creations = (record for record in self.records.get(("VM", vm), ()) if record.is_creation)
        return self._origin_in(next(creations, None))

    def origin_at(self, moment: float, *, is_exact: bool = True) -> Origin:
        if moment >= self.led_since:
            return Origin.CURRENT
        return self._former(moment) if is_exact else Origin.UNKNOWN

    def list_booting(self) -> Iterable[int]:
        """The VMs that the former leader was starting, unless they were seen to since."""
        for (kind, number), records in self.records.items():
            earlier = [record for record in records if record.term != self.term]
            is_marked = any(key.startswith(f"VM-{number}-") for key in self.marks)
            if kind == "VM" and earlier and earlier[-1].state.startswith("BOOT") and not is_marked:
                yield number

    def _origin_in(self, record: Record | None) -> Origin:
        if record is None:
            return Origin.OLD if self.has_earlier_terms else Origin.UNKNOWN
        # A record that is not applied yet has no time.
        return Origin.CURRENT if record.term == self.term else self._former(record.at or self.now)

    def _former(self, moment: float) -> Origin:
        return Origin.FORMER if self.now - moment < RECENT_S else Origin.OLD


def _parse_record(
    term: str, at: str, is_creation: str, subject: str, *states: str
) -> tuple[tuple[str, int], Record]:
    tag, _, number = subject.partition("><ID>")
    state, lcm_state = (int(text or 0) for text in states)
    if tag == "VM":
        kind, name = "VM", vm_state(state, lcm_state) or ""
    else:
        kind, name = "image", (image_state(state) or "").partition("_")[0]
    return (kind, int(number)), Record(int(term), float(at), is_creation == "1", name)
