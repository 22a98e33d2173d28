"""Parses ``oned.conf`` and templates (docs/opennebula.md, "Configuration files")."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.errors import StepFailedError

_BLANK = r"(?:[ \t\r\n]+|#[^\n]*(?:\n|$))*"
_NAME = r"([A-Za-z0-9_]+)[ \t]*=[ \t]*"
_QUOTED = r'"((?:\\"|[^"])*)"'
_BARE = r'([^=#\s,\[\]"][^=#\s,\[\]]*)'


class ConfigSyntaxError(StepFailedError):
    """A file that ``oned`` could not read either."""

    line, reason = 0, ""


@dataclass(frozen=True, slots=True)
class Value:
    text: str
    start: int
    end: int


@dataclass(frozen=True, slots=True)
class Statement:
    """One ``NAME = …`` with its place in the text. It has a value, or attributes in brackets.

    All names are in capitals; attributes are in the order of the file.
    """

    name: str
    start: int
    end: int
    value: Value | None
    attributes: tuple[tuple[str, Value], ...] = ()

    def attribute(self, name: str) -> str | None:
        """An attribute's value; ``oned`` too uses the first of a name."""
        return next((value.text for key, value in self.attributes if key == name), None)


class _Reader:
    def __init__(self, text: str, file: str) -> None:
        self.text = text
        self.file = file
        self.place = 0

    def take(self, pattern: str) -> re.Match[str] | None:
        found = re.compile(pattern).match(self.text, self.place)
        self.place = found.end() if found else self.place
        return found

    def name(self) -> str:
        found = self.take(_NAME)
        if found is None:
            raise self.error("NAME = is missing")
        return found[1].upper()

    def value(self) -> Value:
        found = self.take(_QUOTED) or self.take(_BARE)
        if found is None:
            raise self.error("a value is missing")
        return Value(found[1].replace('\\"', '"'), *found.span())

    def attributes(self) -> Iterator[tuple[str, Value]]:
        closed = self.take(r"\]")
        while not closed:
            yield self.name(), self.value()
            self.take(_BLANK)
            closed = self.take(r"\]")
            if not closed and not self.take("," + _BLANK):
                raise self.error("a comma or ] is missing")

    def error(self, reason: str) -> ConfigSyntaxError:
        line = self.text.count("\n", 0, self.place) + 1
        error = ConfigSyntaxError(
            f"{self.file} cannot be read at line {line}: {reason}",
            resolution="Correct the file on the node; oned would not start with it either.",
        )
        error.line, error.reason = line, reason
        return error


def parse(text: str, *, file: str) -> tuple[Statement, ...]:
    statements = []
    reader = _Reader(text, file)
    reader.take(_BLANK)
    while reader.place < len(text):
        start, name = reader.place, reader.name()
        value = None
        attributes: tuple[tuple[str, Value], ...] = ()
        if reader.take(r"\[" + _BLANK):
            attributes = tuple(reader.attributes())
        elif reader.take(r"(?=[\r\n]|$)"):
            value = Value("", reader.place, reader.place)
        else:
            value = reader.value()
        statements.append(Statement(name, start, reader.place, value, attributes))
        reader.take(_BLANK)
    return tuple(statements)
