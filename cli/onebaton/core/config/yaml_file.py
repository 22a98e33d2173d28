"""Reads YAML into plain values with line numbers, and writes YAML.

A ``cluster.yaml`` arrives by pull request, so limits are checked while it is parsed, before any
alias is expanded. ruamel's round-trip loader has line numbers too, but stops at the first duplicate
key or bad tag, and takes 45 % longer.
"""

import io
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import NamedTuple, cast

from ruamel.yaml import YAML
from ruamel.yaml.composer import Composer
from ruamel.yaml.error import MarkedYAMLError, YAMLError
from ruamel.yaml.events import AliasEvent
from ruamel.yaml.nodes import MappingNode, Node, ScalarNode, SequenceNode

from onebaton.core.errors import ConfigError

#: Where a value is in the file: keys, and positions in lists.
Location = tuple[str | int, ...]

#: Limits of a file (docs/configuration.md). An alias counts as all that it refers to. The file of
#: `onebaton init --full` has 16 KiB, 5 levels and about 300 keys and values.
MAX_KIB, MAX_DEPTH, MAX_NODES = 256, 32, 5000
#: Entries of a list, which rules compare in pairs; characters of a key or a number.
MAX_ENTRIES, MAX_WORD = 256, 256
#: How many errors of a file are listed.
SHOWN_ERRORS = 100

#: ``${NAME}``; ``$${`` stands for ``${`` itself. The bound keeps the search linear.
_VARIABLE = re.compile(r"\$(\$\{)|\$\{([^}]{0,256})\}")
_VARIABLE_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
#: Such a value is a string with or without quotes, also for Ruby.
_PLAIN_TEXT = re.compile(r"(?i)(?!(yes|no|true|false|on|off|null)$)([a-z/$]|\d+\.\d+\.)")
#: The line number of a value from the command line.
_COMMAND_LINE = 0


class _LimitError(Exception):
    """Ends the parsing of a file; its arguments are the line, the key and the message."""


class _Extent(NamedTuple):
    """The size of a node, with aliases expanded."""

    nodes: int
    characters: int
    levels: int


class _LimitedComposer(Composer):
    """Builds the nodes of a file, and stops at the first one that exceeds a limit."""

    def __init__(self, loader: YAML | None = None) -> None:
        super().__init__(loader)
        # YAML allows it, and the library's warning quotes the file, which might show a secret.
        self.warn_double_anchors = False
        self._nodes = self._characters = self._deepest = 0
        #: The key or position of each open node in its parent.
        self._path: list[object] = []
        #: Of each complete node, by its ``id``.
        self._extents: dict[int, _Extent] = {}

    def compose_node(self, parent: Node | None, index: object) -> Node:
        event = self.parser.peek_event()
        line = event.start_mark.line + 1
        if isinstance(index, ScalarNode) and len(index.value) > MAX_WORD:
            problem = f"has a key of more than {MAX_WORD} characters; shorten it"
            raise _LimitError(index.start_mark.line + 1, dotted(self._location()), problem)
        if index == MAX_ENTRIES:
            problem = f"has more than {MAX_ENTRIES} entries; use fewer"
            raise _LimitError(line, dotted(self._location()), problem)
        self._path.append(index)
        if isinstance(event, AliasEvent):
            node = super().compose_node(parent, index)
            if id(node) not in self._extents:
                raise _LimitError(line, dotted(self._location()), "refers to itself")
            self._count(self._extents[id(node)], line)
        else:
            nodes, characters, deepest = self._nodes, self._characters, self._deepest
            self._deepest = 0
            self._count(_Extent(1, len(getattr(event, "value", "")), 1), line)
            node = super().compose_node(parent, index)
            self._extents[id(node)] = _Extent(
                self._nodes - nodes,
                self._characters - characters,
                self._deepest - len(self._path) + 1,
            )
            self._deepest = max(self._deepest, deepest)
        self._path.pop()
        return cast(Node, node)

    def _count(self, extent: _Extent, line: int) -> None:
        self._nodes += extent.nodes
        self._characters += extent.characters
        self._deepest = max(self._deepest, len(self._path) - 1 + extent.levels)
        expanded = "with aliases expanded"
        if self._deepest > MAX_DEPTH:
            problem = f"is nested deeper than {MAX_DEPTH} levels; use fewer levels"
        elif self._nodes > MAX_NODES:
            problem = f"the file has more than {MAX_NODES:,} keys and values, {expanded}; use fewer"
        elif self._characters > MAX_KIB * 1024:
            problem = f"the file has more than {MAX_KIB} KiB of text, {expanded}; use fewer aliases"
        else:
            return
        keys = tuple(takewhile(lambda part: isinstance(part, str), self._location()))
        raise _LimitError(line, dotted(keys), problem)

    def _location(self) -> Location:
        parts = (part.value if isinstance(part, ScalarNode) else part for part in self._path)
        return tuple(part for part in parts if isinstance(part, str | int))


