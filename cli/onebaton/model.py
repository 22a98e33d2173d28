"""The records that every part of the tool knows: plain values, no I/O.

Everything here is immutable. Times are seconds since the epoch, in UTC, unless a name says
otherwise; log indexes and terms are Raft's.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, IntEnum, StrEnum
from functools import lru_cache
from itertools import takewhile
from pathlib import PurePosixPath
from urllib.parse import urlsplit

#: Port of ``oned``'s gRPC.
GRPC_PORT = 2634
#: What Raft's log holds before anything was written.
EMPTY_LOG_INDEX = -1
#: Where ``oned`` looks for commands of hooks that are not absolute.
HOOKS = "/var/lib/one/remotes/hooks"
#: The vendor's hook. It takes a role, then interface and address of each virtual IP.
VENDORS_HOOK = "raft/vip.sh"
#: An address, mostly with its prefix.
_ADDRESS = re.compile(r"[0-9a-fA-F]*[.:][0-9a-fA-F.:]*(/\d+)?")


class Secret:
    """A text that never shows itself: not in ``repr``, ``str``, formats, logs or JSON."""

    __slots__ = ("_value",)

    def __init__(self, value: str) -> None:
        self._value = value

    def reveal(self) -> str:
        """The text itself; call it only where it is sent to its destination."""
        return self._value

    def __repr__(self) -> str:
        return "Secret('***')"

    __str__ = __repr__

    def __format__(self, spec: str) -> str:
        return format(repr(self), spec)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and other._value == self._value

    def __hash__(self) -> int:
        return hash(self._value)

    def __reduce__(self) -> tuple[type, tuple[str]]:
        raise TypeError("a secret is not pickled")


class RaftState(IntEnum):
    """STATE of ``one.zone.raftstatus``."""

    SOLO = 0
    CANDIDATE = 1
    FOLLOWER = 2
    LEADER = 3


@dataclass(frozen=True, slots=True)
class RaftStatus:
    """What one server says of itself (``one.zone.raftstatus``)."""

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
    :param foreseen_in: of a server that has yet to join: Raft's term when its id was foreseen.
    """

    id: int
    name: str
    endpoint: str
    grpc: str = field(default="", compare=False)
    foreseen_in: int | None = field(default=None, compare=False)

    @property
    def address(self) -> str:
        """Host part of the endpoint (an IP address or a name)."""
        return _host_of(self.endpoint)

    @property
    def known_as(self) -> str:
        """Id and address, ``3@10.0.0.21``, by which other servers know it.

        If it was only foreseen, the term is added, ``3@10.0.0.21#7``, because a server that stands
        for election forgets all servers that the zone does not list yet.
        """
        term = "" if self.foreseen_in is None else f"#{self.foreseen_in}"
        return f"{self.id}@{self.address}{term}"


@lru_cache  # planning asks for the same few again and again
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
    """The part of ``one.system.config`` that decides about a rollout."""

    federation_mode: str
    zone_id: int
    server_id: int
    election_timeout_ms: int
    broadcast_timeout_ms: int
    xmlrpc_timeout_ms: int
    log_retention: int


@dataclass(frozen=True, slots=True)
class Transient:
    """An object in the middle of an operation: a ``VM`` in the state ``PROLOG``, an ``image``."""

    kind: str
    id: int
    name: str
    state: str


@dataclass(frozen=True, slots=True)
class Transients:
    """Operations in progress.

    :param looked_at: number of active VMs and images that were read.
    :param complete: there were no others.
    """

    found: tuple[Transient, ...]
    looked_at: int
    complete: bool


@dataclass(frozen=True, slots=True)
class Schema:
    """Database versions that ``oned`` compares as strings (``onedb version``)."""

    shared: str
    local: str

    def __str__(self) -> str:
        return self.shared if self.shared == self.local else f"{self.shared}/{self.local}"


#: The schema of an image before its ``oned`` was asked for it.
UNKNOWN_SCHEMA = Schema("", "")


@dataclass(frozen=True, slots=True)
class Image:
    """One entry of the image catalogue.

    :param name: a container image's tag or an AMI's name; each bake gives a new one.
    :param digest: identifies the content: ``sha256:…``, or an AMI's id.
    :param schema: which its ``oned`` requires; ``UNKNOWN_SCHEMA`` until it was booted and asked.
    :param built_at: ISO 8601, UTC.
    """

    name: str
    digest: str
    version: str
    schema: Schema
    platform: str
    base: str
    recipe_digest: str
    built_at: str
    packer_version: str

    @property
    def short(self) -> str:
        return short_name(self.name)


