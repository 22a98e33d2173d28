"""``drill``: restores the newest backup into a clone, and compares it with the zone."""

import contextlib
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, StepFailedError, UnavailableError
from onebaton.core.model.world import World
from onebaton.core.templates import moment
from onebaton.machines.node.database.digests import contents_of
from onebaton.machines.node.database.mariadb import NodeDatabase
from onebaton.machines.node.raft import parity, raft_log
from onebaton.maintenance.backup.backup import Backup
from onebaton.maintenance.clone.clone import CloneBuilder, noted
from onebaton.upgrade.rehearsal.rehearse import unanswered
from onebaton.upgrade.rollout.observed import choose_source
from onebaton.upgrade.rollout.steps.proof import require_parity_after_catch_up
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.backup import choose_backup, note_backup, open_disks
from onebaton.usecases.clones import create_clone, remove_clone
from onebaton.usecases.cloning import CloneRequest
from onebaton.usecases.shared.change.change import make_step_context
from onebaton.usecases.shared.observation import observe

CLONE = "drill"


def run_drill(context: Context) -> str:
    backup, began = choose_backup(context, None), context.clock.monotonic()
    context.reporter.note(f"restoring the backup {backup.name} into an isolated clone")
    with context.derive(version=backup.version) as zone:
        try:
            _clear(zone)
            source, compare = f"backup:{backup.name}", partial(_compare, zone)
            create_clone(zone, CloneRequest(CLONE, 1, "1d", source, compare))
            with zone.derive(clone=CLONE) as copy:
                pools = _read_pools(copy)
                disks = _compare_disks(zone, copy, backup)
            _clear(zone)
        except OnebatonError:
            note_backup(zone, backup, drill="failed")
            with contextlib.suppress(OnebatonError):  # the next drill destroys what is left
                _clear(zone)
            raise
    result = f"passed in {context.clock.monotonic() - began:.0f} s"
    note_backup(context, backup, drill=result)
    return (
        f"the backup {backup.name} is the zone as of {moment(backup.holds_until)} UTC: all tables "
        f"are equal, and {pools} pools were read; {disks}drill {result}"
    )


def _clear(context: Context) -> None:
    if noted(context.store, CLONE).load() is not None:
        remove_clone(context, CLONE)


def _compare(context: Context, copy: Context, builder: CloneBuilder, world: World | None) -> None:
    """Check that the restored database, with the zone's later log records, equals the zone's."""
    if world is None:
        raise UnavailableError(
            "no server of the zone answers, so the backup cannot be compared with it",
            resolution="To restore the zone: onebaton restore",
        )
    source, name = choose_source(world).host, context.config.database.name
    live, restored = (
        NodeDatabase(context.ssh, source, name),
        NodeDatabase(copy.ssh, builder.first, name),
    )
    copy.reporter.progress("comparing the backup with the zone")
    require_parity_after_catch_up(
        make_step_context(context),
        source,
        "the copy of the backup",
        bring=lambda index: raft_log.ship(live, restored, warn=copy.reporter.warn, up_to=index),
        read=lambda: parity.read_checksums(restored),
        resolution="Make a new backup, and drill again. If it differs again, compare the zone's "
        "servers with each other: onebaton doctor",
    )


def _compare_disks(context: Context, copy: Context, backup: Backup) -> str:
    """Restore the disks and images in the clone, and compare them with the leader's."""
    store, catalogue = open_disks(context, backup)
    if not catalogue.entries:
        return ""
    # One archive after another, so that the clone needs little space.
    for copies in store.load(copy.archives, catalogue, copy.platform.nodes()[0].host):
        copy.archives.remove(copies)
    equal = store.compare(context.archives, catalogue, leader_of(observe(context)).host)
    return (
        f"{len(catalogue.entries)} disks and images were restored, and the {equal} that have not "
        "changed since have the leader's contents; "
    )


def _read_pools(copy: Context) -> int:
    """Read every pool through the clone's own server; returns how many there are."""
    host = copy.platform.nodes()[0].host
    contents = contents_of(NodeDatabase(copy.ssh, host, copy.config.database.name))
    # read_pools looks up the types of documents in a rehearsal's copy, and there is none here.
    rows = {table: count for table, count in contents.rows.items() if table != "document_pool"}
    pools = copy.migrations.read_pools(host, copy.session(), rows)
    if missing := unanswered(rows, pools):
        raise StepFailedError(
            "the restored zone does not show all that its database has",
            details=missing,
            resolution="Inspect it in a clone: onebaton clone NAME --from backup",
        )
    return len(pools)
