"""``backup``, ``restore`` and ``drill``: copies of a zone that survive all of its machines."""

from __future__ import annotations

import contextlib
import json
import os
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton.commands.options import Json, command, new_app
from onebaton.errors import (
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
    UsageError,
)
from onebaton.model import CutoverPhase, NodeState
from onebaton.operation import begin_change, open_cluster
from onebaton.templates import moment
from onebaton.views import BackupRow, ReportView

if TYPE_CHECKING:
    from onebaton.backup.backup import Backup
    from onebaton.backup.restore import RestoreRecord
    from onebaton.clone.clone import CloneBuilder
    from onebaton.cluster import Cluster, Options
    from onebaton.model import World
    from onebaton.operation import Change

app = new_app()
backup_app = new_app(default="create")
app.add_typer(
    backup_app,
    name="backup",
    help="""Back the zone up: its database, secrets and changed configuration files.

    Without a command: `onebaton backup create`, with its options.""",
)
Name = Annotated[
    str | None,
    typer.Argument(metavar="BACKUP", help="Its name in `onebaton backup list`, or the newest."),
]
#: The clone that a drill makes and destroys.
DRILL = "drill"


@command(backup_app, "json")
def create(
    options: Options,
    *,
    log: Annotated[
        bool,
        typer.Option(
            "--log",
            help="Only add what was written since the last backup. That takes seconds: run it "
            "every few minutes. Where the last one cannot be gone on with, make a whole one.",
        ),
    ] = False,
) -> tuple[BackupRow, ...]:
    """Back the zone up, from a follower and without locks; clients do not notice."""
    from onebaton.backup.backup import BackupTaker, latest, place_of, read_backups

    # Lowest priority: a backup is not urgent, and the machines that it reads serve clients.
    os.nice(19)
    with open_cluster(options) as cluster:
        cluster.require_no_clone("backups")
        restic, world = cluster.backups, cluster.look()
        restic.prepare()
        pace = cluster.backup_settings.copy_mib_s
        taker, backup = BackupTaker(cluster.ctx, cluster.frontends, restic, pace), None
        if log and (known := read_backups(restic.snapshots())):
            noted = latest(cluster.store).load()
            # Another run may have made the newest one just now.
            if noted is not None and "" < noted.own <= known[-1].name:
                backup = taker.add_log(world, known[-1])
            if backup is None:
                cluster.reporter.note(
                    f"the zone's log does not go on from the backup {known[-1].name}: a whole one "
                    "is made"
                )
        if backup is None:
            place = place_of(cluster.config.platform)
            backup = taker.take(world, options.config.read_bytes(), place)
        _note(cluster, backup, own=backup.name)
        return (_row(backup),)


@command(backup_app, name="list")
def list_backups(options: Options, *, json: Json = False) -> tuple[BackupRow, ...] | str:
    """List the zone's backups, the oldest first."""
    with open_cluster(options) as cluster:
        rows = tuple(map(_row, _backups(cluster)))
    return rows if rows or json else "there is no backup yet"


@command(backup_app)
def prune(options: Options) -> str:
    """Remove the backups that `backup.keep` does not keep."""
    from onebaton.backup.backup import FILES, NAME, choose_outdated, read_backups

    with open_cluster(options) as cluster:
        restic, keep = cluster.backups, cluster.backup_settings.keep
        stored = restic.snapshots()
        # Only whole backups have this file, so broken ones do not count towards `backup.keep`.
        outdated = restic.outdated(FILES, keep.model_dump())
        names = choose_outdated(read_backups(stored), stored, outdated)
        if names:
            restic.remove([one.id for one in stored if one.tags.get(NAME) in names])
    return f"removed {', '.join(sorted(names)) or 'nothing'}"


@command(backup_app)
def verify(options: Options) -> str:
    """Read all backups to their end, to see that nothing is missing or altered."""
    with open_cluster(options) as cluster:
        found = _backups(cluster)
        cluster.reporter.progress(f"reading {len(found)} backups")
        cluster.backups.check_all()
    return f"all {len(found)} backups are whole"


def _backups(cluster: Cluster) -> tuple[Backup, ...]:
    from onebaton.backup.backup import read_backups

    return read_backups(cluster.backups.snapshots())


def choose_backup(cluster: Cluster, name: str | None) -> Backup:
    """The backup of this name, or the newest."""
    found = _backups(cluster)
    zone, place = cluster.config.zone.name, cluster.backups.place
    if not found:
        raise RefusedError(
            f"{place} holds no whole backup of the zone {zone}",
            resolution="Correct `backup.repository` or `zone.name`, or make one: onebaton backup",
        )
    chosen = next((one for one in found if one.name == name), None) if name else found[-1]
    if chosen is None:
        raise UsageError(
            f"there is no backup {name!r}", resolution="See the names: onebaton backup list"
        )
    return chosen


