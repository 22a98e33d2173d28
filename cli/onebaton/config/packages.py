"""OpenNebula's packages: those of the web interface, and those that later releases lack."""

from collections.abc import Iterable

from onebaton.model.zone import version_key

WEB_PACKAGES = frozenset({"opennebula-fireedge", "opennebula-sunstone"})
#: The series that removed each package, and the package that replaces it.
_REMOVED = {
    "opennebula-sunstone": ("7.0", "opennebula-fireedge"),
    "opennebula-provision": ("7.0", ""),
    "opennebula-provision-data": ("7.0", ""),
}
#: The default ports of their services: Sunstone and its noVNC proxy.
REMOVED_PORTS = dict.fromkeys(("9869", "29876"), "opennebula-sunstone")


def is_removed(name: str, version: str) -> bool:
    return name in _REMOVED and version_key(version) >= version_key(_REMOVED[name][0])


def describe_removal(name: str) -> str:
    series, successor = _REMOVED[name]
    instead = f"{successor} replaces it" if successor else "no package replaces it"
    return f"OpenNebula {series} and later lack {name}; {instead}"


def with_successors(names: Iterable[str], version: str) -> list[str]:
    """The packages of a release that take the place of these."""
    current = (_REMOVED[name][1] if is_removed(name, version) else name for name in names)
    return [*dict.fromkeys(filter(None, current))]
