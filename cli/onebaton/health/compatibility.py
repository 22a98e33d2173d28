"""What a release of OpenNebula supports, according to ``compatibility.toml``."""

import re
import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

_TABLE = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def numbers_of(release: str) -> tuple[int, ...]:
    """A release for comparisons: ``7.4`` and ``7.4.0-1`` are both ``(7, 4, 0)``."""
    numbers = [int(number) for number in re.findall(r"\d+", release.partition("-")[0])]
    return (*numbers, 0, 0, 0)[:3]


@dataclass(frozen=True, slots=True)
class Systems:
    """The versions of each distribution that a release is certified for, or may be."""

    certified: Mapping[str, Sequence[str]]
    unconfirmed: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def supports(self, distribution: str, version: str) -> bool | None:
        """Whether the release supports this system; ``None`` if that is unknown."""

        def is_in(versions: Mapping[str, Sequence[str]]) -> bool:
            return any(f"{version}.".startswith(f"{v}.") for v in versions.get(distribution, ()))

        if distribution not in self.certified or not version or is_in(self.unconfirmed):
            return None
        return is_in(self.certified)


def find_systems(release: str) -> Systems | None:
    """Look up a release's systems; ``None`` if the table lacks its series."""
    wanted = numbers_of(release)
    entries = {numbers_of(first): entry for first, entry in _TABLE["systems"].items()}
    first = max((n for n in entries if n[:2] == wanted[:2] and n <= wanted), default=None)
    return Systems(**entries[first]) if first is not None else None


def find_removed(release: str) -> dict[tuple[str, str], str]:
    """The series that removed each driver that a release lacks, by kind of user and driver."""
    return {
        (kind, driver): series
        for series, kinds in _TABLE["removed"].items()
        if numbers_of(series) <= numbers_of(release)
        for kind, drivers in kinds.items()
        for driver in drivers
    }
