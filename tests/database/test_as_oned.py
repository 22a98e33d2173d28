"""The reader behind ``assess``, against a real MariaDB."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.integration.mariadbd import SCHEMA, LocalDatabase, mariadb_servers

from onebaton.core import process, shell
from onebaton.machines.node.access.script_errors import read_error

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

PASSWORD = 'a "quoted" #1, ]'
CONF = r"""
# DB = [ BACKEND = "mysql", USER = "commented" ]
LOG = [ SYSTEM = "file" ]
DB = [ backend = mysql,  # a remark with a " and a ]
       User = one,
       PASSWD = "a \"quoted\" #1, ]", PORT = 0,
       DB_NAME = "one-prod" ]
"""
ROWS = r"""
CREATE TABLE zone_pool (oid INTEGER PRIMARY KEY, body MEDIUMTEXT) CHARACTER SET latin1;
CREATE TABLE bitmap (id INTEGER PRIMARY KEY AUTO_INCREMENT, map BLOB, body_json JSON);
INSERT INTO zone_pool VALUES (0, 'Zürich\\');
SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
INSERT INTO bitmap VALUES (0, 0x00ff5c270d0a1ae25c, '{"a": "ä"}'), (1, NULL, NULL), (2, '', '[]');
INSERT INTO user_pool (oid, name, body) VALUES (0, '🙂', 'it''s; \\\n-- Dump completed');
INSERT INTO logdb (log_index, sqlcmd, fed_index)
  SELECT seq, REPEAT('x', 400000), 18446744073709551615 FROM seq_1_to_6;
"""
CHECKSUMS = "CHECKSUM TABLE zone_pool, bitmap, user_pool, logdb, document_pool, db_versioning"


@pytest.fixture(scope="module")
def server(tmp_path_factory) -> Iterator[LocalDatabase]:
    with mariadb_servers(tmp_path_factory.mktemp("db"), 1) as (socket,):
        made = LocalDatabase(socket, "mysql", "server")
        made.rows(
            f"""CREATE DATABASE copy; CREATE DATABASE `one-prod` CHARACTER SET utf8mb4;
            DELETE FROM user WHERE user = ''; FLUSH PRIVILEGES;
            GRANT SELECT ON `one-prod`.* TO one@localhost IDENTIFIED BY '{PASSWORD}';
            GRANT SELECT ON copy.* TO one@localhost""",  # noqa: S608
            what="preparing",
        )
        LocalDatabase(socket, "one-prod", "server").rows(SCHEMA + ROWS, what="filling")
        yield made


def read(server: LocalDatabase, conf: str, mode: str) -> tuple[process.Completed, bytes]:
    folder: Path = server.socket.parent
    (folder / "oned.conf").write_text(conf)
    program = [
        "ruby",
        "-e",
        shell.text_of("machines/node/seeding/as_oned.rb"),
        "--",
        "oned.conf",
        mode,
    ]
    done = process.run(
        ["sh", "-c", '"$@" > output', "sh", *program],
        env={"MYSQL_UNIX_PORT": str(server.socket)},
        cwd=folder,
        timeout_s=120,
        check=False,
    )
    return done, (folder / "output").read_bytes()


def test_a_dump_has_every_byte(server: LocalDatabase):
    done, dump = read(server, CONF, "dump")
    assert done.status == 0, done.stderr
    original, copy = (LocalDatabase(server.socket, name, name) for name in ("one-prod", "copy"))
    copy.rows(dump, what="loading")
    sums = [[row[1] for row in one.rows(CHECKSUMS, what="comparing")] for one in (original, copy)]
    assert sums[0] == sums[1]
    assert "NULL" not in sums[0]
    assert dump.count(b"INSERT INTO `logdb`") == 2
    copy.rows("DROP DATABASE copy; CREATE DATABASE copy", what="emptying")


def test_the_check_prints_what_a_copy_needs(server: LocalDatabase):
    charset, collation, size = read(server, CONF, "check")[1].split()
    assert (charset, collation) == (b"utf8mb4", b"utf8mb4_general_ci")
    assert int(size) > 0


@pytest.mark.parametrize(
    ("change", "said"),
    [(("quoted", "wrong"), "Access denied"), (("one-prod", "copy"), "zone_pool' doesn't exist")],
)
def test_the_check_says_what_it_cannot_read(server: LocalDatabase, change, said: str):
    done, _ = read(server, CONF.replace(*change), "check")
    error = read_error(done)
    assert error.id == "database-unreadable"
    assert said in error.details[-1]
    assert "#1" not in done.stderr
