"""Prints docs/settings.md, the reference of cluster.yaml, from the file's JSON Schema."""

import json
import sys
from collections.abc import Iterator, Mapping
from typing import Any

from onebaton.core.config.load import schema

#: How a type of the JSON Schema is called on the page.
TYPES = {
    "ipv4": "address",
    "ipv4interface": "address/prefix",
    "ipv4network": "subnet",
    "string": "text",
    "integer": "number",
    "boolean": "true or false",
    "object": "mapping",
}
#: A setting that says where a secret is.
SOURCE = "#/$defs/SecretSource"


def _settings() -> Iterator[str]:
    """A heading for each section of ``cluster.yaml``, with a table of its settings."""
    whole: Any = schema()
    yield "<!-- `make docs` writes this page from the schema. -->\n"
    yield "# Settings of cluster.yaml\n"
    yield "`onebaton init --full` writes a file with all of them. `onebaton config schema` prints"
    yield "the JSON Schema, with which editors complete and check them.\n"
    del whole["properties"]["clone"]  # only onebaton writes it
    yield from _section(whole, whole["$defs"], "", {})
    yield "\n## Secrets\n"
    yield "A secret is never in the file. A setting of the type *secret* says where it is:\n"
    yield from _section(whole["$defs"]["SecretSource"], whole["$defs"], "", {})


def _section(
    section: Mapping[str, Any], kinds: Mapping[str, Any], prefix: str, shown: dict[str, str]
) -> Iterator[str]:
    """The table of a section, then the sections in it. ``shown`` has the earlier ones' keys."""
    inner: list[tuple[str, Mapping[str, Any]]] = []
    rows: list[str] = []
    for name, setting in section["properties"].items():
        options = setting.get("oneOf") or setting.get("anyOf") or [setting.get("items", setting)]
        found = [kinds[one["$ref"].rpartition("/")[2]] for one in options if _is_section(one)]
        inner += [(name, one) for one in found]
        if not found or "items" in setting:
            about = setting.get("description", "").replace("|", "\\|")
            default = _default(setting, required=name in section.get("required", ()))
            rows.append(f"| `{name}` | {_type(setting)} | {default} | {about} |")
    if rows:
        yield "| setting | type | default | description |\n|---|---|---|---|"
        yield from rows
    for name, one in inner:
        key = f"{prefix}{name}"
        kind = one["properties"].get("kind", {}).get("const")
        title = f"{key} of the kind {kind}" if kind else key
        yield f"\n### {title}\n" if prefix else f"\n## {title}\n"
        if one["title"] in shown:
            yield f"It has the settings of `{shown[one['title']]}` above."
            continue
        shown[one["title"]] = key
        yield f"{one.get('description', '')}\n"
        yield from _section(one, kinds, f"{key}.", shown)


def _is_section(kind: Mapping[str, Any]) -> bool:
    return kind.get("$ref", SOURCE) != SOURCE


def _default(setting: Mapping[str, Any], *, required: bool) -> str:
    value = setting.get("default")
    if required or value is None:
        return "required" if required else ""
    return f"`{value if isinstance(value, str) else json.dumps(value)}`"


def _type(kind: Mapping[str, Any]) -> str:
    """The type of a setting, in words."""
    if "anyOf" in kind:
        return _type(kind["anyOf"][0])
    if "$ref" in kind:
        return "section" if _is_section(kind) else "[secret](#secrets)"
    if "enum" in kind or "const" in kind:
        return " or ".join(f"`{value}`" for value in kind.get("enum", [kind.get("const")]))
    if "items" in kind:
        return f"list: {_type(kind['items'])}"
    name = kind.get("format") or kind["type"]
    return TYPES.get(name, name)


if __name__ == "__main__":
    sys.stdout.write("\n".join(_settings()) + "\n")
