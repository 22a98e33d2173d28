"""Drafts the section ``image`` from the packages of the old servers."""

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from onebaton.adoption.document import Draft
from onebaton.adoption.foreign import ForeignMachine, Repository
from onebaton.adoption.software import IMPLIED_PACKAGES
from onebaton.config.distributions import (
    CURRENT_RELEASE,
    Distribution,
    baseline,
    choose_for_release,
    list_for_release,
    named_by_base,
    named_by_repository,
    replace_system,
)
from onebaton.config.packages import describe_removal, is_removed, with_successors
from onebaton.config.release_urls import is_series, list_release_urls, series_of, split_url
from onebaton.config.repository import RepositoryConfig
from onebaton.config.starter import KEY_LINE, name_base, vendors_repository
from onebaton.errors import UnavailableError, UsageError
from onebaton.image.releases import explain_missing, list_releases, read_releases

LOGIN_FILE = "repository_login"

#: Whether a repository is known to lack a release.
Lacks = Callable[[Repository, str], bool]


@dataclass(frozen=True, slots=True)
class Target:
    """The release to draft; by default that of the old servers."""

    version: str | None = None
    lacks: Lacks = lambda _repository, _version: False


def draft_image(draft: Draft, machine: ForeignMachine, target: Target) -> None:
    """Fill in the section ``image``. The section ``platform`` must have been drafted."""
    source = choose_source(machine.repositories, machine.version)
    version = target.version or machine.version
    if target.version is None and choose_for_release(version) is None:
        version = CURRENT_RELEASE
        draft.guess(
            "image.version",
            f"the current release. The old servers run {machine.version}, which supports none of "
            "the systems that onebaton bakes.",
        )
    system, repository = _draft_repository(draft, machine, source, version, target.lacks)
    settings = draft.settings["image"] = {"version": version, "repository": repository}
    if source is not None and source.needs_login:
        _ask_for_login(draft, repository, source)
    named = named_by_repository(str(repository["url"]), str(repository["suite"]))
    if system is not (named or baseline()):
        key = name_base(draft.settings, system)
        draft.guess(key, f"new nodes run {system.name}, as the old servers do.")
    packages = [name for name in machine.packages if not IMPLIED_PACKAGES.fullmatch(name)]
    if removed := [describe_removal(name) for name in packages if is_removed(name, version)]:
        draft.remarks["image.packages"] = f"{'. '.join(removed)}."
    settings["packages"] = with_successors(packages, version) or ["opennebula"]
    draft.version, draft.system = version, system


def _draft_repository(
    draft: Draft, machine: ForeignMachine, source: Repository | None, version: str, lacks: Lacks
) -> tuple[Distribution, dict[str, object]]:
    """The system of new nodes, and a repository with packages for it."""
    distribution, release, _ = machine.system
    for system, found in _list_mirrors(machine, source, version):
        if not lacks(found, version):
            if source is None or source.url not in list_release_urls(found.url, version):
                draft.guess(
                    "image.repository",
                    f"the old servers' repository, at its address for this release and "
                    f"{system.name}. They run {machine.version} on {distribution} {release}.",
                )
            return system, _reuse(draft, machine, found)
    system = choose_for_release(version) or baseline()
    draft.missing.append(KEY_LINE)
    where = f"from {source.url}" if source is not None else "from an unknown source"
    draft.guess(
        "image.repository",
        f"new nodes run {system.name}. The old servers run {distribution} {release}, with "
        f"packages {where}.",
    )
    return system, vendors_repository(version, system)


def _list_mirrors(
    machine: ForeignMachine, source: Repository | None, version: str
) -> Iterator[tuple[Distribution, Repository]]:
    """Where the old servers' repository may have a release, the newest system first."""
    distribution, _, codename = machine.system
    if source is None or distribution not in ("debian", "ubuntu"):
        return
    old = named_by_base(codename)
    for system in list_for_release(version):
        url = replace_system(source.url, system.repository)
        # A URL that names no system is known to have packages only for the old system.
        if not url and system is old:
            url = source.url
        if not url:
            continue
        for found in list_release_urls(url, version):
            yield system, replace(source, url=found)


