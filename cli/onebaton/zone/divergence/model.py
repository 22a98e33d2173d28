"""Rows, the log's writes to them, and the ways in which servers differ."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from onebaton.core.model.world import Comparison

#: A row's columns, by name.
Values = Mapping[str, bytes | None]
#: What a server has of a row; ``None`` if it has no such row.
Version = Values | None
#: In a choice, this stands for the version that the log has.
LOG = "log"
#: These tables keep all leases, VNC ports or used quotas of an object in one value. So their rows
#: do not show whether a later write has kept an earlier one.
COUNTS = ("network_pool", "cluster_vnc_bitmap", "user_quotas", "group_quotas")


@dataclass(frozen=True, order=True, slots=True)
class Row:
    """Identifies a row by the columns and values of its primary key."""

    table: str
    key: tuple[tuple[str, bytes], ...]

    def __str__(self) -> str:
        return f"{self.table}:{b','.join(value for _, value in self.key).decode(errors='replace')}"


class Verb(Enum):
    INSERT = auto()
    REPLACE = auto()
    UPDATE = auto()
    DELETE = auto()
    #: The statement may have changed the row in any way.
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True)
class Write:
    """What a statement does to the rows that it chooses.

    :param table: empty if it is unknown.
    :param where: the chosen rows have these values.
    """

    verb: Verb
    table: str = ""
    where: Values = field(default_factory=dict)
    values: Values = field(default_factory=dict)

    def concerns(self, row: Row) -> bool:
        is_chosen = all(self.where.get(name, value) == value for name, value in row.key)
        return self.table in ("", row.table) and is_chosen

    def is_known_for(self, row: Row) -> bool:
        """Whether its effect on the row follows from the statement alone."""
        if self.verb in (Verb.UPDATE, Verb.DELETE):
            return self.where.keys() <= dict(row.key).keys()
        return self.verb is not Verb.UNKNOWN and self.values.keys() >= dict(row.key).keys()

    def apply(self, version: Version) -> Version:
        """The result on a server with this version. ``oned`` ignores a duplicate key."""
        needs_row, needs_none = self.verb is Verb.UPDATE, self.verb is Verb.INSERT
        has_no_effect = needs_row if version is None else needs_none
        return version if has_no_effect else self.impose(version)

    def impose(self, version: Version) -> Version:
        """The result that the writer has meant. ``version`` supplies the other columns."""
        return (
            None if self.verb is Verb.DELETE else {**(version or {}), **self.where, **self.values}
        )


@dataclass(frozen=True, slots=True)
class Record:
    index: int
    term: int
    statement: bytes = field(repr=False)


@dataclass(frozen=True, slots=True)
class Entry:
    """A write to one row, with its place in the log.

    :param is_repair: ``recover`` has made it.
    """

    index: int
    term: int
    write: Write = field(repr=False)
    is_repair: bool = False


@dataclass(frozen=True, slots=True)
class Logged:
    """A row as the log has it after the record with this index."""

    index: int
    version: Version = field(repr=False)


class Cause(Enum):
    #: Skipped records explain the difference, and the right version is known.
    SKIPPED = auto()
    #: No skipped record explains it. Users have seen the leader's version.
    UNEXPLAINED = auto()
    #: Users have changed the row on a leader that had skipped a write to it.
    OVERWRITTEN = auto()
    UNCLEAR = auto()
    #: The servers agree, but a leader that had skipped a write may have made this count.
    UNCOUNTED = auto()


@dataclass(frozen=True, slots=True)
class Difference:
    """A row in which servers differ from each other, or from the log.

    :param versions: by the server's name.
    :param proposed: the right version if the cause is ``SKIPPED``, and otherwise the leader's.
    :param suspects: the servers that lack a write to this row, or may lack one.
    :param is_marked: a marked record writes this row.
    """

    row: Row
    cause: Cause
    versions: Mapping[str, Version] = field(repr=False)
    proposed: Version = field(repr=False)
    suspects: frozenset[str]
    logged: Logged | None = None
    is_marked: bool = False

    @property
    def sources(self) -> dict[str, Version]:
        """The versions that an operator can choose from."""
        return {**self.versions, **({LOG: self.logged.version} if self.logged else {})}


@dataclass(frozen=True, slots=True)
class Settled:
    """The doubts that ``recover`` has removed in this run.

    :param chosen: the operator has decided on the overwritten writes to these rows.
    :param recounted: ``onedb fsck`` has checked these rows.
    """

    chosen: frozenset[Row] = frozenset()
    recounted: frozenset[Row] = frozenset()


NOTHING_SETTLED = Settled()


@dataclass(frozen=True, slots=True)
class Examination:
    """The result of one comparison of the servers.

    :param index: the servers were compared as of this log record.
    :param marks: the records that each server has marked as unapplied.
    :param unsure: why a server was not compared, or not completely.
    :param odd_tables: tables that cannot be compared by row, with the servers that differ in them
        from the first one.
    :param is_partial: more rows differ than ``differences`` has.
    """

    index: int
    marks: Mapping[str, tuple[int, ...]]
    differences: tuple[Difference, ...] = ()
    unsure: Mapping[str, str] = field(default_factory=dict)
    odd_tables: Mapping[str, frozenset[str]] = field(default_factory=dict)
    is_partial: bool = False

    def covers(self, servers: Collection[str]) -> bool:
        """Whether these servers were equal in everything but ``differences``."""
        is_complete = not (self.unsure or self.odd_tables or self.is_partial)
        return is_complete and self.marks.keys() >= {*servers}

    def conclude(self, server: str) -> Comparison:
        rows = (str(one.row) for one in self.differences if server in one.suspects)
        tables = (table for table, servers in self.odd_tables.items() if server in servers)
        problem = self.unsure.get(server, "too many rows differ" if self.is_partial else "")
        return Comparison((*rows, *tables), problem)
