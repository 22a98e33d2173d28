"""Backups of a zone: a database dump, the Raft log since the dump, and the front-ends' files.

The zone keeps serving during the dump, so the log records of that period are stored too; ``onebaton
backup --log`` adds later ones. Replaying them on the dump gives a consistent state. Each part of
the log names the catalogue of the leader's disks and images as they were at its end.
"""

import json
import socket
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from urllib.parse import urlsplit

from onebaton.core import shell
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ModuleConfig, PlatformConfig
from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import EMPTY_LOG_INDEX
from onebaton.core.ports import Store
from onebaton.core.state.lock import machine_digest
from onebaton.core.state.store import Note
from onebaton.machines.frontends import SshFrontEnds
from onebaton.machines.node.database.mariadb import NodeDatabase
from onebaton.machines.node.files import File, pack_files
from onebaton.machines.node.seeding.seed import dump_script
from onebaton.maintenance.backup.leader_disks import LeaderDisks
from onebaton.maintenance.backup.restic import Restic, Snapshot, Source
from onebaton.upgrade.rollout.observed import choose_source
from onebaton.upgrade.rollout.steps.proof import write_once
from onebaton.upgrade.rollout.steps.step import StepContext, inventory_sources

DATABASE, FILES, LOG = "/database.sql", "/files.tar", "/log-{first:012d}-{last:012d}.sql"
#: Names in the archive of the files.
SECRETS_FILE, CONFIGURATION_FILE, CLUSTER_FILE = "secrets.tar", "configuration.tar", "cluster.yaml"
#: Additional files in it, with the results of :func:`list_servers` and :func:`place_of`.
SERVERS_FILE, PLACE_FILE = "servers.json", "place"
#: The carried files. It is empty if there are none, and older backups do not have it.
CARRIED_FILE = "carried.tar"
#: Snapshot tags: the backup's name, the database schema, and the term of a log part's last record.
NAME, SCHEMA, VERSION, TERM = "backup", "schema", "version", "term"
#: The tag of a log part with its catalogue's path. Without it, the backup has no disks.
DISKS = "disks"
#: The tag of a log part with the digest of the backup's secrets. The log can change a password.
SECRETS = "secrets"
#: For a database dump at any rate limit.
DUMP_TIMEOUT_S = 24 * 3600.0


@dataclass(frozen=True, slots=True)
class LogPart:
    """Raft log records. A part starts with the last record of the previous part."""

    snapshot: Snapshot
    first: int
    last: int

    @property
    def term(self) -> int:
        return int(self.snapshot.tags[TERM])


@dataclass(frozen=True, slots=True)
class Backup:
    """A complete backup, named after its start time in UTC."""

    name: str
    database: Snapshot
    files: Snapshot
    log: tuple[LogPart, ...]

    @property
    def holds_until(self) -> float:
        """The backup has every write acknowledged before this Unix time."""
        return self.log[-1].snapshot.at

    @property
    def log_index(self) -> int:
        return self.log[-1].last

    @property
    def catalogue(self) -> str:
        return self.log[-1].snapshot.tags.get(DISKS, "")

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
    """The complete backups, oldest first; interrupted ones and log after a gap are omitted."""
    found = []
    for name in sorted({item.tags.get(NAME, "") for item in snapshots} - {""}):
        own = {item.path: item for item in snapshots if item.tags.get(NAME) == name}
        log = tuple(_continuous_log(own.values()))
        if DATABASE in own and FILES in own and log:
            found.append(Backup(name, own[DATABASE], own[FILES], log))
    return tuple(found)


def choose_outdated(
    complete: Sequence[Backup], stored: Sequence[Snapshot], outdated: Collection[str]
) -> frozenset[str]:
    """Names of the backups to prune: outdated and interrupted ones.

    :param outdated: ids of the file archives that the retention rules do not keep.
    """
    names = {backup.name for backup in complete}
    if not names:
        return frozenset()
    others = {item.tags[NAME] for item in stored if NAME in item.tags} - names
    # A backup newer than the newest complete one may be in progress.
    incomplete = {name for name in others if name < max(names)}
    return frozenset(
        incomplete | {backup.name for backup in complete if backup.files.id in outdated}
    )


