"""What the supervisor knows of its node and of the other servers at one moment."""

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
    """What a server says of itself.

    :param commit: it knows that a majority has the records up to this one.
    :param log_term: the term of its last record.
    """

    server_id: int
    role: Role
    term: int
    commit: int = 0
    log_term: int = 0


@dataclass(frozen=True, slots=True)
class Peer:
    """Another server of the zone.

    :param status: ``None`` without a fresh answer.
    :param is_refusing: its machine runs, but no ``oned`` listens there.
    :param absent_s: since its last answer, its last refusal, and its last packet to this server.
    :param is_isolated: this node's ``oned`` neither calls it nor hears it.
    :param is_denying: its ``oned`` answers, but does not tell its status.
    :param has_returned: it was silent in the previous observation, and is not in this one.
    """

    address: str
    status: Status | None = None
    is_refusing: bool = False
    absent_s: float = 0.0
    is_isolated: bool = False
    is_denying: bool = False
    has_returned: bool = False

    @property
    def is_silent(self) -> bool:
        return self.status is None and not (self.is_refusing or self.is_denying)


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
class Comparison:
    """The tail against the leader's log.

    :param conflict: the first record of the tail that the zone has never accepted.
    """

    conflict: int | None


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
    #: It was stopped by a signal.
    SUSPENDED = auto()
    #: It has ended, and systemd has yet to notice.
    ENDED = auto()


@dataclass(frozen=True, slots=True)
class Observation:
    """One look. A duration never includes time in which the supervisor itself stood still.

    :param is_listening: the port of this node's ``oned`` is open, or does not answer at all.
    :param log: ``None`` if the database has not answered lately.
    :param peers: empty if they are unknown, or if the zone does not list this server.
    :param comparison: made only before ``oned`` listens, with a leader of a later term.
    :param database_down_s: for how long MariaDB has not answered.
    :param idle_s: since the last record was applied.
    :param leaderless_s: for how long this running server has seen no leader with a majority.
    :param has_any_address: of the virtual IPs; ``has_all_addresses`` likewise.
    :param missing_services: units that a leader needs, and that do not run.
    :param running_services: units that only a leader may run.
    :param is_successor: a planned step has chosen it as the next leader, and runs its services.
    :param has_yielded: it has stepped down for a skipped record, or onebaton has compared its data.
    :param may_have_led: it has led or booted since it last hid its disks.
    :param refused: the servers that this node's ``oned`` cannot call, besides the isolated ones.
    :param is_closed: no other server can call this node's ``oned``.
    """

    mode: Mode
    address: str
    server_id: int
    election_s: float
    process: Process
    status: Status | None = None
    is_listening: bool = False
    log: Log | None = None
    peers: tuple[Peer, ...] = ()
    comparison: Comparison | None = None
    database_down_s: float = 0.0
    idle_s: float = 0.0
    leaderless_s: float = 0.0
    free_mib: int | None = None
    has_any_address: bool = False
    has_all_addresses: bool = False
    missing_services: tuple[str, ...] = ()
    running_services: tuple[str, ...] = ()
    is_successor: bool = False
    has_yielded: bool = False
    may_have_led: bool = False
    is_hiding: bool = False
    refused: frozenset[str] = frozenset()
    is_closed: bool = False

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
    def statuses(self) -> dict[str, Status]:
        """The fresh answers by address, including this server's own."""
        found = {peer.address: peer.status for peer in self.peers} | {self.address: self.status}
        return {address: status for address, status in found.items() if status is not None}

    @property
    def roles(self) -> set[Role]:
        return {status.role for status in self.statuses.values()}

    def find_leader(self, *, without: str = "") -> tuple[str, Status] | None:
        """The server that a majority follows, even without the one at that address."""
        statuses = {at: one for at, one in self.statuses.items() if at != without}
        for address, status in statuses.items():
            in_step = [
                other
                for other in statuses.values()
                if other.term == status.term and other.role is not Role.CANDIDATE
            ]
            if status.role is Role.LEADER and len(in_step) >= self.majority:
                return address, status
        return None
