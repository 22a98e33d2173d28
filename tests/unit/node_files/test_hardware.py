"""Guests keep their hardware through an upgrade, until the repository asks for the new one.

This is the case ``default-machine-becomes-q35``: a server whose file nobody has edited.
"""

from dataclasses import replace

import pytest
from tests.unit.node_files.test_overlay import SCANNER, Machine, as_overlay

from onebaton.core.series.catalogue import list_series
from onebaton.machines.node_files import hardware
from onebaton.machines.node_files.changes import inherit
from onebaton.machines.node_files.hardware import FILE
from onebaton.machines.node_files.overlay.fetch import fetch_edits

OLD = {FILE: 'OS = [\n  ARCH = "x86_64" ]\n\nNIC = [\n  MODEL = "virtio" ]\n\nMEMORY_SLOTS = 16\n'}
NEW = {
    FILE: OLD[FILE]
    .replace('64"', '64",\n  MACHINE = "q35"')
    .replace('io"', 'io",\n  VIRTIO_QUEUES = "auto"')
}
TAKEN = {"OS/MACHINE": "q35", "NIC/VIRTIO_QUEUES": "auto"}


def roll(server: Machine, running: str, changes: dict[str, str]) -> Machine:
    """To a node of 7.4.0."""
    node, edited = Machine(NEW), replace(server.edited, version=running)
    defaults = hardware.list_undeclared(as_overlay(changes), edited, "7.4.0")
    files = hardware.keep_hardware(inherit(edited, node.image).files, node.image, defaults)
    assert server.list_conflicts(changes, NEW) == []
    node.files |= server.merge(changes, NEW).apply(files, str)
    return node


def read_new_settings(node: Machine) -> dict[str, str]:
    return {name: value for name, value in node.read(FILE).items() if name in TAKEN}


def declare(server: Machine, running: str, target: str = "7.4.0") -> dict[str, str]:
    overlay = hardware.declare_hardware({}, replace(server.edited, version=running), target)
    return {name: entry.text for name, entry in overlay.items()}


@pytest.mark.parametrize("is_edited", [False, True])
@pytest.mark.parametrize("is_declared", [False, True])
def test_an_upgrade_and_later_rolls_keep_the_former_defaults(is_declared, is_edited):
    server = Machine(OLD).edit(FILE, "16", "32") if is_edited else Machine(OLD)
    changes = declare(server, "6.10.0") if is_declared else {}
    node = roll(server, "6.10.0", changes)
    assert node.read(FILE) == server.read(FILE)
    assert roll(node, "7.4.0", changes).read(FILE) == server.read(FILE)


def test_deleting_a_line_of_the_repository_takes_that_default():
    changes = declare(Machine(OLD), "6.10.0")
    node = roll(Machine(OLD), "6.10.0", changes)
    lines = [line for line in changes[FILE].splitlines() if "MACHINE" not in line]
    assert read_new_settings(roll(node, "7.4.0", {FILE: "\n".join(lines)})) == {"OS/MACHINE": "q35"}


def test_the_repository_can_take_them_with_the_upgrade():
    defaults = [one for series in reversed(list_series()) for one in series.new_defaults]
    changes = {FILE: hardware.take(defaults)[FILE].text}
    assert read_new_settings(roll(Machine(OLD), "6.10.0", changes)) == TAKEN


def test_a_zone_that_has_them_is_not_changed_back():
    assert declare(Machine(NEW), "7.4.0") == {}
    assert read_new_settings(roll(Machine(NEW), "7.2.0", {})) == TAKEN


def test_the_operators_own_value_stays():
    server = Machine(OLD).edit(FILE, '64"', '64", MACHINE = "q35"')
    assert read_new_settings(roll(server, "6.10.0", {})) == {"OS/MACHINE": "q35"}


def test_nothing_is_declared_for_a_release_without_them():
    assert declare(Machine(OLD), "6.10.0", "6.10.5") == {}
    assert "MACHINE" not in declare(Machine(OLD), "6.10.0", "7.0.2")[FILE]


def test_a_fetch_records_what_a_node_has_kept_and_leaves_the_declared_lines():
    fetched, _ = fetch_edits({}, [roll(Machine(OLD), "6.10.0", {}).as_node], SCANNER)
    assert hardware.list_undeclared(fetched, replace(Machine(OLD).edited, version="6"), "7.4") == []
    changes = declare(Machine(OLD), "6.10.0")
    node = roll(Machine(OLD), "6.10.0", changes)
    assert fetch_edits(as_overlay(changes), [node.as_node], SCANNER) == (as_overlay(changes), [])
