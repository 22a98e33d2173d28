"""A copy in a real MariaDB follows a source without a log, in SQLite or in MariaDB."""

import itertools
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from tests.integration.mariadbd import SCHEMA, LocalDatabase, mariadb_servers

from onebaton.core import process, shell
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.facts import LogPosition
from onebaton.core.process import Completed
from onebaton.machines.node.access.script_errors import CORRUPT, read_error
from onebaton.machines.node.database.mariadb import Session, SqlError, sql
from onebaton.machines.node.raft import raft_log, row_sync

pytestmark = pytest.mark.integration

#: More than a page of ``sqlite.rb``, and than a chunk of a transfer.
DOCUMENTS = 1200
TEXT = "Zürich ☁ 'a' \"b\" \\\\ ;\t\n-- c"
CONTENT = f"""{SCHEMA}
CREATE TABLE history (vid INTEGER, seq INTEGER, body MEDIUMTEXT, PRIMARY KEY(vid, seq));
CREATE TABLE keyless (a INTEGER, b VARCHAR(8));
INSERT INTO keyless VALUES (1, 'x'), (1, 'x');
INSERT INTO logdb VALUES (0, 0, 'x', 1, 18446744073709551615, 1);
INSERT INTO history VALUES (1, 0, '<H><HOST>a</HOST></H>'), (1, 1, NULL), (-1, 0, '');
INSERT INTO pool_control VALUES ('user_pool', 2);
INSERT INTO user_pool (oid, name) VALUES (0, 'oneadmin'), (1, 'web'), (2, 'Web');
INSERT INTO document_pool (oid, name) VALUES {", ".join(f"({n}, 'd')" for n in range(DOCUMENTS))};
"""  # noqa: S608 - the test's own
#: Makes MariaDB read texts as SQLite does.
NO_ESCAPES = "SET sql_mode = 'NO_BACKSLASH_ESCAPES';\n"
#: Of a database that is seeded from SQLite.
COLLATION = "utf8mb4_nopad_bin"
NUMBERS = itertools.count()


def client(file: Path, mode: str) -> list[str]:
    return ["ruby", "-e", shell.text_of("machines/node/database/sqlite.rb"), "--", str(file), mode]


@dataclass
class Pair:
    """A source, and its copy as a seed leaves it."""

    write: Callable[[str], object]
    source: Callable[[], AbstractContextManager[Session]]
    copy: LocalDatabase
    bookmark: row_sync.Bookmark = field(default_factory=row_sync.Bookmark)

    def sync(self, *, is_stopped: bool = True) -> int:
        with self.source() as source, self.copy.session(timeout_s=60) as target:
            return row_sync.sync(source, target, is_stopped=is_stopped, bookmark=self.bookmark)

    def rows(self, statement: str) -> list[tuple[str, ...]]:
        return self.copy.rows(statement, what="reading", timeout_s=60)


@pytest.fixture(scope="module")
def create(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[..., LocalDatabase]]:
    with mariadb_servers(tmp_path_factory.mktemp("m"), 1) as (socket,):

        def create(statements: str | bytes) -> LocalDatabase:
            name = f"d{next(NUMBERS)}"
            LocalDatabase(socket, "mysql", "").change(
                f"CREATE DATABASE {name} COLLATE {COLLATION}", what="creating", timeout_s=60
            )
            database = LocalDatabase(socket, name, name)
            database.rows(statements, what="loading", timeout_s=60)
            return database

        yield create


@pytest.fixture
def file(tmp_path: Path) -> Path:
    with closing(sqlite3.connect(tmp_path / "one.db")) as database:
        database.executescript(CONTENT)
    return tmp_path / "one.db"


@pytest.fixture
def sqlite(create, file: Path) -> Pair:
    def write(statements: str) -> None:
        with closing(sqlite3.connect(file)) as database:
            database.executescript(statements)

    @contextmanager
    def source() -> Iterator[Session]:
        with process.pipe(client(file, "query"), stdin=True) as pipe:
            yield Session(pipe, "old")

    dump = run_client(file, "dump")
    assert dump.endswith(b"-- Dump completed\n")
    return Pair(write, source, create(dump))


def run_client(file: Path, mode: str) -> bytes:
    return subprocess.run(client(file, mode), capture_output=True, check=True, timeout=60).stdout


@pytest.fixture
def tracked(sqlite: Pair, file: Path) -> Pair:
    """With a change log, after the round that reads all rows."""
    run_client(file, "track")
    sqlite.sync()
    return sqlite


