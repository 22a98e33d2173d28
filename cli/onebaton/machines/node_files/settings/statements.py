"""The settings of files in the grammar of ``oned.conf``."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.util import oned_syntax
from onebaton.core.util.oned_syntax import Statement, Value
from onebaton.machines.node import oned_conf
from onebaton.machines.node.oned_conf import quote
from onebaton.machines.node_files.settings.syntax import (
    MINUS,
    Changes,
    InvalidLineError,
    Key,
    Syntax,
    Values,
    append,
    hide_minus,
)

#: Each statement with such a name adds one value to a set.
_REPEATED = re.compile(r"_ATTR(IBUTE)?$")


@dataclass(frozen=True)
class Statements(Syntax):
    file: str

    def read(self, text: str) -> Values:
        found: dict[Key, str] = {}
        for statement in self._parse(text):
            for key, value in _list_values(statement):
                if not self._is_managed(key):
                    found.setdefault(key, value.text)
        # Only a whole file has this statement. Nodes get the defaults when they are configured.
        if self.file == "oned.conf" and re.search(r"(?m)^FEDERATION\b[^\]]*\bMODE\b", text):
            for setting, default in oned_conf.DEFAULTS.items():
                name, _, attribute = setting.partition("/")
                found.setdefault(Key(name, "", attribute), default)
        return found

    def write(self, text: str, key: Key, value: str | None) -> str:
        """Set or remove one value. Rewriting a statement also removes its duplicates."""
        own = [one for one in self._parse(text) if _identify(one) == key.statement]
        places = _find_places(own[0]) if own else {}
        if key in places and value is not None:
            return oned_conf.replace_values(text, {places[key]: value})
        if key not in places and value is None:
            return text
        values = {other.attribute: place.text for other, place in places.items()}
        values = _without(values, key) if value is None else _with(values, key, value)
        if not own:
            return append(text, _format(key.name, values))
        first, *duplicates = own
        for duplicate in reversed(duplicates):
            text = _remove(text, duplicate)
        if not values:
            return _remove(text, first)
        return text[: first.start] + _format(key.name, values) + text[first.end :]

    def read_changes(self, changes: str, stock: Values) -> Changes:
        """Read an operator's changes. A removed list with only its NAME is removed whole."""
        values = self.read(hide_minus(changes))
        sizes = Counter(key.statement for key in values)
        removed: list[Key] = []
        for key in values:
            if not key.name.startswith(MINUS):
                continue
            plain = key._replace(name=key.name.removeprefix(MINUS))
            if key.attribute != "NAME":
                removed.append(plain)
            elif sizes[key.statement] == 1:
                removed += [plain, *(one for one in stock if one.statement == plain.statement)]
        kept = {key: value for key, value in values.items() if MINUS not in key.name}
        return {**dict.fromkeys(removed), **kept}

    def write_change(self, changes: str, key: Key, value: str | None, stock: Values) -> str:
        listed = self.read_changes(changes, stock)
        if value is None and listed.get(key._replace(attribute="NAME"), "") is None:
            return changes
        return super().write_change(changes, key, value, stock)

    def check(self, changes: str, stock: Values) -> None:
        text, seen = hide_minus(changes), set[Key]()
        try:
            statements = self._parse(text)
        except oned_syntax.ConfigSyntaxError as error:
            raise InvalidLineError(error.line, error.reason) from None
        for statement in statements:
            for signed, value in _list_values(statement):
                key = signed._replace(name=signed.name.removeprefix(MINUS))
                problem = self._find_problem(key, value.text, stock)
                if key in seen and key.attribute != "NAME":
                    problem = f"{key} is set twice"
                if problem:
                    raise InvalidLineError(text.count("\n", 0, value.start) + 1, problem)
                seen.add(key)

    def _find_problem(self, key: Key, value: str, stock: Values) -> str:
        like = next((other for other in stock if other.name == key.name), key)
        if self._is_managed(key):
            return f"onebaton sets {key} itself: see zone, oned and database in cluster.yaml"
        if "\\" in value:
            return "oned and onedb do not both read a backslash"
        if bool(like.attribute) != bool(key.attribute):
            return f"{key.name} must be {'a list in brackets' if like.attribute else 'one value'}"
        if like.selector and not key.selector:
            return f"{key.name} needs its NAME, such as {like.selector}"
        # oned reads text in place of a number as 0.
        is_number = re.fullmatch(r"-?[\d.]+(e-?\d+)?|\$\{secret:.*", value, re.IGNORECASE)
        if re.fullmatch(r"-?\d+", stock.get(key, "")) and not is_number:
            return f"{key} must be a number"
        return ""

    def _is_managed(self, key: Key) -> bool:
        if self.file != "oned.conf":
            return (key.name, key.attribute) == oned_conf.MANAGED_ATTRIBUTE
        owned = oned_conf.OWNED.get(key.name, (key.attribute,))
        return key.name in oned_conf.MANAGED and key.attribute in owned

    def _parse(self, text: str) -> tuple[Statement, ...]:
        return oned_syntax.parse(text, file=self.file)


def _identify(statement: Statement) -> Key:
    if statement.value is None:
        return Key(statement.name, statement.attribute("NAME") or "")
    return Key(statement.name, statement.value.text if _REPEATED.search(statement.name) else "")


def _list_values(statement: Statement) -> Iterator[tuple[Key, Value]]:
    pairs = statement.attributes if statement.value is None else [("", statement.value)]
    for attribute, value in pairs:
        yield _identify(statement)._replace(attribute=attribute), value


def _find_places(statement: Statement) -> dict[Key, Value]:
    """Return a statement's values. Of a repeated attribute, ``oned`` uses the first."""
    places: dict[Key, Value] = {}
    for key, value in _list_values(statement):
        places.setdefault(key, value)
    return places


def _with(values: dict[str, str], key: Key, value: str) -> dict[str, str]:
    name = {"NAME": key.selector} if key.selector and key.attribute else {}
    return {**values, **name, key.attribute: value}


def _without(values: dict[str, str], key: Key) -> dict[str, str]:
    """Return a statement's other values, or none if the whole statement has to go."""
    rest = {name: value for name, value in values.items() if name != key.attribute}
    # With only its NAME, a removal would remove the whole list.
    is_empty_removal = key.name.startswith(MINUS) and [*rest] == ["NAME"]
    return {} if key.attribute == "NAME" or is_empty_removal else rest


def _remove(text: str, statement: Statement) -> str:
    return text[: statement.start] + text[statement.end :].removeprefix("\n")


def _format(name: str, values: dict[str, str]) -> str:
    if "" in values:
        return f"{name} = {quote(values[''])}"
    return oned_conf.format_list(name, values)
