"""OpenNebula's packages: those of the web interface, and those that later releases lack."""

from collections.abc import Iterable

from onebaton.core.series.catalogue import list_crossed, list_series

WEB_PACKAGES = frozenset({"opennebula-fireedge", "opennebula-sunstone"})


def list_removed_ports() -> dict[str, str]:
    """The default ports of the removed packages' services, each with its package."""
    return {port: name for one in list_series() for port, name in one.removed_ports.items()}


def _list_successors(version: str) -> dict[str, str]:
    crossed = list_crossed("", version)
    return {name: other for one in crossed for name, other in one.removed_packages.items()}


def is_removed(name: str, version: str) -> bool:
    return name in _list_successors(version)


def describe_removal(name: str) -> str:
    series = next(one for one in list_series() if name in one.removed_packages)
    successor = series.removed_packages[name]
    instead = f"{successor} replaces it" if successor else "no package replaces it"
    return f"OpenNebula {series.name} and later lack {name}; {instead}"


def with_successors(names: Iterable[str], version: str) -> list[str]:
    """The packages of a release that take the place of these."""
    successors = _list_successors(version)
    return [*dict.fromkeys(filter(None, (successors.get(name, name) for name in names)))]
