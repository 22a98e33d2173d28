"""``images``: the catalogue of baked images."""

from dataclasses import asdict

from onebaton.context.context import Context
from onebaton.core.config.schema import ModuleConfig
from onebaton.core.config.types import Name, find_problem
from onebaton.core.errors import UsageError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.image import Image, Schema
from onebaton.machines.image.catalogue import ImageRow, ImageView, Pruning, plan_pruning
from onebaton.machines.platform.module import describe_external_image
from onebaton.usecases.clones import list_nodes_of_clones
from onebaton.usecases.shared.change.change import require_no_clone
from onebaton.usecases.shared.target.locked import ImageLock
from onebaton.usecases.shared.target.target import list_running_images, read_revoked


def list_images(context: Context, images: tuple[Image, ...] = ()) -> tuple[ImageRow, ...]:
    channels, revoked = context.catalogue.channels(), read_revoked(context)
    return tuple(
        ImageRow(
            **{**asdict(image), "schema": image.schema},
            channels=tuple(channel.name for channel in channels if channel.digest == image.digest),
            revoked=revoked.get(image.digest),
        )
        for image in images or context.catalogue.list()
    )


def show_image(context: Context, name: str) -> ImageView:
    image = context.catalogue.named(name)
    nodes = [n.spec.name for n in context.platform.nodes() if n.spec.image_digest == image.digest]
    (row,) = list_images(context, (image,))
    inputs, packages = context.catalogue.inputs(image), context.catalogue.packages(image)
    is_present = context.platform.image_present(image)
    return ImageView(row, is_present, tuple(nodes), tuple(inputs), dict(packages))


def lock_image(context: Context, name: str | None) -> str:
    """Name an existing image in the lock file; by default, the one that the zone runs."""
    require_no_clone(context, "images")
    if (channel := context.config.image.channel) is not None:
        raise UsageError(
            f"the channel {channel} chooses the image", resolution="Remove image.channel first."
        )
    image = context.catalogue.named(name) if name is not None else _find_running(context)
    lock = ImageLock(context)
    lock.write(image)
    return f"{lock.path} names {image.short}"


def _find_running(context: Context) -> Image:
    version = context.config.image.version
    running = [image for image in list_running_images(context) if image.version == version]
    if len(running) != 1:
        raise UsageError(
            f"the nodes run {len(running)} images of OpenNebula {version}",
            resolution="Name one of `onebaton images list`, or run `onebaton bake`.",
        )
    return running[0]


def add_image(context: Context, name: str, schema: str) -> Image:
    with context.hold_lock("images add"):
        if not isinstance(context.config.platform, ModuleConfig):
            raise UsageError(
                f"the platform {context.config.platform.kind} takes no images by name",
                resolution="Bake one: onebaton bake",
            )
        require_no_clone(context, "images")
        shared, _, local = schema.partition("/")
        version, now = context.config.image.version, context.clock.now()
        image = describe_external_image(
            name, version=version, schema=Schema(shared, local or shared), now=now
        )
        context.catalogue.add(image)
        if (lock := ImageLock(context)).applies:
            lock.write(image)
    return image


def promote_image(context: Context, name: str, channel: str) -> str:
    if (problem := find_problem(channel, Name)) is not None:
        raise UsageError(f"CHANNEL: {problem}", resolution="Give another name.")
    with context.hold_lock("images promote"):  # so that no prune removes the image meanwhile
        require_no_clone(context, "images")
        image = context.catalogue.named(name)
        context.catalogue.promote(image, channel, context.clock.now())
    return f"{channel} holds {image.short}"


def revoke_image(context: Context, name: str, reason: str | None, *, undo: bool) -> ImageView:
    if undo == (reason is not None):
        raise UsageError(
            "give either --reason or --undo",
            resolution="State what is wrong with it (--reason TEXT), or reinstate it (--undo).",
        )
    # Without the lock: it may be urgent, and another run may hold the lock for long.
    require_no_clone(context, "images")
    image = context.catalogue.named(name)
    if reason is None:
        context.catalogue.reinstate(image)
    else:
        context.catalogue.revoke(image, reason, context.clock.now())
    return show_image(context, name)


def prune_images(context: Context, keep: int) -> str:
    pruning = _choose_pruned(context, keep)
    staying = [f"{image.short}: stays, {why}" for image, why in pruning.staying]
    if not pruning.going:
        return "\n".join([*staying, "there is nothing to remove"])
    for line in staying:
        context.reporter.note(line)
    context.confirm(f"remove {', '.join(image.short for image in pruning.going)}", "")
    with context.hold_lock("images prune"):
        require_no_clone(context, "images")
        going = _choose_pruned(context, keep).going
        for image in going:
            # The entry goes last: without it, the image would never be found again.
            context.platform.remove_image(image)
            context.catalogue.remove(image.name)
            context.catalogue.reinstate(image)
            context.reporter.note(f"removed {image.short}")
    return f"removed {', '.join(image.short for image in going) or 'nothing'}"


def _choose_pruned(context: Context, keep: int) -> Pruning:
    """The images that nothing needs, except for the newest ``keep`` of each version."""
    notes, lock = context.notes, ImageLock(context)
    needed = dict.fromkeys(context.catalogue.previous(), "a revert returns to it")
    needed |= {e.image.digest: f"{lock.path} names it" for e in (lock.entries or {}).values()}
    if (replacement := notes.replacement.load()) is not None:
        needed[replacement.image_digest] = f"{replacement.name} is being replaced by a node of it"
    if (rollout := notes.rollout.load()) is not None:
        needed[rollout.digest] = "a rollout to it is unfinished"
    if (cutover := notes.cutover.load()) is not None and cutover.state is not CutoverState.FINAL:
        needed[cutover.image_digest] = "the cut-over to it is not final"
    return plan_pruning(
        [image for image in context.catalogue.list() if image.platform == context.platform.kind],
        nodes=[*context.platform.nodes(), *list_nodes_of_clones(context)],
        channels=context.catalogue.channels(),
        revoked=read_revoked(context).keys(),
        underway=needed,
        keep=keep,
    )
