"""Proves a converted database with OpenNebula's own programs, while the new generation serves.

The three proofs run at the same time, each on another machine if there are enough.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NamedTuple
from xmlrpc.client import dumps

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S, OnedbRun
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.series.downgrade.rows import Pair, Row
from onebaton.core.util.lists import name_some
from onebaton.core.util.plural import plural
from onebaton.machines.node.migration import onedb_output
from onebaton.machines.node.migration.new_nodes import SHOWN_LINES, read_onedb
from onebaton.machines.node.raft.row_sync import MariaDbReader, in_chunks
from onebaton.upgrade.rehearsal.migrations import POOLS, Migrations
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.databases import fsck_findings
from onebaton.upgrade.rollback.databases.fsck_findings import WHOLE_CHECK, FsckResult
from onebaton.upgrade.rollback.databases.machines import Machines
from onebaton.upgrade.rollback.databases.reading import Snapshot, find_differing, read_pairs
from onebaton.upgrade.rollback.exemptions import name_item, offer
from onebaton.upgrade.rollback.model import Sides

#: How often ``fsck`` runs while it finds something: a snapshot may fall into an operation.
FSCK_ROUNDS = 3
START_S = 120
NAMED = 5
#: The call that reads a row of each table, by the id in its first column.
_INFO = {
    **{table: call.replace("pool.", ".") for table, (call, _) in POOLS.items() if table != "acl"},
    "document_pool": "document.info",
    "history": "vm.info",
    "user_quotas": "user.info",
    "group_quotas": "group.info",
}
#: In a finding: the values of a counter, which change while users work, and the empty list of
#: clusters by which later releases name the global quota.
_INCIDENTAL = re.compile(r" has -?[\d.]+ is -?[\d.]+$| \(clusters:? \)")
_REPORT = "Please report this as a bug."


class ChangedObject(NamedTuple):
    """Its name for the operator, and its value of ``--accept-loss``."""

    name: str
    item: str


def call_that_reads(row: Row) -> str | None:
    """Return the call that reads a row, as ``METHOD ID``; ``None`` if the API has none."""
    if row.table == "schedaction_pool":
        return f"{row.text('type').lower()}.info {int(row.text('parent_id'))}"
    return f"{_INFO[row.table]} {int(row.id)}" if row.table in _INFO else None


def find_owner(table: str, call: str) -> tuple[str, str] | None:
    """The table and id of the object that ``call`` reads, if the row is only a part of it."""
    if table not in ("history", "user_quotas", "group_quotas", "schedaction_pool"):
        return None
    return f"{call.partition('.')[0]}_pool", call.split()[1]


@dataclass(frozen=True, slots=True)
class Proof:
    machines: Machines
    sides: Sides
    chain: Chain

    def migrate_again(self, new: Snapshot) -> tuple[list[Finding], list[str]]:
        """Upgrade the converted database, and compare every row with the snapshot that it is from.

        :returns: the undeclared differences, and a sentence for each declared one.
        """
        found, effects = [], dict[str, dict[str, None]]()
        with self._migrated_copy() as migrated:
            for pair in self._read_differing(migrated, new):
                row, (declared, unexplained) = pair.row, self.chain.judge_round_trip(pair)
                for effect in declared:
                    effects.setdefault(effect, {})[str(row)] = None
                if unexplained:
                    what = f"{row} differs after it was converted and migrated again"
                    evidence = name_some(unexplained, NAMED)
                    obstacle = Finding("round-trip", what, evidence, _REPORT, subjects=(str(row),))
                    found.append(offer(obstacle, name_item(row.table, row.id)))
        return found, [f"{effect}: {name_some([*rows], NAMED)}" for effect, rows in effects.items()]

    @contextmanager
    def _migrated_copy(self) -> Iterator[MariaDbReader]:
        machines, nodes, host = self.machines, self.machines.nodes, self.sides.prover
        name, user = machines.name("proof"), nodes.database.user
        try:
            machines.send(self.sides.old[0], "converted", [host], name)
            grant = f"GRANT ALL PRIVILEGES ON `{name}`.* TO '{user}'@'localhost'"
            nodes.own(host).administer(grant, what="granting access to the proof's database")
            machines.reporter.progress(f"migrating the converted database again on {host.name}")
            nodes.upgrade(host, name, mode="scratch", timeout_s=ONEDB_TIMEOUT_S)
            with nodes.open_database(host, name).session(timeout_s=ONEDB_TIMEOUT_S) as session:
                yield MariaDbReader(session)
        finally:
            # On all nodes, because a killed run may have chosen another one.
            functions = shell.script("machines/node/database/sql.sh")
            drop = f"{functions}sql -e 'DROP DATABASE IF EXISTS {name}'"
            on_each(self.sides.new, lambda one: machines.run(one, drop, "dropping a database"))

    def _read_differing(self, migrated: MariaDbReader, new: Snapshot) -> Iterator[Pair]:
        added = {name for step in self.chain.steps for name in step.added}
        for name in sorted((new.tables.keys() & migrated.list_tables()) - added):
            self.machines.reporter.progress(f"comparing {name} after the round trip")
            keys = find_differing(migrated, new.reader, new.tables[name], None)
            for pairs in read_pairs(migrated, new.reader, new.tables[name], keys):
                yield from (pair for pair in pairs if not self.chain.drops(pair.row))

    def run_fsck(self, catch_up: Callable[[], None]) -> FsckResult:
        """Run the old ``fsck`` on the converted database.

        A finding counts only if it recurs in each round, and neither generation's own database
        has it.
        """
        machines, (old, new) = self.machines, (self.sides.old[0], self.sides.new[0])
        left: dict[str, str] = {}
        inherited: list[str] = []
        for own in (new, old, *[new] * (FSCK_ROUNDS - 2)):
            machines.reporter.progress(f"running the old onedb fsck on {old.name}")
            script = machines.script("upgrade/rollback/databases/scratch_fsck.sh")
            run = read_onedb(
                machines.nodes.run(old, script, "onedb fsck", timeout_s=ONEDB_TIMEOUT_S)
            )
            if onedb_output.count_errors(run) is None:
                what, evidence = "the old onedb fsck does not finish", run.lines[:SHOWN_LINES]
                obstacle = Finding("fsck", what, " ".join(evidence), _REPORT)
                return FsckResult([offer(obstacle, WHOLE_CHECK)])
            found = _by_subject(run)
            usual = [found.pop(key) for key in [*found] if fsck_findings.is_usual(key)]
            left = {key: line for key, line in found.items() if not left or key in left}
            known = self._run_own_fsck(own) if left else {}
            if own == new:
                inherited += (line for key, line in left.items() if key in known)
            if not (left := {key: line for key, line in left.items() if key not in known}):
                break
            catch_up()
        return fsck_findings.judge(usual, inherited, [*left.values()])

    def _run_own_fsck(self, host: SshTarget) -> dict[str, str]:
        self.machines.reporter.progress(f"running onedb fsck on the own database of {host.name}")
        migrations = Migrations(self.machines.nodes)
        return _by_subject(migrations.fsck_production(host, timeout_s=ONEDB_TIMEOUT_S))

    def read_objects(self, calls: Mapping[str, ChangedObject]) -> Sequence[Finding]:
        """Let the old ``oned`` read the object of each call."""
        machines, nodes, old = self.machines, self.machines.nodes, self.sides.old[-1]
        what = f"reading {plural(len(calls), 'changed object')} with the old oned"
        machines.reporter.progress(f"{what} on {old.name}")
        session = nodes.run(self.sides.new[0], "head -n 1 /var/lib/one/.one/one_auth", "logging in")
        chunks = in_chunks([*calls])
        stdin = "".join(_encode_calls(session.rstrip("\n"), chunk) for chunk in chunks)
        script = machines.script(
            "upgrade/rollback/databases/scratch_read.sh",
            start_s=int(START_S * nodes.ssh.deadline_factor),
        )
        lines = nodes.run(old, script, what, stdin=stdin, timeout_s=ONEDB_TIMEOUT_S).splitlines()
        answered = zip(chunks, lines, strict=True)
        digits = {call: d for chunk, line in answered for call, d in zip(chunk, line, strict=False)}
        return [
            _describe_unreadable(call, one)
            for call, one in calls.items()
            if digits.get(call) != "1"
        ]


def _describe_unreadable(call: str, changed: ChangedObject) -> Finding:
    what, evidence = f"the old oned cannot read {changed.name}", f"one.{call} fails"
    obstacle = Finding("unreadable", what, evidence, _REPORT, subjects=(changed.name,))
    return offer(obstacle, changed.item)


def _encode_calls(session: str, calls: Sequence[str]) -> str:
    """One request on one line: a busy machine takes far longer for a connection than for a call."""
    listed = [
        {"methodName": f"one.{method}", "params": [session, int(oid)]}
        for method, oid in map(str.split, calls)
    ]
    return dumps((listed,), "system.multicall").replace("\n", "") + "\n"


def _by_subject(fsck: OnedbRun) -> dict[str, str]:
    """Key its findings by a text that is the same in each run and in each release."""
    lines = onedb_output.list_findings(fsck) if onedb_output.count_errors(fsck) else ()
    return {_INCIDENTAL.sub("", line): line for line in lines}
