"""Drafts the section ``image`` from the packages of the old servers."""

import re
from collections.abc import Sequence
from urllib.parse import urlsplit

from onebaton.adoption.document import Draft
from onebaton.adoption.foreign import ForeignMachine, Repository
from onebaton.adoption.software import IMPLIED_PACKAGES
from onebaton.config.starter import (
    KEY_LINE,
    vendors_repository,
)

LOGIN_FILE = "repository_login"


def draft_image(draft: Draft, machine: ForeignMachine) -> dict[str, object]:
    distribution, release, name = machine.system
    source = _choose(machine.repositories)
    settings: dict[str, object] = {"version": machine.version}
    if source is None or distribution != "debian":
        settings["repository"] = vendors_repository(machine.version)
        draft.missing.append(KEY_LINE)
        where = f"from {source.url}" if source is not None else "from an unknown source"
        draft.guess(
            "image.repository",
            f"new nodes run Debian 12. The old servers run {distribution} {release}, with packages "
            f"{where}.",
        )
    else:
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
            draft.guess("image.repository", text)
        settings["repository"] = repository
        if name not in ("bookworm", ""):
            settings["base"] = f"mmdebstrap:{name}"
    if source is not None and source.needs_login:
        _ask_for_login(draft, settings, source)
    packages = [name for name in machine.packages if not IMPLIED_PACKAGES.fullmatch(name)]
    settings["packages"] = packages or ["opennebula"]
    return settings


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
