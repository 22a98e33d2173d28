"""Compares what one call has changed in the databases of the two releases. No I/O."""

from collections.abc import Iterator, Mapping
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from onebaton.core.util.lists import grouped
from onebaton.upgrade.trials.differences import Difference
from onebaton.upgrade.trials.model import Change, RowKey

#: The values of an object's attributes, by their paths.
_Attributes = Mapping[str, str]
_UNCHANGED = Change("", "")


def compare_changes(
    old: Mapping[RowKey, Change], new: Mapping[RowKey, Change]
) -> Iterator[tuple[RowKey, Difference]]:
    """Yield each attribute that the call has set in only one release, or to different values.

    An attribute that only the new release knows cannot break a client. It counts only in an object
    that the old release has left alone.
    """
    for row in sorted({*old, *new}):
        old_before, old_after = _read_both(old.get(row, _UNCHANGED))
        new_before, new_after = _read_both(new.get(row, _UNCHANGED))
        changed = _list_changed(old_before, old_after) | _list_changed(new_before, new_after)
        if row not in old:
            old_after = new_before
        elif row not in new:
            new_after = old_before
        else:
            changed &= {*old_before, *old_after}
        for path in sorted(changed):
            difference = Difference(path, old_after.get(path), new_after.get(path))
            if difference.old != difference.new:
                yield row, difference


def parse_body(text: str) -> Element:
    """A row that is absent or damaged has no attributes."""
    try:
        return ElementTree.fromstring(text)  # noqa: S314 - of the operator's own oned
    except ElementTree.ParseError:
        return Element("ROW")


def _read_both(change: Change) -> tuple[_Attributes, _Attributes]:
    return _read_attributes(change.before), _read_attributes(change.after)


def _read_attributes(text: str) -> _Attributes:
    root = parse_body(text)
    return {path: " ".join(values) for path, values in grouped(_walk(root, root.tag)).items()}


def _walk(element: Element, path: str) -> Iterator[tuple[str, str]]:
    """An empty attribute has the effect of none."""
    if text := (element.text or "").strip():
        yield path, text
    for child in element:
        yield from _walk(child, f"{path}/{child.tag}")


def _list_changed(before: _Attributes, after: _Attributes) -> set[str]:
    return {path for path in {*before, *after} if before.get(path) != after.get(path)}
