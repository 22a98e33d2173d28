"""Rows of OpenNebula's database, and the XML in them. No I/O."""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from typing import NamedTuple, Self, TypeAlias

from lxml import etree

from onebaton.core.series.downgrade import vnc_bitmap
from onebaton.core.util.lists import grouped

Element: TypeAlias = etree._Element
#: An object: its table and its id.
Ref = tuple[str, int]

#: What operators call the objects of a table, where that is not the table's name.
_NOUNS = {
    "vm_pool": "VM",
    "history": "history of VM",
    "template_pool": "VM template",
    "vn_template_pool": "network template",
    "secgroup_pool": "security group",
    "backupjob_pool": "backup job",
    "schedaction_pool": "scheduled action",
    "user_quotas": "quota of user",
    "group_quotas": "quota of group",
    "group_vlans": "group",
    "plan_pool": "cluster",
    vnc_bitmap.TABLE: "cluster",
    "system_attributes": "setting",
}
_XML_COLUMNS = ("body", "short_body")
_REGEX = {"re": "http://exslt.org/regular-expressions"}


@dataclass(slots=True)
class Row:
    """One row of a table.

    :param values: the stored bytes by column; the first column identifies the object.
    """

    table: str
    values: dict[str, bytes | None]
    _parsed: dict[str, Element] = field(default_factory=dict, compare=False, repr=False)

    def text(self, column: str) -> str:
        return (self.values.get(column) or b"").decode("utf-8", "replace")

    @property
    def id(self) -> str:
        return self.text(next(iter(self.values)))

    @property
    def noun(self) -> str:
        return _NOUNS.get(self.table, self.table.removesuffix("_pool"))

    def __str__(self) -> str:
        name = self.text("name")
        return f"{self.noun} {self.id}" + (f" ({name})" if name not in ("", self.id) else "")

    def copy(self) -> Self:
        return type(self)(self.table, dict(self.values))

    @property
    def xml(self) -> Element:
        """The body, to be read only; ValueError if it is not XML."""
        return self._parse("body")

    @contextmanager
    def edit(self, column: str = "body") -> Iterator[Element]:
        """Change a column's XML. If the block changes nothing, its bytes stay as they are."""
        root = self._parse(column)
        before = _serialise(root)
        yield root
        if (after := _serialise(root)) != before:
            encoding = _encoding_of(self.values[column] or b"")
            self.values[column] = after.encode(encoding, "xmlcharrefreplace")

    def _parse(self, column: str) -> Element:
        if column not in self._parsed:
            parser = etree.XMLParser(strip_cdata=False, resolve_entities=False, huge_tree=True)
            data = self.values.get(column) or b""
            try:
                text = data.decode(_encoding_of(data))
                self._parsed[column] = etree.fromstring(text.encode(), parser)
            except etree.XMLSyntaxError:
                # Its message may quote the row.
                raise ValueError(f"its {column} is not XML") from None
        return self._parsed[column]

    def has_same_xml(self, other: "Row", column: str) -> bool:
        """Whether both rows have the same XML in a column, apart from indentation.

        Most rows do, and this check is much faster than :meth:`flatten`.
        """
        if column not in _XML_COLUMNS:
            return False
        try:
            return _outline(self._parse(column)) == _outline(other._parse(column))
        except ValueError:
            return False

    def flatten(self, column: str) -> dict[str, list[str]]:
        """The values in a column by their paths, without what is only a matter of formatting."""
        if column in _XML_COLUMNS:
            with suppress(ValueError):
                return grouped(_walk_xml(self._parse(column), "" if column == "body" else column))
        if (self.table, column) == (vnc_bitmap.TABLE, vnc_bitmap.COLUMN):
            with suppress(ValueError):
                return {column: [repr(vnc_bitmap.pad(self.values[column] or b""))]}
        return {column: [repr(self.values.get(column))]}


class Pair(NamedTuple):
    """One row in two databases; ``None`` where it does not exist."""

    key: str
    old: Row | None
    new: Row | None

    @property
    def row(self) -> Row:
        return next(row for row in (self.new, self.old) if row is not None)


def list_differences(one: Row | None, other: Row | None) -> list[str]:
    """The paths at which two rows differ; the path is empty if only one of them exists."""
    if one is None or other is None:
        return [] if one is other else [""]
    paths = []
    for column in one.values:
        if one.values[column] != other.values.get(column) and not one.has_same_xml(other, column):
            left, right = one.flatten(column), other.flatten(column)
            paths += [path for path in left | right if left.get(path) != right.get(path)]
    return paths


def select(root: Element, xpath: str) -> list[Element]:
    """Return the elements that match an XPath, which may use ``re:test`` of EXSLT."""
    found = root.xpath(xpath, namespaces=_REGEX)
    return [e for e in found if isinstance(e, etree._Element)] if isinstance(found, list) else []


def remove(root: Element, xpath: str) -> None:
    for element in select(root, xpath):
        if (parent := element.getparent()) is not None:
            parent.remove(element)


def put(root: Element, path: str, value: str | int) -> None:
    """Set an element, and create what is missing of its path. Like ``oned``, text is CDATA."""
    for tag in path.split("/"):
        child = root.find(tag)
        root = etree.SubElement(root, tag) if child is None else child
    if (root.text or "") != str(value):
        is_plain = isinstance(value, int) or "]]>" in value
        root.text = str(value) if is_plain else etree.CDATA(str(value))


def _outline(root: Element) -> list[tuple[object, int | str]]:
    """Each element with the number of its children, or else its text."""
    return [(element.tag, len(element) or element.text or "") for element in root.iter()]


def _serialise(root: Element) -> str:
    return etree.tostring(root, encoding="unicode")


def _encoding_of(data: bytes) -> str:
    """Guess whether the data is UTF-8 or Latin-1: a latin1 table may hold either."""
    try:
        data.decode()
    except UnicodeDecodeError:
        return "latin-1"
    return "utf-8"


def _walk_xml(element: Element, path: str) -> Iterator[tuple[str, str]]:
    """Yield the path and the value of each leaf of the XML.

    Repeated elements are numbered, so that a value cannot move between them unnoticed.
    """
    for tag, children in grouped((child.tag, child) for child in element).items():
        for number, child in enumerate(children):
            place = f"{path}/{tag}{f'#{number}' if number else ''}".removeprefix("/")
            if len(child):
                yield from _walk_xml(child, place)
            elif place == "TEMPLATE/BODY":
                yield from _walk_json(_read_json(child.text or ""), place)
            else:
                yield place, child.text or ""


def _read_json(text: str) -> object:
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return text


def _walk_json(value: object, path: str) -> Iterator[tuple[str, str]]:
    if isinstance(value, Mapping) and value:
        for name, item in value.items():
            yield from _walk_json(item, f"{path}/{name}")
    elif isinstance(value, list) and value:
        for number, item in enumerate(value):
            yield from _walk_json(item, f"{path}#{number}" if number else path)
    elif value is not None:
        yield path, str(value)
