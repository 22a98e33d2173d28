"""What the supervisor knows of its node and of the other servers at one moment."""

import math
from dataclasses import dataclass
from enum import Enum, IntEnum, auto

#: An answer that is older than this many seconds says nothing about the present.
FRESH_S = 1.5
#: A server takes this term from the answer of one that cannot check its login. The next one is 0.
NO_TERM = 2**32 - 1


class Role(IntEnum):
    """``STATE`` of ``one.zone.raftstatus``."""

    SOLO = 0
    CANDIDATE = 1
    FOLLOWER = 2
    LEADER = 3


@dataclass(frozen=True, slots=True)
class Status:
    """What a server says of itself, and of its last record."""

    server_id: int
    role: Role
    term: int
    last_index: int = 0
    last_term: int = 0


class Presence(Enum):
    """Whether an ``oned`` answers at all, even with an error."""

    UNKNOWN = auto()
    ANSWERS = auto()
    #: Its machine runs, but nothing listens there.
    REFUSES = auto()
    #: Its machine accepts the connection, but it is frozen or has no free connection.
    HANGS = auto()
    UNREACHABLE = auto()

    @property
    def is_silent(self) -> bool:
        return self in (Presence.HANGS, Presence.UNREACHABLE)


@dataclass(frozen=True, slots=True)
class Peer:
    """Another server of the zone.

    :param status: ``None`` without a fresh answer. A settled supervisor does not ask.
    :param unconfirmed_s: since it last accepted a heartbeat or a record of this node's ``oned``.
    :param has_returned: it has been silent and unconfirmed for long, and has just answered.
    """

    address: str
    presence: Presence = Presence.ANSWERS
    status: Status | None = None
    unconfirmed_s: float = 0.0
    has_returned: bool = False


@dataclass(frozen=True, slots=True)
class Log:
    """Raft's state in this node's database.

    :param tail_term: the term of the first record after ``last_applied``, if there is one. Those
        records are the *tail*.
    :param has_skipped: the first record of a term was never applied, although later ones were.
    :param last_term: the term of the record at ``last_index``.
    """

    term: int
    voted_for: int
    last_applied: int
    last_index: int
    tail_term: int | None = None
    has_skipped: bool = False
    last_term: int = 0


@dataclass(frozen=True, slots=True)
class Filter:
    """The parameters of the packet filter, which ``filter_rules.py`` describes.

    :param peers: only their packets are judged.
    :param term: while this server leads, it gets only those refusals that name this term.
    :param distrusted: their heartbeats are rejected, except those of ``trusted_term``.
    :param refused: this node's ``oned`` cannot call them.
    """

    peers: frozenset[str] = frozenset()
    term: int = 0
    distrusted: frozenset[str] = frozenset()
    trusted_term: int = 0
    refused: frozenset[str] = frozenset()


class Mode(Enum):
    #: opennebula.service is enabled: the server is a member of its zone.
    MEMBER = auto()
    #: The unit is masked: the server is parked or kept, or a planned step is stopping it.
    RETIRED = auto()
    #: The node is new, or a planned step holds its server.
    HANDS_OFF = auto()


class Process(Enum):
    NONE = auto()
    #: A start of the unit waits for the supervisor.
    AT_GATE = auto()
    RUNNING = auto()
    #: It has ended, and systemd has yet to notice.
    ENDED = auto()


@dataclass(frozen=True, slots=True)
class Node:
    """The supervisor's own machine.

    :param filter: ``None`` if it is not loaded; ``filter_error`` then says why, after an attempt.
    :param is_loading: ``oned`` is starting its drivers, and its election timer already runs.
    :param holds_election: ``HoldElection`` is in force.
    :param has_led: ``oned`` has got a vote or sent a heartbeat, so the filter protects it.
    :param has_failed_update: since the last look, a leader has logged a write that it gave up.
    :param has_any_address: of the virtual IPs; ``has_all_addresses`` likewise.
    :param missing_services: units that a leader needs, and that do not run.
    :param running_services: units that only a leader may run.
    :param is_successor: a planned step has chosen it as the next leader, and runs its services.
    :param has_yielded: it has stepped down for a skipped record, or onebaton has compared its data.
    :param may_have_led: it has led or booted since it last hid its disks.
    :param problem: what the supervisor has last reported of itself.
    """

    mode: Mode
    address: str
    server_id: int
    election_s: float
    heartbeat_s: float
    process: Process
    filter: Filter | None = Filter()
    filter_error: str = ""
    is_loading: bool = False
    holds_election: bool = False
    has_led: bool = False
    has_failed_update: bool = False
    free_mib: int | None = None
    has_any_address: bool = False
    has_all_addresses: bool = False
    missing_services: tuple[str, ...] = ()
    running_services: tuple[str, ...] = ()
    is_successor: bool = False
    has_yielded: bool = False
    may_have_led: bool = False
    is_hiding: bool = False
    problem: str = ""


