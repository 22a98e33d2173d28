"""What a comparison and a repair need of the servers' databases."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Protocol

from onebaton.core.model.facts import LogPosition
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.database.tables import Table
from onebaton.zone.divergence.model import Record, Row, Values


class Log(Protocol):
    def read_records(self, first: int, last: int, *, backwards: bool = False) -> Iterator[Record]:
        """The stored records within these indexes, whether or not they are applied."""

    def read_position(self) -> LogPosition: ...


class Snapshot(Log, Protocol):
    """A server's database at one moment."""

    @property
    def tables(self) -> Mapping[str, Table]:
        """The tables that Raft replicates."""

    def list_marked(self) -> list[Record]:
        """The records that are marked as unapplied, although later ones were applied."""

    def find_unbroken_start(self, last: int) -> int:
        """The record from which on there is no gap. Marked and federated ones are kept longer."""

    def read_sums(self, tables: Sequence[str]) -> dict[tuple[str, int], str]:
        """A checksum for each *bucket* of a table: a few rows with neighbouring keys."""

    def read_digests(self, table: str, buckets: Sequence[int]) -> dict[Row, str]: ...

    def read_rows(self, rows: Sequence[Row]) -> dict[Row, Values]:
        """Read those of the rows that exist."""


class Databases(Protocol):
    def open_snapshot(self, host: SshTarget, index: int = 0) -> AbstractContextManager[Snapshot]:
        """Wait briefly until the server has applied that record, and begin a snapshot."""

    def open_log(self, host: SshTarget) -> AbstractContextManager[Log]:
        """The log as it grows."""

    def clear_marks(self, host: SshTarget, indexes: Sequence[int]) -> None: ...