@dataclass(slots=True)
class YamlFile:
    """A file being read: the line of each value, and the errors found.

    :ivar environ: resolves ``${NAME}``; ``None`` for plain YAML: no variables, but ``<<`` merges.
    :ivar unreadable: locations whose value is unknown; further errors there are suppressed.
    """

    path: Path
    environ: Mapping[str, str] | None
    resolution: str
    lines: dict[Location, int] = field(default_factory=dict)
    errors: set[tuple[int, str, str]] = field(default_factory=set)
    unreadable: set[Location] = field(default_factory=set)
    _yaml: YAML = field(default_factory=lambda: YAML(typ="safe", pure=True))

    def read(self) -> dict[str, object]:
        root = self._compose()
        self.lines[()] = 1
        if not isinstance(root, MappingNode):
            self.errors.add((1, "", "the file has no keys" if root else "the file is empty"))
            raise self.error()
        return self._mapping(root, ())

    def override(self, section: object, location: tuple[str, ...], value: str) -> None:
        """Set a value from the command line, if the file has its section."""
        if isinstance(section, dict):
            section[location[-1]] = value
            self.lines[location] = _COMMAND_LINE
            self.unreadable.discard(location)
            self.errors = {known for known in self.errors if known[1] != dotted(location)}

    def read_unquoted(self, text: str) -> object:
        """Parse a text as a number or boolean, if it is one."""
        if len(text) <= MAX_WORD:
            tag = self._yaml.resolver.resolve(ScalarNode, text, (True, False))
            if str(tag).endswith((":int", ":float", ":bool")):
                with suppress(ValueError, LookupError):
                    return self._yaml.constructor.construct_object(ScalarNode(tag, text))
        return text

    def add_error(self, location: Location, message: str) -> None:
        """Record an error at the line of its value, or of the section that lacks the value."""
        if any(location[: len(place)] == place for place in self.unreadable):
            return
        end = next(end for end in range(len(location), -1, -1) if location[:end] in self.lines)
        self.errors.add((self.lines[location[:end]], dotted(location), message))

    def error(self) -> ConfigError:
        count = len(self.errors)
        details = []
        for line, key, message in sorted(self.errors)[:SHOWN_ERRORS]:
            if line == _COMMAND_LINE:
                place = "--version" if key == "image.version" else "--state"
            else:
                place = f"{self.path}:{line}"
            details.append(": ".join(part for part in (place, key, message) if part))
        if count > SHOWN_ERRORS:
            details.append(f"and {count - SHOWN_ERRORS} more")
        return ConfigError(
            f"{self.path} has {'an error' if count == 1 else f'{count} errors'}",
            details=details,
            resolution=self.resolution,
        )

    def _read_text(self) -> str:
        try:
            with self.path.open("rb") as file:
                content = file.read(MAX_KIB * 1024 + 1)
            if len(content) > MAX_KIB * 1024:
                raise ConfigError(
                    f"{self.path} is larger than {MAX_KIB} KiB",
                    resolution="Shorten it, or name another file.",
                )
            return content.decode("utf-8")
        except FileNotFoundError:
            raise ConfigError(
                f"there is no configuration file {self.path}",
                resolution="Change to its directory, or pass --config FILE. To create one, run "
                "`onebaton adopt` for an existing zone or `onebaton init` for a new one.",
            ) from None
        except UnicodeDecodeError:
            raise ConfigError(
                f"{self.path} is not UTF-8 text",
                resolution="Save it as UTF-8, or name another file.",
            ) from None
        except OSError as error:
            raise ConfigError(
                f"{self.path} cannot be read: {error.strerror}",
                resolution="Correct its permissions, or name another file.",
            ) from None

    def _compose(self) -> Node | None:
        text = self._read_text()
        self._yaml.Composer = _LimitedComposer
        try:
            return self._yaml.compose(text)  # type: ignore[no-any-return] # compose has no types
        except _LimitError as error:
            self.errors.add(error.args)
        except MarkedYAMLError as error:
            # Only the problem: what the library quotes of the file might be a secret.
            mark = error.problem_mark or error.context_mark
            problem = error.problem or error.context or "cannot be understood"
            line = mark.line + 1 if mark else 1
            self.errors.add((line, "", f"this is not YAML: {problem}{no_break_hint(text)}"))
        except (YAMLError, ValueError, OverflowError):  # the latter two: an escape beyond Unicode
            self.errors.add((1, "", "this is not YAML: it contains forbidden characters"))
        except AssertionError:  # how the library refuses a version
            self.errors.add((1, "", "%YAML must name version 1.1 or 1.2; remove that line"))
        raise self.error() from None

    def _plain(self, node: Node, location: Location) -> object:
        if isinstance(node, MappingNode):
            return self._mapping(node, location)
        if isinstance(node, SequenceNode):
            return self._sequence(node, location)
        return self._scalar(node, location)

    def _mark_unreadable(self, location: Location, message: str) -> None:
        self.add_error(location, message)
        self.unreadable.add(location)

    def _mapping(self, node: MappingNode, location: Location) -> dict[str, object]:
        values: dict[str, object] = {}
        first: dict[str, int] = {}
        if self.environ is None:
            try:
                self._yaml.constructor.flatten_mapping(node)
            except YAMLError:
                self._mark_unreadable(location, "has a << that YAML cannot read")
                return values
        # Merged keys come first, and the mapping may override them.
        merged = len(getattr(node, "merge", None) or ())
        for number, (key_node, value_node) in enumerate(node.value):
            line = key_node.start_mark.line + 1
            if not isinstance(key_node, ScalarNode):
                self.errors.add((line, dotted(location), "a key must be one word"))
                continue
            key = str(key_node.value)
            here = (*location, key)
            if key in first:
                message = f"is a duplicate of line {first[key]}"
                self.errors.add((line, dotted(here), message))
                continue
            self.lines[here] = line
            if number >= merged:
                first[key] = line
            values[key] = self._plain(value_node, here)
        # A key without a value counts as no key.
        return {key: value for key, value in values.items() if value is not None}

    def _sequence(self, node: SequenceNode, location: Location) -> tuple[object, ...]:
        values = []
        for number, value_node in enumerate(node.value):
            here = (*location, number)
            self.lines[here] = value_node.start_mark.line + 1
            values.append(self._plain(value_node, here))
        return tuple(values)

    def _scalar(self, node: Node, location: Location) -> object:
        if len(node.value) > MAX_WORD and str(node.tag).endswith((":int", ":float")):
            self._mark_unreadable(
                location, f"is a number of more than {MAX_WORD} digits; put it in quotes"
            )
            return None
        try:
            value = self._yaml.constructor.construct_object(node)
        except (YAMLError, ValueError, LookupError, OverflowError):
            self._mark_unreadable(location, "has a value that YAML cannot read")
            return None
        if not isinstance(value, str) or self.environ is None:
            return value
        known = len(self.errors)
        text = _VARIABLE.sub(partial(self._variable, location), value)
        if len(self.errors) > known:
            self.unreadable.add(location)
        return text

    def _variable(self, location: Location, match: re.Match[str]) -> str:
        escaped, name = match.groups()
        if escaped:
            return str(escaped)
        if not _VARIABLE_NAME.fullmatch(name):
            self.add_error(location, f"${{{name}}} does not name an environment variable")
        elif self.environ is None or name not in self.environ:
            self.add_error(location, f"the environment variable {name} is not set")
        else:
            return self.environ[name]
        return ""


