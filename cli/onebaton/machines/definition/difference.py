"""Describes how two definitions of a node differ, in lines that begin with - or +."""

import difflib
from collections.abc import Iterator

from onebaton.core.util.lists import list_changes
from onebaton.core.util.plural import plural
from onebaton.machines.definition.records import Definition
from onebaton.machines.definition.settings import DECLARED
from onebaton.machines.node_files.overlay.model import Entry
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner

SHOWN_LINES = 12
HIDDEN = "(a line that may hold a secret)"
#: For a caller that only asks what differs: it reads no secret, and hides every value.
HIDING_ALL = SecretScanner(lambda: None)


def describe_difference(
    present: Definition, wanted: Definition, scanner: SecretScanner
) -> Iterator[str]:
    for line in list_changes(present.settings, wanted.settings):
        yield f"{line.partition(': ')[0]}: {HIDDEN}" if scanner.may_hold_secret(line) else line
    for name in sorted({*present.overlay, *wanted.overlay}):
        if (before := present.overlay.get(name)) != (after := wanted.overlay.get(name)):
            yield from _describe_file(f"/{name}", before or Entry(""), after or Entry(""), scanner)


def only_declares_more(present: Definition, wanted: Definition) -> bool:
    lines = describe_difference(present, wanted, HIDING_ALL)
    return all(line.startswith(f"+ {DECLARED}") for line in lines)


def _describe_file(path: str, before: Entry, after: Entry, scanner: SecretScanner) -> Iterator[str]:
    # In a script, a password and the sign of it may be on different lines.
    is_hidden = any(one.is_script and scanner.may_hold_secret(one.text) for one in (before, after))
    diff = [*difflib.unified_diff(before.text.splitlines(), after.text.splitlines(), n=0)][2:]
    lines = [(line[0], line[1:].strip()) for line in diff if line[0] != "@" and line[1:].strip()]
    for sign, text in lines[:SHOWN_LINES]:
        yield f"{sign} {path}: {HIDDEN if is_hidden or scanner.may_hold_secret(text) else text}"
    if more := lines[SHOWN_LINES:]:
        yield f"{more[-1][0]} {path}: ({plural(len(more), 'more line')})"
    if not lines:
        yield f"+ {path}: (other permissions or blank lines)"
