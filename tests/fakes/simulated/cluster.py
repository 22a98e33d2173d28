"""A whole cluster in memory: machines, their ``oned``, a platform, and one clock for all.

Behind the ports the real planner, steps, observer and runner work on it. Time passes when
somebody sleeps and while something is done; clients write all the time. It objects when a zone
is put into danger, and it can let the tool die at any change that it makes.
"""

import itertools
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field

from tests.fakes.clock import VirtualClock
from tests.fakes.danger import DiedError, insist
from tests.fakes.desired import NORMAL_MS
from tests.fakes.platform import FakePlatform
from tests.fakes.simulated.api import SimulatedApi
from tests.fakes.simulated.databases import SimulatedDatabases
from tests.fakes.simulated.disks import FakeDisks
from tests.fakes.simulated.drivers import SimulatedDrivers
from tests.fakes.simulated.federation import OtherZone
from tests.fakes.simulated.frontends import TRAFFIC, SimulatedFrontEnds
from tests.fakes.simulated.keeper import Keeper
from tests.fakes.simulated.machines import (
    SCHEMA,
    ZONE,
    ZONE_POOL,
    FakeDatabase,
    FakeMachine,
    can_win,
    row_of,
    servers_in,
)
from tests.fakes.simulated.operations import SimulatedOperations
from tests.fakes.simulated.raft import (
    INTERNAL,
    SETTINGS,
    TICK_S,
    WARM_UP_S,
    Oned,
    Raft,
    endpoint,
    refusal,
)
from tests.fakes.simulated.reversal import FakeReversal
from tests.fakes.simulated.standby import FakePriors, FakeStandBy
from tests.fakes.store import MemoryStore

from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.cutover import CutoverPhase
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node, NodeSpec, SshTarget
from onebaton.core.model.zone import SOLO_ID, RaftState, Server, Transient, majority

USER, PASSWORD = "oneadmin", "opennebula"
VIP = "10.0.0.100"
VIP_ENDPOINT = endpoint(VIP)
#: Address and name of a front-end without Raft.
SOLO = "10.0.0.5"
BOOT_S = 2.0
#: A leader that hears no majority hangs altogether after so long (measured note).
HANGS_AFTER_S = 10.0
#: How far behind a server may be and still count as caught up; the gates' default.
NEAR = 50


@dataclass
class Faults:
    """What goes wrong, by machine.

    :ivar never_boots: machines that do not come up.
    :ivar other_secrets: machines whose secrets become others than those they are given.
    :ivar bad_seed: machines whose database is damaged when it is loaded.
    :ivar bad_apply: machines that lose a row when their ``oned`` starts.
    """

    never_boots: set[str] = field(default_factory=set)
    other_secrets: set[str] = field(default_factory=set)
    bad_seed: set[str] = field(default_factory=set)
    bad_apply: set[str] = field(default_factory=set)


