"""``switchover``, ``park``, ``unpark``, ``replace``, ``recover`` and ``password``."""

from typing import Annotated, Literal

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app

app = new_app()
Node = Annotated[str, Argument(metavar="NODE", help="Name of a node, as in `status`.")]


@command(app, "switchover")
def switchover(
    call: Call,
    node: Annotated[
        str | None,
        Argument(metavar="NODE", help="The node that is to lead; by default a healthy follower."),
    ] = None,
) -> Answer:
    """Move the leadership to a follower, with the checks and write downtime of a rollout.

    The follower is restarted with a short election timeout. Then the leader is stopped, and returns
    as a follower. The old leader's drivers finish the running operations. If they need more than 10
    minutes, the exit status is 75. If the command is interrupted or exits with 75, run it again.
    """
    return Answer(usecases.switchover.switch_over(call.obj, node))


@command(app, "park")
def park(call: Call, node: Node) -> Answer:
    """Take a server out of service: it is stopped and masked, but stays listed under its id.

    `status`, `doctor` and `plan` show the server as parked, and no rollout begins before
    `onebaton unpark`. If the server is the leader, onebaton asks, and then switches over first. The
    command is refused if the other servers would not be a majority.
    """
    return Answer(usecases.park.park(call.obj, node))


@command(app, "unpark")
def unpark(call: Call, node: Node) -> Answer:
    """Return a parked server to service.

    The server gets the writes that it has missed, from the leader's log or as a fresh copy of the
    database, and is then started.
    """
    return Answer(usecases.park.unpark(call.obj, node))


@command(app, "replace")
def replace(call: Call, node: Node) -> Answer:
    """Replace a failed or suspect node by a new one from the same image.

    If the node is the leader, it first hands the leadership over. Then its server is stopped,
    masked and removed from the zone. A machine that does not answer is destroyed before its server
    is removed. If the command is interrupted, run it again.
    """
    return Answer(usecases.replace.replace_node(call.obj, node))


@command(app, "recover")
def recover(
    call: Call,
    use_copy: Annotated[
        list[str] | None,
        Option(
            metavar="NAME",
            help="Put this version of a disk or an image in use, although it may be outdated. "
            "`doctor` lists the names and dates, and `recover` those in the backup. Can be "
            "repeated.",
        ),
    ] = None,
    discard_copy: Annotated[
        list[str] | None,
        Option(
            metavar="NAME",
            help="Delete this unused version of a disk or an image. `*` matches several. Can be "
            "repeated.",
        ),
    ] = None,
    use_row: Annotated[
        list[str] | None,
        Option(
            metavar="ROW@SOURCE",
            help="Give all servers this version of a row that needs your decision, as in "
            "vm_pool:12@prod-a2. The source is a server, or `log`. `*` matches several rows. Can "
            "be repeated.",
        ),
    ] = None,
) -> Answer:
    """Repair the zone after a fault: stopped servers, differing data, interrupted operations.

    If the zone has no quorum, it starts the servers that have merely stopped. It compares the
    servers' databases, proposes the right version of each row that differs, and saves every version
    that it replaces. After a skipped write, it looks for addresses and ports that two VMs have.

    It delivers the results of drivers that have outlived a planned leader change, and gives the
    leader the current disks and images from the other front-ends. Then it inspects the hosts and
    datastores of each VM, image, backup job and service that a former leader left in a transient
    state. Operations of the present leader are not touched. onebaton asks before it acts on an
    operation that began more than a day ago. The exit status is 0 only if the zone is whole: it is
    1 if a server could not be compared, or if a row, an operation or a disk needs your decision.
    """
    chosen = use_copy or (), discard_copy or (), use_row or ()
    return Answer(usecases.recover.recover(call.obj, *chosen))


@command(app, "password")
def password(
    call: Call,
    user: Annotated[
        Literal["oneadmin", "serveradmin"],
        Argument(metavar="USER", help="oneadmin or serveradmin."),
    ],
) -> Answer:
    """Change oneadmin's or serveradmin's password on all servers, while the zone serves.

    oneadmin gets the password in zone.credentials.password, so put the new one there first.
    serveradmin gets a random one, and OneGate, OneFlow and FireEdge are restarted. All servers have
    to be healthy. If the command is interrupted, run it again.
    """
    return Answer(usecases.password.change_password(call.obj, user))