#: How the name of a baked image ends: its version, when and by which recipe it was baked, its id.
_BAKED = re.compile(r"(\d+(?:\.\d+)+)-\d{14}-[0-9a-f]{12}-([0-9a-f]{4})(?:\.qcow2)?$")


def short_name(image: str) -> str:
    """The name of an image as people see and type it: version and id, e.g. ``6.10.5-9f3a``.

    A name that the owner of an image gave stays as it is.
    """
    baked = _BAKED.search(image)
    return "-".join(baked.groups()) if baked is not None else image


@dataclass(frozen=True, slots=True, order=True)
class Host:
    """Where a node is reached: its name (for people) and its address (for ssh).

    :param identity: of the machine: a later one at the same address has another. Its ssh host key
        is stored under it.
    """

    name: str
    address: str
    identity: str = ""


#: File in the local folder that holds the zone's machines as they were seen last.
MACHINES = "machines.json"


@dataclass(frozen=True, slots=True)
class NodeSpec:
    """A node that the platform is asked to hold."""

    name: str
    address: str
    image: str
    image_digest: str
    generation: str


class NodeState(Enum):
    """What the platform sees of a node."""

    RUNNING = "running"
    STOPPED = "stopped"
    #: The platform's records list it, but there is no such machine.
    VANISHED = "vanished"


@dataclass(frozen=True, slots=True)
class Node:
    """A node as the platform sees it."""

    spec: NodeSpec
    state: NodeState
    #: The machine's own identity: another one after each replacement.
    instance: str = ""

    @property
    def host(self) -> Host:
        return Host(self.spec.name, self.spec.address, self.instance)


def node_at(address: str, nodes: Iterable[Node]) -> Node | None:
    """The node at an address; if there are several, one that runs."""
    there = (node for node in nodes if node.spec.address == address)
    return max(there, key=lambda node: node.state is NodeState.RUNNING, default=None)


def machine_of(server: Server, nodes: Sequence[Node]) -> Host:
    """The machine of a server, under a name that no other machine has."""
    node = node_at(server.address, nodes)
    if node is not None:
        return node.host
    if any(other.spec.name == server.name for other in nodes):
        return Host(server.address, server.address)
    return Host(server.name, server.address)


@dataclass(frozen=True, slots=True)
class LogPosition:
    """A database's position in Raft's log.

    :param last_index: highest record stored; ``EMPTY_LOG_INDEX`` if there is none.
    :param last_applied: highest record below which everything is applied. Shipping begins
        after it, never after ``last_index`` (docs/opennebula.md, "Joining").
    :param term: of the record at ``last_index``.
    :param passed_over: lowest record that was not applied although a later one was. Only a deposed
        leader has one: it lacks what the zone agreed on instead (docs/opennebula.md, "Joining").
    """

    last_index: int
    last_applied: int
    term: int
    passed_over: int | None = None


class AheadStage(Enum):
    """How far a node is with a copy of the zone that is migrated ahead of a cut-over."""

    #: The warm copy is set aside; its migrated one is not complete.
    WARM = "warm"
    #: The migrated copy follows the warm one.
    MIGRATED = "migrated"
    #: The next release's ``oned`` runs on the migrated copy, and can win no election.
    HELD = "held"
    #: It was given its real server list, and may lead.
    RELEASED = "released"


@dataclass(frozen=True, slots=True)
class Ahead:
    """What a node holds besides its own database on the way to a cut-over.

    :param warm: log position of the warm copy (the zone's schema); ``None`` if unreadable.
    """

    stage: AheadStage
    warm: LogPosition | None


class WaitingState(Enum):
    """How far a server is that runs without taking part in Raft (``node/keep_waiting.sh``)."""

    STARTING = "starting"
    #: Its API answers on its own machine, and its term cannot rise.
    READY = "ready"
    #: Other servers can call it; no leader has done so yet.
    ADMITTED = "admitted"
    #: Only its firewall rules are left, and its term rises: it has to be started again.
    ABANDONED = "abandoned"