def find_syntax_error(text: str) -> tuple[int, str] | None:
    """The line of the first error in any YAML, and a description that quotes nothing."""
    try:
        list(YAML(typ="safe", pure=True).parse(text))
    except YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        return mark.line + 1 if mark else 1, "this is no valid YAML: check quotes and indentation"
    return None


class Pairs(tuple[tuple[str, "Tree"], ...]):
    """The keys and values of a mapping, in which a key may be repeated."""

    __slots__ = ()


#: Any YAML, with each scalar as its text.
Tree = str | list["Tree"] | Pairs


def read_tree(text: str) -> Tree | None:
    """Parse the first document of another program's YAML; ``None`` if it is not valid."""
    yaml = YAML(typ="safe", pure=True)
    yaml.composer.warn_double_anchors = False  # the warning would quote the file
    try:
        # Ruby accepts a tab after a colon or a value, and this parser does not.
        root = next(yaml.compose_all(re.sub(r"(?<=\S)[ \t]*\t", " ", text)), None)
        return Pairs() if root is None else _as_tree(root)
    except (YAMLError, RecursionError):
        return None


def _as_tree(node: Node) -> Tree:
    if isinstance(node, MappingNode):
        return Pairs((str(_as_tree(key)), _as_tree(value)) for key, value in node.value)
    if isinstance(node, SequenceNode):
        return [_as_tree(entry) for entry in node.value]
    return str(node.value)


