"""The operating systems of images. Each is one file in ``packer/distributions``."""

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache

from onebaton.core.series.catalogue import is_older_series, list_series, series_of
from onebaton.core.series.versions import version_key
from onebaton.core.templates import part

#: Prefix of a base that is bootstrapped from the distribution's packages.
SCHEME = "mmdebstrap:"
#: The end of a repository's URL in the vendor's layout.
_SYSTEM_IN_URL = re.compile(r"(?<=/)(Debian/\d\d|Ubuntu/\d\d\.\d\d)/?$", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Distribution:
    """The keys of a file in ``packer/distributions``: what differs from Debian 12.

    :param name: for messages.
    :param suite: for mmdebstrap.
    :param aliases: other words that identify it in the name of a container image or an AMI.
    :param repository: the end of the vendor's repository URL.
    :param tested: if false, it is never chosen for the operator, and ``bake`` warns.
    :param source_ami: the defaults of ``platform.source_ami``.
    :param interpreters: its versions of Python, Ruby and Perl, for the inventory.
    :param mirrors: apt's sources, with their ``keyring``, if they are not Debian's.
    :param packages: additional ones, by scope: ``all``, ``vm`` (kvm and module) or ``aws``.
    :param renamed: its names for packages of ``packages.list``.
    :param files: additional ones, by scope and path. ``files/…`` is copied into the image, and
        ``provision/…`` runs in the order of names.
    """

    name: str
    suite: str
    aliases: Sequence[str]
    repository: str
    tested: bool
    source_ami: Mapping[str, str]
    interpreters: Mapping[str, str] = field(default_factory=dict)
    mirrors: Sequence[str] = ()
    keyring: str = ""
    packages: Mapping[str, Sequence[str]] = field(default_factory=dict)
    renamed: Mapping[str, str] = field(default_factory=dict)
    files: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    @property
    def base(self) -> str:
        """Its value of ``image.base``."""
        return f"{SCHEME}{self.suite}"

    @property
    def _supporting(self) -> list[str]:
        """The releases from which on a list of systems has this one, the oldest first."""
        name, version = self.repository.lower().split("/")
        listed = (entry for series in list_series() for entry in series.systems.items())
        return [release for release, systems in listed if systems.supports(name, version)]

    @property
    def first_release(self) -> str:
        return self._supporting[0].removesuffix(".0")

    @property
    def _last_series(self) -> str:
        """Empty if the newest series supports it: a series without a file probably does too."""
        last = series_of(self._supporting[-1])
        return "" if last == list_series()[-1].name else last

    @property
    def releases(self) -> str:
        last = f"to {self._last_series}" if self._last_series else "and later"
        return f"{self.first_release} {last}"

    def supports(self, version: str) -> bool:
        """Whether the vendor supports this release of OpenNebula on it, or one of a series."""
        wanted = version_key(version)
        has_begun = version_key(self.first_release)[: len(wanted)] <= wanted
        return has_begun and not is_older_series(self._last_series, version)


@cache
def distributions() -> tuple[Distribution, ...]:
    files = sorted(part("packer", "distributions").glob("*.toml"))
    return tuple(Distribution(**tomllib.loads(file.read_text("utf-8"))) for file in files)


def baseline() -> Distribution:
    """The system that ``packer/`` is written for; it applies where nothing names another."""
    return next(known for known in distributions() if known.suite == "bookworm")


def list_for_release(version: str) -> list[Distribution]:
    """The tested systems that support a release, the newest first."""
    fit = (known for known in distributions() if known.tested and known.supports(version))
    return sorted(fit, key=lambda known: version_key(known.first_release), reverse=True)


def choose_for_release(version: str) -> Distribution | None:
    return next(iter(list_for_release(version)), None)


def named_by_base(base: str) -> Distribution | None:
    """The system in a value of ``image.base``, or in the name of an AMI."""
    for known in distributions():
        names = "|".join(map(re.escape, (known.suite, *known.aliases)))
        if re.search(rf"(?<![a-z0-9])({names})(?![a-z0-9])", base, re.IGNORECASE):
            return known
    return None


def system_of_repository(url: str, suite: str = "") -> str | None:
    """The system that a repository names, as in the vendor's URLs; it may be an unknown one."""
    if found := _SYSTEM_IN_URL.search(url):
        return found[1].capitalize()
    return next((known.repository for known in distributions() if known.suite == suite), None)


def named_by_repository(url: str, suite: str = "") -> Distribution | None:
    system = system_of_repository(url, suite)
    return next((known for known in distributions() if known.repository == system), None)


def replace_system(url: str, directory: str) -> str | None:
    """The URL of the same repository for another system; ``None`` if this one names no system."""
    changed, count = _SYSTEM_IN_URL.subn(directory, url)
    return changed if count else None
