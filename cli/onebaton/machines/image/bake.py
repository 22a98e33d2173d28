"""Bakes front-end images with Packer, boots each once, and removes those that fail the trial."""

import hashlib
import secrets
import shutil
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path

from onebaton.core import process
from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.schema import ImageConfig
from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.image import UNKNOWN_SCHEMA, Image
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Clock, Platform, Reporter
from onebaton.core.series.catalogue import name_unknown_messages
from onebaton.machines.image import baked, provisioners
from onebaton.machines.image.catalogue import Catalogue
from onebaton.machines.image.packer import Packer, PlatformBuild, Template
from onebaton.machines.image.recipe import (
    TEMPLATE,
    Recipe,
    apt_files,
    ingredients,
    node_template,
    plugin_file,
    read_custom_scripts,
    script_order,
)
from onebaton.machines.image.releases import locate_release
from onebaton.machines.image.repository import (
    is_local,
    local_directory,
    public_url,
    render_auth_conf,
    select,
    with_login,
)
from onebaton.machines.image.trial import run_trial

BUILD_TIMEOUT_S = 1800.0
#: The repository's login, in the build directory.
LOGIN = "apt/auth.conf"


@dataclass(repr=False)  # the repository's URL holds the login
class PackerBuilder:
    """Bakes images for one platform, in build directories under ``directory``.

    :param fates: what is baked besides OpenNebula.
    :param login: of the package repository, as ``USER:PASSWORD``.
    """

    image: ImageConfig
    platform: PlatformBuild
    directory: Path
    reporter: Reporter
    clock: Clock
    fates: InventoryConfig = field(default_factory=InventoryConfig)
    login: Secret | None = None

    def __post_init__(self) -> None:
        repository = with_login(self.image.repository, self.login)
        self.image = self.image.model_copy(update={"repository": repository})

    @cached_property
    def _repository(self) -> RepositoryConfig:
        return locate_release(self.image.repository, self.image.version)

    def recipe(self) -> Recipe:
        """List everything that would go into the image. Changes nothing."""
        return self._prepare()[0]

    def build(self, recipe: Recipe) -> Image:
        """Build the image, or raise StepFailedError. Its schema is unknown until the trial."""
        found, files, inputs = self._prepare()
        if found != recipe:
            raise StepFailedError(
                "the package repository, the base or a script changed while the bake began",
                resolution="Run the same command again.",
            )
        built_at = datetime.fromtimestamp(self.clock.now(), UTC).replace(microsecond=0)
        short = recipe.digest.removeprefix("sha256:")[:12]
        # A reused tag would take the name from an earlier image that nodes still run. The random
        # part separates clusters that bake in the same second.
        tag = f"{recipe.version}-{built_at:%Y%m%d%H%M%S}-{short}-{secrets.token_hex(2)}"
        directory = self.directory.absolute() / short
        own = self.image.provisioners
        packer = Packer({**self.platform.environment(), **provisioners.environment(own, directory)})
        variables = dict(self.platform.variables(recipe, tag))
        if is_local(self._repository):
            variables["package_folder"] = str(local_directory(self._repository))
        template = Template(packer, directory, variables, directory / provisioners.DIRECTORY)
        remove_login = ["rm", "-f", str(directory / LOGIN)]
        with process.cleaning_up(remove_login, timeout_s=30), self.platform.clearing(tag):
            self._stage(directory, recipe, files, packer)
            provisioners.stage(directory / provisioners.DIRECTORY, inputs)
            template.validate()
            self.platform.prepare()
            artifact = template.build(self.reporter, timeout_s=BUILD_TIMEOUT_S)
        name, digest = self.platform.built(artifact, tag)
        return Image(
            name=name,
            digest=digest,
            version=recipe.version,
            schema=UNKNOWN_SCHEMA,
            platform=recipe.platform,
            base=recipe.base,
            recipe_digest=recipe.digest,
            built_at=f"{built_at:%Y-%m-%dT%H:%M:%SZ}",
            packer_version=packer.version,
        )

    def _prepare(self) -> tuple[Recipe, Mapping[str, bytes], Mapping[str, provisioners.File]]:
        """Return the recipe, its files by their paths in the build directory, and the files of
        ``image.provisioners``.
        """
        image, platform = self.image, self.platform
        # Check Packer first, so that a missing tool is reported without waiting for the network.
        _ = Packer(platform.environment()).version
        base = platform.base()
        own = {**read_custom_scripts(image), baked.ARCHIVE: baked.pack(self.fates)}
        inputs = provisioners.read_files(image.provisioners)
        self.reporter.progress(f"reading the package repository {public_url(image.repository)}")
        selection = select(self._repository, image.packages, image.version)
        desired = tuple((package.name, package.version) for package in selection.desired)
        distribution = image.distribution_of(base)
        files = {**ingredients(image, platform.kind, selection.version, distribution), **own}
        files[TEMPLATE] = node_template(image, platform.kind, desired, script_order(files))
        digests = {name: hashlib.sha256(content).hexdigest() for name, content in files.items()}
        for name, (content, mode) in inputs.items():
            digests[f"provisioners/{name} ({mode:o})"] = hashlib.sha256(content).hexdigest()
        for package in selection.release:
            digests[f"repository/{package.filename.removeprefix('./')}"] = package.sha256
        recipe = Recipe(
            version=image.version,
            platform=platform.kind,
            base=base,
            packages=desired,
            ingredients=tuple(sorted(digests.items())),
        )
        # Not part of the digest: the same packages from another directory give the same image.
        return recipe, files | apt_files(self._repository, selection.version), inputs

    def _stage(
        self, directory: Path, recipe: Recipe, files: Mapping[str, bytes], packer: Packer
    ) -> None:
        if directory.exists():
            shutil.rmtree(directory)
        directory.mkdir(parents=True, mode=0o700)
        staged = dict(files)
        if packer.has_plugins:
            # Packer 1.7+ gets a longer template. It builds the same image, so the digest stays.
            staged[TEMPLATE] = node_template(
                self.image, recipe.platform, recipe.packages, script_order(files), plugins=True
            )
            builder, version = self.platform.plugin
            others = provisioners.list_plugins(self.image.provisioners)
            staged["plugins.pkr.hcl"] = plugin_file({builder: version, **others})
        for name, content in staged.items():
            path = directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        login = render_auth_conf(self._repository)
        if login is not None:
            path = directory / LOGIN
            path.touch(mode=0o600)
            path.write_text(login, "utf-8")


