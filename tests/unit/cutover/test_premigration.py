"""Names, statements and texts of a premigrated copy."""

import pytest

from onebaton.core.model.zone import Server
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.database.digests import Contents
from onebaton.machines.node.database.mariadb import rehearsal_names, standby_names
from onebaton.machines.node.database.tables import Column, Table, parse_tables
from onebaton.machines.node.migration.change_log import exchange_sql, summary_sql, trigger_name
from onebaton.machines.node.raft.parity import OWN_ATTRIBUTE
from onebaton.upgrade.rehearsal import migrations

OWN = Server(7, "n7", "http://10.0.0.7:2633/RPC2", "10.0.0.7:2634")
BODY = (
    "<ZONE><ID>0</ID><NAME>grün</NAME><STATE>1</STATE><TEMPLATE>"
    "<NOTE><![CDATA[<STATE>5</STATE><SERVER_POOL></SERVER_POOL>]]></NOTE></TEMPLATE>"
    "<SERVER_POOL><SERVER><ID><![CDATA[0]]></ID></SERVER></SERVER_POOL><MORE/></ZONE>"
).encode()


def _table(name: str, *columns: str, key: tuple[str, ...] = ()) -> Table:
    return Table(name, tuple(Column(column, "int(11)", True, False) for column in columns), key)


@pytest.mark.parametrize(
    "database", ["opennebula", "x" * 64, "x" * 59 + "_warm", "x" * 58 + "_batch", "one_ahead"]
)
def test_all_databases_have_names_of_their_own(database):
    one, two = standby_names(database), rehearsal_names(database)
    for names in (one, two):
        found = [names.replica, names.migrated, names.change_log, names.batch]
        assert database in found
        assert len(set(found)) == 4
        assert all(len(name) <= 64 for name in found)
    assert one.migrated == two.replica == database


def test_names_of_triggers_are_short_and_differ():
    names = {
        trigger_name("x" * length, event)
        for length in (63, 64)
        for event in ("insert", "update", "delete")
    }
    assert len(names) == 6
    assert all(len(name) <= 64 for name in names)


def test_all_deletes_precede_all_inserts():
    names = standby_names("one")
    tables = [_table("a", "x", "y", key=("x",)), _table("b", "x", key=("x",))]
    words = [statement.split()[0] for statement in exchange_sql(names, tables, "src", "one")]
    assert words == ["DELETE", "DELETE", "INSERT", "INSERT"]


def test_a_servers_own_term_is_neither_deleted_nor_copied():
    names = standby_names("one")
    attributes = _table("system_attributes", "name", "body", key=("name",))
    statements = exchange_sql(names, [attributes], "src", "one")
    assert len(statements) == 2
    assert all(f"<> '{OWN_ATTRIBUTE}'" in statement for statement in statements)


def test_generated_columns_are_not_inserted():
    made = Table(
        "a", (Column("x", "int", False, False), Column("z", "int", True, True)), key=("x",)
    )
    *_, insert = exchange_sql(standby_names("one"), [made], "src", "one")
    assert "`x`" in insert
    assert "`z`" not in insert


def test_a_key_of_parts_of_columns_is_none():
    rows = [
        ("t", "one", "a", "", "", "", ""),
        ("t", "one", "b", "", "", "", ""),
        ("c", "one", "a", "x", "int(11)", "NO", ""),
        ("c", "one", "a", "y", "mediumtext", "YES", ""),
        ("c", "one", "b", "x", "text", "NO", ""),
        ("c", "one", "view", "x", "text", "NO", ""),
        ("k", "one", "a", "x", "", "", ""),
        ("k", "one", "b", "x", "10", "", ""),
    ]
    found = parse_tables(rows, "one")
    assert found.keys() == {"a", "b"}
    assert found["a"].key == ("x",)
    assert found["a"].names == ("x", "y")
    assert found["b"].key == ()


def test_a_list_alone_enables_the_zone_and_leaves_the_rest():
    body = object_xml.with_servers(BODY, [OWN], enabled=True)
    assert body == (
        BODY.replace(b"<STATE>1<", b"<STATE>0<").replace(
            b"<SERVER><ID><![CDATA[0]]></ID></SERVER>",
            b"<SERVER><ENDPOINT><![CDATA[http://10.0.0.7:2633/RPC2]]></ENDPOINT>"
            b"<ENDPOINT_GRPC><![CDATA[10.0.0.7:2634]]></ENDPOINT_GRPC>"
            b"<ID><![CDATA[7]]></ID><NAME><![CDATA[n7]]></NAME></SERVER>",
        )
    )
    assert object_xml.with_servers(body, [], enabled=False).count(b"<SERVER>") == 0


def test_a_held_list_has_a_majority_that_is_not_there():
    servers = object_xml.held(OWN)
    assert [server.id for server in servers] == [7, 1007, 1008]
    assert {server.address for server in servers[1:]} == {"127.0.0.1"}
    body = object_xml.with_servers(BODY, servers, enabled=False)
    assert b"<NAME>gr\xc3\xbcn</NAME><STATE>1</STATE>" in body
    assert body.count(b"<SERVER>") == 3
    # One of theirs would be the node's own, and it would vote for itself three times.
    assert body.count(b"<ENDPOINT_GRPC>") == 1


def test_the_nodes_own_list_and_state_stay():
    own = object_xml.with_servers(BODY, object_xml.held(OWN), enabled=True)
    come = BODY.replace("grün".encode(), b"renamed")
    merged = object_xml.with_local_state(come, own)
    assert merged == own.replace("grün".encode(), b"renamed")
    empty = b"<ZONE><STATE>0</STATE><SERVER_POOL/></ZONE>"
    assert object_xml.with_local_state(BODY, empty).endswith(b"<SERVER_POOL/><MORE/></ZONE>")


@pytest.mark.parametrize("body", [b"", b"<ZONE><STATE>0</STATE></ZONE>", b"<SERVER_POOL/>"])
def test_what_is_no_zone_is_not_written(body):
    with pytest.raises(ValueError, match="a zone without"):
        object_xml.with_servers(body, [OWN], enabled=False)


def test_a_digest_leaves_out_what_differs_between_healthy_servers():
    log = _table("logdb", "log_index", "term", "timestamp", "applied", key=("log_index",))
    text = summary_sql(log, "TRUE")
    assert "`term`" in text
    assert "`timestamp`" not in text
    assert "`applied`" not in text


def test_differences_are_named_with_what_differs():
    shapes = dict.fromkeys(("same", "more", "other", "version"), ("x int",))
    one = Contents(
        dict.fromkeys(shapes, 1) | {"db_versioning": 2},
        {"same": 1, "more": 1, "other": 1, "version": 1, "db_versioning": 1},
        shapes | {"db_versioning": ()},
    )
    two = Contents(
        dict(one.rows) | {"more": 2, "new": 0},
        dict(one.sums) | {"other": 2, "db_versioning": 7, "new": 0},
        dict(one.shapes) | {"version": ("x bigint",), "new": ()},
    )
    assert migrations.differences(one, two) == [
        "more: 1 rows instead of 2",
        "new: only in the whole",
        "other: contents differ",
        "version: columns differ",
    ]
    assert migrations.differences(two, two) == []
