"""Bakes front-end images with Packer, boots each once, and removes those that fail the trial."""

import hashlib
import re
import secrets
import shutil
from base64 import b64decode
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from onebaton import process
from onebaton.config.inventory import InventoryConfig
from onebaton.config.repository import RepositoryConfig
from onebaton.config.schema import ImageConfig
from onebaton.errors import OnebatonError, StepFailedError
from onebaton.image import baked
from onebaton.image.catalogue import Catalogue
from onebaton.image.packer import SHOWN_LINES, Packer, PlatformBuild, Template
from onebaton.image.recipe import (
    TEMPLATE,
    Recipe,
    apt_files,
    ingredients,
    node_template,
    plugin_file,
    read_custom_scripts,
    script_order,
)
from onebaton.image.releases import locate_release
from onebaton.image.repository import (
    is_local,
    local_directory,
    public_url,
    render_auth_conf,
    select,
    with_login,
)
from onebaton.model.driver_messages import name_unknown
from onebaton.model.image import UNKNOWN_SCHEMA, Image, Schema
from onebaton.model.secret import Secret
from onebaton.ports import Clock, Platform, Reporter, TrialNode
from onebaton.shell import script

BUILD_TIMEOUT_S = 1800.0
INSPECT_TIMEOUT_S = 60.0
#: For the three attempts of ``first_start.sh``; `oned` usually needs about 5 s.
START_TIMEOUT_S = 420.0
#: The repository's login, in the build directory.
LOGIN = "apt/auth.conf"

#: Prefix of the lines in which ``inspect.sh`` and ``first_start.sh`` report facts.
_FACT = "onebaton-fact "
#: What a booted image must report: each fact's label in messages, and its expected value.
_EXPECTED = {
    "unit-load": ("opennebula.service", "loaded"),
    # A new node needs a copy of the zone's database before its oned may start.
    "unit-active": ("opennebula.service", "inactive"),
    "unit-enabled": ("opennebula.service", "disabled"),
    "active-ssh": ("ssh.service", "active"),
    "enabled-ssh": ("ssh.service", "enabled"),
    "active-mariadb": ("mariadb.service", "active"),
    "enabled-mariadb": ("mariadb.service", "enabled"),
    "active-onebaton-supervisor": ("onebaton-supervisor.service", "active"),
    "enabled-onebaton-supervisor": ("onebaton-supervisor.service", "enabled"),
    "enabled-onebaton-first-boot": ("onebaton-first-boot.service", "enabled"),
    "result-onebaton-first-boot": ("the result of onebaton-first-boot.service", "success"),
    "enabled-onebaton-host-keys": ("onebaton-host-keys.service", "enabled"),
    "result-onebaton-host-keys": ("the result of onebaton-host-keys.service", "success"),
    "isolation": ("MariaDB's transaction isolation", "READ-COMMITTED"),
    "root-login": ("sshd's PermitRootLogin", "prohibit-password"),
    "password-login": ("sshd's PasswordAuthentication", "no"),
}
#: Facts that name forbidden files, and the reason.
_FORBIDDEN = {
    "left": "it is a node's own secret",
    "credentials": "it looks like credentials",
    "old-host-key": "all nodes would have the same ssh host key",
    "source": "it names the package repository of the bake",
}
#: What `onedb version` prints.
_REQUIRED = re.compile(r"^Required (shared|local) version:\s*(\S+)\s*$", re.MULTILINE)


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
        found, files = self._prepare()
        if found != recipe:
            raise StepFailedError(
                "the package repository, the base or a script changed while the bake began",
                resolution="Run the same command again.",
            )
        packer = Packer(self.platform.environment())
        built_at = datetime.fromtimestamp(self.clock.now(), UTC).replace(microsecond=0)
        short = recipe.digest.removeprefix("sha256:")[:12]
        # A reused tag would take the name from an earlier image that nodes still run. The random
        # part separates clusters that bake in the same second.
        tag = f"{recipe.version}-{built_at:%Y%m%d%H%M%S}-{short}-{secrets.token_hex(2)}"
        directory = self.directory.absolute() / short
        variables = dict(self.platform.variables(recipe, tag))
        if is_local(self._repository):
            variables["package_folder"] = str(local_directory(self._repository))
        template = Template(packer, directory, variables)
        remove_login = ["rm", "-f", str(directory / LOGIN)]
        with process.cleaning_up(remove_login, timeout_s=30), self.platform.clearing(tag):
            self._stage(directory, recipe, files, packer)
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

    def _prepare(self) -> tuple[Recipe, Mapping[str, bytes]]:
        """Return the recipe, and its files by their paths in the build directory."""
        image, platform = self.image, self.platform
        # Check Packer first, so that a missing tool is reported without waiting for the network.
        _ = Packer(platform.environment()).version
        base = platform.base()
        own = {**read_custom_scripts(image), baked.ARCHIVE: baked.pack(self.fates)}
        self.reporter.progress(f"reading the package repository {public_url(image.repository)}")
        selection = select(self._repository, image.packages, image.version)
        desired = tuple((package.name, package.version) for package in selection.desired)
        distribution = image.distribution_of(base)
        files = {**ingredients(image, platform.kind, selection.version, distribution), **own}
        files[TEMPLATE] = node_template(image, platform.kind, desired, script_order(files))
        digests = {name: hashlib.sha256(content).hexdigest() for name, content in files.items()}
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
        return recipe, files | apt_files(self._repository, selection.version)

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
            staged["plugins.pkr.hcl"] = plugin_file(*self.platform.plugin)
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
) -> Image:
    """Bake and test an image, unless one with the same recipe exists and ``force`` is off.

    :raises ConfigError: if a package, a version or a script is missing; nothing was changed.
    :raises StepFailedError: if the build or the trial fails; no image is left.
    """
    recipe = builder.recipe()
    revoked = catalogue.revoked()
    for image in () if force else catalogue.by_recipe(recipe.digest):
        if image.digest not in revoked and platform.image_present(image):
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
            found = run_trial(node, recipe)
        tested = replace(image, schema=found.schema)
        platform.label_image(tested)
        catalogue.add(tested, found.configuration, found.packages)
    except BaseException:
        # An untested image must not stay, even after ^C.
        try:
            platform.remove_image(image)
        except OnebatonError as error:
            reporter.warn(f"{image.short} could not be removed: {error.message}")
        raise
    if unknown := name_unknown(found.driver_messages):
        reporter.warn(
            f"the drivers of {tested.short} have messages that onebaton does not know ({unknown}). "
            "Once its nodes lead, a leader change or a rollback waits for running operations "
            "instead of handing them over"
        )
    reporter.note(f"baked {tested.short}, which requires the schema {found.schema}")
    return tested


