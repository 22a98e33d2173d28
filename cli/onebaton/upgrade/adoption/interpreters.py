"""Files that only one version of an interpreter finds, such as modules installed by pip."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import replace

from onebaton.core.config.distributions import Distribution
from onebaton.upgrade.adoption.item import Item

_VERSIONED = {
    "Python": re.compile(r"/lib(?:64)?/python(\d\.\d+)/"),
    "Ruby": re.compile(r"/(?:gems|site_ruby|ruby)/(\d\.\d)\.0/"),
    "Perl": re.compile(r"/perl5?/(5\.\d\d)(?:\.\d+)?/"),
}


def find_mismatch(path: str, system: Distribution) -> str:
    """Why the system's interpreter would not use a file; empty if it would."""
    for name, pattern in _VERSIONED.items():
        found, version = pattern.search(path), system.interpreters.get(name)
        if found is not None and version not in (None, found[1]):
            return f"it is for {name} {found[1]}, and {system.name} has {version}"
    return ""


def fit_to_system(items: Iterable[Item], system: Distribution) -> Iterator[Item]:
    """Turn each entry with such a file into a decision."""
    items = list(items)
    reasons = {item.name: why for item in items if (why := find_mismatch(item.id, system))}
    for item in items:
        if item.name in reasons:
            doubt = f"{reasons[item.name]}: install it again with a script in image.scripts"
            yield replace(item, fate="dropped", doubt=doubt)
        else:
            yield item
