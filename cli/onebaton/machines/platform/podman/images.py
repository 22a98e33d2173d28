"""Runs podman with settings that work on this host, and bakes container images.

systemd containers fail to start on some hosts: crun refuses hybrid cgroups (runc accepts them), and
rootful podman requests limits of 1048576 open files and processes, which fails under lower limits
without CAP_SYS_RESOURCE. Only such hosts get a generated containers.conf.
"""

from __future__ import annotations

import hashlib
import os
import re
import resource
import shutil
import tempfile
import tomllib
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import tomli_w

from onebaton.core import process
from onebaton.core.config.distributions import SCHEME, named_by_base
from onebaton.core.errors import ConfigError, StepFailedError, UnavailableError
from onebaton.core.ports import Reporter
from onebaton.core.state.store import DirectoryStore

if TYPE_CHECKING:
    from onebaton.machines.image.recipe import Recipe

MINIMUM_VERSION = 4
QUERY_TIMEOUT_S = 30.0
CHANGE_TIMEOUT_S = 60.0
#: Takes 24 s with a nearby mirror and two cores.
BOOTSTRAP_TIMEOUT_S = 1200.0
IMPORT_TIMEOUT_S = 300.0
PULL_TIMEOUT_S = 900.0
#: Enough for 2 GB at 10 Mbit/s.
TRANSFER_TIMEOUT_S = 1800.0

#: The limit that podman asks for as root (``RLimitDefaultValue`` in its source).
PODMAN_DEFAULT_LIMIT = 1048576
#: The capability to raise hard limits (linux/capability.h).
CAP_SYS_RESOURCE = 24
CGROUPS = Path("/sys/fs/cgroup")
SYSTEM_FILES = (Path("/usr/share/containers/containers.conf"), Path("/etc/containers"))

REPOSITORY = "localhost/onebaton-base"
IMAGE_REPOSITORY = "localhost/onebaton/opennebula"

#: Where mmdebstrap looks for the keys of Debian's suites.
DEBIAN_KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
#: What apt prints for a signature by an unknown key, with gpgv and with sqv.
_UNKNOWN_KEY = re.compile(r"NO_PUBKEY|Missing key")
_REMOVE = ("rm", "--force", "--ignore", "--volumes", "--time", "0")
_SUITE = re.compile(r"[a-z][a-z0-9-]*")
#: Remove what mmdebstrap copied from this machine, and host keys that all nodes would share.
_HOOKS = (
    'rm -f "$1"/etc/resolv.conf "$1"/etc/hostname "$1"/etc/ssh/ssh_host_*',
    ': >"$1"/etc/machine-id',
)