def is_same_yaml(one: str, other: str) -> bool:
    """Whether two valid texts differ only in their layout."""
    try:
        return [*_list_events(one)] == [*_list_events(other)]
    except YAMLError:
        return False


def _list_events(text: str) -> Iterator[tuple[object, ...]]:
    for event in YAML(typ="safe", pure=True).parse(text):
        value, anchor, tag = (getattr(event, name, None) for name in ("value", "anchor", "tag"))
        is_text = value is not None and bool(event.style or _PLAIN_TEXT.match(value))
        yield type(event), value, anchor, tag, is_text


def no_break_hint(text: str) -> str:
    """Point to the first no-break space outside comments; text from web pages often has one."""
    for number, line in enumerate(text.split("\n"), start=1):
        if "\xa0" in line.partition("#")[0]:
            return f" (line {number} has a no-break space: replace it with a normal space)"
    return ""


def dotted(location: Location) -> str:
    """Format a location like ``network.generations.a[1]``."""
    text = ""
    for part in location:
        text += f"[{part}]" if isinstance(part, int) else f".{part}" if text else part
    return text


def split_name(name: str) -> Location:
    """The opposite of :func:`dotted`."""
    parts = re.findall(r"[^.[\]]+", name)
    return tuple(int(part) if part.isdigit() else part for part in parts)


def written(data: Mapping[str, object], *, head: str) -> str:
    """Serialise plain values, with ``head`` as a comment above them."""
    out = io.StringIO()
    yaml = YAML(typ="safe", pure=True)
    yaml.default_flow_style = False
    yaml.dump(data, out)
    # Nothing in these texts stands for an environment variable.
    return f"# {head}\n{out.getvalue().replace('${', '$${')}"
