"""Statements that note the changed rows of a replica, and that transfer and compare them.

Joins read the few entries first (STRAIGHT_JOIN). The server would start with the table, because
its statistics still show the other one as empty.
"""

import hashlib
from collections.abc import Iterator, Sequence

from onebaton.core.model.cutover import SETTINGS
from onebaton.machines.node.database.digests import digest_sql
from onebaton.machines.node.database.mariadb import Names, identifiers, sql
from onebaton.machines.node.database.tables import Table
from onebaton.machines.node.raft.parity import OWN_ATTRIBUTE

# ruff: noqa: S608 - names are the server's own, of tables and columns, or the configuration's

#: A table with at most this many rows goes through the migrator whole.
SMALL_ROWS = 1000
#: These grow with use, and would lengthen each batch. Migrators treat each row by itself.
NEVER_WHOLE = frozenset({"logdb", "document_pool", "history"})
#: Each user in a batch lengthens the downtime. The first ones include OpenNebula's own accounts.
FIRST_USERS = {"user_pool": "oid < 50", "user_quotas": "user_oid < 50"}
#: Further tables beside the change log, described in ``create_change_log.sql``.
WHOLE_NOTES, TABLES, READY = "onebaton_whole", "onebaton_tables", "onebaton_ready"
#: Column of a note: 0 open, 1 used by the last batch.
USED = "onebaton_used"
#: Columns that differ between healthy servers.
LOCAL_COLUMNS = {"logdb": frozenset({"timestamp", "applied"})}


def notes_sql(names: Names, tables: Sequence[Table]) -> str:
    """Re-create the change log's database, and the triggers that record changed rows there."""
    change_log = names.change_log
    statements = [sql("machines/node/migration/create_change_log.sql", change_log=change_log)]
    for table in tables:
        if table.key:
            key = identifiers(table.key)
            # The SELECT gives the columns the key's types, character sets and collations.
            statements.append(
                f"CREATE TABLE `{change_log}`.`{table.name}` ({USED} TINYINT NOT NULL DEFAULT 0, "
                f"PRIMARY KEY ({key})) ENGINE=InnoDB "
                f"SELECT {key} FROM `{names.replica}`.`{table.name}` LIMIT 0"
            )
        statements += _triggers(names, table)
        limit = SMALL_ROWS if table.name not in NEVER_WHOLE else -1
        statements.append(
            f"INSERT INTO `{change_log}`.{TABLES} SELECT '{table.name}', COUNT(*) <= {limit} "
            f"FROM (SELECT 1 FROM `{names.replica}`.`{table.name}` LIMIT {SMALL_ROWS + 1}) AS some"
        )
    return ";\n".join(statements)


def _triggers(names: Names, table: Table) -> Iterator[str]:
    # An update may change the key: then the old and the new row have changed.
    rows = {"insert": ("NEW",), "update": ("OLD", "NEW"), "delete": ("OLD",)}
    for event, sides in rows.items():
        if table.key:
            values = ", ".join(
                f"({', '.join(f'{side}.`{column}`' for column in table.key)}, 0)" for side in sides
            )
            target = f"`{table.name}` ({identifiers(table.key)}, {USED})"
        else:
            target, values = f"{WHOLE_NOTES} (name, {USED})", f"('{table.name}', 0)"
        yield (
            f"CREATE OR REPLACE TRIGGER `{names.replica}`.{trigger_name(table.name, event)} "
            f"AFTER {event.upper()} ON `{names.replica}`.`{table.name}` FOR EACH ROW "
            f"INSERT INTO `{names.change_log}`.{target} VALUES {values} "
            f"ON DUPLICATE KEY UPDATE {USED} = 0"
        )


def trigger_name(table: str, event: str) -> str:
    """A short trigger name; ``databases.sh`` finds triggers by its prefix."""
    return f"onebaton_{hashlib.sha256(table.encode()).hexdigest()[:16]}_{event}"


def exchange_sql(names: Names, tables: Sequence[Table], source: str, target: str) -> list[str]:
    """Replace the rows with open entries in the target by those of the source.

    All are deleted before any is inserted, because a unique value may have moved between rows.
    """
    statements = [delete_sql(names, table, target) for table in tables]
    for table in tables:
        columns = ", ".join(f"s.`{column}`" for column in table.names)
        into = f"INSERT INTO `{target}`.`{table.name}` ({identifiers(table.names)}) SELECT"
        if not table.key:
            statements.append(f"{into} {columns} FROM `{source}`.`{table.name}` AS s")
            continue
        statements.append(
            f"{into} {columns} FROM `{names.change_log}`.`{table.name}` AS c STRAIGHT_JOIN "
            f"`{source}`.`{table.name}` AS s ON {_on(table, 's')} WHERE c.{USED} = 0"
            f"{_except_own(table, 's')}"
        )
    return statements


def delete_sql(names: Names, table: Table, target: str) -> str:
    """Delete the rows with open entries from the target; all rows of a table without a key."""
    if not table.key:
        return f"DELETE FROM `{target}`.`{table.name}`"
    return (
        f"DELETE t FROM `{names.change_log}`.`{table.name}` AS c STRAIGHT_JOIN "
        f"`{target}`.`{table.name}` AS t ON {_on(table, 't')} WHERE c.{USED} = 0"
        f"{_except_own(table, 't')}"
    )


def summary_sql(table: Table, chosen: str, *, database: str = "") -> str:
    """Select the number of the rows that match ``chosen``, and their digests combined."""
    left_out = LOCAL_COLUMNS.get(table.name, frozenset())
    digest = digest_sql([name for name in table.names if name not in left_out])
    place = f"`{database}`.`{table.name}`" if database else f"`{table.name}`"
    return f"SELECT COUNT(*), BIT_XOR(CONV({digest}, 16, 10)) FROM {place} WHERE {chosen}"


def _on(table: Table, side: str) -> str:
    return " AND ".join(f"c.`{column}` = {side}.`{column}`" for column in table.key)


def _except_own(table: Table, side: str) -> str:
    """Leave out the row with a server's own term and vote: it is never replaced."""
    return f" AND {side}.`name` <> '{OWN_ATTRIBUTE}'" if table.name == SETTINGS else ""