@dataclass(frozen=True, slots=True)
class Observation:
    """One look. The durations come from Raft's own packets, which the kernel notes.

    :param is_listening: the port of this node's ``oned`` is open, or does not answer at all.
    :param is_blocked: ``oned`` does not tell its status, because it waits for its database.
    :param is_denied: ``oned`` refuses the login in ``one_auth``.
    :param log: ``None`` if it could not be read lately.
    :param is_database_down: MariaDB does not answer, not even with an error.
    :param peers: empty if they are unknown, or if the zone does not list this server.
    :param has_foreign_peers: the zone lists servers that cannot be called by HTTP and IPv4.
    :param unheard_s: since ``oned`` last accepted a call of Raft, or began to listen.
    :param has_heard: it has accepted one.
    :param is_warming_up: its election timer still has 15 s more, which a postponement would end.
    :param has_ended_held: its previous start has ended under ``HoldElection``, without an API.
    :param unchallenged_s: since the filter last kept something from this leader.
    :param is_rejecting: the filter has just rejected a distrusted heartbeat.
    :param stalled_s: for how long the tail's first record has been waiting.
    :param earlier_term: ``term`` of the previous observation.
    """

    node: Node
    status: Status | None = None
    is_listening: bool = False
    is_blocked: bool = False
    is_denied: bool = False
    log: Log | None = None
    is_database_down: bool = False
    peers: tuple[Peer, ...] = ()
    has_foreign_peers: bool = False
    unheard_s: float = 0.0
    is_warming_up: bool = False
    has_heard: bool = True
    has_ended_held: bool = False
    unchallenged_s: float = math.inf
    is_rejecting: bool = False
    stalled_s: float = 0.0
    earlier_term: int = 0

    @property
    def majority(self) -> int:
        return (len(self.peers) + 1) // 2 + 1

    @property
    def can_be_outvoted(self) -> bool:
        """Whether the other servers are enough to elect a leader."""
        return len(self.peers) >= self.majority

    @property
    def role(self) -> Role | None:
        return self.status.role if self.status is not None else None

    @property
    def is_member(self) -> bool:
        """Whether this server takes part in Raft, and no planned step controls it."""
        return (
            self.node.mode is Mode.MEMBER
            and self.node.server_id >= 0
            and self.role is not Role.SOLO
        )

    @property
    def leads(self) -> bool:
        return self.node.process is Process.RUNNING and (
            self.node.has_led or self.role is Role.LEADER
        )

    @property
    def term(self) -> int:
        """A new term is stored only after ``oned`` has taken it."""
        known = (one.term for one in (self.status, self.log) if one is not None)
        return max(known, default=self.earlier_term)

    @property
    def quiet_s(self) -> float:
        """Two heartbeats are missing after so long."""
        return 2.5 * self.node.heartbeat_s

    @property
    def no_quorum_s(self) -> float:
        """Since a majority last confirmed this server as its leader."""
        return sorted([0.0, *(peer.unconfirmed_s for peer in self.peers)])[self.majority - 1]

    @property
    def statuses(self) -> list[Status]:
        """The fresh answers of the other servers."""
        return [peer.status for peer in self.peers if peer.status is not None]

    def find_leader(self, *, with_me: bool = False) -> Status | None:
        """Another server that a majority follows."""
        statuses = self.statuses
        voters = [*statuses, self.status] if with_me and self.status is not None else statuses
        for status in statuses:
            in_step = sum(
                one.term == status.term and one.role is not Role.CANDIDATE for one in voters
            )
            if status.role is Role.LEADER and in_step >= self.majority:
                return status
        return None
