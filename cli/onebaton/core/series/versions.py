"""The order of releases."""

import re


def version_key(version: str) -> tuple[int, ...]:
    """A key that sorts releases, and versions of Debian packages: 6.10.0 comes after 6.9.1."""
    match = re.match(r"(?:\d+:)?(\d+(?:\.\d+)*)", version)
    return tuple(int(part) for part in match.group(1).split(".")) if match else ()


def numbers_of(release: str) -> tuple[int, ...]:
    """The same with three numbers: ``7.4``, ``7.4.0-1`` and ``7.4.0.1`` are all ``(7, 4, 0)``."""
    return (*version_key(release), 0, 0, 0)[:3]
