"""A copy of the zone's database that is migrated before the cut-over and kept current in batches.

A stand-by runs on such a copy, and a rehearsal verifies it. Each has its own names for the four
databases on a new node (:class:`~onebaton.machines.node.database.mariadb.Names`):

- the *replica* has the zone's own schema, and is kept current by shipping Raft's log;
- the *migrated* one is a copy of it with the next release's schema;
- the *change log* lists the rows of the replica that changed since; triggers write them;
- the *batch* takes these rows through the migrator: it holds small tables whole, and of large ones
  and of most users only the changed rows. The result replaces the rows in the migrated one
  (docs/opennebula.md, "Migrators"). It is created in advance, and filled when it is used.

A note is the primary key of a row, or the name of a table without a key. It is *open* until a batch
has transferred the row. Then it is *used*, and stays until the next batch, so that the row can be
compared with the zone's.
"""
# ruff: noqa: S608 - names are the server's own, of tables and columns, or the configuration's

import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, replace
from typing import Self

from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import SETTINGS, OnedbRun
from onebaton.core.model.facts import differing_tables
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import SshTarget
from onebaton.core.series.catalogue import list_crossed
from onebaton.machines.node.database import object_xml
from onebaton.machines.node.database.digests import read_contents
from onebaton.machines.node.database.mariadb import Names, Session, identifiers, literal, sql
from onebaton.machines.node.database.tables import Table, Tables, read_tables
from onebaton.machines.node.migration.change_log import (
    FIRST_USERS,
    LOCAL_COLUMNS,
    READY,
    TABLES,
    USED,
    WHOLE_NOTES,
    exchange_sql,
    notes_sql,
    summary_sql,
)
from onebaton.machines.node.migration.new_nodes import NewNodes
from onebaton.machines.node.raft.parity import LOCAL_TABLES, OWN_ATTRIBUTE
from onebaton.machines.node.raft.row_sync import MariaDbReader
from onebaton.machines.oned.api import DOCUMENT_TYPE
from onebaton.upgrade.cutover.nodes import labels
from onebaton.upgrade.cutover.nodes.migrator import Migrator, start_migrator

#: The migrator's own tables: never transferred, and whole in each batch.
VERSIONS = ("db_versioning", "local_db_versioning")
#: Why a table that :meth:`Premigration.find_derived` names cannot be kept current in batches.
DERIVED = "derived from tables too large for a batch"

#: The row of ``onebaton_ready`` that is there while the next batch's database exists.
BATCH_EXISTS = 1

#: The settings that a dump uses, so that rows are copied unchanged.
_DUMP_SETTINGS = (
    "SET NAMES utf8mb4;\nSET SESSION sql_mode = 'NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0"
)
ZONES = "zone_pool"
_DOCUMENTS = "document_pool"
#: Keys in one statement of a comparison.
_CHUNK = 1000


