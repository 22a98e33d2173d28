"""Drafts the section ``image`` from the packages of the old servers."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from onebaton.core.config.distributions import (
    Distribution,
    baseline,
    choose_for_release,
    list_for_release,
    named_by_base,
    named_by_repository,
    replace_system,
)
from onebaton.core.config.packages import describe_removal, is_removed, with_successors
from onebaton.core.config.release_urls import is_series, list_release_urls, split_url
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.starter import KEY_LINE, name_base, vendors_repository
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import UnavailableError, UsageError
from onebaton.core.model.secret import Secret
from onebaton.core.ports import Reporter
from onebaton.core.series.catalogue import newest_release, series_of
from onebaton.core.state.secrets import resolve
from onebaton.machines.image.releases import explain_missing, list_releases, read_releases
from onebaton.machines.image.repository import LoginError, split_login, with_login
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.foreign import ForeignMachine, Repository
from onebaton.upgrade.adoption.software import IMPLIED_PACKAGES

LOGIN_FILE = "repository_login"
LOGIN_OPTION = "--repository-login"
LOGIN_REMEDY = f"Write a valid login into a file as USER:PASSWORD, and name it with {LOGIN_OPTION}."

#: Whether a repository is known to lack a release.
Lacks = Callable[[Repository, str], bool]


@dataclass(frozen=True, slots=True)
class Login:
    """The login of a package repository, and the file that holds it."""

    file: Path
    secret: Secret


@dataclass(frozen=True, slots=True)
class Target:
    """The release to draft; by default that of the old servers.

    :param system: of new nodes; by default the newest one that has packages of the release.
    """

    version: str | None = None
    lacks: Lacks = lambda _repository, _version: False
    login_file: Path | None = None
    system: Distribution | None = None


def draft_image(draft: Draft, machine: ForeignMachine, target: Target) -> None:
    """Fill in the section ``image``. The section ``platform`` must have been drafted."""
    source = choose_source(machine.repositories, machine.version)
    version = target.version or machine.version
    if target.version is None and choose_for_release(version) is None:
        version = newest_release()
        draft.guess(
            "image.version",
            f"the current release. The old servers run {machine.version}, which supports none of "
            "the systems that onebaton bakes.",
        )
    system, repository = _draft_repository(draft, machine, source, version, target)
    settings = draft.settings["image"] = {"version": version, "repository": repository}
    if target.login_file is not None:
        name_login(repository, target.login_file)
    elif source is not None and source.needs_login:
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
    draft: Draft, machine: ForeignMachine, source: Repository | None, version: str, target: Target
) -> tuple[Distribution, dict[str, object]]:
    """The system of new nodes, and a repository with packages for it."""
    distribution, release, _ = machine.system
    for system, found in _list_mirrors(machine, source, version, target.system):
        if not target.lacks(found, version):
            if source is None or source.url not in list_release_urls(found.url, version):
                draft.guess(
                    "image.repository",
                    f"the old servers' repository, at its address for this release and "
                    f"{system.name}. They run {machine.version} on {distribution} {release}.",
                )
            return system, _reuse(draft, machine, found)
    system = target.system or choose_for_release(version) or baseline()
    vendors = _locate_vendors(source, version, system)
    # The key of a repository on another server may be that of a mirror.
    is_same_server = source is not None and urlsplit(source.url)[1] == urlsplit(vendors.url)[1]
    draft.key = find_key(machine, source) if is_same_server else machine.rpm_keys
    if not draft.key:
        draft.missing.append(KEY_LINE)
    where = f"from {source.url}" if source is not None else "from an unknown source"
    draft.guess(
        "image.repository",
        f"new nodes run {system.name}. The old servers run {distribution} {release}, with "
        f"packages {where}.",
    )
    return system, vendors_repository(version, system) | {"url": vendors.url}


def _locate_vendors(source: Repository | None, version: str, system: Distribution) -> Repository:
    """The vendor's repository. If the old servers have a login, it is on that login's server."""
    vendors = RepositoryConfig.of_draft(vendors_repository(version, system))
    found = Repository(vendors.url, vendors.suite, tuple(vendors.components), "")
    if source is None or not source.needs_login:
        return found
    url = urlsplit(found.url)._replace(netloc=urlsplit(source.url).netloc).geturl()
    return replace(found, url=url, needs_login=True)


def _list_mirrors(
    machine: ForeignMachine, source: Repository | None, version: str, only: Distribution | None
) -> Iterator[tuple[Distribution, Repository]]:
    """Where the old servers' repository may have a release, the newest system first."""
    distribution, _, codename = machine.system
    if source is None or distribution not in ("debian", "ubuntu"):
        return
    old = named_by_base(codename)
    for system in [only] if only else list_for_release(version):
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
        draft.key = find_key(machine, source)
        repository["key"] = "opennebula.asc"
        if not draft.key:
            draft.missing.append(KEY_LINE)
    else:
        text = "a directory on the old servers: set its path on this machine."
        draft.guess("image.repository.url", text)
    return repository


