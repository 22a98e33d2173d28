"""Reads from Raft's log which rows were written. What is not understood widens the answer."""

import re
from collections.abc import Iterable, Mapping

from onebaton.machines.node.database.tables import Table

#: The keys to compare in each table, as in ``row_sync.py``; ``None`` stands for all rows.
Scope = dict[str, set[str] | None]

_TEXT = re.compile(rb"'(?>(?:[^'\\]++|\\.)*)'|\"(?>(?:[^\"\\]++|\\.)*)\"", re.DOTALL)
_CHANGE = re.compile(
    r"(?:(?:INSERT(?: IGNORE)?|REPLACE) INTO (?P<filled>\w+) ?\((?P<columns>[\w, ]+)\) ?VALUES"
    r"|UPDATE (?P<updated>\w+) SET|DELETE FROM (?P<emptied>\w+))(?P<rest>.*)",
    re.IGNORECASE,
)
_WITHOUT_EFFECT = re.compile(r"|BEGIN( TRANSACTION)?|START TRANSACTION|COMMIT", re.IGNORECASE)
_BY_KEY = re.compile(r"(.*) WHERE (\w+ ?= ?-?\d+(?: AND \w+ ?= ?-?\d+)*)", re.IGNORECASE)
_EQUALS = re.compile(r"(\w+) ?= ?(-?\d+|\S)")


def key_of(*numbers: int) -> str:
    return ",".join(str(number).encode().hex() for number in numbers)


def widen(scope: Scope, table: str, keys: Iterable[str] | None) -> None:
    if keys is None:
        scope[table] = None
    elif (known := scope.setdefault(table, set())) is not None:
        known.update(keys)


def add_written(scope: Scope, record: bytes, tables: Mapping[str, Table]) -> None:
    """Add the rows that the statements of a log record may have changed."""
    for statement in _TEXT.sub(b"?", record).decode("latin-1").split(";"):
        text = " ".join(statement.split())
        if found := _CHANGE.fullmatch(text):
            name = found["filled"] or found["updated"] or found["emptied"]
            if name in tables:
                widen(scope, name, _read_key(found, tables[name]))
        elif not _WITHOUT_EFFECT.fullmatch(text):
            scope.update(dict.fromkeys(tables))


def _read_key(change: re.Match[str], table: Table) -> list[str] | None:
    values: dict[str, str] = {}
    if change["filled"]:
        if row := re.fullmatch(r" ?\(([^()]*)\)", change["rest"]):
            columns, fields = (
                text.replace(" ", "").split(",") for text in (change["columns"], row[1])
            )
            values = dict(zip(columns, fields, strict=False))
    elif chosen := _BY_KEY.fullmatch(change["rest"]):
        values = dict(_EQUALS.findall(chosen[2]))
        if any(values.get(name, value) != value for name, value in _EQUALS.findall(chosen[1])):
            return None  # the key itself is changed
    try:
        return [key_of(*(int(values[name]) for name in table.key))] if table.key else None
    except (KeyError, ValueError):
        return None
