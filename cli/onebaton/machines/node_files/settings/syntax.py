"""A configuration file as a set of settings, each of which can be read and replaced alone.

An operator's changes have the syntax of their file, and a minus sign before each removed setting.
"""

import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from typing import NamedTuple

REFERENCE = re.compile(r"\$\{secret:([\w-]+)\}")
#: Stands for the minus sign while a file is parsed, so that it is a part of the setting's name.
MINUS = "MINUS__"
Reveal = Callable[[str], str]


class Key(NamedTuple):
    """``selector`` distinguishes statements with the same name. A whole file has the empty key."""

    name: str = ""
    selector: str = ""
    attribute: str = ""

    def __str__(self) -> str:
        return "/".join(filter(None, self)) or "its content"

    @property
    def statement(self) -> "Key":
        return self._replace(attribute="")

    @property
    def negated(self) -> "Key":
        return self._replace(name=MINUS + self.name)


Values = Mapping[Key, str]
#: ``None`` removes a setting.
Changes = Mapping[Key, str | None]


class InvalidLineError(ValueError):
    """Its arguments are the number of the line, and the problem without the line's text."""


class Syntax(ABC):
    @abstractmethod
    def read(self, text: str) -> Values:
        """The settings that an operator may change."""

    @abstractmethod
    def write(self, text: str, key: Key, value: str | None) -> str: ...

    @abstractmethod
    def check(self, changes: str, stock: Values) -> None:
        """Raise InvalidLineError unless these changes fit a file with the ``stock`` settings."""

    def read_changes(self, changes: str, stock: Values) -> Changes:  # noqa: ARG002 - for lists
        values = self.read(hide_minus(changes))
        return {
            key._replace(name=key.name.removeprefix(MINUS)): None
            if key.name.startswith(MINUS)
            else value
            for key, value in values.items()
        }

    def write_change(self, changes: str, key: Key, value: str | None, stock: Values) -> str:
        """Edit an operator's changes so that they lead to this value."""
        removal = self._mark_removed(stock[key]) if value is None and key in stock else None
        text = self.write(hide_minus(changes), key.negated, removal)
        return self.write(text, key, None if value == stock.get(key) else value).replace(MINUS, "-")

    def _mark_removed(self, value: str) -> str:
        return value

    def matches(self, wanted: str | None, found: str | None) -> bool:
        """Whether two values are equal, except for the secrets that the first refers to."""
        if wanted is None or found is None or not REFERENCE.search(wanted):
            return wanted == found
        parts = re.split(rf"[\"']?{REFERENCE.pattern}[\"']?", wanted)[::2]
        return re.fullmatch(".*".join(map(re.escape, parts)), found) is not None

    def insert_secrets(self, value: str, reveal: Reveal) -> str:
        return REFERENCE.sub(lambda found: reveal(found[1]), value)


def hide_minus(changes: str) -> str:
    return re.sub(r"(?m)^-(?=:?\w[\w -]*[=:])", MINUS, changes)


def append(text: str, lines: str) -> str:
    if text and not text.endswith("\n"):
        text += "\n"
    return f"{text}{lines}\n"
