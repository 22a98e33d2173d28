"""The supervisor's statements, on a real MariaDB."""
# ruff: noqa: S608 - statements of the tests' own

from collections.abc import Iterator
from contextlib import closing, suppress
from itertools import count
from pathlib import Path

import pytest
from tests.e2e.running import wait_until
from tests.integration.mariadbd import LocalDatabase, mariadb_servers

from onebaton.supervisor.database import NO_INDEX, Database, DatabaseError
from onebaton.supervisor.election_lock import ElectionLock
from onebaton.supervisor.model import Log

pytestmark = pytest.mark.integration

NAMES = (f"one{number}" for number in count())
ENDPOINT = "http://10.0.0.1:2633/RPC2"
SERVER = f"<SERVER><ENDPOINT><![CDATA[{ENDPOINT}]]></ENDPOINT><ID>4</ID></SERVER>"
TABLES = f"""
CREATE TABLE logdb (log_index BIGINT UNSIGNED PRIMARY KEY, term INTEGER, applied BOOLEAN);
CREATE TABLE system_attributes (name VARCHAR(128) PRIMARY KEY, body MEDIUMTEXT);
CREATE TABLE zone_pool (oid INTEGER PRIMARY KEY, body MEDIUMTEXT);
INSERT INTO zone_pool VALUES (0, '<ZONE><SERVER_POOL>{SERVER}</SERVER_POOL></ZONE>');
INSERT INTO system_attributes VALUES ('RAFT_STATE',
  '<TEMPLATE><TERM><![CDATA[3]]></TERM><VOTEDFOR><![CDATA[4]]></VOTEDFOR></TEMPLATE>');
INSERT INTO logdb VALUES ({NO_INDEX}, -1, 0);
"""


@pytest.fixture(scope="module")
def socket(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    with mariadb_servers(tmp_path_factory.mktemp("m"), 1) as (made,):
        yield made


def with_log(socket: Path, *records: tuple[int, int], then: str = "", name: str = "") -> Database:
    """Each record is its term, and whether it was applied. The first has the index 0."""
    name = name or next(NAMES)
    rows = ", ".join(f"({index}, {term}, {done})" for index, (term, done) in enumerate(records))
    script = f"CREATE DATABASE {name}; USE {name}; {TABLES} INSERT INTO logdb VALUES {rows}; {then}"
    LocalDatabase(socket, "mysql", "node").change(script, what="making", timeout_s=10)
    return Database(name, str(socket))


def test_the_state_of_a_deposed_leader(socket: Path):
    database = with_log(socket, (1, 1), (2, 1), (2, 0), (3, 0))
    assert database.read_state(0) == (
        Log(3, 4, last_applied=1, last_index=3, tail_term=2, last_term=3),
        {4: ENDPOINT},
    )


@pytest.mark.parametrize(
    ("records", "has_skipped"),
    [([(1, 1), (2, 0), (2, 1)], True), ([(1, 1), (1, 0), (1, 1)], False)],
    ids=["the first of a term", "one that was received twice"],
)
def test_a_skipped_record(socket: Path, records: list, has_skipped: bool):
    assert with_log(socket, *records).read_state(0)[0].has_skipped == has_skipped


def test_a_mark_whose_predecessor_was_purged_shows_nothing(socket: Path):
    database = with_log(
        socket, (1, 1), (1, 0), (1, 1), then="DELETE FROM logdb WHERE log_index = 0"
    )
    assert not database.read_state(0)[0].has_skipped


def test_the_term_is_written_as_it_is_read(socket: Path):
    database = with_log(socket, (1, 1))
    database.write_term(2, 0)
    assert database.read_state(0)[0] == Log(2, 0, last_applied=0, last_index=0, last_term=1)


def test_a_database_without_a_zone_is_not_taken_for_a_failure_of_mariadb(socket: Path):
    for database, is_down in (
        (Database("missing", str(socket)), False),
        (with_log(socket, (1, 1)), False),
        (Database("one", f"{socket}.missing"), True),
    ):
        with pytest.raises(DatabaseError) as caught:
            database.read_state(100)
        assert caught.value.is_down == is_down


def test_the_zones_lock_stops_other_readers_but_not_the_supervisors(socket: Path):
    def can_read() -> bool:
        with suppress(DatabaseError), closing(Database("held", str(socket))) as reader:
            return bool(reader.read_state(0))
        return False

    watcher, holder = with_log(socket, (1, 1), name="held"), ElectionLock("held", str(socket))
    before = watcher.read_state(0)
    holder.hold()
    wait_until("the lock", lambda: not can_read(), timeout_s=10)
    assert watcher.read_state(0) == before
    as_onemonitord = "CREATE DATABASE IF NOT EXISTS held"
    LocalDatabase(socket, "mysql", "node").change(as_onemonitord, what="starting", timeout_s=10)
    assert holder.check()
    holder.release()
    wait_until("its end", can_read, timeout_s=10)


def test_a_lock_whose_flush_has_failed_is_given_up(socket: Path):
    with_log(socket, (1, 1), name="broken")
    admin, holder = LocalDatabase(socket, "mysql", "node"), ElectionLock("broken", str(socket))
    admin.change("SET GLOBAL lock_wait_timeout = 1", what="breaking", timeout_s=10)
    try:
        holder.hold()
        wait_until("the flush's end", lambda: not holder.check(), timeout_s=10)
        # It would fail while the lock's transaction is open.
        admin.change("FLUSH TABLES broken.zone_pool", what="flushing", timeout_s=10)
    finally:
        admin.change("SET GLOBAL lock_wait_timeout = DEFAULT", what="mending", timeout_s=10)