@pytest.fixture(params=["sqlite", "tracked", "mariadb"])
def pair(request: pytest.FixtureRequest, create) -> Pair:
    if request.param != "mariadb":
        return request.getfixturevalue(request.param)
    source = create(CONTENT)
    return Pair(
        lambda statements: source.change(f"{NO_ESCAPES}{statements}", what="writing", timeout_s=60),
        lambda: source.session(timeout_s=60),
        create(CONTENT),
    )


def test_only_changed_rows_are_transferred_and_arrive_unchanged(pair: Pair):
    assert pair.sync() == 0
    quoted = TEXT.replace("'", "''")
    pair.write(
        f"""UPDATE document_pool SET body = '{quoted}' WHERE oid = 700;
        DELETE FROM document_pool WHERE oid = {DOCUMENTS - 1};
        INSERT INTO history VALUES (2, 0, 'new');
        UPDATE history SET body = '' WHERE vid = 1 AND seq = 1;
        UPDATE history SET body = NULL WHERE vid = -1;
        UPDATE pool_control SET last_oid = 3;
        INSERT INTO keyless VALUES (1, 'x');"""  # noqa: S608 - the test's own
    )
    assert pair.sync() == 7
    assert pair.rows("SELECT body FROM document_pool WHERE oid = 700") == [(TEXT,)]
    assert pair.rows("SELECT COUNT(*) FROM document_pool") == [(str(DOCUMENTS - 1),)]
    assert pair.rows("SELECT vid, body FROM history WHERE seq + vid <> 1 ORDER BY vid") == [
        ("-1", "NULL"),
        ("1", ""),
        ("2", "new"),
    ]
    assert pair.rows("SELECT last_oid, (SELECT COUNT(*) FROM keyless) FROM pool_control") == [
        ("3", "3")
    ]
    assert pair.sync() == 0


def test_a_unique_name_may_move_between_rows_of_different_transfers(pair: Pair, monkeypatch):
    monkeypatch.setattr(row_sync, "CHUNK_ROWS", 1)
    pair.write(
        """UPDATE user_pool SET name = 'x' WHERE oid = 1;
        UPDATE user_pool SET name = 'web' WHERE oid = 2;
        UPDATE user_pool SET name = 'Web' WHERE oid = 1;"""
    )
    assert pair.sync() == 2
    assert pair.rows("SELECT name FROM user_pool ORDER BY oid") == [
        ("oneadmin",),
        ("Web",),
        ("web",),
    ]


def test_what_each_server_writes_for_itself_is_left_alone(pair: Pair):
    pair.write(
        """UPDATE system_attributes SET body = 'another term';
        INSERT INTO host_monitoring VALUES (1, 1, 'm');"""
    )
    assert pair.sync() == 0


def test_the_log_of_a_federated_zone_is_continued_after_an_interruption(create, monkeypatch):
    source, copy = create(CONTENT), create(CONTENT)
    pair = Pair(lambda _: None, lambda: source.session(timeout_s=60), copy)
    records = (f"({n}, 0, 'x', 1, {n if n % 2 else raft_log.NO_INDEX}, 1)" for n in range(1, 13))
    source.change(f"INSERT INTO logdb VALUES {', '.join(records)}", what="logging", timeout_s=60)  # noqa: S608 - the test's own
    monkeypatch.setattr(row_sync, "CHUNK_ROWS", 3)
    copy.rows("ALTER TABLE logdb ADD CONSTRAINT fails CHECK (log_index <> 8)", what="spoiling")
    with pytest.raises(SqlError):
        pair.sync()
    copy.rows("ALTER TABLE logdb DROP CONSTRAINT fails", what="mending")
    assert pair.sync() == 6
    log = "SELECT * FROM logdb ORDER BY log_index"
    assert pair.rows(log) == source.rows(log, what="reading")


def test_a_new_table_is_refused(pair: Pair):
    pair.write("CREATE TABLE later (a INTEGER);")
    with pytest.raises(RefusedError) as refusal:
        pair.sync()
    assert "later" in refusal.value.details[0]


def test_rows_that_mariadb_takes_for_one_fail_the_last_round(sqlite: Pair):
    sqlite.write("INSERT INTO user_pool (oid, name) VALUES (3, CAST('web' AS BLOB));")
    with pytest.raises(StepFailedError, match="user_pool"):
        sqlite.sync()


def test_a_value_that_mariadb_would_cut_off_is_an_error_that_does_not_show_it(sqlite: Pair):
    sqlite.write("INSERT INTO keyless VALUES (2, 'a long secret');")
    with pytest.raises(SqlError) as error:
        sqlite.sync(is_stopped=False)
    assert b"secret".hex() not in str(error.value.details)


