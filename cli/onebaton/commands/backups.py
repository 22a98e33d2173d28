"""``backup``, ``restore`` and ``drill``."""

from typing import Annotated

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app

app = new_app()
backup_app = new_app(default="create")
app.add_typer(
    backup_app,
    name="backup",
    help="""Back up the zone: database, secrets, configuration, and the leader's disks and images.

    Without a command: `onebaton backup create`, with its options.""",
)


@command(backup_app, "backup create")
def create(
    call: Call,
    *,
    log: Annotated[
        bool,
        Option(
            "--log",
            help="Incremental: only add the writes since the last backup. That takes seconds: run "
            "it every few minutes. If the last backup cannot be continued, a full one is made.",
        ),
    ] = False,
) -> Answer:
    """Back up the zone, from a follower and without locks."""
    return Answer((usecases.backup.create_backup(call.obj, log_only=log),))


@command(backup_app, "backup list")
def list_backups(call: Call) -> Answer:
    """List the zone's backups, oldest first."""
    return Answer(usecases.backup.list_backups(call.obj), empty="there is no backup yet")


@command(backup_app, "backup prune")
def prune(call: Call) -> Answer:
    """Remove the backups that `backup.keep` does not keep."""
    return Answer(usecases.backup.prune_backups(call.obj))


@command(backup_app, "backup verify")
def verify(call: Call) -> Answer:
    """Read all backups completely, to check that nothing is missing or altered."""
    return Answer(usecases.backup.verify_backups(call.obj))


@command(app, "restore")
def restore(
    call: Call,
    backup: Annotated[
        str | None,
        Argument(metavar="BACKUP", help="Its name in `onebaton backup list`, or the newest."),
    ] = None,
    gone: Annotated[
        str | None,
        Option(
            metavar="ZONE",
            help="Confirm with the zone's name that its old machines are permanently off. This is "
            "needed if the platform cannot see those machines.",
        ),
    ] = None,
) -> Answer:
    """Restore a lost zone from a backup, on new machines.

    The restore is refused while a machine of the old zone may still run. If the restore is
    interrupted, run it again. VMs and images that have changed on the hypervisors since the backup
    are locked. It ends with the checks of `onebaton verify`. If they fail, the exit
    status is 1, but the restored zone keeps running.
    """
    return Answer(usecases.restore.restore_zone(call.obj, backup, gone))


@command(app, "drill")
def drill(call: Call) -> Answer:
    """Restore the newest backup into a fenced clone, and compare it with the zone.

    The clone's tables are compared with the zone's at the same point of the Raft log. Then all
    pools are read through the clone's API. The disks and images are restored there, and compared
    with the leader's by their contents. Then the clone is destroyed.
    The exit status is 0 only if all of that succeeded.
    """
    return Answer(usecases.drill.run_drill(call.obj))
