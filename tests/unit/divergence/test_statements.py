"""Which rows a log record writes, and what it makes of them."""
# ruff: noqa: S608 - statements of the tests' own

import pytest
from hypothesis import given
from hypothesis import strategies as st

from onebaton.machines.node.database.mariadb import literal
from onebaton.zone.divergence.model import Row, Verb, Write
from onebaton.zone.divergence.statements import parse, read_basis, write_repair

VM, HISTORY = Row("vm_pool", (("oid", b"12"),)), Row("history", (("vid", b"12"), ("seq", b"3")))


@pytest.mark.parametrize(
    ("statement", "row", "result"),
    [
        (
            "UPDATE vm_pool SET name = 'a', state = -1 WHERE oid = 12",
            VM,
            {"name": b"a", "state": b"-1"},
        ),
        (
            "UPDATE vm_pool SET name='it''s',  state  =  NULL  WHERE oid=12",
            VM,
            {"name": b"it's", "state": None},
        ),
        ("REPLACE INTO vm_pool (oid, name) VALUES (11,'a'),(12,'b')", VM, {"name": b"b"}),
        (
            "UPDATE history SET body = '',etime = 5 WHERE seq = 3 AND vid = 12",
            HISTORY,
            {"body": b"", "etime": b"5"},
        ),
        ("DELETE FROM history WHERE vid= 12", HISTORY, None),
    ],
)
def test_the_statements_of_oned(statement, row, result):
    (write,) = (one for one in parse(statement.encode()) if one.concerns(row))
    assert write.is_known_for(row)
    assert write.apply(dict(row.key)) == (result and {**dict(row.key), **result})


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE vm_pool SET state = state + 1 WHERE oid = 12",
        "UPDATE vm_pool SET oid = 12 WHERE oid = 13",
        "UPDATE vm_pool SET name = 'a' WHERE oid = 13 OR oid = 12",
        "UPDATE vm_pool SET name = 'a' WHERE oid = 13 AND state = 1 OR oid = 12",
        "DELETE FROM vm_pool WHERE oid = 12 AND state < 5",
        "DELETE FROM vm_pool WHERE state = 6",
        "INSERT INTO vm_pool VALUES (12, 'a')",
        "INSERT INTO vm_pool (oid, name) VALUES (12, 'a') ON DUPLICATE KEY UPDATE name = 'b'",
        "TRUNCATE vm_pool",
    ],
)
def test_any_other_statement_may_have_done_anything(statement):
    (write,) = parse(statement.encode(), {"vm_pool"})
    assert (write.concerns(VM), write.is_known_for(VM)) == (True, False)


@given(st.text() | st.just("' WHERE oid = 13 AND /* repair */ NOT EXISTS (5"))
def test_a_users_text_stays_text(text):
    statement = f"UPDATE vm_pool SET body = {literal(text)} WHERE oid = 12".encode()
    assert parse(statement) == [
        Write(Verb.UPDATE, "vm_pool", dict(VM.key), {"body": text.encode()})
    ]
    assert read_basis(statement) is None


@given(st.none() | st.binary(), st.sampled_from([Verb.INSERT, Verb.UPDATE, Verb.DELETE]))
def test_a_repair_is_read_as_it_was_meant(body, verb):
    version = None if verb is Verb.DELETE else {**dict(HISTORY.key), "body": body}
    statement = write_repair(verb, HISTORY, version, 77).encode()
    (write,) = parse(statement)
    assert (write.verb, write.impose(None), read_basis(statement)) == (verb, version, 77)
    assert write.concerns(HISTORY)
