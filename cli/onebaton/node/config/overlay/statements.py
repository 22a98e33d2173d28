"""The settings of files in the grammar of ``oned.conf``."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.node.config import oned_conf
from onebaton.node.config.oned_conf import Statement, Value, quote
from onebaton.node.config.overlay.syntax import (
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
        own = [one for one in self._parse(text) if (one.name, _select(one)) == key[:2]]
        places = dict(reversed([*_list_values(own[0])])) if own else {}
        if key in places and value is not None:
            return oned_conf.replace_values(text, {places[key]: value})
        if key not in places and value is None:
            return text
        values = {other.attribute: place.text for other, place in reversed(places.items())}
        if value is not None:
            values |= {"NAME": key.selector} if key.selector and key.attribute else {}
            values[key.attribute] = value
        else:
            del values[key.attribute]
            is_void = key.name.startswith(MINUS) and [*values] == ["NAME"]
            values = {} if key.attribute == "NAME" or is_void else values
        if not own:
            return append(text, _format(key.name, values))
        for one in reversed(own):
            new = _format(key.name, values) if one is own[0] and values else ""
            text = text[: one.start] + new + text[one.end :].removeprefix("" if new else "\n")
        return text

    def read_changes(self, changes: str, stock: Values) -> Changes:
        """A removed list that has only its NAME is removed with all attributes."""
        values = self.read(hide_minus(changes))
        found: dict[Key, str | None] = {}
        for key in (key for key in values if key.name.startswith(MINUS)):
            plain = key._replace(name=key.name.removeprefix(MINUS))
            if key.attribute != "NAME":
                found[plain] = None
            elif sum(other[:2] == key[:2] for other in values) == 1:
                found |= dict.fromkeys(other for other in (plain, *stock) if other[:2] == plain[:2])
        return found | {key: value for key, value in values.items() if MINUS not in key.name}

    def write_change(self, changes: str, key: Key, value: str | None, stock: Values) -> str:
        listed = self.read_changes(changes, stock)
        if value is None and listed.get(key._replace(attribute="NAME"), "") is None:
            return changes
        return super().write_change(changes, key, value, stock)

    def check(self, changes: str, stock: Values) -> None:
        text, seen = hide_minus(changes), set[Key]()
        try:
            statements = self._parse(text)
        except oned_conf.ConfigSyntaxError as error:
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
            return (key.name, key.attribute) == ("NETWORK", "MONITOR_ADDRESS")
        owned = oned_conf.OWNED.get(key.name, (key.attribute,))
        return key.name in oned_conf.MANAGED and key.attribute in owned

    def _parse(self, text: str) -> tuple[Statement, ...]:
        return oned_conf.parse(text, file=self.file)


def _select(statement: Statement) -> str:
    if statement.value is None:
        return statement.attribute("NAME") or ""
    return statement.value.text if _REPEATED.search(statement.name) else ""


def _list_values(statement: Statement) -> Iterator[tuple[Key, Value]]:
    pairs = statement.attributes if statement.value is None else [("", statement.value)]
    for attribute, value in pairs:
        yield Key(statement.name, _select(statement), attribute), value


def _format(name: str, values: dict[str, str]) -> str:
    if "" in values:
        return f"{name} = {quote(values[''])}"
    return oned_conf.format_list(name, values)