class SimulatedCluster:
    """The machines, and everything that goes on among them.

    :ivar enabled: the state that the zone shows.
    :ivar guarded: objections are on; off while a zone is founded, which nobody uses yet.
    :ivar swaps: machines of servers may be made anew in their places.
    :ivar late_allowed: how many servers may be not caught up at a time.
    :ivar start_s: returns how long after its start the next ``oned`` opens its API.
    :ivar traffic: clients write through the virtual IP.
    :ivar write_every: ticks from one of their writes to the next.
    :ivar acknowledged: keys of the clients' records that were acknowledged.
    :ivar operations: what is done with virtual machines and images, and when it ends.
    :ivar cloud: operations that a leader change strands, and their recovery.
    :ivar longest_gap_s: longest time without an acknowledged write.
    :ivar elections: servers that won, in order.
    :ivar at_point: called before and after each change the tool makes, with what it is.
    """

    def __init__(self, images: Sequence[Image], *, log_retention: int = 250_000) -> None:
        self._epoch = 1000.0
        self.clock = VirtualClock(self._epoch, self._pass)
        self.machines: dict[str, FakeMachine] = {}
        self.endpoints: dict[str, str] = {}
        self.ready_at: dict[str, float] = {}
        self.terms: dict[str, int] = {}
        self.faults = Faults()
        self.raft = Raft(self)
        self.log_retention = log_retention
        self.enabled = True
        self.other_zone: OtherZone | None = None
        self.guarded = True
        self.swaps = False
        self.late_allowed = 1
        self.start_s: Callable[[], float] = float
        self.traffic = True
        self.write_every = 2
        self.acknowledged: list[str] = []
        self.operations: dict[Transient, float] = {}
        self.longest_gap_s = 0.0
        self.elections: list[str] = []
        self.at_point: Callable[[str], None] = nobody_looks
        self._pending: tuple[Oned, int, str] | None = None
        self._acknowledged_at = self._epoch
        self._written = itertools.count(1)
        self._ticks = 0
        self._images = {i.digest: i for i in images}
        self.standby = FakeStandBy(self)
        self.reversal = FakeReversal(self)
        self.disks = FakeDisks(self)
        self.keeper = Keeper(self)
        self.cloud = SimulatedOperations(self)
        self.drivers = SimulatedDrivers(self)
        self.cutover_note = FakePriors()
        self.store = MemoryStore()
        self.frontends = SimulatedFrontEnds(self)
        self.databases = SimulatedDatabases(self)
        self.platform = FakePlatform({i.name: i.digest for i in images}, on_change=self._changed)
        self.platform.before_change = self._before_change
        self.api = SimulatedApi(self, f"{USER}:{PASSWORD}")

    def images(self) -> tuple[Image, ...]:
        return tuple(self._images.values())

    def take_in(self, image: Image) -> None:
        """The platform holds one more image."""
        self._images[image.digest] = image
        self.platform.images[image.name] = image.digest

    # What there is

    @property
    def leader(self) -> Oned | None:
        """The one of the newest term."""
        solo = next((o for o in self.raft.oneds.values() if o.database.is_logless), None)
        return max(self.raft.leaders, key=lambda o: o.term, default=solo)

    @property
    def servers(self) -> dict[int, Server]:
        """The zone's servers, as the newest database of one of them has them."""
        newest = self.leader
        if newest is not None and newest.database.is_logless:
            return {SOLO_ID: Server(SOLO_ID, SOLO, endpoint(SOLO))}
        if newest is not None:
            return servers_in(newest.database)
        databases = [
            o.database
            for o in self.raft.oneds.values()
            if not self.is_held(o) and can_win(o.database)
        ]
        return servers_in(max(databases, key=lambda d: d.applied)) if databases else {}

    def is_held(self, oned: Oned) -> bool:
        """It runs outside of the zone, and nothing gets in or out."""
        return self.machines[oned.machine].fenced

    def asked_by_the_tool(self, at: str) -> Oned | None:
        """The one at an endpoint, as the tool reaches it."""
        oned = self.oned_at(at)
        answers = oned is not None and self.raft.is_open(oned) and not self.hangs(oned)
        return oned if answers else None

    def oned_at(self, at: str) -> Oned | None:
        """The one at an endpoint, ``None`` if nothing answers there."""
        if at == VIP_ENDPOINT:
            holders = [name for name, machine in self.machines.items() if machine.holds_vip]
            return self.raft.oneds.get(holders[-1]) if holders else None
        oned = self.raft.oneds.get(self.endpoints.get(at, ""))
        return None if oned is not None and self.is_held(oned) else oned

    def hangs(self, oned: Oned) -> bool:
        if oned.state is not RaftState.LEADER:
            return False
        heard = self.raft.heard_by_majority.get(oned.machine, self.raft.now)
        return self.raft.now - heard > HANGS_AFTER_S

    def reached_by_clients(self) -> Oned | None:
        """The one that takes their writes."""
        return SimulatedCluster.asked_by_the_tool(self, VIP_ENDPOINT)

    def late(self) -> list[str]:
        """Names of the listed servers that do not run or are not level."""
        leader = self.leader
        return [s.name for s in self.servers.values() if not self._level(s, leader)]

    def _level(self, server: Server, leader: Oned | None) -> bool:
        oned = self.oned_at(server.endpoint)
        if oned is None or oned.server_id != server.id:
            return False
        return leader is None or (
            oned.term == leader.term and leader.last[1] - oned.last[1] <= NEAR
        )

    def check(self) -> None:
        """Object if the zone is in danger."""
        if not self.guarded:
            return
        if insist_one_generation(self):
            return
        servers = self.servers
        listed = {self.endpoints.get(s.endpoint) for s in servers.values()}
        running = [s for s in servers.values() if self._level(s, None)]
        insist(
            len(running) >= majority(len(servers)),
            f"{len(running)} of {len(servers)} servers run",
        )
        for name, oned in self.raft.oneds.items():
            harmless = self.is_held(oned) or not can_win(oned.database)
            harmless |= oned.is_locked and self.keeper.is_in_rollback(name)
            insist(name in listed or harmless, f"oned runs on {name}, outside of the zone")
        late = self.late()
        insist(len(late) <= self.late_allowed, f"not caught up: {late}")

    # What goes on by itself

    def _pass(self, now: float) -> None:
        while self._ticks * TICK_S < now - self._epoch - 1e-6:
            self._ticks += 1
            self._tick(self._epoch + self._ticks * TICK_S)

    def _tick(self, now: float) -> None:
        for name in [n for n, at in self.ready_at.items() if at <= now]:
            if name not in self.faults.never_boots:
                self.machines[name].ready = True
                del self.ready_at[name]
        self.standby.tick(now)
        self.raft.tick(now)
        self.keeper.tick(now)
        self.drivers.tick(now)
        self.disks.tick()
        self.cloud.tick(now)
        if self.other_zone is not None:
            self.other_zone.tick(now)
        if self._pending is not None:
            self._acknowledge(*self._pending)
        if self.traffic and self._ticks % self.write_every == 0 and self._pending is None:
            self._client_writes()
        if self._ticks % 10 == 0:
            for oned in self.raft.oneds.values():
                if len(oned.database.log) > self.log_retention:
                    oned.database.purge(oned.database.applied - self.log_retention)
            self.check()

    def _client_writes(self) -> None:
        oned = self.reached_by_clients() or self.asked_by_the_tool(endpoint(SOLO))
        if oned is None:
            return
        key = f"w{next(self._written)}"
        try:
            leader = self.raft.leader_for(oned)
            index = self.raft.append(leader, (TRAFFIC, key, "acknowledged"))
        except RefusedError:
            return
        self._pending = leader, index, key
        self._acknowledge(leader, index, key)

    def _acknowledge(self, leader: Oned, index: int, key: str) -> None:
        if leader.database.is_logless or (
            leader.commit >= index and leader.state is RaftState.LEADER
        ):
            self.acknowledged.append(key)
            now = self._epoch + self._ticks * TICK_S
            self.longest_gap_s = max(self.longest_gap_s, now - self._acknowledged_at)
            self._acknowledged_at = now
        elif leader.state is RaftState.LEADER and self.raft.oneds.get(leader.machine) is leader:
            return  # it waits for a majority
        self._pending = None

    def commit(self, leader: Oned, index: int) -> None:
        """Wait until a record is committed, as its writer does.

        :raises UnavailableError: if that takes longer than the caller waits.
        :raises ZoneRefusal: if the leader leads no more: nobody knows what became of it.
        """
        term = leader.term
        for _ in range(20):
            if leader.state not in (RaftState.LEADER, RaftState.SOLO) or leader.term != term:
                raise refusal(INTERNAL, "Cannot replicate the record: not the leader any more")
            if leader.commit >= index:
                return
            self.clock.sleep(TICK_S)
        raise UnavailableError("no whole answer within 2 s")

    def change_servers(self, leader: Oned, server: Server, *, added: bool) -> None:
        if self.other_zone is not None:
            self.other_zone.change_servers(leader, server, added=added)
        else:
            self.commit(leader, self.raft.change_servers(leader, server, added=added))

    def leads(self, oned: Oned) -> None:
        self.elections.append(oned.machine)
        self.machines[oned.machine].holds_vip = True
        lost = set(self.acknowledged) - {key for _, (_, key, _) in oned.database.log.values()}
        rows = oned.database.tables.get(TRAFFIC, {})
        insist(all(key in rows for key in lost), f"{oned.machine} leads and lacks a write")

    def leads_no_more(self, oned: Oned) -> None:
        self.machines[oned.machine].holds_vip = False

    def carries(self, _one: str, _other: str, _late: Callable[[], object]) -> bool:
        """The network is a good one."""
        return True

    def reaches(self, _one: str, _other: str) -> bool:
        """A connection gets through, with all its packets sent again."""
        return True

    def next_server_id(self, leader: Oned) -> int:
        """That of a server that was deleted may be given again."""
        return 1 + max(servers_in(leader.database), default=-1)

    def insist_deletable(self, server_id: int) -> None:
        """Object unless the server is stopped and masked."""
        server = self.servers.get(server_id)
        if server is None:
            return
        machine = self.machines.get(self.endpoints.get(server.endpoint, ""))
        stopped = machine is None or (not machine.active and machine.masked)
        insist(stopped, f"{server.name} is deleted and not stopped and masked")

    # Machines

    def started(self, host: SshTarget) -> None:
        """Its ``oned`` runs now."""
        machine = self.machines[host.name]
        database, server_id = machine.database, machine.server_id
        assert database is not None
        assert server_id is not None
        assert machine.election_timeout_ms is not None
        election_timeout_s = machine.election_timeout_ms / 1000
        oned = Oned(
            machine=host.name,
            server_id=server_id,
            secrets=machine.secrets,
            version=machine.package_version or "",
            database=database,
            servers=servers_in(database),
            settings=dict(database.tables.get(SETTINGS, {})),
            election_timeout_s=election_timeout_s,
            heard_at=self.clock.now() + WARM_UP_S,
            opens_at=min(self.clock.now(), self.raft.now) + self.start_s(),
            state=RaftState.SOLO if server_id == -1 else RaftState.FOLLOWER,
            term=max(database.position.term, self.terms.get(host.name, 0)),
        )
        self.raft.oneds[host.name] = oned
        machine.holds_vip |= machine.starts_with_vip

    def ended(self, host: SshTarget, cut_off: bool) -> None:
        """Its ``oned`` runs no more."""
        oned = self.raft.oneds.pop(host.name)
        self.terms[host.name] = oned.term
        self.machines[host.name].waiting = None
        database = self.machines[host.name].database
        if database is not None and not cut_off:
            database.apply_to(oned.commit)

    def kill(self, name: str) -> None:
        """SIGKILL by somebody else: no hook runs, the virtual IP stays."""
        holds_vip = self.machines[name].holds_vip
        self.machines[name].active = False
        self.machines[name].masked |= self.machines[name].waiting is not None
        self.ended(SshTarget(name, ""), cut_off=True)
        self.machines[name].holds_vip = holds_vip

    def bring_back(self, name: str) -> None:
        """Start it again: its follower hook takes the virtual IP off."""
        machine = self.machines[name]
        machine.active, machine.holds_vip = True, False
        self.started(SshTarget(name, ""))

    def _before_change(self, what: str, spec: NodeSpec) -> None:
        self.point(f"before {what} {spec.name}")
        if what == "destroy" and self.guarded:
            listed = {s.address for s in self.servers.values()}
            # What cannot be reached can only be ended with its machine.
            machine = self.machines[spec.name]
            silent = not machine.reachable or not machine.ready
            member = spec.address in listed
            is_stopped_and_masked = self.swaps and machine.masked and not machine.active
            insist(
                silent or is_stopped_and_masked or not member, f"{spec.name} is destroyed, a member"
            )
            insist(not member or self._held_without(spec.name), f"{spec.name} has an only copy")
            oned = self.raft.oneds.get(spec.name)
            harmless = oned is None or self.is_held(oned) or not can_win(oned.database)
            insist(harmless or silent, f"{spec.name} runs, destroyed")

    def _held_without(self, name: str) -> bool:
        """A majority of the servers, this one not counted, has every acknowledged write."""
        machines = [self.endpoints.get(server.endpoint, "") for server in self.servers.values()]
        databases = [self.database_of(m) for m in machines if m and m != name]
        whole = [d for d in databases if d is not None and self._has_all(d)]
        return len(whole) >= majority(len(machines))

    def database_of(self, name: str) -> FakeDatabase | None:
        """What is on a machine's disk."""
        return self.machines[name].database

    def _has_all(self, database: FakeDatabase) -> bool:
        logged = {key for _, (_, key, _) in database.log.values()}
        return logged | database.tables.get(TRAFFIC, {}).keys() >= set(self.acknowledged)

    def _changed(self, what: str, node: Node) -> None:
        name = node.spec.name
        if what == "destroy":
            del self.machines[name]
            self.endpoints.pop(endpoint(node.spec.address), None)
            self.raft.oneds.pop(name, None)
            self.terms.pop(name, None)
            self.ready_at.pop(name, None)
        else:
            image = self._images[node.spec.image_digest]
            self.machines[name] = FakeMachine(
                ready=False, package_version=image.version, requires=image.schema
            )
            self.endpoints[endpoint(node.spec.address)] = name
            self.ready_at[name] = self.clock.now() + BOOT_S
        self.check()
        self.point(f"after {what} {name}")

    def switch_off(self, name: str) -> None:
        """A machine is switched off behind everybody's back."""
        self.platform.stop(name)
        self.raft.oneds.pop(name, None)
        self.machines[name].reachable = False

    def vanish(self, name: str) -> None:
        """A machine is deleted on the platform, and onebaton is not told."""
        self.switch_off(name)
        self.platform.lose(name)

    def throw_out(self, name: str) -> None:
        """An operator takes a server out of the zone, and its database away."""
        machine = self.machines[name]
        self.ended(SshTarget(name, ""), cut_off=False)
        machine.active, machine.masked = False, True
        server = next(s for s in self.servers.values() if s.name == name)
        self.api.delete_server(VIP_ENDPOINT, server.id)
        machine.database = None

    # The tool's changes

    def point(self, what: str) -> None:
        """The tool is about to change something, or has just done so."""
        self.at_point(what)

    @contextmanager
    def change(self, what: str, *, before_s: float = 0.0, after_s: float = 0.0) -> Iterator[None]:
        """One change the tool makes, and the time it takes."""
        self.point(f"before {what}")
        if before_s:
            self.clock.sleep(before_s)
        yield
        if after_s:
            self.clock.sleep(after_s)
        self.check()
        self.point(f"after {what}")

    def copy(self) -> "SimulatedCluster":
        """Another one just like it, with nothing in its record of calls."""
        self.frontends.calls.clear()
        self.api.calls.clear()
        return deepcopy(self)


