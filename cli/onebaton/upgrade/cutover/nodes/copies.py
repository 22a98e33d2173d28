"""The premigrated copies of a cut-over, and the file that holds their stage."""

import time
from collections.abc import Collection, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import PurePosixPath

from onebaton.core import shell
from onebaton.core.concurrency.parallel import on_all, repeating
from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.cutover import Batch, OnedbRun
from onebaton.core.model.facts import LogPosition, PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.core.ports import Checksums, Reporter
from onebaton.core.util.lists import grouped
from onebaton.core.util.plural import plural
from onebaton.machines.node.database.mariadb import Names, Session, standby_names
from onebaton.machines.node.migration.new_nodes import LONG_TIMEOUT_S, NewNodes
from onebaton.machines.node.raft import parity, raft_log, row_sync
from onebaton.machines.node.seeding.seed import dump_script
from onebaton.machines.node.seeding.seed_pipes import SeedByPipes
from onebaton.upgrade.cutover.nodes.migrator import Migrator
from onebaton.upgrade.cutover.nodes.premigration import Premigration

#: The file on a node that holds its ``PremigrationStage``.
STAGE_FILE = "/var/lib/onebaton/ahead"
#: Between two rounds in the background. Each starts a migrator on every node.
SYNC_PAUSE_S = 60.0
Connections = tuple[Session, Premigration]


