"""Shipping the log between two real MariaDB servers."""
# ruff: noqa: S608 - statements of the tests' own

import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import pytest
from tests.integration.mariadbd import SCHEMA, LocalDatabase, mariadb_servers

from onebaton.core import shell
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.facts import LogPosition
from onebaton.core.model.federation import FederatedRecord
from onebaton.machines.node.database.mariadb import SqlError
from onebaton.machines.node.raft import raft_log
from onebaton.zone.federation.nodes import SshFederatedNodes

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

NAMES = (f"one{number}" for number in count())


@pytest.fixture(scope="module")
def sockets(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Path]]:
    # A socket's path may have 107 bytes.
    with mariadb_servers(tmp_path_factory.mktemp("m"), 2) as sockets:
        yield sockets


@pytest.fixture
def pair(sockets: list[Path]) -> tuple[LocalDatabase, LocalDatabase]:
    """Fresh databases of one name on two servers; the source has oned's tables."""
    name = next(NAMES)
    made = []
    for socket, place in zip(sockets, ("source", "target"), strict=True):
        LocalDatabase(socket, "mysql", place).change(
            f"CREATE DATABASE {name} CHARACTER SET utf8mb4", what="making", timeout_s=10
        )
        made.append(LocalDatabase(socket, name, place))
    source, target = made
    source.change(SCHEMA, what="making tables", timeout_s=10)
    _put(source, 0, 0, b"1763800000", applied=True, run=False)
    return source, target


def _put(
    database: LocalDatabase,
    index: int,
    term: int,
    sql: bytes,
    *,
    applied: bool,
    run: bool,
    fed_index: int = raft_log.NO_INDEX,
) -> None:
    """What oned does: log the record, run it, mark it."""
    if run:
        database.rows(sql, what="running", timeout_s=10)
    database.change(
        f"INSERT INTO logdb VALUES ({index}, {term}, '{raft_log.encode(sql)}', "
        f"{1763800000 if applied else 0}, {fed_index}, '{int(applied)}')",
        what="logging",
        timeout_s=10,
    )


def _document(oid: int, body: str = "<D/>") -> bytes:
    return (
        "INSERT INTO document_pool (oid, name, body, type, uid, gid, owner_u, group_u, other_u) "
        f"VALUES ({oid}, 'probe-{oid}', '{body}', 100, 0, 0, 1, 0, 0)"
    ).encode()


def _write(database: LocalDatabase, indexes: range, term: int = 1) -> None:
    for index in indexes:
        _put(database, index, term, _document(index), applied=True, run=True)


def _mark_unapplied(database: LocalDatabase, *indexes: int) -> None:
    """What oned does to applied records that it receives again."""
    where = f"log_index IN ({', '.join(map(str, indexes))})"
    database.change(
        f"UPDATE logdb SET applied = 0, timestamp = 0 WHERE {where}", what="marking", timeout_s=10
    )


def _copy(source: LocalDatabase, target: LocalDatabase) -> None:
    """Dump and restore, as a seed does."""
    dump = subprocess.run(
        ["mariadb-dump", f"--socket={source.socket}", "--single-transaction", source.name],
        check=True,
        capture_output=True,
        timeout=30,
    ).stdout
    target.rows(dump, what="restoring", timeout_s=30)


def ship(source: LocalDatabase, target: LocalDatabase) -> int:
    """Ship the log, with nothing passed over."""
    told: list[str] = []
    shipped = raft_log.ship(source, target, warn=told.append)
    assert not told
    return shipped


def _documents(database: LocalDatabase) -> list[int]:
    rows = database.rows("SELECT oid FROM document_pool ORDER BY oid", what="x", timeout_s=10)
    return [int(row[0]) for row in rows]


@pytest.mark.parametrize("mark", [None, 70])
def test_the_position_is_found_without_reading_the_whole_log(pair, mark):
    """Every observation asks every server for it, and a real log has 250,000 records."""
    source, _ = pair
    source.change(
        "INSERT INTO logdb SELECT seq, 1, '', 0, 0, seq < 4998 FROM seq_1_to_5000;"
        f"INSERT INTO logdb VALUES ({raft_log.NO_INDEX}, 9, '', 0, 0, 1)",
        what="filling the log",
        timeout_s=10,
    )
    if mark:
        _mark_unapplied(source, 7, mark)
    assert raft_log.position(source) == LogPosition(5000, 4997, 1, mark)
    _, *reads = source.rows(
        f"FLUSH STATUS; {raft_log.POSITION_SQL}; SHOW SESSION STATUS LIKE 'Handler_read%'",
        what="counting the rows read",
        timeout_s=10,
    )
    assert sum(int(number) for _, number in reads) < 50


