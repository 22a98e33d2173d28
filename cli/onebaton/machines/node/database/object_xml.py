"""Replaces elements in the XML that ``oned`` keeps as text in its database.

The text's character set is the database's, and unknown here. It is read as Latin-1, in which every
byte is one character, so that all that is not replaced stays the same, byte for byte.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from xml.parsers import expat

from onebaton.core.errors import StepFailedError
from onebaton.core.model.zone import Server, Zone
from onebaton.machines.node.database.mariadb import Database, literal

#: One or two slashes, then a name or a star for any name; repeated.
_PATTERN = re.compile(r"(?://?(?:\*|[A-Za-z_][A-Za-z0-9_.-]*))+")


@dataclass(frozen=True, slots=True)
class Element:
    """An element with its path (``/USER/TEMPLATE/EMAIL``), position, and own unescaped text."""

    path: str
    start: int
    end: int
    text: bytes

    @property
    def name(self) -> str:
        return self.path.rpartition("/")[2]


#: The new text of an element; ``None`` removes the element.
New = bytes | None
#: Selects elements by their path, and gives the new text of each.
Edit = tuple[Callable[[str], bool], Callable[[Element], New]]


@lru_cache
def selector(pattern: str) -> Callable[[str], bool]:
    """A test for paths like ``/A/B``, ``//B`` (anywhere) or ``/A/*/B``; ValueError for others."""
    if not _PATTERN.fullmatch(pattern):
        raise ValueError("an element is named by its path, such as /VM/TEMPLATE/CONTEXT or //EMAIL")
    parts = [
        ("(?:/[^/]+)*/" if slashes == "//" else "/") + ("[^/]+" if name == "*" else re.escape(name))
        for slashes, name in re.findall(r"(//?)([^/]+)", pattern)
    ]
    regex = re.compile("".join(parts))
    return lambda path: regex.fullmatch(path) is not None


def elements(body: bytes) -> tuple[Element, ...]:
    """All elements, children first; ValueError if this is not XML."""
    found: list[Element] = []
    # Opening position, path, where the inside begins, own text.
    stack: list[tuple[int, str, int, list[str]]] = []
    parser = expat.ParserCreate("iso-8859-1")
    parser.buffer_text = True

    def begin(name: str, _attributes: object) -> None:
        at = parser.CurrentByteIndex
        path = f"{stack[-1][1] if stack else ''}/{name}"
        stack.append((at, path, body.index(b">", at) + 1, []))

    def text(part: str) -> None:
        if stack:
            stack[-1][3].append(part)

    def end(_name: str) -> None:
        start, path, inner, parts = stack.pop()
        if body[inner - 2 : inner] == b"/>":
            found.append(Element(path, start, inner, b""))
            return
        closed = body.index(b">", parser.CurrentByteIndex) + 1
        content = "".join(parts).encode("latin-1", "replace")
        found.append(Element(path, start, closed, content))

    parser.StartElementHandler = begin
    parser.CharacterDataHandler = text
    parser.EndElementHandler = end
    try:
        parser.Parse(body, True)
    except expat.ExpatError as error:
        raise ValueError(f"no XML: {expat.errors.messages[error.code]}") from None
    return tuple(found)


def edited(body: bytes, edits: Sequence[Edit]) -> bytes:
    """The text with the selected elements replaced; those within a replaced one are ignored."""
    parts: list[bytes] = []
    place = 0
    for element in sorted(elements(body), key=lambda element: element.start):
        replacement = next(
            (replacement for is_selected, replacement in edits if is_selected(element.path)), None
        )
        if replacement is None or element.start < place:
            continue
        new = replacement(element)
        parts.append(body[place : element.start])
        if new is not None:
            name = element.name.encode("latin-1")
            # Like oned, write numbers and empty texts without CDATA.
            text = cdata(new) if new and not new.isdigit() else new
            parts += [b"<", name, b">", text, b"</", name, b">"]
        place = element.end
    return b"".join([*parts, body[place:]])


def cdata(text: bytes) -> bytes:
    return b"<![CDATA[" + text.replace(b"]]>", b"]]]]><![CDATA[>") + b"]]>"


