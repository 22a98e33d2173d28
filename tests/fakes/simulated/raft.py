"""Raft among the machines in memory, as far as a rollout can tell.

It does what docs/opennebula.md says of the real one: one heartbeat every 0.5 s, the
warm-up of 15 s, a first timeout that is not randomised, votes that look at terms and logs and
never at membership, servers read from the database at the start and by a candidate and by
nobody else, a follower that applies a record only when it hears that it was committed, and a
leader that is deposed by a server with other secrets.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, Protocol

from tests.fakes.simulated.machines import (
    ZONE,
    ZONE_POOL,
    Change,
    FakeDatabase,
    Shared,
    row_of,
    servers_in,
)

from onebaton.core.errors import ZoneRefusal
from onebaton.core.model.zone import EMPTY_LOG_INDEX, RaftState, RaftStatus, Server

TICK_S = 0.1
WARM_UP_S = 15.0
HEARTBEAT_S = 0.5
#: Raft's own catch-up, one record a round trip: 80 a second.
RECORDS_A_TICK = 8
#: A rejected leader's −1, read as an unsigned term.
TERM_OF_OTHER_SECRETS = 4294967295
#: Where a changed password of oneadmin stands.
USERS, ONEADMIN = "user_pool", "oneadmin"
#: Where the default quotas stand.
SETTINGS = "system_attributes"
#: Codes of ``oned``'s refusals.
AUTHENTICATION, NO_EXISTS, ACTION, INTERNAL = 256, 1024, 2048, 8192


def refusal(code: int, text: str) -> ZoneRefusal:
    """``oned`` says no."""
    return ZoneRefusal(text, code=code)


def endpoint(address: str) -> str:
    """The endpoint of a server at an address."""
    return f"http://{address}:2633/RPC2"


@dataclass
class Oned:
    """One running ``oned``: what it holds in memory.

    :param machine: name of the machine it runs on.
    :param secrets: its ``one_auth``, with which it calls others.
    :param servers: the zone's servers as it read them last.
    :param settings: as its start found them; it never reads them again.
    :param election_timeout_s: its election timeout.
    :param heard_at: when it heard a leader last; its start puts it into the future.
    :param opens_at: when its API opens. Raft's timer runs before that.
    :param is_gated: a firewall rejects all calls from other machines.
    :param is_locked: the row of its term is locked: it blocks before it asks for a vote or gives
        one.
    :param adding: servers that count once the record of this index is committed.
    :param is_blocked: it stood for election, and its timer waits at that row.
    """

    machine: str
    server_id: int
    secrets: str | None
    version: str
    database: FakeDatabase
    servers: dict[int, Server]
    settings: dict[str, str]
    election_timeout_s: float
    heard_at: float
    state: RaftState = RaftState.FOLLOWER
    term: int = 0
    voted_for: int = -1
    leader_id: int = -1
    commit: int = EMPTY_LOG_INDEX
    retry_at: float = 0.0
    opens_at: float = 0.0
    is_gated: bool = False
    is_locked: bool = False
    is_blocked: bool = False
    adding: dict[int, Server] = field(default_factory=dict)

    @property
    def password(self) -> str | None:
        """What others must call it with: its database says so, not its ``one_auth``."""
        users = self.database.tables.get(USERS)
        return self.secrets if users is None else users.get(ONEADMIN, self.secrets)

    @property
    def last(self) -> tuple[int, int]:
        """Term and index of its last record."""
        index = self.database.last_index
        return self.database.log[index][0] if self.database.log else 0, index

    @property
    def status(self) -> RaftStatus:
        """What it says of itself (``one.zone.raftstatus``)."""
        term, last = self.last
        return RaftStatus(
            server_id=self.server_id,
            state=self.state,
            term=self.term,
            voted_for=self.voted_for,
            commit=self.commit,
            log_index=last,
            log_term=term,
            fedlog_index=-1,
        )

    def follow(self, term: int) -> None:
        """Be a follower, of a newer term if it is newer."""
        self.state = RaftState.FOLLOWER
        self.leader_id = -1
        self.commit = self.database.applied
        self.adding.clear()
        if term > self.term:
            self.term, self.voted_for = term, -1


class Append(NamedTuple):
    """``one.zone.replicate``, as it is on its way: records, or none in a heartbeat.

    :param after: index of the record that the receiver has to hold before these, and its term.
    """

    term: int
    leader_id: int
    secrets: str | None
    after: tuple[int, int]
    records: Sequence[tuple[int, tuple[int, Change]]]
    commit: int


class Surroundings(Protocol):
    """What Raft needs of the machines."""

    def oned_at(self, endpoint: str) -> Oned | None:
        """The ``oned`` that answers another one at an endpoint."""
        ...

    def leads(self, oned: Oned) -> None:
        """It has won an election: its hook runs."""
        ...

    def leads_no_more(self, oned: Oned) -> None:
        """It led and follows now: its hook runs."""
        ...

    def carries(self, one: str, other: str, late: Callable[[], object]) -> bool:
        """A message from machine to machine arrives now.

        :param late: what it does when it arrives later, if it is not lost altogether.
        """
        ...


@dataclass
class Raft:
    """All ``oned`` that run, by machine.

    :ivar deaf: machines whose ``oned`` hears its leader and never stores a record.
    :ivar no_database: machines whose MariaDB does not answer: nothing is stored, no vote is
        given, and a leader goes on leading (one#4336).
    :ivar busy: leaders that have something to send besides heartbeats.
    :ivar heard_by_majority: when each leader was answered by a majority last.
    """

    surroundings: Surroundings
    oneds: dict[str, Oned] = field(default_factory=dict)
    now: float = 0.0
    heartbeat_at: float = 0.0
    deaf: set[str] = field(default_factory=set)
    no_database: set[str] = field(default_factory=set)
    busy: set[str] = field(default_factory=set)
    heard_by_majority: dict[str, float] = field(default_factory=dict)

    @property
    def leaders(self) -> list[Oned]:
        return [o for o in self.oneds.values() if o.state is RaftState.LEADER]

    def is_open(self, oned: Oned) -> bool:
        """Whether other machines reach its API."""
        return oned.opens_at <= self.now and not oned.is_gated

    def tick(self, now: float) -> None:
        """Let time go on to a moment."""
        self.now = now
        beat = now >= self.heartbeat_at
        if beat:
            self.heartbeat_at = now + HEARTBEAT_S
        if beat or self.busy:
            for leader in self.leaders:
                if beat or leader.machine in self.busy:
                    self.replicate(leader)
        self._elect()

    def leader_for(self, oned: Oned) -> Oned:
        """Whom a write goes to that arrives here.

        :raises ZoneRefusal: if it knows none.
        """
        if oned.state in (RaftState.LEADER, RaftState.SOLO):
            return oned
        if oned.state is RaftState.CANDIDATE:
            raise refusal(INTERNAL, "Cannot process request, oned cluster in election mode")
        known = oned.servers.get(oned.leader_id)
        if known is None:
            # Also the leader that was added after this server's start: never restarted, it
            # does not know it.
            raise refusal(INTERNAL, "Cannot process request, no leader found")
        leader = self.surroundings.oned_at(known.endpoint)
        leader = leader if leader is not None and self.is_open(leader) else None
        reached = leader is not None and self._carries(oned, leader) and self._carries(leader, oned)
        if leader is None or not reached or leader.state is not RaftState.LEADER:
            raise refusal(INTERNAL, f"Cannot contact the leader at {known.endpoint}")
        return leader

    def append(self, leader: Oned, change: Change) -> int:
        """Log a record at the leader, send it around; committed if a majority has it.

        :raises ZoneRefusal: if its MariaDB does not answer.
        """
        if leader.machine in self.no_database:
            raise refusal(INTERNAL, "Cannot write to the database")
        if leader.database.is_logless and not isinstance(change, Shared):
            leader.database.tables.setdefault(change[0], {})[change[1]] = change[2]
            return leader.commit
        if leader.state is RaftState.SOLO:
            leader.commit = leader.database.append(leader.term, change)
            return leader.commit
        index = leader.database.append(leader.term, change, apply=False)
        self.replicate(leader)
        return index

    def change_servers(
        self,
        leader: Oned,
        server: Server,
        *,
        added: bool,
        mark: Callable[[Oned, Change], Change] = lambda _leader, change: change,
    ) -> int:
        """``addserver`` logs before the new one counts, ``delserver`` after it counts no more."""
        listed = servers_in(leader.database) | ({server.id: server} if added else {})
        if not added:
            listed.pop(server.id, None)
            # The list decides, and not what the leader knows.
            if server.id not in servers_in(leader.database):
                raise refusal(ACTION, "SERVER not found in zone")
            if leader.machine not in self.no_database:
                leader.servers.pop(server.id, None)
        index = self.append(leader, mark(leader, (ZONE_POOL, ZONE, row_of(listed.values()))))
        if added:
            leader.adding[index] = server
            self._count_added(leader)
        return index

    @staticmethod
    def _count_added(leader: Oned) -> None:
        for index in [index for index in leader.adding if index <= leader.commit]:
            server = leader.adding.pop(index)
            leader.servers[server.id] = server

    def replicate(self, leader: Oned) -> None:
        """One round: records or a heartbeat to each server, then what a majority has is applied."""
        broken = leader.machine in self.no_database
        newest = leader.database.last_index
        have = [EMPTY_LOG_INDEX if broken else newest]
        answers = 1
        for peer in self._peers(leader):
            if peer.password != leader.secrets:
                self._step_down(leader, TERM_OF_OTHER_SECRETS)
                return
            append = self._append_for(leader, peer, newest)
            late = partial(self._receive_late, peer, append)
            if not self.surroundings.carries(leader.machine, peer.machine, late):
                continue
            stored = self.receive(peer, append)
            if not self._carries(peer, leader):
                continue
            if stored is None:
                self._step_down(leader, peer.term)
                return
            have.append(stored)
            answers += 1
        if answers > len(leader.servers) // 2:
            self.heard_by_majority[leader.machine] = self.now
        if broken:
            return
        have += [EMPTY_LOG_INDEX] * (len(leader.servers) - len(have))
        agreed = sorted(have, reverse=True)[len(leader.servers) // 2]
        leader.commit = max(leader.commit, agreed)
        leader.database.apply_to(leader.commit)
        self._count_added(leader)
        level = leader.commit == newest == min(have[:answers])
        (self.busy.discard if level else self.busy.add)(leader.machine)

    def heartbeat(self, oned: Oned, term: int) -> None:
        """A heartbeat from outside that carries nothing.

        :raises ZoneRefusal: if its term is over.
        """
        if term < oned.term:
            raise refusal(ACTION, f"Leader term ({term}) is outdated ({oned.term})")
        if term > oned.term or oned.state is RaftState.CANDIDATE:
            self._step_down(oned, term)
        oned.heard_at = self.now

    def _peers(self, oned: Oned) -> list[Oned]:
        found = (
            self.surroundings.oned_at(server.endpoint)
            for server in oned.servers.values()
            if server.id != oned.server_id
        )
        running = (peer for peer in found if peer is not None and self.is_open(peer))
        return [peer for peer in running if peer.state is not RaftState.SOLO]

    def _carries(self, one: Oned, other: Oned) -> bool:
        return self.surroundings.carries(one.machine, other.machine, nothing)

    def _append_for(self, leader: Oned, peer: Oned, newest: int) -> Append:
        """What the leader sends next, by what it found out of the other's log.

        :param newest: index of the leader's last record.
        """
        ours, theirs = leader.database.log, peer.database.log
        match = min(peer.database.last_index, newest)
        while match in theirs and match in ours and theirs[match][0] != ours[match][0]:
            match -= 1
        records: Sequence[tuple[int, tuple[int, Change]]] = ()
        if match != EMPTY_LOG_INDEX and (match not in ours or match not in theirs):
            after = newest + 1, 0  # fallen out of the window: nothing it has can be built on
        else:
            after = match, ours[match][0] if match in ours else 0
            if match < newest:
                last = min(match + RECORDS_A_TICK, newest)
                records = [(index, ours[index]) for index in range(match + 1, last + 1)]
        return Append(leader.term, leader.server_id, leader.secrets, after, records, leader.commit)

    def receive(self, peer: Oned, append: Append) -> int | None:
        """What a server does with what a leader sent, whenever it comes.

        :returns: index up to which its log is the leader's; ``None`` if that one's term is over.
        """
        if append.term < peer.term or append.secrets != peer.password:
            return None
        if peer.term < append.term or peer.state is not RaftState.FOLLOWER:
            self._step_down(peer, append.term)
        peer.leader_id = append.leader_id
        peer.heard_at = self.now  # also in the warm-up: a heartbeat ends it
        log = peer.database.log
        index, term = append.after
        if index != EMPTY_LOG_INDEX and (index not in log or log[index][0] != term):
            return EMPTY_LOG_INDEX  # fell out of the window: stands still for ever
        if peer.machine in self.no_database:
            return EMPTY_LOG_INDEX
        if peer.machine not in self.deaf:
            for number, record in append.records:
                self._store(peer, number, record)
                index = number
        peer.commit = max(peer.commit, min(index, append.commit))
        peer.database.apply_to(peer.commit)
        return index

    def _receive_late(self, peer: Oned, append: Append) -> None:
        """A message comes too late for its answer to count, if its receiver still runs."""
        if self.oneds.get(peer.machine) is peer:
            self.receive(peer, append)

    def _store(self, peer: Oned, index: int, record: tuple[int, Change]) -> None:
        log = peer.database.log
        if index in log and log[index][0] == record[0]:
            return
        if index <= peer.database.last_index:
            assert peer.database.applied < index, f"{peer.machine} drops applied records"
            for later in range(index, peer.database.last_index + 1):
                del log[later]
        log[index] = record

    def _elect(self) -> None:
        forlorn = [o for o in self.oneds.values() if self.now - o.heard_at >= o.election_timeout_s]
        standing = [o for o in forlorn if self._may_stand(o)]
        for oned in standing:
            # The servers are read anew when it becomes a candidate, not when it stands again.
            # A waiting server's list is replaced only after this moment, and here before it.
            if oned.state is not RaftState.CANDIDATE and not oned.is_locked:
                oned.servers = servers_in(oned.database)
            oned.is_blocked = oned.is_locked
            oned.state, oned.leader_id = RaftState.CANDIDATE, -1
            oned.term, oned.voted_for = oned.term + 1, oned.server_id
            # Whether it wins or not, it stands again only after up to a whole timeout.
            chance = (oned.server_id * 7919 + oned.term * 104729) % 97 / 97
            oned.retry_at = self.now + TICK_S + chance * oned.election_timeout_s
        for oned in standing:
            if oned.state is RaftState.CANDIDATE and not oned.is_blocked:
                self._ask_votes(oned, oned.term)

    def _may_stand(self, oned: Oned) -> bool:
        if self.now < oned.retry_at or oned.is_blocked or oned.machine in self.no_database:
            return False
        return oned.state in (RaftState.FOLLOWER, RaftState.CANDIDATE)

    def _ask_votes(self, candidate: Oned, term: int) -> None:
        votes = 1 + sum(self._has_vote(peer, candidate, term) for peer in self._peers(candidate))
        if candidate.state is not RaftState.CANDIDATE or candidate.term != term:
            return
        if votes > len(candidate.servers) // 2:
            candidate.state, candidate.leader_id = RaftState.LEADER, candidate.server_id
            candidate.commit = candidate.database.applied
            self.heard_by_majority[candidate.machine] = self.now
            self.replicate(candidate)
            if candidate.state is RaftState.LEADER:
                self.surroundings.leads(candidate)

    def _has_vote(self, peer: Oned, candidate: Oned, term: int) -> bool:
        last = candidate.last

        def late() -> None:
            if self.oneds.get(peer.machine) is peer:
                self._votes(peer, candidate, term, last)

        if not self.surroundings.carries(candidate.machine, peer.machine, late):
            return False
        granted = self._votes(peer, candidate, term, last)
        if not self._carries(peer, candidate):
            return False
        if peer.term > term and candidate.term == term:
            self._step_down(candidate, peer.term)
        return granted

    def _votes(self, voter: Oned, candidate: Oned, term: int, last: tuple[int, int]) -> bool:
        if voter.machine in self.no_database:
            return False
        if voter.password != candidate.secrets or term < voter.term:
            return False
        if term > voter.term:
            self._step_down(voter, term)
        # An admitted server's keeper unlocks the row while the request waits there.
        is_locked = voter.is_locked and voter.state is not RaftState.FOLLOWER
        if is_locked or voter.last > last or voter.voted_for not in (-1, candidate.server_id):
            return False
        voter.voted_for = candidate.server_id
        return True

    def _step_down(self, oned: Oned, term: int) -> None:
        led = oned.state is RaftState.LEADER
        oned.follow(term)
        if led:
            oned.heard_at = self.now
            self.surroundings.leads_no_more(oned)


def nothing() -> None:
    """An answer that comes late is of no use."""
