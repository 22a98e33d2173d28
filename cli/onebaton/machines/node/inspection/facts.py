"""Facts about front-end machines: for a plan, for the doctor, and to find drift.

Each kind is read by one script that changes nothing, on all machines at once, without Python there.
Passwords stay on the machine; most statements of ``oned.conf`` leave it as digests only.
"""

import base64
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from onebaton.core import shell
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.facts import (
    Examination,
    FrontEndFacts,
    PremigratedCopy,
    PremigrationStage,
    RaftHook,
    SupervisorState,
    Unknown,
    WaitingState,
)
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import read_references
from onebaton.core.model.secret import Secret
from onebaton.core.model.topology import read_topology
from onebaton.core.ports import Clock
from onebaton.core.util.lists import group_rows
from onebaton.machines.node import oned_conf
from onebaton.machines.node.access.answers import parse_or_raise, query_each
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.database.mariadb import SLOWEST_BYTES_S, WHOLE_S, sql, standby_names
from onebaton.machines.node.database.object_xml import UNREACHABLE_ENDPOINTS
from onebaton.machines.node.raft.raft_log import POSITION_SQL, position_of

#: States of the unit in which ``oned`` may run.
_ACTIVE = frozenset({"active", "activating", "deactivating", "reloading"})
#: By the state of the supervisor's unit, if there is one.
_SUPERVISOR = {
    "active": SupervisorState.RUNNING,
    "inactive": SupervisorState.PAUSED,
    None: SupervisorState.MISSING,
}
#: Never compared: each machine may have its own.
PASSWORD = "DB/PASSWD"  # noqa: S105 - the name of a setting
#: How many values that MariaDB cannot store are named.
NAMED_MISFITS = 20


def _settings(coded: str, file: str = "oned.conf") -> dict[str, str]:
    text = base64.b64decode(coded, validate=True).decode("utf-8", "replace")
    return oned_conf.settings(text, file=file)


def _number(text: str | None) -> int | None:
    return int(text) if text is not None else None


# For a plan


def facts_script(*, vips: str, database: str) -> str:
    questions = sql(
        "machines/node/inspection/facts.sql",
        database=database,
        # The client cannot choose the database, which may not exist.
        position=POSITION_SQL.replace("FROM logdb", f"FROM `{database}`.logdb"),
        nobody=f"%{UNREACHABLE_ENDPOINTS[0]}%",
    )
    return shell.script(
        "machines/node/inspection/facts.sh",
        vips=vips,
        database=database,
        questions=questions,
        sqlite_questions=sql("machines/node/inspection/facts_sqlite.sql"),
        replica_database=standby_names(database).replica,
        position=POSITION_SQL,
    )


def parse_facts(output: str) -> FrontEndFacts:
    values = shell.read_pairs(output)
    status, _, version = values["package"].partition(" ")
    conf = _settings(values["config"])
    position = None
    schema = None
    if "position" in values:
        position = position_of(values["position"].split())
        schema = Schema(shared=values["shared"], local=values["local"])
    directories = tuple(filter(None, values.get("stores", "").split("\t")))
    has_no_voting_peers = int(values.get("nobody", 0)) > 0 or "outside" in values
    is_masked = values["LoadState"] == "masked" or values["retired"] == "yes"
    return FrontEndFacts(
        # systemd may take seconds to clean up after a killed oned. A masked one does not come back.
        oned_active=values["ActiveState"] in _ACTIVE and not (is_masked and "ended" in values),
        oned_masked=is_masked,
        oned_enabled=values["UnitFileState"] in ("enabled", "enabled-runtime"),
        holds_vip=bool(values["vips"]),
        lacks_vips=tuple(values["lacks_vips"].split()) if values["vips"] else (),
        server_id=_number(conf.get("FEDERATION/SERVER_ID")),
        package_version=version if status == "installed" else None,
        database=position,
        schema=schema,
        secret_digest=values["secrets"] or None,
        known_servers=frozenset(values["next" if has_no_voting_peers else "known"].split()),
        disk_free_bytes=int(values["free"]),
        database_bytes=int(values["size"]),
        local_datastores=bool(directories),
        local_directories=directories,
        bound_objects=tuple(values.get("bound", "").split()),
        election_timeout_ms=_number(conf.get("RAFT/ELECTION_TIMEOUT_MS")),
        premigrated=_read_premigrated(values),
        cluster=values.get("cluster") or None,
        parked_at=float(values["parked"]) if values.get("parked") else None,
        has_no_voting_peers=has_no_voting_peers,
        is_reconfigured=bool(values.get("next", "").split()),
        is_outdated="outdated" in values,
        service_ports=_read_service_ports(values.get("services", "")),
        down_services=tuple(values.get("down", "").split()),
        supervisor=_SUPERVISOR.get(values.get("supervisor"), SupervisorState.FAILING),
        supervisor_problem=values.get("supervisor_problem", ""),
        is_start_pending=values.get("SubState") == "start-pre",
        supervisor_actions=_read_actions(values.get("actions", "")),
        waiting=WaitingState(values["waiting"]) if values["waiting"] else None,
    )


