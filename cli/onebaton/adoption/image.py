"""Drafts the section ``image`` from the packages of the old servers."""

import re
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from onebaton.adoption.document import Draft
from onebaton.adoption.foreign import ForeignMachine, Repository
from onebaton.adoption.software import IMPLIED_PACKAGES
from onebaton.config.distributions import (
    CURRENT_RELEASE,
    Distribution,
    baseline,
    choose_for_release,
    named_by_base,
    named_by_repository,
    url_for,
)
from onebaton.config.starter import KEY_LINE, name_base, vendors_repository

LOGIN_FILE = "repository_login"
#: Packages of 6.x that the current release lacks, and their successors.
_SUCCESSORS = {
    "opennebula-sunstone": "opennebula-fireedge",
    "opennebula-provision": None,
    "opennebula-provision-data": None,
}


def draft_image(draft: Draft, machine: ForeignMachine) -> None:
    """Fill in the section ``image``. The section ``platform`` must have been drafted."""
    source = _choose(machine.repositories)
    version = machine.version
    packages = [name for name in machine.packages if not IMPLIED_PACKAGES.fullmatch(name)]
    if choose_for_release(version) is None:
        version, packages = CURRENT_RELEASE, _replace_removed(draft, packages)
        draft.guess(
            "image.version",
            f"the current release. The old servers run {machine.version}, which supports none of "
            "the systems that onebaton bakes.",
        )
    system, repository = _draft_repository(draft, machine, source, version)
    settings = draft.settings["image"] = {"version": version, "repository": repository}
    if source is not None and source.needs_login:
        _ask_for_login(draft, settings, source)
    named = named_by_repository(str(repository["url"]), str(repository["suite"]))
    if system is not (named or baseline()):
        key = name_base(draft.settings, system)
        draft.guess(key, f"new nodes run {system.name}, as the old servers do.")
    settings["packages"] = packages or ["opennebula"]


def _draft_repository(
    draft: Draft, machine: ForeignMachine, source: Repository | None, version: str
) -> tuple[Distribution, dict[str, object]]:
    """The system of new nodes, and a repository with packages for it."""
    distribution, release, codename = machine.system
    system = choose_for_release(version) or baseline()
    reason = f"new nodes run {system.name}. The old servers run {distribution} {release}"
    if source is not None and distribution == "debian" and version == machine.version:
        old = named_by_base(codename)
        if url := url_for(source.url, system):
            if system is not baseline() or old is not system:
                draft.guess("image.repository", f"{reason}.")
            return system, _reuse(draft, machine, replace(source, url=url))
        # This repository is known to have packages for the old servers' system only.
        if old is not None and old.supports(version):
            return old, _reuse(draft, machine, source)
    draft.missing.append(KEY_LINE)
    where = f"from {source.url}" if source is not None else "from an unknown source"
    draft.guess("image.repository", f"{reason}, with packages {where}.")
    return system, vendors_repository(version, system)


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


def _replace_removed(draft: Draft, packages: Sequence[str]) -> list[str]:
    removed = draft.removed_packages = [name for name in packages if name in _SUCCESSORS]
    if removed:
        changes = (f"{name} ({_SUCCESSORS[name] or 'nothing'} instead)" for name in removed)
        draft.guess("image.packages", f"OpenNebula {CURRENT_RELEASE} lacks {', '.join(changes)}.")
    kept = (_SUCCESSORS.get(name, name) for name in packages)
    return [*dict.fromkeys(filter(None, kept))]


def _ask_for_login(draft: Draft, image: dict[str, object], source: Repository) -> None:
    """The login is not copied from the old servers: name a file for it."""
    repository = image["repository"]
    if isinstance(repository, dict) and repository["url"].startswith("http"):
        # On another distribution, the address is a guess, but its server is that of the login.
        parts = urlsplit(repository["url"])
        repository["url"] = parts._replace(netloc=urlsplit(source.url).netloc).geturl()
        repository["login"] = {"file": LOGIN_FILE}
        draft.missing.append(f"(umask 077; cat > {LOGIN_FILE})  # type USER:PASSWORD")
    draft.losses.append(
        f"the login of the package repository {source.url}: write it into {LOGIN_FILE} "
        "(image.repository.login), as USER:PASSWORD"
    )


def _is_key(text: str) -> bool:
    """Whether this is a key or its path, and not only its fingerprint."""
    return text.startswith(("/", "-----BEGIN"))


def _choose(repositories: Sequence[Repository]) -> Repository | None:
    """OpenNebula's repository: by its name, or else the last that is not the distribution's."""
    named = [repo for repo in repositories if "opennebula" in repo.url.lower()]
    others = [repo for repo in repositories if not re.search(r"debian\.|ubuntu\.", repo.url)]
    return next(iter((*named, *reversed(others))), None)
