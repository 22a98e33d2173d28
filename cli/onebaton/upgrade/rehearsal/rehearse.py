"""Rehearse a change of the database schema: everything but the cut, while production runs.

The zone is only read: a follower is dumped without locks and its log is shipped, as for a roll.
Everything else happens on copies on one isolated node, which never becomes a server. A killed
rehearsal leaves that node behind, and the next one clears it.

The offline migration migrates the whole database during the downtime. The held stand-by migrates a
copy ahead, so that only changed rows remain for the downtime. It is allowed only if both methods
had the same result in a rehearsal of these releases with this database.

The next release's own ``onedb version`` decides whether the schema changes, not version numbers.
Migrators may drop rows silently, so rows are counted before and after, and a loss blocks the
cut-over unless its table was accepted by name (docs/opennebula.md, "Schema", "Migrators").
"""

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace

from onebaton.core.errors import OnebatonError, RefusedError, StepFailedError
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S, OnedbRun
from onebaton.core.model.finding import Finding
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.image import Image
from onebaton.core.model.node import NodeSpec, NodeState, SshTarget
from onebaton.core.model.world import Member
from onebaton.core.model.zone import SOLO_ID
from onebaton.core.ports import Store
from onebaton.core.state.store import read_json
from onebaton.core.util.plural import plural
from onebaton.core.views import PartRow, RehearsalView, TableRow, WorkloadsView
from onebaton.machines.node.database.digests import Contents
from onebaton.machines.node.migration import onedb_output
from onebaton.machines.oned.api import session_of
from onebaton.upgrade.cutover import duration
from onebaton.upgrade.cutover.limits import allowed_outage_s
from onebaton.upgrade.cutover.nodes.premigration import VERSIONS
from onebaton.upgrade.cutover.rules import not_too_old, refuse_losses
from onebaton.upgrade.rehearsal.migrations import Migrations, PremigrationProof
from onebaton.upgrade.rollout.desired import CutoverOptions, DesiredState
from onebaton.upgrade.rollout.federation_gates import refuse_shared_changes
from onebaton.upgrade.rollout.gates import large_enough, require_gates, same_schema, series_known
from onebaton.upgrade.rollout.observed import identity
from onebaton.upgrade.rollout.seeds import is_seeded
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.proof import ship_until_caught_up
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision, Seed
from onebaton.upgrade.rollout.steps.step import (
    StepContext,
    Stopwatch,
    desired_nodes,
    host_named,
    leader_of,
    run_step,
)
from onebaton.upgrade.trials.findings import list_refusals

#: The node's disk must hold the database this many times: the replica, the copy premigrated,
#: the copy migrated whole, and the new tables that a migrator writes beside the old ones.
DATABASES_AT_ONCE = 4
#: Additional room for MariaDB's own logs.
SPARE_BYTES = 256 * 1024 * 1024
#: Tables that the comparison of the copies ignores.
NOT_COMPARED = tuple(f"{name}: each migration's own bookkeeping" for name in VERSIONS)
#: Exit statuses of ``onedb version`` (docs/opennebula.md, "Schema").
SAME_SCHEMA, UPGRADE_NEEDED, DATABASE_NEWER = 0, 2, 3
#: Output of ``onedb upgrade`` if the packages contain no migrator.
_NO_MIGRATOR = "missing migration descriptors"
#: How many warnings, and findings of each origin, a report keeps.
KEPT_LINES = 1000


