"""The ``cluster.yaml`` behind ``assess``: a zone's own packages, on a node without a network."""

from dataclasses import dataclass, replace
from pathlib import Path

from onebaton.adoption.adopt import copy_key
from onebaton.adoption.document import Draft
from onebaton.adoption.image import LOGIN_FILE, Target, draft_image, find_target
from onebaton.adoption.survey import Access, ZoneMachines
from onebaton.config.release_urls import is_series
from onebaton.config.repository import RepositoryConfig
from onebaton.config.starter import KEY_LINE, Choices, choose_repository, write_new
from onebaton.errors import RefusedError, UsageError, writing
from onebaton.image.releases import find_newest
from onebaton.model.zone import version_key
from onebaton.node.access.ssh import Ssh

#: Below the working directory. It keeps the image's record, so that a second run bakes nothing.
DIRECTORY = Path(".onebaton/assess")
#: No packet goes to these addresses, which are reserved for tests: the node has no interface.
_NETWORK = {"subnet": "198.18.0.0/24", "generations": {"a": ["198.18.0.11"], "b": ["198.18.0.21"]}}
_VIP = {"address": "198.18.0.10/24", "interface": "lo"}


@dataclass(frozen=True, slots=True)
class Release:
    """The release to assess. Without a ``repository``, it is found as ``adopt`` finds it."""

    version: str
    repository: str | None = None
    login_file: Path | None = None


def write_settings(access: Access, release: Release, found: ZoneMachines, ssh: Ssh) -> Path:
    """Returns the file's path."""
    machine = found.machine
    draft = Draft("written by `onebaton assess`", {"platform": {"kind": "podman"}})
    _draft_image(draft, release, found)
    if version_key(draft.version) < version_key(machine.version):
        raise RefusedError(
            f"--version: the zone runs {machine.version}, and OpenNebula cannot downgrade",
            resolution="Name a later release.",
        )
    password = {"file": str(access.password_file.absolute())}
    zone = {"name": "assess", "size": 1, "id": found.zone.id, "vip": _VIP}
    zone["port"] = int(machine.settings.get("PORT", "2633"))
    zone["credentials"] = {"user": access.user, "password": password}
    if (role := machine.settings.get("FEDERATION/MODE", "").lower()) in ("master", "slave"):
        master = machine.settings.get("FEDERATION/MASTER_ONED", "")
        zone["federation"] = {"role": role, **({"master": master} if master else {})}
    key = str(access.ssh_key.absolute())
    draft.settings |= {
        "zone": zone,
        "network": dict(_NETWORK),
        "ssh": {"user": access.ssh_user, "port": access.ssh_port, "key": key},
        "database": {"name": machine.settings.get("DB/DB_NAME", "opennebula")},
    }
    with writing(DIRECTORY):
        DIRECTORY.mkdir(parents=True, exist_ok=True)
        copy_key(draft, ssh, found.host, DIRECTORY, force=False)
    _require_files(draft)
    write_new(path := DIRECTORY / "cluster.yaml", draft.text, force=True)
    return path


def _draft_image(draft: Draft, release: Release, found: ZoneMachines) -> None:
    version, url = release.version, release.repository
    if url is None:
        draft_image(draft, found.machine, find_target(found.machine, version))
        repository = draft.settings["image"]["repository"]
    else:
        url = url if "://" in url else str(Path(url).absolute())
        choices = Choices("podman", "assess", version, url)
        if is_series(version):
            version = find_newest(RepositoryConfig.of_draft(choose_repository(choices)), version)
        draft_image(draft, found.machine, Target(version))
        repository = choose_repository(replace(choices, version=version))
    if release.login_file is not None and isinstance(repository, dict):
        repository["login"] = {"file": str(release.login_file.absolute())}
    draft.settings["image"]["repository"] = repository


def _require_files(draft: Draft) -> None:
    repository = draft.settings["image"]["repository"]
    if not isinstance(repository, dict):
        return
    if repository.get("login") == {"file": LOGIN_FILE}:
        raise UsageError(
            f"the package repository {repository['url']} needs a login",
            resolution="Write it into a file as USER:PASSWORD, and name that: --repository-login",
        )
    if "key" in repository and not (DIRECTORY / repository["key"]).exists():
        raise UsageError(
            f"the servers have no key for the package repository {repository['url']}",
            resolution=f"For the vendor's key, run: (cd {DIRECTORY} && {KEY_LINE})",
        )
