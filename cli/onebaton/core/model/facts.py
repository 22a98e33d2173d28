"""Facts read from a front-end over ssh."""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum
from itertools import takewhile
from pathlib import PurePosixPath

from onebaton.core.model.image import Schema
from onebaton.core.model.references import Reference

#: Where ``oned`` looks for commands of hooks that are not absolute.
HOOKS = "/var/lib/one/remotes/hooks"
#: The vendor's hook. It takes a role, then interface and address of each virtual IP.
VENDOR_HOOK = "raft/vip.sh"
CORRUPTION_REMEDY = (
    "Stop opennebula.service there, and restore /var/lib/one/one.db from a backup, or repair it "
    "with the command .recover of sqlite3. Then run `onedb fsck`."
)
#: An address, usually with its prefix length.
_ADDRESS = re.compile(r"[0-9a-fA-F]*[.:][0-9a-fA-F.:]*(/\d+)?")


@dataclass(frozen=True, slots=True)
class Unknown:
    reason: str


@dataclass(frozen=True, slots=True)
class LogPosition:
    """A database's position in Raft's log.

    :param last_index: highest record stored; ``EMPTY_LOG_INDEX`` if there is none.
    :param last_applied: highest record that is applied. Shipping begins
        after it, never after ``last_index`` (docs/opennebula.md, "Joining").
    :param term: of the record at ``last_index``.
    :param passed_over: highest record before ``last_applied`` that is marked as unapplied. Only the
        tables tell whether the database lacks that write (``zone/divergence/check.py``).
    """

    last_index: int
    last_applied: int
    term: int
    passed_over: int | None = None


def differing_tables(ours: Mapping[str, int], theirs: Mapping[str, int]) -> list[str]:
    return sorted(t for t in ours.keys() | theirs.keys() if ours.get(t) != theirs.get(t))


class PremigrationStage(Enum):
    """The state of a database copy that is migrated before a cut-over."""

    #: The replica is set aside; its migrated one is not complete.
    REPLICATED = "warm"
    #: The migrated copy follows the replica.
    MIGRATED = "migrated"
    #: The next release's ``oned`` runs on the migrated copy, and can win no election.
    HELD = "held"
    #: It was given its real server list, and may lead.
    RELEASED = "released"


@dataclass(frozen=True, slots=True)
class PremigratedCopy:
    """A node's copies for a cut-over; ``replica`` has the old schema (``None`` if unreadable)."""

    stage: PremigrationStage
    replica: LogPosition | None


class WaitingState(Enum):
    """The state of a server that runs without taking part in Raft (``keep_waiting.sh``)."""

    STARTING = "starting"
    #: Its API answers on its own machine, and its term cannot rise.
    READY = "ready"
    #: Other servers can call it; no leader has done so yet.
    ADMITTED = "admitted"
    #: Only its firewall rules are left, and its term rises: it has to be started again.
    ABANDONED = "abandoned"


class SupervisorState(Enum):
    RUNNING = "running"
    #: An operator has stopped it.
    PAUSED = "paused"
    FAILING = "failing"
    #: An adopted machine, or a node of an earlier image.
    MISSING = "missing"


@dataclass(frozen=True, slots=True)
class FrontEndFacts:
    """The state of a node's operating system and database.

    :param server_id: FEDERATION/SERVER_ID of its ``oned.conf``; ``None`` without a file.
    :param database: its log position; ``None`` if there is no OpenNebula database.
    :param holds_vip: the node has at least one of the zone's virtual IPs.
    :param lacks_vips: the virtual IPs that it lacks although it has another one.
    :param secret_digest: SHA-256 over the shared secrets in ``/var/lib/one/.one``.
    :param known_servers: the servers that its ``oned`` knows, each as ``Server.known_as``. The list
        is read only at start-up.
    :param waiting: ``None`` unless its ``oned`` is a waiting server.
    :param has_no_voting_peers: started outside of the zone, and unable to request votes.
    :param disk_free_bytes: where MariaDB keeps its data.
    :param local_datastores: datastores or marketplaces have files on the machine's own disk, which
        would be lost with the machine. They are in ``local_directories``.
    :param bound_objects: ``host:ID`` and ``datastore:ID`` of the objects that work only while the
        front-end and the hypervisor are this one machine.
    :param election_timeout_ms: of its ``oned.conf``: ``oned`` reads it at its next start.
    :param is_reconfigured: onebaton wrote ``oned.conf`` after it last started ``oned``, which may
        therefore run with another election timeout.
    :param is_outdated: its running ``oned`` started before the operator's latest settings arrived.
    :param premigrated: if set, ``database`` and ``schema`` describe this copy.
    :param parked_at: when an operator parked its server; ``None`` if it is not parked.
    :param cluster: name of the onebaton cluster that configured it; ``None`` if none did.
    :param service_ports: name and port of each service at the virtual IP, if it holds that.
    :param down_services: the leader's units that do not run, if it holds the virtual IP.
    :param supervisor: ``None`` in a prediction.
    :param is_start_pending: ``oned`` is about to start, or waits for the supervisor.
    :param supervisor_problem: why a running supervisor cannot do its job.
    :param supervisor_actions: the time and the text of the latest ones.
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
    premigrated: PremigratedCopy | None = None
    parked_at: float | None = None
    cluster: str | None = None
    waiting: WaitingState | None = None
    has_no_voting_peers: bool = False
    is_reconfigured: bool = False
    is_outdated: bool = False
    lacks_vips: tuple[str, ...] = ()
    local_directories: tuple[str, ...] = ()
    bound_objects: tuple[str, ...] = ()
    service_ports: tuple[tuple[str, int], ...] = ()
    down_services: tuple[str, ...] = ()
    supervisor: SupervisorState | None = None
    supervisor_problem: str = ""
    is_start_pending: bool = False
    supervisor_actions: tuple[tuple[float, str], ...] = ()

    @property
    def local_places(self) -> str:
        return ", ".join(self.local_directories) or "/var/lib/one/datastores"


def describe_bound(objects: Collection[str]) -> str:
    """What has to name a hypervisor's address before ``oned`` can run on another machine."""
    settings = {"host": "the name of host", "datastore": "BRIDGE_LIST of datastore"}
    parts = (entry.partition(":") for entry in objects)
    return ", ".join(f"{settings[kind]} {number}" for kind, _, number in parts)


