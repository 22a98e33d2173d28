"""A package repository in ``cluster.yaml``."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Self

from pydantic import ValidationInfo, field_validator

from onebaton.core.config.distributions import Distribution, baseline, named_by_repository
from onebaton.core.config.release_urls import list_release_urls
from onebaton.core.config.types import (
    ExistingFile,
    Many,
    RepositoryUrl,
    SecretSource,
    Section,
    Text,
    files_are_here,
)

#: How an OpenPGP public key begins: as text, or as the packet of a key (RFC 9580, 4.2).
_PUBLIC_KEY = (b"-----BEGIN PGP PUBLIC KEY BLOCK-----", b"\x98", b"\x99", b"\x9a", b"\xc6")


def is_public_key(file: Path) -> bool:
    return file.read_bytes().lstrip().startswith(_PUBLIC_KEY)


class RepositoryConfig(Section):
    """Source of the OpenNebula packages."""

    url: RepositoryUrl
    """URL or local directory of a Debian package repository."""
    suite: Text = "./"
    """The suite, e.g. stable; ./ if the repository is flat."""
    components: Many[str] = ()
    """Components of the suite; none if the repository is flat."""
    key: ExistingFile | None = None
    """The repository's public key; required unless it is a local directory."""
    login: SecretSource | None = None
    """Source of USER:PASSWORD for the Enterprise repository. Used by the bake; not in the image."""

    @property
    def distribution(self) -> Distribution:
        """The system that the packages are for; Debian 12 unless URL or suite name another."""
        return named_by_repository(self.url, self.suite) or baseline()

    @classmethod
    def of_draft(cls, settings: Mapping[str, Any]) -> Self:
        """Enough to read the index; the file with the key need not exist yet."""
        return cls.model_construct(**settings)  # type: ignore[return-value] # of this class

    def at(self, url: str) -> Self:
        return self.model_copy(update={"url": url})

    def list_candidates(self, version: str) -> list[Self]:
        """This repository, then its directories of a release and of that release's series."""
        return [*map(self.at, dict.fromkeys((self.url, *list_release_urls(self.url, version))))]

    @field_validator("key")
    @classmethod
    def _public_key(cls, value: Path | None, info: ValidationInfo) -> Path | None:
        if value and files_are_here(info) and not is_public_key(value):
            raise ValueError(f"{value} is not an OpenPGP public key")
        return value