def test_a_record_that_the_dump_held_unapplied_is_not_lost(pair):
    source, target = pair
    _write(source, range(1, 6))
    # Logged by the follower and not yet applied, when the dump is taken.
    for index in (6, 7):
        _put(source, index, 1, _document(index), applied=False, run=False)
    _copy(source, target)
    assert raft_log.position(target) == LogPosition(7, 5, 1)
    # Then the follower applies them, and more come.
    for index in (6, 7):
        source.rows(_document(index), what="applying", timeout_s=10)
        source.change(
            f"UPDATE logdb SET applied = '1', timestamp = 1 WHERE log_index = {index}",
            what="marking",
            timeout_s=10,
        )
    _write(source, range(8, 11))

    assert ship(source, target) == 5

    assert _documents(target) == _documents(source) == list(range(1, 11))
    assert raft_log.position(target) == LogPosition(10, 10, 1)
    assert ship(source, target) == 0


def test_a_record_that_ran_before_the_dump_and_was_marked_after_it_counts_as_applied(pair):
    source, target = pair
    _write(source, range(1, 4))
    _put(source, 4, 1, _document(4), applied=False, run=True)
    _copy(source, target)
    source.change("UPDATE logdb SET applied = '1', timestamp = 1", what="x", timeout_s=10)
    _write(source, range(5, 7))

    assert ship(source, target) == 3

    assert _documents(target) == list(range(1, 7))
    stored = "SELECT log_index, term, sqlcmd, fed_index, applied FROM logdb ORDER BY 1"
    assert target.rows(stored, what="x", timeout_s=10) == source.rows(
        stored, what="x", timeout_s=10
    )


def test_what_the_source_has_not_applied_is_not_shipped(pair):
    source, target = pair
    _copy(source, target)
    _write(source, range(1, 4))
    _put(source, 4, 1, _document(4), applied=False, run=False)
    assert ship(source, target) == 3
    assert raft_log.position(target) == LogPosition(3, 3, 1)


def test_uncommitted_leftovers_are_replaced_and_older_ones_beyond_removed(pair):
    source, target = pair
    _write(source, range(1, 4))
    _copy(source, target)
    for index in range(4, 10):
        _put(target, index, 1, b"DELETE FROM document_pool", applied=False, run=False)
    _write(source, range(4, 7), term=3)

    ship(source, target)

    assert _documents(target) == list(range(1, 7))
    assert raft_log.position(target) == LogPosition(6, 6, 3)


NASTY = (
    "ä€😀 \\\\ \\' \\\" \\n \\0 \\t\r\n-- no comment\n# nor this\n/* nor */ ; DELIMITER $$\n"
    "$$ \\\\G ${x} %s <![CDATA[]]> \t end"
)


def test_every_byte_arrives(pair):
    source, target = pair
    _copy(source, target)
    _put(source, 1, 1, _document(1, NASTY), applied=True, run=True)
    large = "x" * 300_000 + "\\\\" * 50_000
    _put(source, 2, 1, _document(2, large) + b";", applied=True, run=True)
    update = b"UPDATE user_pool SET body = '\\0\\Z\x01\x7f' WHERE oid = 1"
    insert = b"REPLACE INTO user_pool VALUES (1, 'a\\'b', '\\\\', 0, 0, 1, 0, 0)"
    _put(source, 3, 1, insert, applied=True, run=True)
    _put(source, 4, 1, update, applied=True, run=True, fed_index=4)
    _put(source, 5, 1, b"", applied=True, run=False)

    assert ship(source, target) == 5

    for table in ("document_pool", "user_pool", "logdb"):
        sums = [
            database.rows(f"CHECKSUM TABLE {table}", what="x", timeout_s=10)[0][1]
            for database in pair
        ]
        assert sums[0] == sums[1], table


def test_the_latin1_database_of_an_old_zone_keeps_its_bytes(sockets):
    name = next(NAMES)
    made = []
    for socket, place in zip(sockets, ("source", "target"), strict=True):
        LocalDatabase(socket, "mysql", place).change(
            f"CREATE DATABASE {name} CHARACTER SET latin1", what="making", timeout_s=10
        )
        made.append(LocalDatabase(socket, name, place))
        made[-1].change(SCHEMA, what="making tables", timeout_s=10)
        _put(made[-1], 0, 0, b"1", applied=True, run=False)
    source, target = made
    # oned's connection speaks the database's character set: UTF-8 goes in as bytes.
    source.rows(b"SET NAMES latin1;" + _document(1, "grün €"), what="running", timeout_s=10)
    _put(source, 1, 1, _document(1, "grün €"), applied=True, run=False)
    ship(source, target)
    query = "SELECT HEX(body) FROM document_pool"
    assert target.rows(query, what="x", timeout_s=10) == [("grün €".encode().hex().upper(),)]
    assert source.rows(query, what="x", timeout_s=10) == target.rows(query, what="x", timeout_s=10)