@dataclass(frozen=True, slots=True)
class ConfigChange:
    """What an operator changed in one configuration file of a server.

    :param conflict: why the change does not fit the next release; empty if it is carried over.
    """

    path: str
    what: str
    conflict: str = ""

    def blocks(self, accepted: Collection[str]) -> bool:
        """Whether the change conflicts, and its file or a parent directory is not ``accepted``."""
        path = PurePosixPath(self.path)
        return bool(self.conflict) and not any(path.is_relative_to(root) for root in accepted)

    def __str__(self) -> str:
        return f"{self.path}: {self.what}"


@dataclass(frozen=True, slots=True)
class Undecided:
    """An item that the servers have and new nodes would lack, without an operator's decision.

    :param item: its name in the section ``inventory``.
    :param proposed: the suggested fate.
    :param problem: the error, unless the item merely has no fate.
    :param is_lost: new nodes would lack it; otherwise they get another version of it.
    :param hint: what the operator has to know for the decision.
    """

    item: str
    what: str
    servers: tuple[str, ...]
    proposed: str = ""
    problem: str = ""
    is_lost: bool = True
    hint: str = ""

    def __str__(self) -> str:
        return f"{self.item} ({self.what}) on {', '.join(self.servers)}"


@dataclass(frozen=True, slots=True)
class ServedCertificate:
    """What a TLS service presents to a client that names no site."""

    port: int
    unit: str
    subject: str
    serial: int
    valid_from: float
    valid_until: float


@dataclass(frozen=True, slots=True)
class RaftHook:
    """RAFT_LEADER_HOOK or RAFT_FOLLOWER_HOOK in a machine's ``oned.conf``, by its ``role``.

    :param command: ``None`` if there is no such hook.
    :param executable: oneadmin may run it; ``None`` if unknown.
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
    """The result of one read-only inspection of a machine over ssh.

    :param clock_offset_s: its clock minus ours, accurate to one ssh round trip.
    :param clock_synchronised: NTP sets it; ``None`` if unknown.
    :param logdb_records: records in Raft's log; ``None`` if its database does not answer.
    :param logdb_bytes: data and indexes of that table, as MariaDB estimates them.
    :param xmlrpc_timeout_ms: from ``oned.conf``, like the next field; ``None`` if not set.
    :param has_arping: the tool that announces the virtual IP is installed.
    :param may_sudo: oneadmin may run at least one command by ``sudo -n``.
    :param may_change_addresses: oneadmin may ``sudo -n ip address add`` the virtual IP.
    :param monitor_address: NETWORK/MONITOR_ADDRESS of ``monitord.conf``.
    :param config_digests: name of each statement of ``oned.conf`` and a digest of all its values
        but PASSWD, SERVER_ID and ELECTION_TIMEOUT_MS, ordered by name; empty without a file.
    :param leftovers: descriptions of what an interrupted step left behind.
    :param encoding: DB/ENCODING of its ``oned.conf``; empty if it is not set.
    :param database_charset: the default character set of its database; empty if it is unknown.
    :param secret_files: a digest of each shared secret in ``/var/lib/one/.one``, by its name.
    :param references: what points at its own address, if it is a front-end without Raft.
    :param corruption: SQLite's error if its file is corrupt.
    :param misfits: values in that file that MariaDB cannot store unchanged and distinct.
    :param unreadable: a path in a datastore on its own disk that oneadmin cannot read.
    :param exported: a directory with such a datastore that it exports by NFS.
    :param topology: what :mod:`onebaton.core.model.topology` explains.
    :param upload_bytes: in ``/var/tmp``, if that is on the database's file system.
    :param disk_alarm: the last time in a week that this file system was nearly full.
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
    references: tuple[Reference, ...] = ()
    has_sqlite: bool = False
    corruption: str = ""
    unreadable: str = ""
    exported: str = ""
    topology: Mapping[str, str] = field(default_factory=dict)
    upload_bytes: int = 0
    disk_alarm: str = ""
    misfits: tuple[str, ...] = ()


def is_same_charset(one: str, other: str) -> bool:
    return len({{"utf8": "utf8mb3"}.get(name.lower(), name.lower()) for name in (one, other)}) == 1
