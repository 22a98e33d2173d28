"""Compares machines and formats the evidence, for ``doctor`` and ``drift``."""

from collections.abc import Iterable, Iterator, Mapping

from onebaton.model import (
    FrontEndFacts,
)

_UNITS = (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10))
#: What makes a unit start at boot again.
ENABLE_UNIT = "Run `systemctl unmask opennebula` and `systemctl enable opennebula` there."


def stays_down(facts: FrontEndFacts | None) -> str:
    """Why a running ``oned`` would not start after a reboot, e.g. ``masked``; empty if it would."""
    if facts is None or not facts.oned_active:
        return ""
    return "masked" if facts.oned_masked else "" if facts.oned_enabled else "disabled"


def machines_by_value(values: Mapping[str, str | None]) -> list[list[str]]:
    """Names of the machines that agree, the largest group first."""
    groups: dict[str | None, list[str]] = {}
    for name, value in values.items():
        groups.setdefault(value, []).append(name)
    return sorted(groups.values(), key=len, reverse=True)


def differing(machines: Mapping[str, Mapping[str, str]]) -> Iterator[tuple[str, list[list[str]]]]:
    """Yield what is not the same on all machines, with the names of those that agree.

    :param machines: by name of the machine, a digest of each thing that is compared.
    """
    for thing in sorted({thing for digests in machines.values() for thing in digests}):
        groups = machines_by_value({name: found.get(thing) for name, found in machines.items()})
        if len(groups) > 1:
            yield thing, groups


def against(groups: Iterable[Iterable[str]]) -> str:
    """Which machines agree with each other: ``n1, n3 against n2``."""
    return " against ".join(", ".join(names) for names in groups)


def amount(count: int | None) -> str:
    if count is None:
        return "unknown"
    unit, factor = next((one for one in _UNITS if count >= one[1]), _UNITS[-1])
    return f"{count / factor:.1f} {unit}"


def list_values(values: Iterable[object]) -> str:
    return ", ".join(map(str, values)) or "none"


def list_by_name(values: Mapping[str, object]) -> str:
    return ", ".join(f"{name} {value}" for name, value in values.items())


def list_timeouts(values: Mapping[str, int | None]) -> str:
    return list_by_name({n: "default" if ms is None else f"{ms} ms" for n, ms in values.items()})