def zone(
    images: Sequence[Image],
    size: int,
    *,
    addresses: Sequence[str],
    names: Sequence[str],
    specs: Sequence[NodeSpec] = (),
    leader: int = 0,
    records: int = 40,
    made_by: Callable[[Sequence[Image]], SimulatedCluster] = SimulatedCluster,
) -> SimulatedCluster:
    """A zone that has been running for long.

    :param specs: of its nodes, if they are the platform's; otherwise they are somebody else's.
    """
    cluster = made_by(images)
    cluster.guarded = cluster.traffic = False
    if specs:
        cluster.platform.apply(specs)
        cluster.clock.sleep(BOOT_S + TICK_S)
    for name, address in zip(names, addresses, strict=True):
        cluster.machines.setdefault(name, FakeMachine())
        cluster.endpoints[endpoint(address)] = name
    places = range(size)
    servers = [Server(place, names[place], endpoint(addresses[place])) for place in places]
    for place in places:
        machine = cluster.machines[names[place]]
        database = FakeDatabase(SCHEMA)
        database.append(1, (ZONE_POOL, ZONE, row_of(servers)))
        for number in range(records):
            database.append(1, ("user_pool", f"u{number % 7}", str(number)))
        machine.database, machine.secrets = database, f"{USER}:{PASSWORD}"
        machine.server_id, machine.election_timeout_ms = place, NORMAL_MS
        machine.known_servers = frozenset(s.known_as for s in servers if specs)
        machine.active = machine.enabled = True
        cluster.started(SshTarget(names[place], addresses[place]))
    first = cluster.raft.oneds[names[leader]]
    first.heard_at = 0.0
    cluster.clock.sleep(TICK_S)
    cluster.elections.clear()
    cluster.guarded = cluster.traffic = True
    cluster.clock.sleep(2.0)
    cluster.longest_gap_s = 0.0
    return cluster