def test_many_records_go_over_in_batches(pair, monkeypatch):
    source, target = pair
    _copy(source, target)
    script = "".join(
        f"INSERT INTO logdb VALUES ({index}, 1, '{raft_log.encode(_document(index))}', 1, "
        f"{raft_log.NO_INDEX}, '1');{_document(index).decode()};"
        for index in range(1, 251)
    )
    source.change(f"START TRANSACTION;{script}COMMIT;", what="writing", timeout_s=60)
    monkeypatch.setattr(raft_log, "BATCH_RECORDS", 100)
    assert ship(source, target) == 250
    assert _documents(target) == _documents(source)


def test_a_target_outside_the_log_window_is_refused(pair):
    source, target = pair
    _write(source, range(1, 4))
    _copy(source, target)
    _write(source, range(4, 9))
    source.change("DELETE FROM logdb WHERE log_index < 6", what="purging", timeout_s=10)
    with pytest.raises(RefusedError, match="is too far behind to catch up") as caught:
        ship(source, target)
    assert "reseeded" in str(caught.value.resolution)
    assert raft_log.position(target) == LogPosition(3, 3, 1)


def test_another_history_is_refused(pair):
    source, target = pair
    _write(source, range(1, 4))
    _copy(source, target)
    target.change("UPDATE logdb SET term = 7 WHERE log_index = 3", what="x", timeout_s=10)
    _write(source, range(4, 6))
    with pytest.raises(RefusedError, match="different histories"):
        ship(source, target)


def test_a_gap_in_the_source_is_refused(pair):
    source, target = pair
    _copy(source, target)
    _write(source, range(1, 6))
    source.change("DELETE FROM logdb WHERE log_index = 3", what="x", timeout_s=10)
    with pytest.raises(RefusedError, match="gap after record 2"):
        ship(source, target)
    assert raft_log.position(target).last_index == 0


def test_a_wrong_statement_is_passed_over_as_oned_does_and_told(pair):
    source, target = pair
    _copy(source, target)
    _write(source, range(1, 4))
    _put(source, 4, 1, b"INSERT INTO gone VALUES ('hunter2')", applied=True, run=False)
    _put(source, 5, 1, b"UPDATE document_pool SET", applied=True, run=False)
    _write(source, range(6, 8))
    told: list[str] = []
    assert raft_log.ship(source, target, warn=told.append) == 7
    assert _documents(target) == _documents(source)
    assert raft_log.position(target) == LogPosition(7, 7, 1)
    assert [re.findall(r"record (\d+) .*error (\d+)", text) for text in told] == [
        [("4", "1146")],
        [("5", "1064")],
    ]
    assert "hunter2" not in "".join(told)


@contextmanager
def _locked(target: LocalDatabase) -> Iterator[int]:
    target.rows("SET GLOBAL innodb_lock_wait_timeout = 1", what="x", timeout_s=10)
    with target.session(timeout_s=30) as other:
        other.rows("START TRANSACTION;UPDATE user_pool SET uid = 7", what="locking")
        yield 1205


@contextmanager
def _full(target: LocalDatabase) -> Iterator[int]:
    target.rows(
        "SET max_heap_table_size = 16384;ALTER TABLE user_pool DROP COLUMN body, ENGINE = MEMORY",
        what="making a small table",
        timeout_s=10,
    )
    with pytest.raises(SqlError):
        target.rows(
            "INSERT INTO user_pool (oid, name) SELECT seq, seq FROM seq_2_to_5000",
            what="filling",
            timeout_s=10,
        )
    yield 1114


@pytest.mark.parametrize("state", [_locked, _full], ids=["locked", "full"])
def test_what_the_servers_state_keeps_from_running_is_never_passed_over(pair, state):
    source, target = pair
    source.rows("INSERT INTO user_pool (oid, name) VALUES (1, 'a')", what="x", timeout_s=10)
    _copy(source, target)
    _write(source, range(1, 4))
    statement = b"REPLACE INTO user_pool (oid, name) VALUES (1, 'hunter2'), (9999, 'b')"
    _put(source, 4, 1, statement, applied=True, run=True)
    with state(target) as number, pytest.raises(StepFailedError, match="replay record 4") as caught:
        ship(source, target)
    shown = str(caught.value) + "".join(caught.value.details)
    assert f"ERROR {number}" in shown
    assert "hunter2" not in shown
    # The batch is one transaction: nothing of it stays.
    assert _documents(target) == []
    assert raft_log.position(target).last_applied == 0


