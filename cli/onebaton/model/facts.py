"""What was read on a front-end over ssh."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from enum import Enum
from itertools import takewhile
from pathlib import PurePosixPath

from onebaton.model.image import Schema

#: Where ``oned`` looks for commands of hooks that are not absolute.
HOOKS = "/var/lib/one/remotes/hooks"
#: The vendor's hook. It takes a role, then interface and address of each virtual IP.
VENDORS_HOOK = "raft/vip.sh"
#: An address, mostly with its prefix.
_ADDRESS = re.compile(r"[0-9a-fA-F]*[.:][0-9a-fA-F.:]*(/\d+)?")


@dataclass(frozen=True, slots=True)
class Unknown:
    """In place of something that could not be read."""

    reason: str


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


class PremigrationStage(Enum):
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
class PremigratedCopy:
    """What a node holds besides its own database on the way to a cut-over.

    :param warm: log position of the warm copy (the zone's schema); ``None`` if unreadable.
    """

    stage: PremigrationStage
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
    :param has_no_voting_peers: it was started outside of the zone, and can ask no server for a
        vote.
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
    ahead: PremigratedCopy | None = None
    parked_at: float | None = None
    cluster: str | None = None
    waiting: WaitingState | None = None
    has_no_voting_peers: bool = False
    lacks_vips: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class ConfigChange:
    """What an operator changed in one configuration file of a server.

    :param path: of the file.
    :param what: what was done to it, in a few words.
    :param conflict: why the change does not fit the next release; empty if it is carried over.
    """

    path: str
    what: str
    conflict: str = ""

    def blocks(self, accepted: Collection[str]) -> bool:
        """Whether it does not fit, and may not be lost either.

        :param accepted: files whose changes may be lost, or folders above them.
        """
        path = PurePosixPath(self.path)
        return bool(self.conflict) and not any(path.is_relative_to(one) for one in accepted)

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


def is_same_charset(one: str, other: str) -> bool:
    """Whether MariaDB means one character set by these names."""
    return len({{"utf8": "utf8mb3"}.get(name.lower(), name.lower()) for name in (one, other)}) == 1