def _row(one: Backup) -> BackupRow:
    return BackupRow(one.name, one.holds_until, one.log_index, one.version, one.schema)


def _note(cluster: Cluster, backup: Backup, *, own: str = "", drill: str = "") -> None:
    """Note for `status` up to when the zone can be restored, and how the last drill went.

    :param own: name of the backup, if the zone has just made it.
    """
    from onebaton.backup.backup import LatestBackup, latest

    note = latest(cluster.store)
    before = note.load() or LatestBackup(backup.name, 0.0)
    now = cluster.clock.now()
    known = replace(before, name=backup.name, holds_until=backup.holds_until, own=own or before.own)
    note.save(replace(known, drill=drill, drilled_at=now) if drill else known)


# Restoring


def ask_restore(options: Options, backup: str | None, gone: str | None) -> str:  # noqa: ARG001 - as the command
    """Say which backup would be restored, and which stopped machines would be destroyed."""
    with open_cluster(options) as cluster:
        _, chosen = _choose(cluster, backup)
        nodes = cluster.platform.nodes()
    stopped = [node.spec.name for node in nodes if node.state is NodeState.STOPPED]
    going = f", and destroy {', '.join(stopped)}" if stopped else ""
    return (
        f"restore the zone {cluster.config.zone.name} as it was at {moment(chosen.holds_until)} "
        f"UTC{going}"
    )


@command(app, "version", "accept_loss", "break_lock", "json", ask=ask_restore)
def restore(
    options: Options,
    backup: Name = None,
    *,
    gone: Annotated[
        str | None,
        typer.Option(
            "--gone",
            metavar="ZONE",
            help="The zone's name, to say that its old machines are off for good, where the "
            "platform cannot tell.",
        ),
    ] = None,
) -> ReportView:
    """Restore a lost zone from a backup, on new machines.

    Nothing begins while a machine of the old zone may still run. After an interruption, run it
    again: it goes on with what was begun. It ends with the checks of `onebaton verify`. If they
    fail, the status is 1, and the restored zone serves.
    """
    from onebaton.commands.zone import found_zone

    with begin_change(options, "restore") as change:
        cluster = change.cluster
        cluster.require_no_clone("backups")
        known, chosen = _choose(cluster, backup)
        if known is None or known.phase == "loading":
            known = _fill_first_server(change, chosen, gone, known)
        found_zone(change)
        missing = _missing(cluster, chosen, known.strays)
        title = f"zone {cluster.config.zone.name} restored from the backup {chosen.name}"
        missing += change.verify_cloud(strict=True, again="verify", notes=missing)
        return change.report(title, notes=missing, nothing=missing)


def _fill_first_server(
    change: Change, backup: Backup, gone: str | None, known: RestoreRecord | None
) -> RestoreRecord:
    """Make the machines, and put everything of the backup on the first one.

    :param known: the restore that is under way, if there is one.
    """
    from onebaton.backup.restore import RestoreRecord, restore_note

    cluster = change.cluster
    note = restore_note(cluster.store)
    _require_fit(cluster, backup)
    _require_silence(cluster)
    _require_whole(cluster, backup)
    # Reading it may have taken long, and a zone that was switched off may be back.
    _require_silence(cluster)
    if known is None:
        _require_gone(cluster, backup, gone)
    change.require_lock()
    machines = _make_machines(cluster, anew=known is None)
    change.require_lock()
    begun = RestoreRecord(backup.name, machines, cluster.image.digest)
    note.save(begun)
    strays = _load(cluster, backup)
    change.require_lock()
    begun = replace(begun, phase="founding", strays=strays)
    note.save(begun)
    return begun


def _choose(cluster: Cluster, name: str | None) -> tuple[RestoreRecord | None, Backup]:
    """The restore that is under way, if there is one, and the backup to restore."""
    from onebaton.backup.restore import restore_note

    known = restore_note(cluster.store).load()
    if known is None or not known.owns(cluster.platform.nodes()):
        return None, choose_backup(cluster, name)
    if known.phase == "founding" and name not in (None, known.backup):
        raise RefusedError(
            f"a zone is being founded from the backup {known.backup}, and not from {name}",
            resolution="Go on with that one: onebaton restore; or give it up: onebaton destroy",
        )
    return known, choose_backup(cluster, name or known.backup)


def _require_fit(cluster: Cluster, backup: Backup) -> None:
    """Check that there is an image whose ``oned`` takes the backup's database as it is."""
    schema = str(cluster.image.schema)
    if schema != backup.schema:
        raise RefusedError(
            f"the backup {backup.name} has the database schema {backup.schema}, and "
            f"{cluster.image.name} needs {schema}",
            resolution=f"Restore it with its own release (--version {backup.version}), then roll "
            "the zone to another.",
        )


