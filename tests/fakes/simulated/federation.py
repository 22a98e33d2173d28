"""The other zone of a simulated cluster, and the link to it (docs/opennebula.md, "Federation").

The other zone is one server that never fails. It also stands behind the ports ``FederationApi``
and ``FederatedNodes``. A master sends committed records only, unlike the real one.
"""

import itertools
import math
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from tests.fakes.danger import insist
from tests.fakes.desired import SCHEMA
from tests.fakes.simulated.machines import (
    ZONE,
    ZONE_POOL,
    Change,
    FakeDatabase,
    Shared,
    find_machine,
    row_of,
    servers_in,
)
from tests.fakes.simulated.raft import ACTION, Oned, endpoint, refusal

from onebaton.core.config.schema import FederationConfig
from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.federation import NO_RECORD, FederatedRecord, Peer
from onebaton.core.model.zone import OnedSettings, RaftState, Server, Zone

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

OWN, OTHER = endpoint("10.0.0.100"), endpoint("10.1.0.100")
SLAVE_ID = 100
GROUPS = "group_pool"
NO_CHANGE = ("other_zone", "", "")
#: Ticks from one group that clients create to the next.
WRITE_EVERY = 30
LEADING = (RaftState.LEADER, RaftState.SOLO)


def last_shared(database: FakeDatabase, up_to: int) -> int:
    changes = (change for index, (_, change) in reversed(database.log.items()) if index <= up_to)
    return next((change.number for change in changes if isinstance(change, Shared)), NO_RECORD)


def all_shared(database: FakeDatabase) -> dict[int, Shared]:
    return {c.number: c for _, c in database.log.values() if isinstance(c, Shared)}