@dataclass(slots=True)
class Rehearsal:
    """One rehearsal of one image.

    :param retry_command: the command that repeats the rehearsal, for messages.
    :param isolate: fences the node off from a server and from everything else, and stops the node's
        jobs.
    :param revision: the revision of the rehearsal's node; it is negative.
    :param try_workloads: tries the workloads on a server's release and on the node's release. It
        returns ``None`` in a clone.
    :param compare_files: finds what the cloud needs on a server, and the node lacks.
    """

    ctx: StepContext
    migrations: Migrations
    desired: DesiredState
    retry_command: str
    watch: Stopwatch
    isolate: Callable[[SshTarget, SshTarget], None]
    revision: int
    try_workloads: Callable[[SshTarget, SshTarget], WorkloadsView | None]
    compare_files: Callable[[SshTarget, SshTarget], Sequence[Finding]]

    def run(self, *, accepted: Collection[str], keep: bool) -> RehearsalView:
        """Rehearse, then remove the node.

        :param accepted: tables that may lose rows.
        :param keep: keep the node with its replica, and its ``oned`` masked.
        """
        began_at = self.ctx.clock.now()
        situation = self._check_situation()
        spec = replace(_choose_place(situation), revision=self.revision)
        try:
            source, host = self._create_and_seed(situation, spec)
            self._catch_up(source.host, host, "catching up with the zone")
            view = self._check_schema(situation, source, host, began_at)
            if view.verdict == "cut-over":
                local_files = self._estimate_files(leader_of(situation.world))
                view = self._migrate_copies(source, host, accepted, view, local_files)
            view = self._add_trials(source.host, host, view)
            lacking = self.compare_files(leader_of(situation.world).host, host)
            view = replace(view, refusals=(*view.refusals, *map(str, lacking)))
        except (OnebatonError, KeyboardInterrupt):
            try:
                self._clean_up(spec, keep=keep)
            except OnebatonError as error:
                self.ctx.reporter.warn(
                    f"{spec.name} could not be cleaned up ({error.message}); it is not a member, "
                    "and the next rehearsal clears it"
                )
            raise
        self._clean_up(spec, keep=keep)
        return view

    # The node

    def _check_situation(self) -> Situation:
        """Clear what an earlier rehearsal left, and refuse if the zone cannot be copied."""
        # "surge" adds a node for the rehearsal, even if the zone itself is rolled otherwise.
        desired = replace(self.desired, strategy="surge")
        situation = Situation(desired, self.ctx.observe())
        if kept := situation.world.kept_servers:
            # The next new nodes would have the addresses of the kept servers.
            names = ", ".join(server.name for server in kept)
            raise RefusedError(
                "the last cut-over is neither final nor rolled back",
                details=[f"the old generation is kept: {names}"],
                resolution="Finish it (`onebaton rollout`, then `onebaton finalize`) or roll it "
                f"back (`onebaton rollback`); then: {self.retry_command}",
            )
        if self._clear_leftovers(situation):
            situation = Situation(desired, self.ctx.observe())
        require_gates(
            situation,
            but=(same_schema, large_enough, series_known),
            also=(not_too_old,),
            retry_command=self.retry_command,
        )
        if situation.new:
            raise RefusedError(
                f"servers of this image are in the zone already: "
                f"{', '.join(member.server.name for member in situation.new)}",
                resolution="The schema has already changed; see `onebaton plan`.",
            )
        return situation

    def _clear_leftovers(self, situation: Situation) -> bool:
        """Clear earlier rehearsals, and discard a stand-by in the new node's place.

        :returns: whether there was anything to clear.
        """
        spec, is_cleared = _choose_place(situation), False
        for node in situation.world.nodes:
            name, facts = node.spec.name, situation.world.node_facts.get(node.spec.name)
            if facts is None:
                continue
            # Rehearsals of any image are cleared: an oned outside of the zone fails a gate.
            if facts.premigrated is None:
                if self.migrations.clear(node.host):
                    self.ctx.reporter.note(f"cleared what an earlier rehearsal left on {name}")
                    is_cleared = True
            elif _collide(node.spec, spec):
                # This stops oned before it removes its fence.
                self.ctx.cutover.copies.discard(node.host)
                self.ctx.reporter.note(f"discarded the stand-by on {name}: a rollout re-creates it")
                is_cleared = True
        return is_cleared

    def _create_and_seed(self, situation: Situation, spec: NodeSpec) -> tuple[Member, SshTarget]:
        ctx, source = self.ctx, situation.source
        if source is None:
            raise RefusedError(
                "there is no server to copy from",
                resolution="See `onebaton status`: a healthy follower is needed.",
            )
        # A platform may replace machines that do not run, and must not do so with production's.
        others = [node for node in situation.world.nodes if not _collide(node.spec, spec)]
        down = [node.spec.name for node in others if node.state is not NodeState.RUNNING]
        if down:
            raise RefusedError(
                f"machines of this cluster are not running: {', '.join(down)}",
                resolution="Creating a node would replace them too. Start them, or let a rollout "
                "finish, then rehearse again.",
            )
        # A rollout's node in the same place is destroyed first, because it has production's volumes
        # and services.
        in_place = (node.spec for node in situation.world.nodes if node not in others)
        blockers = tuple(other.name for other in in_place if identity(other) != identity(spec))
        # A machine that is down is replaced, so its facts do not apply to the new one.
        has_replica = situation.is_up(spec) and is_seeded(situation, spec)
        begin = ctx.clock.monotonic()
        if blockers:
            run_step(Destroy(blockers), ctx, situation.world, retry_command=self.retry_command)
        run_step(Provision((spec,)), ctx, situation.world, retry_command=self.retry_command)
        self.watch.since(begin, "creating a temporary node", duration.NODE)
        there = replace(situation.world, nodes=tuple(ctx.platform.nodes()))
        host = host_named(there, spec.name)
        self.isolate(host, source.host)
        self.migrations.clear(host)
        self._require_room(source.host, host)
        if has_replica:
            ctx.reporter.note(f"{spec.name} was kept, and is being caught up")
        else:
            begin = ctx.clock.monotonic()
            seed = Seed(source.host.name, (spec.name,))
            run_step(seed, ctx, there, retry_command=self.retry_command)
            self.watch.since(begin, f"seeding the node from {source.host.name}", duration.SEED)
        ctx.configure(host, SOLO_ID)
        return source, host

    def _require_room(self, source: SshTarget, host: SshTarget) -> None:
        size = self.migrations.database_bytes(source)
        needed = DATABASES_AT_ONCE * size + SPARE_BYTES
        free = self.ctx.frontends.facts(host).disk_free_bytes
        # A database on the node counts as free: the seed replaces it, or is not needed.
        free += self.migrations.database_bytes(host)
        if free < needed:
            raise RefusedError(
                f"the disk of {host.name} is too small for the seed and its copies",
                details=[
                    f"{free >> 20} MiB free, {needed >> 20} MiB needed for a database of "
                    f"{size >> 20} MiB"
                ],
                resolution=f"Give the new nodes a larger disk, then: {self.retry_command}",
            )

    def _clean_up(self, spec: NodeSpec, *, keep: bool) -> None:
        """Destroy the node, or stop and mask its ``oned``."""
        nodes = self.ctx.platform.nodes()
        host = next((node.host for node in nodes if node.spec == spec), None)
        if host is None:
            return
        others = [node for node in nodes if node.spec != spec]
        # A platform may replace machines that do not run, and one of them may be a member.
        down = [node.spec.name for node in others if node.state is not NodeState.RUNNING]
        if not keep and not down:
            self.ctx.platform.apply(desired_nodes(others))
            self.ctx.reporter.note(f"{spec.name} is destroyed")
            return
        if not keep:
            self.ctx.reporter.warn(
                f"{', '.join(down)} is not running: the platform is left unchanged, and "
                f"{spec.name} stays until the next rehearsal"
            )
        self.ctx.frontends.service.stop(host, mask=True, timeout_s=self.ctx.timeouts.stop_s)
        self.migrations.clear(host)
        self.ctx.reporter.note(f"{spec.name} is kept in isolation; its oned is stopped and masked")

    # The copies

    def _catch_up(self, source: SshTarget, host: SshTarget, what: str) -> None:
        """Ship the zone's log until the replica is in sync.

        :param what: the name of this part in the report.
        """
        begin = self.ctx.clock.monotonic()
        records = ship_until_caught_up(self.ctx, source, host)
        self.watch.since(begin, f"{what} ({records} records)", is_detail=True)

    def _check_schema(
        self, situation: Situation, source: Member, host: SshTarget, began_at: float
    ) -> RehearsalView:
        image, facts = self.desired.image, source.facts
        schema = facts.schema if facts is not None else None
        status, output = self.migrations.ask_version(host)
        known = (SAME_SCHEMA, UPGRADE_NEEDED, DATABASE_NEWER)
        if schema is None or status not in known:
            raise StepFailedError(
                f"onedb {image.version} cannot determine the schema of the copy on {host.name}",
                details=[f"status {status}", *output[-5:]],
                resolution=f"To keep the node for inspection: {self.retry_command} --keep",
            )
        if status == DATABASE_NEWER:
            raise RefusedError(
                f"the zone's database is newer than OpenNebula {image.version}",
                details=[f"its schema is {schema}", *output[-5:]],
                resolution="OpenNebula cannot downgrade: bake a release of this schema or later.",
            )
        is_roll = status == SAME_SCHEMA and situation.single is None
        return RehearsalView(
            title=f"rehearsal of zone {self.desired.zone} on OpenNebula {image.version}",
            verdict="roll" if is_roll else "cut-over",
            version=image.version,
            image=image.name,
            image_digest=image.digest,
            from_schema=str(schema),
            to_schema=str(image.schema),
            log_index=self.ctx.frontends.raft.log_position(host).last_applied,
            began_at=began_at,
            source=source.host.name,
            node=host.name,
            parts=tuple(self.watch.parts),
            notes=("the schema is the same: `onebaton rollout` needs no cut-over",)
            if is_roll
            else (),
        )

    def _migrate_copies(
        self,
        source: Member,
        host: SshTarget,
        accepted: Collection[str],
        view: RehearsalView,
        local_files: tuple[PartRow, ...],
    ) -> RehearsalView:
        """Migrate one copy ahead and one whole, compare them, and run ``oned`` on the latter."""
        ctx, migrations, watch = self.ctx, self.migrations, self.watch
        # Read the files before any migration: the first migration creates files that later ones
        # leave alone.
        files = migrations.secret_files(host)
        failed = self._premigrate(host)
        # Production's writes in the meantime have to be transferred in batches.
        self._catch_up(source.host, host, "catching up with the zone again")
        begin = ctx.clock.monotonic()
        ctx.frontends.raft.ship_log(source.host, host)
        records_s = ctx.clock.monotonic() - begin
        log_index = ctx.frontends.raft.log_position(host).last_applied
        begin = ctx.clock.monotonic()
        ctx.reporter.progress("copying the database for the migration")
        migrations.copy(host, timeout_s=ctx.timeouts.seed_s)
        watch.since(begin, "copying the database for the migration", duration.COPY, is_detail=True)
        before = migrations.contents(host)
        ctx.reporter.progress("onedb upgrade of the copy")
        upgrade = migrations.upgrade(host, timeout_s=ONEDB_TIMEOUT_S)
        self._require_migrated(upgrade, view)
        watch.note("onedb upgrade of the copy", upgrade.seconds, duration.UPGRADE)
        after = migrations.contents(host)
        proof = failed or self._prove(host)
        view = replace(view, removed=migrations.list_removed(host))
        view = self._check_consistency(source.host, host, view)
        start_s, pools = self._serve(host, source.server.address, after.rows)
        tables = compare(before, after, accepted)
        forecast = (*estimate_offline(upgrade_s=upgrade.seconds, start_s=start_s), *local_files)
        view = replace(
            view,
            log_index=log_index,
            migrators=onedb_output.list_migrators(upgrade),
            warnings=onedb_output.list_warnings(upgrade)[:KEPT_LINES],
            tables=tables,
            files=changed_files(files, migrations.secret_files(host)),
            pools=tuple(sorted(pools.items())),
            parts=tuple(watch.parts),
            database_bytes=migrations.database_bytes(host),
            peak_rss_bytes=upgrade.peak_rss_bytes,
            forecast=forecast,
            forecast_s=_sum(forecast),
            notes=(
                *view.notes,
                *unused_acceptances(tables, accepted),
                *unanswered(after.rows, pools),
            ),
        )
        found = (*refuse_losses(view, accepted), *refuse_shared_changes(view, self.desired.role))
        refusals = tuple(map(str, found))
        view = self._with_proof(replace(view, refusals=refusals), proof, records_s, local_files)
        method, why = choose_method(self.desired.cut, view)
        return replace(view, way=method, why_this_way=why)

    def _add_trials(self, source: SshTarget, host: SshTarget, view: RehearsalView) -> RehearsalView:
        begin = self.ctx.clock.monotonic()
        if (trials := self.try_workloads(source, host)) is None:
            return view
        self.watch.since(begin, f"{plural(trials.trials, 'trial')} of the workloads")
        found = list_refusals(trials, self.desired.cut.accepted.items)
        refusals = (*view.refusals, *map(str, found))
        return replace(view, workloads=trials, refusals=refusals, parts=tuple(self.watch.parts))

    def _estimate_files(self, leader: Member) -> tuple[PartRow, ...]:
        """Time the cut's search for files that have changed since they were copied ahead."""
        if leader.facts is None or not leader.facts.local_datastores:
            return ()
        begin = self.ctx.clock.monotonic()
        count = len(self.ctx.mover.disks.read_stamps(leader.host))
        what = f"looking for changes in local disks and images ({count})"
        return (PartRow(what, self.ctx.clock.monotonic() - begin, _MEASURED_HERE),)

    def _check_consistency(
        self, source: SshTarget, host: SshTarget, view: RehearsalView
    ) -> RehearsalView:
        """Run fsck on the migrated copy; if it finds anything, on production too."""
        self.ctx.reporter.progress("onedb fsck of the copy")
        fsck = self.migrations.fsck(host, timeout_s=ONEDB_TIMEOUT_S)
        if (errors := onedb_output.count_errors(fsck)) is None:
            raise self._onedb_failed("fsck", fsck)
        self.watch.note("onedb fsck --dry of the copy", fsck.seconds, duration.FSCK)
        view = replace(view, fsck_errors=errors)
        if not errors:
            return view
        self.ctx.reporter.progress(f"onedb fsck --dry of production's database on {source.name}")
        before = self.migrations.fsck_production(source, timeout_s=ONEDB_TIMEOUT_S)
        found, known = onedb_output.list_findings(fsck), {*onedb_output.list_findings(before)}
        if onedb_output.count_errors(before) is None:
            why = f"status {before.status}, {''.join(before.lines[-1:])}"
            note = f"it is unknown which findings of fsck production has already ({why})"
            view, known = replace(view, notes=(*view.notes, note)), set()
        return replace(
            view,
            fsck_known=tuple(line for line in found if line in known)[:KEPT_LINES],
            fsck_caused=tuple(line for line in found if line not in known)[:KEPT_LINES],
        )

    def _premigrate(self, host: SshTarget) -> PremigrationProof | None:
        """Migrate a copy ahead, as for a stand-by; return a disproof if that fails.

        The rehearsal then continues, because the offline migration does not need this copy. If the
        migrator itself is broken, the rehearsal fails at the whole copy.
        """
        begin = self.ctx.clock.monotonic()
        self.ctx.reporter.progress("migrating a copy ahead, as for a stand-by")
        try:
            rows = self.migrations.premigrate(host, timeout_s=ONEDB_TIMEOUT_S)
        except StepFailedError as error:
            self.ctx.reporter.warn(f"no copy could be premigrated: {error.message}")
            return _disproof(error)
        what = f"migrating a copy ahead, without {rows} rows that test the sync"
        self.watch.since(begin, what, is_detail=True)
        return None

    def _prove(self, host: SshTarget) -> PremigrationProof:
        begin = self.ctx.clock.monotonic()
        self.ctx.reporter.progress("transferring rows in batches, and comparing all tables")
        try:
            proof = self.migrations.verify_premigration(host, timeout_s=ONEDB_TIMEOUT_S)
        except StepFailedError as error:
            self.ctx.reporter.warn(f"the changes could not be transferred: {error.message}")
            return _disproof(error)
        rows = sum(proof.rows.values())
        self.watch.since(begin, f"syncing {rows} changed rows, and comparing all tables")
        return proof

    def _with_proof(
        self,
        view: RehearsalView,
        proof: PremigrationProof,
        records_s: float,
        local_files: tuple[PartRow, ...],
    ) -> RehearsalView:
        view = replace(
            view,
            ahead_proven=not proof.differing,
            doubts=tuple(
                f"the premigrated and the fully migrated copy differ: {what}"
                for what in proof.differing
            ),
            stamps=NOT_COMPARED if proof.rows else (),
            brought_over=tuple(sorted(proof.rows.items())),
        )
        if proof.differing:
            # An unproven method has no estimate.
            return view
        forecast = estimate_standby(
            records_s=records_s,
            batch_s=proof.seconds,
            preferred_s=self.desired.preferred_timeout_ms / 1000,
        )
        forecast += local_files
        if self.ctx.config.rollout.track_changes:
            note = "the estimate includes reading all rows, which rollout.track_changes avoids"
            view = replace(view, notes=(*view.notes, note))
        return replace(
            view,
            batch_s=round(proof.seconds, 2),
            forecast_ahead=forecast,
            forecast_ahead_s=_sum(forecast),
        )

    def _serve(
        self, host: SshTarget, outside: str, rows: Mapping[str, int]
    ) -> tuple[float, Mapping[str, int]]:
        """Start the next ``oned`` on the copy, fenced off from ``outside``, and read every pool.

        :returns: duration of the start in seconds, and number of objects by table.
        """
        ctx, migrations = self.ctx, self.migrations
        what = f"starting OpenNebula {self.desired.image.version} in isolation"
        ctx.reporter.progress(what)
        start_s = migrations.start_fenced(host, outside=outside, timeout_s=ctx.timeouts.start_s)
        self.watch.note(what, start_s, duration.START)
        begin = ctx.clock.monotonic()
        pools = migrations.read_pools(host, session_of(*ctx.credentials()), rows)
        self.watch.since(begin, f"reading {len(pools)} pools through the API")
        ctx.frontends.service.stop(host, mask=True, timeout_s=ctx.timeouts.stop_s)
        return start_s, pools

    def _require_migrated(self, run: OnedbRun, view: RehearsalView) -> None:
        if run.status == 0:
            return
        if any(_NO_MIGRATOR in line for line in run.lines):
            raise RefusedError(
                f"the image holds no migrator from schema {view.from_schema} to {view.to_schema}",
                details=run.lines[-4:],
                resolution="Put opennebula-migration of that release into the package repository, "
                f"bake again (`onebaton bake`), then: {self.retry_command}",
            )
        raise self._onedb_failed("upgrade", run)

    def _onedb_failed(self, command: str, run: OnedbRun) -> StepFailedError:
        return StepFailedError(
            f"onedb {command} of the copy ended with status {run.status}",
            details=run.lines[-8:],
            resolution=f"Production is unchanged. To inspect the copy: {self.retry_command} --keep",
        )


