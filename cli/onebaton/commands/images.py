"""``bake``, ``rebake``, and ``images`` with its subcommands."""

from typing import Annotated

from typer import Argument, Option

from onebaton import usecases
from onebaton.commands.framework import Answer, Call, command, new_app, pending_if

app = new_app()
images_app = new_app(default="list")
app.add_typer(
    images_app,
    name="images",
    help="""List the baked images, oldest first; or show, lock, promote, revoke or prune them.

    Without a command: `onebaton images list`, with its options.""",
)

Name = Annotated[
    str,
    Argument(
        metavar="IMAGE", help="A version (its newest image), or a unique prefix of a name or id."
    ),
]


@command(app, "bake")
def bake(
    call: Call,
    *,
    force: Annotated[
        bool, Option("--force", help="Bake even if the lock file or the recipe has an image.")
    ] = False,
) -> Answer:
    """Bake an image of a front-end, test it, and name it in the lock file (cluster.lock).

    Nothing is baked while that file fits the configuration.
    """
    return Answer((usecases.bake.bake(call.obj, force=force),))


@command(app, "rebake")
def rebake(call: Call) -> Answer:
    """Bake again, and name the image in the lock file if a package or onebaton is newer.

    Lists the packages that differ from the image that the nodes run. The exit status is 3 if there
    are any: `onebaton plan` then shows the rollout of the new image.
    """
    running, rows = usecases.bake.rebake(call.obj)
    return Answer(rows or f"no package is newer than in {running.short}", pending_if(rows))


@command(images_app, "images list")
def list_images(call: Call) -> Answer:
    """List the baked images, oldest first."""
    return Answer(usecases.images.list_images(call.obj))


@command(images_app, "images show")
def show(call: Call, image: Name) -> Answer:
    """Show one image: what went into it, and which nodes run it."""
    return Answer(usecases.images.show_image(call.obj, image))


@command(images_app, "images lock")
def lock(
    call: Call,
    image: Annotated[
        str | None, Argument(metavar="[IMAGE]", help="Default: the image that the nodes run.")
    ] = None,
) -> Answer:
    """Name an existing image in the lock file, without baking."""
    return Answer(usecases.images.lock_image(call.obj, image))


@command(images_app, "images add")
def add(
    call: Call,
    image: Annotated[
        str, Argument(metavar="NAME", help="Its name, as your Terraform module knows it.")
    ],
    schema: Annotated[str, Option(help="What `onedb version` in it requires: SHARED[/LOCAL].")],
) -> Answer:
    """Add an image that you built yourself, for the platform `module`.

    The image must contain everything that `onebaton bake` installs (packer/provision,
    packer/files). onebaton does not test it.
    """
    return Answer((usecases.images.add_image(call.obj, image, schema),))


@command(images_app, "images promote")
def promote(
    call: Call,
    image: Name,
    channel: Annotated[str, Argument(metavar="CHANNEL", help="E.g. staging or production.")],
) -> Answer:
    """Put an image in a channel, in place of the image that is there.

    A cluster.yaml that names this channel as `image.channel` then uses the image.
    """
    return Answer(usecases.images.promote_image(call.obj, image, channel))


@command(images_app, "images revoke")
def revoke(
    call: Call,
    image: Name,
    *,
    reason: Annotated[
        str | None, Option(help="What is wrong with it; shown where it is refused.")
    ] = None,
    undo: Annotated[bool, Option("--undo", help="Reinstate a revoked image.")] = False,
) -> Answer:
    """Revoke an image: no plan and no rollout uses it any more."""
    return Answer(usecases.images.revoke_image(call.obj, image, reason, undo=undo))


@command(images_app, "images prune")
def prune(
    call: Call,
    keep: Annotated[
        int, Option(min=0, help="Also keep this many of each version, the newest.")
    ] = 1,
) -> Answer:
    """Remove the images that no node, lock file, channel, revert or unfinished change needs."""
    return Answer(usecases.images.prune_images(call.obj, keep))
