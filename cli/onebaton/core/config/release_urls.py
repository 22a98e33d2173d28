"""The vendor's layout of repositories: ``ROOT/RELEASE/SYSTEM``, as in ``/repo/7.4.0/Debian/13``.

The directory of a series, such as ``7.4``, holds only its newest release.
"""

import re

from onebaton.core.series.catalogue import series_of

VENDOR = "https://downloads.opennebula.io/repo"
#: A host's address follows two slashes, and Ubuntu's versions begin with two digits.
_LAYOUT = re.compile(r"(.*[^/])/(\d\.\d+(?:\.\d+)*)(/.*|)")


def is_series(version: str) -> bool:
    return re.fullmatch(r"\d+\.\d+", version) is not None


def split_url(url: str) -> tuple[str, str, str] | None:
    """The root, the release or series, and the rest with its slash; ``None`` in another layout."""
    found = _LAYOUT.fullmatch(url)
    return (found[1], found[2], found[3]) if found else None


def list_release_urls(url: str, version: str) -> list[str]:
    """Where the repository at this URL has a release, the most lasting address first."""
    if (parts := split_url(url)) is None:
        return [url]
    root, _, rest = parts
    # A hotfix such as 6.4.0.1 may replace the packages of its release.
    directories = (version, ".".join(version.split(".")[:3]), series_of(version))
    return [f"{root}/{directory}{rest}" for directory in dict.fromkeys(directories)]
