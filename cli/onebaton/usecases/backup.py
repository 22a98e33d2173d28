"""``backup``: creates, lists, verifies and prunes the zone's backups."""

import os
from dataclasses import replace

from onebaton.backup import backup as backups
from onebaton.backup.backup import Backup, BackupTaker, LatestBackup
from onebaton.context import Context
from onebaton.errors import RefusedError, UsageError
from onebaton.model.world import World
from onebaton.util.lists import name_some
from onebaton.views import BackupRow
from onebaton.workflows.change.change import make_step_context, require_no_clone
from onebaton.workflows.observation import observe


def create_backup(context: Context, *, log_only: bool) -> BackupRow:
    # Lowest priority: a backup is not urgent, and the machines that it reads serve clients.
    os.nice(19)
    require_no_clone(context, "backups")
    restic, world, backup = context.backups, observe(context), None
    restic.prepare()
    pace = context.backup_settings.copy_mib_s
    taker = BackupTaker(make_step_context(context), context.frontends, restic, pace)
    if log_only and (known := read_backups(context)):
        noted, newest = backups.latest(context.store).load(), known[-1]
        # Another run may have made the newest one just now.
        if noted is not None and "" < noted.own <= newest.name:
            backup = taker.add_log(world, newest)
        if backup is None:
            context.reporter.note(
                f"the zone's log does not continue the backup {newest.name}: making a full backup"
            )
    if backup is None:
        place = backups.place_of(context.config.platform)
        backup = taker.take(world, context.options.config.read_bytes(), place)
    note_backup(context, backup, own=backup.name)
    if not log_only:
        _warn_of_local_files(context, world)
    return _describe(backup)


def _warn_of_local_files(context: Context, world: World) -> None:
    """Warn of local files and record them: a restore must not destroy their machine."""
    leader = world.leader
    if leader is None or leader.facts is None or not leader.facts.local_datastores:
        return
    if owners := context.mover.record_owners(leader.host):
        context.reporter.warn(
            f"the backup lacks the files of {name_some(owners, 5)}, which are only on the disk of "
            f"{leader.host.name}"
        )


def list_backups(context: Context) -> tuple[BackupRow, ...]:
    return tuple(map(_describe, read_backups(context)))


def prune_backups(context: Context) -> str:
    restic, snapshots = context.backups, context.backups.snapshots()
    # Only complete backups have this file, so broken ones do not count towards `backup.keep`.
    outdated = restic.outdated(backups.FILES, context.backup_settings.keep.model_dump())
    names = backups.choose_outdated(backups.read_backups(snapshots), snapshots, outdated)
    if names:
        restic.remove([one.id for one in snapshots if one.tags.get(backups.NAME) in names])
    return f"removed {', '.join(sorted(names)) or 'nothing'}"


def verify_backups(context: Context) -> str:
    count = len(read_backups(context))
    context.reporter.progress(f"reading {count} backups")
    context.backups.check_all()
    return f"all {count} backups are intact"


def read_backups(context: Context) -> tuple[Backup, ...]:
    return backups.read_backups(context.backups.snapshots())


def choose_backup(context: Context, name: str | None) -> Backup:
    found, zone = read_backups(context), context.config.zone.name
    if not found:
        raise RefusedError(
            f"{context.backups.place} holds no full backup of the zone {zone}",
            resolution="Correct `backup.repository` or `zone.name`, or make one: onebaton backup",
        )
    chosen = next((one for one in found if one.name == name), None) if name else found[-1]
    if chosen is None:
        raise UsageError(
            f"there is no backup {name!r}", resolution="List the backups: onebaton backup list"
        )
    return chosen


def note_backup(context: Context, backup: Backup, *, own: str = "", drill: str = "") -> None:
    """Record for `status` up to when the zone can be restored, and how the last drill went.

    :param own: name of the backup, if the zone has just made it.
    """
    note = backups.latest(context.store)
    before = note.load() or LatestBackup(backup.name, 0.0)
    known = replace(before, name=backup.name, holds_until=backup.holds_until, own=own or before.own)
    note.save(replace(known, drill=drill, drilled_at=context.clock.now()) if drill else known)


def _describe(backup: Backup) -> BackupRow:
    return BackupRow(
        backup.name, backup.holds_until, backup.log_index, backup.version, backup.schema
    )