@dataclass(frozen=True)
class SshCopies:
    """The port ``Copies``. The migrator may drop rows of the tables ``accepted``."""

    nodes: NewNodes
    reporter: Reporter
    accepted: Collection[str]
    last_batches: dict[SshTarget, Batch] = field(default_factory=dict)
    _migrators: dict[SshTarget, Migrator] = field(default_factory=dict)
    #: By source and node, while :meth:`prime` keeps them open.
    _connections: dict[tuple[SshTarget, SshTarget], Connections] = field(default_factory=dict)
    _bookmarks: dict[SshTarget, row_sync.Bookmark] = field(default_factory=dict)

    @property
    def _names(self) -> Names:
        return standby_names(self.nodes.database.name)

    def begin(self, *hosts: SshTarget, timeout_s: float) -> OnedbRun:
        seeds = on_all(hosts, partial(self._set_aside, timeout_s=timeout_s))
        equal = grouped((seed, host) for host, seed in seeds.items()).values()
        others = {first: rest for first, *rest in equal}
        return on_all([*others], lambda one: self._migrate(one, others[one], timeout_s))[hosts[0]]

    def _set_aside(self, host: SshTarget, *, timeout_s: float) -> Hashable:
        """Returns what identifies the seed's content."""
        self._bookmarks.pop(host, None)
        text = self.nodes.script("upgrade/cutover/nodes/set_aside.sh")
        self.nodes.run(host, text, "setting the seed aside", timeout_s=timeout_s)
        with self._copy(host, timeout_s) as copy:
            copy.track_changes()
        position, checksums = self.replica_checksums(host)
        return position, frozenset(checksums.items())

    def _migrate(self, host: SshTarget, others: Sequence[SshTarget], timeout_s: float) -> OnedbRun:
        with self._copy(host, timeout_s) as copy:
            copy.duplicate()
            run = copy.upgrade()
        if others:
            ssh, script = self.nodes.ssh, dump_script(self._names.migrated, "gzip")
            dump = ssh.pipe(host, script, stdin=False, timeout_s=timeout_s)
            load = self.nodes.script("upgrade/cutover/nodes/load_migrated.sh")
            SeedByPipes(ssh, self.reporter).fill(
                host.name, dump, others, load, timeout_s=timeout_s, doing="copying the result to"
            )

        def finish(one: SshTarget) -> None:
            with self._copy(one, timeout_s) as copy:
                # On every node: a migrator also writes files, and a quiet zone has no other batch.
                copy.verify_empty_batch()
                copy.make_ready()
            self.set_stage(one, PremigrationStage.MIGRATED)

        on_all([host, *others], finish)
        return run

    def keeping_in_sync(
        self, source: SshTarget, hosts: Sequence[SshTarget], *, timeout_s: float
    ) -> AbstractContextManager[None]:
        def follow_all() -> bool:
            try:
                for host in hosts:
                    self.follow(source, host, timeout_s=timeout_s)
            except OnebatonError as error:
                self.reporter.warn(f"the new nodes catch up only in the cut: {error.message}")
                return False
            return True

        return repeating(follow_all, pause_s=SYNC_PAUSE_S)

    def follow(
        self, source: SshTarget, host: SshTarget, *, up_to: int | None = None, timeout_s: float
    ) -> Batch:
        with self._both(source, host, timeout_s) as (session, copy):
            records = self._update_replica(source, session, copy, up_to)
            self.reporter.progress(f"migrating {plural(records, 'change')} on {host.name}")
            rows, migrator_s = copy.apply_batch(self._migrators.pop(host, None))
            reached = raft_log.position(copy.session)
            self._require_in_sync(host, copy.session, reached)
            if up_to is None:
                # In a cut-over there is no time for it: the next call does it.
                copy.make_ready()
        self.last_batches[host] = Batch(records, rows, reached, migrator_s)
        return self.last_batches[host]

    @contextmanager
    def prime(self, source: SshTarget, host: SshTarget, *, timeout_s: float) -> Iterator[None]:
        with ExitStack() as primed:
            session, copy = primed.enter_context(self._both(source, host, timeout_s))
            migrator = primed.enter_context(copy.start_migrator())
            migrator.wait_loaded()
            self._update_replica(source, session, copy, None)
            self._migrators[host], self._connections[source, host] = migrator, (session, copy)
            primed.callback(self._connections.pop, (source, host))
            primed.callback(self._migrators.pop, host, None)
            yield

    def _update_replica(
        self, source: SshTarget, session: Session, copy: Premigration, up_to: int | None
    ) -> int:
        if source.address == self.nodes.solo_address:
            return row_sync.sync(
                session,
                copy.session,
                is_stopped=up_to is not None,
                bookmark=self._bookmarks.setdefault(copy.host, row_sync.Bookmark()),
                progress=self.reporter.progress,
            )
        return raft_log.ship(
            session,
            copy.session,
            warn=self.reporter.warn,
            progress=self.reporter.progress,
            up_to=up_to,
            timeout_s=copy.left_s,
        )

    def differing_rows(self, source: SshTarget, host: SshTarget) -> tuple[str, ...]:
        if source.address == self.nodes.solo_address:
            return ()  # the last follow() has compared them, and fails if any differs
        with self._both(source, host, LONG_TIMEOUT_S) as (session, copy):
            return copy.differing_rows(session)

    def replica_checksums(self, host: SshTarget) -> Checksums:
        return parity.read_checksums(self.nodes.open_database(host, self._names.replica))

    def _copy(self, host: SshTarget, timeout_s: float) -> AbstractContextManager[Premigration]:
        return Premigration.open(
            self.nodes, host, self._names, timeout_s=timeout_s, accepted=self.accepted
        )

    @contextmanager
    def _both(self, source: SshTarget, host: SshTarget, timeout_s: float) -> Iterator[Connections]:
        if (source, host) in self._connections:
            session, copy = self._connections[source, host]
            with session.limit(timeout_s), copy.session.limit(timeout_s):
                yield session, replace(copy, deadline=time.monotonic() + timeout_s)
            return
        with (
            self.nodes.own(source).session(timeout_s=timeout_s) as session,
            self._copy(host, timeout_s) as copy,
        ):
            yield session, copy

    def _require_in_sync(self, host: SshTarget, session: Session, reached: LogPosition) -> None:
        names = self._names
        rows = session.rows(
            f"USE `{names.migrated}`;{raft_log.POSITION_SQL};\nUSE `{names.replica}`",
            what="reading the log position",
        )
        migrated = raft_log.position_of(rows[0])
        if migrated != reached:
            raise StepFailedError(
                f"the log positions of the migrated copy and the replica on {host.name} differ",
                details=[
                    f"{name}: record {at.last_index} (applied {at.last_applied}, term {at.term})"
                    for name, at in (("migrated", migrated), ("replica", reached))
                ],
                resolution="Run the same command again. If it fails here again, use the offline "
                "migration (--cut offline).",
            )

    def stage(self, host: SshTarget) -> PremigrationStage | None:
        command = f"cat {STAGE_FILE} 2>/dev/null || true"
        text = self.nodes.run(host, command, "reading the stage").strip()
        return PremigrationStage(text) if text else None

    def set_stage(self, host: SshTarget, stage: PremigrationStage) -> None:
        functions = shell.script("machines/node/migration/databases.sh")
        text = f"{functions}put {STAGE_FILE} <<< {stage.value}"
        self.nodes.run(host, text, "writing the stage")

    def mark_complete(self, host: SshTarget) -> None:
        text = f"rm -f {STAGE_FILE}; sync {PurePosixPath(STAGE_FILE).parent}"
        self.nodes.run(host, text, "removing the stage")

    def settle(self, host: SshTarget) -> None:
        text = self.nodes.script("upgrade/cutover/nodes/settle.sh")
        what = "removing the cut-over's temporary databases"
        self.nodes.run(host, text, what, timeout_s=LONG_TIMEOUT_S)

    def discard(self, host: SshTarget) -> None:
        text = self.nodes.script("upgrade/cutover/nodes/discard.sh")
        what = "discarding the copy"
        self.nodes.run(host, text, what, timeout_s=LONG_TIMEOUT_S)