def _read_service_ports(text: str) -> tuple[tuple[str, int], ...]:
    pairs = (entry.split() for entry in text.split(",") if entry)
    return tuple((name, int(port)) for name, port in pairs)


def _read_actions(text: str) -> tuple[tuple[float, str], ...]:
    lines = (line.partition(" ") for line in text.split("\t"))
    return tuple((float(at), action) for at, _, action in lines if at.isdecimal())


def _read_premigrated(values: Mapping[str, str]) -> PremigratedCopy | None:
    if "ahead" not in values:
        return None
    # While the seeded tables are being moved to the replica, it has no position.
    replica = values.get("warm", "")
    return PremigratedCopy(
        PremigrationStage(values["ahead"]), position_of(replica.split()) if replica else None
    )


# For the doctor


@dataclass(frozen=True, slots=True)
class Examiner:
    """Collects what ``doctor`` checks on front-end machines; read-only."""

    ssh: Ssh
    config: ClusterConfig
    clock: Clock

    def examine(self, hosts: Sequence[SshTarget]) -> dict[str, Examination | Unknown]:
        return query_each(hosts, self._examine)

    def _examine(self, host: SshTarget) -> Examination:
        zone = self.config.zone
        script = shell.script(
            "machines/node/inspection/examine.sh",
            vips=" ".join(f"{vip.cidr},{vip.interface}" for vip in zone.vips),
            database=self.config.database.name,
            port=zone.port,
            old_address=host.address if host.address == zone.solo_address else "",
        )
        done = self.ssh.run(host, script, what="examining the machine")
        now = self.clock.now()
        found = parse_or_raise(
            host.name, lambda: parse_examination(done.stdout, now=now, vip=zone.vips[0].address)
        )
        return (
            self._check_sqlite(host, found) if "sqlite" in shell.read_pairs(done.stdout) else found
        )

    def _check_sqlite(self, host: SshTarget, found: Examination) -> Examination:
        script = shell.script("machines/node/inspection/check_sqlite.sh", limit=NAMED_MISFITS)
        timeout_s = WHOLE_S + (found.database_bytes or 0) / SLOWEST_BYTES_S
        output = self.ssh.run(host, script, timeout_s=timeout_s, what="checking SQLite").stdout
        rows = group_rows(output)
        misfits = rows.get("misfit", [])
        return replace(
            found,
            has_sqlite=True,
            corruption="".join(row[0] for row in rows.get("corrupt", [])),
            misfits=tuple(
                f"{table}, {key}, {column}: {why}" for table, key, column, why in misfits
            ),
        )


def parse_examination(output: str, *, now: float, vip: str = "") -> Examination:
    """Read the output of ``examine.sh``; ``now`` is this machine's time when it arrived."""
    values = shell.read_pairs(output)
    conf = _settings(values["config"]) | _settings(values["network"], "monitord.conf")
    sizes = [int(word) for word in values["sizes"].split()]
    # Without a table logdb there is no OpenNebula database, and the sizes mean nothing.
    records = int(values["records"]) if values["records"] else None
    known = records is not None and len(sizes) == 2
    digests = {key[7:]: value for key, value in values.items() if key.startswith("digest_")}
    return Examination(
        clock_offset_s=float(values["time"]) - now,
        clock_synchronised={"yes": True, "no": False}.get(values.get("NTPSynchronized", "")),
        logdb_records=records,
        logdb_bytes=sizes[0] if known else None,
        database_bytes=sizes[1] if known else None,
        xmlrpc_timeout_ms=_number(conf.get("RAFT/XMLRPC_TIMEOUT_MS")),
        broadcast_timeout_ms=_number(conf.get("RAFT/BROADCAST_TIMEOUT_MS")),
        hooks=tuple(_hook(conf, values, role) for role in ("leader", "follower")),
        interfaces=frozenset(values["interfaces"].split()),
        has_arping=values["arping"] == "yes",
        may_sudo=values["sudo"] == "yes",
        may_change_addresses=values["addresses"] == "yes",
        monitor_address=conf.get("NETWORK/MONITOR_ADDRESS"),
        config_digests=tuple(sorted(digests.items())),
        leftovers=tuple(text for key, text in values.items() if key.startswith("left_")),
        encoding=conf.get("DB/ENCODING", ""),
        database_charset=values.get("charset", ""),
        secret_files={key[7:]: text for key, text in values.items() if key.startswith("secret_")},
        references=tuple(read_references(values, vip)),
        unreadable=values.get("unreadable", ""),
        exported=values.get("exported", ""),
        topology=read_topology(values),
        upload_bytes=int(values.get("uploads") or 0),
        disk_alarm=values.get("disk_alarm", ""),
    )


