"""Finds the edited settings that have no effect after a migration. No I/O.

An edit has an effect if the new node's file shows it at the same place, or if another setting has
changed in the same way, from the same packaged value to the same edited one. Every other edit is
lost. No setting is known by its name, and ``onecfg`` does not run again.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from onebaton.core.util.lists import grouped
from onebaton.machines.node_files.onecfg import RANK, SCHEDULER
from onebaton.machines.node_files.settings.arguments import is_list, merge_arguments
from onebaton.machines.node_files.settings.nested import Setting, Values


@dataclass(frozen=True, slots=True)
class Versions:
    """The settings of one file.

    :param original: as the old release packaged it.
    :param present: on the old server.
    :param stock: what ``onecfg`` made of ``original``.
    :param migrated: what ``onecfg`` made of ``present``.
    :param image: as the new image has it.
    :param final: as a new node will have it.
    """

    original: Values
    present: Values
    stock: Values
    migrated: Values
    image: Values
    final: Values


class Edit(NamedTuple):
    """A setting that differs from the packaged one; a value is ``None`` if it is not set."""

    file: str
    setting: Setting
    before: str | None
    after: str | None


def find_lost(files: Mapping[str, Versions]) -> list[Edit]:
    """List the edits that have no effect."""
    displaced: list[Edit] = []
    arrivals: list[Edit] = []
    for name, file in files.items():
        edits = [*_compare(name, file.original, file.present)]
        displaced += [edit for edit in edits if not _is_in_effect(edit, file)]
        edited = {edit.setting for edit in edits}
        changes = _compare(name, file.stock, file.migrated)
        arrivals += [c for c in changes if c.setting not in edited and _is_in_effect(c, file)]
    lost = []
    for alike in grouped(((edit.before, edit.after), edit) for edit in displaced).values():
        lost += _without_moved(alike, arrivals)
    return [edit for edit in lost if not _is_in_successor(edit, files)]


def _without_moved(alike: Sequence[Edit], arrivals: Sequence[Edit]) -> list[Edit]:
    """Leave out what has moved, of edits that all have the same packaged and edited value."""
    with_value = [one for one in arrivals if one.after == alike[0].after]
    names = {_last_name(edit) for edit in alike}
    renamed = [o for o in with_value if o.before == alike[0].before and _last_name(o) not in names]
    if len(renamed) >= len(alike):
        return []
    # If fewer have arrived under other names, it is not known which edits those are.
    arrived_names = {_last_name(one) for one in with_value}
    return [edit for edit in alike if _last_name(edit) not in arrived_names]


def _compare(name: str, before: Values, after: Values) -> Iterator[Edit]:
    for setting in {**after, **before}:
        if before.get(setting) != after.get(setting):
            yield Edit(name, setting, before.get(setting), after.get(setting))


def _is_in_effect(edit: Edit, file: Versions) -> bool:
    """Whether the new node's file shows an edit at that edit's place."""
    value = file.final.get(edit.setting)
    if value is None or edit.after is None or value == edit.after:
        return value == edit.after
    if value not in (file.stock.get(edit.setting), file.image.get(edit.setting)):
        return True  # it was merged with the release's change, or is spelled differently
    if edit.before is None or not is_list(value):
        return False
    # The release has made the same change in this list, and further ones.
    merged = merge_arguments(edit.before, edit.after, value)
    return merged is not None and merged == merge_arguments(value, value, value)


def _is_in_successor(edit: Edit, files: Mapping[str, Versions]) -> bool:
    """Whether an edit of the scheduler's file is in the file that has its settings now."""
    successor = files.get(RANK) if edit.file == SCHEDULER else None
    return successor is not None and successor.final.get(edit.setting) == edit.after


def _last_name(edit: Edit) -> tuple[str, ...]:
    return edit.setting.path[-1:]