def quiet_zone(**addresses: str) -> SimulatedCluster:
    """A zone without clients, which a test may put into any state. The first server leads.

    :param addresses: of its servers by name; by default n1, n2 and n3 at 10.0.0.11 to 10.0.0.13.
    """
    addresses = addresses or {f"n{i}": f"10.0.0.{10 + i}" for i in (1, 2, 3)}
    cluster = zone([], len(addresses), addresses=[*addresses.values()], names=[*addresses])
    cluster.guarded = cluster.traffic = False
    cluster.clock.sleep(1.0)  # followers apply the last write with the next heartbeat
    return cluster


def insist_one_generation(cluster: SimulatedCluster) -> bool:
    """Object if two generations could both serve.

    :returns: whether a cut-over is under way: nobody need serve then.
    """
    record = cluster.cutover_note.load()
    running = {
        name: cluster.machines[name].requires
        for name, oned in cluster.raft.oneds.items()
        if not cluster.is_held(oned) and can_win(oned.database) and not oned.is_locked
    }
    insist(len(set(running.values())) <= 1, f"two generations run: {sorted(running)}")
    for name, oned in cluster.raft.oneds.items():
        leads = oned in cluster.raft.leaders
        insist(not (cluster.is_held(oned) and leads), f"{name} is held, and leads")
    if record is None:
        return False
    old = {server.name for server in record.zone.servers}
    is_mixed = running.keys() & old and running.keys() - old
    insist(len(old) > 1 or not is_mixed, f"a single server runs beside its successor: {running}")
    holders = [name for name, machine in cluster.machines.items() if machine.holds_vip]
    insist(len(holders) <= 1, f"the virtual IP is on {holders}")
    insist(set(holders) <= set(running), f"the virtual IP is on {holders}, without an oned")
    return record.phase is CutoverPhase.CUTTING


def nobody_looks(_what: str) -> None:
    """Nobody looks."""


def let_happen(cluster: SimulatedCluster, moment: str, what: Callable[[], object]) -> None:
    """Something happens once, at a moment of the next run, e.g. ``after load z-b3``."""

    def look(point: str) -> None:
        if point == moment:
            cluster.at_point = nobody_looks
            what()

    cluster.at_point = look


def let_die(cluster: SimulatedCluster, run: Callable[[], object], at: int | str) -> bool:
    """Run the tool, and let it die at one of its changes.

    :param at: the change, by its number or by how its name begins, e.g. ``after freeze``.
    :returns: whether it came so far.
    """
    left = itertools.count()

    def die(what: str) -> None:
        if what.startswith(at) if isinstance(at, str) else next(left) == at:
            raise DiedError

    cluster.at_point = die
    try:
        run()
    except DiedError:
        return True
    finally:
        cluster.at_point = nobody_looks
    return False
