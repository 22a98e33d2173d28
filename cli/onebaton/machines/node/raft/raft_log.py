"""Raft's log in a database: reads its position, and ships records.

Each change in a zone is a record of this log. Records are stored and applied as ``oned`` does it
(docs/opennebula.md, "Raft's log"), with one exception: a record is skipped only if its statement is
wrong, never because of a full disk or a lock.
"""
# ruff: noqa: S608 - statements are put together from numbers and literals alone

import base64
import binascii
import struct
import zlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import pairwise

from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.facts import LogPosition
from onebaton.core.model.zone import EMPTY_LOG_INDEX
from onebaton.core.util.plural import plural
from onebaton.machines.node.database.mariadb import Client, Rows, SqlError, literal, sql

#: ``oned`` writes "no index" as the largest 64-bit number; a row with this index is no record.
NO_INDEX = 18446744073709551615
#: The first record is each server's own: a time stamp without SQL.
FIRST_INDEX = 0
#: Records that are shipped in one transaction.
BATCH_RECORDS = 2000
#: Classes of SQLSTATE that mean that the statement itself is wrong: number of columns, data that do
#: not fit, a constraint, syntax or an unknown name. Others come from the server's state and may not
#: come again: a lock or a full disk (HY), a deadlock (40), the connection (08).
FAULTY_STATEMENT = "21,22,23,42"

POSITION_SQL = sql("machines/node/raft/position.sql")
CLEAR_MARKS_SQL = sql("machines/node/raft/clear_marks.sql")


@dataclass(frozen=True, slots=True)
class Record:
    index: int
    term: int
    timestamp: int
    fed_index: int
    sqlcmd: str


def encode(statement: bytes) -> str:
    return base64.b64encode(zlib.compress(statement)).decode("ascii") if statement else ""


def decode(sqlcmd: str) -> bytes:
    if not sqlcmd:
        return b""
    try:
        return zlib.decompress(base64.b64decode(sqlcmd, validate=True))
    except (binascii.Error, zlib.error) as error:
        raise ValueError(f"not base64(zlib(SQL)): {error}") from None


def position(database: Client) -> LogPosition:
    return position_of(database.rows(POSITION_SQL, what="reading the log position")[0])


def position_of(row: Sequence[str]) -> LogPosition:
    last, applied, term, passed_over = (int(value) for value in row)
    return LogPosition(last, applied, term, passed_over or None)


def ship(
    source: Client,
    target: Client,
    *,
    warn: Callable[[str], None],
    progress: Callable[[str], None] = lambda _text: None,
    up_to: int | None = None,
    kept_zone: int | None = None,
    timeout_s: float = 600.0,
) -> int:
    """Replay on the target all records that the source has applied and the target has not.

    They begin after the last record that the target has *applied*: a dump also holds records that
    are only logged, and those would be lost (docs/opennebula.md, "Joining").

    :param warn: called for each record that is skipped because its statement is wrong. Only a
        comparison of the tables can show whether the source skipped it too.
    :param up_to: index of the last record to ship; by default all that are applied.
    :param kept_zone: id of the zone whose server list stays as the target has it.
    :param timeout_s: for each batch.
    :returns: number of records shipped.
    :raises RefusedError: if the records in between are gone or belong to another history, or if
        ``oned`` runs on the target.
    """
    rows = target.rows(sql("machines/node/raft/last_applied.sql"), what="reading the log position")
    anchor, anchor_term = map(int, rows[0])
    shipped = 0
    while True:
        applied, encoding, records = _read(source, anchor, up_to, timeout_s)
        if applied < max(anchor, FIRST_INDEX):
            return shipped
        records = _after_anchor(source, target, anchor, anchor_term, records)
        if not records:
            return shipped
        behind = plural(applied - anchor, "record")
        progress(f"transferring the log to {target.place}: {behind} behind, {shipped} transferred")
        for index, number in _replay(
            target, replay_script(records, encoding, kept_zone=kept_zone), records, timeout_s
        ):
            warn(
                f"the statement of log record {index} fails on {target.place} (MariaDB error "
                f"{number}) and is skipped, as oned does"
            )
        shipped += len(records)
        anchor, anchor_term = records[-1].index, records[-1].term
        if anchor >= applied:
            return shipped


def _read(
    source: Client, anchor: int, up_to: int | None, timeout_s: float
) -> tuple[int, str, list[Record]]:
    """Read in one snapshot: the last index to ship, the character set, and the next records."""
    statements = sql(
        "machines/node/raft/read_records.sql",
        first=max(anchor, FIRST_INDEX),
        up_to=up_to,
        limit=BATCH_RECORDS + 1,
        no_index=NO_INDEX,
    )
    rows = source.rows(statements, what="reading the log", timeout_s=timeout_s)
    applied, encoding = rows[0]
    records = [
        Record(int(index), int(term), int(timestamp), int(fed_index), sqlcmd)
        for index, term, timestamp, fed_index, sqlcmd in rows[1:]
    ]
    return int(applied), encoding, records


