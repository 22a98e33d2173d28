"""``restore``: rebuilds a lost zone from a backup, on new machines."""

import json
from contextlib import ExitStack
from dataclasses import replace

from onebaton.context.context import Context
from onebaton.core import shell
from onebaton.core.config.schema import ModuleConfig
from onebaton.core.errors import OnebatonError, RefusedError, UnavailableError, UsageError
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.image import Image
from onebaton.core.model.node import NodeState, SshTarget
from onebaton.core.model.unknown_series import check_series
from onebaton.core.model.world import World
from onebaton.core.ports import ZoneApi
from onebaton.core.templates import moment
from onebaton.core.util.lists import name_some
from onebaton.core.views import ReportView
from onebaton.machines.node.drivers.stale_database import (
    LOST_IDS,
    ask_hypervisors,
    compare_placements,
)
from onebaton.machines.node.files import read_files
from onebaton.machines.node_files.edits import PASSED_ON_PATTERN
from onebaton.maintenance.backup import restore
from onebaton.maintenance.backup.backup import PLACE_FILE, SERVERS_FILE, Backup, latest, place_of
from onebaton.maintenance.backup.catalogue import Catalogue
from onebaton.maintenance.backup.disks import DiskStore
from onebaton.maintenance.backup.restore import RestoreRecord, restore_note
from onebaton.upgrade.operations.record import RecoveryRecord
from onebaton.upgrade.rollback.databases import protecting
from onebaton.upgrade.rollback.databases.old_databases import OldDatabases
from onebaton.upgrade.rollout.steps.provision import Provision
from onebaton.upgrade.rollout.steps.step import run_step
from onebaton.usecases.backup import choose_backup, open_disks, read_backups
from onebaton.usecases.bootstrap import complete_zone
from onebaton.usecases.shared.change.change import (
    Change,
    begin_change,
    make_step_context,
    require_no_clone,
)
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.recovery.backed_up import BackedUpVersions
from onebaton.zone.localfiles.surveying import Machines


def restore_zone(context: Context, name: str | None, gone: str | None) -> ReportView:
    """:param gone: the zone's name, as the operator's word that its old machines are off."""
    _confirm(context, name)
    with begin_change(context, "restore") as change:
        require_no_clone(context, "backups")
        record, backup = _choose(context, name)
        if record is None or record.phase == "loading":
            _require_schema(change.target.image, backup)
            unknown = [*check_series(change.target.image.version)]
            refuse_if_any(context.config.zone.name, unknown, retry_command="onebaton restore")
            _require_silence(context)
            context.reporter.progress(f"reading the backup {backup.name}")
            store, catalogue = open_disks(context, backup)
            archives = [*map(store.find, catalogue.sizes_kib)]
            # They are large, and read again below. But a stopped node may have the same disks.
            is_destructive = any(n.state is NodeState.STOPPED for n in context.platform.nodes())
            for snapshot in (*backup.snapshots, *(archives if is_destructive else ())):
                context.backups.check(snapshot)
            # Reading it may have taken long, and a zone that was switched off may be back.
            _require_silence(context)
            if record is None:
                _require_gone(context, backup, gone)
            change.announcer.start()
            record = _load_first_server(
                change, backup, store, catalogue, is_resumed=record is not None
            )
        complete_zone(change)
        # Another server than the first may have been elected.
        context.mover.offer = BackedUpVersions(context).offer
        context.mover.gather(observe(context))
        notes = _list_caveats(context, backup, record.strays)
        # Missing files would fail a cloud check too, whose remedy is for another cause.
        with change.reporting_failure(context.options.command_line("recover"), notes):
            change.recovery.require_decided()
        notes += change.verify_cloud(strict=True, retry="verify", notes=notes)
        title = f"zone {context.config.zone.name} restored from the backup {backup.name}"
        return change.report(title, notes=notes, nothing=notes)


def _confirm(context: Context, name: str | None) -> None:
    at, zone = moment(_choose(context, name)[1].holds_until), context.config.zone.name
    stopped = [n.spec.name for n in context.platform.nodes() if n.state is NodeState.STOPPED]
    destroyed = f", and destroy {', '.join(stopped)}" if stopped else ""
    context.confirm(f"restore the zone {zone} as it was at {at} UTC{destroyed}", "")


def _choose(context: Context, name: str | None) -> tuple[RestoreRecord | None, Backup]:
    """The unfinished restore, if there is one, and the backup to restore."""
    record = restore_note(context.store).load()
    if record is None or not record.owns(context.platform.nodes()):
        return None, choose_backup(context, name)
    if record.phase == "founding" and name not in (None, record.backup):
        raise RefusedError(
            f"the zone is being restored from the backup {record.backup}, and not from {name}",
            resolution="Resume that: onebaton restore; or abort it: onebaton destroy",
        )
    return record, choose_backup(context, name or record.backup)


def _require_schema(image: Image, backup: Backup) -> None:
    if str(image.schema) != backup.schema:
        raise RefusedError(
            f"the backup {backup.name} has the database schema {backup.schema}, and "
            f"{image.name} needs {image.schema}",
            resolution=f"Restore it with its own release (--version {backup.version}), then roll "
            "the zone to another.",
        )


def _require_silence(context: Context) -> None:
    try:
        world = observe(context)
    except UnavailableError:
        return
    cutover = context.notes.cutover.load()
    is_cutting = cutover is not None and cutover.is_switching
    if is_cutting and not any(member.raft for member in world.members):
        return  # the servers are only known from the record of that cut-over
    raise RefusedError(
        f"a server of the zone {context.config.zone.name} still answers",
        resolution="If the zone can be repaired, do that: see `onebaton doctor`. If most of its "
        "servers are lost permanently: save the database of the remaining one, switch its machine "
        "off, and run this again. To inspect a backup: onebaton clone NAME --from backup",
    )