# The row of zone_pool: its server list and state

_STATE, _POOL = "/ZONE/STATE", "/ZONE/SERVER_POOL"
#: Endpoints that refuse at once: nothing listens on these ports.
UNREACHABLE_ENDPOINTS = ("http://127.0.0.1:1/RPC2", "http://127.0.0.1:2/RPC2")


def statement(database: Database, oid: int, servers: Sequence[Server], *, enabled: bool) -> str:
    """The SQL that writes this server list, and enables the zone if ``enabled``.

    :raises StepFailedError: if the database does not hold the zone ``oid``.
    """
    body = _read_row(database, oid)
    new = literal(with_servers(body, servers, enabled=enabled))
    return f"UPDATE zone_pool SET body = {new} WHERE oid = {oid}"  # noqa: S608 - a literal and a number


def read_zone(database: Database, oid: int) -> Zone:
    body = _read_row(database, oid)
    texts: dict[str, str] = {}
    servers = []
    for element in elements(body):
        if element.path == f"{_POOL}/SERVER":
            number, name, endpoint, grpc = (
                texts.pop(f"{element.path}/{part}", "")
                for part in ("ID", "NAME", "ENDPOINT", "ENDPOINT_GRPC")
            )
            servers.append(Server(int(number), name, endpoint, grpc))
        else:
            texts[element.path] = element.text.decode("utf-8", "replace")
    return Zone(
        oid, texts.get("/ZONE/NAME", ""), texts.get(_STATE, "0") == "0", tuple(sorted(servers))
    )


def _read_row(database: Database, oid: int) -> bytes:
    select = f"SELECT HEX(body) FROM zone_pool WHERE oid = {oid}"  # noqa: S608 - a number
    rows = database.rows(select, what="reading the zone")
    try:
        ((text,),) = rows
        body = bytes.fromhex(text)
        _own_parts(body)
    except ValueError as error:
        raise StepFailedError(
            f"the server list on {database.place} cannot be used",
            details=[f"zone_pool has {len(rows)} rows with the id {oid}: {error}"],
            resolution="Set zone.id to the zone's id in OpenNebula.",
        ) from None
    return body


def with_servers(body: bytes, servers: Sequence[Server], *, enabled: bool) -> bytes:
    own = {_POOL: f"<SERVER_POOL>{''.join(map(_member, servers))}</SERVER_POOL>".encode()}
    if enabled:
        own[_STATE] = b"<STATE>0</STATE>"
    return _exchange(body, own)


def with_local_state(body: bytes, own: bytes) -> bytes:
    """A zone's XML ``body``, but with the server list and the state that ``own`` has."""
    return _exchange(body, {part.path: own[part.start : part.end] for part in _own_parts(own)})


def held(server: Server) -> tuple[Server, ...]:
    """A server list with which a server never wins an election: two others never answer."""
    others = (
        Server(server.id + more, f"nobody-{more}", endpoint)
        for more, endpoint in enumerate(UNREACHABLE_ENDPOINTS, 1000)
    )
    return (server, *others)


def _member(server: Server) -> str:
    # Like oned, write every text as CDATA, the id too.
    pairs = [
        ("ENDPOINT", server.endpoint),
        *([("ENDPOINT_GRPC", server.grpc)] if server.grpc else []),
        ("ID", str(server.id)),
        ("NAME", server.name),
    ]
    parts = (f"<{name}>{cdata(text.encode()).decode()}</{name}>" for name, text in pairs)
    return f"<SERVER>{''.join(parts)}</SERVER>"


def _exchange(body: bytes, own: Mapping[str, bytes]) -> bytes:
    for part in reversed(_own_parts(body)):
        if part.path in own:
            body = body[: part.start] + own[part.path] + body[part.end :]
    return body


def _own_parts(body: bytes) -> list[Element]:
    """The elements of a zone that differ between nodes: its server list, and from 6.2 its state."""
    try:
        found = [element for element in elements(body) if element.path in (_STATE, _POOL)]
    except ValueError:
        found = []
    if [element.path for element in found].count(_POOL) != 1:
        raise ValueError("a zone without a server list")
    return found
