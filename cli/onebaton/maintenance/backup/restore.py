"""Restores a zone's first server from a backup; the others are seeded as in any new zone.

A zone must never run twice, because two leaders would act on the same VMs. So nothing starts while
any part of the old zone may still be running.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Literal

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.node import Node, NodeSpec, NodeState, SshTarget
from onebaton.core.model.zone import Server, grpc_endpoint
from onebaton.core.ports import Store
from onebaton.core.state.store import Note
from onebaton.machines.frontends import FrontEndFiles, SshFrontEnds
from onebaton.machines.node.database.mariadb import NodeDatabase, derive_name
from onebaton.machines.node.drivers.stale_database import LOST_IDS
from onebaton.machines.node.files import read_files
from onebaton.machines.node.raft import raft_log
from onebaton.machines.node.seeding.seed_pipes import Dump, SeedByPipes
from onebaton.maintenance.backup.backup import (
    CARRIED_FILE,
    CONFIGURATION_FILE,
    SECRETS_FILE,
    Backup,
)
from onebaton.maintenance.backup.restic import Restic
from onebaton.upgrade.rollout.steps.step import StepContext

#: ``SERVER_ID`` of a zone's first server.
FIRST_ID = 0
SKIP_IDS_SQL = (
    f"UPDATE pool_control SET last_oid = last_oid + {LOST_IDS} WHERE tablename IN "  # noqa: S608 - a constant
    "('vm_pool', 'image_pool', 'network_pool', 'datastore_pool')"
)


@dataclass(frozen=True, slots=True)
class RestoreRecord:
    """A restore in progress.

    :param machines: ``Node.instance`` of each machine that it created.
    :param phase: ``loading`` until the first server has the whole backup; then the bootstrap runs.
    :param strays: describes each VM that is not where the backup has it, and each protection.
    """

    backup: str
    machines: tuple[str, ...]
    image_digest: str
    phase: Literal["loading", "founding"] = "loading"
    strays: tuple[str, ...] = ()

    def owns(self, nodes: Sequence[Node]) -> bool:
        """Whether exactly its machines run; otherwise the record is from an earlier restore."""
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
        about="the record of the restore in progress",
        resolution="Destroy the new nodes (`onebaton destroy`), remove the record, and retry.",
    )


def find_unused(
    frontends: SshFrontEnds, nodes: Sequence[Node], *, timeout_s: float
) -> frozenset[str]:
    """Names of running machines that a killed restore left and that never joined a zone.

    An unreachable machine is omitted, because it may have joined one.
    """

    def is_unused(host: SshTarget) -> bool:
        frontends.wait_ready(host, timeout_s=timeout_s)
        facts = frontends.facts(host)
        return facts.cluster is None and facts.database is None

    running = [node.host for node in nodes if node.state is NodeState.RUNNING]
    return frozenset(
        host.name for host, is_new in on_each(running, is_unused).items() if is_new is True
    )


@dataclass(frozen=True, slots=True)
class StoredDatabase(Dump):
    """The database of a backup, with the log records that were stored after it."""

    restic: Restic
    backup: Backup
    warn: Callable[[str], None]

    def __str__(self) -> str:
        return f"the backup {self.backup.name}"

    def load(
        self, pipes: SeedByPipes, database: str, target: SshTarget, *, timeout_s: float
    ) -> None:
        name = self.backup.name
        dump = self.restic.read(self.backup.database)
        pipes.load(database, name, dump, target, timeout_s=timeout_s)
        own = NodeDatabase(pipes.ssh, target, database)
        records = NodeDatabase(pipes.ssh, target, derive_name(database, "_records"))
        records.place = f"the backup {name}"
        what = "replaying the backup's log"
        (encoding, collation), *_ = own.rows(
            "SELECT @@character_set_database, @@collation_database", what=what
        )
        own.administer(
            f"CREATE OR REPLACE DATABASE {records.name} CHARACTER SET {encoding} "
            f"COLLATE {collation}; CREATE TABLE {records.name}.logdb LIKE {database}.logdb",
            what=what,
        )
        insert = f"{shell.script('machines/node/database/sql.sh')}sql {records.name}"
        for part in self.backup.log:
            log = self.restic.read(part.snapshot)
            pipes.fill(name, log, [target], insert, timeout_s=timeout_s)
        raft_log.ship(records, own, warn=self.warn, timeout_s=timeout_s)
        own.administer(f"DROP DATABASE {records.name}", what=what)
        # The log may be ahead if two runs stored parts of the log at the same time.
        if (reached := raft_log.position(own).last_applied) < self.backup.log_index:
            raise StepFailedError(
                f"the backup {name} is incomplete: its log ends at {reached}, not at "
                f"{self.backup.log_index}",
                resolution="Choose an older backup: onebaton backup list",
            )


def require_gone(zone: str, nodes: Sequence[Node], unseen: Sequence[str], *, is_sure: bool) -> None:
    """Refuse a restore unless all machines of the old zone are known to be destroyed or off.

    :param nodes: the platform's, except those that were never used.
    :param unseen: servers in the backup whose machines the platform cannot list.
    :param is_sure: the operator confirms that those are gone.
    """
    running = [node.spec.name for node in nodes if node.state is NodeState.RUNNING]
    if running:
        raise RefusedError(
            f"machines of the zone {zone} still run: {', '.join(running)}",
            details=["a second zone beside them would act on the same virtual machines"],
            resolution="Repair the zone if possible. Otherwise, if no data on the machines is "
            "needed: onebaton destroy",
        )
    unknown = ", ".join(dict.fromkeys(unseen))
    if unknown and not is_sure:
        raise RefusedError(
            f"cannot determine whether servers of the zone {zone} still run: {unknown}",
            details=["the platform does not list their machines, and a timeout proves nothing"],
            resolution=f"Make sure that they are off and stay off, then confirm with --gone {zone}",
        )


def fill(
    ctx: StepContext, frontends: SshFrontEnds, source: StoredDatabase, spec: NodeSpec
) -> SshTarget:
    """Load a backup on a new node as the zone's first server, without starting it. Idempotent."""
    ssh, name = frontends.ssh, frontends.config.database.name
    host = next(node.host for node in ctx.platform.nodes() if node.spec == spec)
    source.load(SeedByPipes(ssh, ctx.reporter), name, host, timeout_s=ctx.timeouts.seed_s)
    database = NodeDatabase(ssh, host, name)
    database.change(SKIP_IDS_SQL, what="skipping lost ids", timeout_s=30)
    files = read_files(source.restic.read_to_memory(source.backup.files))
    carried = files[CARRIED_FILE].content if CARRIED_FILE in files else b""
    own = FrontEndFiles(files[SECRETS_FILE].content, files[CONFIGURATION_FILE].content, carried)
    frontends.write_files(own, host, accepted=ctx.accepted.items)
    endpoint, version = ctx.endpoint(host.address), source.backup.version
    server = Server(FIRST_ID, spec.name, endpoint, grpc_endpoint(endpoint, version))
    ctx.configure(host, FIRST_ID, (server,))
    ctx.role.resynchronise(host, server)
    ctx.cutover.databases.list_alone(host, server=server)
    return host
