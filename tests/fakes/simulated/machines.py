"""Front-end machines in memory, behind :class:`onebaton.core.ports.FrontEnds`.

A machine has a database with a log and the tables that its applied records made, secrets, a
unit and addresses. ``tests/contract/test_frontends_port.py`` holds these machines and the real
adapter to the same behaviour.
"""
# ruff: noqa: ARG002 - deadlines cost nothing here

import re
import zlib
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import lru_cache
from itertools import takewhile

from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.facts import (
    ConfigChange,
    FrontEndFacts,
    LogPosition,
    PremigratedCopy,
    PremigrationStage,
    Unknown,
    WaitingState,
)
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import EMPTY_LOG_INDEX, Server, Zone
from onebaton.machines.node_files.edits import PASSED_ON_PATTERN

#: The zone's row, with all of its servers.
ZONE_POOL, ZONE = "zone_pool", "0"
#: Endpoints at which nobody answers.
NOWHERE = ("http://127.0.0.1:1/RPC2", "http://127.0.0.1:2/RPC2")
#: A change of one row: table, key, value.
Change = tuple[str, str, str]
Checksums = dict[str, int | None]
SCHEMA = Schema("6.10.0", "6.10.0")


class Shared(tuple):
    """A change in a federated record."""

    number: int

    @classmethod
    def of(cls, change: Change, number: int) -> "Shared":
        shared = cls(change)
        shared.number = number
        return shared


class Repair(tuple):
    """A change by ``recover``. Its value is ``None`` if it deletes the row."""

    statement: bytes
    verb: str
    basis: int


@dataclass
class FakeDatabase:
    """A log and what its applied records made.

    :param log: term and change by index, in order.
    :param applied: index up to which all records are applied.
    :param is_logless: its server runs without Raft, and logs only federated records.
    :param marks: the records before ``applied`` that are marked as unapplied.
    """

    schema: Schema
    log: dict[int, tuple[int, Change]] = field(default_factory=dict)
    applied: int = EMPTY_LOG_INDEX
    tables: dict[str, dict[str, str]] = field(default_factory=dict)
    is_logless: bool = False
    marks: frozenset[int] = frozenset()

    def __deepcopy__(self, _memo: dict[int, object]) -> "FakeDatabase":
        """Records and rows never change, only what holds them."""
        tables = {name: dict(rows) for name, rows in self.tables.items()}
        return FakeDatabase(
            self.schema, dict(self.log), self.applied, tables, self.is_logless, self.marks
        )

    @property
    def position(self) -> LogPosition:
        last, mark = self.last_index, max(self.marks, default=None)
        return LogPosition(last, self.applied, self.log[last][0] if self.log else 0, mark)

    @property
    def last_index(self) -> int:
        return next(reversed(self.log), EMPTY_LOG_INDEX)

    def append(self, term: int, change: Change, *, apply: bool = True) -> int:
        """Log a record at the end, and apply it unless told not to."""
        index = self.last_index + 1
        self.log[index] = (term, change)
        if apply:
            self.apply_to(index)
        return index

    def apply_to(self, index: int) -> None:
        """Apply what is logged, up to an index."""
        while self.applied < index:
            self.applied += 1
            change = self.log[self.applied][1]
            if not isinstance(change, Repair) or self._takes_effect(change):
                self.put(*change)

    def put(self, table: str, key: str, value: str | None) -> None:
        """Write or delete a row. A table exists while it has rows."""
        rows = self.tables.setdefault(table, {})
        rows[key] = value
        if value is None:
            del rows[key]
        if not rows:
            del self.tables[table]

    def _takes_effect(self, repair: Repair) -> bool:
        table, key, _ = repair
        between = (self.log[i][1] for i in range(repair.basis + 1, self.applied) if i in self.log)
        if any(other == table and key in f"{own} {value}" for other, own, value in between):
            return False
        return (key in self.tables.get(table, {})) != (repair.verb == "INSERT")

    def purge(self, below: int) -> None:
        """Drop old applied records, as LOG_RETENTION does."""
        kept = min(below, self.applied)
        for index in [*takewhile(lambda index: index < kept, self.log)]:
            if index not in self.marks:
                del self.log[index]

    def checksums(self) -> Checksums:
        return {
            name: zlib.crc32(repr(sorted(rows.items())).encode())
            for name, rows in self.tables.items()
        }


class SeedState(Enum):
    """What became of a machine's last complete seed."""

    LOADED = auto()
    SET_ASIDE = auto()
    HALF_MIGRATED = auto()


