"""``bake`` and ``rebake``: build an image of a front-end, and name it in the lock file."""

from onebaton.context.context import Context
from onebaton.core.config.base import check_base
from onebaton.core.model.image import Image
from onebaton.machines.image.bake import PackerBuilder, bake_image
from onebaton.machines.image.catalogue import PackageRow, changed_packages
from onebaton.machines.image.inputs import list_inputs
from onebaton.machines.platform.factory import make_build
from onebaton.usecases.shared.change.change import require_no_clone
from onebaton.usecases.shared.target.locked import ImageLock
from onebaton.usecases.shared.target.target import Target, list_running_images, read_revoked


def bake(context: Context, *, force: bool) -> Image:
    """As long as the lock file fits the configuration, its image is the result."""
    with context.hold_lock("bake"):
        require_no_clone(context, "images")
        lock = ImageLock(context)
        lock.refuse_channel()
        if force or lock.fitting is None or lock.fitting.digest in read_revoked(context):
            image = bake_while_locked(context, force=force)
        else:
            image = lock.obtain()
            context.reporter.note(
                f"{lock.path} names {image.short}, so nothing is baked "
                "(`onebaton rebake` takes newer packages)"
            )
        # A new file with only the option's version would refuse the configured one.
        is_named = lock.applies or context.options.version is None
        return _publish(context, image, lock if is_named else None)


def bake_while_locked(context: Context, *, force: bool, is_proposal: bool = False) -> Image:
    """Bake, or reuse an image of the same recipe, whatever the lock file names."""
    require_no_clone(context, "images")
    inputs = list_inputs(context.config)
    image = bake_image(
        make_builder(context),
        context.platform,
        context.catalogue,
        context.reporter,
        force=force,
        is_proposal=is_proposal,
    )
    context.catalogue.add_inputs(image, inputs)
    return image


def make_builder(context: Context) -> PackerBuilder:
    config, reporter = context.config, context.reporter
    login = config.image.repository.login
    check_base(config, reporter.warn)
    return PackerBuilder(
        config.image,
        make_build(config, reporter, context.clock),
        config.local_directory / "bake",
        reporter,
        context.clock,
        fates=config.fates,
        login=context.read_secret(login, "image.repository.login") if login else None,
    )


def rebake(context: Context) -> tuple[Image, tuple[PackageRow, ...]]:
    """Bake again; returns the image that the nodes run, and the packages that differ from it."""
    with context.hold_lock("rebake"):
        catalogue, lock = context.catalogue, ImageLock(context)
        lock.refuse_channel()
        current = lock.obtain() if lock.applies else Target(context).image
        running = _find_running(context, current) or current
        baked = bake_while_locked(context, force=True, is_proposal=True)
        image = _find_equal(context, baked, current, running)
        if image != baked:
            context.platform.remove_image(baked)
            catalogue.remove(baked.name)
        if image != current:
            _publish(context, image, lock)
    if not (before := catalogue.packages(running)):
        context.reporter.note(f"{running.short} has no list of its packages: all are shown")
    rows = changed_packages(before, catalogue.packages(image))
    if not rows and image.digest not in (running.digest, current.digest):
        own = (i.recipe_digest.removeprefix("sha256:")[:12] for i in (running, image))
        rows = (PackageRow("(recipe)", *own),)
    return running, rows


def _find_running(context: Context, current: Image) -> Image | None:
    """After a cut-over, the nodes of the previous release exist until it is final."""
    running = list_running_images(context)
    return max(running, key=lambda i: (i.version == current.version, i.built_at), default=None)


def _find_equal(context: Context, baked: Image, *preferred: Image) -> Image:
    """An earlier image with the same recipe and packages, or else the baked one."""
    catalogue, revoked = context.catalogue, read_revoked(context)
    for image in (*preferred, *reversed(catalogue.by_recipe(baked.recipe_digest))):
        is_equal = image.recipe_digest == baked.recipe_digest and image.digest not in revoked
        is_equal = is_equal and catalogue.packages(image) == catalogue.packages(baked)
        if is_equal and context.platform.image_present(image):
            return image
    return baked


def _publish(context: Context, baked: Image, lock: ImageLock | None) -> Image:
    image = context.platform.publish_image(baked)
    if image != baked:
        context.catalogue.add(image)
    if lock is not None and context.config.image.channel is None:
        lock.write(image)
    return image
