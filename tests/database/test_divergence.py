"""Rows are compared and repaired on three real MariaDB servers."""
# ruff: noqa: S608 - statements of the tests' own

import shutil
from collections.abc import Iterator
from itertools import count
from pathlib import Path

import pytest
from tests.database.servers import Servers
from tests.integration.mariadbd import mariadb_servers

from onebaton.machines.node.database.mariadb import literal
from onebaton.zone.divergence import examination
from onebaton.zone.divergence.model import Cause
from onebaton.zone.divergence.repair import list_replaced
from onebaton.zone.divergence.statements import READABLE_BYTES

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(shutil.which("mariadbd") is None, reason="MariaDB's server is not here"),
]

NAMES = (f"diverged{number}" for number in count())
AWKWARD = 'it\'s a \\ "name", with ü, 🙂, a\ttab,\na line, and WHERE oid = 2; -- /* repair */'
USERS = "SELECT oid, name FROM user_pool ORDER BY oid"


def create(oid: int, name: str) -> str:
    return (
        "INSERT INTO user_pool (oid, name, body, uid, gid, owner_u, group_u, other_u) VALUES "
        f"({oid},{literal(name)},{literal(f'<USER><NAME>{name}</NAME></USER>')},0,0,1,0,-1)"
    )


def rename(oid: int, name: str) -> str:
    body = literal(f"<USER><NAME>{name}</NAME></USER>")
    return f"UPDATE user_pool SET name = {literal(name)}, body = {body}, uid = 0 WHERE oid = {oid}"


@pytest.fixture(scope="module")
def sockets(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Path]]:
    with mariadb_servers(tmp_path_factory.mktemp("m"), 3) as sockets:
        yield sockets


@pytest.fixture
def servers(sockets: list[Path]) -> Servers:
    made = Servers.create(sockets, next(NAMES))
    for oid in (1, 2, 700):
        made.write(create(oid, f"user{oid}"))
    return made


def finish(servers: Servers) -> Servers:
    """A mark counts only if a later record is applied."""
    servers.write("REPLACE INTO pool_control (tablename, last_oid) VALUES ('last',0)")
    return servers


def list_causes(servers: Servers) -> dict[str, tuple[Cause, str]]:
    found = finish(servers).examine().differences
    return {str(one.row): (one.cause, "".join(sorted(one.suspects))) for one in found}


def read_equal(servers: Servers, query: str = USERS) -> list[tuple[str, ...]]:
    first, *others = servers.run("abc", query)
    assert others == [first, first]
    return first


def test_each_kind_of_skipped_and_stray_write_is_repaired(servers: Servers):
    for seq in (0, 1):
        servers.write(f"INSERT INTO history (vid, seq, body, stime, etime) VALUES (5,{seq},'',0,0)")
    servers.write(rename(1, AWKWARD), skipped_by="a")
    servers.run("a", create(3, "stray"))
    servers.write(create(4, "new"), skipped_by="b")
    servers.run("b", "DELETE FROM user_pool WHERE oid = 2")
    servers.write("DELETE FROM history WHERE vid= 5", skipped_by="c")
    counter = "REPLACE INTO pool_control (tablename, last_oid) VALUES ('user_pool',4)"
    servers.write(counter, skipped_by="c")
    servers.run("c", rename(700, "stray too"))
    suspects = {"user_pool:1": "a", "user_pool:3": "a", "user_pool:4": "b", "user_pool:2": "b"}
    suspects |= dict.fromkeys(("history:5,0", "history:5,1", "pool_control:user_pool"), "c")
    suspects |= {"user_pool:700": "c"}
    assert list_causes(servers) == {row: (Cause.SKIPPED, own) for row, own in suspects.items()}
    servers.repair(servers.examine())
    assert read_equal(servers) == [("1", AWKWARD), ("2", "user2"), ("4", "new"), ("700", "user700")]
    assert read_equal(servers, "SELECT * FROM history") == []
    found = servers.examine()
    assert all(found.conclude(name).is_equal and found.marks[name] for name in "abc")
    servers.port.clear_marks(servers.hosts[0], found.marks["a"])
    assert [bool(own) for own in servers.examine().marks.values()] == [False, True, True]


