"""Applies the changes between two versions of a file to a third one. No I/O.

Files in the grammar of ``oned.conf`` are merged by statement, and all others by line. Both keep the
operator's own text, which a merge of single settings would have to rewrite.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher

from onebaton.core.util import oned_syntax
from onebaton.core.util.oned_syntax import Statement
from onebaton.machines.node import oned_conf
from onebaton.machines.node.oned_conf import format_list, quote, read_attributes
from onebaton.machines.node_files.settings.arguments import is_list, merge_arguments
from onebaton.machines.node_files.settings.syntax import Key


@dataclass(frozen=True, slots=True)
class CarriedOver:
    """A text with an operator's changes; in ``conflicts`` the new file differs too."""

    text: str
    changed: tuple[str, ...]
    conflicts: tuple[str, ...]


def carry_over(original: str, present: str, new: str, *, file: str) -> CarriedOver:
    """Apply the changes between two texts to a third one, statement by statement.

    What onebaton owns is left out. Comments are not carried over.
    """
    texts = [oned_syntax.parse(text, file=file) for text in (original, present, new)]
    counts = [Counter(entry.name for entry in statements) for statements in texts]
    repeated = {name for count in counts for name, number in count.items() if number > 1}
    was, now, then = (
        {_key(entry, repeated): entry for entry in statements} for statements in texts
    )
    edits: list[tuple[int, int, str]] = []
    changed: dict[str, None] = {}
    conflicts: dict[str, None] = {}
    for key in dict.fromkeys((*now, *was)):
        before, after, there = was.get(key), now.get(key), then.get(key)
        if key.name in oned_conf.MANAGED or _content(after) in (_content(before), _content(there)):
            continue
        change: list[tuple[int, int, str]] | None = None
        if _content(before) == _content(there):
            statement = present[after.start : after.end] if after is not None else ""
            place = (
                (there.start, there.end) if there is not None else _place_for(key.name, then, new)
            )
            change = [(*place, statement if there is not None else f"\n{statement}\n")]
        elif before is not None and after is not None and there is not None:
            change = _attribute_edits(before, after, there)
        (conflicts if change is None else changed)[key.name] = None
        edits += change or []
    for start, end, text in sorted(edits, reverse=True):
        new = new[:start] + text + new[end:]
    packaged, _, fresh = (
        oned_conf.DEFAULTS | oned_conf.find_unowned(statements) for statements in texts
    )
    for setting, value in oned_conf.find_unowned(texts[1]).items():
        if value not in (packaged.get(setting), fresh.get(setting)):
            name, attribute = setting.split("/")
            new = oned_conf.set_attribute(new, name, attribute, value, file=file)
            changed[setting] = None
    return CarriedOver(new, tuple(changed), tuple(conflicts))


def _key(statement: Statement, repeated: Collection[str]) -> Key:
    """What a statement is recognised by in another file: its NAME, or one of several by its value.

    ``VM_MAD`` appears once for each driver, ``VM_RESTRICTED_ATTR`` once for each attribute.
    """
    name = statement.attribute("NAME")
    if name is None and statement.name in repeated:
        name = repr(_content(statement))
    return Key(statement.name, name or "")


def _content(statement: Statement | None) -> object:
    """A statement's content, ignoring the order of its attributes."""
    if statement is None:
        return None
    return statement.value.text if statement.value is not None else read_attributes(statement)


def _place_for(name: str, there: Mapping[Key, Statement], text: str) -> tuple[int, int]:
    """Where to add a statement: after the last one of its name, or at the end."""
    ends = [entry.end for entry in there.values() if entry.name == name]
    place = max(ends, default=len(text))
    return place, place


def _attribute_edits(
    before: Statement, after: Statement, there: Statement
) -> list[tuple[int, int, str]] | None:
    """Edits that set the changed attributes in ``there``; ``None`` if its own changes conflict."""
    old, desired, new = map(read_attributes, (before, after, there))
    changed = [key for key in {**old, **desired} if old.get(key) != desired.get(key)]
    merged = dict(new)
    for key in changed:
        value = desired.get(key)
        if new.get(key) not in (old.get(key), value):
            lists = (old.get(key, ""), value or "", new.get(key, ""))
            value = merge_arguments(*lists) if any(map(is_list, lists)) else None
            if not value:
                return None
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = value
    if not changed or there.value is not None:
        return None
    if merged.keys() != new.keys():
        return [(there.start, there.end, format_list(there.name, merged))]
    places = dict(reversed(there.attributes))
    return [(places[k].start, places[k].end, quote(v)) for k, v in merged.items() if v != new[k]]


#: Lines of the original from ``begin`` to ``end`` that are replaced by others.
_Hunk = tuple[int, int, tuple[str, ...]]


def merge_lines(original: str, one: str, other: str) -> str | None:
    """Apply the changes of both texts; ``None`` if they conflict in the same or adjacent lines."""
    lines = original.splitlines(keepends=True)
    # A block that was added or removed beside equal lines, such as blank ones, has several places.
    for is_late in (False, True):
        ours, theirs = (_hunks(lines, text, is_late=is_late) for text in (one, other))
        if (merged := _apply_hunks([*lines], ours, theirs)) is not None:
            return merged
    return None


def _apply_hunks(lines: list[str], ours: Sequence[_Hunk], theirs: Sequence[_Hunk]) -> str | None:
    for begin, end, _ in (found for found in ours if found not in theirs):
        if any(begin <= last and first <= end for first, last, _ in theirs):
            return None
    for begin, end, new in sorted({*ours, *theirs}, reverse=True):
        lines[begin:end] = new
    return "".join(lines)


def _hunks(lines: Sequence[str], changed: str, *, is_late: bool) -> list[_Hunk]:
    """List the changes that lead to ``changed``.

    With ``is_late``, each takes the last place that leaves a line before the next change.
    """
    new = changed.splitlines(keepends=True)
    matcher = SequenceMatcher(None, lines, new, autojunk=False)
    hunks, changes = [], matcher.get_opcodes()
    equal_after = [end - begin for _, begin, end, _, _ in changes[1:]]
    for (kind, begin, end, first, last), equal in zip(changes, [*equal_after, 1], strict=False):
        text, start, stop = (new, first, last) if kind == "insert" else (lines, begin, end)
        room = equal - 1 if is_late and kind in ("insert", "delete") else 0
        by = next((n for n in range(room) if text[start + n] != text[stop + n]), room)
        if kind != "equal":
            hunks.append((begin + by, end + by, tuple(new[first + by : last + by])))
    return hunks