def _ask_for_login(draft: Draft, repository: dict[str, object], source: Repository) -> None:
    """The login is not copied from the old servers: name a file for it."""
    if str(repository["url"]).startswith("http"):
        repository["login"] = {"file": LOGIN_FILE}
        draft.missing.append(f"(umask 077; cat > {LOGIN_FILE})  # type USER:PASSWORD")
    draft.losses.append(
        f"the login of the package repository {source.url}: write it into {LOGIN_FILE} "
        "(image.repository.login), as USER:PASSWORD"
    )


def find_key(machine: ForeignMachine, source: Repository | None) -> str:
    """The key that the machine trusts for OpenNebula's packages, or its path; empty if none."""
    keys = (machine.rpm_keys, source.signed_by if source else "", *machine.keys)
    # apt's sources may name only a fingerprint.
    return next((key for key in keys if key.startswith(("/", "-----BEGIN"))), "")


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


def read_login(file: Path | None, reporter: Reporter | None = None) -> Login | None:
    if file is None:
        return None
    file = file.absolute()
    secret = resolve(SecretSource(file=file), key=LOGIN_OPTION, reporter=reporter)
    split_login(secret, LOGIN_OPTION)
    return Login(file, secret)


def name_login(repository: dict[str, object], file: Path) -> None:
    if not str(repository["url"]).startswith("http"):
        raise UsageError(
            f"{LOGIN_OPTION}: the package repository {repository['url']} is a directory",
            resolution="Leave out that option.",
        )
    repository["login"] = {"file": str(file)}


def find_target(
    machine: ForeignMachine,
    wanted: str | None,
    login: Login | None = None,
    system: Distribution | None = None,
) -> Target:
    """The release for ``--version``, from the old servers' repository or else the vendor's.

    A full release is refused only if a repository that could be read lacks it.
    """
    target = Target(wanted, login_file=login.file if login else None, system=system)
    if wanted is None:
        return target
    source = choose_source(machine.repositories, machine.version)
    if source is not None and not source.url.startswith("http"):
        _require_release(wanted, source.url, "it is a directory on the old servers")
        return target
    if source is not None and source.needs_login and login is None:
        _require_release(wanted, source.url, "it needs a login", LOGIN_REMEDY)
        return target
    mirrors = {one.name: found for one, found in _list_mirrors(machine, source, wanted, system)}
    vendors = _locate_vendors(source, wanted, system or choose_for_release(wanted) or baseline())
    target, lacking = replace(target, lacks=partial(_lacks_release, login)), []
    for found in (*mirrors.values(), vendors):
        try:
            repository = _log_in(found, login)
            releases = list_releases(repository, series_of(wanted))
        except UnavailableError as error:
            remedy = LOGIN_REMEDY if isinstance(error, LoginError) else ""
            _require_release(wanted, found.url, error.details[-1], remedy)
            break
        if wanted in releases or (releases and is_series(wanted)):
            return replace(target, version=wanted if wanted in releases else releases[0])
        # A mirror without the series says nothing about the release.
        if releases or found is vendors or is_series(wanted):
            lacking.append((len(releases), repository))
    if lacking:
        raise explain_missing(max(reversed(lacking), key=lambda pair: pair[0])[1], wanted)
    return target


def _require_release(wanted: str, url: str, why: str, remedy: str = "") -> None:
    if is_series(wanted):
        raise UsageError(
            f"--version: the newest release of {wanted} is unknown: {url} cannot be read",
            details=[why],
            resolution=remedy or f"Name the release, such as {wanted}.0.",
        )


def _log_in(found: Repository, login: Login | None) -> RepositoryConfig:
    """Add the login if the repository needs it. The old servers' source may be a guess."""
    repository = RepositoryConfig.model_construct(
        url=found.url, suite=found.suite, components=found.components
    )
    if login is None:
        return repository
    if not found.needs_login:
        with suppress(LoginError):
            read_releases(repository)
            return repository
    return with_login(repository, login.secret)


def _lacks_release(login: Login | None, repository: Repository, version: str) -> bool:
    """Read a repository's index. If it is unreachable from here, nothing is known."""
    try:
        return version not in read_releases(_log_in(repository, login))
    except UnavailableError:
        return False
