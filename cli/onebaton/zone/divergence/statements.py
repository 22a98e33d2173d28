"""Reads the SQL of a log record, and writes the SQL of a repair.

Only the simple statements that ``oned`` writes are understood. Any other is a write of unknown
effect. A repair runs on every server, where it must neither fail nor undo a user's write:

- Before 6.10.4, a statement that fails stops the server's log for good. So each has ``IGNORE``,
  and none is a ``REPLACE``, which would also delete another row with the same name.
- It takes effect only if no record after its *basis* mentions the row. All servers have the same
  log, so they all decide alike.
"""
# ruff: noqa: S608 - names are the servers' own; values are digits or hex

import re
from collections.abc import Collection

from onebaton.machines.node.database.mariadb import identifiers, sql
from onebaton.zone.divergence.model import Record, Row, Values, Verb, Version, Write

#: A longer record counts as mentioning every row.
READABLE_BYTES = 1 << 20

_HEAD = re.compile(
    rb"\s*(?P<verb>INSERT|REPLACE|UPDATE|DELETE)\s+(?:IGNORE\s+)?(?:INTO\s+|FROM\s+)?"
    rb"`?(?P<table>\w+)`?",
    re.IGNORECASE,
)
_LITERAL = re.compile(
    rb"UNHEX\('(?P<hex>[0-9a-f]*)'\)|'(?P<text>(?>(?:[^'\\]++|\\.|'')*))'"
    rb"|(?<![\w.])(?P<number>-?\d+)(?![\w.])|\bNULL\b",
    re.DOTALL | re.IGNORECASE,
)
_ESCAPE = re.compile(rb"\\(.)|''", re.DOTALL)
_ESCAPED = {b"0": b"\0", b"n": b"\n", b"r": b"\r", b"t": b"\t", b"b": b"\b", b"Z": b"\x1a"}
_GUARD = re.compile(rb" (?:AND|FROM DUAL WHERE) /\* repair \*/ NOT EXISTS \D+(?P<basis>\d+)")
# These match the rest of a statement, with ? for each literal, and without blanks around signs.
_WHERE = r"(?: ?WHERE (?P<where>\w+=\?(?: ?AND \w+=\?)*)(?P<more> ?AND (?!.*\bOR\b).*)?)?"
_UPDATE = re.compile(rf"SET (?P<set>\w+=\?(?:,\w+=\?)*){_WHERE}", re.IGNORECASE)
_DELETE = re.compile(rf"(?P<set>){_WHERE}", re.IGNORECASE)
_INSERT = re.compile(r"\((?P<names>[\w,]+)\)(?:VALUES(?:\([?,]+\),?)+|SELECT [?,]+)", re.IGNORECASE)


def read_basis(statement: bytes) -> int | None:
    """Return the basis of a repair; ``None`` for any other statement."""
    found = _find_guard(statement)
    return int(found["basis"]) if found else None


def _find_guard(statement: bytes) -> re.Match[bytes] | None:
    """No statement of ``oned`` begins as a repair does, so a user's text cannot pass for one."""
    return _GUARD.search(statement) if statement[6:14] == b" IGNORE " else None


def parse(statement: bytes, tables: Collection[str] | None = None) -> list[Write]:
    """List the writes of a statement. With ``tables``, those to other tables are left out."""
    if (head := _HEAD.match(statement)) is None:
        return [Write(Verb.UNKNOWN)] if statement.strip() else []
    verb, table = Verb[head["verb"].decode().upper()], head["table"].decode()
    if tables is not None and table not in tables:
        return []
    guard = _find_guard(statement)
    shape, literals = _split(statement[head.end() : guard.start() if guard else None])
    if verb in (Verb.INSERT, Verb.REPLACE):
        return _parse_rows(verb, table, shape, literals)
    return [_parse_change(verb, table, shape, literals)]


