"""Backups of a zone: a dump of its database, the log from then on, and the front-ends' files.

The dump takes a while, and the zone goes on meanwhile. So the log records of that time are stored
too; ``onebaton backup --log`` adds later ones. A restored database is the dump with these records
replayed, which is the zone as it was at one moment.
"""

import json
import socket
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from urllib.parse import urlsplit

from onebaton import shell
from onebaton.backup.restic import Restic, Snapshot, Source
from onebaton.config.schema import (
    AwsConfig,
    KvmConfig,
    ModuleConfig,
    PlatformConfig,
    PodmanConfig,
)
from onebaton.errors import UnavailableError
from onebaton.model import EMPTY_LOG_INDEX, Member, SshTarget, World
from onebaton.node.configuration import File, pack_files
from onebaton.node.frontend import SshFrontEnds
from onebaton.node.mariadb import NodeDatabase
from onebaton.node.seed import dump_script
from onebaton.ports import Store
from onebaton.rollout.situation import choose_source
from onebaton.rollout.steps.proof import write_once
from onebaton.rollout.steps.step import StepContext, carriers
from onebaton.state.lock import machine_digest
from onebaton.state.store import Note
from onebaton.waiting import Pending

DATABASE, FILES, LOG = "/database.sql", "/files.tar", "/log-{first:012d}-{last:012d}.sql"
#: Names in the archive of the files.
SECRETS_FILE, CONFIGURATION_FILE, CLUSTER_FILE = "secrets.tar", "configuration.tar", "cluster.yaml"
#: Further files in it, with the results of :func:`list_servers` and :func:`place_of`.
SERVERS_FILE, PLACE_FILE = "servers.json", "place"
#: The carried files. It is empty if there are none, and older backups do not have it.
CARRIED_FILE = "carried.tar"
#: Tags of the stored files: the backup that each belongs to, the schema of the database, and the
#: term of the last record of a part of the log.
NAME, SCHEMA, VERSION, TERM = "backup", "schema", "version", "term"
#: For a dump of the database, however slowly it is read.
DUMP_TIMEOUT_S = 24 * 3600.0
SHORT_TIMEOUT_S = 30.0


@dataclass(frozen=True, slots=True)
class LogPart:
    """Records of Raft's log. A part begins with the record that the one before ends with."""

    snapshot: Snapshot
    first: int
    last: int

    @property
    def term(self) -> int:
        """The Raft term of its last record."""
        return int(self.snapshot.tags[TERM])


@dataclass(frozen=True, slots=True)
class Backup:
    """One whole backup.

    :param name: the time of its beginning, in UTC.
    """

    name: str
    database: Snapshot
    files: Snapshot
    log: tuple[LogPart, ...]

    @property
    def holds_until(self) -> float:
        """It has every write that was acknowledged before this time, in seconds since 1970."""
        return self.log[-1].snapshot.at

    @property
    def log_index(self) -> int:
        return self.log[-1].last

    @property
    def version(self) -> str:
        return self.database.tags[VERSION]

    @property
    def schema(self) -> str:
        return self.database.tags[SCHEMA]

    @property
    def snapshots(self) -> tuple[Snapshot, ...]:
        return (self.files, self.database, *(part.snapshot for part in self.log))


def read_backups(snapshots: Sequence[Snapshot]) -> tuple[Backup, ...]:
    """The whole backups among what is stored, the oldest first.

    One that was broken off lacks its files, and is left out. So are parts of the log after a gap.
    """
    found = []
    for name in sorted({one.tags.get(NAME, "") for one in snapshots} - {""}):
        own = {one.path: one for one in snapshots if one.tags.get(NAME) == name}
        log = tuple(_continuous(_log_parts(own.values())))
        if DATABASE in own and FILES in own and log:
            found.append(Backup(name, own[DATABASE], own[FILES], log))
    return tuple(found)


def choose_outdated(
    whole: Sequence[Backup], stored: Sequence[Snapshot], outdated: Collection[str]
) -> frozenset[str]:
    """Names of the backups to remove: outdated ones, and what is left of those that broke off.

    :param outdated: ids of files of whole backups that the retention rules do not keep.
    """
    names = {backup.name for backup in whole}
    if not names:
        return frozenset()
    others = {one.tags[NAME] for one in stored if NAME in one.tags} - names
    # One that is later than the newest whole one may be under way.
    broken = {name for name in others if name < max(names)}
    return frozenset(broken | {one.name for one in whole if one.files.id in outdated})


def _log_parts(snapshots: Iterable[Snapshot]) -> Iterator[LogPart]:
    for one in snapshots:
        if one.path.startswith("/log-"):
            _, first, last = one.path.removesuffix(".sql").split("-")
            yield LogPart(one, int(first), int(last))


def _continuous(parts: Iterable[LogPart]) -> Iterator[LogPart]:
    """The parts in the order in which they were stored, up to a gap."""
    reached = None
    for part in sorted(parts, key=lambda part: part.snapshot.at):
        if reached is not None and part.first > reached:
            return
        reached = part.last
        yield part


@dataclass(frozen=True, slots=True)
class LatestBackup:
    """The state's note of the newest backup, so that `status` need not open the repository.

    :param name: of the backup.
    :param own: name of the last backup that this zone made. Empty after a restore: the log of a
        restored zone no longer continues that of any backup.
    :param drilled_at: when it, or an earlier one, was last restored to try it; 0 if never.
    :param drill: how that ended, in words.
    """

    name: str
    holds_until: float
    drilled_at: float = 0.0
    drill: str = ""
    own: str = ""


