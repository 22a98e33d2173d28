"""Images of front-ends: ``bake``, and the catalogue of what was baked: ``images``."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton.commands.options import Answer, command, new_app, require_name
from onebaton.errors import Status, UsageError
from onebaton.model import CutoverPhase, Image, Schema
from onebaton.operation import hold_lock, open_cluster

if TYPE_CHECKING:
    from onebaton.cluster import Cluster, Options
    from onebaton.image.catalogue import ImageRow, ImageView, Pruning
    from onebaton.image.packer import PlatformBuild

app = new_app()
images_app = new_app(default="list")
app.add_typer(
    images_app,
    name="images",
    help="""List the images that were baked, oldest first; or show, promote, revoke, prune them.

    Without a command: `onebaton images list`, with its options.""",
)

Name = Annotated[
    str,
    typer.Argument(
        metavar="IMAGE",
        help="A version (its newest image), or as much of an image's name or id as makes it clear.",
    ),
]
Keep = Annotated[
    int, typer.Option("--keep", min=0, help="Also keep so many of each version, the newest.")
]


@command(app, "version", "break_lock")
def bake(
    options: Options,
    *,
    force: Annotated[
        bool, typer.Option("--force", help="Bake even if the same recipe was baked before.")
    ] = False,
) -> tuple[Image]:
    """Bake an image of a front-end, boot it once and test it."""
    from onebaton.image.bake import PackerBuilder, bake_image

    with open_cluster(options) as cluster, hold_lock(cluster, "bake"):
        cluster.require_no_clone("images")
        packer = PackerBuilder(
            cluster.config.image,
            _platform_build(cluster),
            cluster.local / "bake",
            cluster.reporter,
            cluster.clock,
            fates=cluster.config.fates,
            login=cluster.repository_login,
        )
        image = bake_image(
            packer, cluster.platform, cluster.catalogue, cluster.reporter, force=force
        )
    return (image,)


@command(app, "version", "break_lock", "json")
def rebake(
    options: Options,
    *,
    packages: Annotated[
        Path | None,
        typer.Option(
            "--packages",
            help="Write all packages of the new image to this file, with their versions.",
        ),
    ] = None,
) -> Answer:
    """Bake again, and keep the image if a package in it differs from the one that the nodes run.

    Shows these packages. The status is 3 if there are any: `onebaton plan` shows what a rollout to
    them would do.
    """
    from onebaton.config.starter import write_new
    from onebaton.image.catalogue import changed_packages, list_packages

    with open_cluster(options) as cluster:
        catalogue, revoked = cluster.catalogue, cluster.revoked
        own = [one for one in reversed(catalogue.list()) if one.platform == cluster.platform.kind]
        of_release = [one for one in own if one.version == cluster.config.image.version]
        digests = {node.spec.image_digest for node in cluster.platform.nodes()}
        # After a cut-over, the nodes of the release before are there until it is final.
        found = (one for one in (*of_release, *own) if one.digest in digests)
        running = next(found, None) or cluster.image
        newest = next((one for one in of_release if one.digest not in revoked), running)
    (image,) = bake(options, force=True)
    with open_cluster(options) as cluster, hold_lock(cluster, "rebake"):
        before, now = cluster.catalogue.packages(running), cluster.catalogue.packages(image)
        if now == cluster.catalogue.packages(newest):
            cluster.platform.remove_image(image)
            cluster.catalogue.remove(image.name)
        if not before:
            cluster.reporter.note(f"{running.short} has no list of its packages: all are shown")
        rows = changed_packages(before, now)
    if not rows:
        return Answer(f"no package is newer than in {running.short}")
    if packages is not None:
        write_new(packages, list_packages(now), force=True)
    return Answer(rows, Status.CHANGES_PENDING)


def _platform_build(cluster: Cluster) -> PlatformBuild:
    from onebaton.config import schema

    settings = cluster.config.platform
    if isinstance(settings, schema.AwsConfig):
        from onebaton.platform.aws_images import AwsBuild

        return AwsBuild(
            settings,
            cluster=cluster.config.zone.name,
            reporter=cluster.reporter,
            clock=cluster.clock,
        )
    from onebaton.platform.podman_images import Podman, PodmanBuild

    base, podman = cluster.config.image.base, Podman(cluster.local / "podman")
    if isinstance(settings, schema.PodmanConfig):
        return PodmanBuild(base, podman, cluster.local / "bake", cluster.reporter)
    from onebaton.platform.disks import FOLDER, DiskBuild

    return DiskBuild(
        base,
        podman,
        cluster.local / "bake",
        cluster.reporter,
        kind=settings.kind,
        images=cluster.local / FOLDER,
    )


@command(images_app, "clone", "json", name="list")
def list_images(options: Options) -> tuple[ImageRow, ...]:
    """List the images that were baked, oldest first."""
    with open_cluster(options) as cluster:
        return _rows(cluster, cluster.catalogue.list())


@command(images_app, "json", name="show")
def show_image(options: Options, image: Name) -> ImageView:
    """Show one image: what went into it, and which nodes run it."""
    from onebaton.image.catalogue import ImageView

    with open_cluster(options) as cluster:
        found = cluster.catalogue.named(image)
        (row,) = _rows(cluster, (found,))
        nodes = cluster.platform.nodes()
        running = [n.spec.name for n in nodes if n.spec.image_digest == found.digest]
        return ImageView(row, cluster.platform.image_present(found), tuple(running))


@command(images_app, "version", "break_lock")
def add(
    options: Options,
    image: Annotated[
        str,
        typer.Argument(metavar="NAME", help="Its name there, as your Terraform module knows it."),
    ],
    *,
    schema: Annotated[
        str, typer.Option("--schema", help="What `onedb version` in it requires: SHARED[/LOCAL].")
    ],
) -> tuple[Image]:
    """Add an image that you made yourself, for the platform `module`.

    It has to hold all that `onebaton bake` puts into one (packer/provision, packer/files). It is
    not tried.
    """
    from onebaton.config.schema import ModuleConfig
    from onebaton.platform.module import describe_named

    with open_cluster(options) as cluster, hold_lock(cluster, "images add"):
        if not isinstance(cluster.config.platform, ModuleConfig):
            raise UsageError(
                f"the platform {cluster.config.platform.kind} takes no images by name",
                resolution="Bake one: onebaton bake",
            )
        cluster.require_no_clone("images")
        shared, _, local = schema.partition("/")
        found = describe_named(
            image,
            version=cluster.config.image.version,
            schema=Schema(shared, local or shared),
            now=cluster.clock.now(),
        )
        cluster.catalogue.add(found)
    return (found,)


@command(images_app, "break_lock")
def promote(
    options: Options,
    image: Name,
    channel: Annotated[str, typer.Argument(metavar="CHANNEL", help="E.g. staging or production.")],
) -> str:
    """Put an image in a channel, in place of the image that is there.

    A cluster.yaml that names this channel as `image.channel` then uses the image.
    """
    require_name("CHANNEL", channel)
    # Locked, so that no prune removes the image meanwhile.
    with open_cluster(options) as cluster, hold_lock(cluster, "images promote"):
        cluster.require_no_clone("images")
        found = cluster.catalogue.named(image)
        cluster.catalogue.promote(found, channel, cluster.clock.now())
    return f"{channel} holds {found.short}"


@command(images_app)
def revoke(
    options: Options,
    image: Name,
    *,
    reason: Annotated[
        str | None,
        typer.Option("--reason", help="What is wrong with it; shown where it is refused."),
    ] = None,
    undo: Annotated[bool, typer.Option("--undo", help="It was revoked by mistake.")] = False,
) -> ImageView:
    """Revoke an image: no plan and no rollout uses it any more."""
    if undo == (reason is not None):
        raise UsageError(
            "give either --reason or --undo",
            resolution="Say what is wrong with it (--reason TEXT), or take that back (--undo).",
        )
    # Without the lock: it may be urgent, and another run may hold the lock for long.
    with open_cluster(options) as cluster:
        cluster.require_no_clone("images")
        found = cluster.catalogue.named(image)
        if reason is None:
            cluster.catalogue.reinstate(found)
        else:
            cluster.catalogue.revoke(found, reason, cluster.clock.now())
    return show_image(options, image)


def ask_prune(options: Options, keep: int) -> str | Answer:
    """Note which images stay, and why."""
    with open_cluster(options) as cluster:
        found = _choose_pruned(cluster, keep)
    staying = [f"{image.short}: stays, {why}" for image, why in found.staying]
    if not found.going:
        return Answer("\n".join([*staying, "there is nothing to remove"]))
    for line in staying:
        options.reporter.note(line)
    return f"remove {', '.join(image.short for image in found.going)}"


@command(images_app, "break_lock", ask=ask_prune)
def prune(options: Options, *, keep: Keep = 1) -> str:
    """Remove images that nothing needs.

    Those stay that a node runs, a channel holds, or something begun needs.
    """
    with open_cluster(options) as cluster, hold_lock(cluster, "images prune"):
        cluster.require_no_clone("images")
        found = _choose_pruned(cluster, keep)
        for image in found.going:
            # The entry goes last: without it, the image would never be found again.
            cluster.platform.remove_image(image)
            cluster.catalogue.remove(image.name)
            cluster.catalogue.reinstate(image)
            cluster.reporter.note(f"removed {image.short}")
    return f"removed {', '.join(image.short for image in found.going) or 'nothing'}"


def _rows(cluster: Cluster, listed: tuple[Image, ...]) -> tuple[ImageRow, ...]:
    from onebaton.image.catalogue import ImageRow

    channels, revoked = cluster.catalogue.channels(), cluster.revoked
    return tuple(
        ImageRow(
            **{**asdict(image), "schema": image.schema},
            channels=tuple(c.name for c in channels if c.digest == image.digest),
            revoked=revoked.get(image.digest),
        )
        for image in listed
    )


def _choose_pruned(cluster: Cluster, keep: int) -> Pruning:
    """Choose the images that nothing needs, except for the newest ``keep`` of each version."""
    from onebaton.commands.clones import nodes_of_clones
    from onebaton.image.catalogue import choose_pruned

    goal, last_cutover, one = (
        cluster.rollout_note.load(),
        cluster.cutover_note.load(),
        cluster.replacement.load(),
    )
    underway = {one.image_digest: f"{one.name} is being replaced by a node of it"} if one else {}
    if goal is not None:
        underway[goal.digest] = "a rollout to it did not come to its end"
    if last_cutover is not None and last_cutover.phase is not CutoverPhase.FINAL:
        underway[last_cutover.image_digest] = "the cut-over to it is not final"
    return choose_pruned(
        [i for i in cluster.catalogue.list() if i.platform == cluster.platform.kind],
        nodes=[*cluster.platform.nodes(), *nodes_of_clones(cluster)],
        channels=cluster.catalogue.channels(),
        revoked=cluster.revoked.keys(),
        underway=underway,
        keep=keep,
    )
