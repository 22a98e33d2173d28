"""A node that has the repository's values already is not replaced."""

import pytest
from tests.unit.node_files.test_overlay import (
    CHANGES,
    HOOK,
    NEW,
    ONED,
    SCANNER,
    Machine,
    as_overlay,
)

from onebaton.machines.node_files.changes import APPLIED
from onebaton.machines.node_files.overlay.fetch import fetch_edits
from onebaton.machines.node_files.overlay.in_effect import has_values, record_as_applied
from onebaton.machines.node_files.overlay.model import Entry

FORMER = as_overlay(CHANGES)


def fetch(node: Machine, overlay=FORMER):
    fetched, warnings = fetch_edits(overlay, [node.as_node], SCANNER)
    assert (fetched != overlay, warnings) == (True, [])
    return fetched


def edit_by_hand() -> Machine:
    return Machine().roll(CHANGES).edit(ONED, "MANAGER_TIMER = 15", "MANAGER_TIMER = 9")


def test_a_node_has_what_was_fetched_from_it():
    edited, upgraded = edit_by_hand(), Machine().roll(CHANGES).roll(CHANGES, NEW)
    assert has_values(edited.as_node, FORMER, fetch(edited))
    assert has_values(upgraded.as_node, FORMER, fetch(upgraded))
    assert has_values(edited.as_node, {}, fetch(edited, {}))


def test_a_node_lacks_what_was_fetched_from_another():
    assert not has_values(Machine().roll(CHANGES).as_node, FORMER, fetch(edit_by_hand()))


@pytest.mark.parametrize(
    "change",
    [
        {ONED: Entry(CHANGES[ONED] + "MANAGER_TIMER = 9\n")},
        {ONED: Entry(CHANGES[ONED].replace('mac_prefix = "02:4e"\n', ""))},
        {ONED: Entry(CHANGES[ONED].replace("02:4e", "${secret:prefix}"))},
        {HOOK: Entry(CHANGES[HOOK], is_executable=False)},
        {HOOK: Entry("#!/bin/sh\n", is_executable=True)},
        {HOOK: None},
        {f"{HOOK}.2": Entry("#!/bin/sh\n", is_executable=True)},
    ],
)
def test_any_other_change_replaces_it(change):
    wanted = {name: entry for name, entry in (FORMER | change).items() if entry}
    assert not has_values(Machine().roll(CHANGES).as_node, FORMER, wanted)


def test_a_comment_changes_no_value():
    wanted = FORMER | {ONED: Entry(f"# Ours\n{CHANGES[ONED]}")}
    assert has_values(Machine().roll(CHANGES).as_node, FORMER, wanted)


def test_a_recorded_edit_belongs_to_the_repository():
    node = edit_by_hand()
    assert [*node.as_node.list_edits()]
    node.files[APPLIED] = record_as_applied(node.as_node, fetch(node)).as_file()
    assert not [*node.as_node.list_edits()]
    assert node.roll(CHANGES).read(ONED)["MANAGER_TIMER"] == "15"