def _split(text: bytes) -> tuple[str, list[bytes | None]]:
    literals: list[bytes | None] = []

    def take(found: re.Match[bytes]) -> bytes:
        if found["hex"] is not None:
            literals.append(bytes.fromhex(found["hex"].decode()))
        elif found["text"] is not None:
            literals.append(_ESCAPE.sub(lambda m: _ESCAPED.get(m[1], m[1] or b"'"), found["text"]))
        else:
            literals.append(found["number"])
        return b"?"

    shape = " ".join(_LITERAL.sub(take, text).decode("latin-1").replace("`", "").split())
    return re.sub(r" ?([=,()]) ?", r"\1", shape).rstrip("; "), literals


def _parse_rows(verb: Verb, table: str, shape: str, literals: list[bytes | None]) -> list[Write]:
    names = found["names"].split(",") if (found := _INSERT.fullmatch(shape)) else []
    if not names or len(literals) % len(names):
        return [Write(Verb.UNKNOWN, table)]
    starts = range(0, len(literals), len(names))
    rows = (dict(zip(names, literals[start:], strict=False)) for start in starts)
    return [Write(verb, table, row, row) for row in rows]


def _parse_change(verb: Verb, table: str, shape: str, literals: list[bytes | None]) -> Write:
    if (found := (_UPDATE if verb is Verb.UPDATE else _DELETE).fullmatch(shape)) is None:
        return Write(Verb.UNKNOWN, table)
    changed, chosen = (re.findall(r"(\w+)=\?", found[part] or "") for part in ("set", "where"))
    values = dict(zip(changed, literals, strict=False))
    where = dict(zip(chosen, literals[len(changed) :], strict=False))
    if any(values.get(name, value) != value for name, value in where.items()):
        return Write(Verb.UNKNOWN, table)  # it moves a row to another key
    return Write(Verb.UNKNOWN if found["more"] else verb, table, where, values)


def mentions(record: Record, row: Row) -> bool:
    """Whether this record keeps a repair of the row from taking effect, as in ``guard.sql``."""
    text = record.statement
    return len(text) > READABLE_BYTES or (row.table.encode() in text and row.key[0][1] in text)


def list_verbs(versions: Collection[Version], right: Version) -> list[Verb]:
    """The statements that turn all these versions into the right one."""
    wrong = [version for version in versions if version != right]
    if right is None:
        return [Verb.DELETE] if wrong else []
    needed = {Verb.INSERT if version is None else Verb.UPDATE for version in wrong}
    return [verb for verb in (Verb.UPDATE, Verb.INSERT) if verb in needed]


def write_repair(verb: Verb, row: Row, version: Version, basis: int) -> str:
    guard = sql(
        "zone/divergence/guard.sql",
        basis=basis,
        size=READABLE_BYTES.to_bytes(4, "little"),
        table=row.table.encode(),
        key=row.key[0][1],
    )
    guard = f"/* repair */ {' '.join(guard.split())}"
    table, values = identifiers([row.table]), version or {}
    if verb is Verb.INSERT:
        names, literals = identifiers([*values]), ", ".join(map(_literal, values.values()))
        return f"INSERT IGNORE INTO {table} ({names}) SELECT {literals} FROM DUAL WHERE {guard}"
    where = f"WHERE {' AND '.join(_list_pairs(dict(row.key)))} AND {guard}"
    if verb is Verb.DELETE:
        return f"DELETE IGNORE FROM {table} {where}"
    return f"UPDATE IGNORE {table} SET {', '.join(_list_pairs(values))} {where}"


def write_version(row: Row, version: Version) -> str:
    """A statement that gives a database this version of the row."""
    table = identifiers([row.table])
    if version is None:
        return f"DELETE FROM {table} WHERE {' AND '.join(_list_pairs(dict(row.key)))}"
    return f"REPLACE INTO {table} SET {', '.join(_list_pairs(version))}"


def _list_pairs(values: Values) -> list[str]:
    return [f"{identifiers([name])} = {_literal(value)}" for name, value in values.items()]


def _literal(value: bytes | None) -> str:
    if value is None:
        return "NULL"
    is_number = re.fullmatch(rb"-?\d+", value)
    return f"'{value.decode()}'" if is_number else f"UNHEX('{value.hex()}')"
