"""An image's recipe: the packages of a repository, and the files of the build directory.

The digest covers all packages and files, so equal digests mean equal images.
"""

import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from onebaton import supervisor
from onebaton.core.config.distributions import Distribution, baseline
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.schema import ImageConfig
from onebaton.core.errors import ConfigError
from onebaton.core.templates import part, render_template
from onebaton.machines.image.repository import is_local, public_url, read_key

TEMPLATE = "node.pkr.hcl"
#: Path of a local package repository during the bake.
_REPOSITORY_INSIDE = "/opt/onebaton-bake/repository"
_KEYS_INSIDE = "/etc/apt/keyrings"
_SUPERVISOR_INSIDE = "files/usr/local/lib/onebaton/supervisor"
#: Has a directory per platform, laid out like ``packer/`` itself.
_PLATFORMS = "platforms"
#: Platforms that share the VM images.
_VM_PLATFORMS = {"module": "vm", "kvm": "vm"}


@dataclass(frozen=True, slots=True)
class Recipe:
    """Everything that goes into an image.

    :param packages: OpenNebula's, with exact versions, ordered by name.
    :param ingredients: each template, script, file and package with its SHA-256, ordered by name.
    """

    version: str
    platform: str
    base: str
    packages: tuple[tuple[str, str], ...]
    ingredients: tuple[tuple[str, str], ...]

    @property
    def digest(self) -> str:
        parts = [("version", self.version), ("platform", self.platform), ("base", self.base)]
        parts += [(f"package {name}", version) for name, version in sorted(self.packages)]
        parts += [(f"file {name}", sha256) for name, sha256 in sorted(self.ingredients)]
        return f"sha256:{hashlib.sha256(repr(parts).encode()).hexdigest()}"


def ingredients(
    image: ImageConfig, platform: str, version: str, distribution: Distribution | None = None
) -> dict[str, bytes]:
    """Collect the build directory's files, except the template and the operator's scripts."""
    files: dict[str, bytes] = {}
    for directory in _directories(platform):
        for path in sorted([*directory.glob("files/**/*"), *directory.glob("provision/**/*")]):
            if path.is_file():
                files[path.relative_to(directory).as_posix()] = path.read_bytes()
    for path in sorted(Path(supervisor.__file__).parent.glob("*.py")):
        files[f"{_SUPERVISOR_INSIDE}/{path.name}"] = path.read_bytes()
    distribution = distribution or image.distribution_of(image.base)
    for scope in _scopes(platform):
        files |= {name: text.encode() for name, text in distribution.files.get(scope, {}).items()}
    return {
        **files,
        "packages.list": _package_list(platform, distribution).encode(),
        **apt_files(image.repository, version),
    }


def debian_packages(platform: str, distribution: Distribution | None = None) -> tuple[str, ...]:
    lines = _package_list(platform, distribution or baseline()).splitlines()
    words = (line.split("#", 1)[0].strip() for line in lines)
    return tuple(word for word in words if word)


def node_template(
    image: ImageConfig,
    platform: str,
    desired: Sequence[tuple[str, str]],
    scripts: Sequence[str],
    *,
    plugins: bool = False,
) -> bytes:
    """Render the Packer template. Without ``plugins``, Packer 1.6.6 can read it too.

    :param scripts: paths in the build directory, in execution order.
    """
    closing = [name for name in scripts if image.provisioners and _is_closing(name)]
    text = render_template(
        f"packer/{_VM_PLATFORMS.get(platform, platform)}.pkr.hcl.j2",
        {
            "version": image.version,
            "local_repository": is_local(image.repository),
            "packages": [f"{name}={version}" for name, version in desired],
            "scripts": [name for name in scripts if name not in closing],
            "provisioners": image.provisioners,
            "closing_scripts": closing,
            "plugins": plugins,
        },
    )
    return text.encode()


def plugin_file(versions: Mapping[str, str]) -> bytes:
    """Render the required plugins for Packer 1.7+; older versions refuse this file.

    It is not part of the recipe, because every Packer version builds the same image.
    """
    text = render_template("packer/plugins.pkr.hcl.j2", {"versions": versions})
    return text.encode()


def script_order(files: Mapping[str, bytes]) -> list[str]:
    """Order the scripts: ours by number, and the operator's before those that clean up."""
    ours = sorted(name for name in files if name.startswith("provision/"))
    closing = [name for name in ours if _is_closing(name)]
    operators = sorted(name for name in files if name.startswith("scripts/"))
    return [*(name for name in ours if name not in closing), *operators, *closing]


def _is_closing(script: str) -> bool:
    return script.startswith("provision/") and script >= "provision/8"


def read_custom_scripts(image: ImageConfig) -> dict[str, bytes]:
    problems, found = [], {}
    for number, path in enumerate(image.scripts):
        try:
            found[f"scripts/{number:02}-{path.name}"] = path.read_bytes()
        except OSError as error:
            problems.append(f"image.scripts[{number}] {path}: {error.strerror}")
    if problems:
        raise ConfigError(
            "provisioning scripts cannot be read",
            details=problems,
            resolution="Correct `image.scripts` in cluster.yaml.",
        )
    return found


def _directories(platform: str) -> tuple[Path, ...]:
    """The directory shared by all platforms, and this platform's own."""
    own = part("packer") / _PLATFORMS / _VM_PLATFORMS.get(platform, platform)
    return (part("packer"), own) if own.is_dir() else (part("packer"),)


def _scopes(platform: str) -> tuple[str, str]:
    """The keys of a distribution's packages and files that apply to a platform."""
    return "all", _VM_PLATFORMS.get(platform, platform)


def _package_list(platform: str, distribution: Distribution) -> str:
    lists = (directory / "packages.list" for directory in _directories(platform))
    lines = [line for path in lists for line in path.read_text("utf-8").splitlines()]
    lines += [name for scope in _scopes(platform) for name in distribution.packages.get(scope, ())]
    return "".join(f"{distribution.renamed.get(line, line)}\n" for line in lines)


def apt_files(repository: RepositoryConfig, version: str) -> dict[str, bytes]:
    """Write apt's files for the repository: source, pin and key, but not the login."""
    local = is_local(repository)
    uri = f"file:{_REPOSITORY_INSIDE}" if local else public_url(repository)
    lines = ["Types: deb", f"URIs: {uri}", f"Suites: {repository.suite}"]
    if repository.components and not repository.suite.endswith("/"):
        lines.append(f"Components: {' '.join(repository.components)}")
    files = {}
    if repository.key is not None:
        name, content = read_key(repository.key)
        files[f"apt/{name}"] = content
        lines.append(f"Signed-By: {_KEYS_INSIDE}/{name}")
    elif local:
        lines.append("Trusted: yes")  # a local directory needs no signature
    else:
        raise ConfigError(
            f"the package repository {public_url(repository)} needs its public key",
            resolution="Set `image.repository.key` in cluster.yaml to the file with the key.",
        )
    # Above 1000, apt installs this version even if another source has a newer one.
    pin = ["Package: opennebula*", f"Pin: version {version}", "Pin-Priority: 1001"]
    files["apt/onebaton.sources"] = "".join(f"{line}\n" for line in lines).encode()
    files["apt/onebaton.pref"] = "".join(f"{line}\n" for line in pin).encode()
    return files