class TrialFailedError(StepFailedError):
    """The trial boot found something wrong with the image."""

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__(
            "the image failed its trial boot",
            details=problems,
            resolution="Correct the packages, `inventory.baked` or `image.scripts`, then bake "
            "again; the image was removed.",
        )


class TrialResult(NamedTuple):
    """The schema that ``oned`` requires, an archive of the configuration, and package versions."""

    schema: Schema
    configuration: bytes
    packages: Mapping[str, str]
    driver_messages: Sequence[str] = ()


def run_trial(node: TrialNode, recipe: Recipe) -> TrialResult:
    """Inspect a booted image and start its ``oned``; TrialFailedError lists every problem."""
    status, output = node.run(script("image/inspect.sh"), timeout_s=INSPECT_TIMEOUT_S)
    facts = read_facts(output)
    if "looked" not in facts:
        raise TrialFailedError([f"the inspection aborted with status {status}", *_tail(output)])
    problems = judge(facts, recipe)
    status, output = node.run(script("image/first_start.sh"), timeout_s=START_TIMEOUT_S)
    schema = required_schema(output)
    if status != 0:
        problems += [f"oned does not start (status {status})", *_tail(output)]
    elif schema is None:
        problems += ["onedb version did not print the required schema", *_tail(output)]
    if problems or schema is None:
        raise TrialFailedError(problems)
    packages = dict(map(str.split, facts.get("package", ())))
    configuration = b64decode("".join(facts.get("configuration", ())))
    messages = " ".join(facts.get("driver-messages", ())).split()
    return TrialResult(schema, configuration, packages, messages)


def read_facts(output: str) -> dict[str, list[str]]:
    facts: dict[str, list[str]] = defaultdict(list)
    for line in output.splitlines():
        if line.startswith(_FACT):
            key, _, value = line.removeprefix(_FACT).partition(" ")
            facts[key].append(value.strip())
    return dict(facts)


def required_schema(output: str) -> Schema | None:
    """Parse the output of ``onedb version``; ``None`` if it is incomplete."""
    required = dict(_REQUIRED.findall(output))
    if not {"shared", "local"} <= required.keys():
        return None
    return Schema(required["shared"], required["local"])


def judge(facts: Mapping[str, Sequence[str]], recipe: Recipe) -> list[str]:
    """List everything that is wrong with a booted image."""

    def seen(key: str) -> str:
        return " ".join(facts.get(key, ()))

    problems = [
        f"{what} is {seen(key) or 'unknown'}, not {expected}"
        for key, (what, expected) in _EXPECTED.items()
        if seen(key) != expected
    ]
    problems += [
        f"{program} is not in PATH"
        for program in ("oned", "onedb")
        if not seen(f"program-{program}")
    ]
    installed = dict(map(str.split, facts.get("package", ())))
    problems += [
        f"the package {name} is {installed.get(name, 'not installed')}, not {version}"
        for name, version in recipe.packages
        if installed.get(name) != version
    ]
    for key, why in _FORBIDDEN.items():
        problems += [f"{file} is in the image: {why}" for file in facts.get(key, ())]
    if not seen("host-key"):
        problems.append("no ssh host key was generated at boot")
    if not re.fullmatch(r"[0-9a-f]{32}", seen("machine-id")):
        problems.append("no machine-id was generated at boot")
    return problems


def _tail(output: str) -> list[str]:
    lines = [line for line in output.splitlines() if line.strip() and not line.startswith(_FACT)]
    return lines[-SHOWN_LINES:]