@dataclass(frozen=True, slots=True)
class FrontEndFacts:
    """What a node's own operating system and database say (over ssh, read-only).

    :param server_id: FEDERATION/SERVER_ID of its ``oned.conf``; ``None`` without a file.
    :param database: its log position; ``None`` if there is no OpenNebula database.
    :param holds_vip: it has at least one of the zone's virtual IPs.
    :param lacks_vips: the virtual IPs that it lacks although it has another one.
    :param secret_digest: SHA-256 over the shared secrets in ``/var/lib/one/.one``.
    :param known_servers: the servers that its ``oned`` knows, each as ``Server.known_as``. It
        reads them at its start, and learns of no later ones.
    :param waiting: how far its ``oned`` is as a waiting server; ``None`` if it is none.
    :param asks_nobody: it was started outside of the zone, and can ask no server for a vote.
    :param disk_free_bytes: where MariaDB keeps its data.
    :param local_datastores: files lie under ``/var/lib/one/datastores`` on the machine's own disk:
        they would be lost with it.
    :param election_timeout_ms: of its ``oned.conf``: ``oned`` reads it at its next start.
    :param ahead: a copy migrated ahead; if there is one, ``database`` and ``schema`` are its own.
    :param parked_at: when an operator parked its server; ``None`` if it is not parked.
    :param cluster: name of the onebaton cluster that configured it; ``None`` if none did.
    """

    oned_active: bool
    oned_masked: bool
    oned_enabled: bool
    holds_vip: bool
    server_id: int | None
    package_version: str | None
    database: LogPosition | None
    schema: Schema | None
    secret_digest: str | None
    known_servers: frozenset[str]
    disk_free_bytes: int
    database_bytes: int = 0
    election_timeout_ms: int | None = None
    local_datastores: bool = False
    ahead: Ahead | None = None
    parked_at: float | None = None
    cluster: str | None = None
    waiting: WaitingState | None = None
    asks_nobody: bool = False
    lacks_vips: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ConfigChange:
    """What an operator changed in one configuration file of a server.

    :param path: of the file.
    :param what: what was done to it, in a few words.
    :param misfit: why the change does not fit the next release; empty if it is carried over.
    """

    path: str
    what: str
    misfit: str = ""

    def blocks(self, accepted: Collection[str]) -> bool:
        """Whether it does not fit, and may not be lost either.

        :param accepted: files whose changes may be lost, or folders above them.
        """
        path = PurePosixPath(self.path)
        return bool(self.misfit) and not any(path.is_relative_to(one) for one in accepted)

    def __str__(self) -> str:
        return f"{self.path}: {self.what}"


@dataclass(frozen=True, slots=True)
class Undecided:
    """Something that servers have and new nodes would lack, although nobody decided that.

    :param item: its name in the section ``inventory``.
    :param what: says in a few words what it is.
    :param proposed: the fate that fits it.
    :param problem: what is wrong, if it is not that the item has no fate.
    :param is_lost: new nodes would lack it; otherwise they get another version of it.
    """

    item: str
    what: str
    servers: tuple[str, ...]
    proposed: str = ""
    problem: str = ""
    is_lost: bool = True

    def __str__(self) -> str:
        return f"{self.item} ({self.what}) on {', '.join(self.servers)}"


@dataclass(frozen=True, slots=True)
class RaftHook:
    """RAFT_LEADER_HOOK or RAFT_FOLLOWER_HOOK in a machine's ``oned.conf``, by its ``role``.

    :param command: ``None`` if there is no such hook.
    :param executable: oneadmin may run it; ``None`` if that is not known.
    """

    role: str
    command: str | None
    arguments: tuple[str, ...] = ()
    executable: bool | None = None

    @property
    def vips(self) -> tuple[tuple[str, str], ...]:
        """Interface and address of each virtual IP in the arguments, which follow the role.

        An address without a prefix gets /32, as it does from ``ip address add``.
        """
        words = self.arguments[1:]
        pairs = zip(words[::2], words[1::2], strict=False)
        return tuple(
            (interface, address if "/" in address or ":" in address else f"{address}/32")
            for interface, address in takewhile(lambda pair: _ADDRESS.fullmatch(pair[1]), pairs)
        )


