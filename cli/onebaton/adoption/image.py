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
from onebaton.config.repository import RepositoryConfig
from onebaton.config.starter import KEY_LINE, name_base, series_of, vendors_repository
from onebaton.errors import ConfigError, UnavailableError
from onebaton.image.repository import read_index

LOGIN_FILE = "repository_login"
#: The series in a repository's URL, as in ``/repo/6.10/Debian/12`` and ``/repo/6.10.2/``.
_SERIES_IN_URL = re.compile(r"(?<=/)\d\.\d+(\.\d+)*(?=/|$)")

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
            if found != source:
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
    url, old = source.url, named_by_base(codename)
    if series_of(version) != series_of(machine.version):
        url = _SERIES_IN_URL.sub(series_of(version), url, count=1)
    for system in list_for_release(version):
        # Without a system in its URL, it is known to have packages for the old one only.
        if found := replace_system(url, system.repository) or (url if system is old else None):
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
        found = _SERIES_IN_URL.search(repository.url)
        is_series = found is not None and series_of(found[0]) == series_of(version)
        is_named = "opennebula" in f"{repository.url} {repository.components}".lower()
        return is_named and is_series, is_named and found is None, is_named or is_series

    others = [
        repository
        for repository in reversed(repositories)
        if any(rank(repository)) or not re.search(r"debian\.|ubuntu\.", repository.url)
    ]
    return max(others, key=rank, default=None)


def lacks_release(repository: Repository, version: str) -> bool:
    """Read a repository's index. If it is unreachable from here, nothing is known."""
    if not repository.url.startswith("http") or repository.needs_login:
        return False
    settings = RepositoryConfig.model_construct(
        url=repository.url, suite=repository.suite, components=repository.components
    )
    try:
        return all(package.upstream_version != version for package in read_index(settings))
    except ConfigError:
        return True
    except UnavailableError:
        return False
