"""The ``cluster.yaml`` behind ``assess``: a zone's own packages, on a node without a network."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import cast

from onebaton.core.config.distributions import (
    Distribution,
    baseline,
    named_by_base,
    named_by_repository,
    system_of_repository,
)
from onebaton.core.config.release_urls import VENDOR, is_series
from onebaton.core.config.repository import RepositoryConfig, is_public_key
from onebaton.core.config.starter import Choices, choose_repository, write_new
from onebaton.core.errors import ConfigError, RefusedError, UnavailableError, UsageError, writing
from onebaton.core.model.node import SshTarget
from onebaton.core.series.catalogue import series_of
from onebaton.core.series.versions import version_key
from onebaton.machines.image.releases import find_newest
from onebaton.machines.image.repository import LoginError, public_url, with_login
from onebaton.machines.node.access.ssh import Ssh
from onebaton.upgrade.adoption.adopt import copy_key
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.draft import draft_federation
from onebaton.upgrade.adoption.foreign import ForeignMachine
from onebaton.upgrade.adoption.image import (
    LOGIN_FILE,
    LOGIN_REMEDY,
    Login,
    Target,
    choose_source,
    draft_image,
    find_key,
    find_target,
    name_login,
    read_login,
)
from onebaton.upgrade.adoption.survey import Access, ZoneMachines

#: Below the working directory. It keeps the image's record, so that a second run bakes nothing.
DIRECTORY = Path(".onebaton/assess")
#: No packet goes to these addresses, which are reserved for tests: the node has no interface.
_NETWORK = {"subnet": "198.18.0.0/24", "generations": {"a": ["198.18.0.11"], "b": ["198.18.0.21"]}}
_VIP = {"address": "198.18.0.10/24", "interface": "lo"}
_KEY_REMEDY = (
    "Save the repository's public key in a file, and name it with --repository-key. The vendor's "
    f"key is at {VENDOR}/repo2.key."
)


@dataclass(frozen=True, slots=True)
class Release:
    """The release to assess. Without a ``repository``, it is found as ``adopt`` finds it."""

    version: str
    repository: str | None = None
    login_file: Path | None = None
    key_file: Path | None = None
    base: str | None = None


def write_settings(access: Access, release: Release, found: ZoneMachines, ssh: Ssh) -> Path:
    """Returns the file's path."""
    machine = found.machine
    draft = Draft("written by `onebaton assess`", {"platform": {"kind": "podman"}})
    _draft_image(draft, release, machine)
    if version_key(draft.version) < version_key(machine.version):
        raise RefusedError(
            f"--version: the zone runs {machine.version}, and OpenNebula cannot downgrade",
            resolution="Name a later release.",
        )
    password = {"file": str(access.password_file.absolute())}
    zone = {"name": "assess", "size": 1, "id": found.zone.id, "vip": _VIP}
    zone["port"] = int(machine.settings.get("PORT", "2633"))
    zone["credentials"] = {"user": access.user, "password": password}
    zone |= draft_federation(draft, machine)
    key = str(access.ssh_key.absolute())
    draft.settings |= {
        "zone": zone,
        "network": dict(_NETWORK),
        "ssh": {"user": access.ssh_user, "port": access.ssh_port, "key": key},
    }
    with writing(DIRECTORY):
        DIRECTORY.mkdir(parents=True, exist_ok=True)
        _require_files(draft, release.key_file, ssh, found.host)
    write_new(path := DIRECTORY / "cluster.yaml", draft.text, force=True)
    return path


def _draft_image(draft: Draft, release: Release, machine: ForeignMachine) -> None:
    login, system = read_login(release.login_file), _require_system(release)
    if release.repository is None:
        with _advising_options():
            target = find_target(machine, release.version, login, system)
        draft_image(draft, machine, target)
    else:
        version, repository = _choose_named(release.repository, release.version, login)
        draft_image(draft, machine, Target(version, system=system))
        draft.key = find_key(machine, choose_source(machine.repositories, machine.version))
        draft.settings["image"]["repository"] = repository
        if named_by_repository(release.repository):
            draft.settings["image"].pop("base", None)
    if release.base is not None:
        draft.settings["image"]["base"] = release.base


def _require_system(release: Release) -> Distribution | None:
    """The system that ``--base`` names, if it names one."""
    if (system := named_by_base(release.base or "")) is None:
        return None
    if (other := system_of_repository(release.repository or "")) not in (None, system.repository):
        raise UsageError(
            f"--base is {system.name}, but --repository has packages for {other}",
            resolution="Name the same system in both.",
        )
    # Packages for the baseline may have been built by the operator.
    if system is not baseline() and not system.supports(series_of(release.version)):
        raise UsageError(
            f"--base is {system.name}, which is for OpenNebula {system.releases}",
            resolution="Name another --base, or another --version.",
        )
    return system


def _choose_named(url: str, version: str, login: Login | None) -> tuple[str, dict[str, object]]:
    """The release, and the settings of the repository that ``--repository`` names."""
    url = url if "://" in url else str(Path(url).absolute())
    settings = choose_repository(Choices("podman", "assess", version, url))
    if login is not None:
        name_login(settings, login.file)
    if is_series(version):
        repository = with_login(
            RepositoryConfig.of_draft(settings), login.secret if login else None
        )
        with _advising_options():
            version = find_newest(repository, version)
    return version, settings


@contextmanager
def _advising_options() -> Iterator[None]:
    """The remedies for a repository name settings, and the user of ``assess`` has only options."""
    try:
        yield
    except LoginError as error:
        error.resolution = LOGIN_REMEDY
        raise
    except UnavailableError as error:
        error.resolution = "Check DNS, proxy and firewall, or name another --repository."
        raise
    except ConfigError as error:
        error.resolution = (
            "Name another --version or --repository. The vendor has most patch releases only in "
            "its Enterprise repository, which needs --repository-login."
        )
        raise


def _require_files(draft: Draft, key_file: Path | None, ssh: Ssh, host: SshTarget) -> None:
    """Provide the repository's key, and refuse a repository whose login is missing."""
    repository = cast("dict[str, object]", draft.settings["image"]["repository"])
    url = public_url(RepositoryConfig.of_draft(repository))
    if repository.get("login") == {"file": LOGIN_FILE}:
        raise UsageError(f"the package repository {url} needs a login", resolution=LOGIN_REMEDY)
    if key_file is not None:
        if not (key_file.is_file() and os.access(key_file, os.R_OK) and is_public_key(key_file)):
            raise UsageError(
                f"--repository-key: {key_file} is not a readable file with an OpenPGP public key",
                resolution=_KEY_REMEDY,
            )
        repository["key"] = str(key_file.absolute())
    elif "key" in repository:
        copy_key(draft, ssh, host, DIRECTORY, force=False)
        if not (DIRECTORY / str(repository["key"])).exists():
            raise UsageError(
                f"the servers have no key for the package repository {url}", resolution=_KEY_REMEDY
            )