@dataclass(frozen=True, slots=True)
class Examination:
    """One machine, as found in one read-only round trip over ssh.

    :param clock_offset_s: its clock minus ours, exact to the time of one answer over ssh.
    :param clock_synchronised: NTP sets it; ``None`` if that is not known.
    :param logdb_records: records in Raft's log; ``None`` if its database does not answer.
    :param logdb_bytes: data and indexes of that table, as MariaDB estimates them.
    :param xmlrpc_timeout_ms: of its ``oned.conf``, as the next; ``None`` if it is not set there.
    :param has_arping: the program that announces the virtual IP is installed.
    :param may_sudo: oneadmin may run at least one command by ``sudo -n``.
    :param may_change_addresses: oneadmin may ``sudo -n ip address add`` the virtual IP.
    :param monitor_address: NETWORK/MONITOR_ADDRESS of ``monitord.conf``.
    :param config_digests: name of each statement of ``oned.conf`` and a digest of all its values
        but PASSWD, SERVER_ID and ELECTION_TIMEOUT_MS, ordered by name; empty without a file.
    :param leftovers: what an interrupted step of ours left behind, in words.
    :param encoding: DB/ENCODING of its ``oned.conf``; empty if it is not set.
    :param database_charset: the default character set of its database; empty if it is unknown.
    :param secret_files: a digest of each shared secret in ``/var/lib/one/.one``, by its name.
    """

    clock_offset_s: float
    clock_synchronised: bool | None
    logdb_records: int | None
    logdb_bytes: int | None
    database_bytes: int | None
    xmlrpc_timeout_ms: int | None
    broadcast_timeout_ms: int | None
    hooks: tuple[RaftHook, ...]
    interfaces: frozenset[str]
    has_arping: bool
    may_sudo: bool
    may_change_addresses: bool
    monitor_address: str | None
    config_digests: tuple[tuple[str, str], ...]
    leftovers: tuple[str, ...] = ()
    encoding: str = ""
    database_charset: str = ""
    secret_files: Mapping[str, str] = field(default_factory=dict, repr=False)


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
    """A host of the zone, on which virtual machines run.

    :param drivers: the release of OpenNebula's drivers there; empty if it never told.
    """

    id: int
    name: str
    drivers: str


class Health(Enum):
    """Unknown is unhealthy: only what was seen healthy counts."""

    HEALTHY = "healthy"
    LAGGING = "lagging"
    UNHEALTHY = "unhealthy"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Member:
    """A server of the zone, and all that one observation found out about it.

    :param raft: ``None`` if its API did not answer.
    :param lag: records behind the leader; ``None`` if unknown.
    :param node: the node at its address; ``None`` for a machine that onebaton did not make.
    :param facts: ``None`` if ssh did not answer.
    :param problem: why it is not healthy, in words.
    """

    server: Server
    health: Health
    raft: RaftStatus | None = None
    lag: int | None = None
    node: Node | None = None
    facts: FrontEndFacts | None = None
    problem: str | None = None

    @property
    def is_leader(self) -> bool:
        return self.raft is not None and self.raft.state is RaftState.LEADER

    @property
    def version(self) -> str | None:
        """The installed release. It is not asked by API, which would answer with the leader's."""
        return self.facts.package_version if self.facts is not None else None

    @property
    def host(self) -> Host:
        if self.node is not None:
            return self.node.host
        return Host(self.server.name, self.server.address, "")


class PriorPhase(Enum):
    """How far a cut-over is."""

    #: The old servers are stopped, or are being stopped; no client writes to the new ones yet.
    CUTTING = "cutting"
    #: The new generation serves; the old one is kept, stopped and masked.
    SERVED = "served"
    #: The old generation is given up.
    FINAL = "final"


@dataclass(frozen=True, slots=True)
class Prior:
    """The old generation of a cut-over, as it was when it served.

    :param node: name of the new node that leads, or will lead.
    :param version: OpenNebula's, of the old leader; ``None`` if it is not known.
    :param image_digest: of the new nodes.
    :param way: ``stand-by`` or ``plain``.
    :param began_at: when the old servers were told to stop.
    :param cut_index: last record of the old zone's log; ``None`` until it is known.
    :param served_at: when the new generation took its first write.
    :param accepted: tables that may lose rows in it.
    """

    zone: Zone
    leader_id: int
    node: str
    schema: Schema
    version: str | None
    image_digest: str
    way: str
    phase: PriorPhase
    began_at: float
    cut_index: int | None = None
    served_at: float | None = None
    accepted: tuple[str, ...] = ()

    @property
    def addresses(self) -> frozenset[str]:
        return frozenset(server.address for server in self.zone.servers)


