"""The values of ``--accept-loss``, by what they stand for."""

import shlex
from collections.abc import Collection
from dataclasses import dataclass
from typing import Self


@dataclass(frozen=True, slots=True)
class AcceptedLosses:
    """Parsed once; plans and records store ``words``, the values as they were typed.

    :param tables: a migration may drop rows of these.
    :param zones: names of federated zones whose replication is not checked.
    :param items: paths, and drivers, checks and items of the inventory as ``KIND:NAME``; each may
        be a pattern.
    """

    words: tuple[str, ...] = ()
    tables: frozenset[str] = frozenset()
    zones: frozenset[str] = frozenset()
    items: frozenset[str] = frozenset()

    @classmethod
    def parse(cls, values: Collection[str]) -> Self:
        words = frozenset(values)
        tables = frozenset(word for word in words if not word.startswith("/") and ":" not in word)
        zones = {word for word in words if word.startswith("zone:")}
        return cls(
            words=tuple(sorted(words)),
            tables=tables,
            zones=frozenset(word.removeprefix("zone:") for word in zones),
            items=words - tables - zones | {word for word in tables if "*" in word},
        )


NO_LOSSES = AcceptedLosses()


def offer_losses(items: Collection[str]) -> str:
    """The options that accept these losses, for a remedy."""
    return shlex.join(word for item in dict.fromkeys(items) for word in ("--accept-loss", item))