@dataclass
class FakeMachine:
    """One machine; tests change its fields.

    :param reachable: ssh answers.
    :param trusted: it shows the ssh host key that is known of it.
    :param cluster: name of the onebaton cluster that configured it.
    :param ready: the boot is over and MariaDB runs.
    :param secrets: content of ``/var/lib/one/.one``; ``None`` if there is none.
    :param server_id: of its ``oned.conf``.
    :param requires: schema its ``oned`` was built for.
    :param stuck: its ``oned`` does not end, whatever is done.
    :param seed: ``None`` if it was never seeded.
    :param stage: how far a copy is that is premigrated; ``None`` if there is none.
    :param replica: the replica of such a copy.
    :param fenced: nothing but ssh gets in or out.
    :param held_as: the server and the election timeout of a held ``oned``.
    :param held_oned: the ``oned`` that was started for this; a restart makes another one.
    :param given_up: on a new node: the old servers were told to start again; ``None`` while
        nothing is decided.
    :param returns: when it starts again, the machine that it asks before, and whether that one
        has to be released for it.
    :param waiting: how far its ``oned`` is as a waiting server.
    :param closed_ports: a firewall drops what comes to them.
    :param changes: what an operator changed in its configuration files.
    :param is_outdated: they arrived after its ``oned`` had started.
    :param starts_with_vip: each start of its ``oned`` adds the virtual IP.
    :param images: contents by name, of the files in its datastores.
    :param hidden: the same for its hidden copies, by place and name.
    :param written: with ``used`` and ``superseded``, onebaton's records by name and version.
    :param edits: changes by hand on this machine, which ``changes`` has too.
    :param saved: edits of other machines that are stored here, without effect.
    :param passed_on: those that are stored here although the leader had them.
    """

    reachable: bool = True
    trusted: bool = True
    cluster: str | None = None
    ready: bool = True
    package_version: str | None = "6.10.0"
    requires: Schema = SCHEMA
    database: FakeDatabase | None = None
    secrets: str | None = None
    server_id: int | None = None
    election_timeout_ms: int | None = None
    active: bool = False
    enabled: bool = False
    masked: bool = False
    holds_vip: bool = False
    known_servers: frozenset[str] = frozenset()
    next_servers: frozenset[str] | None = None
    disk_free_bytes: int = 10**10
    stuck: bool = False
    seed: SeedState | None = None
    stage: PremigrationStage | None = None
    replica: FakeDatabase | None = None
    fenced: bool = False
    held_as: tuple[Server, int] | None = None
    held_oned: object = None
    parked_at: float | None = None
    given_up: bool | None = None
    returns: tuple[float, str, bool] | None = None
    waiting: WaitingState | None = None
    closed_ports: frozenset[int] = frozenset()
    changes: tuple[ConfigChange, ...] = ()
    is_outdated: bool = False
    starts_with_vip: bool = False
    images: dict[str, str] = field(default_factory=dict)
    hidden: dict[tuple[str, str], str] = field(default_factory=dict)
    written: dict[tuple[str, str], int] = field(default_factory=dict)
    used: dict[tuple[str, str], int] = field(default_factory=dict)
    superseded: dict[tuple[str, str], int] = field(default_factory=dict)
    hides_after_failover: bool = False
    may_have_led: bool = False
    edits: tuple[ConfigChange, ...] = ()
    saved: frozenset[ConfigChange] = frozenset()
    passed_on: frozenset[ConfigChange] = frozenset()
    bound_objects: tuple[str, ...] = ()


def to_ship(
    ours: FakeDatabase, theirs: FakeDatabase, name: str, *, up_to: int | None = None
) -> range:
    """Indexes of the records to ship; refuses where the logs do not fit."""
    last = ours.applied if up_to is None else min(ours.applied, up_to)
    anchor = theirs.applied
    if last < max(anchor, 0):
        return range(0)
    if anchor not in ours.log and anchor != EMPTY_LOG_INDEX:
        raise RefusedError(f"{name} is too far behind to catch up")
    if anchor != EMPTY_LOG_INDEX and ours.log[anchor][0] != theirs.log[anchor][0]:
        raise RefusedError("the logs are of different histories")
    return range(anchor + 1, last + 1)