def _continuous_log(snapshots: Iterable[Snapshot]) -> Iterator[LogPart]:
    """The log's parts in the order in which they were stored, up to a gap."""
    reached = None
    for snapshot in sorted(snapshots, key=lambda item: item.at):
        if snapshot.path.startswith("/log-"):
            first, last = map(int, snapshot.path.removesuffix(".sql").split("-")[1:])
            if reached is not None and first > reached:
                return
            reached = last
            yield LogPart(snapshot, first, last)


@dataclass(frozen=True, slots=True)
class LatestBackup:
    """The state's record of the newest backup, so that `status` need not open the repository.

    :param own: this zone's last backup. Empty after a restore, whose log continues no backup.
    :param drilled_at: time of the last restore drill, or 0; ``drill`` describes its result.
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
        about="the record of the last backup",
        resolution="Remove the record; the next backup re-creates it.",
    )


@dataclass(frozen=True, slots=True)
class BackupTaker:
    """Backs up a running zone, from a follower if possible, reading at most ``pace_mib_s``.

    :param disks: ``None`` leaves the leader's disks and images out.
    """

    ctx: StepContext
    frontends: SshFrontEnds
    restic: Restic
    pace_mib_s: float
    disks: LeaderDisks | None

    @property
    def _database(self) -> str:
        return self.frontends.config.database.name

    def take(self, world: World, cluster_yaml: bytes, place: str) -> Backup:
        """Store a full backup. The files come last: without them it counts as interrupted.

        :param place: the result of :func:`place_of`.
        """
        member = choose_source(world)
        source, begin = member.host, self.ctx.clock.now()
        name = datetime.fromtimestamp(begin, UTC).strftime("%Y%m%dT%H%M%S")
        self._store_first_disks(name)
        self.ctx.reporter.progress(f"reading the files of {source.name}")
        files = self.frontends.read_files(source, inventory_sources(world, [source]))
        archive = {
            SECRETS_FILE: File(files.secrets),
            CONFIGURATION_FILE: File(files.configuration),
            CARRIED_FILE: File(files.carried),
            CLUSTER_FILE: File(cluster_yaml),
            SERVERS_FILE: File(json.dumps(list_servers(world)).encode()),
            PLACE_FILE: File(place.encode()),
        }
        # The dump holds at least these records; what follows them is stored after it.
        first = self.frontends.raft.log_position(source).last_applied
        tags = {NAME: name, SCHEMA: schema_of(member), VERSION: str(member.version)}
        script = dump_script(self._database, "none", pace_mib_s=self.pace_mib_s)
        self.restic.save_large(DATABASE, self._dump(source, script), at=begin, tags=tags)
        if not self._store_log(world, member, name, first):
            raise StepFailedError(
                f"the secrets of {source.name} have changed during the backup",
                resolution="Run the same command again.",
            )
        self.restic.save(FILES, pack_files(archive), at=begin, tags={NAME: name})
        return self._read(name)

    def add_log(self, world: World, backup: Backup) -> Backup | None:
        """Store the log records since a backup.

        :returns: ``None`` if the zone's log does not continue the backup: the schema changed, the
            zone was restored, records were purged, or a password was changed.
        """
        self._store_first_disks(backup.name)
        member, last = choose_source(world), backup.log[-1]
        if schema_of(member) != backup.schema or self._term(member.host, last.last) != last.term:
            return None
        if last.snapshot.tags.get(SECRETS) != _digest_secrets(member):
            return None
        is_stored = self._store_log(world, member, backup.name, last.last)
        return self._read(backup.name) if is_stored else None

    def _store_first_disks(self, name: str) -> None:
        """This comes first, because it can take so long that records of the log are purged."""
        if self.disks is not None and not self.disks.catalogue.entries:
            self.disks.follow(lambda: None, {NAME: name})

    def _read(self, name: str) -> Backup:
        return next(
            backup for backup in read_backups(self.restic.snapshots()) if backup.name == name
        )

    def _store_log(self, world: World, member: Member, name: str, first: int) -> bool:
        """Store the log from ``first``, with every write acknowledged by now.

        :returns: ``False`` if the secrets have changed since the observation. Nothing is stored
            then, because the restored servers could not log in to each other.
        """
        source = member.host

        def mark() -> tuple[float, int]:
            return self.ctx.clock.now(), self._wait_caught_up(world, source)

        tags = {NAME: name}
        at, last = self.disks.follow(mark, tags) if self.disks else mark()
        if (self.frontends.secrets.secret_digest(source) or "") != _digest_secrets(member):
            return False
        if self.disks and (catalogue := self.disks.save(tags)):
            tags[DISKS] = catalogue
        script = shell.script(
            "machines/node/raft/dump_log.sh", database=self._database, first=first, last=last
        )
        tags |= {TERM: str(self._term(source, last)), SECRETS: _digest_secrets(member)}
        path = LOG.format(first=first, last=last)
        self.restic.save(path, self._dump(source, script), at=at, tags=tags)
        return True

    def _dump(self, source: SshTarget, script: str) -> Source:
        return lambda: self.frontends.ssh.pipe(
            source, script, stdin=False, timeout_s=DUMP_TIMEOUT_S
        )

    def _wait_caught_up(self, world: World, source: SshTarget) -> int:
        """Wait until a follower has applied what the leader has now; returns its log index."""
        ctx, leader, before = self.ctx, world.leader, EMPTY_LOG_INDEX
        if leader is None:
            raise UnavailableError("the zone has no leader", resolution="Check `onebaton status`.")
        desired = ctx.api.raft_status(leader.server.endpoint).log_index

        def poll() -> int | Pending:
            nonlocal before
            reached = self.frontends.raft.log_position(source).last_applied
            if reached >= desired:
                return reached
            if reached == before:
                # In a quiet zone, a follower moves on only with the next write.
                write_once(ctx, ctx.vip_endpoint)
            before = reached
            return Pending(f"{source.name} at {reached} of {desired}")

        what = f"{source.name} to catch up"
        return ctx.wait_for(what, poll, timeout_s=ctx.timeouts.catch_up_s)

    def _term(self, host: SshTarget, index: int) -> int | None:
        """Term of a log record; ``None`` if the machine lacks it."""
        rows = NodeDatabase(self.frontends.ssh, host, self._database).rows(
            f"SELECT term FROM logdb WHERE log_index = {index} AND applied = 1",  # noqa: S608 - a number
            what="reading the log",
        )
        return int(rows[0][0]) if rows else None


def list_servers(world: World) -> list[tuple[str, str, bool]]:
    """Name and address of each server, and whether onebaton created its machine."""
    return [
        (member.server.name, member.server.address, member.node is not None)
        for member in world.members
    ]


def place_of(platform: PlatformConfig) -> str:
    """Where a platform's machines are; a restore elsewhere cannot see them."""
    here = machine_digest() or socket.gethostname()
    match platform:
        case AwsConfig(region=region, vpc_id=vpc):
            return f"{vpc} in {region}"
        case KvmConfig(hosts=hosts):
            local = any(not urlsplit(host).hostname for host in hosts)
            return " ".join([*sorted(hosts), *([here] if local else [])])
        case ModuleConfig(inventory=inventory, settings=settings):
            return json.dumps([inventory, settings], sort_keys=True, default=str)
        case PodmanConfig(hosts=hosts):
            return " ".join(sorted(hosts)) or here


def schema_of(member: Member) -> str:
    return str(member.facts.schema) if member.facts is not None else ""


def _digest_secrets(member: Member) -> str:
    return (member.facts.secret_digest or "") if member.facts is not None else ""
