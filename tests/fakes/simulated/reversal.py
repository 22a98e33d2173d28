"""The ports ``Reversal`` and ``Dumps`` in a simulated cluster.

A row of ``vm_pool`` whose value is :data:`UNSUPPORTED` is one that the old release cannot run.
"""

from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from tests.fakes.danger import insist
from tests.fakes.simulated.machines import ZONE_POOL, FakeDatabase, FakeMachine, find_machine, ship
from tests.fakes.simulated.standby import MARK, PROBED

from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.upgrade.rollback.exemptions import exempt, name_item, offer
from onebaton.upgrade.rollback.model import Difference, Sides
from onebaton.upgrade.rollback.refusals import refuse_obstacles

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

UNSUPPORTED = "with a vTPM"


def _list_changes(old: FakeDatabase, new: FakeDatabase) -> list[tuple[str, str, str]]:
    rows = ((t, k, v.removeprefix(MARK)) for t, rows in new.tables.items() for k, v in rows.items())
    return [(t, k, v) for t, k, v in rows if t != ZONE_POOL and old.tables.get(t, {}).get(k) != v]


def _find_obstacles(new: FakeDatabase) -> list[Finding]:
    vms = (key for key, value in new.tables.get("vm_pool", {}).items() if value == UNSUPPORTED)
    found = {key: Finding("vtpm", f"VM {key} has a vTPM", "it is new", "End it.") for key in vms}
    return [offer(one, name_item("vm_pool", key)) for key, one in found.items()]


def _drop_unapplied(database: FakeDatabase) -> None:
    database.log = {index: one for index, one in database.log.items() if index <= database.applied}


def _write(database: FakeDatabase, table: str, key: str, value: str) -> None:
    if database.is_logless:
        database.tables.setdefault(table, {})[key] = value
    else:
        database.append(database.position.term, (table, key, value))


