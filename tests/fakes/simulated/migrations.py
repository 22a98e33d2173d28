"""A rehearsal's node in a simulated cluster, in the place of
:class:`onebaton.upgrade.rehearsal.migrations.Migrations`.

The copy is a real copy of the machine's tables, and the migrator really drops what it drops.
"""
# ruff: noqa: ARG002 - deadlines cost nothing here

import zlib
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field

from tests.fakes.simulated.cluster import PASSWORD, USER, SimulatedCluster
from tests.fakes.simulated.machines import FakeMachine

from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.cutover import OnedbRun
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.views import ObjectRow
from onebaton.machines.node.database.digests import Contents
from onebaton.upgrade.rehearsal.migrations import PremigrationProof

Tables = dict[str, dict[str, str]]

#: One row in so many is held back from a copy that is premigrated.
HELD_BACK = 3


@dataclass
class FakeMigrator:
    """The next release's packages.

    :param requires: schema its ``oned`` was built for.
    :param files: its migrators; none at all are missing ones.
    :param empties: tables that it drops all rows of.
    :param numbers: tables whose rows it numbers one after the other, across the table.
    :param fails: ``onedb upgrade`` ends with an error.
    :param misses: a table that it cannot do without a row of.
    :param starts: its ``oned`` starts on what was migrated.
    :param inconsistencies: what fsck finds in production.
    :param leaves: what it finds only after the migration, which ``ends`` these objects.
    :param fsck_status: of a crash.
    """

    requires: Schema
    files: tuple[str, ...] = ("local/6.10.0_to_7.0.0.rb", "shared/6.10.0_to_7.0.0.rb")
    empties: tuple[str, ...] = ()
    numbers: tuple[str, ...] = ()
    fails: bool = False
    misses: tuple[str, str] | None = None
    starts: bool = True
    inconsistencies: tuple[str, ...] = (
        "Image 7 is in Datastore 1 image id list, but it should not",
    )
    leaves: tuple[str, ...] = ()
    ends: tuple[ObjectRow, ...] = ()
    fsck_status: int = 0

    def migrate(self, tables: Tables) -> str | None:
        """Change them in place; what is wrong, if anything."""
        if self.fails:
            return "a row cannot be migrated"
        if self.misses is not None and self.misses[1] not in tables[self.misses[0]]:
            return f"there is no {self.misses[1]} in {self.misses[0]}"
        for name, rows in tables.items():
            for number, key in enumerate(sorted(rows)):
                rows[key] = f"{number}: {rows[key]}" if name in self.numbers else f"7: {rows[key]}"
        for name in self.empties:
            tables[name] = {}
        tables["plan_pool"] = {"-1": "plan"}
        return None


@dataclass
class PremigratedCopy:
    """A copy that was premigrated.

    :param noted: the replica's tables as they were when their changes began to be noted.
    :param held_back: keys of rows that the copy was migrated without, by table.
    """

    tables: Tables
    noted: Tables
    held_back: dict[str, set[str]]


@dataclass
class Left:
    """What is on a machine beside its own database; gone with the machine."""

    machine: FakeMachine
    copy: Tables | None = None
    premigrated: PremigratedCopy | None = None
    is_fenced: bool = False


