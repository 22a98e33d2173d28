"""Repairs what ``onedb fsck`` finds, in a zone that serves.

``onedb fsck`` needs a stopped zone. So it repairs a scratch copy, and the repaired rows are written
through Raft. Two things make that safe:

- A copy may hold half of a running operation, which fsck takes for an error. So an object is
  repaired only if two copies in a row have the same findings about it.
- A row is replaced only if ``oned`` has not changed it since it was copied.
"""
# ruff: noqa: S608 - names are constants; values are numbers or hex

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from onebaton.core import shell
from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import grouped
from onebaton.machines.node.database.mariadb import derive_name
from onebaton.machines.node.migration import onedb_output, shared_addresses
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, SHOWN_LINES, NewNodes

#: One finds, the next confirms and repairs, the third verifies. The others are for changed rows.
ROUNDS = 5
VNC_PORTS = "cluster_vnc_bitmap"
#: Table and key of the objects that hold counters and leases, by their word in a finding.
_TABLES = {
    "host": ("host_pool", "oid"),
    "image": ("image_pool", "oid"),
    "vnet": ("network_pool", "oid"),
    "datastore": ("datastore_pool", "oid"),
    "user": ("user_quotas", "user_oid"),
    "group": ("group_quotas", "group_oid"),
    "cluster": (VNC_PORTS, "id"),
}
#: The object whose counter, list or lease is wrong. Other errors need several rows changed at once.
_SUBJECT = re.compile(
    r"(user|group) (\d+) (?:\(.*\) )?quotas:"
    r"|(host|image|vnet) (\d+) (?:\w+ has |has \d+ used leases|AR \d+ has leased )"
    r"|(cluster) (\d+) has not the proper reserved VNC ports"
    r"|(?:VM|image) \d+ is (?:in|missing from) (host|image|datastore) (\d+) \w+ id list",
    re.IGNORECASE,
)


class Row(NamedTuple):
    table: str
    key: str
    id: int

    @property
    def column(self) -> str:
        return "map" if self.table == VNC_PORTS else "body"


def subject_of(finding: str) -> Row | None:
    """The row that repairs a finding, if one row does."""
    if (found := _SUBJECT.match(finding)) is None:
        return None
    word, number = filter(None, found.groups())
    return Row(*_TABLES[word.lower()], int(number))


def by_subject(findings: Iterable[str]) -> dict[Row, set[str]]:
    groups = grouped((subject_of(finding), finding) for finding in findings)
    return {row: {*found} for row, found in groups.items() if row is not None}


def replace_sql(row: Row, digest: str, body: bytes) -> str:
    """Replace a row's body, unless it no longer has this MD5 digest."""
    return (
        f"UPDATE {row.table} SET {row.column} = UNHEX('{body.hex()}') "
        f"WHERE {row.key} = {row.id} AND MD5({row.column}) = '{bytes.fromhex(digest).hex()}'"
    )


@dataclass(frozen=True, slots=True)
class Repaired:
    """The findings that were repaired, and those that are left."""

    done: tuple[str, ...]
    left: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Repairer:
    """Works on one node; ``execute`` runs a statement on all servers, through the leader."""

    nodes: NewNodes
    execute: Callable[[str], object]
    progress: Callable[[str], None]

    @property
    def _copy(self) -> str:
        return derive_name(self.nodes.database.name, "_fsck")

    def check(self, host: SshTarget) -> tuple[str, ...]:
        """The findings of fsck; nothing is changed."""
        return self._fsck(host, "fsck --dry -v", self.nodes.database.name)

    def list_shared_addresses(self, host: SshTarget) -> list[str]:
        what, database = "reading the addresses of the VMs", self.nodes.own(host)
        rows = database.rows(shared_addresses.QUERY, what=what, timeout_s=LONG_TIMEOUT_S)
        return [*shared_addresses.describe_shared(rows)]

    def repair(self, host: SshTarget, only: Collection[Row] | None = None) -> Repaired:
        seen: dict[str, None] = {}
        earlier: Mapping[Row, set[str]] = {}
        try:
            for number in range(1, ROUNDS + 1):
                self.progress(f"onedb fsck of a copy on {host.name}, round {number}")
                findings, statements = self._repair_copy(host, earlier.keys())
                seen |= dict.fromkeys(findings)
                now = {r: f for r, f in by_subject(findings).items() if only is None or r in only}
                if not now or number == ROUNDS:
                    break
                for row, statement in statements.items():
                    if now.get(row) == earlier[row]:
                        self.execute(statement)
                earlier = now
        finally:
            self._drop_copy(host)
        return Repaired(tuple(line for line in seen if line not in findings), findings)

    def _repair_copy(
        self, host: SshTarget, rows: Collection[Row]
    ) -> tuple[tuple[str, ...], dict[Row, str]]:
        """The findings on a fresh copy, and a statement for each of ``rows`` that fsck changed."""
        nodes = self.nodes
        nodes.copy_database(host, nodes.database.name, self._copy, timeout_s=ONEDB_TIMEOUT_S)
        before = self._read(host, rows)
        findings = self._fsck(host, "fsck -v --force --backup /dev/null", self._copy)
        return findings, {
            row: replace_sql(row, before[row][0], body)
            for row, (digest, body) in self._read(host, rows).items()
            if row in before and before[row][0] != digest
        }

    def _read(self, host: SshTarget, rows: Collection[Row]) -> dict[Row, tuple[str, bytes]]:
        if not rows:
            return {}
        statements = (
            f"SELECT '{row.table}', '{row.key}', {row.key}, MD5({row.column}), HEX({row.column}) "
            f"FROM {row.table} WHERE {row.key} = {row.id}"
            for row in rows
        )
        found = self.nodes.open_database(host, self._copy).rows(
            ";\n".join(statements), what="reading rows to repair", timeout_s=LONG_TIMEOUT_S
        )
        return {Row(t, k, int(oid)): (md5, bytes.fromhex(body)) for t, k, oid, md5, body in found}

    def _fsck(self, host: SshTarget, command: str, database: str) -> tuple[str, ...]:
        run = self.nodes.onedb(host, command, database, mode="scratch", timeout_s=ONEDB_TIMEOUT_S)
        if onedb_output.count_errors(run) is None:
            raise StepFailedError(
                f"onedb fsck on {host.name} ended with status {run.status}",
                details=run.lines[-SHOWN_LINES:],
                resolution="Search the release's known issues for this error.",
            )
        return onedb_output.list_findings(run)

    def _drop_copy(self, host: SshTarget) -> None:
        user = self.nodes.database.user
        functions = shell.script("machines/node/migration/databases.sh")
        text = f"{functions}drop_databases {user} {self._copy}"
        self.nodes.run(host, text, "dropping the scratch copy", timeout_s=LONG_TIMEOUT_S)
