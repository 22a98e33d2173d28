"""Parity of two real MariaDB servers while somebody writes."""
# ruff: noqa: S608 - statements of the tests' own

import shutil
import threading
import time
from collections.abc import Iterator
from itertools import count, takewhile
from pathlib import Path

import pytest
from tests.integration.mariadbd import SCHEMA, LocalDatabase, mariadb_servers

from onebaton.core.model.facts import differing_tables
from onebaton.machines.node.database.mariadb import Session, SqlError, whole_timeout_s
from onebaton.machines.node.raft import parity, raft_log

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

NAMES = (f"sums{number}" for number in count())


@pytest.fixture(scope="module")
def sockets(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Path]]:
    with mariadb_servers(tmp_path_factory.mktemp("m"), 2) as sockets:
        yield sockets


@pytest.fixture
def pair(sockets: list[Path]) -> list[LocalDatabase]:
    """Two equal databases, each with the traits of its own node."""
    name = next(NAMES)
    made = []
    for number, socket in enumerate(sockets):
        LocalDatabase(socket, "mysql", "admin").change(
            f"CREATE DATABASE {name} CHARACTER SET utf8mb4", what="making", timeout_s=10
        )
        database = LocalDatabase(socket, name, f"node{number}")
        database.change(
            f"""{SCHEMA}
INSERT INTO logdb VALUES (0, 0, '', {number}, {raft_log.NO_INDEX}, '1');
UPDATE db_versioning SET timestamp = {number};
INSERT INTO host_monitoring VALUES (1, {number}, '<M/>');
UPDATE system_attributes SET body = '<RAFT><VOTEDFOR>{number}</VOTEDFOR></RAFT>';
INSERT INTO system_attributes VALUES ('GROUP_QUOTAS', '<Q/>');""",
            what="making tables",
            timeout_s=10,
        )
        made.append(database)
    return made


def _log(database: LocalDatabase, index: int, *, applied: bool) -> str:
    return f"INSERT INTO logdb VALUES ({index}, 1, '', 1, {raft_log.NO_INDEX}, '{int(applied)}')"


def _document(oid: int) -> str:
    return f"INSERT INTO document_pool VALUES ({oid}, 'd', '<D/>', 100, 0, 0, 1, 0, 0)"


def _do(database: LocalDatabase, *statements: str) -> None:
    database.change(";".join(statements), what="writing", timeout_s=10)


def test_a_large_database_is_given_more_time(pair):
    before = whole_timeout_s(pair[0])
    _do(
        pair[0],
        "CREATE TABLE large SELECT REPEAT(MD5(seq), 32768) AS body FROM seq_1_to_20",
        "ANALYZE TABLE large",
    )
    assert whole_timeout_s(pair[0]) >= before + 20


def test_what_belongs_to_a_node_alone_is_not_compared(pair):
    (one, ours), (other, theirs) = parity.read_checksum_pair(*pair)
    assert ours == theirs
    assert one.last_applied == other.last_applied == 0
    assert {"document_pool", "user_pool", "pool_control", "system_attributes"} == set(ours)
    assert parity.read_checksums(pair[0]) == (one, ours)


@pytest.mark.parametrize(
    ("statement", "table"),
    [
        (_document(1), "document_pool"),
        ("UPDATE system_attributes SET body = 'x' WHERE name = 'GROUP_QUOTAS'", None),
        ("DROP TABLE user_pool", "user_pool"),
    ],
)
def test_one_difference_is_named(pair, statement, table):
    _do(pair[1], statement)
    (_, ours), (_, theirs) = parity.read_checksum_pair(*pair)
    differing = {name for name in ours | theirs if ours.get(name) != theirs.get(name)}
    assert differing == {table or "system_attributes"}


def test_sums_belong_to_their_position_whatever_is_written_in_between(pair, monkeypatch):
    before, ask, indexes = parity.read_checksums(pair[0]), Session.rows, count(1)

    def then_write(session, statements, **options):
        rows = ask(session, statements, **options)
        if "information_schema" not in statements:  # which is read before the snapshot
            index = next(indexes)
            _do(pair[0], _document(index), _log(pair[0], index, applied=True))
        return rows

    monkeypatch.setattr(Session, "rows", then_write)
    assert parity.read_checksums(pair[0]) == before
    assert parity.read_checksums(pair[0])[1] != before[1]


def test_an_index_is_met_although_it_passes_within_a_round_trip(pair, monkeypatch):
    source, follower = pair
    _do(source, _log(source, 1, applied=True))
    ask, asked = Session.rows, count()

    def over_a_slow_link(session, statements, **options):
        """The follower applies record 1 during the third request, and 2 before the fourth."""
        if session.place != follower.place or next(asked) != 2:
            return ask(session, statements, **options)
        first = threading.Timer(0.3, _do, (follower, _log(follower, 1, applied=True)))
        first.start()
        rows = ask(session, statements, **options)
        first.join()
        _do(follower, _log(follower, 2, applied=True))
        return rows

    monkeypatch.setattr(Session, "rows", over_a_slow_link)
    (one, ours), (other, theirs) = parity.read_checksum_pair(*pair)
    assert one.last_applied == other.last_applied == 1
    assert ours == theirs != {}