def _choose_place(situation: Situation) -> NodeSpec:
    """Choose the name and address of the rehearsal's node.

    The place of an earlier rehearsal's node is preferred, so that this node is reused or replaced.
    Otherwise it is the place of the first new node.
    """
    desired = situation.desired
    earlier = {node.spec.address for node in situation.world.nodes if node.spec.revision < 0}
    places = (desired.specs(slot)[0] for slot in desired.slots)
    return next((spec for spec in places if spec.address in earlier), situation.targets[0])


def _collide(spec: NodeSpec, other: NodeSpec) -> bool:
    return spec.name == other.name or spec.address == other.address


def _disproof(error: StepFailedError) -> PremigrationProof:
    return PremigrationProof(("; ".join((error.message, *error.details[-2:])),), {}, 0.0)


# Judging the results


def compare(
    before: Contents, after: Contents, accepted: Collection[str] = ()
) -> tuple[TableRow, ...]:
    rows = []
    for name in sorted({*before.rows, *after.rows}):
        old, new = before.rows.get(name), after.rows.get(name)
        if old is None:
            change = "new"
        elif (new or 0) < old:
            change = "lost rows"
        elif new is None:
            # An empty table that is dropped loses nothing.
            change = "gone"
        elif (new, before.sums.get(name), before.shapes.get(name)) != (
            old,
            after.sums.get(name),
            after.shapes.get(name),
        ):
            change = "changed"
        else:
            change = "left alone"
        rows.append(TableRow(name, old, new, change, change == "lost rows" and name in accepted))
    return tuple(rows)


