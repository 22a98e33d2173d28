"""The statements that are sent to other zones, run on SQLite as a single front-end has it."""

import base64
import sqlite3

import pytest

from onebaton.core.model.federation import NO_RECORD, SHARED_TABLES
from onebaton.machines.node.raft.raft_log import NO_INDEX, encode
from onebaton.machines.oned.api import PAGE
from onebaton.zone.federation.api import NO_CHANGE, OneFederation

AT = "http://10.0.0.100:2633/RPC2"


class SqliteZone:
    """Answers ``one.system.sql`` and ``one.system.sqlquery`` in the form that ``oned`` does."""

    def __init__(self) -> None:
        self.execute = sqlite3.connect(":memory:").execute
        self.execute(
            "CREATE TABLE logdb (log_index BIGINT UNSIGNED, sqlcmd MEDIUMTEXT, "
            "fed_index BIGINT UNSIGNED, applied BOOLEAN)"
        )
        for table in SHARED_TABLES:
            columns = "userset, resource, rights, zone" if table == "acl" else "body"
            self.execute(f"CREATE TABLE {table} (oid INTEGER, {columns})")

    def log(self, index: int, statement: str = "x", *, federated=True, applied=True) -> None:
        row = index, encode(statement.encode()), str(index if federated else NO_INDEX), applied
        self.execute("INSERT INTO logdb VALUES (?, ?, ?, ?)", row)

    def request(self, _endpoint, _method, statement, *_federate) -> str:
        cursor, text = self.execute(statement), ""
        for row in cursor:
            assert None not in row
            names = (column[0] for column in cursor.description)
            text += f"<ROW>{''.join(map(element, names, map(str, row)))}</ROW>"
        return f"<SQL_COMMAND><RESULT>{text}</RESULT></SQL_COMMAND>"


def element(name: str, value: str) -> str:
    if value.startswith("<"):
        name, value = f"{name}64", base64.b64encode(value.encode()).decode()
    return f"<{name}><![CDATA[{value}]]></{name}>"


@pytest.fixture
def zone():
    return SqliteZone()


@pytest.fixture
def api(zone):
    return OneFederation(zone, 100)


def test_only_applied_federated_records_count_as_the_last(zone, api):
    assert (api.last_record(AT), api.count_after(AT, 0)) == (NO_RECORD, None)
    zone.log(3)
    zone.log(4, federated=False)
    zone.log(5, applied=False)
    assert api.last_record(AT) == 3
    assert [api.count_after(AT, index) for index in range(2, 7)] == [None, 1, None, 0, None]


def test_a_record_before_an_applied_one_counts_despite_its_mark(zone, api):
    zone.log(3, applied=False)
    zone.log(4, federated=False)
    assert (api.last_record(AT), [one.index for one in api.records_from(AT, 0)]) == (3, [3])


def test_digests_cover_every_row_of_a_large_table(zone, api):
    for oid in range(2 * PAGE):
        zone.execute("INSERT INTO user_pool VALUES (?, '<USER/>')", (oid,))
    zone.execute("INSERT INTO acl VALUES (0, 1, 2, 3, 4)")
    before = api.digests(AT)
    zone.execute("UPDATE user_pool SET body = '<USER />' WHERE oid = ?", (PAGE,))
    zone.execute("UPDATE acl SET rights = 1")
    assert len(before) == 2 * PAGE + 1
    assert dict(api.digests(AT).items() - before.items()).keys() == {
        ("user_pool", PAGE),
        ("acl", 0),
    }


def test_only_later_changes_of_the_zones_own_row_are_withdrawn(zone, api):
    own = "UPDATE zone_pool SET body = '\n' WHERE oid = 100"
    for index, statement in enumerate((own, own, f"{own}0", own.replace("zone", "user"))):
        zone.log(index, statement)
    api.withdraw_servers(AT, after=0)
    assert [r.index for r in api.records_from(AT, 0) if r.sqlcmd == NO_CHANGE] == [1]
