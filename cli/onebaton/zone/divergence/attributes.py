"""A row's attributes: its XML body, or else its columns."""

import re
from collections import Counter
from collections.abc import Iterator
from xml.etree import ElementTree

from onebaton.zone.divergence.model import COUNTS, Version

#: Pairs of a path, such as ``TEMPLATE/DISK/SIZE``, and a value.
Attributes = Counter[tuple[str, str]]
#: Leases, a network's VMs, VNC ports, used quotas, and a quota's entry from its first use.
_COUNTED = re.compile(
    r"^(AR_POOL/AR/ALLOCATED|USED_LEASES|\w+_VMS/ID|map|[\w/]+_USED|\w+_QUOTA/\w+/ID)="
    r"|^\w+_QUOTA/[\w/]+=-1$"
)


def read_attributes(version: Version) -> Attributes:
    """The other columns of a row with an XML body repeat parts of that body."""
    values = version or {}
    try:
        return Counter(_list_leaves(ElementTree.fromstring(values.get("body") or b"")))  # noqa: S314 - oned's own
    except ElementTree.ParseError:
        texts = ((name, b"NULL" if value is None else value) for name, value in values.items())
        return Counter((name, text.decode(errors="replace")) for name, text in texts)


def _list_leaves(parent: ElementTree.Element, prefix: str = "") -> Iterator[tuple[str, str]]:
    for child in parent:
        if len(child):
            yield from _list_leaves(child, f"{prefix}{child.tag}/")
        elif text := (child.text or "").strip():
            yield f"{prefix}{child.tag}", text


def read_settings(table: str, version: Version) -> Attributes:
    """Without the counts: if a write to those was lost, neither version has the right ones."""
    attributes = read_attributes(version)
    if table not in COUNTS:
        return attributes
    return Counter(pair for pair in attributes.elements() if not _COUNTED.search("=".join(pair)))


def is_undone(before: Attributes, changed: Attributes, later: Attributes) -> bool:
    """Whether the later version takes back a part of the change from ``before`` to ``changed``."""
    removed, added = before - changed, changed - before
    replaced = {path for path, _ in removed}
    is_back = any(later[pair] > changed[pair] for pair in removed)
    return is_back or any(later[p] < changed[p] for p in added if p[0] not in replaced)