def unused_acceptances(tables: Iterable[TableRow], accepted: Collection[str]) -> tuple[str, ...]:
    """Name the accepted tables that lose no rows: the name may be mistyped."""
    lost = {table.name for table in tables if table.accepted}
    return tuple(
        f"{name} was accepted to lose rows and loses none" for name in sorted({*accepted} - lost)
    )


def unanswered(rows: Mapping[str, int], pools: Mapping[str, int]) -> tuple[str, ...]:
    """Name the pools for which ``oned`` returns more or fewer objects than there are rows."""
    return tuple(
        f"{name} holds {rows[name]} rows, but the new release returns {count} objects"
        for name, count in sorted(pools.items())
        if rows.get(name) != count
    )


def changed_files(before: Mapping[str, str], after: Mapping[str, str]) -> tuple[str, ...]:
    lines = [f"{name}: removed" for name in before.keys() - after.keys()]
    lines += [f"{name}: new" for name in after.keys() - before.keys()]
    lines += [f"{n}: changed" for n in before.keys() & after.keys() if before[n] != after[n]]
    return tuple(sorted(lines))


# Estimating the write downtime

_MEASURED_HERE = "measured in this rehearsal"
_MEASURED_BEFORE = "typical"
_STOP = PartRow("stopping the old servers", 0.7, _MEASURED_BEFORE)
#: The longest election that was measured.
_ELECTION_S = 1.0


