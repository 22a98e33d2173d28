"""The image that the lock file names: whether it fits the configuration, and how it gets here."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property

from onebaton.context.context import Context
from onebaton.core.errors import ConfigError
from onebaton.core.model.image import Image
from onebaton.core.series.versions import version_key
from onebaton.core.util.lists import list_changes, name_some
from onebaton.machines.image.inputs import list_inputs
from onebaton.machines.image.lock import (
    ImageLockError,
    LockedImage,
    locate_lock,
    read_lock,
    write_lock,
)
from onebaton.machines.image.repository import is_local, public_url
from onebaton.machines.image.trial import run_trial

NAMED = 10


class ImageLock:
    """The lock file, as it applies to the configured version. It is read once."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self.path = locate_lock(context.options.config)

    @cached_property
    def entries(self) -> dict[str, LockedImage] | None:
        return read_lock(self.path)

    @property
    def entry(self) -> LockedImage | None:
        return (self.entries or {}).get(self._context.config.image.version)

    @property
    def applies(self) -> bool:
        """A clone may run a version that the file lacks."""
        if self._context.config.clone is not None:
            return self.entry is not None
        return self.entries is not None

    @cached_property
    def misfits(self) -> Sequence[str]:
        """How the configuration differs from the file; empty if the file names its image."""
        config, entry = self._context.config, self.entry
        if entry is None:
            versions = ", ".join(self.entries or ()) or "no version"
            return [f"image.version is {config.image.version}, and the file has {versions}"]
        if config.clone is not None:
            return ()
        try:
            inputs = list_inputs(config)
        except ConfigError as error:
            return error.details
        return list_changes(
            _describe(entry.image.platform, entry.repository, entry.inputs),
            _describe(self._context.platform.kind, self._repository, inputs),
        )

    @property
    def fitting(self) -> Image | None:
        """The image that the file names for this configuration; it may be absent."""
        return self.entry.image if self.entry is not None and not self.misfits else None

    def refuse_channel(self) -> None:
        if self._context.config.image.channel is not None and self.applies:
            raise ImageLockError(
                f"both image.channel and {self.path} choose the image",
                resolution="Remove one of them. With the file, a commit names its image.",
            )

    def require_fitting(self) -> LockedImage:
        if self.entry is None or self.misfits:
            raise ImageLockError(
                f"{self.path} does not fit the configuration",
                details=[name_some(self.misfits, NAMED)],
                resolution=f"A bake is needed, which updates the file: {self._bake}",
            )
        return self.entry

    def obtain(self) -> Image:
        """The file's image, on the platform and in the catalogue; RefusedError if it cannot be."""
        context, locked = self._context, self.require_fitting()
        image, catalogue = locked.image, context.catalogue
        if not context.platform.image_present(image):
            raise ImageLockError(
                f"the image {image.short}, which {self.path} names, is not here",
                details=["it was removed, or was baked elsewhere without `image.registry`"],
                resolution=f"To bake a new image and name it in the file: {self._bake} --force",
            )
        known = catalogue.get(image.name)
        if known is None:
            # The catalogue needs the image's configuration files, which the trial reads.
            context.reporter.note(f"trial: booting {image.short} once, which {self.path} names")
            with context.platform.boot_trial(image) as node:
                found = run_trial(node, ())
            self._require_unedited(replace(image, schema=found.schema), found.packages)
            catalogue.add_inputs(image, locked.inputs)
            catalogue.add(image, found.configuration, found.packages)
            return image
        self._require_unedited(replace(known, registry=image.registry), catalogue.packages(known))
        if image.registry not in ("", known.registry):
            catalogue.add(image)
        return image

    def write(self, image: Image) -> None:
        """Name an image of the catalogue. Entries of earlier versions go, unless with --version."""
        context = self._context
        inputs = (*context.catalogue.inputs(image),) or list_inputs(context.config)
        entry = LockedImage(image, self._repository, inputs, context.catalogue.packages(image))
        oldest = version_key(context.config.image.version if not context.options.version else "0")
        entries = {v: e for v, e in (self.entries or {}).items() if version_key(v) >= oldest}
        entries[image.version] = entry
        if entries != self.entries:
            write_lock(self.path, entries)
            context.reporter.note(f"wrote {self.path}, which names {image.short}: commit it")

    def _require_unedited(self, actual: Image, packages: object) -> None:
        locked = self.require_fitting()
        if (actual, packages) != (locked.image, locked.packages):
            raise ImageLockError(
                f"{self.path} does not describe the image {actual.short} as it was baked",
                resolution="Restore the file from git: editing it changes no image. For newer "
                "packages, run `onebaton rebake`.",
            )

    @property
    def _repository(self) -> str:
        repository = self._context.config.image.repository
        return "" if is_local(repository) else public_url(repository)

    @property
    def _bake(self) -> str:
        options, config = self._context.options, self._context.config
        version = config.image.version if config.clone is not None else options.version
        return replace(options, clone=None, version=version).command_line("bake")


def _describe(platform: str, repository: str, inputs: Sequence[str]) -> list[str]:
    source = repository or "a local directory"
    return [f"platform.kind: {platform}", f"image.repository.url: {source}", *inputs]