def test_sqlite_answers_the_questions_of_an_observation(sqlite: Pair):
    with sqlite.source() as source:
        assert raft_log.position(source) == raft_log.position(sqlite.copy) == LogPosition(0, 0, 0)
        facts = source.rows(sql("machines/node/inspection/facts_sqlite.sql"), what="reading")
        host = "SELECT EXTRACTVALUE(body, '/H/HOST') FROM history WHERE vid = 1 AND seq = 0"
        assert source.rows(host, what="reading") == sqlite.rows(host) == [("a",)]
        with pytest.raises(SqlError):
            source.rows("DELETE FROM history", what="writing")
    assert facts[-2:] == [("shared=6.10.0",), ("local=6.10.0",)]
    assert sqlite.rows("SELECT fed_index FROM logdb") == [(str(raft_log.NO_INDEX),)]


def test_a_corrupt_file_is_refused(sqlite: Pair, file: Path):
    content = file.read_bytes()
    file.write_bytes(content[:-8192] + b"\xff" * 8192)
    for mode in ("check", "dump"):
        done = subprocess.run(client(file, mode), capture_output=True, check=False, timeout=60)
        assert read_error(Completed((), done.returncode, "", done.stderr.decode())).id == CORRUPT
        assert b"Dump completed" not in done.stdout
    with pytest.raises(RefusedError, match="corrupt"):
        sqlite.sync()


def test_names_that_differ_in_a_trailing_blank_both_arrive(sqlite: Pair):
    sqlite.write("INSERT INTO user_pool (oid, name) VALUES (7, 'debian'), (8, 'debian ')")
    assert sqlite.sync() == 2
    assert sqlite.rows("SELECT oid FROM user_pool WHERE name LIKE 'debian%'") == [("7",), ("8",)]
    assert f"\\t{COLLATION}\\t" in shell.text_of("machines/node/database/sqlite.sh")


def test_with_a_change_log_only_changed_rows_are_read(tracked: Pair):
    tracked.rows("UPDATE document_pool SET name = 'unread' WHERE oid = 5")
    tracked.write(
        """UPDATE document_pool SET oid = 5000 WHERE oid = 6; DELETE FROM history;
        REPLACE INTO document_pool (oid, name) VALUES (7, 'replaced');"""
    )
    assert tracked.sync() == 6
    found = tracked.rows("SELECT name FROM document_pool WHERE oid IN (5, 6, 7, 5000)")
    assert found == [("unread",), ("replaced",), ("d",)]


def test_a_row_that_is_evicted_by_its_name_is_deleted(tracked: Pair):
    tracked.write(
        """REPLACE INTO user_pool (oid, name) VALUES (9, 'web');
        UPDATE user_pool SET name = 'renamed' WHERE oid = 9;"""
    )
    tracked.sync()
    assert tracked.rows("SELECT oid FROM user_pool ORDER BY oid") == [("0",), ("2",), ("9",)]


def test_transferred_rows_are_compared_again(tracked: Pair):
    tracked.write("UPDATE document_pool SET name = 'new' WHERE oid = 5")
    tracked.sync(is_stopped=False)
    tracked.rows("UPDATE document_pool SET name = 'damaged' WHERE oid = 5")
    assert tracked.sync() == 1


def test_a_write_while_the_triggers_were_gone_is_found(tracked: Pair, file: Path):
    run_client(file, "untrack")
    tracked.write("DELETE FROM document_pool WHERE oid = 5")
    run_client(file, "track")
    assert tracked.sync() == 1


def test_a_table_that_lacks_a_trigger_is_read_whole(tracked: Pair):
    tracked.write("DROP TRIGGER onebaton_changes_history_DELETE")
    tracked.sync()
    tracked.write("DELETE FROM history")
    assert tracked.sync() == 3


def test_a_write_that_a_full_change_log_has_dropped_is_found(tracked: Pair):
    tracked.write("DELETE FROM history;" + "UPDATE document_pool SET name = name;" * 90)
    assert tracked.sync() == 3
    with tracked.source() as source:
        assert source.rows("SELECT COUNT(*) FROM onebaton_changes", what="") == [("100000",)]


def test_the_change_log_is_in_no_seed_and_leaves_no_trace(tracked: Pair, file: Path):
    assert b"onebaton" not in run_client(file, "dump")
    tracked.write("ALTER TABLE history RENAME TO old_history")
    run_client(file, "untrack")
    tracked.write("DELETE FROM old_history")
    with closing(sqlite3.connect(file)) as database:
        assert "onebaton" not in "".join(database.iterdump())
    before = file.read_bytes()
    run_client(file, "untrack")
    assert file.read_bytes() == before
