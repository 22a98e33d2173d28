"""``clone`` and its subcommands."""

from typing import Annotated

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app

app = new_app()
clone_app = new_app(default="create")
app.add_typer(
    clone_app,
    name="clone",
    help="""Fenced copies of the zone, for staging and tests.

    No production login works in a clone. A clone lists no production server, and reaches no
    production machine. All of that is checked before its first start. Other user data stays in the
    clone, unless `clones.scrub` removes it.""",
)

NewName = Annotated[str, Argument(metavar="NAME", help="The clone's name.")]
Name = Annotated[str, Argument(metavar="CLONE", help="The clone's name.")]
Size = Annotated[int | None, Option(help="Servers; overrides `clones.size`.")]
Ttl = Annotated[
    str | None,
    Option("--ttl", metavar="TIME", help="E.g. 90m, 12h, 3d, 1w; overrides `clones.ttl`."),
]
Dump = Annotated[
    str | None,
    Option(
        "--from",
        metavar="DUMP",
        help="Copy a database dump instead of the running zone: a file (plain, .gz, .zst), "
        "s3://BUCKET/KEY, or `backup` for the newest backup.",
    ),
]


@command(clone_app, "clone create")
def create(
    call: Call, name: NewName, size: Size = None, ttl: Ttl = None, dump: Dump = None
) -> Answer:
    """Create a clone of the zone.

    Production is only read, from a follower, without locks. The clone runs production's release. A
    clone of a dump runs `image.version`. --version selects another release, and bakes its image if
    necessary. Hosts and storage are simulated. If the command is interrupted, run it again.
    """
    request = usecases.clones.CloneRequest(name, size, ttl, dump, is_for_people=True)
    return Answer(usecases.clones.create_clone(call.obj, request))


@command(clone_app, "clone refresh")
def refresh(
    call: Call, name: Name, size: Size = None, ttl: Ttl = None, dump: Dump = None
) -> Answer:
    """Re-create a clone, from the zone as it is now or the same dump, with a new password.

    It keeps the options that are not given. Its version changes only if the data are of a later
    series.
    """
    request = usecases.clones.CloneRequest(name, size, ttl, dump, is_for_people=True)
    return Answer(usecases.clones.refresh_clone(call.obj, request))


@command(clone_app, "clone list")
def list_clones(call: Call) -> Answer:
    """List the zone's clones, and when they expire."""
    return Answer(usecases.clones.list_clones(call.obj))


@command(clone_app, "clone check")
def check(call: Call, name: Name) -> Answer:
    """Check again that a clone is isolated from production.

    The exit status is 4 if the clone has a production server or login, or reaches a production
    machine.
    """
    return Answer(usecases.clones.check_clone(call.obj, name))


@command(clone_app, "clone destroy")
def destroy(
    call: Call,
    name: Annotated[str | None, Argument(metavar="CLONE", help="The clone's name.")] = None,
    *,
    expired: Annotated[
        bool, Option("--expired", help="Destroy all that have expired, without asking.")
    ] = False,
) -> Answer:
    """Destroy a clone: its machines, network, state and secrets."""
    return Answer(usecases.clones.destroy_clones(call.obj, name, expired=expired))