@dataclass(frozen=True, slots=True)
class OnedbRun:
    """A finished run of ``onedb``; ``peak_rss_bytes`` is that of its largest process."""

    status: int
    seconds: float
    peak_rss_bytes: int
    lines: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Batch:
    """What was brought into a copy that is migrated ahead.

    :param records: log records shipped into the warm database.
    :param rows: changed rows put in place, by table; deleted ones count too.
    :param reached: the log position of both databases now.
    :param migrator_s: seconds of ``onedb upgrade``; 0 if nothing changed.
    """

    records: int
    rows: Mapping[str, int]
    reached: LogPosition
    migrator_s: float


@dataclass(frozen=True, slots=True)
class Written:
    """What was written since a log index, read from the log.

    :param first_at: when the first record was applied; ``None`` if there is none.
    :param objects: changes by table, e.g. ``{"document_pool": 5}``.
    :param purged: older records were deleted from the log already, so there were more.
    """

    records: int
    first_at: float | None
    last_at: float | None
    objects: Mapping[str, int]
    purged: bool = False


@dataclass(frozen=True, slots=True)
class VirtualMachine:
    """A virtual machine in one of the zone's databases; ``host`` is where it was last, or empty."""

    name: str
    state: str
    host: str


def majority(voters: int) -> int:
    """How many of ``voters`` must agree: more than half of them."""
    return voters // 2 + 1


@dataclass(frozen=True, slots=True)
class Quorum:
    """How many servers vote in a zone, and how many of them were *seen* healthy.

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
            raise ValueError(f"{self.healthy} healthy of {self.voters} voters cannot be")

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
        """With one more voter, assumed dead until it is seen healthy."""
        return replace(self, voters=self.voters + 1)

    def stopping(self) -> Quorum:
        """With one healthy voter stopped, and still listed."""
        return replace(self, healthy=self.healthy - 1)

    def __str__(self) -> str:
        text = f"{self.needed} of {self.voters} needed, {self.healthy} healthy seen"
        if self.tolerance < 0:
            return f"{text}, no quorum"
        if self.tolerance == 0:
            return f"{text}, survives no further failure"
        return f"{text}, survives {self.tolerance} more failure{'s' * (self.tolerance > 1)}"


@dataclass(frozen=True, slots=True)
class World:
    """One observation: the zone, its members by id, the platform's nodes by name.

    :param settings: of the leader.
    :param node_facts: of nodes without a server in the zone, by node name.
    :param records_per_second: growth of the leader's log while it was observed.
    :param prior: the old generation of the last cut-over. While it is ``CUTTING`` and no server
        answers at the virtual IP, ``zone`` and ``members`` are taken from it.
    :param read_at: when the last member had answered, on the monotonic clock.
    :param unseen: why machines could not be examined, by name.
    :param vip_problem: why nobody answers at the virtual IP although the leader's machine holds it.
    """

    zone: Zone
    members: tuple[Member, ...]
    nodes: tuple[Node, ...]
    settings: OnedSettings | None
    node_facts: dict[str, FrontEndFacts] = field(default_factory=dict)
    records_per_second: float = 0.0
    prior: Prior | None = None
    read_at: float | None = field(default=None, compare=False)
    unseen: dict[str, str] = field(default_factory=dict)
    vip_problem: str = field(default="", compare=False)

    @classmethod
    def without_zone(
        cls, nodes: Iterable[Node] = (), node_facts: Mapping[str, FrontEndFacts] | None = None
    ) -> World:
        """Nodes, and a zone that has no server yet."""
        empty = Zone(id=0, name="", enabled=True, servers=())
        return cls(empty, (), tuple(nodes), None, dict(node_facts or {}))

    @property
    def leader(self) -> Member | None:
        """The one member that leads, ``None`` if there is none or more than one."""
        leaders = [m for m in self.members if m.is_leader]
        return leaders[0] if len(leaders) == 1 else None

    @property
    def quorum(self) -> Quorum:
        healthy = sum(member.health is Health.HEALTHY for member in self.members)
        return Quorum(len(self.members), healthy)

    @property
    def stalled_leader(self) -> Member | None:
        """The server that leads and holds the virtual IP, if too few others follow for a quorum.

        Its API hangs after a few writes, so that it may be known only by its machine
        (docs/opennebula.md, "A leader without a quorum").
        """
        holders = [m for m in self.members if m.facts is not None and m.facts.holds_vip]
        if len(holders) != 1 or any(m.is_leader for m in self.members if m is not holders[0]):
            return None
        holder = holders[0]
        is_running = holder.facts is not None and holder.facts.oned_active
        if not is_running or not (holder.raft is None or holder.is_leader):
            return None
        states = [m.raft.state for m in self.members if m.raft is not None]
        has_quorum = 1 + states.count(RaftState.FOLLOWER) >= majority(len(self.members))
        return None if has_quorum else holder

    @property
    def cutting(self) -> bool:
        """A cut-over has begun: the old servers are stopped, or being stopped."""
        return self.prior is not None and self.prior.phase is PriorPhase.CUTTING

    @property
    def kept_servers(self) -> tuple[Server, ...]:
        """Servers of the old generation, as long as a cut-over can be taken back."""
        if self.prior is None or self.prior.phase is PriorPhase.FINAL:
            return ()
        return self.prior.zone.servers

    def why_unseen(self, host: Host) -> str:
        return self.unseen.get(host.name, f"no answer over ssh at {host.address}")

    @property
    def vip_holders(self) -> tuple[str, ...]:
        holders = [m.host.name for m in self.members if m.facts is not None and m.facts.holds_vip]
        holders += [name for name, facts in self.node_facts.items() if facts.holds_vip]
        return tuple(dict.fromkeys(holders))

    @property
    def missing_vips(self) -> tuple[str, ...]:
        """Virtual IPs that the leader's machine lacks although it holds another one."""
        leader = self.leader
        return leader.facts.lacks_vips if leader is not None and leader.facts is not None else ()