def estimate_offline(*, upgrade_s: float, start_s: float) -> tuple[PartRow, ...]:
    """Estimate the parts of an offline migration, from the old servers' stop to the first write."""
    return (
        _STOP,
        PartRow("the last log records", 0.7, _MEASURED_BEFORE),
        PartRow("writing the server list", 1.0, _MEASURED_BEFORE),
        PartRow("onedb upgrade of the whole database", upgrade_s, _MEASURED_HERE),
        PartRow("starting the new release", start_s, _MEASURED_HERE),
        PartRow("election", _ELECTION_S, _MEASURED_BEFORE),
    )


def estimate_standby(
    *, records_s: float, batch_s: float, preferred_s: float
) -> tuple[PartRow, ...]:
    """Estimate the parts of the downtime with a held stand-by.

    More rows make it longer only if the source has no log.
    """
    election_s = max(_ELECTION_S, preferred_s)
    return (
        _STOP,
        PartRow("the last log records", records_s, _MEASURED_HERE),
        PartRow("migrating the last changes", batch_s, _MEASURED_HERE),
        PartRow("election", election_s, _MEASURED_BEFORE),
        PartRow("virtual IP, first write", 0.3, _MEASURED_BEFORE),
    )


def _sum(forecast: Sequence[PartRow]) -> float:
    return round(sum(part.seconds for part in forecast), 1)