@dataclass(frozen=True)
class Podman:
    """Starts podman with the settings that this host needs, written to ``directory``."""

    directory: Path

    def remove(self, container: str, *, check: bool = True) -> None:
        """Remove a container with its volumes; no error if it does not exist."""
        self.run(
            [*_REMOVE, container],
            timeout_s=CHANGE_TIMEOUT_S,
            check=check,
            what=f"removing container {container}",
        )

    def removing(self, container: str) -> AbstractContextManager[None]:
        """Remove a container when the block ends, or when onebaton is killed."""
        argv = [self.program, *_REMOVE, container]
        return process.cleaning_up(argv, timeout_s=CHANGE_TIMEOUT_S, env=self.env)

    @cached_property
    def program(self) -> str:
        return process.require_program("podman", package="the Debian package podman")

    @cached_property
    def version(self) -> str:
        """podman's version, e.g. ``4.3.1``; raises UnavailableError if it is broken or too old."""
        shown = self.run(["info", "--format", "{{.Version.Version}}"], check=False)
        if shown.status != 0:
            raise UnavailableError(
                "podman does not work on this host",
                details=shown.stderr.strip().splitlines()[-process.SHOWN_LINES :],
                resolution="Fix `podman info` (it needs the Debian package crun or runc), "
                "then run the same command again.",
            )
        version = shown.stdout.strip()
        major = re.match(r"\d+", version)
        if major is None or int(major[0]) < MINIMUM_VERSION:
            raise UnavailableError(
                f"podman {version} is too old",
                resolution=f"Install podman {MINIMUM_VERSION} or later.",
            )
        return version

    @property
    def can_limit_memory(self) -> bool:
        """Whether the kernel offers the memory controller of cgroup v1 or v2."""
        controllers = CGROUPS / "cgroup.controllers"
        of_v2 = controllers.read_text().split() if controllers.exists() else []
        return "memory" in of_v2 or (CGROUPS / "memory").is_dir()

    @cached_property
    def env(self) -> dict[str, str]:
        """The environment that makes other tools run podman with the same settings."""
        hybrid = (CGROUPS / "unified" / "cgroup.controllers").exists()
        settings = needed_settings(capped=read_capped_limits(), hybrid=hybrid)
        if os.environ.get("CONTAINERS_CONF") or not settings:
            return {}
        if "engine" in settings:
            process.require_program(
                "runc",
                package="the Debian package runc (this host's hybrid cgroups are refused by crun)",
            )
        # With CONTAINERS_CONF podman reads no other file, so ours includes the system's settings.
        merged: dict[str, Any] = {}
        for path in _system_files():
            merge(merged, _toml(path))
        merge(merged, settings)
        store, name = DirectoryStore(self.directory), "containers.conf"
        text = tomli_w.dumps(merged).encode()
        if store.read(name) != text:
            store.write(name, text)
        return {"CONTAINERS_CONF": str((self.directory / name).absolute())}

    def run(
        self,
        args: Sequence[str],
        *,
        timeout_s: float = QUERY_TIMEOUT_S,
        stdin: str | bytes | None = None,
        check: bool = True,
        what: str | None = None,
    ) -> process.Completed:
        """Run ``podman ARGS`` with :func:`onebaton.core.process.run`."""
        return process.run(
            [self.program, *args],
            timeout_s=timeout_s,
            stdin=stdin,
            env=self.env,
            check=check,
            what=what or f"podman {args[0]}",
        )


def needed_settings(*, capped: Mapping[str, int], hybrid: bool) -> dict[str, Any]:
    """Choose the containers.conf settings that containers need to start.

    :param capped: the result of :func:`capped_limits`.
    :param hybrid: the host uses cgroup v1 alongside a v2 hierarchy.
    """
    settings: dict[str, Any] = {}
    if capped:
        settings["containers"] = {
            "default_ulimits": [f"{name}={value}:{value}" for name, value in capped.items()]
        }
    if hybrid:
        settings["engine"] = {"runtime": "runc"}
    return settings


def read_capped_limits() -> dict[str, int]:
    if os.geteuid() != 0:
        return {}  # without root, podman stays within its limits by itself

    def hard(limit: int) -> int:
        value = resource.getrlimit(limit)[1]
        return PODMAN_DEFAULT_LIMIT if value == resource.RLIM_INFINITY else value

    kernel = Path("/proc/sys")
    (capabilities,) = re.findall(r"^CapEff:\s*(\w+)", Path("/proc/self/status").read_text(), re.M)
    return capped_limits(
        nofile=hard(resource.RLIMIT_NOFILE),
        nproc=hard(resource.RLIMIT_NPROC),
        may_raise=bool(int(capabilities, 16) >> CAP_SYS_RESOURCE & 1),
        nr_open=int((kernel / "fs/nr_open").read_text()),
        pid_max=int((kernel / "kernel/pid_max").read_text()),
    )


def capped_limits(
    *, nofile: int, nproc: int, may_raise: bool, nr_open: int, pid_max: int
) -> dict[str, int]:
    """Return the limits that podman's defaults exceed, with the highest allowed values.

    ``nofile`` and ``nproc`` are this process's hard limits. The kernel's ``nr_open`` binds root
    too. podman lowers its own hard limit to ``pid_max``, so a container cannot get more (podman
    4.3.1).
    """
    allowed = {"nofile": nofile, "nproc": min(nproc, pid_max)}
    if may_raise:
        allowed = {"nofile": nr_open}
    return {name: value for name, value in allowed.items() if value < PODMAN_DEFAULT_LIMIT}