def bake_image(
    builder: PackerBuilder,
    platform: Platform,
    catalogue: Catalogue,
    reporter: Reporter,
    *,
    force: bool = False,
    is_proposal: bool = False,
) -> Image:
    """Bake and test an image, unless one with the same recipe exists and ``force`` is off.

    :param is_proposal: see :meth:`Catalogue.propose`.
    :raises ConfigError: if a package, a version or a script is missing; nothing was changed.
    :raises StepFailedError: if the build or the trial fails; no image is left.
    """
    recipe = builder.recipe()
    revoked = catalogue.revoked()
    for image in () if force else catalogue.by_recipe(recipe.digest):
        is_usable = image.digest not in revoked and not catalogue.is_proposed(image)
        if is_usable and platform.image_present(image):
            reporter.note(
                f"{image.short} was baked from this recipe before (--force bakes it again)"
            )
            return image
    versions = ", ".join(f"{name} {version}" for name, version in recipe.packages)
    reporter.note(f"baking OpenNebula {recipe.version} ({versions}) on {recipe.base}")
    image = builder.build(recipe)
    try:
        reporter.note(f"trial: booting {image.short} once")
        with platform.boot_trial(image) as node:
            reporter.progress("inspecting the booted image, then starting its oned")
            found = run_trial(node, recipe.packages)
        tested = replace(image, schema=found.schema)
        platform.label_image(tested)
        if is_proposal:
            catalogue.propose(tested)
        catalogue.add(tested, found.configuration, found.packages)
    except BaseException:
        # An untested image must not stay, even after ^C.
        try:
            platform.remove_image(image)
        except OnebatonError as error:
            reporter.warn(f"{image.short} could not be removed: {error.message}")
        raise
    if unknown := name_unknown_messages(found.driver_messages):
        reporter.warn(
            f"the drivers of {tested.short} have messages that onebaton does not know ({unknown}). "
            "Once its nodes lead, a leader change or a rollback waits for running operations "
            "instead of handing them over"
        )
    reporter.note(f"baked {tested.short}, which requires the schema {found.schema}")
    return tested