def ship(ours: FakeDatabase, theirs: FakeDatabase, name: str, *, up_to: int | None = None) -> int:
    """Store and apply records, or the rows that differ if there is no log; how many."""
    if ours.is_logless:
        rows = ((table, *row) for table in ours.tables for row in ours.tables[table].items())
        differing = [(t, k, v) for t, k, v in rows if theirs.tables.get(t, {}).get(k) != v]
        theirs.tables, theirs.log, theirs.applied = (
            deepcopy(ours).tables,
            {**ours.log},
            ours.applied,
        )
        return len(differing)
    indexes = to_ship(ours, theirs, name, up_to=up_to)
    for index in indexes:
        theirs.log[index] = ours.log[index]
        theirs.apply_to(index)
    if indexes:
        last, term = indexes[-1], theirs.log[indexes[-1]][0]
        theirs.log = {i: r for i, r in theirs.log.items() if i <= last or r[0] >= term}
    return len(indexes)


def row_of(servers: Iterable[Server]) -> str:
    """The zone's row, as a database has it."""
    return ";".join(f"{s.id} {s.name} {s.endpoint} {s.grpc}" for s in servers)


def servers_in(database: FakeDatabase) -> dict[int, Server]:
    """The zone's servers, as a database has them."""
    return {server.id: server for server in _read_row(_row_in(database))}


def can_win(database: FakeDatabase) -> bool:
    """Outside of the zone a server's list names others that never answer."""
    return not any(nowhere in _row_in(database) for nowhere in NOWHERE)


def _row_in(database: FakeDatabase) -> str:
    return database.tables.get(ZONE_POOL, {}).get(ZONE, "")


@lru_cache
def _read_row(row: str) -> tuple[Server, ...]:
    """The servers of a row, which hardly ever changes and is read all the time."""
    parts = (one.split(" ") for one in row.split(";") if one)
    return tuple(Server(int(number), *rest) for number, *rest in parts)


def list_alone(database: FakeDatabase, server: Server) -> None:
    """A list with which a server can never win, nor ask anybody."""
    others = (Server(server.id + 1000 + i, f"nobody-{i}", at) for i, at in enumerate(NOWHERE))
    database.tables[ZONE_POOL] = {ZONE: row_of([server, *others])}


def _learn_servers(machine: FakeMachine) -> None:
    if machine.next_servers is not None:
        machine.known_servers, machine.next_servers = machine.next_servers, None


def find_machine(machines: dict[str, FakeMachine], host: SshTarget) -> FakeMachine:
    """The machine that ssh reaches, or the error of ssh."""
    machine = machines.get(host.name)
    if machine is None or not machine.reachable or not machine.ready:
        raise UnavailableError(f"{host.name} does not answer over ssh")
    if not machine.trusted:
        raise RefusedError(f"{host.name} presents a changed ssh host key")
    return machine


def raise_freeze_errors(errors: Sequence[OnebatonError]) -> None:
    """Raise one error for all servers that did not stop, if there are any."""
    if errors:
        is_known = all(isinstance(error, StepFailedError) for error in errors)
        kind = StepFailedError if is_known else UnavailableError
        raise kind("; ".join(error.message for error in errors))


def _ahead(machine: FakeMachine) -> PremigratedCopy | None:
    if machine.stage is None:
        return None
    return PremigratedCopy(
        machine.stage, machine.replica.position if machine.replica is not None else None
    )