@dataclass(frozen=True, slots=True)
class Premigration:
    """The four databases on one node.

    :param session: a connection to the replica.
    :param deadline: when all work has to be done, by ``time.monotonic()``.
    :param accepted: tables of which the migrator may drop rows; ``None``: of all.
    """

    nodes: NewNodes
    host: SshTarget
    names: Names
    session: Session
    deadline: float
    accepted: Collection[str] | None = None

    @classmethod
    @contextmanager
    def open(
        cls,
        nodes: NewNodes,
        host: SshTarget,
        names: Names,
        *,
        timeout_s: float,
        accepted: Collection[str] | None = None,
    ) -> Iterator[Self]:
        deadline = time.monotonic() + timeout_s
        replica = nodes.open_database(host, names.replica)
        with replica.session(timeout_s=timeout_s) as session:
            yield cls(nodes, host, names, session, deadline, accepted)

    @property
    def left_s(self) -> float:
        return max(self.deadline - time.monotonic(), 1.0)

    def track_changes(self) -> list[Table]:
        tables = self.tables()
        self.session.rows(notes_sql(self.names, tables), what="starting the change log")
        return tables

    def duplicate(self) -> None:
        names, user = self.names, self.nodes.database.user
        self.nodes.copy_database(self.host, names.replica, names.migrated, timeout_s=self.left_s)
        self.session.rows(
            f"GRANT ALL PRIVILEGES ON `{names.batch}`.* TO '{user}'@'localhost'",
            what="granting access to the batch's database",
        )

    def upgrade(self) -> OnedbRun:
        return self._upgrade(self.names.migrated)

    def verify_empty_batch(self) -> None:
        """Migrate a batch without changes, and compare it with the migrated copy."""
        names = self.names
        self._migrate_empty_batch()
        migrated, batch = read_tables(self.session, names.migrated, names.batch)
        for name in sorted({*migrated, *batch} - {*VERSIONS}):
            self._require_same_shape(name, batch, migrated)
        if derived := self.find_derived():
            raise self._conflict(f"{DERIVED}: {', '.join(derived)}")

    def find_derived(self) -> list[str]:
        """Small and new tables that the last batch's migrator left unequal to the migrated copy's.

        The batch held the small tables whole, so these depend on rows of large ones that it lacked.
        If it lacked some users, they are compared in another batch.
        """
        _, small = self._progress()
        users = f"`{self.names.replica}`.user_pool WHERE NOT ({FIRST_USERS['user_pool']})"
        if self.session.rows(f"SELECT 1 FROM {users} LIMIT 1", what="counting users"):
            if found := self._compare_batch(small - FIRST_USERS.keys()):
                return found
            self._migrate_empty_batch(with_all_users=True)
        return self._compare_batch(small)

    def _migrate_empty_batch(self, *, with_all_users: bool = False) -> None:
        self.make_ready(with_all_users=with_all_users)
        self._use_batch()
        self._upgrade(self.names.batch)

    def _compare_batch(self, whole: set[str]) -> list[str]:
        names = self.names
        replica, migrated, batch = read_tables(
            self.session, names.replica, names.migrated, names.batch
        )
        in_both = [name for name in batch if name in migrated]
        compared = [name for name in in_both if name in whole or name not in replica]
        ours, theirs = (
            read_contents(self.session, [tables[name] for name in compared], database=database)
            for database, tables in ((names.migrated, migrated), (names.batch, batch))
        )
        found = differing_tables(ours.sums, theirs.sums)
        for statement in labels.compare_lists_sql(names, {*in_both} - whole):
            found += (name for (name,) in self.session.rows(statement, what="comparing labels"))
        return found

    # Called for each batch

    def make_ready(self, *, with_all_users: bool = False) -> None:
        names = self.names
        exists, small = self._progress()
        if exists:
            return
        whole = small if with_all_users else small - FIRST_USERS.keys()
        (tables,) = read_tables(self.session, names.replica)
        always = (FIRST_USERS, labels.LISTING, self._list_interdependent())
        what = "creating the next batch's database"
        self.session.rows(_DUMP_SETTINGS, what=what)
        statements = [
            self._not_ready_sql,
            sql("upgrade/cutover/nodes/create_batch.sql", batch=names.batch, replica=names.replica),
        ]
        for name, table in tables.items():
            statements.append(
                f"CREATE TABLE `{names.batch}`.`{name}` LIKE `{names.replica}`.`{name}`"
            )
            some = " OR ".join(rows[name] for rows in always if name in rows)
            if chosen := "TRUE" if name in whole or name in VERSIONS else some:
                columns = identifiers(table.names)
                statements.append(
                    f"INSERT INTO `{names.batch}`.`{name}` ({columns}) "
                    f"SELECT {columns} FROM `{names.replica}`.`{name}` WHERE {chosen}"
                )
        statements.append(f"REPLACE INTO `{names.change_log}`.{READY} VALUES ({BATCH_EXISTS})")
        self.session.rows(";\n".join(statements), what=what)

    def start_migrator(self) -> AbstractContextManager[Migrator]:
        """Start the next batch's migrator. No other migrator gets this batch's database."""
        self.make_ready()
        self._use_batch()
        return start_migrator(self.nodes, self.host, self.names.batch, timeout_s=self.left_s)

    def apply_batch(self, started: Migrator | None = None) -> tuple[dict[str, int], float]:
        """Transfer all rows with open entries, with the migrator ``started`` if there is one.

        :returns: number of rows by table, including deleted ones, and the migrator's seconds.
        """
        names = self.names
        replica, migrated = read_tables(self.session, names.replica, names.migrated)
        tables = _followed(replica)
        opened, used = self._notes(tables)
        changed = [table for table in tables if table.name in opened]
        if not changed and started is None:
            return {}, 0.0
        what = "transferring changed rows"
        self.session.rows(_DUMP_SETTINGS, what=what)
        with nullcontext(started) if started else self.start_migrator() as migrator:
            fill = exchange_sql(names, changed, names.replica, names.batch)
            self._commit([*fill, *labels.update_index_sql(names, changed)], what)
            with self._keeping_rows(names.batch):
                seconds = migrator.finish(timeout_s=self.left_s).seconds
        (result,) = read_tables(self.session, names.batch)
        concerned = [*opened, *(name for name in result if name not in replica)]
        if statements := self._follow_migrator(concerned, result, migrated):
            # CREATE and DROP commit implicitly; a repeated run skips what is done.
            self.session.rows(";\n".join(statements), what=what)
        put = [*self._put_changed(changed, result), *self._put_new(replica, result)]
        put += [*labels.put_lists_sql(names, result), *self._put_interdependent(result)]
        self._commit([*put, *self._use_notes(tables, opened, used)], what)
        return {table.name: opened[table.name] for table in changed}, seconds

    def differing_rows(self, theirs: Session) -> tuple[str, ...]:
        """Tables in which the last batch's rows differ between the replica and ``theirs``.

        Values that each server writes for itself are ignored, such as the time in Raft's log.
        """
        tables = self.tables()
        _, used = self._notes(tables)
        return tuple(
            table.name
            for table in tables
            if table.name in used
            and (table.name not in LOCAL_TABLES or table.name in LOCAL_COLUMNS)
            and self._differs(table, theirs)
        )

    def noted(self) -> dict[str, int]:
        return self._notes(self.tables())[0]

    def tables(self) -> list[Table]:
        return _followed(read_tables(self.session, self.names.replica)[0])

    def _follow_migrator(
        self, tables: Sequence[str], result: Tables, migrated: Tables
    ) -> list[str]:
        """Statements that create or drop tables of the copy, as the migrator did in the batch.

        Whether it creates a table may depend on the rows (docs/opennebula.md, "Migrators").
        """
        statements = []
        for name in tables:
            place = f"`{self.names.migrated}`.`{name}`"
            if name in result and name in migrated:
                self._require_same_shape(name, result, migrated)
            elif name in result:
                statements.append(f"CREATE TABLE {place} LIKE `{self.names.batch}`.`{name}`")
            elif name in migrated:
                statements.append(f"DROP TABLE {place}")
        return statements

    def _put_changed(self, changed: Sequence[Table], result: Tables) -> list[str]:
        # Tables that the migrator dropped are left out.
        fitting = [replace(result[old.name], key=old.key) for old in changed if old.name in result]
        for table in fitting:
            if not set(table.key) <= set(table.shape):
                raise self._conflict(f"the key of {table.name} has changed")
        put = exchange_sql(self.names, fitting, self.names.batch, self.names.migrated)
        if any(table.name == ZONES for table in fitting):
            put += self._keep_own_list()
        return put

    def _list_interdependent(self) -> dict[str, str]:
        """The rows that these migrators convert together, as a condition for each table."""
        read = "SELECT version FROM `{}`.local_db_versioning ORDER BY oid DESC LIMIT 1"
        statements = ";\n".join(map(read.format, (self.names.replica, self.names.migrated)))
        (old,), (new,) = self.session.rows(statements, what="reading the schemas' versions")
        return {t: rows for one in list_crossed(old, new) for t, rows in one.interdependent.items()}

    def _put_interdependent(self, result: Tables) -> Iterator[str]:
        """A change of one of these rows may change the others' result."""
        for name, rows in self._list_interdependent().items():
            columns = identifiers(result[name].names)
            yield (
                f"REPLACE INTO `{self.names.migrated}`.`{name}` ({columns}) "
                f"SELECT {columns} FROM `{self.names.batch}`.`{name}` WHERE {rows}"
            )

    def _keep_own_list(self) -> list[str]:
        """Statements that put this node's own server list and state back into its zone's row."""
        rows = self.session.rows(
            f"SELECT s.oid, HEX(s.body), HEX(t.body) FROM `{self.names.batch}`.{ZONES} AS s "
            f"JOIN `{self.names.migrated}`.{ZONES} AS t ON s.oid = t.oid "
            f"WHERE s.oid = {self.nodes.zone_id}",
            what="reading the server list",
        )
        statements = []
        for oid, result, own in rows:
            try:
                body = object_xml.with_local_state(bytes.fromhex(result), bytes.fromhex(own))
            except ValueError as error:
                raise self._conflict(f"row {oid} of {ZONES}: {error}") from None
            statements.append(
                f"UPDATE `{self.names.migrated}`.{ZONES} SET body = {literal(body)} "
                f"WHERE oid = {int(oid)}"
            )
        return statements

    def _put_new(self, replica: Tables, result: Tables) -> list[str]:
        tables = [replace(table, key=()) for name, table in result.items() if name not in replica]
        return exchange_sql(self.names, tables, self.names.batch, self.names.migrated)

    def _differs(self, table: Table, theirs: Session) -> bool:
        what = f"comparing rows of {table.name}"
        for chosen in self._choices(table):
            here = summary_sql(table, chosen, database=self.names.replica)
            there = summary_sql(table, chosen)
            if theirs.rows(there, what=what) != self.session.rows(here, what=what):
                return True
        return False

    def _choices(self, table: Table) -> Iterator[str]:
        """Conditions that together choose all rows with used entries."""
        if not table.key:
            yield "TRUE"
            return
        # The keys become literals: numbers as they are, texts as bytes.
        values = ", ',', ".join(
            f"`{name}`" if table.shape[name].is_number else f"'0x', HEX(`{name}`)"
            for name in table.key
        )
        rows = self.session.rows(
            f"SELECT CONCAT('(', {values}, ')') FROM `{self.names.change_log}`.`{table.name}` "
            f"WHERE {USED} = 1",
            what="reading the keys of changed rows",
        )
        own = f" AND name <> '{OWN_ATTRIBUTE}'" if table.name == SETTINGS else ""
        for begin in range(0, len(rows), _CHUNK):
            listed = ", ".join(value for (value,) in rows[begin : begin + _CHUNK])
            yield f"({identifiers(table.key)}) IN ({listed}){own}"

    def _progress(self) -> tuple[bool, set[str]]:
        """Whether the next batch's database exists, and which tables are small."""
        rows = self.session.rows(
            f"SELECT 'r', '' FROM `{self.names.change_log}`.{READY} "
            f"WHERE is_ready = {BATCH_EXISTS};\n"
            f"SELECT 'w', name FROM `{self.names.change_log}`.{TABLES} WHERE is_whole",
            what="reading the state of the copy",
        )
        return ("r", "") in rows, {value for kind, value in rows if kind == "w"}

    def _notes(self, tables: Sequence[Table]) -> tuple[dict[str, int], dict[str, int]]:
        """Number of open and of used entries, by table; tables without any are left out."""
        change_log = self.names.change_log
        parts = [
            f"SELECT '{table.name}', COALESCE(SUM({USED} = 0), 0), COALESCE(SUM({USED} = 1), 0) "
            f"FROM `{change_log}`.`{table.name}`"
            for table in tables
            if table.key
        ]
        parts.append(f"SELECT name, {USED} = 0, {USED} = 1 FROM `{change_log}`.{WHOLE_NOTES}")
        rows = self.session.rows(" UNION ALL ".join(parts), what="counting what changed")
        opened = {name: int(count) for name, count, _ in rows if int(count)}
        return opened, {name: int(count) for name, _, count in rows if int(count)}

    def _use_notes(
        self, tables: Sequence[Table], opened: Collection[str], used: Collection[str]
    ) -> Iterator[str]:
        """Statements that delete the used entries and turn the open ones into used ones."""
        for table in tables:
            place = f"`{self.names.change_log}`.`{table.name}`"
            also = ""
            if not table.key:
                place = f"`{self.names.change_log}`.{WHOLE_NOTES}"
                also = f" AND name = '{table.name}'"
            if table.name in used:
                yield f"DELETE FROM {place} WHERE {USED} = 1{also}"
            if table.name in opened:
                yield f"UPDATE {place} SET {USED} = 1 WHERE {USED} = 0{also}"

    @property
    def _not_ready_sql(self) -> str:
        return f"DELETE FROM `{self.names.change_log}`.{READY} WHERE is_ready = {BATCH_EXISTS}"

    def _use_batch(self) -> None:
        """Mark the batch's database as used: it is migrated only once, then re-created."""
        index = labels.create_index_sql(self.names, self.tables())
        statements = ";\n".join([_DUMP_SETTINGS, *index, self._not_ready_sql])
        self.session.rows(statements, what="using the batch's database")

    def _commit(self, statements: Sequence[str], what: str) -> None:
        text = ";\n".join(["START TRANSACTION", *statements, "COMMIT"])
        self.session.rows(text, what=what, private=True)

    def _upgrade(self, database: str) -> OnedbRun:
        with self._keeping_rows(database):
            return self.nodes.upgrade(self.host, database, mode="beside", timeout_s=self.left_s)

    @contextmanager
    def _keeping_rows(self, database: str) -> Iterator[None]:
        def count() -> dict[str, int]:
            self.session.rows(f"USE `{database}`", what="counting rows")
            counts = count_rows(MariaDbReader(self.session))
            self.session.rows(f"USE `{self.names.replica}`", what="counting rows")
            return counts

        before = count() if self.accepted is not None else {}
        yield
        if self.accepted is not None:
            require_rows_kept(before, count(), self.accepted, self.host)

    def _require_same_shape(self, name: str, result: Tables, migrated: Tables) -> None:
        one, other = result.get(name), migrated.get(name)
        if (one and one.shape) != (other and other.shape):
            raise self._conflict(f"the columns of {name} differ between batch and copy")

    def _conflict(self, problem: str) -> StepFailedError:
        return StepFailedError(
            f"the migrated batch conflicts with the copy on {self.host.name}",
            details=[problem],
            resolution="This pair of releases cannot be premigrated: use the offline migration "
            "(--cut offline).",
        )