@dataclass(frozen=True, slots=True)
class StateIdentity:
    """One version of Terraform's state: its unique ``lineage``, and how often it was written."""

    lineage: str
    serial: int

    def __str__(self) -> str:
        return f"serial {self.serial} of {self.lineage}"


@dataclass(frozen=True, slots=True)
class RecordedChange:
    """What Terraform would do to one resource.

    :param actions: ``create``, ``update``, ``delete``; ``import`` if it is only recorded.
    :param content: SHA-256 over the resource after the change, without sensitive values.
    """

    address: str
    actions: tuple[str, ...]
    content: str


@dataclass(frozen=True, slots=True)
class Preview:
    """What a platform would do.

    :param pending: for people, a line for each change; empty if there is none.
    :param changes: Terraform's saved plan, ordered by address; empty if Terraform would do
        nothing, or has to record existing machines before it can plan.
    """

    pending: tuple[str, ...]
    changes: tuple[RecordedChange, ...] = ()


class ClonePhase(StrEnum):
    """How far a clone is."""

    #: It is being made; what is on its nodes may be incomplete.
    MAKING = "making"
    #: Its copy was changed, and has to be proved before the first start.
    CHANGED = "changed"
    #: It was proved, and is being started.
    PROVED = "proved"
    #: It serves.
    READY = "ready"


def is_same_charset(one: str, other: str) -> bool:
    """Whether MariaDB means one character set by these names."""
    return len({{"utf8": "utf8mb3"}.get(name.lower(), name.lower()) for name in (one, other)}) == 1


def is_table(accepted: str) -> bool:
    """Whether a word of ``--accept-loss`` names a table, and not a file or another item."""
    return not accepted.startswith("/") and ":" not in accepted


def version_key(version: str) -> tuple[int, ...]:
    """A key that sorts releases, and versions of Debian packages: 6.10.0 comes after 6.9.1."""
    match = re.match(r"(?:\d+:)?(\d+(?:\.\d+)*)", version)
    return tuple(int(part) for part in match.group(1).split(".")) if match else ()


def speaks_grpc(version: str) -> bool:
    """Whether its ``oned`` speaks gRPC beside XML-RPC, and reads ENDPOINT_GRPC of servers."""
    return version_key(version) >= (7, 2)


def grpc_endpoint(endpoint: str, version: str) -> str:
    """Where the ``oned`` of an XML-RPC endpoint speaks gRPC; empty if its version does not."""
    return f"{urlsplit(endpoint).hostname}:{GRPC_PORT}" if speaks_grpc(version) else ""
