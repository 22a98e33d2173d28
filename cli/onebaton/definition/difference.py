"""Describes how two definitions of a node differ, in lines that begin with - or +."""

import difflib
import re
from collections.abc import Iterator

from onebaton.definition.records import Definition
from onebaton.definition.settings import DECLARED
from onebaton.model.secret import SUSPECTED_SECRET
from onebaton.node.config.overlay.model import Entry
from onebaton.node.config.overlay.syntax import REFERENCE
from onebaton.util.lists import list_changes
from onebaton.util.plural import plural

SHOWN_LINES = 12


def describe_difference(present: Definition, wanted: Definition) -> Iterator[str]:
    yield from list_changes(present.settings, wanted.settings)
    for name in sorted({*present.overlay, *wanted.overlay}):
        if (before := present.overlay.get(name)) != (after := wanted.overlay.get(name)):
            yield from _describe_file(f"/{name}", before or Entry(""), after or Entry(""))


def only_declares_more(present: Definition, wanted: Definition) -> bool:
    return all(line.startswith(f"+ {DECLARED}") for line in describe_difference(present, wanted))


def _describe_file(path: str, before: Entry, after: Entry) -> Iterator[str]:
    diff = [*difflib.unified_diff(before.text.splitlines(), after.text.splitlines(), n=0)][2:]
    lines = [(line[0], line[1:].strip()) for line in diff if line[0] != "@" and line[1:].strip()]
    for sign, text in lines[:SHOWN_LINES]:
        is_secret = re.search(SUSPECTED_SECRET, text, re.IGNORECASE) and not REFERENCE.search(text)
        yield f"{sign} {path}: {'(a line that may hold a secret)' if is_secret else text}"
    if more := lines[SHOWN_LINES:]:
        yield f"{more[-1][0]} {path}: ({plural(len(more), 'more line')})"
    if not lines:
        yield f"+ {path}: (other permissions or blank lines)"