class FakeReversal:
    """Each change may be the tool's last.

    :ivar general: obstacles besides those in rows.
    :ivar disproved: obstacles that only the proofs find.
    :ivar wrong: what fsck finds in the databases of both generations.
    :ivar failing: changes that fail, such as ``activate z-a2``.
    :ivar dumps: by machine and path.
    """

    def __init__(self, cluster: "SimulatedCluster") -> None:
        self.cluster = cluster
        self.general: list[Finding] = []
        self.disproved: list[Finding] = []
        self.wrong: list[str] = []
        self.failing: set[str] = set()
        self.without_nftables: set[str] = set()
        self.originals: dict[str, tuple[str, FakeDatabase]] = {}
        self.dumps: dict[str, dict[str, FakeDatabase]] = {}

    def machine(self, host: SshTarget) -> FakeMachine:
        return find_machine(self.cluster.machines, host)

    def find_unsupported(self, server: SshTarget, _chain, _missing, _settings) -> list[Finding]:
        vms = self.machine(server).database.tables.get("vm_pool", {})
        return [
            Finding(
                "vtpm", f"VM {key} has a vTPM", "it is new", "End it.", loss=f"row:vm_pool:{key}"
            )
            for key, value in vms.items()
            if value == UNSUPPORTED
        ]

    def stopped(self, host: SshTarget) -> FakeMachine:
        insist(
            not self.machine(host).active, f"the database of {host.name} is changed under its oned"
        )
        return self.machine(host)

    @contextmanager
    def change(self, what: str, seconds: float = 0.1) -> Iterator[None]:
        with self.cluster.change(what, after_s=seconds):
            if what in self.failing:
                raise StepFailedError(f"{what} fails")
            yield

    def find_obstacles(self, sides: Sides, **_: bool) -> Sequence[Finding]:
        return [*self.general, *_find_obstacles(self.machine(sides.new[0]).database)]

    @contextmanager
    def convert(self, sides: Sides, named: Collection[str] = ()) -> Iterator["FakeConversion"]:
        for host in sides.old:
            cutover, _ = self.originals.pop(host.name, ("", None))
            insist(cutover != sides.record.id, f"the original database of {host.name} is dropped")
        yield FakeConversion(self, sides, deepcopy(self.machine(sides.old[0]).database), named)

    def can_hold(self, old: SshTarget) -> bool:
        return old.name not in self.without_nftables

    def put_back(self, old: SshTarget, record: CutoverRecord) -> None:
        with self.change(f"put back {old.name}"):
            machine = self.stopped(old)
            if self.originals.get(old.name, ("",))[0] == record.id:
                machine.database = self.originals.pop(old.name)[1]

    @contextmanager
    def compare(self, sides: Sides) -> Iterator["FakeComparison"]:
        yield FakeComparison(self, sides)

    def find_misplaced(self, _old: SshTarget) -> Sequence[str]:
        return ()

    def remove_new_rules(self, _old: SshTarget) -> Sequence[str]:
        return ()

    def keep_dump(self, source: SshTarget, targets: Sequence[SshTarget], name: str) -> str:
        with self.change("dump"):
            for host in targets:
                self.dumps.setdefault(host.name, {})[name] = deepcopy(self.machine(source).database)
        return name

    def copy_dumps(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        if source.name in self.dumps:
            self.dumps |= {host.name: {**self.dumps[source.name]} for host in targets}

    def remove_dumps(self, host: SshTarget) -> None:
        self.dumps.pop(host.name, None)


@dataclass
class FakeConversion:
    port: FakeReversal
    sides: Sides
    copy: FakeDatabase
    named: Collection[str]
    exempted: Sequence[Finding] = ()
    activated: list[SshTarget] = field(default_factory=list)

    def prepare(self) -> Sequence[str]:
        _drop_unapplied(self.copy)
        self.follow(self.sides.new[0])
        with self.port.change("prove", 3.0):
            refuse_obstacles(self.port.disproved)
            return ("proved",)

    def list_exempted(self) -> Sequence[Finding]:
        return self.exempted

    def list_inherited_errors(self) -> Sequence[str]:
        return self.port.wrong

    def follow(self, source: SshTarget, **_: float) -> None:
        is_last = self.port.cluster.cutover_note.load().state is CutoverState.ROLLING_BACK
        with self.port.change("convert the last rows" if is_last else "convert", 0.4):
            new = self.port.machine(source)
            self.exempted = exempt(_find_obstacles(new.database), self.named)
            refuse_obstacles(self.exempted)
            for change in _list_changes(self.copy, new.database):
                _write(self.copy, *change)
                for host in self.activated:
                    is_held = self.port.machine(host).waiting is not None
                    machine = self.port.machine(host) if is_held else self.port.stopped(host)
                    _write(machine.database, *change)

    def activate(self) -> None:
        for host in self.sides.old:
            with self.port.change(f"activate {host.name}"):
                machine = self.port.stopped(host)
                self.port.originals[host.name] = self.sides.record.id, machine.database
                machine.database = deepcopy(self.copy)
                self.activated.append(host)

    def copy_secrets(self, source: SshTarget) -> None:
        for host in self.activated:
            self.port.machine(host).secrets = self.port.machine(source).secrets

    def has_new_settings(self) -> bool:
        return False


@dataclass
class FakeComparison:
    port: FakeReversal
    sides: Sides

    def follow(self, source: SshTarget) -> Sequence[Difference]:
        old, new = (self.port.machine(host).database for host in (self.sides.old[0], source))
        changes = (change for change in _list_changes(old, new) if change[0] not in PROBED)
        return [
            Difference(table, f"VM {key}", "changed", value, is_dangerous=True)
            if table == "vm_pool"
            else Difference(table, key, "changed")
            for table, key, value in changes
        ]

    def align(self) -> None:
        databases = {host.name: self.port.stopped(host).database for host in self.sides.old}
        newest = max(databases.values(), key=lambda database: database.applied)
        for name, database in databases.items():
            with self.port.change(f"align {name}"):
                _drop_unapplied(database)
                ship(newest, database, name)

    def protect(self, *, is_complete: bool) -> Sequence[str]:
        for host in self.sides.old:
            with self.port.change(f"protect {host.name}"):
                how = "raised" if is_complete else "skipped"
                _write(self.port.stopped(host).database, "pool_control", "ids", how)
        return ()