class OtherZone:
    """What both roles have in common.

    :ivar cut: the directions that do not work: ``to master``, ``to slave``, ``from tool``.
    :ivar listed: the simulated cluster's ``ENDPOINT``.
    :ivar calls: where this zone calls the simulated cluster.
    :ivar deleted: term and server id of each ``delserver`` on a slave's leader.
    :ivar groups: those whose creation was acknowledged.
    """

    #: Of the simulated cluster, and of this zone.
    own_role: str
    own_id: int
    role: str
    master: str
    #: The simulated cluster's ``ENDPOINT_GRPC``.
    grpc = ""

    def __init__(self, cluster: "SimulatedCluster", version: str = "7.4.0") -> None:
        self.cluster, self.version, cluster.other_zone = cluster, version, self
        self.database = FakeDatabase(SCHEMA)
        self.cut: set[str] = set()
        self.mended_at = math.inf
        self.groups: set[str] = set()
        self.deleted: set[tuple[int, int]] = set()
        self._ticks = itertools.count(1)
        leader = cluster.leader
        self.listed = self.calls = endpoint(leader.machine) if leader.database.is_logless else OWN
        row = (ZONE_POOL, ZONE, row_of(s for s in cluster.servers.values() if not s.is_solo))
        first = Shared.of(row, leader.database.last_index + 1)
        cluster.raft.append(leader, first)
        self.database.append(0, first)

    @property
    def settings(self) -> dict[str, object]:
        """Of the section ``zone``."""
        federation = FederationConfig(role=self.own_role, master=self.master)
        return {"id": self.own_id, "federation": federation}

    @property
    def last(self) -> int:
        return last_shared(self.database, self.database.applied)

    def tick(self, now: float) -> None:
        if now >= self.mended_at:
            self.cut.clear()
        if (number := next(self._ticks)) % WRITE_EVERY == 0 and self.cluster.traffic:
            with suppress(RefusedError):
                self._create_group(str(number))
        if "to slave" not in self.cut:
            with suppress(RefusedError):
                self._replicate()

    def assert_in_sync(self) -> None:
        self.cluster.traffic = False
        self.cluster.clock.sleep(3.0)
        assert self.digests(OWN) == self.digests(OTHER)
        assert self.groups <= self.database.tables.get(GROUPS, {}).keys()

    def _database_at(self, at: str) -> FakeDatabase:
        if at != OTHER:
            return self.cluster.api.leader_at(at).database
        if "from tool" in self.cut:
            raise UnavailableError(f"{at} did not answer: no connection")
        return self.database

    def _called_leader(self) -> Oned | None:
        oned = self.cluster.oned_at(self.calls)
        return oned if oned is not None and oned.state in LEADING else None

    def _require_master_reached(self) -> None:
        if "to master" in self.cut:
            raise refusal(ACTION, "Could not connect to the federation master oned")

    # ZoneApi at its endpoint

    def answer(self, method: str) -> object:
        servers = tuple(sorted(servers_in(self._database_at(OTHER)).values()))
        number, mode = SLAVE_ID - self.own_id, self.role.upper()
        master = self.calls if self.role == "slave" else ""
        return {
            "version": self.version,
            "zone": Zone(self.own_id, "z", enabled=True, servers=servers),
            "settings": OnedSettings(mode, number, -1, 5000, 500, 1000, 250_000, master),
        }[method]

    # FederationApi

    def list_zones(self, at):
        self._database_at(at)
        return self.stored_zones(None)

    def last_record(self, at):
        database = self._database_at(at)
        return last_shared(database, database.applied)

    def count_after(self, at, index):
        records = all_shared(self._database_at(at))
        return sum(number > index for number in records) if index in records else None

    def digests(self, at):
        tables = self._database_at(at).tables
        return {(t, int(k)): v for t in (ZONE_POOL, GROUPS) for k, v in tables.get(t, {}).items()}

    def rewrite(self, at, row):
        with self.cluster.change(f"rewrite {row[0]}"):
            self._database_at(at)
            if (at == OTHER) == (self.role == "slave"):
                self._require_master_reached()
            self._rewrite(row[0], str(row[1]))

    def publish_endpoint(self, _master, at):
        with self.cluster.change("publish endpoint"):
            self.listed = at

    # FederatedNodes

    def stored_zones(self, _host):
        zones = (
            Peer(self.own_id, "z", self.listed, self.grpc),
            Peer(SLAVE_ID - self.own_id, "other", OTHER),
        )
        return sorted(zones, key=lambda zone: zone.id)

    @contextmanager
    def close_address(self, host, *, limit_s):
        self.cluster.frontends.facts(host)
        if self.calls == endpoint(host.address):
            self.cut = {"to master" if self.role == "slave" else "to slave"}
            self.mended_at = self.cluster.clock.now() + limit_s
        yield

    def last_applied(self, host):
        database = find_machine(self.cluster.machines, host).database
        return FederatedRecord(last_shared(database, database.applied), "")

    def has_unapplied(self, host):
        database = find_machine(self.cluster.machines, host).database
        return last_shared(database, database.last_index) != self.last_applied(host).index


class OtherSlave(OtherZone):
    """The simulated cluster is the master."""

    own_role, own_id, role, master = "master", 0, "slave", OWN
    #: The latest term with a shared write. A leader sends nothing before its first.
    _woken = 0

    def mark(self, leader: Oned, change: Change) -> Shared:
        self._woken = max(self._woken, leader.term)
        return Shared.of(change, leader.database.last_index + 1)

    def change_servers(self, leader: Oned, server: Server, *, added: bool) -> None:
        index = self.cluster.raft.change_servers(leader, server, added=added, mark=self.mark)
        self.cluster.commit(leader, index)

    def _create_group(self, key: str) -> None:
        if (oned := self._called_leader()) is not None:
            index = self.cluster.raft.append(oned, self.mark(oned, (GROUPS, key, "group")))
            if oned.state in LEADING and oned.commit >= index:
                self.groups.add(key)

    def _rewrite(self, table: str, key: str) -> None:
        leader = self.cluster.api.leader_at(self.calls)
        # oned locks an object until its earlier change is applied.
        self.cluster.commit(leader, leader.database.last_index)
        if (value := leader.database.tables[table].get(key)) is None:
            raise refusal(ACTION, "Error getting group")
        change = self.mark(leader, (table, key, value))
        self.cluster.commit(leader, self.cluster.raft.append(leader, change))

    def _replicate(self) -> None:
        leader = self.cluster.leader
        if leader is None or self._woken != leader.term:
            return
        log, last = leader.database.log, self.last
        insist(last in log and isinstance(log[last][1], Shared), "the slave is ahead of the master")
        for index in range(last + 1, leader.database.applied + 1):
            if isinstance(log[index][1], Shared):
                self.database.append(0, log[index][1])


