"""The port ``Comparison``: names what a rollback discards, and protects the old database."""

from collections.abc import Sequence
from contextlib import ExitStack
from functools import cached_property

from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.federation import SHARED_TABLES
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.rows import Pair, Row
from onebaton.machines.node.drivers import stale_database
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S
from onebaton.machines.node.raft import raft_log
from onebaton.machines.oned.api import DOCUMENT_TYPE
from onebaton.upgrade.rollback import protections, stale
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.databases import protecting
from onebaton.upgrade.rollback.databases.machines import Machines
from onebaton.upgrade.rollback.databases.old_databases import OldDatabases
from onebaton.upgrade.rollback.databases.reading import (
    Follower,
    Snapshot,
    find_differing,
    narrow,
    read_pairs,
)
from onebaton.upgrade.rollback.model import Difference, Sides
from onebaton.upgrade.rollback.protections import Usage

_COUNTERS = "SELECT tablename, last_oid FROM pool_control"
#: The tables that hold objects, besides the pools.
_OBJECTS = ("acl", "user_quotas", "group_quotas", "system_attributes")


class SshComparison:
    def __init__(self, machines: Machines, sides: Sides, chain: Chain, closing: ExitStack) -> None:
        self._machines, self._sides, self._chain, self._closing = machines, sides, chain, closing
        self._follower = Follower(machines.nodes, closing)
        self._timeout_s = LONG_TIMEOUT_S * machines.nodes.ssh.deadline_factor
        #: By table and key.
        self._found: dict[str, dict[str, tuple[Difference, Usage]]] = {}
        self._counters: dict[str, int] = {}

    @cached_property
    def _leader(self) -> OldDatabases:
        return self._machines.connect(self._sides, "own", self._closing, may_write=False)

    @cached_property
    def _all(self) -> OldDatabases:
        return self._machines.connect(self._sides, "own", self._closing, may_write=True)

    def _is_own(self, table: str) -> bool:
        """A slave gets the shared tables from its master again."""
        return self._machines.nodes.role != "slave" or table not in SHARED_TABLES

    def follow(self, source: SshTarget) -> Sequence[Difference]:
        old, timeout_s = self._leader, self._timeout_s
        with old.limit(timeout_s), self._follower.next_round(source, timeout_s) as (new, scope):
            self._counters = {name: int(last) for name, last in new.reader.query(_COUNTERS)}
            for name in filter(self._is_own, sorted(scope.keys() & old.columns.keys())):
                if name.endswith("_pool") or name in _OBJECTS:
                    self._machines.reporter.progress(f"comparing {name}")
                    self._compare(new, name, scope[name])
        return [difference for rows in self._found.values() for difference, _ in rows.values()]

    def _compare(self, new: Snapshot, name: str, among: set[str] | None) -> None:
        old, known = self._leader, self._found.get(name, {})
        table = narrow(new.tables[name], old.columns[name])
        found = {key: one for key, one in known.items() if among is not None and key not in among}
        keys = find_differing(old.reader, new.reader, table, among)
        for pairs in read_pairs(old.reader, new.reader, table, keys):
            found |= {pair.key: one for pair in pairs if (one := self._judge(pair, new))}
        self._found[name] = found

    def _judge(self, pair: Pair, new: Snapshot) -> tuple[Difference, Usage] | None:
        row = pair.row
        if row.table == "document_pool" and row.text("type") == str(DOCUMENT_TYPE):
            return None
        try:
            pair = pair._replace(new=self._chain.convert(pair, new, {}))
            if (difference := stale.describe(pair)) is None:
                return None
            return difference, protections.find_usage(pair) if difference.is_dangerous else Usage()
        except ValueError as error:
            is_dangerous = row.table in stale.WITH_RESOURCES
            damaged = Difference(row.noun, str(row), "changed", str(error), is_dangerous)
            return damaged, protections.find_usage(pair._replace(new=None))

    def align(self) -> None:
        old = self._all
        if not self._sides.has_log:
            return
        with old.limit(self._timeout_s):
            applied = {one: raft_log.position(one).last_applied for one in old.sessions.values()}
            newest = max(applied, key=applied.__getitem__)
            if applied[newest] < (self._sides.record.cut_index or 0):
                raise StepFailedError(
                    "no reachable old server has applied all records from before the cut",
                    resolution="Recover the old leader's machine, then run the same command again.",
                )
            old.drop_unapplied()
            for session in applied.keys() - {newest}:
                raft_log.ship(newest, session, warn=self._machines.reporter.warn)

    def protect(self, *, is_complete: bool) -> Sequence[str]:
        usage, notes = Usage(), []
        usage.add(one for rows in self._found.values() for _, one in rows.values())
        with self._all.limit(self._timeout_s):
            self._raise_counters(0 if is_complete else stale_database.LOST_IDS)
            if not is_complete:
                notes.append(f"the next {stale_database.LOST_IDS} ids of each pool are skipped")
                try:
                    usage.add([self._ask_hypervisors()])
                except OnebatonError as error:
                    notes.append(f"what the hypervisors use is not protected: {error.message}")
            return (*notes, *protecting.protect(self._all, usage))

    def _raise_counters(self, skipped: int) -> None:
        old = self._all
        # A pool that has never had an object has no counter.
        own = {name: -1 for name in old.columns if name.endswith("_pool") or name == "acl"}
        own |= {name: int(last) for name, last in old.reader.query(_COUNTERS)}
        rows = {}
        for name, last in own.items():
            wanted = max(last, self._counters.get(name, last)) + skipped
            if wanted != last and self._is_own(name):
                values = {"tablename": name.encode(), "last_oid": b"%d" % wanted}
                rows[name.encode().hex()] = Row("pool_control", {**values})
        old.write(old.pool("pool_control"), rows)

    def _ask_hypervisors(self) -> Usage:
        if self._machines.is_clone:
            return Usage()
        nodes = self._machines.nodes
        seen = stale_database.ask_hypervisors(nodes.ssh, self._sides.old[0], nodes.database.name)
        return protecting.read_usage(seen)