class FakeFrontEnds:
    """Machines by the names of their hosts.

    :param started: told when a machine's ``oned`` has started.
    :param ended: told when it has ended, with whether it was cut off.
    :param before: called with method and machine before each call; what it raises is the answer.
    :ivar calls: every call made: method, machine.
    :ivar zone_name: noted on every machine that is configured.
    """

    def __init__(
        self,
        machines: dict[str, FakeMachine],
        *,
        started: Callable[[SshTarget], None] | None = None,
        ended: Callable[[SshTarget, bool], None] | None = None,
        before: Callable[[str, str], None] | None = None,
    ) -> None:
        self.machines = machines
        self.calls: list[tuple[str, str]] = []
        self.zone_name = "z"
        self.before = before
        self._started = started
        self._ended = ended
        # One object plays all parts of the port.
        self.service = self.raft = self.database = self.secrets = self.configuration = self

    def facts(self, host: SshTarget) -> FrontEndFacts:
        machine = self._asked("facts", host)
        database = machine.database
        outside = database is not None and not can_win(database)
        # Tables appear with oned's first start: an empty database is none.
        known = database if database is not None and database.log else None
        return FrontEndFacts(
            oned_active=machine.active,
            oned_masked=machine.masked,
            oned_enabled=machine.enabled,
            holds_vip=machine.holds_vip,
            server_id=machine.server_id,
            package_version=machine.package_version,
            database=known.position if known else None,
            schema=known.schema if known else None,
            secret_digest=None if machine.secrets is None else f"digest of {machine.secrets}",
            known_servers=(machine.next_servers or frozenset())
            if outside
            else machine.known_servers,
            disk_free_bytes=machine.disk_free_bytes,
            election_timeout_ms=machine.election_timeout_ms,
            local_datastores=bool(machine.images),
            bound_objects=machine.bound_objects,
            premigrated=_ahead(machine),
            parked_at=machine.parked_at,
            cluster=machine.cluster,
            has_no_voting_peers=outside,
            is_reconfigured=bool(machine.next_servers),
            is_outdated=machine.active and machine.is_outdated,
            waiting=machine.waiting,
        )

    def facts_of(self, hosts: Sequence[SshTarget]) -> dict[str, FrontEndFacts | Unknown]:
        seen: dict[str, FrontEndFacts | Unknown] = {}
        for host in hosts:
            try:
                seen[host.name] = self.facts(host)
            except OnebatonError as error:
                seen[host.name] = Unknown(error.message)
        return seen

    def wait_ready(self, host: SshTarget, *, timeout_s: float) -> None:
        self._asked("wait_ready", host)

    def secret_digest(self, host: SshTarget) -> str | None:
        return self.facts(host).secret_digest

    def apply_inventory(self, sources: Sequence[SshTarget], targets: Sequence[SshTarget]) -> None:
        for host in (*sources, *targets):
            self._asked("apply_inventory", host)

    def copy_secrets(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        secrets = self._asked("copy_secrets", source).secrets
        if secrets is None:
            raise StepFailedError(f"{source.name} has no one_auth")
        for target in targets:
            self._asked("copy_secrets", target).secrets = secrets

    def check_syntax(self, host: SshTarget) -> None:
        self._asked("check_syntax", host)

    def changed_configuration(self, host: SshTarget, image: bytes) -> tuple[ConfigChange, ...]:
        return self._asked("changed_configuration", host).changes

    def inherit_configuration(
        self, source: SshTarget, targets: Sequence[SshTarget], *, accepted: Collection[str]
    ) -> None:
        changes = self._asked("inherit_configuration", source).changes
        lost = [one for one in changes if one.blocks(accepted)]
        if lost:
            raise RefusedError(f"changed configuration files do not fit: {lost}")
        fitting = tuple(one for one in changes if not one.conflict)
        for target in targets:
            machine = self._asked("inherit_configuration", target)
            merged = tuple(dict.fromkeys((*fitting, *machine.edits)))
            machine.is_outdated |= machine.active and {*machine.changes} != {*merged}
            machine.changes = merged

    def save_edits(self, nodes, keepers, *, accepted, **_):
        reached = [m for host in keepers if (m := self.machines.get(host.name)) and m.reachable]
        messages = []
        for node in nodes:
            machine = self._asked("save_edits", node)
            unique = {*machine.edits} - {*(reached[0].changes if reached else ())}
            passed_on = machine.passed_on and PASSED_ON_PATTERN not in accepted
            if (unique or machine.saved or passed_on) and not reached:
                raise RefusedError(f"no other server can store the edits of {node.name}")
            for keeper in reached:
                keeper.saved |= unique | machine.saved
                keeper.passed_on |= {*machine.edits} - unique | machine.passed_on
            messages += [f"{node.name} had the edit {edit}" for edit in unique]
        return messages

    def seed(self, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float) -> None:
        database = self._check_seed(source, targets)
        for target in targets:
            machine = self.machines[target.name]
            machine.database, machine.seed = deepcopy(database), SeedState.LOADED
            machine.database.marks = frozenset()
            machine.database.is_logless = machine.enabled = False

    def _check_seed(self, source: SshTarget, targets: Sequence[SshTarget]) -> FakeDatabase:
        """The source's database, if a seed of all targets can begin."""
        database = self._database(self._asked("seed", source), source)
        for target in targets:
            self._refuse_running(self._asked("seed", target), target)
        return database

    def log_position(self, host: SshTarget) -> LogPosition:
        return self._database(self._asked("log_position", host), host).position

    def ship_log(
        self,
        source: SshTarget,
        target: SshTarget,
        *,
        up_to: int | None = None,
        keep_list: bool = False,
    ) -> int:
        ours = self._database(self._asked("ship_log", source), source)
        machine = self._asked("ship_log", target)
        if machine.waiting not in (WaitingState.STARTING, WaitingState.READY):
            self._refuse_running(machine, target)
        theirs = self._database(machine, target)
        own_list = dict(theirs.tables.get(ZONE_POOL, {}))
        shipped = ship(ours, theirs, target.name, up_to=up_to)
        if keep_list:
            theirs.tables[ZONE_POOL] = own_list
        return shipped

    def stored_zone(self, host: SshTarget) -> Zone:
        servers = servers_in(self._database(self._asked("stored_zone", host), host))
        return Zone(0, "OpenNebula", enabled=True, servers=tuple(sorted(servers.values())))

    def table_checksums(self, host: SshTarget) -> tuple[LogPosition, Checksums]:
        database = self._database(self._asked("table_checksums", host), host)
        return database.position, database.checksums()

    def checksums_at_equal_index(
        self, one: SshTarget, other: SshTarget
    ) -> tuple[tuple[LogPosition, Checksums], tuple[LogPosition, Checksums]]:
        ours, theirs = self.table_checksums(one), self.table_checksums(other)
        if ours[0].last_applied != theirs[0].last_applied:
            return (ours[0], {}), (theirs[0], {})
        return ours, theirs

    def configure(
        self,
        host: SshTarget,
        *,
        server_id: int,
        election_timeout_ms: int,
        servers: Sequence[Server] = (),
    ) -> None:
        machine = self._asked("configure", host)
        if machine.package_version is None:
            raise StepFailedError(f"{host.name} has no oned.conf")
        machine.server_id, machine.cluster = server_id, self.zone_name
        machine.election_timeout_ms = election_timeout_ms
        machine.next_servers = frozenset(server.known_as for server in servers)

    def create_database(self, host: SshTarget) -> None:
        machine = self._asked("create_database", host)
        if machine.database is not None and machine.database.log:
            raise RefusedError(f"{host.name} has a database with tables already")
        machine.database = FakeDatabase(machine.requires)

    def set_password(self, host: SshTarget, user: str, password: Secret) -> None:
        if "\n" in password.reveal() or not password.reveal():
            raise RefusedError("the password of oneadmin is empty or has several lines")
        self._asked("set_password", host).secrets = f"{user}:{password.reveal()}"

    def unreached(
        self, source: SshTarget, target: SshTarget, ports: Sequence[int]
    ) -> tuple[int, ...]:
        machine = self._asked("unreached", source)
        if machine.fenced:
            return tuple(port for port in ports if port != 2633)  # its fence refuses this one
        if machine.waiting is not None:
            return ()  # its own firewall refuses the connections
        if not self.reaches(source, target) or self.machines[target.name].fenced:
            return tuple(ports)
        return tuple(port for port in ports if port in self.machines[target.name].closed_ports)

    def reaches(self, source: SshTarget, target: SshTarget) -> bool:
        """The target's machine is there and answers, with a refusal at least."""
        return target.name in self.machines

    def start(self, host: SshTarget, *, timeout_s: float) -> None:
        machine = self._asked("start", host)
        if machine.package_version is None:
            raise StepFailedError(f"opennebula.service is not installed on {host.name}")
        machine.masked, machine.enabled = False, True
        if not machine.active:
            _learn_servers(machine)
            self._launch(machine, host)

    def _launch(self, machine: FakeMachine, host: SshTarget) -> None:
        if machine.database is None or machine.database.schema != machine.requires:
            raise StepFailedError(f"oned on {host.name} exited during startup")
        if not machine.database.log:
            machine.database.append(0, ("system", "bootstrap", host.name))
        machine.active, machine.is_outdated = True, False
        if self._started is not None:
            self._started(host)

    def start_waiting(
        self, host: SshTarget, server: Server, *, term: int, future: Sequence[Server] = ()
    ) -> None:
        machine = self._asked("start_waiting", host)
        self._end(machine, host, cut_off=True)
        database = self._database(machine, host)
        if future:
            database.tables[ZONE_POOL] = {ZONE: row_of(future)}
            machine.known_servers = frozenset()
        else:
            _learn_servers(machine)
        machine.masked = machine.enabled = False
        try:
            self._launch(machine, host)
        except StepFailedError:
            machine.masked = True  # wait_admissible reports it
            return
        machine.waiting = WaitingState.STARTING
        if future:
            list_alone(database, server)

    def start_held(self, host: SshTarget, **_: object) -> None:
        self._asked("start_held", host)
        FakeFrontEnds.start_waiting(self, host, Server(-1, host.name, ""), term=1)

    def start_held_solo(self, host: SshTarget) -> None:
        """It is suspended, so there is no oned that could answer."""
        machine = self._asked("start_held_solo", host)
        machine.masked = machine.enabled = False
        machine.waiting = WaitingState.READY

    def prepare_services(self, host: SshTarget) -> None:
        """No service is simulated."""

    def wait_admissible(
        self, host: SshTarget, *, timeout_s: float, meanwhile: Callable[[], object] = lambda: None
    ) -> None:
        machine = self._asked("wait_admissible", host)
        if machine.waiting is None and not machine.active:
            FakeFrontEnds.cut_off_leader(self, host, drain_s=0.0)
            raise StepFailedError(f"oned on {host.name} exited during startup")
        if machine.waiting is WaitingState.STARTING:
            machine.waiting = WaitingState.READY

    def admit(self, host: SshTarget, *, term: int) -> None:
        machine = self._asked("admit", host)
        if machine.waiting not in (WaitingState.READY, WaitingState.ADMITTED):
            raise StepFailedError(f"oned on {host.name} is not ready to be admitted to the zone")
        machine.waiting = WaitingState.ADMITTED
        if machine.next_servers is not None and not can_win(self._database(machine, host)):
            stamped = (re.sub(r"#\d+", f"#{term}", one) for one in machine.next_servers)
            machine.next_servers = frozenset(stamped)

    def restart_alone(self, host: SshTarget, server: Server) -> None:
        machine = self._asked("restart_alone", host)
        self._end(machine, host, cut_off=True)
        database, row = self._database(machine, host), row_of([server])
        database.tables[ZONE_POOL] = {ZONE: row}
        database.append(database.position.term, (ZONE_POOL, ZONE, row), apply=False)
        machine.next_servers = frozenset({server.known_as})
        self.start_now(host)

    def start_now(self, host: SshTarget) -> None:
        """A start that nobody waits for: an ``oned`` that ends at once is no error."""
        with suppress(StepFailedError):
            FakeFrontEnds.start(self, host, timeout_s=0)

    def note_known(self, host: SshTarget, servers: Sequence[Server]) -> None:
        machine = self._asked("note_known", host)
        if host.address in {server.address for server in servers}:
            _learn_servers(machine)
        for server in servers:
            if server.known_as in machine.known_servers:
                listed = replace(server, foreseen_in=None).known_as
                machine.known_servers = machine.known_servers - {server.known_as} | {listed}

    def stop(self, host: SshTarget, *, mask: bool, timeout_s: float) -> None:
        machine = self._asked("stop", host)
        machine.masked = machine.masked or mask
        machine.enabled = machine.enabled and not machine.masked
        self._end(machine, host, cut_off=mask)

    def note_parked(self, host: SshTarget, at: float | None) -> None:
        self._asked("note_parked", host).parked_at = at

    def cut_off_leader(self, host: SshTarget, *, drain_s: float) -> None:
        machine = self._asked("cut_off_leader", host)
        machine.masked, machine.enabled = True, False
        self._end(machine, host, cut_off=True)

    def freeze(self, leader: SshTarget, others: Sequence[SshTarget], *, drain_s: float) -> None:
        errors: list[OnebatonError] = []
        for host in (leader, *others):
            try:
                machine = self._asked("freeze", host)
                machine.masked, machine.enabled = True, False
                self._end(machine, host, cut_off=True)
            except OnebatonError as error:
                errors.append(error)
        raise_freeze_errors(errors)

    def _end(self, machine: FakeMachine, host: SshTarget, *, cut_off: bool) -> None:
        if machine.stuck:
            raise StepFailedError(f"oned on {host.name} did not come to its end")
        was_active, machine.active, machine.holds_vip = machine.active, False, False
        machine.waiting = None
        if was_active and self._ended is not None:
            self._ended(host, cut_off)

    def _asked(self, method: str, host: SshTarget) -> FakeMachine:
        self.calls.append((method, host.name))
        if self.before is not None:
            self.before(method, host.name)
        return find_machine(self.machines, host)

    @staticmethod
    def _database(machine: FakeMachine, host: SshTarget) -> FakeDatabase:
        if machine.database is None or not machine.database.log:
            raise StepFailedError(f"{host.name} has no database")
        return machine.database

    @staticmethod
    def _refuse_running(machine: FakeMachine, host: SshTarget) -> None:
        if machine.active:
            raise RefusedError(f"oned runs on {host.name}")