def _reseed_remedy(place: str) -> str:
    return (
        f"Run the same command again. If it fails here again, first drop the database on {place} "
        "to have it reseeded."
    )


def _after_anchor(
    source: Client, target: Client, anchor: int, anchor_term: int, records: Sequence[Record]
) -> list[Record]:
    """The records after the anchor; RefusedError if they do not continue the target's log."""
    first = max(anchor, FIRST_INDEX)
    if not records or records[0].index != first:
        raise RefusedError(
            f"{target.place} is too far behind to catch up: {source.place} no longer holds record "
            f"{first}",
            details=[
                f"{source.place} begins at record {records[0].index}" if records
                else f"{source.place} holds no applied record from there on"
            ],
            resolution=_reseed_remedy(target.place),
        )  # fmt: skip
    if anchor > EMPTY_LOG_INDEX and records[0].term != anchor_term:
        raise RefusedError(
            f"the logs of {source.place} and {target.place} are of different histories",
            details=[
                f"record {anchor} is of term {records[0].term} on {source.place} and of "
                f"term {anchor_term} on {target.place}"
            ],
            resolution=_reseed_remedy(target.place),
        )
    for before, record in pairwise(records):
        if record.index != before.index + 1 or record.term < before.term:
            raise RefusedError(
                f"the log of {source.place} has a gap after record {before.index}",
                details=[
                    f"record {before.index} is of term {before.term}, the next is "
                    f"{record.index} of term {record.term}"
                ],
                resolution=_reseed_remedy(target.place),
            )
    return [record for record in records if record.index > anchor]


def _replay(target: Client, script: str, records: Sequence[Record], timeout_s: float) -> Rows:
    """Run and store records; return index and error number of each skipped one."""
    what = f"replaying records {records[0].index} to {records[-1].index}"
    try:
        return target.change(script, what=what, timeout_s=timeout_s)
    except SqlError as error:
        failed = _record_at(records, error.line)
        raise StepFailedError(
            f"{target.place} cannot replay record {failed}; the log up to "
            f"{records[0].index - 1} is in place",
            details=error.details,
            resolution=_reseed_remedy(target.place),
        ) from None


#: Lines of a replay script before the first record's; each record takes one line.
_HEAD_LINES = 4
#: With a lock, because a waiting server replaces its own list when it is ready.
_HOLD_LIST = " SELECT body INTO @own FROM zone_pool WHERE oid = {} FOR UPDATE;"
_KEEP_LIST = "UPDATE zone_pool SET body = @own WHERE oid = {}; "


def replay_script(records: Sequence[Record], encoding: str, *, kept_zone: int | None = None) -> str:
    """Statements that run records' SQL and store the records, in one transaction.

    MariaDB unpacks the stored SQL itself, so that no byte depends on the client's character set.

    :param encoding: the database's default character set, which ``oned`` uses too.
    """
    hold, keep = (
        "" if kept_zone is None else s.format(kept_zone) for s in (_HOLD_LIST, _KEEP_LIST)
    )
    head = [
        f"SET NAMES {encoding};",
        f"SET @sqlcmd = '', @faulty = '{FAULTY_STATEMENT}';",
        f"START TRANSACTION;{hold}",
        "DELIMITER $$",
    ]
    lines = [*head, *(_statement(record) for record in records), "DELIMITER ;"]
    last = records[-1]
    # Later records of an older term can never be committed any more.
    lines += [
        f"DELETE FROM logdb WHERE log_index > {last.index} AND log_index <> {NO_INDEX} "
        f"AND term < {last.term};",
        f"{keep}COMMIT;",
        "",
    ]
    return "\n".join(lines)


def _statement(record: Record) -> str:
    store = (
        "REPLACE INTO logdb (log_index, term, sqlcmd, timestamp, fed_index, applied) VALUES "
        f"({record.index}, {record.term}, @sqlcmd, {record.timestamp}, {record.fed_index}, 1);"
    )
    run = ""
    if record.sqlcmd and record.index != FIRST_INDEX:
        try:
            size = len(decode(record.sqlcmd))
        except ValueError as error:
            raise StepFailedError(
                f"record {record.index} of the log is damaged: {error}",
                resolution="Reseed the server that it was read from: `onebaton park`, drop its "
                "database, `onebaton unpark`.",
            ) from None
        run = sql(
            "machines/node/raft/run_record.sql", index=record.index, size=struct.pack("<I", size)
        )
        # On one line, so that an error's line number identifies the record.
        run = f"{' '.join(run.split())}; "
    return f"BEGIN NOT ATOMIC SET @sqlcmd = {literal(record.sqlcmd)}; {run}{store} END $$"


def _record_at(records: Sequence[Record], line: int | None) -> str:
    place = (line or 0) - _HEAD_LINES - 1
    return str(records[place].index) if 0 <= place < len(records) else "(unknown)"
