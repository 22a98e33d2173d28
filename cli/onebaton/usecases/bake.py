"""``bake`` and ``rebake``: build an image of a front-end."""

from pathlib import Path

from onebaton.config.base import check_base
from onebaton.config.starter import write_new
from onebaton.context import Context
from onebaton.image.bake import PackerBuilder, bake_image
from onebaton.image.catalogue import PackageRow, changed_packages, list_packages
from onebaton.image.inputs import list_inputs
from onebaton.model.image import Image
from onebaton.platform.factory import make_build
from onebaton.workflows.change.change import require_no_clone
from onebaton.workflows.target.target import Target


def bake(context: Context, *, force: bool) -> Image:
    with context.hold_lock("bake"):
        return bake_while_locked(context, force=force)


def bake_while_locked(context: Context, *, force: bool) -> Image:
    config, reporter = context.config, context.reporter
    login = config.image.repository.login
    check_base(config, reporter.warn)
    require_no_clone(context, "images")
    packer = PackerBuilder(
        config.image,
        make_build(config, reporter, context.clock),
        config.local_directory / "bake",
        reporter,
        context.clock,
        fates=config.fates,
        login=context.read_secret(login, "image.repository.login") if login else None,
    )
    inputs = list_inputs(config)
    image = bake_image(packer, context.platform, context.catalogue, reporter, force=force)
    context.catalogue.add_inputs(image, inputs)
    return image


def rebake(context: Context, out: Path | None) -> tuple[Image, tuple[PackageRow, ...]]:
    """Bake again; returns the image that the nodes run, and the packages that differ from it."""
    catalogue, target = context.catalogue, Target(context)
    own = [image for image in reversed(catalogue.list()) if image.platform == context.platform.kind]
    of_release = [image for image in own if image.version == context.config.image.version]
    digests = {node.spec.image_digest for node in context.platform.nodes()}
    # After a cut-over, the nodes of the previous release exist until it is final.
    running = next((i for i in (*of_release, *own) if i.digest in digests), None) or target.image
    newest = next((image for image in of_release if image.digest not in target.revoked), running)
    baked = bake(context, force=True)
    with context.hold_lock("rebake"):
        before, now = catalogue.packages(running), catalogue.packages(baked)
        if now == catalogue.packages(newest):
            context.platform.remove_image(baked)
            catalogue.remove(baked.name)
    if not before:
        context.reporter.note(f"{running.short} has no list of its packages: all are shown")
    rows = changed_packages(before, now)
    if rows and out is not None:
        write_new(out, list_packages(now), force=True)
    return running, rows