def test_a_waiting_server_keeps_its_own_list_and_gets_those_of_other_zones(pair):
    source, target = pair
    source.rows(
        "CREATE OR REPLACE TABLE zone_pool (oid INTEGER PRIMARY KEY, body TEXT);"
        "INSERT INTO zone_pool VALUES (0, 'east'), (100, 'west')",
        what="listing zones",
    )
    _copy(source, target)
    _put(source, 1, 1, b"UPDATE zone_pool SET body = 'changed'", applied=True, run=True)
    raft_log.ship(source, target, warn=pytest.fail, kept_zone=100)
    assert target.rows("SELECT body FROM zone_pool", what="reading") == [("changed",), ("west",)]


def test_a_restored_master_takes_the_records_of_a_slave_at_their_indexes(pair):
    master, _ = pair
    nodes = SshFederatedNodes(SimpleNamespace(own=lambda _host: master), session=None)
    _put(master, 1, 2, _document(1), applied=True, run=True, fed_index=1)
    _put(master, 2, 2, _document(2), applied=False, run=False, fed_index=2)
    assert (nodes.last_applied(None).index, nodes.has_unapplied(None)) == (1, True)
    later = [FederatedRecord(index, raft_log.encode(_document(index))) for index in (5, 9)]
    nodes.replay(None, later)
    assert (nodes.last_applied(None), nodes.has_unapplied(None)) == (later[-1], False)
    assert _documents(master) == [1, 5, 9]
    assert raft_log.position(master) == LogPosition(11, 11, 2)
    with pytest.raises(RefusedError, match="another record 5"):
        nodes.replay(None, later)


def test_the_log_is_shipped_past_an_unapplied_mark(pair):
    source, target = pair
    _copy(source, target)
    _write(source, range(1, 5))
    _mark_unapplied(source, 2)
    assert (ship(source, target), _documents(target)) == (4, [1, 2, 3, 4])
    assert raft_log.position(target) == LogPosition(4, 4, 1)


def test_shipping_does_not_go_back_to_a_mark_that_outlived_the_purge(pair):
    source, target = pair
    _write(source, range(1, 6))
    _mark_unapplied(source, 2)
    source.change(
        "DELETE FROM logdb WHERE applied = 1 AND log_index < 5", what="purging", timeout_s=10
    )
    _copy(source, target)
    _write(source, range(6, 7))
    assert (ship(source, target), _documents(target)) == (1, [1, 2, 3, 4, 5, 6])


def test_a_seed_loses_the_marks_and_keeps_its_pending_records(pair):
    source, target = pair
    _write(source, range(1, 5))
    _mark_unapplied(source, 1, 3)
    _put(source, 5, 1, _document(5), applied=False, run=False)
    _copy(source, target)
    assert raft_log.position(target) == LogPosition(5, 4, 1, passed_over=3)
    target.change(raft_log.CLEAR_MARKS_SQL, what="clearing", timeout_s=10)
    assert raft_log.position(target) == LogPosition(5, 4, 1)


def test_the_log_of_a_backup_includes_a_marked_record(pair):
    source, target = pair
    _copy(source, target)
    _write(source, range(1, 4))
    _mark_unapplied(source, 2)
    clients = "".join(
        f'{name}() {{ command {name} --socket={source.socket} "$@"; }}\n'
        for name in ("mariadb", "mariadb-dump")
    )
    script = shell.script("machines/node/raft/dump_log.sh", database=source.name, first=0, last=3)
    dump = subprocess.check_output(["bash", "-euc", clients + script], timeout=60)
    source.change("DELETE FROM logdb", what="emptying", timeout_s=10)
    source.rows(dump, what="restoring", timeout_s=30)
    assert (ship(source, target), _documents(target)) == (3, [1, 2, 3])


def test_a_marked_federated_record_counts_as_applied(pair):
    master, _ = pair
    nodes = SshFederatedNodes(SimpleNamespace(own=lambda _host: master), None)
    _put(master, 1, 1, _document(1), applied=False, run=True, fed_index=1)
    _write(master, range(2, 3))
    assert (nodes.last_applied(None).index, nodes.has_unapplied(None)) == (1, False)
