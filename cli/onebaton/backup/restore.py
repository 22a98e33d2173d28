"""Restores a zone's first server from a backup; the others are seeded from it as in any new zone.

A zone must never run twice: two leaders would act on the same virtual machines. So nothing begins
while anything of the old zone may still run.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from onebaton import shell
from onebaton.backup.backup import CARRIED_FILE, CONFIGURATION_FILE, SECRETS_FILE, Backup
from onebaton.backup.restic import Restic
from onebaton.errors import RefusedError, StepFailedError
from onebaton.model import Node, NodeSpec, NodeState, Server, SshTarget, grpc_endpoint
from onebaton.node import raft_log
from onebaton.node.configuration import read_files
from onebaton.node.frontend import FrontEndFiles, SshFrontEnds
from onebaton.node.hypervisors import find_strays
from onebaton.node.mariadb import NodeDatabase, derive_name
from onebaton.node.seed_pipes import Dump, SeedByPipes
from onebaton.parallel import on_each
from onebaton.ports import Store
from onebaton.rollout.steps.step import StepContext
from onebaton.state.store import Note

#: ``SERVER_ID`` of a zone's first server.
FIRST_ID = 0
#: How many ids a restored zone skips. What was created after the backup is lost to OpenNebula, but
#: it still runs, and its disks and bridges are named after its id.
LOST_IDS = 10_000
SKIP_IDS_SQL = (
    f"UPDATE pool_control SET last_oid = last_oid + {LOST_IDS} WHERE tablename IN "  # noqa: S608 - a constant
    "('vm_pool', 'image_pool', 'network_pool', 'datastore_pool')"
)


@dataclass(frozen=True, slots=True)
class RestoreRecord:
    """A restore that is under way.

    :param backup: its name.
    :param machines: ``Node.instance`` of each machine that it made.
    :param image_digest: of their image.
    :param phase: ``loading`` until the first server has all of it; then the zone is founded.
    :param strays: virtual machines that are elsewhere than the backup says, a sentence each.
    """

    backup: str
    machines: tuple[str, ...]
    image_digest: str
    phase: Literal["loading", "founding"] = "loading"
    strays: tuple[str, ...] = ()

    def owns(self, nodes: Sequence[Node]) -> bool:
        """Whether exactly its machines run; otherwise the note was left by an earlier restore."""
        running = [node.instance for node in nodes if node.state is NodeState.RUNNING]
        return sorted(running) == sorted(self.machines)

    def is_loading(self, nodes: Sequence[Node]) -> bool:
        """Whether these machines are its own, and the backup is not fully loaded yet."""
        return self.phase == "loading" and self.owns(nodes)


def restore_note(store: Store) -> Note[RestoreRecord]:
    return Note(
        store,
        RestoreRecord,
        key="restore.json",
        about="the note of a restore that is under way",
        resolution="Destroy the new nodes (`onebaton destroy`), remove the note, and begin anew.",
    )


def find_unused(
    frontends: SshFrontEnds, nodes: Sequence[Node], *, timeout_s: float
) -> frozenset[str]:
    """Names of running machines that were never in a zone: a killed restore left them.

    A machine that does not answer in time is left out, because it may have been in one.
    """

    def look(host: SshTarget) -> bool:
        frontends.wait_ready(host, timeout_s=timeout_s)
        facts = frontends.facts(host)
        return facts.cluster is None and facts.database is None

    running = [node.host for node in nodes if node.state is NodeState.RUNNING]
    return frozenset(host.name for host, is_new in on_each(running, look).items() if is_new is True)


@dataclass(frozen=True, slots=True)
class StoredDatabase(Dump):
    """The database of a backup, with the log records that were stored after it."""

    restic: Restic
    backup: Backup
    warn: Callable[[str], None]

    def __str__(self) -> str:
        return f"the backup {self.backup.name}"

    def load(self, way: SeedByPipes, database: str, target: SshTarget, *, timeout_s: float) -> None:
        name = self.backup.name
        dump = self.restic.read(self.backup.database)
        way.load(database, name, dump, target, timeout_s=timeout_s)
        own = NodeDatabase(way.ssh, target, database)
        records = NodeDatabase(way.ssh, target, derive_name(database, "_records"))
        records.place = f"the backup {name}"
        what = "replaying the backup's log"
        (encoding, collation), *_ = own.rows(
            "SELECT @@character_set_database, @@collation_database", what=what, timeout_s=30
        )
        own.administer(
            f"CREATE OR REPLACE DATABASE {records.name} CHARACTER SET {encoding} "
            f"COLLATE {collation}; CREATE TABLE {records.name}.logdb LIKE {database}.logdb",
            what=what,
        )
        insert = f"{shell.script('node/sql.sh')}sql {records.name}"
        for part in self.backup.log:
            log = self.restic.read(part.snapshot)
            way.fill(name, log, [target], insert, timeout_s=timeout_s)
        raft_log.ship(records, own, warn=self.warn, timeout_s=timeout_s)
        own.administer(f"DROP DATABASE {records.name}", what=what)
        # It may be further, if two runs stored parts of the log at the same time.
        if (reached := raft_log.position(own).last_applied) < self.backup.log_index:
            raise StepFailedError(
                f"the backup {name} is not whole: its log ends at {reached}, not at "
                f"{self.backup.log_index}",
                resolution="Take an older one: onebaton backup list",
            )


def require_gone(zone: str, nodes: Sequence[Node], unseen: Sequence[str], *, is_sure: bool) -> None:
    """Refuse a restore unless all machines of the old zone are known to be gone or switched off.

    :param nodes: as the platform sees them now, without those that were never used.
    :param unseen: servers that the backup lists, and whose machines the platform cannot show.
    :param is_sure: the operator says that these are gone.
    """
    running = [node.spec.name for node in nodes if node.state is NodeState.RUNNING]
    if running:
        raise RefusedError(
            f"machines of the zone {zone} still run: {', '.join(running)}",
            details=["a second zone beside them would act on the same virtual machines"],
            resolution="If the zone can be repaired, do that. If not, and nothing on them is "
            "needed: onebaton destroy",
        )
    unknown = ", ".join(dict.fromkeys(unseen))
    if unknown and not is_sure:
        raise RefusedError(
            f"nobody can tell whether servers of the zone {zone} still run: {unknown}",
            details=["the platform does not show their machines, and silence proves nothing"],
            resolution="See that they are off and stay off, then say so by naming the zone: "
            f"--gone {zone}",
        )


def fill(
    ctx: StepContext, frontends: SshFrontEnds, source: StoredDatabase, spec: NodeSpec
) -> tuple[str, ...]:
    """Make a new node the zone's first server, with everything that a backup has.

    The server is not started; this may be repeated.

    :returns: which virtual machines are elsewhere than the backup says. This must be asked before
        the server starts: it marks those that it does not find as switched off.
    """
    ssh, name = frontends.ssh, frontends.config.database.name
    host = next(node.host for node in ctx.platform.nodes() if node.spec == spec)
    source.load(SeedByPipes(ssh, ctx.reporter), name, host, timeout_s=ctx.timeouts.seed_s)
    database = NodeDatabase(ssh, host, name)
    database.change(SKIP_IDS_SQL, what="passing over lost ids", timeout_s=30)
    files = read_files(source.restic.read_whole(source.backup.files))
    carried = files[CARRIED_FILE].content if CARRIED_FILE in files else b""
    own = FrontEndFiles(files[SECRETS_FILE].content, files[CONFIGURATION_FILE].content, carried)
    frontends.write_files(own, host, accepted=ctx.accepted)
    endpoint, version = ctx.endpoint(host.address), source.backup.version
    server = Server(FIRST_ID, spec.name, endpoint, grpc_endpoint(endpoint, version))
    ctx.configure(host, FIRST_ID, (server,))
    ctx.standby.list_alone(host, server=server)
    ctx.reporter.progress("asking the hypervisors which virtual machines run")
    return find_strays(ssh, host, name)