def test_a_saved_version_can_be_loaded(servers: Servers):
    servers.run("b", rename(1, AWKWARD) + "; DELETE FROM user_pool WHERE oid = 2")
    before, found = servers.run("b", "SELECT * FROM user_pool"), servers.examine()
    servers.repair(found)
    servers.run("b", list_replaced([(one, one.proposed) for one in found.differences]))
    assert servers.run("b", "SELECT * FROM user_pool") == before


@pytest.mark.parametrize(
    ("users", "result"),
    [
        (rename(700, "newer"), [("700", "newer")]),
        (rename(700, "user700"), [("700", "user700")]),
        ("DELETE FROM user_pool WHERE oid=700", []),
        (rename(700, "long").replace("<USER>", "<USER>" + " " * READABLE_BYTES), [("700", "long")]),
        (rename(1, "700"), [("700", "right")]),
    ],
    ids=["another version", "the wrong version", "a deletion", "a long record", "another row"],
)
def test_a_write_right_before_the_repair_stays(servers: Servers, users, result):
    servers.write(rename(700, "right"), skipped_by="b")
    pending = [users]

    def execute(statement: str) -> None:
        while pending:
            servers.write(pending.pop())
        servers.write(statement)

    servers.repair(finish(servers).examine(), execute)
    assert read_equal(servers)[2:] == result
    assert list_causes(servers) == {}


def test_a_name_that_another_row_has_taken_fails_no_statement_and_evicts_nothing(servers: Servers):
    servers.write(rename(1, "taken"), skipped_by="b")
    servers.write(create(9, "also taken"), skipped_by="b")
    found = finish(servers).examine()
    servers.run("b", f"{rename(2, 'taken')}; {rename(700, 'also taken')}")
    servers.repair(found)
    assert servers.run("b", USERS) == [[("1", "user1"), ("2", "taken"), ("700", "also taken")]]


def test_a_server_that_is_down_is_a_witness_for_what_it_has(servers: Servers):
    servers.write(rename(1, "right"), skipped_by="ab")
    finish(servers).down.add("c")
    servers.write(rename(2, "later"))
    servers.write(create(3, "later too"))
    assert list_causes(servers) == {"user_pool:1": (Cause.SKIPPED, "ab")}


def test_a_record_that_has_run_and_is_not_yet_marked_is_no_difference(servers: Servers):
    servers.write(rename(1, "running"), skipped_by="abc")
    servers.run("b", rename(1, "running"))
    assert servers.examine().differences == ()


def test_beyond_a_gap_in_the_log_the_other_servers_decide(servers: Servers):
    servers.write(rename(1, "skipped"), skipped_by="a")
    servers.write(rename(1, "purged"))
    servers.run("a", rename(1, "user1"))
    finish(servers).run(
        "abc", f"DELETE FROM logdb WHERE applied = 1 AND log_index < {servers.index}"
    )
    servers.repair(servers.examine())
    assert read_equal(servers)[0] == ("1", "purged")


def test_an_id_that_a_stale_leader_has_used_again_is_a_question(servers: Servers):
    servers.write(create(3, "first"), skipped_by="a")
    servers.term += 1
    servers.write(create(3, "second").replace("INSERT", "INSERT  IGNORE"))
    assert list_causes(servers) == {"user_pool:3": (Cause.OVERWRITTEN, "abc")}


def test_tables_without_a_common_key_are_named(servers: Servers):
    servers.run("b", "CREATE TABLE extra (id INT PRIMARY KEY)")
    servers.run("abc", "CREATE TABLE keyless (id INT); CREATE TABLE equal (id INT)")
    servers.run("c", "INSERT INTO keyless VALUES (1)")
    assert servers.examine().odd_tables == {"extra": {"b"}, "keyless": {"c"}}


def test_many_rows_take_several_rounds(servers: Servers, monkeypatch):
    monkeypatch.setattr(examination, "MAX_ROWS", 2)
    monkeypatch.setattr(examination, "CHUNK", 2)
    servers.run("a", "UPDATE user_pool SET uid = 5")
    found = servers.examine()
    assert (len(found.differences), found.conclude("a").is_equal) == (2, False)
    servers.repair(found)
    servers.repair(servers.examine())
    assert read_equal(servers, "SELECT DISTINCT uid FROM user_pool") == [("5",)]