class OtherMaster(OtherZone):
    """The simulated cluster is a slave."""

    own_role, own_id, role, master = "slave", SLAVE_ID, "master", OTHER

    def __init__(self, cluster: "SimulatedCluster", version: str = "6.10.0") -> None:
        super().__init__(cluster, version)
        self._first = self.last
        #: An ``addserver`` of a second server waits until its record has come back.
        self._adding: tuple[Oned, Server] | None = None
        self._marks: set[tuple[str, int, int]] = set()

    def _write(self, change: Change) -> None:
        self.database.append(0, Shared.of(change, self.last + 1))

    def _create_group(self, key: str) -> None:
        self._write((GROUPS, key, "group"))
        self.groups.add(key)

    def _rewrite(self, table: str, key: str) -> None:
        is_zone = table == ZONE_POOL
        self._write(NO_CHANGE if is_zone else (table, key, self.database.tables[table][key]))

    def _replicate(self) -> None:
        raft, oned = self.cluster.raft, self._called_leader()
        if oned is None or not raft.is_open(oned):
            return
        theirs = oned.database
        last = last_shared(theirs, theirs.last_index)
        if last < self.last and last == last_shared(theirs, theirs.applied):
            raft.append(oned, self.database.log[last + 1 - self._first][1])
        is_listed = theirs.is_logless or oned.server_id in servers_in(theirs)
        insist(is_listed, "the leader's list is of other servers")
        if self._adding is not None:
            leader, server = self._adding
            if server.id in servers_in(leader.database):
                leader.servers[server.id], self._adding = server, None

    def change_servers(self, leader: Oned, server: Server, *, added: bool) -> None:
        listed = servers_in(leader.database)
        if added:
            self._require_master_reached()
            self.deleted.discard((leader.term, server.id))
            self._write((ZONE_POOL, ZONE, row_of([*listed.values(), server])))
            if len(listed) == 1:
                self._adding = leader, server
            else:
                leader.servers[server.id] = server
            self._wait_listed(leader, server)
            return
        if listed.pop(server.id, None) is None:
            raise refusal(ACTION, "SERVER not found in zone")
        insist((leader.term, server.id) not in self.deleted, "the quorum is lowered twice")
        self.deleted.add((leader.term, server.id))
        leader.servers.pop(server.id, None)
        self._require_master_reached()
        self._write((ZONE_POOL, ZONE, row_of(listed.values())))

    def _wait_listed(self, leader: Oned, server: Server) -> None:
        for _ in range(100):
            if server.id in servers_in(leader.database):
                return
            self.cluster.clock.sleep(0.2)
        raise UnavailableError(f"{server.name} was added to the zone, but is not listed")

    def publish_servers(self, master, servers):
        with self.cluster.change("publish servers"):
            self._database_at(master)
            self._write((ZONE_POOL, ZONE, row_of(servers)))

    def withdraw_servers(self, master, *, after):
        with self.cluster.change("withdraw servers"):
            log = self._database_at(master).log
            for index, (_, change) in log.items():
                if change.number > after and change[0] == ZONE_POOL:
                    log[index] = 0, Shared.of(NO_CHANGE, change.number)

    def delete_once(self, leader, server_id, *, term):
        cluster, mark = self.cluster, (leader.name, term, server_id)
        cluster.frontends.facts(leader)
        if mark in self._marks:
            return False
        with cluster.change(f"delete_server {server_id}"):
            oned = cluster.api.leader_at(endpoint(leader.address))
            cluster.insist_deletable(server_id)
            self._marks.add(mark)
            self.change_servers(oned, Server(server_id, "", ""), added=False)
        return True

    def forget_deletions(self, leader):
        self.cluster.frontends.facts(leader)
        self._marks = {mark for mark in self._marks if mark[0] != leader.name}


#: The other zone, by the role of the simulated cluster.
OTHER_ZONES = {"master": OtherSlave, "slave": OtherMaster}