@dataclass
class FakeMigrations:
    """Implements the port for the machines of a simulated cluster."""

    cluster: SimulatedCluster
    migrator: FakeMigrator
    _left: dict[str, Left] = field(default_factory=dict)

    def __post_init__(self) -> None:
        ended = self.cluster.ended

        def not_the_fenced(host: SshTarget, cut_off: bool) -> None:
            left = self._of(host.name)
            if left is None or not left.is_fenced:
                ended(host, cut_off)

        # One that runs behind a fence has no part in the cluster's Raft.
        self.cluster.frontends._ended = not_the_fenced

    @property
    def left(self) -> list[str]:
        """Machines that hold more than their own database."""
        return [name for name in self._left if self._of(name) is not None]

    def _of(self, name: str) -> Left | None:
        left = self._left.get(name)
        exists = left is not None and self.cluster.machines.get(name) is left.machine
        return left if exists else None

    def clear(self, host: SshTarget) -> bool:
        if self._of(host.name) is None:
            return False
        with self.cluster.change(f"clear {host.name}", before_s=0.5):
            machine = self.cluster.machines[host.name]
            machine.active, machine.masked, machine.enabled = False, True, False
            del self._left[host.name]
        return True

    def database_bytes(self, host: SshTarget) -> int:
        database = self.cluster.machines[host.name].database
        return 0 if database is None else sum(map(_size, database.tables.values()))

    def ask_version(self, host: SshTarget) -> tuple[int, list[str]]:
        database = self.cluster.machines[host.name].database
        if database is None:
            return 1, ["Database is not correctly bootstraped."]
        needed, have = _ordered(self.migrator.requires), _ordered(database.schema)
        status = 0 if needed == have else 2 if have < needed else 3
        return status, ["Shared: …"]

    def copy(self, host: SshTarget, *, timeout_s: float) -> None:
        with self.cluster.change(f"copy {host.name}", before_s=0.5):
            machine = self.cluster.machines[host.name]
            if machine.active or machine.database is None:
                raise RefusedError(f"oned runs on {host.name}")
            self._on(host.name).copy = deepcopy(machine.database.tables)

    def contents(self, host: SshTarget) -> Contents:
        tables = self._copy(host)
        return Contents(
            {name: len(rows) for name, rows in tables.items()},
            {
                name: zlib.crc32(repr(sorted(rows.items())).encode())
                for name, rows in tables.items()
            },
            dict.fromkeys(tables, ("key", "value")),
        )

    def secret_files(self, host: SshTarget) -> Mapping[str, str]:
        return {"one_auth": f"digest of {self.cluster.machines[host.name].secrets}"}

    def upgrade(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        with self.cluster.change(f"upgrade {host.name}", before_s=4.0):
            tables = self._copy(host)
            if not self.migrator.files:
                return OnedbRun(
                    255, 0.1, 1, ("wasn't successful due to missing migration descriptors.",)
                )
            problem = self.migrator.migrate(tables)
            if problem is not None:
                return OnedbRun(255, 0.1, 1, (problem,))
        folder = "/usr/lib/one/ruby/onedb"
        ran = tuple(f"  > Running migrator {folder}/{file}" for file in self.migrator.files)
        return OnedbRun(0, 4.0, 50_000_000, ran)

    def fsck(self, host: SshTarget, *, timeout_s: float) -> OnedbRun:
        """As from 7.2 on, its status is 1 if it finds anything."""
        found = (*self.migrator.inconsistencies, *self.migrator.leaves)
        return _fsck_run(self.migrator.fsck_status or int(bool(found)), found)

    def fsck_production(self, source: SshTarget, *, timeout_s: float) -> OnedbRun:
        return _fsck_run(0, self.migrator.inconsistencies)

    def list_removed(self, host: SshTarget) -> tuple[ObjectRow, ...]:
        return self.migrator.ends

    def start_fenced(self, host: SshTarget, *, outside: str, timeout_s: float) -> float:
        with self.cluster.change(f"start_fenced {host.name}", before_s=5.0):
            self._copy(host)
            if not self.migrator.starts:
                raise StepFailedError(f"oned on {host.name} exited during startup")
            self._left[host.name].is_fenced = True
            machine = self.cluster.machines[host.name]
            machine.active, machine.masked = True, False
        return 5.0

    def read_pools(
        self, host: SshTarget, session: Secret, tables: Mapping[str, int]
    ) -> Mapping[str, int]:
        if session != Secret(f"{USER}:{PASSWORD}"):
            raise StepFailedError("wrong user or password")
        return {name: len(self._copy(host)[name]) for name in tables if name.endswith("_pool")}

    def premigrate(self, host: SshTarget, *, timeout_s: float) -> int:
        with self.cluster.change(f"past {host.name}", before_s=4.0):
            database = self.cluster.machines[host.name].database
            if database is None:
                raise StepFailedError(f"{host.name} has no database")
            left = self._on(host.name)
            left.premigrated = None
            tables = deepcopy(database.tables)
            held_back = {name: set(sorted(rows)[::HELD_BACK]) for name, rows in tables.items()}
            for name, keys in held_back.items():
                for key in keys:
                    del tables[name][key]
            self._migrate(tables)
            left.premigrated = PremigratedCopy(tables, deepcopy(database.tables), held_back)
        return sum(map(len, held_back.values()))

    def verify_premigration(self, host: SshTarget, *, timeout_s: float) -> PremigrationProof:
        with self.cluster.change(f"prove {host.name}", before_s=2.0):
            left, database = self._of(host.name), self.cluster.machines[host.name].database
            if left is None or left.premigrated is None or database is None:
                raise StepFailedError(f"no copy was premigrated on {host.name}")
            premigrated, replica = left.premigrated, database.tables
            keys = {name: _changed(premigrated, replica, name) for name in replica}
            batch = {
                name: {key: replica[name][key] for key in keys[name] if key in replica[name]}
                for name in replica
            }
            self._migrate(batch)
            for name, rows in batch.items():
                there = premigrated.tables.setdefault(name, {})
                for key in keys.get(name, ()):
                    there.pop(key, None)
                there.update(rows)
            whole = self._copy(host)
            names = sorted({*whole, *premigrated.tables})
            differing = tuple(n for n in names if whole.get(n) != premigrated.tables.get(n))
        return PremigrationProof(
            differing=tuple(f"{name}: contents" for name in differing),
            rows={name: len(changed) for name, changed in keys.items()},
            seconds=1.5,
        )

    def _migrate(self, tables: Tables) -> None:
        problem = self.migrator.migrate(tables)
        if problem is not None or not self.migrator.files:
            raise StepFailedError(
                "onedb upgrade ended with status 255", details=[problem or "no migrator"]
            )

    def _on(self, name: str) -> Left:
        left = self._of(name)
        if left is None:
            left = self._left[name] = Left(self.cluster.machines[name])
        return left

    def _copy(self, host: SshTarget) -> Tables:
        left = self._of(host.name)
        if left is None or left.copy is None:
            raise StepFailedError(f"{host.name} has no copy")
        return left.copy


def _fsck_run(status: int, findings: tuple[str, ...]) -> OnedbRun:
    lines = ("  > Running fsck", *findings, f"Total errors found: {len(findings)}")
    return OnedbRun(status, 1.0, 1, lines)


def _changed(premigrated: PremigratedCopy, replica: Tables, name: str) -> set[str]:
    """Keys that must be brought over: held back, changed since, and every fifth besides."""
    before, now = premigrated.noted.get(name, {}), replica[name]
    differ = {key for key in {*before, *now} if before.get(key) != now.get(key)}
    return differ | premigrated.held_back.get(name, set()) | set(sorted(now)[::5])


def _size(rows: dict[str, str]) -> int:
    return sum(len(key) + len(value) for key, value in rows.items())


def _ordered(schema: Schema) -> tuple[int, ...]:
    return tuple(map(int, schema.local.split(".")))