def merge(into: dict[str, Any], other: Mapping[str, Any]) -> None:
    """Merge ``other`` over ``into``, as podman merges its files."""
    for key, value in other.items():
        if isinstance(value, Mapping) and isinstance(into.get(key), dict):
            merge(into[key], value)
        else:
            into[key] = dict(value) if isinstance(value, Mapping) else value


def _system_files() -> list[Path]:
    """The system's settings files, in podman's reading order."""
    vendor, etc = SYSTEM_FILES
    found = [vendor, etc / "containers.conf", *sorted((etc / "containers.conf.d").glob("*.conf"))]
    return [path for path in found if path.is_file()]


def _toml(path: Path) -> dict[str, Any]:
    try:
        return tomllib.loads(path.read_text("utf-8"))
    except (OSError, tomllib.TOMLDecodeError) as error:
        raise UnavailableError(
            f"podman's settings in {path} cannot be read",
            details=[str(error)],
            resolution="Correct that file, then run the same command again.",
        ) from error


@dataclass
class PodmanBuild:
    """Implements ``PlatformBuild`` with Packer's docker builder.

    :param source: of the base: ``mmdebstrap:SUITE``, or the name of a container image.
    :param directory: e.g. ``STATE/bake``; building a base there briefly needs about 1 GB.
    """

    plugin = ("docker", ">= 1.0.8")

    source: str
    podman: Podman
    directory: Path
    reporter: Reporter
    kind: str = "podman"

    def __post_init__(self) -> None:
        self.directory = self.directory.absolute()
        self._distribution = named_by_base(self.source)

    def environment(self) -> Mapping[str, str]:
        """A PATH where ``docker``, which the builder runs, is podman."""
        links = self.directory / "bin"
        links.mkdir(parents=True, exist_ok=True)
        link = links / "docker"
        target = Path(self.podman.program).absolute()
        if not link.is_symlink() or link.readlink() != target:
            link.unlink(missing_ok=True)
            link.symlink_to(target)
        path = f"{links}{os.pathsep}{os.environ.get('PATH', os.defpath)}"
        return {**self.podman.env, "PATH": path}

    def base(self) -> str:
        """Name the base as configured; a changed image under the same name is not noticed."""
        _ = self.podman.version
        if self._suite is not None and not self._has_base():
            self._require_mmdebstrap()
        return self.source

    def variables(self, recipe: Recipe, tag: str) -> Mapping[str, str]:
        return {
            "base": self.reference,
            "repository": IMAGE_REPOSITORY,
            "tag": tag,
            "container": f"onebaton-bake-{tag}",
            "recipe_digest": recipe.digest,
        }

    def prepare(self) -> None:
        """Build or pull the base image if it is missing; raises StepFailedError if that fails."""
        if self._has_base():
            return
        if self._suite is not None:
            self._bootstrap(self._suite)
            return
        self.reporter.progress(f"podman pulls the base image {self.source}")
        completed = self.podman.run(
            ["pull", "--quiet", self.source], timeout_s=PULL_TIMEOUT_S, check=False
        )
        if completed.status != 0:
            raise StepFailedError(
                f"the base image {self.source} cannot be pulled",
                details=completed.stderr.strip().splitlines()[-process.SHOWN_LINES :],
                resolution="Correct `image.base`, or use `mmdebstrap:SUITE`, "
                "which downloads from Debian. Without internet access, see docs/offline.md.",
            )

    def clearing(self, tag: str) -> AbstractContextManager[None]:
        """Remove the container, which may hold the repository's login."""
        return self.podman.removing(f"onebaton-bake-{tag}")

    def built(self, artifact: str, tag: str) -> tuple[str, str]:  # noqa: ARG002 - the tag is its name
        name = f"{IMAGE_REPOSITORY}:{tag}"
        shown = self.podman.run(
            ["image", "inspect", "--format={{.Id}}", name],
            what=f"looking for the image {name}, which packer reported,",
        )
        return name, f"sha256:{shown.stdout.strip().removeprefix('sha256:')}"

    @property
    def reference(self) -> str:
        """Name of the base image in podman's storage."""
        if self._suite is None:
            return self.source
        # A change of packages, hooks or mirrors changes the name, which triggers a new base.
        content = "\n".join([*self._packages, *_HOOKS, *self._sources])
        digest = hashlib.sha256(content.encode()).hexdigest()
        return f"{REPOSITORY}:{self._suite}-{digest[:12]}"

    @property
    def _packages(self) -> list[str]:
        from onebaton.machines.image.recipe import debian_packages

        return sorted(debian_packages(PodmanBuild.kind, self._distribution))

    @property
    def _sources(self) -> list[str]:
        """apt's sources; without any, mmdebstrap uses Debian's mirrors with security updates."""
        known = self._distribution
        return [f"deb [signed-by={known.keyring}] {at}" for at in known.mirrors] if known else []

    @property
    def _suite(self) -> str | None:
        """The base's Debian suite; ``None`` if the base is a container image."""
        if not self.source.startswith(SCHEME):
            return None
        suite = self.source.removeprefix(SCHEME)
        if not _SUITE.fullmatch(suite):
            raise ConfigError(
                f"image.base {self.source!r} names no Debian suite",
                resolution="Name one, as in mmdebstrap:trixie.",
            )
        return suite

    def _has_base(self) -> bool:
        args = ["image", "exists", self.reference]
        return self.podman.run(args, check=False).status == 0

    @property
    def _keyring(self) -> Path:
        known = self._distribution
        return Path(known.keyring if known and known.keyring else DEBIAN_KEYRING)

    @property
    def _keyring_package(self) -> str:
        is_ubuntu = self._keyring.name.startswith("ubuntu")
        return "ubuntu-keyring" if is_ubuntu else "debian-archive-keyring"

    @property
    def _other_base(self) -> str:
        """The remedy that needs neither mmdebstrap nor a keyring."""
        known = self._distribution
        image = known.aliases[0] if known else f"debian:{self._suite}"
        return f"name a container image with `image.base`, such as docker.io/library/{image}"

    def _require_mmdebstrap(self) -> str:
        """Returns the program's path, if the keyring is there too."""
        program = shutil.which("mmdebstrap")
        if program is not None and self._keyring.exists():
            return program
        missing = f"the keyring {self._keyring}" if program else "the executable mmdebstrap"
        raise UnavailableError(
            f"the base image {self.source} cannot be built: this machine lacks {missing}",
            resolution=f"On Debian or Ubuntu, run `apt install {self._keyring_package} "
            f"mmdebstrap`. On other systems, such as AlmaLinux, {self._other_base}.",
        )

    def _bootstrap(self, suite: str) -> None:
        program = self._require_mmdebstrap()
        name = self._distribution.name if self._distribution else f"Debian {suite}"
        self.reporter.note(f"base image: {name}, built once")
        self.reporter.progress(f"mmdebstrap fetches and unpacks {name} (half a minute or more)")
        self.directory.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="base-", dir=self.directory) as directory:
            archive = Path(directory) / "base.tar"
            completed = process.run(
                [
                    program,
                    "--variant=minbase",
                    f"--include={','.join(self._packages)}",
                    *(f"--customize-hook={hook}" for hook in _HOOKS),
                    suite,
                    str(archive),
                    *self._sources,
                ],
                timeout_s=BOOTSTRAP_TIMEOUT_S,
                check=False,
                what=f"bootstrapping {name}",
            )
            if completed.status != 0:
                error = process.ProgramError(completed, what=f"bootstrapping {name}")
                if _UNKNOWN_KEY.search(completed.stderr + completed.stdout):
                    error.resolution = (
                        f"The keyring {self._keyring} is too old for {name}. Install the package "
                        f"{self._keyring_package} of {name}, or {self._other_base}."
                    )
                raise error
            self.reporter.progress("podman imports the base image")
            self.podman.run(
                ["import", "--quiet", str(archive), self.reference],
                timeout_s=IMPORT_TIMEOUT_S,
                what="importing the base image",
            )
