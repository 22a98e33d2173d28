"""OneFlow's services and templates, from the JSON of 7.0 to that of 6.10.

The migrator strips quotes and drops a role's input values, so it has no exact inverse. A role that
was not edited keeps its old definition, and takes over its state, nodes and cardinality.
"""

import json
import re
from typing import Any

from onebaton.core.series.downgrade.rows import Row, put
from onebaton.core.series.downgrade.step import NewDatabase, Subject
from onebaton.core.util import oned_syntax
from onebaton.core.util.lists import grouped

TYPES = ("100", "101")
Json = dict[str, Any]
#: A line of a template, which continues as long as a bracket is open.
_STATEMENT = re.compile(r"(?:\[[^][]*\]|[^\n])+")


def convert(subject: Subject) -> None:
    if subject.row.text("type") not in TYPES:
        return
    try:
        service = _read(subject.row)
        before = _read(subject.old) if subject.old is not None else {"roles": []}
        old_roles = {role.get("name"): role for role in before["roles"]}
        _rename(service, "user_inputs", "custom_attrs")
        _rename(service, "user_inputs_values", "custom_attrs_values")
        for role in service["roles"]:
            _convert_role(role, old_roles.get(role.get("name"), {}), subject.database)
    except (ValueError, LookupError, TypeError, AttributeError):
        raise ValueError("its body is not a service of OneFlow") from None
    with subject.row.edit() as document:
        put(document, "TEMPLATE/BODY", json.dumps(service, separators=(",", ":")))


def _read(row: Row) -> Json:
    return dict(json.loads(row.xml.findtext("TEMPLATE/BODY") or ""))


def _rename(values: Json, new: str, old: str) -> None:
    if (value := values.pop(new, None)) is not None:
        values[old] = value


def _convert_role(role: Json, old: Json, database: NewDatabase) -> None:
    role.pop("type", None)
    _rename(role, "template_id", "vm_template")
    _rename(role, "user_inputs", "custom_attrs")
    if "custom_attrs_values" in old:
        role["custom_attrs_values"] = old["custom_attrs_values"]
    if (contents := role.pop("template_contents", None)) is None:
        return
    text = old.get("vm_template_contents") or ""
    values = {name: _as_list(value) for name, value in contents.items()}
    if values not in (_as_repaired(text), _as_migrated(text)):
        template = database.read("template_pool", int(role["vm_template"]))
        text = _render({name: _complete(name, value, template) for name, value in contents.items()})
    role["vm_template_contents"] = text


def _as_list(value: object) -> list[object]:
    return value if isinstance(value, list) else [value]


def _as_repaired(text: str) -> dict[str, list[object]] | None:
    """What ``service_roles.rb`` makes of a role's template: each name's values."""

    def read(statement: oned_syntax.Statement) -> object:
        if statement.value is not None:
            return statement.value.text
        return {name: value.text for name, value in statement.attributes}

    try:
        return grouped((one.name, read(one)) for one in oned_syntax.parse(text, file="a role"))
    except oned_syntax.ConfigSyntaxError:
        return None


def _as_migrated(text: str) -> dict[str, list[object]]:
    """What the vendor's migrator alone makes of it, as in the cut-over of an earlier onebaton."""

    def split(statement: str) -> tuple[str, str | None]:
        name, sign, value = statement.partition("=")
        return name.strip(), value.strip().replace('"', "") if sign else None

    def read(value: str) -> object:
        is_vector = value.startswith("[") and value.endswith("]")
        return dict(map(split, value[1:-1].split(","))) if is_vector else value

    statements = map(split, _STATEMENT.findall(text))
    return grouped((name, read(value)) for name, value in statements if value is not None)


def _complete(name: str, value: object, template: Row | None) -> object:
    """7.0 merges a vector, such as CONTEXT, into the VM template's. 6.10 replaces it."""
    if not isinstance(value, dict) or template is None:
        return value
    vectors = [vector for vector in template.xml.iterfind("TEMPLATE/*") if vector.tag == name]
    return (
        {part.tag: part.text or "" for part in vectors[0]} | value if len(vectors) == 1 else value
    )


def _render(contents: Json) -> str:
    def assign(name: str, value: object) -> str:
        if isinstance(value, dict):
            return f"{name} = [ {', '.join(assign(*part) for part in value.items())} ]"
        text = value if isinstance(value, str) else "" if value is None else json.dumps(value)
        escaped = re.sub(r'(?<!\\)"', r'\\"', text)
        return f'{name} = "{escaped}"'

    statements = ((name, one) for name, values in contents.items() for one in _as_list(values))
    return "".join(f"{assign(name, one)}\n" for name, one in statements if one != {})
