"""The port ``Conversion``: copies of the old database that get the writes since the cut."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import cache, cached_property, partial

from onebaton.core import shell
from onebaton.core.concurrency.parallel import in_background, on_all
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S, SETTINGS
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.rows import Row
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.core.views import DetailNote
from onebaton.machines.node.access.archives import read_archive
from onebaton.machines.node.database.mariadb import identifiers, sql
from onebaton.machines.node.database.tables import Table
from onebaton.upgrade.rollback.databases.converter import Converter
from onebaton.upgrade.rollback.databases.machines import Machines
from onebaton.upgrade.rollback.databases.old_databases import OldDatabases
from onebaton.upgrade.rollback.databases.proof import (
    ChangedObject,
    Proof,
    call_that_reads,
    find_owner,
)
from onebaton.upgrade.rollback.databases.reading import Follower
from onebaton.upgrade.rollback.exemptions import exempt, name_item
from onebaton.upgrade.rollback.model import Sides
from onebaton.upgrade.rollback.obstacles import Obstacles
from onebaton.upgrade.rollback.refusals import refuse_obstacles


class SshConversion:
    def __init__(
        self,
        machines: Machines,
        sides: Sides,
        obstacles: Obstacles,
        closing: ExitStack,
        named: Collection[str],
    ) -> None:
        """``named`` are the objects whose obstacles the operator has accepted."""
        self._named = named
        self._exempted: dict[str, Finding] = {}
        self._machines, self._sides, self._closing = machines, sides, closing
        self._obstacles, self._follower = obstacles, Follower(machines.nodes, closing)
        #: For each written row that the API can read, that call and its object.
        self._written: dict[tuple[str, str], tuple[str, ChangedObject]] = {}
        #: Written since the activation.
        self._tables: set[str] = set()
        self._copied: tuple[str, bytes] | None = None
        self._inherited: Sequence[str] = ()

    @cached_property
    def _copies(self) -> OldDatabases:
        """All are made from the old leader's database: a follower may lack the last records."""
        machines, old = self._machines, self._sides.old
        begin = partial(
            machines.run,
            script=machines.script("upgrade/rollback/databases/begin.sh"),
            what="copying the database",
        )
        if on_all(old, begin)[old[0]].strip() != "copied":
            machines.send(old[0], "own", old, machines.name("converted"))
        copies = machines.connect(self._sides, "converted", self._closing, may_write=True)
        copies.drop_unapplied()
        return copies

    @cached_property
    def _converter(self) -> Converter:
        return Converter(
            self._obstacles, self._copies, self._machines.reporter.progress, self._write
        )

    def _write(self, table: Table, rows: Mapping[str, Row | None]) -> None:
        self._copies.write(table, rows)
        for key, row in rows.items():
            self._tables.add(table.name)
            if row is not None and (call := call_that_reads(row)):
                self._written[table.name, key] = (
                    call,
                    ChangedObject(str(row), name_item(row.table, row.id)),
                )
            else:
                self._written.pop((table.name, key), None)

    def prepare(self) -> Sequence[str]:
        source, proof = (
            self._sides.new[0],
            Proof(self._machines, self._sides, self._obstacles.chain),
        )
        emptied = [*self._empty_void_tables()]
        with ExitStack() as snapshot:
            new, scope = snapshot.enter_context(self._follower.next_round(source, ONEDB_TIMEOUT_S))
            self._refuse(self._converter.convert(new, scope))
            calls = dict(self._list_calls())
            round_trip = snapshot.enter_context(in_background(partial(proof.migrate_again, new)))
            unreadable = snapshot.enter_context(in_background(partial(proof.read_objects, calls)))

            def catch_up() -> None:
                """The copies must not change while the other proofs read them."""
                self._refuse(round_trip.result()[0])
                snapshot.close()
                self.follow(source, timeout_s=ONEDB_TIMEOUT_S)

            fsck = proof.run_fsck(catch_up)
            differing, declared = round_trip.result()
        self._inherited = fsck.inherited
        self._refuse(differing)
        self._refuse([*fsck.obstacles, *unreadable.result()])
        proved = DetailNote(
            "proved before the downtime: the migrator reproduces the new database, the old fsck "
            f"finds nothing new, and the old oned reads {plural(len(calls), 'changed object')}"
        )
        return (proved, *emptied, *declared, *fsck.notes)

    def _refuse(self, obstacles: Sequence[Finding]) -> None:
        found = exempt(obstacles, self._named)
        refuse_obstacles(found)
        for one in found:
            self._exempted.setdefault(one.loss, one)

    def list_exempted(self) -> Sequence[Finding]:
        return [*self._exempted.values()]

    def list_inherited_errors(self) -> Sequence[str]:
        return self._inherited

    def _list_calls(self) -> Iterator[tuple[str, ChangedObject]]:
        """A snapshot may fall between the deletion of an object and that of its parts."""

        @cache
        def list_ids(pool: str) -> set[str]:
            query = f"SELECT oid FROM {identifiers([pool])}"  # noqa: S608 - quoted
            return {oid for (oid,) in self._copies.reader.query(query)}

        for (table, _), (call, changed) in self._written.items():
            if (owner := find_owner(table, call)) is None or owner[1] in list_ids(owner[0]):
                yield call, changed

    def _empty_void_tables(self) -> Iterator[str]:
        copies = self._copies
        for step in self._obstacles.chain.steps:
            for table in step.emptied.keys() & copies.columns.keys():
                if rows := copies.reader.query(f"SELECT * FROM {table}"):  # noqa: S608 - a constant
                    copies.execute([f"DELETE FROM {table}"])  # noqa: S608 - a constant
                    yield f"{step.emptied[table]}: {name_some([row[0] for row in rows])}"

    def follow(self, source: SshTarget, *, timeout_s: float) -> None:
        with self._copies.limit(timeout_s), self._follower.next_round(source, timeout_s) as found:
            self._refuse(self._converter.convert(*found))

    def activate(self) -> None:
        machines, sides = self._machines, self._sides
        script = machines.script("upgrade/rollback/databases/activate.sh", cutover=sides.record.id)
        on_all(sides.old, partial(machines.run, script=script, what="exchanging the database"))
        self._copies = machines.connect(sides, "own", self._closing, may_write=True)
        self._converter.old = self._copies
        self._tables.clear()

    def copy_secrets(self, source: SshTarget) -> None:
        machines, nodes, sides = self._machines, self._machines.nodes, self._sides
        what = f"reading the secrets of {source.name}"
        secrets = read_archive(
            nodes.ssh, source, shell.script("machines/node_files/pack_secrets.sh"), what
        )
        listing, what = (
            sql("upgrade/rollback/databases/interrupted.sql"),
            "listing running operations",
        )
        running = () if sides.has_log else nodes.own(source).rows(listing, what=what)
        script = machines.script(
            "upgrade/rollback/databases/take_secrets.sh",
            interrupted="".join("\t".join(row) + "\n" for row in running),
        )
        if self._copied != (script, secrets):
            on_all(sides.old, lambda old: nodes.run(old, script, "copying secrets", stdin=secrets))
            self._copied = script, secrets

    def has_new_settings(self) -> bool:
        return SETTINGS in self._tables
