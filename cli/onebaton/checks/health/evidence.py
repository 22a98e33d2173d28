"""Comparisons and evidence for ``doctor`` and ``drift``."""

import re
from collections.abc import Iterable, Iterator, Mapping

from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.util.lists import grouped

_UNITS = (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10))
#: How many names or ranges of names :func:`abridge` lists.
LISTED = 12
_NUMBERED = re.compile(r"(.*?)(\d+)(\D*)")
ENABLE_UNIT = "Run `systemctl unmask opennebula` and `systemctl enable opennebula` there."


def bake_remedy(version: str) -> str:
    return (
        f"Bake one: `onebaton bake --version {version}`. If image.channel is set, promote one to "
        "it: `onebaton images promote IMAGE CHANNEL`."
    )


def stays_down(facts: FrontEndFacts | None) -> str:
    """Why a running ``oned`` would not start after a reboot, e.g. ``masked``; empty if it would."""
    if facts is None or not facts.oned_active:
        return ""
    return "masked" if facts.oned_masked else "" if facts.oned_enabled else "disabled"


def machines_by_value(values: Mapping[str, str | None]) -> list[list[str]]:
    """Names of the machines that agree, the largest group first."""
    groups = grouped((value, name) for name, value in values.items())
    return sorted(groups.values(), key=len, reverse=True)


def differing(machines: Mapping[str, Mapping[str, str]]) -> Iterator[tuple[str, list[list[str]]]]:
    """Yield each key whose digest differs between machines, with the groups that agree."""
    for key in sorted({key for digests in machines.values() for key in digests}):
        groups = machines_by_value({name: found.get(key) for name, found in machines.items()})
        if len(groups) > 1:
            yield key, groups


def against(groups: Iterable[Iterable[str]]) -> str:
    return " against ".join(", ".join(names) for names in groups)


def amount(count: int | None) -> str:
    if count is None:
        return "unknown"
    unit, factor = next((pair for pair in _UNITS if count >= pair[1]), _UNITS[-1])
    return f"{count / factor:.1f} {unit}"


def list_values(values: Iterable[object]) -> str:
    return ", ".join(map(str, values)) or "none"


def abridge(names: Iterable[str]) -> str:
    """A short list of many names: ``kvm[1-40], spare``, and at most ``LISTED`` such entries."""
    runs: list[list[tuple[str, str, str]]] = []
    parts = (found.groups() if (found := _NUMBERED.fullmatch(n)) else (n, "", "") for n in names)
    following = None
    for head, digits, tail in sorted(parts, key=lambda p: (p[0], p[2], len(p[1]), p[1])):
        if (head, digits, tail) != following:
            runs.append([])
        runs[-1].append((head, digits, tail))
        following = (head, str(int(digits) + 1).zfill(len(digits)), tail) if digits else None
    listed = ", ".join(
        f"{run[0][0]}[{run[0][1]}-{run[-1][1]}]{run[0][2]}" if len(run) > 1 else "".join(run[0])
        for run in runs[:LISTED]
    )
    more = sum(map(len, runs[LISTED:]))
    return f"{listed} and {more} more" if more else listed


def list_by_name(values: Mapping[str, object]) -> str:
    return ", ".join(f"{name} {value}" for name, value in values.items())


def list_timeouts(values: Mapping[str, int | None]) -> str:
    return list_by_name({n: "default" if ms is None else f"{ms} ms" for n, ms in values.items()})