def choose_method(options: CutoverOptions, view: RehearsalView) -> tuple[MethodName | None, str]:
    """The method that a rollout will use, and why; ``None`` if it is unproven or too slow."""
    doubts = "; ".join(view.doubts) or "no copy was premigrated"
    method: MethodName
    if view.ahead_proven and options.method != "offline":
        method, named = "stand-by", "the held stand-by"
        because = "the premigrated copy equals a fully migrated one"
    elif options.method == "stand-by":
        return None, f"the held stand-by was requested, but not proven: {doubts}"
    else:
        method, named = "offline", "the offline migration"
        because = "it was requested" if options.method == "offline" else doubts
    outage_s = view.outage_s(method)
    if outage_s is None:
        return method, f"{named}, because {because}"
    allowed_s = allowed_outage_s(options.max_outage_s, method, options.deadline_factor)
    if outage_s > allowed_s:
        return (
            None,
            f"{named} needs {outage_s:.1f} s of write downtime; the limit is {allowed_s:g} s",
        )
    return method, f"{named}, because {because}: {outage_s:.1f} s of write downtime"


# Reports are kept in the state, because a cut-over is planned with them

REPORTS = "rehearsals/"


def key_of(run: str) -> str:
    """The key of a rehearsal's report; ``run`` begins with the time and ends with the version."""
    return f"{REPORTS}{run}.json"


def save_rehearsal(store: Store, key: str, view: RehearsalView) -> None:
    store.write(key, json.dumps(asdict(view), indent=2).encode())


def newest_rehearsal(store: Store, image: Image) -> RehearsalView | None:
    """The newest rehearsal of exactly this image; others of the same version do not count.

    :raises UnreadableError: if a report that may be the newest is unreadable.
    """
    keys = [key for key in store.keys(REPORTS) if key.endswith(f"-{image.version}.json")]
    for key in reversed(keys):
        content = store.read(key)
        if content is None:
            continue
        view = read_json(
            content,
            RehearsalView,
            what=f"the report {key} of a rehearsal",
            resolution="Remove it from where `state` is, and rehearse again.",
        )
        if (view.image_digest, view.to_schema) == (image.digest, str(image.schema)):
            return view
    return None
