"""Compares the tables that Raft replicates, while users write.

Checksums and the log position are read in one consistent snapshot, so that they belong together.
But ``oned`` runs a record's SQL before it marks the record as applied, and a snapshot may fall
between. So equal sums prove equal tables, while different sums prove a difference only in a
*settled* snapshot: one in which the last record is marked.
"""

import time
from collections.abc import Collection

from onebaton.core.model.cutover import SETTINGS
from onebaton.core.model.facts import LogPosition
from onebaton.core.ports import Checksums
from onebaton.machines.node.database.digests import read_contents
from onebaton.machines.node.database.mariadb import Database, Session, sql, whole_timeout_s
from onebaton.machines.node.database.tables import Table, Tables, read_tables
from onebaton.machines.node.raft.raft_log import FIRST_INDEX, position_of

#: Tables that are not replicated, and why they differ between nodes.
LOCAL_TABLES = {
    "logdb": "its records are equal, the times of their application are not",
    "db_versioning": "time stamps of each node's own bootstrap or upgrade; the versions themselves "
    "are compared as facts",
    "local_db_versioning": "the same, with a row for each `onedb fsck` run there",
    "host_monitoring": "written by the leader's monitord for itself",
    "vm_monitoring": "written by the leader's monitord for itself",
}
#: This row of ``system_attributes`` is not replicated: a server's term and vote.
OWN_ATTRIBUTE = "RAFT_STATE"
#: Seconds to wait for a settled snapshot. Under steady writes a follower is settled for some
#: milliseconds after each heartbeat (BROADCAST_TIMEOUT_MS, 500 by default).
SETTLE_TIMEOUT_S = 5.0
#: A table whose sums differ at this many indexes differs, even without a settled snapshot. On a
#: saturated server, more than half of all snapshots fall between a record's SQL and its mark.
MAX_MISMATCHES = 24


def read_replicated_tables(session: Session, database: str) -> Tables:
    (tables,) = read_tables(session, database)
    return {name: table for name, table in tables.items() if name not in LOCAL_TABLES}


def replicated(table: Table) -> str:
    """The condition for all rows but the one with a server's own term and vote."""
    return f"name <> '{OWN_ATTRIBUTE}'" if table.name == SETTINGS else "1"


def read_checksums(database: Database, deadline_factor: float = 1.0) -> Checksums:
    """Checksums of one database with their log position, settled if possible."""
    with database.session(timeout_s=whole_timeout_s(database) * deadline_factor) as session:
        tables = read_replicated_tables(session, database.name)
        deadline = time.monotonic() + SETTLE_TIMEOUT_S * deadline_factor
        while True:
            position = begin_snapshot(session)
            if _is_settled(position) or time.monotonic() > deadline:
                return position, _read_sums(session, tables)


def read_checksum_pair(
    one: Database, other: Database, deadline_factor: float = 1.0
) -> tuple[Checksums, Checksums]:
    """Checksums of two databases at the same log index, while writes continue.

    The database that is behind is polled until it reaches the other's snapshot, because under load
    a follower may always lag. A table that was equal once is not read again, and keeps those sums.
    Different sums count if both snapshots are settled, if they differ at many indexes, or if they
    differ at one index for longer than any record takes to be marked.

    :returns: two different positions without sums, if the indexes were never the same.
    """
    timeout_s, settle_s = whole_timeout_s(one) * deadline_factor, SETTLE_TIMEOUT_S * deadline_factor
    with one.session(timeout_s=timeout_s) as ours, other.session(timeout_s=timeout_s) as theirs:
        our_tables = read_replicated_tables(ours, one.name)
        their_tables = read_replicated_tables(theirs, other.name)
        deadline = time.monotonic() + settle_s
        mismatches: dict[int, float] = {}
        our_sums: dict[str, int] = {}
        their_sums: dict[str, int] = {}
        equal: set[str] = set()
        here, there = begin_snapshot(ours), begin_snapshot(theirs)
        while True:
            if here.last_applied != there.last_applied:
                if time.monotonic() > deadline:
                    return (here, {}), (there, {})
                if here.last_applied < there.last_applied:
                    here = begin_snapshot(ours, there.last_applied, settle_s)
                else:
                    there = begin_snapshot(theirs, here.last_applied, settle_s)
                continue
            our_sums |= _read_sums(ours, our_tables, but=equal)
            their_sums |= _read_sums(theirs, their_tables, but=equal)
            equal = {name for name, _ in our_sums.items() & their_sums.items()}
            results = (here, our_sums), (there, their_sums)
            if our_sums == their_sums or (_is_settled(here) and _is_settled(there)):
                return results
            now = time.monotonic()
            first = mismatches.setdefault(here.last_applied, now)
            if len(mismatches) >= MAX_MISMATCHES or now - first > settle_s:
                return results
            # Reading the tables took a while: the next snapshots get the full time again.
            deadline = now + settle_s
            here, there = begin_snapshot(ours), begin_snapshot(theirs)


def begin_snapshot(session: Session, index: int = FIRST_INDEX, timeout_s: float = 0) -> LogPosition:
    statements = sql(
        "machines/node/raft/snapshot.sql", index=index, timeout_ms=round(timeout_s * 1000)
    )
    return position_of(session.rows(statements, what="reading the log position")[-1])


def _is_settled(position: LogPosition) -> bool:
    return position.last_index == position.last_applied


def _read_sums(session: Session, tables: Tables, *, but: Collection[str] = ()) -> dict[str, int]:
    wanted = [table for name, table in tables.items() if name not in but]
    return {**read_contents(session, wanted, replicated).sums}
