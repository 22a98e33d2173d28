"""Translates pydantic's errors into locations in the file and messages for operators."""

import difflib

from pydantic_core import ErrorDetails

from onebaton.core.config.types import PATTERNS, SecretSource, Section, kind_of, sections_in
from onebaton.core.config.yaml_file import Location

#: Messages by pydantic's error type. Other types keep pydantic's text.
_MESSAGES = {
    "string_type": "must be text; put a number in quotes",
    "int_type": "must be an integer",
    "float_type": "must be a number",
    "bool_type": "must be true or false",
    "tuple_type": "must be a list",
    "dict_type": "must be a mapping",
    "model_attributes_type": "must be a mapping",
    "model_type": "must be a mapping",
    "is_instance_of": "must be text",
    "missing": "is missing",
    "value_error": "{error}",
    "literal_error": "must be {expected}",
    "string_too_short": "is empty",
    "string_too_long": "is longer than {max_length} characters",
    "greater_than_equal": "must be {ge} or more",
    "greater_than": "must be more than {gt}",
    "less_than_equal": "must be {le} or less",
}


def translate(root: type[Section], error: ErrorDetails) -> tuple[Location, str]:
    section, place = section_at(root, error["loc"])
    kind, context = error["type"], error.get("ctx", {})
    if kind == "extra_forbidden":
        key, known = str(place[-1]), list(section.model_fields)
        close = difflib.get_close_matches(key, known, n=1)
        hint = f"did you mean {close[0]}?" if close else f"valid keys: {', '.join(known)}"
        return place, f"unknown key; {hint}"
    if kind == "model_type" and section is SecretSource:
        names = ", ".join(SecretSource.model_fields)
        return place, f"must not be the secret itself: name its source with one of {names}"
    if kind == "string_pattern_mismatch":
        return place, PATTERNS[context["pattern"]]
    if kind == "union_tag_invalid":
        expected = context["expected_tags"].replace(", ", " or ")
        return (*place, "kind"), f"must be {expected}"
    return place, _MESSAGES[kind].format(**context) if kind in _MESSAGES else error["msg"]


def section_at(section: type[Section], location: Location) -> tuple[type[Section], Location]:
    """The section that a value is or belongs to, and the value's location in the file.

    Pydantic's ``location`` also marks keys, and names the kind where a section is one of several.
    """
    kinds: dict[str | int, type[Section]] = {}
    place: Location = ()
    for part in location:
        if part in kinds:
            section, kinds = kinds[part], {}
        elif part != "[key]":
            place = (*place, part)
            known = section.model_fields.get(str(part))
            inner = sections_in(known.annotation) if known is not None else ()
            section = inner[0] if inner else section
            kinds = {kind_of(kind): kind for kind in inner} if len(inner) > 1 else {}
    return section, place
