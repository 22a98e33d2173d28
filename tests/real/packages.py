"""The real OpenNebula packages that ``ONEBATON_REPO`` names.

A directory is one flat repository with all releases, and may have one for Debian 13 in
``Debian/13``. A URL is the root of the vendor's
repositories, which has one for each series. ``python -m tests.real.packages`` prints one line and
ends with status 69 if packages are missing.
"""

import os
import sys
from dataclasses import dataclass
from pathlib import Path

import requests
from tests.e2e.lab import ROOT

from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.errors import OnebatonError
from onebaton.machines.image.repository import Package, read_index

#: The zone is built with the first, rolled to the second if it exists, and cut over to the third.
#: ``SINGLE_FROM`` names an older first release, for ``test_single.py`` alone.
FIRST, PATCH, LATEST = os.environ.get("SINGLE_FROM", "6.10.0"), "6.10.5", "7.4.0"
#: The tests in ``next_series`` upgrade to it.
NEXT = "7.5.80"
FRONT_END_PACKAGES = ("opennebula", "opennebula-flow", "opennebula-gate", "opennebula-fireedge")
HYPERVISOR_PACKAGES = ("opennebula-common", "opennebula-rubygems", "opennebula-node-kvm")

NEEDED = (
    f"set ONEBATON_REPO to a directory with the Debian 12 packages of OpenNebula {FIRST} and "
    f"{LATEST}, or to https://downloads.opennebula.io/repo"
)
KEY = ROOT / ".cache" / "real" / "repository.asc"
UNAVAILABLE = 69


class MissingPackagesError(Exception):
    """The suite cannot run; the message is one line."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"test-real: {reason}: {NEEDED}")


@dataclass(frozen=True)
class Packages:
    """The repositories of all releases.

    :param location: an absolute path, or a URL without a final slash.
    :param first: the release of the hand-built machines.
    """

    location: str
    first: str = FIRST

    @property
    def is_remote(self) -> bool:
        return self.location.startswith(("http://", "https://"))

    @property
    def roll_target(self) -> str:
        """The patch release; without it, the roll goes to an image of the first release."""
        return PATCH if self.has_release(PATCH) else FIRST

    @property
    def newest_debian(self) -> int:
        """The newest release of Debian that there are packages of the latest release for."""
        return 13 if self.is_remote or Path(self.location, "Debian/13").is_dir() else 12

    @property
    def has_nodejs(self) -> bool:
        """Whether the latest release comes with a Node.js of its own, as the vendor's does."""
        index = read_index(RepositoryConfig.model_validate(self.repository(LATEST)))
        return any(package.name == "nodejs" for package in index)

    def repository(self, version: str, debian: int = 12) -> dict[str, object]:
        """The setting ``image.repository`` for a release."""
        if not self.is_remote:
            return {"url": self.location if debian == 12 else f"{self.location}/Debian/{debian}"}
        series = version.rpartition(".")[0]
        return {
            "url": f"{self.location}/{series}/Debian/{debian}",
            "suite": "stable",
            "components": ["opennebula"],
            "key": str(KEY),
        }

    def release(self, version: str) -> list[Package]:
        """All packages of a release."""
        index = read_index(RepositoryConfig.model_validate(self.repository(version)))
        return [package for package in index if package.upstream_version == version]

    def has_release(self, version: str) -> bool:
        names = {package.name for package in self.release(version)}
        return names >= {*FRONT_END_PACKAGES, *HYPERVISOR_PACKAGES}


def find_packages() -> Packages:
    """Read ``ONEBATON_REPO``; raises MissingPackagesError unless it has the required releases."""
    named = os.environ.get("ONEBATON_REPO", "")
    if not named:
        raise MissingPackagesError("real OpenNebula packages are required")
    packages = Packages(named.rstrip("/"))
    if packages.is_remote:
        _download_key(f"{packages.location}/repo2.key")
    else:
        packages = Packages(str(Path(named).resolve()))
    try:
        missing = [version for version in (FIRST, LATEST) if not packages.has_release(version)]
    except OnebatonError as error:
        raise MissingPackagesError(error.message) from error
    if missing:
        raise MissingPackagesError(f"{named} lacks packages of {' and '.join(missing)}")
    return packages


def _download_key(url: str) -> None:
    try:
        answer = requests.get(url, timeout=30)
        answer.raise_for_status()
    except requests.RequestException as error:
        reason = f"{url} cannot be downloaded ({type(error).__name__})"
        raise MissingPackagesError(reason) from error
    if not answer.content.lstrip().startswith(b"-----BEGIN PGP PUBLIC KEY"):
        raise MissingPackagesError(f"{url} is not an OpenPGP key")
    KEY.parent.mkdir(parents=True, exist_ok=True)
    KEY.write_bytes(answer.content)


if __name__ == "__main__":
    try:
        find_packages()
    except MissingPackagesError as missing_packages:
        sys.stderr.write(f"{missing_packages}\n")
        sys.exit(UNAVAILABLE)