def _hook(conf: Mapping[str, str], values: Mapping[str, str], role: str) -> RaftHook:
    name = role.upper()
    executable = values.get(f"executable_{name}")
    return RaftHook(
        role,
        conf.get(f"RAFT_{name}_HOOK/COMMAND"),
        tuple(conf.get(f"RAFT_{name}_HOOK/ARGUMENTS", "").split()),
        None if executable is None else executable == "yes",
    )


# To find drift


def files_script() -> str:
    return shell.script("machines/node/inspection/files.sh", managed=" ".join(oned_conf.MANAGED))


@dataclass(frozen=True, slots=True)
class NodeConfiguration:
    """A machine's configuration files as they are now.

    :param settings: of ``oned.conf``, those that onebaton sets, without passwords, e.g.
        ``("RAFT/LOG_RETENTION", "250000")`` or ``("PORT", "2633")``.
    :param statements: every other statement of ``oned.conf``: name, and digest of all its values.
    :param packaged: the same for the file that came with the image; empty if it was not kept.
    :param monitor_address: NETWORK/MONITOR_ADDRESS of ``monitord.conf``.
    :param files: everything else directly in ``/etc/one`` and ``/var/lib/one/remotes``: path, and
        digest of all that is below it.
    """

    settings: tuple[tuple[str, str], ...]
    statements: tuple[tuple[str, str], ...]
    packaged: tuple[tuple[str, str], ...]
    monitor_address: str | None
    files: tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Configurations:
    ssh: Ssh
    config: ClusterConfig

    def read(self, hosts: Sequence[SshTarget]) -> dict[str, NodeConfiguration | Unknown]:
        return query_each(hosts, self._read)

    def _read(self, host: SshTarget) -> NodeConfiguration:
        done = self.ssh.run(host, files_script(), timeout_s=60, what="reading configuration files")
        return parse_or_raise(host.name, lambda: parse_configuration(done.stdout))

    def settings(self, *, server_id: int) -> Mapping[str, str]:
        """The settings that onebaton would write to a server's ``oned.conf``, without passwords."""
        managed = oned_conf.render_managed(
            self.config,
            password=Secret(""),
            server_id=server_id,
            election_timeout_ms=self.config.oned.election_timeout_ms,
        )
        found = oned_conf.settings(managed, file="the rendered part of oned.conf")
        free = (PASSWORD, *oned_conf.DEFAULTS)
        return {name: value for name, value in found.items() if name not in free}


def parse_configuration(output: str) -> NodeConfiguration:
    lines = [line.split("\t", 2) for line in output.splitlines()]
    if lines[-1] != ["end"]:
        raise ValueError("its end is missing")
    found: dict[str, dict[str, str]] = {}
    # Other lines may come from a start-up file of the shell.
    for kind, name, value in (line for line in lines if len(line) == 3):
        found.setdefault(kind, {})[name] = value

    def of(kind: str) -> tuple[tuple[str, str], ...]:
        return tuple(sorted(found.get(kind, {}).items()))

    settings = _settings(found["decided"][""])
    monitor = _settings(found["network"][""], "monitord.conf")
    return NodeConfiguration(
        settings=tuple(sorted((k, v) for k, v in settings.items() if k != PASSWORD)),
        statements=of("statement"),
        packaged=of("packaged"),
        monitor_address=monitor.get("NETWORK/MONITOR_ADDRESS"),
        files=of("file"),
    )