@pytest.mark.parametrize("behind", [0, 10])
def test_a_moment_of_equal_index_is_found_while_both_are_written(pair, behind):
    stop = threading.Event()

    def write() -> None:
        for newest in count(1):
            if stop.is_set():
                return
            # As oned does it: log, run, mark; the leader first, the follower behind it.
            for database, index in zip(pair, (newest, newest - behind), strict=True):
                if index < 1:
                    continue
                _do(database, _log(database, index, applied=False))
                _do(database, _document(index))
                _do(database, f"UPDATE logdb SET applied = 1 WHERE log_index = {index}")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        time.sleep(0.2)
        seen = [parity.read_checksum_pair(*pair) for _ in range(5)]
    finally:
        stop.set()
        writer.join()
    for (one, ours), (other, theirs) in seen:
        assert one.last_applied == other.last_applied > 0
        assert ours == theirs
        assert ours["document_pool"]


@pytest.mark.parametrize("lacks_write", [False, True])
def test_the_tables_of_a_follower_with_an_unapplied_mark_are_compared_under_writes(
    pair, lacks_write
):
    leader, follower = pair
    _do(leader, _document(1), _log(leader, 1, applied=True))
    _do(follower, *([] if lacks_write else [_document(1)]), _log(follower, 1, applied=False))
    stop = threading.Event()

    def write(indexes: range) -> None:
        for index in takewhile(lambda _: not stop.is_set(), indexes):
            mark = f"UPDATE logdb SET applied = 1 WHERE log_index = {index}"
            for database in pair:
                _do(database, _log(database, index, applied=False), _document(index), mark)

    write(range(2, 3))
    writer = threading.Thread(target=write, args=(range(3, 100_000),))
    writer.start()
    try:
        (here, ours), (there, theirs) = parity.read_checksum_pair(follower, leader)
    finally:
        stop.set()
        writer.join()
    assert (here.last_applied, here.passed_over) == (there.last_applied, 1)
    assert differing_tables(ours, theirs) == (["document_pool"] if lacks_write else [])


def test_positions_that_never_meet_come_back_without_sums(pair, monkeypatch):
    monkeypatch.setattr(parity, "SETTLE_TIMEOUT_S", 0.2)
    _do(pair[0], _log(pair[0], 1, applied=True))
    (one, ours), (other, theirs) = parity.read_checksum_pair(*pair)
    assert (one.last_applied, other.last_applied) == (1, 0)
    assert ours == theirs == {}


def test_a_record_between_its_effect_and_its_mark_is_no_difference(pair):
    # One node is caught in between for a while, the other has not begun.
    _do(pair[0], _log(pair[0], 1, applied=False), _document(1))
    _do(pair[1], _log(pair[1], 1, applied=False))

    def settle() -> None:
        time.sleep(0.05)
        _do(pair[1], _document(1))
        for database in pair:
            _do(database, "UPDATE logdb SET applied = 1 WHERE log_index = 1")

    later = threading.Thread(target=settle)
    later.start()
    (one, ours), (_, theirs) = parity.read_checksum_pair(*pair)
    later.join()
    assert ours == theirs
    # Equal sums are a proof, whether the mark was there already or not.
    assert one.last_applied in (0, 1)


def test_a_saturated_server_that_is_caught_before_many_marks_is_no_difference(pair):
    def mark(database, index: int) -> None:
        _do(database, f"UPDATE logdb SET applied = 1 WHERE log_index = {index}")

    def begin(index: int) -> None:
        _do(pair[0], _log(pair[0], index, applied=False), _document(index))

    def write() -> None:
        # The first node is always one record ahead of its mark, until the end.
        for index in range(1, 11):
            time.sleep(0.1)
            if index < 10:
                begin(index + 1)
            _do(pair[1], _log(pair[1], index, applied=False), _document(index))
            for database in pair:
                mark(database, index)

    begin(1)
    writer = threading.Thread(target=write)
    writer.start()
    (_, ours), (_, theirs) = parity.read_checksum_pair(*pair)
    writer.join()
    assert ours == theirs
    assert ours["document_pool"]


def test_a_lasting_difference_is_told_although_nothing_settles(pair, monkeypatch):
    monkeypatch.setattr(parity, "SETTLE_TIMEOUT_S", 0.5)
    for database in pair:
        _do(database, _log(database, 1, applied=False))
    _do(pair[0], _document(7))
    (one, ours), (other, theirs) = parity.read_checksum_pair(*pair)
    assert one.last_applied == other.last_applied == 0
    assert ours["document_pool"] != theirs["document_pool"]


def test_a_failing_statement_ends_a_session_with_the_servers_words(pair):
    with (
        pair[0].session(timeout_s=10) as session,
        pytest.raises(SqlError, match="asking on node0 failed") as caught,
    ):
        session.rows("SELECT * FROM nothing_here", what="asking")
    assert "ERROR 1146" in caught.value.details[0]
