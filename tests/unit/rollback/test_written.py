"""Which rows a record of Raft's log may have changed."""

import pytest

from onebaton.machines.node.database.tables import Table
from onebaton.upgrade.rollback.databases.written import add_written, key_of

KEYS = {"vm_pool": ("oid",), "history": ("vid", "seq"), "pool_control": ("tablename",)}
TABLES = {name: Table(name, (), key) for name, key in KEYS.items()}
VM_5 = {"vm_pool": {key_of(5)}}


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        ("UPDATE vm_pool SET name = 'a', uid = 2 WHERE oid = 5", VM_5),
        (r"UPDATE vm_pool SET body = 'it\'s; '' WHERE oid = 6\\' WHERE oid=5;", VM_5),
        ("INSERT INTO vm_pool (name, oid) VALUES ('a, (6)',5)", VM_5),
        ("BEGIN; DELETE FROM vm_pool WHERE oid = 5; COMMIT", VM_5),
        ("REPLACE INTO history (vid, seq, body) VALUES (5,1,'')", {"history": {key_of(5, 1)}}),
        ("UPDATE history SET etime = 1 WHERE seq = 1 AND vid = 5", {"history": {key_of(5, 1)}}),
        ("DELETE FROM vm_monitoring WHERE vmid = 5", {}),
        ("", {}),
        ("DELETE FROM history WHERE vid = 5", {"history": None}),
        ("DELETE FROM vm_pool WHERE oid = 5 OR oid = 6", {"vm_pool": None}),
        (
            "DELETE FROM vm_pool WHERE oid IN (SELECT vid FROM history WHERE oid = 5)",
            {"vm_pool": None},
        ),
        ("UPDATE vm_pool SET oid = oid + 1 WHERE oid = 5", {"vm_pool": None}),
        ("REPLACE INTO vm_pool (oid) VALUES (5), (6)", {"vm_pool": None}),
        ("REPLACE INTO pool_control (tablename, last_oid) VALUES ('a',5)", {"pool_control": None}),
        ("UPDATE vm_pool, history SET etime = 1 WHERE oid = 5", dict.fromkeys(KEYS)),
        ("TRUNCATE history", dict.fromkeys(KEYS)),
    ],
)
def test_the_scope_covers_every_row_that_may_have_changed(record, expected):
    scope = {}
    add_written(scope, record.encode(), TABLES)
    assert scope == expected