def _require_gone(context: Context, backup: Backup, gone: str | None) -> None:
    """Check that no machine of the old zone runs."""
    config, name = context.config, context.config.zone.name
    if gone not in (None, name):
        raise UsageError(f"--gone: the zone is called {name}", resolution="Give its name.")
    # Without its state, a module of the operator's shows only what its inventory lists.
    sees_all = not isinstance(config.platform, ModuleConfig) or bool(config.platform.inventory)
    unseen: list[str] = []
    # The zone may have been elsewhere when this backup was made, or when the newest one was.
    for one in {one.name: one for one in (backup, read_backups(context)[-1])}.values():
        files = read_files(context.backups.read_to_memory(one.files))
        place = files.get(PLACE_FILE)
        is_here = place is not None and place.content.decode() == place_of(config.platform)
        unseen += [
            f"{server} ({address})"
            for server, address, is_node in json.loads(files[SERVERS_FILE].content)
            if not (is_node and sees_all and is_here)
        ]
    nodes = context.platform.nodes()
    unused = restore.find_unused(context.frontends, nodes, timeout_s=config.timeouts.boot_s)
    used = [node for node in nodes if node.spec.name not in unused]
    restore.require_gone(name, used, unseen, is_sure=gone == name)


def _load_first_server(
    change: Change, backup: Backup, store: DiskStore, catalogue: Catalogue, *, is_resumed: bool
) -> RestoreRecord:
    """Create the machines, and put everything of the backup on the first one."""
    context, first = change.context, change.target.desired.specs("a")[0]
    note = restore_note(context.store)
    change.lock.require()
    machines = _create_machines(change, is_resumed=is_resumed)
    change.lock.require()
    record = RestoreRecord(backup.name, machines, change.target.image.digest)
    note.save(record)
    context.reporter.note(f"loading the backup {backup.name} on {first.name}")
    source = restore.StoredDatabase(context.backups, backup, context.reporter.warn)
    host = restore.fill(make_step_context(context), context.frontends, source, first)
    _load_disks(context, store, catalogue, host)
    strays = _protect(context, host)
    for stray in strays:
        context.reporter.warn(stray)
    change.lock.require()
    record = replace(record, phase="founding", strays=strays)
    note.save(record)
    return record


def _load_disks(context: Context, store: DiskStore, catalogue: Catalogue, host: SshTarget) -> None:
    """Give the machine what the leader had. Then the restored database judges each version."""
    for copies in store.load(context.archives, catalogue, host):
        context.archives.put_in_use(copies)
    if catalogue.entries:
        context.mover.settle(Machines(host, (host,)))


def _protect(context: Context, host: SshTarget) -> tuple[str, ...]:
    """Lock what the hypervisors use otherwise than the backup says, and describe it.

    This precedes the server's start, which would show such a VM as powered off.
    """
    ssh, name = context.ssh, context.config.database.name
    context.reporter.progress("asking the hypervisors which virtual machines they have")
    seen = ask_hypervisors(ssh, host, name)
    script = shell.script("machines/node/database/write_session.sh", database=name)
    with ExitStack() as closing:
        # The other servers are seeded from this database, so they need no log record.
        database = OldDatabases(ssh, [host], script, closing, has_log=False)
        with database.limit(context.config.timeouts.seed_s):
            protected = protecting.protect(database, protecting.read_usage(seen))
    return (*compare_placements(seen), *protected)


def _create_machines(change: Change, *, is_resumed: bool) -> tuple[str, ...]:
    """Create new machines in place of all old ones; returns their instance ids."""
    context, ctx = change.context, make_step_context(change.context)
    step, nowhere = Provision(change.target.desired.specs("a")), World.without_zone()
    nodes = context.platform.nodes()
    if not is_resumed or {node.spec for node in nodes} != set(step.nodes):
        if nodes:
            # No server remains to store these copies, and the backup has the configuration.
            context.mover.accepted = {*context.mover.accepted, PASSED_ON_PATTERN}
            # In one change: with the last node, the hypervisors' network would be removed.
            context.platform.apply(step.nodes, recreate=[node.spec.name for node in nodes])
        # The unfinished changes of the old zone ended with it.
        context.notes.forget_changes()
        latest(context.store).forget()
    context.notes.recovery.save(RecoveryRecord(is_stale=True))
    context.reporter.note(str(step))
    run_step(step, ctx, nowhere)
    return tuple(node.instance for node in context.platform.nodes())


def _list_caveats(context: Context, backup: Backup, strays: tuple[str, ...]) -> tuple[str, ...]:
    """What a restored zone may not know, a sentence each."""
    at, running = moment(backup.holds_until), _describe_operations(context.api, observe(context))
    warning = 'to correct what is locked, see "Restoring a zone" in docs/backups.md'
    return (
        f"it has every write that was acknowledged before {at} UTC (log index {backup.log_index})",
        f"the next {LOST_IDS} ids of virtual machines, images, networks and datastores are "
        "skipped: lost ones may still be in use",
        *((*strays, warning) if strays else ["no virtual machine was found on another host"]),
        *(
            [f"in the middle of an operation (see `onebaton recover`): {running}"]
            if running
            else []
        ),
    )


def _describe_operations(api: ZoneApi, world: World) -> str:
    """Describe the first VM and image operations in progress, if any."""
    if world.leader is None:
        return ""
    try:
        seen = api.transients(world.leader.server.endpoint, limit=10_000_000)
    except OnebatonError as error:
        return f"not known ({error.message})"
    return name_some([f"{op.kind} {op.id} ({op.name}) {op.state}" for op in seen.found], 5)