def _reuse(draft: Draft, machine: ForeignMachine, source: Repository) -> dict[str, object]:
    repository: dict[str, object] = {"url": source.url, "suite": source.suite}
    if source.components:
        repository["components"] = list(source.components)
    if source.url.startswith("http"):
        draft.key = next((key for key in (source.signed_by, *machine.keys) if _is_key(key)), "")
        repository["key"] = "opennebula.asc"
        if not draft.key:
            draft.missing.append(KEY_LINE)
    else:
        text = "a directory on the old servers: set its path on this machine."
        draft.guess("image.repository.url", text)
    return repository


def _ask_for_login(draft: Draft, repository: dict[str, object], source: Repository) -> None:
    """The login is not copied from the old servers: name a file for it."""
    if (url := str(repository["url"])).startswith("http"):
        # On another distribution, the address is a guess, but its server is that of the login.
        repository["url"] = urlsplit(url)._replace(netloc=urlsplit(source.url).netloc).geturl()
        repository["login"] = {"file": LOGIN_FILE}
        draft.missing.append(f"(umask 077; cat > {LOGIN_FILE})  # type USER:PASSWORD")
    draft.losses.append(
        f"the login of the package repository {source.url}: write it into {LOGIN_FILE} "
        "(image.repository.login), as USER:PASSWORD"
    )


def _is_key(text: str) -> bool:
    """Whether this is a key or its path, and not only its fingerprint."""
    return text.startswith(("/", "-----BEGIN"))


def choose_source(repositories: Sequence[Repository], version: str) -> Repository | None:
    """The repository of the installed release.

    It has OpenNebula or the release's series in its address; otherwise it is the last one that is
    not the distribution's.
    """

    def rank(repository: Repository) -> tuple[bool, bool, bool]:
        found = split_url(repository.url)
        has_series = found is not None and series_of(found[1]) == series_of(version)
        is_named = "opennebula" in f"{repository.url} {repository.components}".lower()
        return is_named and has_series, is_named and found is None, is_named or has_series

    others = [
        repository
        for repository in reversed(repositories)
        if any(rank(repository)) or not re.search(r"debian\.|ubuntu\.", repository.url)
    ]
    return max(others, key=rank, default=None)


def find_target(machine: ForeignMachine, wanted: str | None) -> Target:
    """The release for ``--version``, from the old servers' repository or else the vendor's.

    A full release is refused only if a repository that could be read lacks it.
    """
    if wanted is None:
        return Target()
    source = choose_source(machine.repositories, machine.version)
    mirrors = {system.name: found for system, found in _list_mirrors(machine, source, wanted)}
    if source is not None and (source.needs_login or not source.url.startswith("http")):
        return Target(_require_release(wanted, source.url))
    settings = vendors_repository(wanted, choose_for_release(wanted) or baseline())
    vendors = RepositoryConfig.of_draft(settings)
    lacking = []
    for repository in (*map(_as_config, mirrors.values()), vendors):
        try:
            releases = list_releases(repository, series_of(wanted))
        except UnavailableError:
            break
        if wanted in releases or (releases and is_series(wanted)):
            return Target(wanted if wanted in releases else releases[0], lacks_release)
        # A mirror without the series says nothing about the release.
        if releases or repository is vendors or is_series(wanted):
            lacking.append((len(releases), repository))
    if lacking:
        raise explain_missing(max(reversed(lacking), key=lambda pair: pair[0])[1], wanted)
    return Target(_require_release(wanted, repository.url), lacks_release)


def _require_release(wanted: str, url: str) -> str:
    if is_series(wanted):
        raise UsageError(
            f"--version: the newest release of {wanted} is unknown: `adopt` cannot read {url}",
            resolution=f"Name the release, such as {wanted}.0.",
        )
    return wanted


def _as_config(repository: Repository) -> RepositoryConfig:
    return RepositoryConfig.model_construct(
        url=repository.url, suite=repository.suite, components=repository.components
    )


def lacks_release(repository: Repository, version: str) -> bool:
    """Read a repository's index. If it is unreachable from here, nothing is known."""
    try:
        return version not in read_releases(_as_config(repository))
    except UnavailableError:
        return False
