"""The zone as OpenNebula's API describes it: servers, Raft and the quorum."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import IntEnum
from functools import lru_cache
from urllib.parse import urlsplit

from onebaton.core.series.catalogue import supports_grpc

#: Port of ``oned``'s gRPC.
GRPC_PORT = 2634
#: The index of an empty Raft log.
EMPTY_LOG_INDEX = -1
#: FEDERATION/SERVER_ID of a server that runs alone, outside of any Raft group.
SOLO_ID = -1


class RaftState(IntEnum):
    """STATE of ``one.zone.raftstatus``."""

    SOLO = 0
    CANDIDATE = 1
    FOLLOWER = 2
    LEADER = 3


@dataclass(frozen=True, slots=True)
class RaftStatus:
    """One server's own view of Raft (``one.zone.raftstatus``)."""

    server_id: int
    state: RaftState
    term: int
    voted_for: int
    commit: int
    log_index: int
    log_term: int
    fedlog_index: int


@dataclass(frozen=True, slots=True, order=True)
class Server:
    """A member of the zone.

    :param grpc: address of its gRPC, ``10.0.0.11:2634``; empty if the zone does not list it.
    :param foreseen_in: for a server that has yet to join, the term in which its id was predicted.
    """

    id: int
    name: str
    endpoint: str
    grpc: str = field(default="", compare=False)
    foreseen_in: int | None = field(default=None, compare=False)

    @property
    def address(self) -> str:
        return _host_of(self.endpoint)

    @property
    def is_solo(self) -> bool:
        """Whether it is a single front-end without Raft, which writes no log and runs no hook."""
        return self.id == SOLO_ID

    def leads_in(self, state: RaftState) -> bool:
        """Whether this server accepts the zone's writes in this state."""
        return state is (RaftState.SOLO if self.is_solo else RaftState.LEADER)

    @property
    def known_as(self) -> str:
        """Id and address, ``3@10.0.0.21``, by which other servers know it.

        For a predicted id the term is added, ``3@10.0.0.21#7``, because a server that stands for
        election forgets all servers that the zone does not list yet.
        """
        term = "" if self.foreseen_in is None else f"#{self.foreseen_in}"
        return f"{self.id}@{self.address}{term}"


@lru_cache  # planning parses the same few endpoints many times
def _host_of(endpoint: str) -> str:
    return urlsplit(endpoint).hostname or endpoint


@dataclass(frozen=True, slots=True)
class Zone:
    """``one.zone.info``: servers ordered by id."""

    id: int
    name: str
    enabled: bool
    servers: tuple[Server, ...]


@dataclass(frozen=True, slots=True)
class OnedSettings:
    """The part of ``one.system.config`` that affects a rollout."""

    federation_mode: str
    zone_id: int
    server_id: int
    election_timeout_ms: int
    broadcast_timeout_ms: int
    xmlrpc_timeout_ms: int
    log_retention: int
    master_oned: str = ""


@dataclass(frozen=True, slots=True)
class Transient:
    """An object in the middle of an operation: a ``VM`` in the state ``PROLOG``, an ``image``."""

    kind: str
    id: int
    name: str
    state: str


@dataclass(frozen=True, slots=True)
class Transients:
    """Operations in progress among ``looked_at`` objects; ``complete`` if no others exist."""

    found: tuple[Transient, ...]
    looked_at: int
    complete: bool


@dataclass(frozen=True, slots=True)
class Vip:
    """The zone's virtual address, e.g. ``10.0.0.100/24`` on ``eth0``."""

    address: str
    prefix: int
    interface: str

    @property
    def cidr(self) -> str:
        return f"{self.address}/{self.prefix}"


@dataclass(frozen=True, slots=True)
class Hypervisor:
    """A host of the zone; ``drivers`` is their release, or empty if it was never reported."""

    id: int
    name: str
    drivers: str


def majority(voters: int) -> int:
    return voters // 2 + 1


@dataclass(frozen=True, slots=True)
class Quorum:
    """How many servers vote in a zone, and how many of them were *observed* healthy.

    Raft commits a write, and elects a leader, only with a majority of all *voters*: every server
    that the zone lists, running or not. So a change is judged by its worst moment: a server that
    is **added** is assumed dead from the moment it is listed; one that is **removed** is stopped
    first and still listed; one that **restarts**, or hands over, is gone for a while. At each of
    these moments :attr:`holds` must be true.
    """

    voters: int
    healthy: int

    def __post_init__(self) -> None:
        if not 0 <= self.healthy <= self.voters:
            raise ValueError(f"{self.healthy} healthy of {self.voters} voters is impossible")

    @property
    def needed(self) -> int:
        return majority(self.voters)

    @property
    def holds(self) -> bool:
        return self.healthy >= self.needed

    @property
    def tolerance(self) -> int:
        """How many more may fail before writes stop; negative if they have stopped already."""
        return self.healthy - self.needed

    def adding(self) -> Quorum:
        """The quorum with one more voter, which counts as dead until it is seen healthy."""
        return replace(self, voters=self.voters + 1)

    def stopping(self) -> Quorum:
        """The quorum with one healthy voter stopped, and still listed."""
        return replace(self, healthy=self.healthy - 1)

    def __str__(self) -> str:
        text = f"{self.needed} of {self.voters} needed, {self.healthy} healthy seen"
        if self.tolerance < 0:
            return f"{text}, no quorum"
        if self.tolerance == 0:
            return f"{text}, survives no further failure"
        noun = "failure" if self.tolerance == 1 else "failures"
        return f"{text}, survives {self.tolerance} more {noun}"


def xmlrpc_endpoint(address: str, port: int) -> str:
    return f"http://{address}:{port}/RPC2"


def grpc_endpoint(endpoint: str, version: str) -> str:
    """The gRPC endpoint beside an XML-RPC endpoint; empty if this version has none."""
    return f"{urlsplit(endpoint).hostname}:{GRPC_PORT}" if supports_grpc(version) else ""