def latest(store: Store) -> Note[LatestBackup]:
    return Note(
        store,
        LatestBackup,
        key="backup.json",
        about="the note of the last backup",
        resolution="Remove it: the next backup writes it anew.",
    )


@dataclass(frozen=True, slots=True)
class BackupTaker:
    """Takes backups of a living zone, from a follower if there is one.

    :param pace_mib_s: how fast the database is read at most, in MiB a second.
    """

    ctx: StepContext
    frontends: SshFrontEnds
    restic: Restic
    pace_mib_s: float

    @property
    def _database(self) -> str:
        return self.frontends.config.database.name

    def take(self, world: World, cluster_yaml: bytes, place: str) -> Backup:
        """Store a whole backup. The files come last: without them it counts as broken off.

        :param cluster_yaml: the zone's configuration file.
        :param place: the result of :func:`place_of`.
        """
        member = choose_source(world)
        source, begin = member.host, self.ctx.clock.now()
        name = datetime.fromtimestamp(begin, UTC).strftime("%Y%m%dT%H%M%S")
        self.ctx.reporter.progress(f"reading the files of {source.name}")
        files = self.frontends.read_files(source, carriers(world, [source]))
        archive = {
            SECRETS_FILE: File(files.secrets),
            CONFIGURATION_FILE: File(files.configuration),
            CARRIED_FILE: File(files.carried),
            CLUSTER_FILE: File(cluster_yaml),
            SERVERS_FILE: File(json.dumps(list_servers(world)).encode()),
            PLACE_FILE: File(place.encode()),
        }
        # The dump holds at least these records; what follows them is stored after it.
        first = self.frontends.log_position(source).last_applied
        tags = {NAME: name, SCHEMA: schema_of(member), VERSION: str(member.version)}
        script = dump_script(self._database, "none", pace_mib_s=self.pace_mib_s)
        self.restic.save_large(DATABASE, self._dump(source, script), at=begin, tags=tags)
        self._store_log(world, source, name, first)
        self.restic.save(FILES, pack_files(archive), at=begin, tags={NAME: name})
        return self._read(name)

    def add_log(self, world: World, backup: Backup) -> Backup | None:
        """Store the log records since a backup.

        :returns: ``None`` if the zone's log does not go on from there: its schema was changed, it
            was restored, or the records in between are gone.
        """
        member, last = choose_source(world), backup.log[-1]
        if schema_of(member) != backup.schema or self._term(member.host, last.last) != last.term:
            return None
        self._store_log(world, member.host, backup.name, last.last)
        return self._read(backup.name)

    def _read(self, name: str) -> Backup:
        return next(one for one in read_backups(self.restic.snapshots()) if one.name == name)

    def _store_log(self, world: World, source: SshTarget, name: str, first: int) -> None:
        """Store the log from a record on, with every write that was acknowledged before now."""
        at = self.ctx.clock.now()
        last = self._reach_leader(world, source)
        script = shell.script("node/dump_log.sh", database=self._database, first=first, last=last)
        tags = {NAME: name, TERM: str(self._term(source, last))}
        path = LOG.format(first=first, last=last)
        self.restic.save(path, self._dump(source, script), at=at, tags=tags)

    def _dump(self, source: SshTarget, script: str) -> Source:
        return lambda: self.frontends.ssh.pipe(
            source, script, stdin=False, timeout_s=DUMP_TIMEOUT_S
        )

    def _reach_leader(self, world: World, source: SshTarget) -> int:
        """Wait until a follower has applied what the leader has now; returns its log index."""
        ctx, leader, before = self.ctx, world.leader, EMPTY_LOG_INDEX
        if leader is None:
            raise UnavailableError(
                "the zone has no leader", resolution="Look at it with 'onebaton status'."
            )
        desired = ctx.api.raft_status(leader.server.endpoint).log_index

        def poll() -> int | Pending:
            nonlocal before
            reached = self.frontends.log_position(source).last_applied
            if reached >= desired:
                return reached
            if reached == before:
                # In a quiet zone, a follower moves on only with the next write.
                write_once(ctx, ctx.vip_endpoint)
            before = reached
            return Pending(f"{source.name} at {reached} of {desired}")

        what = f"{source.name} to have all records"
        return ctx.wait_for(what, poll, timeout_s=ctx.timeouts.catch_up_s)

    def _term(self, host: SshTarget, index: int) -> int | None:
        """Term of a log record; ``None`` if the machine does not have it (any more)."""
        rows = NodeDatabase(self.frontends.ssh, host, self._database).rows(
            f"SELECT term FROM logdb WHERE log_index = {index} AND applied = 1",  # noqa: S608 - a number
            what="reading the log",
            timeout_s=SHORT_TIMEOUT_S,
        )
        return int(rows[0][0]) if rows else None


def list_servers(world: World) -> list[tuple[str, str, bool]]:
    """Name and address of each server, and whether onebaton made its machine."""
    return [
        (member.server.name, member.server.address, member.node is not None)
        for member in world.members
    ]


def place_of(platform: PlatformConfig) -> str:
    """Where a platform's machines are. A restore at another place cannot see whether they run."""
    here = machine_digest() or socket.gethostname()
    match platform:
        case AwsConfig(region=region, vpc_id=vpc):
            return f"{vpc} in {region}"
        case KvmConfig(hosts=hosts):
            local = any(not urlsplit(host).hostname for host in hosts)
            return " ".join([*sorted(hosts), *([here] if local else [])])
        case ModuleConfig(inventory=inventory, settings=settings):
            return json.dumps([inventory, settings], sort_keys=True, default=str)
        case PodmanConfig():
            return here


def schema_of(member: Member) -> str:
    """The schema of a member's database, as backups name it."""
    return str(member.facts.schema) if member.facts is not None else ""