def count_rows(reader: MariaDbReader) -> dict[str, int]:
    """Row counts that a migrator must preserve: without local tables and the probe's documents."""
    kept = {_DOCUMENTS: f" WHERE type <> {DOCUMENT_TYPE}"}
    counting = " UNION ALL ".join(
        f"SELECT '{name}', COUNT(*) FROM `{name}`{kept.get(name, '')}"
        for name in sorted(reader.list_tables() - {*LOCAL_TABLES, SETTINGS})
    )
    return {name: int(count) for name, count in reader.query(counting)} if counting else {}


def require_rows_kept(
    before: Mapping[str, int], after: Mapping[str, int], accepted: Collection[str], host: SshTarget
) -> None:
    """Refuse a migration that dropped rows, unless that was accepted for their table.

    The rehearsal checked this too, but more rows may have been written since.
    """
    lost = {
        table: f"{table}: {rows} → {after.get(table, 0)}"
        for table, rows in before.items()
        if after.get(table, 0) < rows and table not in accepted
    }
    if lost:
        raise StepFailedError(
            f"the migration loses rows of {', '.join(lost)}, and that was not accepted",
            details=[*lost.values(), f"seen on {host.name}; the zone's own database has them all"],
            resolution="Run `onebaton rehearse` to see these rows. If they may be lost, run the "
            f"same command with {offer_losses(lost)}.",
            losses=[*lost],
        )


def _followed(replica: Tables) -> list[Table]:
    return [table for name, table in replica.items() if name not in VERSIONS]
