"""Copies premigrated and a held ``oned`` in a simulated cluster.

Implements all ports of a cut-over. The
migrator changes every row of some tables; what was not brought over, or was brought over
unmigrated, stays visible in the rows.
"""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from copy import deepcopy
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from tests.fakes.simulated.machines import (
    ZONE,
    ZONE_POOL,
    Checksums,
    FakeDatabase,
    FakeMachine,
    SeedState,
    find_machine,
    list_alone,
    row_of,
    ship,
)
from tests.fakes.simulated.raft import SETTINGS, Oned

from onebaton.core.errors import (
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.cutover import Batch, CutoverRecord, OnedbRun, WritesSinceCut
from onebaton.core.model.facts import LogPosition, PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import RaftStatus, Server, Vip

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

#: Tables that the migrator changes each row of.
CHANGED = frozenset({"template_pool", "document_pool"})
#: Tables that only the probe writes to; their rows are not counted.
PROBED = frozenset({"document_pool", "document_content"})
#: What the migrator leaves in each changed row.
MARK = "7:"
#: So long after its release a server that does not lead is started anew.
LEAD_S = 10.0


@dataclass
class StandByFaults:
    """What goes wrong, by machine.

    :ivar migrator: machines whose ``onedb upgrade`` fails.
    :ivar starts: machines whose ``oned`` ends instead of starting held.
    :ivar rows: machines on which a batch loses a row.
    :ivar batch_s: how long a batch takes.
    :ivar agents: hypervisors whose monitoring agent cannot be restarted.
    """

    migrator: set[str] = field(default_factory=set)
    starts: set[str] = field(default_factory=set)
    rows: set[str] = field(default_factory=set)
    batch_s: float = 0.8
    agents: tuple[str, ...] = ()


class FakeStandBy:
    """Each change takes its time and may be the tool's last."""

    def __init__(self, cluster: "SimulatedCluster") -> None:
        self._cluster = cluster
        self.faults = StandByFaults()
        self.has_change_log = False
        self._named: dict[str, set[tuple[str, str]]] = {}
        self._lead_by: dict[str, float] = {}
        self._safeguarded: dict[str, FakeMachine | None] = {}

    def begin(self, *hosts: SshTarget, timeout_s: float) -> OnedbRun:  # noqa: ARG002 - part of the interface
        for host in hosts:
            self._begin(host)
        return OnedbRun(0, 4.0, 50_000_000, ())

    @contextmanager
    def keeping_in_sync(
        self, source: SshTarget, hosts: Sequence[SshTarget], *, timeout_s: float
    ) -> Iterator[None]:
        """The simulation has no threads: the last round is at the block's end."""
        yield
        for host in hosts:
            with suppress(OnebatonError):
                self.follow(source, host, timeout_s=timeout_s)

    def _begin(self, host: SshTarget) -> None:
        with self._cluster.change(f"set aside {host.name}"):
            machine = self._asked(host)
            if machine.active:
                raise RefusedError(f"oned runs on {host.name}")
            if machine.stage is PremigrationStage.RELEASED:
                raise RefusedError(f"{host.name} was released and may have accepted writes")
            is_aside = machine.seed is SeedState.SET_ASIDE and machine.stage is not None
            if not is_aside:
                if machine.seed is None or machine.database is None:
                    raise RefusedError(f"{host.name} holds no complete seed to set aside")
                machine.replica, machine.database = machine.database, None
                machine.seed = SeedState.SET_ASIDE
            self._named.pop(host.name, None)
            machine.stage = PremigrationStage.REPLICATED
        with self._cluster.change(f"migrate copy {host.name}", before_s=4.0):
            machine = self._asked(host)
            replica = self._replica(machine, host)
            machine.database = self._migrated(replica, host)
            machine.stage = PremigrationStage.MIGRATED

    def follow(
        self,
        source: SshTarget,
        host: SshTarget,
        *,
        up_to: int | None = None,
        timeout_s: float,  # noqa: ARG002 - part of the interface
    ) -> Batch:
        with self._cluster.change(f"follow {host.name}", before_s=self.faults.batch_s):
            ours, machine = self._asked(source).database, self._asked(host)
            replica, premigrated = self._replica(machine, host), machine.database
            if ours is None or premigrated is None:
                raise StepFailedError(f"no copy to follow {source.name} with on {host.name}")
            records = ship(ours, replica, host.name, up_to=up_to)
        with self._cluster.change(f"bring over {host.name}"):
            # This includes the rows that an interrupted batch has shipped.
            named = {
                replica.log[index][1][:2]
                for index in range(premigrated.applied + 1, replica.applied + 1)
            }
            if ours.is_logless:
                named = _find_unmigrated(replica, premigrated)
            if named:
                self._fail_migrator(host)
                self._named[host.name] = named
            self._put_in_place(machine, replica, premigrated, named)
            if host.name in self.faults.rows and named:
                table, key = min(named)
                replica.tables[table][key] = "another"
        rows: dict[str, int] = {}
        for table, _ in named:
            rows[table] = rows.get(table, 0) + 1
        migrator_s = 0.6 if rows else 0.0
        return Batch(records, rows, replica.position, migrator_s)

    @contextmanager
    def prime(self, source: SshTarget, host: SshTarget, *, timeout_s: float) -> Iterator[None]:  # noqa: ARG002 - part of the interface
        with self._cluster.change(f"prime {host.name}", before_s=0.2):
            ours = self._own(self._asked(source), source)
            ship(ours, self._replica(self._asked(host), host), host.name, up_to=None)
        yield

    @staticmethod
    def _put_in_place(
        machine: FakeMachine,
        replica: FakeDatabase,
        premigrated: FakeDatabase,
        named: set[tuple[str, str]],
    ) -> None:
        own = {ZONE_POOL} if machine.stage is not PremigrationStage.REPLICATED else set()
        for table, key in named:
            if table not in own:
                value = replica.tables.get(table, {}).get(key)
                premigrated.put(table, key, value and migrated(table, value))
        for index in range(premigrated.applied + 1, replica.applied + 1):
            premigrated.log[index] = replica.log[index]
        premigrated.applied = replica.applied

    def differing_rows(self, source: SshTarget, host: SshTarget) -> tuple[str, ...]:
        ours = self._own(self._asked(source), source)
        theirs = self._replica(self._asked(host), host)
        return tuple(
            sorted(
                {
                    table
                    for table, key in self._named.get(host.name, set())
                    if ours.tables[table].get(key) != theirs.tables[table].get(key)
                }
            )
        )

    def replica_checksums(self, host: SshTarget) -> tuple[LogPosition, Checksums]:
        replica = self._replica(self._asked(host), host)
        return replica.position, replica.checksums()

    def hold(
        self,
        host: SshTarget,
        *,
        server: Server,
        election_timeout_ms: int,
        outside: Sequence[str],
        timeout_s: float,
    ) -> bool:
        assert outside
        machine, token = self._asked(host), (server, election_timeout_ms)
        if machine.stage not in (PremigrationStage.MIGRATED, PremigrationStage.HELD):
            raise RefusedError(f"{host.name} holds no copy premigrated")
        if (machine.server_id, machine.election_timeout_ms) != (server.id, election_timeout_ms):
            raise StepFailedError(f"oned.conf of {host.name} lacks the stand-by's settings")
        if machine.active and not self._is_held(machine, host, token):
            with self._cluster.change(f"end held {host.name}"):
                self._end(self._asked(host), host)
        with self._cluster.change(f"hold {host.name}", before_s=5.0):
            machine = self._asked(host)
            if self._is_held(machine, host, token):
                machine.stage = PremigrationStage.HELD
                return False
            self._end(machine, host)
            database = self._own(machine, host)
            list_alone(database, server)
            machine.fenced, machine.enabled, machine.masked = True, False, False
            machine.held_as = token
            if host.name in self.faults.starts or database.schema != machine.requires:
                raise StepFailedError(f"oned on {host.name} exited during startup")
            machine.active = True
            self._cluster.started(host)
            machine.held_oned = self._cluster.raft.oneds[host.name]
            self._wait_answering(host, timeout_s)
            machine.stage = PremigrationStage.HELD
        return True

    def _is_held(self, machine: FakeMachine, host: SshTarget, token: tuple[Server, int]) -> bool:
        """Whether the ``oned`` that was held for this token runs, with the present settings."""
        oned = self._cluster.raft.oneds.get(host.name)
        return (
            oned is not None
            and oned is machine.held_oned
            and machine.fenced
            and machine.held_as == token
            and oned.settings == oned.database.tables.get(SETTINGS, {})
        )

    def _wait_answering(self, host: SshTarget, timeout_s: float) -> None:
        clock = self._cluster.clock
        deadline = clock.now() + timeout_s
        while self._find_answering(host) is None:
            if not self._asked(host).active:
                raise StepFailedError(f"oned on {host.name} exited during startup")
            if clock.now() >= deadline:
                self._end(self._asked(host), host)
                raise DeadlineError(f"oned on {host.name} did not answer within {timeout_s:g} s")
            clock.sleep(0.5)

    def _find_answering(self, host: SshTarget) -> Oned | None:
        """The ``oned`` that answers on its own node, where no firewall applies."""
        self._asked(host)
        oned = self._cluster.raft.oneds.get(host.name)
        return oned if oned is not None and oned.opens_at <= self._cluster.raft.now else None

    def _end(self, machine: FakeMachine, host: SshTarget) -> None:
        if machine.stuck:
            raise StepFailedError(f"oned on {host.name} did not come to its end")
        was_active, machine.active, machine.holds_vip = machine.active, False, False
        if was_active:
            self._cluster.ended(host, cut_off=True)

    def held_status(self, host: SshTarget, *, must_answer: bool = False) -> RaftStatus | None:
        oned = self._find_answering(host)
        if oned is None and must_answer:
            raise UnavailableError(f"oned on {host.name} does not answer")
        return None if oned is None else oned.status

    def heartbeat(self, host: SshTarget, term: int) -> None:
        with self._cluster.change(f"heartbeat on {host.name}", before_s=0.1):
            oned = self._find_answering(host)
            if oned is None:
                raise UnavailableError(f"oned on {host.name} does not answer")
            self._cluster.raft.heartbeat(oned, term)

    def pause_election(self, host: SshTarget, **_server: Server) -> None:
        """Not imitated: the lock has always ended too early here, which is the harder case."""
        self._asked(host)

    @contextmanager
    def suspended(self, host: SshTarget, *, outside: Sequence[str]) -> Iterator[None]:
        """A suspended ``oned`` does as little as a fenced one, so the model keeps the fence."""
        assert outside
        self._asked(host)
        yield

    def unfence(self, host: SshTarget, *, server: Server) -> None:
        with self._cluster.change(f"loosen {host.name}"):
            machine = self._running(host)
            if machine.fenced and self._cluster.raft.oneds[host.name] is not machine.held_oned:
                raise StepFailedError(f"oned on {host.name} was restarted while it was held")
            machine.fenced = machine.masked = False
            machine.known_servers, machine.next_servers = frozenset({server.known_as}), None

    def promote(self, host: SshTarget, *, server: Server) -> None:
        if self._asked(host).fenced:
            self.unfence(host, server=server)
        with self._cluster.change(f"release {host.name}", before_s=0.1):
            machine = self._running(host)
            machine.enabled = True
            _release(machine, host)
            machine.stage = PremigrationStage.RELEASED
            _list(self._own(machine, host), server)
            self._lead_by[host.name] = self._cluster.clock.now() + LEAD_S

    def start(self, host: SshTarget) -> None:
        with self._cluster.change(f"start released {host.name}"):
            _release(self._asked(host), host)
            self._cluster.frontends.start_now(host)

    def assign_vips(self, old: SshTarget, vips: Sequence[Vip], **_how: bool) -> None:
        assert vips
        with self._cluster.change(f"assign_vips {old.name}", before_s=0.3):
            machine = self._asked(old)
            machine.starts_with_vip = machine.holds_vip = True

    def keep_hypervisor(self, old: SshTarget, objects: Sequence[str]) -> None:
        with self._cluster.change(f"keep_hypervisor {old.name}", before_s=0.3):
            machine = self._asked(old)
            machine.bound_objects = tuple(sorted({*machine.bound_objects} - {*objects}))

    def track_changes(self, old: SshTarget, *, is_on: bool) -> None:
        self._asked(old)
        if is_on != self.has_change_log:
            with self._cluster.change(f"track_changes {old.name}"):
                self.has_change_log = is_on

    def move_monitoring(self, old: SshTarget) -> tuple[str, ...]:
        with self._cluster.change(f"move_monitoring {old.name}", before_s=6.0):
            assert self._asked(old).holds_vip
        return self.faults.agents

    def open_decision(self, host: SshTarget) -> str:
        self._asked(host).given_up = None
        return f"key of {host.name}"

    def arm_auto_restart(
        self,
        old: SshTarget,
        new: SshTarget,
        *,
        host_keys: str,
        after_s: float,
        is_incoming: bool = False,
    ) -> bool:
        with self._cluster.change(f"safeguard {old.name}", before_s=0.1):
            machine, asked = self._asked(old), self._cluster.machines.get(new.name)
            is_trusted = host_keys == f"key of {new.name}"
            machine.returns = (
                (self._cluster.clock.now() + after_s, new.name, is_incoming) if is_trusted else None
            )
            self._safeguarded[old.name] = asked
        return is_trusted and asked is not None and asked.reachable and asked.ready

    def postponing(self, _hosts: Sequence[SshTarget]) -> AbstractContextManager[None]:
        """Simulated machines always wait for the whole time limit."""
        return nullcontext()

    def cancel_auto_restart(self, old: SshTarget) -> None:
        with self._cluster.change(f"relieve {old.name}"):
            self._asked(old).returns = None

    def decide(self, host: SshTarget, *, release: bool) -> bool:
        with self._cluster.change(f"decide {host.name}"):
            machine = self._asked(host)
            if machine.given_up is None:
                machine.given_up = not release
        return not machine.given_up

    def abort_cut(self, host: SshTarget) -> None:
        with self._cluster.change(f"give up {host.name}"):
            self._asked(host).given_up = True

    def is_abandoned(self, host: SshTarget) -> bool:
        return self._asked(host).given_up is True

    def tick(self, now: float) -> None:
        """What the machines do by themselves when the tool is dead."""
        machines = self._cluster.machines
        for name in sorted(self._safeguarded.keys() & machines.keys()):
            machine = machines[name]
            if machine.returns is None or machine.returns[0] > now:
                continue
            if not machine.ready or not machine.reachable:
                continue
            new = machines.get(machine.returns[1])
            # A machine that was created again has another host key.
            if new is None or new is not self._safeguarded[name]:
                continue
            if not new.ready or not new.reachable:
                continue  # it asks again
            new.given_up = new.given_up is not False
            is_incoming, machine.returns = machine.returns[2], None
            if new.given_up != is_incoming:
                self._cluster.frontends.start_now(SshTarget(name, ""))
            elif is_incoming:
                self._cluster.keeper.end(name)
        for name in [name for name, at in self._lead_by.items() if at <= now]:
            del self._lead_by[name]
            if name in self._cluster.raft.oneds and not machines[name].holds_vip:
                self._cluster.kill(name)
                self._cluster.bring_back(name)

    def list_alone(self, host: SshTarget, *, server: Server) -> None:
        with self._cluster.change(f"list alone {host.name}"):
            _list(self._own(self._asked(host), host), server)

    def upgrade(
        self,
        host: SshTarget,
        *,
        source: SshTarget | None = None,
        timeout_s: float,  # noqa: ARG002 - part of the interface
    ) -> OnedbRun:
        with self._cluster.change(f"upgrade {host.name}", before_s=2.0):
            machine = self._asked(host)
            if machine.active:
                raise RefusedError(f"oned runs on {host.name}")
            if machine.seed is SeedState.HALF_MIGRATED:
                raise RefusedError(f"a migration on {host.name} did not complete")
            database = self._own(machine, host)
            if database.schema != machine.requires:
                seed, machine.seed = machine.seed, SeedState.HALF_MIGRATED
                machine.database = self._migrated(database, host)
                machine.seed = seed
        if source is not None:
            before, after = (_count_rows(self._own(self._asked(h), h)) for h in (source, host))
            if lost := [table for table in before if after.get(table, 0) < before[table]]:
                raise StepFailedError(f"the migration loses rows of {', '.join(lost)}")
        return OnedbRun(0, 2.0, 50_000_000, ())

    def written_since(self, host: SshTarget, index: int) -> WritesSinceCut:
        database = self._own(self._asked(host), host)
        objects: dict[str, int] = {}
        for at, (_, (table, _key, _value)) in database.log.items():
            if at > index:
                objects[table] = objects.get(table, 0) + 1
        total = sum(objects.values())
        moment = self._cluster.clock.now() if total else None
        return WritesSinceCut(total, moment, moment, objects, purged=min(database.log) > index + 1)

    def mark_complete(self, host: SshTarget) -> None:
        with self._cluster.change(f"mark complete {host.name}"):
            self._asked(host).stage = None

    def settle(self, host: SshTarget) -> None:
        with self._cluster.change(f"settle {host.name}"):
            machine = self._asked(host)
            if machine.fenced:
                raise RefusedError(f"oned is held on {host.name}")
            machine.replica, machine.stage = None, None

    def discard(self, host: SshTarget) -> None:
        with self._cluster.change(f"discard {host.name}"):
            machine = self._asked(host)
            machine.masked, machine.enabled = True, False
            self._end(machine, host)
            machine.given_up, machine.fenced, machine.parked_at = True, False, None
            machine.replica, machine.stage, machine.database = None, None, None

    def _asked(self, host: SshTarget) -> FakeMachine:
        return find_machine(self._cluster.machines, host)

    def _running(self, host: SshTarget) -> FakeMachine:
        machine = self._asked(host)
        if not machine.active:
            raise StepFailedError(f"oned is not running on {host.name}")
        return machine

    def _migrated(self, database: FakeDatabase, host: SshTarget) -> FakeDatabase:
        self._fail_migrator(host)
        copy = deepcopy(database)
        copy.schema = self._asked(host).requires
        copy.tables = {
            table: {key: migrated(table, value) for key, value in rows.items()}
            for table, rows in database.tables.items()
        }
        return copy

    def _fail_migrator(self, host: SshTarget) -> None:
        if host.name in self.faults.migrator:
            raise StepFailedError(f"onedb upgrade on {host.name} ended with status 255")

    @staticmethod
    def _replica(machine: FakeMachine, host: SshTarget) -> FakeDatabase:
        if machine.replica is None:
            raise StepFailedError(f"{host.name} has no replica")
        return machine.replica

    @staticmethod
    def _own(machine: FakeMachine, host: SshTarget) -> FakeDatabase:
        if machine.database is None:
            raise StepFailedError(f"{host.name} has no database")
        return machine.database


class FakePriors:
    """The record in memory; it outlives the tool."""

    def __init__(self) -> None:
        self.record: CutoverRecord | None = None

    def load(self) -> CutoverRecord | None:
        return self.record

    def save(self, last_cutover: CutoverRecord) -> None:
        self.record = last_cutover

    def forget(self) -> None:
        self.record = None


def migrated(table: str, value: str) -> str:
    """A row after the migrator."""
    return f"{MARK}{value}" if table in CHANGED and value else value


def _find_unmigrated(replica: FakeDatabase, premigrated: FakeDatabase) -> set[tuple[str, str]]:
    """The rows that have changed since the last batch."""
    return {
        (table, key)
        for table, rows in replica.tables.items()
        for key, value in rows.items()
        if table != ZONE_POOL
        and premigrated.tables.get(table, {}).get(key) != migrated(table, value)
    }


def _count_rows(database: FakeDatabase) -> dict[str, int]:
    """Rows that a migrator has to keep, by table; a deleted row is empty."""
    tables = database.tables.items()
    return {name: sum(map(bool, rows.values())) for name, rows in tables if name not in PROBED}


def _release(machine: FakeMachine, host: SshTarget) -> None:
    """The new server may lead, unless the old ones were told to start again."""
    if machine.given_up:
        raise RefusedError(f"the cut-over to {host.name} was aborted")
    machine.given_up = False


def _list(database: FakeDatabase, server: Server) -> None:
    database.tables[ZONE_POOL] = {ZONE: row_of([server])}
