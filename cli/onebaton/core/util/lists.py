"""Groups values, and shortens lists for messages."""

from collections.abc import Iterable, Sequence
from typing import TypeVar

K = TypeVar("K")
V = TypeVar("V")


def grouped(pairs: Iterable[tuple[K, V]]) -> dict[K, list[V]]:
    """The values of each key; keys and values keep their order."""
    groups: dict[K, list[V]] = {}
    for key, value in pairs:
        groups.setdefault(key, []).append(value)
    return groups


def group_rows(output: str) -> dict[str, list[list[str]]]:
    """The tab-separated fields of each line of a script's output, by the line's first field."""
    rows = (line.split("\t") for line in output.splitlines())
    return grouped((kind, fields) for kind, *fields in rows)


def name_some(values: Sequence[object], limit: int | None = None, *, total: int = 0) -> str:
    """Format ``a, b and 3 more``. Give ``total`` if these are only the first values."""
    more = max(total, len(values)) - len(values[:limit])
    return ", ".join(map(str, values[:limit])) + (f" and {more} more" if more else "")


def list_changes(before: Iterable[str], after: Iterable[str]) -> list[str]:
    """Lines of ``key: value`` that were removed (-) and added (+), ordered by key."""
    old, new = {*before}, {*after}
    lines = sorted(old ^ new, key=lambda line: (line.partition(":")[0], line in new, line))
    return [f"{'+' if line in new else '-'} {line}" for line in lines]
