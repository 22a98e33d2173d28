"""Statements that keep labels complete, although a batch lacks most labelled objects.

The migrator to 7.0 lists all labelled objects in the rows of users and groups (docs/opennebula.md,
"Migrators"). In a batch it reads them from an index instead of the pools; see ``onedb.rb``.
"""

from collections.abc import Container, Iterable, Iterator

from onebaton.machines.node.database.mariadb import Names, sql
from onebaton.machines.node.database.tables import Table

# ruff: noqa: S608 - names are the server's own, or the configuration's

#: A table beside the change log, and a view of it in each batch.
INDEX = "onebaton_labels"
#: The rows that may get such a list, by table. They are in every batch.
LISTING = {"user_pool": "body LIKE '%<LABELS%'", "group_pool": "TRUE"}


def create_index_sql(names: Names, tables: Iterable[Table]) -> list[str]:
    """Fill the index unless it exists, and show it to the batch's migrator."""
    rows = " UNION ALL ".join(select for _, select in _select_labelled(names, tables))
    return [
        f"CREATE TABLE IF NOT EXISTS `{names.change_log}`.{INDEX} (pool VARCHAR(64) NOT NULL, "
        f"oid INTEGER NOT NULL, body LONGTEXT, PRIMARY KEY (pool, oid)) ENGINE=InnoDB {rows}",
        f"CREATE OR REPLACE VIEW `{names.batch}`.{INDEX} "
        f"AS SELECT * FROM `{names.change_log}`.{INDEX}",
    ]


def update_index_sql(names: Names, changed: Iterable[Table]) -> Iterator[str]:
    for pool, select in _select_labelled(names, changed):
        noted, index = (
            f"`{names.change_log}`.`{pool}` AS c STRAIGHT_JOIN",
            f"`{names.change_log}`.{INDEX}",
        )
        yield f"DELETE i FROM {noted} {index} AS i ON i.pool = '{pool}' AND i.oid = c.oid"
        yield f"INSERT INTO {index} SELECT s.* FROM {noted} ({select}) AS s ON s.oid = c.oid"


def put_lists_sql(names: Names, tables: Container[str]) -> list[str]:
    """Transfer the lists that changed, also if their own rows did not."""
    return [
        f"UPDATE `{names.batch}`.{name} AS s STRAIGHT_JOIN `{names.migrated}`.{name} AS t "
        "ON s.oid = t.oid SET t.body = s.body"
        for name in LISTING
        if name in tables
    ]


def compare_lists_sql(names: Names, tables: Container[str]) -> list[str]:
    """Each selects its table's name if a list of the batch differs from the migrated copy's."""
    return [
        f"SELECT '{name}' FROM `{names.batch}`.{name} AS s JOIN `{names.migrated}`.{name} AS t "
        "USING (oid) WHERE BINARY s.body <> t.body LIMIT 1"
        for name in LISTING
        if name in tables
    ]


def _select_labelled(names: Names, tables: Iterable[Table]) -> Iterator[tuple[str, str]]:
    for table in tables:
        if table.name.endswith("_pool") and table.key == ("oid",) and "body" in table.shape:
            select = sql(
                "upgrade/cutover/nodes/labelled_objects.sql", replica=names.replica, pool=table.name
            )
            yield table.name, select
