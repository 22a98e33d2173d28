"""Finds where two XML trees differ. The order of elements with different names does not count."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from xml.etree.ElementTree import Element

from onebaton.core.util.lists import grouped


@dataclass(frozen=True, slots=True)
class Difference:
    """``path`` is such as ``os/type/@machine``; a value is ``None`` where the tree lacks it."""

    path: str
    old: str | None
    new: str | None


def list_differences(old: Element, new: Element, prefix: str = "") -> Iterator[Difference]:
    """The differences below two elements. An element that only one of them has is one."""
    if (texts := (_read_text(old), _read_text(new)))[0] != texts[1]:
        yield Difference(prefix.removesuffix("/"), *texts)
    for name in sorted({*old.attrib, *new.attrib}):
        if old.get(name) != new.get(name):
            yield Difference(f"{prefix}@{name}", old.get(name), new.get(name))
    olds, news = (grouped((_name(child), child) for child in parent) for parent in (old, new))
    for name in sorted({*olds, *news}):
        for before, after in _pair(olds.get(name, ()), news.get(name, ())):
            if before is not None and after is not None:
                yield from list_differences(before, after, f"{prefix}{name}/")
            else:
                yield Difference(f"{prefix}{name}", _describe(before), _describe(after))


def _pair(
    olds: Sequence[Element], news: Sequence[Element]
) -> Iterator[tuple[Element | None, Element | None]]:
    """Pair elements of one name in their order, which for a VM's devices decides their addresses.

    If one side has more of them, those that both have are left out first.
    """
    if len(olds) != len(news):
        olds, news = _without_equals(olds, news), _without_equals(news, olds)
    return zip_longest(olds, news)


def _without_equals(elements: Sequence[Element], others: Sequence[Element]) -> list[Element]:
    unmatched, left = Counter(map(_describe, others)), []
    for element in elements:
        unmatched[description := _describe(element)] -= 1
        if unmatched[description] < 0:
            left.append(element)
    return left


def _name(element: Element) -> str:
    """Return an element's name without its namespace."""
    return element.tag.rpartition("}")[2]


def _read_text(element: Element) -> str:
    return (element.text or "").strip()


def _describe(element: Element | None) -> str | None:
    """An element's whole content on one line, such as ``type=pci model=[name=pcie-root]``."""
    if element is None:
        return None
    words = [f"{name}={value}" for name, value in sorted(element.attrib.items())]
    for child in sorted(element, key=_name):
        is_plain = len(child) == 0 and not child.attrib
        words.append(f"{_name(child)}={_read_text(child) if is_plain else f'[{_describe(child)}]'}")
    return " ".join(filter(None, (*words, _read_text(element))))