def _require_silence(cluster: Cluster) -> None:
    """Check that no server of the zone answers."""
    try:
        world = cluster.look()
    except UnavailableError:
        return
    last_cutover = cluster.cutover_note.load()
    is_cutting = last_cutover is not None and last_cutover.phase is CutoverPhase.CUTTING
    if is_cutting and not any(member.raft for member in world.members):
        # The servers are only known from the note of that cut-over.
        return
    raise RefusedError(
        f"a server of the zone {cluster.config.zone.name} still answers",
        resolution="If the zone can be repaired, do that: see `onebaton doctor`. If most of its "
        "servers are lost for good: save the database of the one that is left, switch its machine "
        "off, and run this again. To look into a backup: onebaton clone NAME --from backup",
    )


def _require_gone(cluster: Cluster, backup: Backup, gone: str | None) -> None:
    """Check that no machine of the old zone runs."""
    from onebaton.backup.backup import PLACE_FILE, SERVERS_FILE, place_of
    from onebaton.backup.restore import find_unused, require_gone
    from onebaton.config.schema import ModuleConfig
    from onebaton.node.configuration import read_files

    config = cluster.config
    name = config.zone.name
    if gone not in (None, name):
        raise UsageError(f"--gone: the zone is called {name}", resolution="Give its name.")
    # Without its state, a module of the operator's shows only what its inventory lists.
    sees_all = not isinstance(config.platform, ModuleConfig) or bool(config.platform.inventory)
    unseen: list[str] = []
    # The zone may have been elsewhere when this backup was made, or when the newest one was.
    for one in {one.name: one for one in (backup, _backups(cluster)[-1])}.values():
        files = read_files(cluster.backups.read_whole(one.files))
        place = files.get(PLACE_FILE)
        is_here = place is not None and place.content.decode() == place_of(config.platform)
        unseen += [
            f"{server} ({address})"
            for server, address, is_node in json.loads(files[SERVERS_FILE].content)
            if not (is_node and sees_all and is_here)
        ]
    nodes = cluster.platform.nodes()
    unused = find_unused(cluster.frontends, nodes, timeout_s=cluster.ctx.timeouts.boot_s)
    used = [node for node in nodes if node.spec.name not in unused]
    require_gone(name, used, unseen, is_sure=gone == name)


def _require_whole(cluster: Cluster, backup: Backup) -> None:
    """Read the backup to its end before anything is made."""
    cluster.reporter.progress(f"reading the backup {backup.name}")
    for snapshot in backup.snapshots:
        cluster.backups.check(snapshot)


def _make_machines(cluster: Cluster, *, anew: bool) -> tuple[str, ...]:
    """Make new machines in place of all old ones; returns their instance ids.

    :param anew: no restore is under way, so all machines that exist are old ones.
    """
    from onebaton.backup.backup import latest
    from onebaton.model import World
    from onebaton.rollout.steps.provision import Provision
    from onebaton.rollout.steps.step import nodes_wanted

    step, nowhere = Provision(cluster.desired.specs("a")), World.without_zone()
    nodes = cluster.platform.nodes()
    if anew or {node.spec for node in nodes} != set(step.nodes):
        # The old machines go in two steps. With the last node the platform would also remove what
        # hypervisors may still use, such as the network or the security group.
        for last in nodes_wanted(nodes)[-1:]:
            cluster.platform.apply([last])
            cluster.platform.apply([spec for spec in step.nodes if spec.name != last.name])
        # What was under way in the old zone ended with it.
        cluster.forget_changes()
        latest(cluster.store).forget()
    if step.check(cluster.ctx, nowhere):
        cluster.reporter.note(str(step))
        step.apply(cluster.ctx, nowhere)
    step.verify(cluster.ctx, nowhere)
    return tuple(node.instance for node in cluster.platform.nodes())


def _load(cluster: Cluster, backup: Backup) -> tuple[str, ...]:
    """Load the backup on the first machine; says which virtual machines run elsewhere now."""
    from onebaton.backup.restore import StoredDatabase, fill

    specs = cluster.desired.specs("a")
    cluster.reporter.note(f"loading the backup {backup.name} on {specs[0].name}")
    source = StoredDatabase(cluster.backups, backup, cluster.reporter.warn)
    strays = fill(cluster.ctx, cluster.frontends, source, specs[0])
    for one in strays:
        cluster.reporter.warn(one)
    return strays


