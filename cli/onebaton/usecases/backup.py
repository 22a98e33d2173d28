"""``backup``: creates, lists, verifies and prunes the zone's backups."""

import os
from collections.abc import Sequence
from dataclasses import replace

from onebaton.context.context import Context
from onebaton.core.errors import (
    RefusedError,
    StepFailedError,
    UnreadableError,
    UsageError,
    hide_url_passwords,
)
from onebaton.core.model.world import World
from onebaton.core.views import BackupRow
from onebaton.maintenance.backup import backup as backups
from onebaton.maintenance.backup.backup import Backup, BackupTaker, LatestBackup
from onebaton.maintenance.backup.catalogue import Catalogue
from onebaton.maintenance.backup.disks import DiskStore
from onebaton.maintenance.backup.leader_disks import LeaderDisks
from onebaton.maintenance.backup.restic import Snapshot
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.change.change import make_step_context, require_no_clone
from onebaton.usecases.shared.observation import observe


def create_backup(context: Context, *, log_only: bool) -> BackupRow:
    # Lowest priority: a backup is not urgent, and the machines that it reads serve clients.
    os.nice(19)
    require_no_clone(context, "backups")
    restic, world, backup = context.backups, observe(context), None
    noted = backups.latest(context.store).load()
    restic.prepare(noted.name if noted else "")
    stored, settings = restic.snapshots(), context.backup_settings
    known = backups.read_backups(stored)
    _warn_of_missing(context, noted, known)
    disks = _prepare_disks(context, world, stored, known) if settings.disks else None
    step_context = make_step_context(context)
    taker = BackupTaker(step_context, context.frontends, restic, settings.copy_mib_s, disks)
    if log_only and known:
        newest = known[-1]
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
    if disks is not None:
        _require_disks(context, backup, disks)
    elif not log_only and world.leader is not None:
        # A restore must not destroy their machine.
        context.mover.record_owners(world.leader.host)
    return _describe(backup)


def _warn_of_missing(context: Context, noted: LatestBackup | None, known: Sequence[Backup]) -> None:
    """Another repository may lie in the mount point of a file system that is not mounted."""
    if noted is not None and all(backup.name < noted.name for backup in known):
        context.reporter.warn(
            f"{hide_url_passwords(context.backups.place)} lacks the backup {noted.name}, which the "
            "state records: unless this repository is new, check that the right one is mounted"
        )


def _prepare_disks(
    context: Context, world: World, stored: Sequence[Snapshot], known: Sequence[Backup]
) -> LeaderDisks:
    """Begin with what the newest backup has, as far as the repository still has it."""
    store, path = DiskStore.of(context.backups, stored), known[-1].catalogue if known else ""
    try:
        listed = store.read_catalogue(path)
    except (StepFailedError, UnreadableError) as error:
        context.reporter.warn(f"all disks and images are stored again: {error.message}")
        listed, path = Catalogue(), ""
    catalogue = listed.keep(one for one in listed.entries if one.archive in store.snapshots)
    path, leader = path if catalogue == listed else "", leader_of(world).host
    return LeaderDisks(store, context.archives, context.mover.notes, leader, catalogue, path)


def _require_disks(context: Context, backup: Backup, disks: LeaderDisks) -> None:
    if disks.in_transfer:
        context.reporter.note(f"in transfer, and so left to the next backup: {disks.in_transfer}")
    if (error := disks.failure) is not None:
        raise StepFailedError(
            f"the backup {backup.name} has the database, but not all disks and images: "
            f"{error.message}",
            details=error.details,
            resolution=error.resolution,
        )


def list_backups(context: Context) -> tuple[BackupRow, ...]:
    return tuple(map(_describe, read_backups(context)))


def prune_backups(context: Context) -> str:
    restic, snapshots = context.backups, context.backups.snapshots()
    # Only complete backups have this file, so broken ones do not count towards `backup.keep`.
    outdated = restic.outdated(backups.FILES, context.backup_settings.keep.model_dump())
    known = backups.read_backups(snapshots)
    names = backups.choose_outdated(known, snapshots, outdated)
    kept, store = [one for one in known if one.name not in names], DiskStore.of(restic, snapshots)
    needed = _list_disk_files(store, kept)
    if ids := [
        s.id for s in snapshots if s.tags.get(backups.NAME) in names and s.path not in needed
    ]:
        restic.remove(ids)
    # The archives of a removed backup stay for as long as a later one needs them.
    had_more = {s.tags.get(backups.NAME) for s in snapshots if s.path not in store.snapshots}
    return f"removed {', '.join(sorted(names & had_more)) or 'nothing'}"


def _list_disk_files(store: DiskStore, known: Sequence[Backup]) -> set[str]:
    """The paths of the catalogues and archives that these backups need."""
    paths = {backup.catalogue for backup in known} - {""}
    return paths.union(*(store.read_catalogue(path).sizes_kib for path in paths))


def verify_backups(context: Context) -> str:
    snapshots = context.backups.snapshots()
    known, store = backups.read_backups(snapshots), DiskStore.of(context.backups, snapshots)
    _warn_of_missing(context, backups.latest(context.store).load(), known)
    context.reporter.progress(f"reading {len(known)} backups")
    context.backups.check_all()
    for path in _list_disk_files(store, known):
        store.find(path)
    return f"all {len(known)} backups are intact"


def open_disks(context: Context, backup: Backup) -> tuple[DiskStore, Catalogue]:
    store = DiskStore.of(context.backups, context.backups.snapshots())
    return store, store.read_catalogue(backup.catalogue)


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
