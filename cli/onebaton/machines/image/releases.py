"""Finds a release among the directories of a repository, or says what these have instead."""

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import compress

from onebaton.core.concurrency.parallel import map_limited
from onebaton.core.config.release_urls import split_url
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.errors import ConfigError, UnavailableError
from onebaton.core.series.catalogue import list_series, series_of
from onebaton.core.series.versions import version_key
from onebaton.machines.image.repository import (
    NoIndexError,
    is_local,
    local_directory,
    public_url,
    read_file,
    read_index,
)

#: A repository for hypervisors may have only the second.
_MAIN = ("opennebula", "opennebula-common")
#: The vendor's directory of each distribution, by ``ID`` of ``os-release``.
_APT, _RPM = {"debian": "Debian", "ubuntu": "Ubuntu"}, {"almalinux": "AlmaLinux", "rhel": "RedHat"}
#: How many of the newest directories are read, and how many at a time.
MAX_DIRECTORIES, AT_ONCE = 24, 8


def read_releases(repository: RepositoryConfig) -> set[str]:
    """The releases at exactly this address; raises UnavailableError."""
    with suppress(NoIndexError):
        return {one.upstream_version for one in read_index(repository) if one.name in _MAIN}
    return set()


def locate_release(repository: RepositoryConfig, version: str) -> RepositoryConfig:
    """The repository at the address that has a release. One in another layout has only its own."""
    if split_url(repository.url) is None:
        return repository
    errors = []
    for candidate in repository.list_candidates(version):
        try:
            if version in read_releases(candidate):
                return candidate
        except UnavailableError as error:
            errors.append(error)  # some servers answer 403 for a missing directory
    raise errors[0] if errors else explain_missing(repository, version)


def list_releases(repository: RepositoryConfig, series: str = "") -> list[str]:
    """The releases for this system in all directories, or those of one series; newest first."""

    def read_other(url: str) -> set[str]:
        with suppress(UnavailableError):
            return read_releases(repository.at(url))
        return set()

    def newest_first(versions: set[str]) -> list[str]:
        wanted = (version for version in versions if series in ("", series_of(version)))
        return sorted(wanted, key=version_key, reverse=True)

    found = read_releases(repository)
    if parts := split_url(repository.url):
        root, _, rest = parts
        # These are asked for by name, because a server need not list its directories.
        known = (one.name for one in list_series() if one.systems)
        names = newest_first({*_list_directories(repository.at(root)), *known, series} - {""})
        urls = [f"{root}/{name}{rest}" for name in names[:MAX_DIRECTORIES]]
        found.update(*map_limited(read_other, urls, at_once=AT_ONCE))
    return newest_first(found)


def find_newest(repository: RepositoryConfig, series: str) -> str:
    if releases := list_releases(repository, series):
        return releases[0]
    raise explain_missing(repository, series)


def explain_missing(repository: RepositoryConfig, version: str) -> ConfigError:
    releases = ", ".join(list_releases(repository)) or "none"
    return ConfigError(
        f"OpenNebula {version} is not in the package repository {public_url(repository)}",
        details=[f"releases for this system: {releases}", *describe_systems(repository, version)],
        resolution="Choose one of these releases or systems, or correct `image.repository`. The "
        "vendor has most patch releases only in its Enterprise repository, which needs "
        "`image.repository.login`.",
    )


def describe_systems(repository: RepositoryConfig, version: str) -> Iterator[str]:
    """A line for each directory that may have a release, with its operating systems."""

    def has_index(url: str) -> bool:
        with suppress(ConfigError, UnavailableError):
            if url.split("/")[-2] in _RPM.values():
                return read_file(repository.at(url), "x86_64/repodata/repomd.xml") is not None
            return bool(read_index(repository.at(url)))
        return False

    parts, known = split_url(repository.url), _list_systems()
    if parts is None:
        return
    for directory in dict.fromkeys((version, series_of(version))):
        urls = [f"{parts[0]}/{directory}/{system}" for system in known]
        if systems := [*compress(known, map_limited(has_index, urls, at_once=AT_ONCE))]:
            yield f"systems in its directory {directory}: {', '.join(systems)}"


def _list_systems() -> list[str]:
    """The directories of all systems that any series supports."""
    every = [systems.certified for series in list_series() for systems in series.systems.values()]
    return [
        f"{directory}/{version}"
        for name, directory in (_APT | _RPM).items()
        for version in sorted({v for one in every for v in one.get(name, ())}, key=version_key)
    ]


def _list_directories(root: RepositoryConfig) -> list[str]:
    names = []
    if is_local(root):
        names = [path.name for path in local_directory(root).glob("*")]
    else:
        with suppress(UnavailableError):
            page = (read_file(root, "") or b"").decode("utf-8", "replace")
            names = re.findall(r'href="(?:[^"]*/)?([^"/]+)/?"', page)
    return [name for name in names if re.fullmatch(r"\d(\.\d+)+", name)]