def _missing(cluster: Cluster, backup: Backup, strays: tuple[str, ...]) -> tuple[str, ...]:
    """What a restored zone may not know, a sentence each."""
    from onebaton.backup.restore import LOST_IDS
    from onebaton.rollout.boundaries import operations

    at = f"{moment(backup.holds_until)} UTC"
    running = operations(cluster.api, cluster.look())
    warning = (
        "end a virtual machine there before you start it here: two that use one disk destroy it"
    )
    return (
        f"it has every write that was acknowledged before {at} (log index {backup.log_index})",
        f"the next {LOST_IDS} ids of virtual machines, images, networks and datastores are left "
        "out: lost ones may still be in use",
        *(
            (*strays, warning)
            if strays
            else ["no virtual machine was found elsewhere than it says"]
        ),
        *([f"these were in the middle of an operation: {running}"] if running else []),
    )


# The drill: a restore into a clone


@command(app, "break_lock")
def drill(options: Options) -> str:
    """Restore the newest backup into a fenced clone, and see that it is the zone.

    Its tables are compared with the zone's at an equal log index, all pools are read through its
    own server, and the clone is destroyed. The status is 0 only if all of that went well.
    """
    from onebaton.commands.clones import CloneWish, create_clone

    with open_cluster(options) as cluster:
        backup, began = choose_backup(cluster, None), cluster.clock.monotonic()
        cluster.reporter.note(f"restoring the backup {backup.name} into a fenced clone")
    options = replace(options, version=backup.version)
    wish = CloneWish(DRILL, size=1, ttl="1d", dump=f"backup:{backup.name}", examine=_compare)
    try:
        _clear_drill(options)
        create_clone(options, wish)
        pools = _read_pools(options)
        _clear_drill(options)
    except OnebatonError:
        with open_cluster(options) as cluster:
            _note(cluster, backup, drill="failed")
        # What stays is destroyed by the next drill.
        with contextlib.suppress(OnebatonError):
            _clear_drill(options)
        raise
    with open_cluster(options) as cluster:
        how = f"passed in {cluster.clock.monotonic() - began:.0f} s"
        _note(cluster, backup, drill=how)
    return (
        f"the backup {backup.name} is the zone as of {moment(backup.holds_until)} UTC: all tables "
        f"are equal, and {pools} pools were read; drill {how}"
    )


def _clear_drill(options: Options) -> None:
    """Destroy the clone of a drill, if there is one."""
    from onebaton.commands.clones import destroy_clone, list_clones

    if DRILL in {row.name for row in list_clones(options).clones}:
        destroy_clone(options, DRILL)


def _compare(production: Cluster, copy: Cluster, making: CloneBuilder, world: World | None) -> None:
    """Check that a restored database, with the zone's later log records, equals the zone's."""
    from onebaton.node import raft_log
    from onebaton.node.mariadb import NodeDatabase
    from onebaton.rollout.situation import choose_source
    from onebaton.rollout.steps.proof import require_parity_brought

    if world is None:
        raise UnavailableError(
            "no server of the zone answers, so the backup cannot be compared with it",
            resolution="To restore the zone: onebaton restore",
        )
    source, name = choose_source(world).host, production.config.database.name
    ours = NodeDatabase(production.ssh, source, name)
    theirs = NodeDatabase(copy.ssh, making.first, name)
    copy.reporter.progress("comparing the backup with the zone")
    require_parity_brought(
        production.ctx,
        source,
        "the copy of the backup",
        bring=lambda index: raft_log.ship(ours, theirs, warn=copy.reporter.warn, up_to=index),
        read=lambda: raft_log.of_one(theirs),
        resolution="Make a new backup, and drill again. If it differs again, compare the zone's "
        "servers with each other: onebaton doctor",
    )


def _read_pools(options: Options) -> int:
    """Read every pool through the clone's own server; returns how many there are."""
    from onebaton.cutover.rehearse import unanswered
    from onebaton.node.mariadb import NodeDatabase
    from onebaton.node.raft_log import contents_of
    from onebaton.zone.api import session_of

    with open_cluster(replace(options, clone=DRILL)) as copy:
        host = copy.platform.nodes()[0].host
        database = NodeDatabase(copy.ssh, host, copy.config.database.name)
        # Documents are left out: read_pools looks up their types in a rehearsal's copy, and there
        # is none here.
        rows = {t: n for t, n in contents_of(database).rows.items() if t != "document_pool"}
        session = session_of(copy.config.zone.credentials.user, copy.password)
        pools = copy.migrations.read_pools(host, session, rows)
    if missing := unanswered(rows, pools):
        raise StepFailedError(
            "the restored zone does not show all that its database has",
            details=missing,
            resolution="Look at it in a clone: onebaton clone NAME --from backup",
        )
    return len(pools)
