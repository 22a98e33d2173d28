"""Keeps a release's new defaults from changing the hardware of existing guests. No I/O.

``oned`` applies the defaults of ``vmm_exec_kvm.conf`` at each boot of each VM. These are the ones
that releases have added. The trials of a rehearsal find any other (docs/checks.md).
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from onebaton.configuration.changes import Edited
from onebaton.configuration.overlay.model import Entry, Overlay, read_changes, read_values
from onebaton.configuration.settings.statements import Statements
from onebaton.configuration.settings.syntax import Key, append
from onebaton.model.facts import ConfigChange
from onebaton.model.zone import version_key
from onebaton.node.files import Files

FILE = "etc/one/vmm_exec/vmm_exec_kvm.conf"
_SYNTAX = Statements("vmm_exec_kvm.conf")


@dataclass(frozen=True, slots=True)
class NewDefault:
    """A setting that releases before ``since`` lack; the trials call its effect ``effect_id``."""

    key: Key
    value: str
    since: str
    effect: str
    effect_id: str


NEW_DEFAULTS = (
    NewDefault(Key("OS", "", "MACHINE"), "q35", "7.2.0", "another chipset", "workload:chipset"),
    NewDefault(
        Key("NIC", "", "VIRTIO_QUEUES"),
        "auto",
        "7.0.0",
        "NICs with several queues",
        "workload:nic-queues",
    ),
)


def list_new_defaults(edited: Edited, target: str) -> list[NewDefault]:
    """List the defaults that an upgrade would bring, unless the operator has set them."""
    own, running = read_values(_SYNTAX, edited.present.get(FILE)), version_key(edited.version)
    return [
        default
        for default in NEW_DEFAULTS
        if () < running < version_key(default.since) <= version_key(target)
        and default.key not in own
    ]


def keep_hardware(files: Files, fresh: Files, defaults: Iterable[NewDefault]) -> Files:
    """Remove these defaults from what a node inherits; ``fresh`` has the files of its image."""
    if (file := files.get(FILE, fresh.get(FILE))) is None or file.link:
        return files
    text = file.text
    for default in defaults:
        if _SYNTAX.read(text).get(default.key) == default.value:
            text = _SYNTAX.write(text, default.key, None)
    return files if text == file.text else {**files, FILE: file.with_text(text)}


def list_undeclared(overlay: Overlay, edited: Edited, target: str) -> list[NewDefault]:
    """The new defaults that the repository neither keeps out nor takes. Nodes get none of them."""
    declared = read_changes(_SYNTAX, overlay.get(FILE), {})
    return [one for one in list_new_defaults(edited, target) if one.key not in declared]


def declare_hardware(overlay: Overlay, edited: Edited, target: str) -> Overlay:
    """Add a line to the repository's file for each default that new nodes do not take."""
    text = overlay.get(FILE, Entry("")).text
    if not (defaults := list_undeclared(overlay, edited, target)):
        return overlay
    for default in defaults:
        name, attribute = default.key.name, default.key.attribute
        text = append(
            text,
            f"# Without this line, VMs get {default.effect} at their next boot.\n"
            f'-{name} = [ {attribute} = "{default.value}" ]',
        )
    return {**overlay, FILE: Entry(text)}


def take(defaults: Iterable[NewDefault]) -> Overlay:
    """The file of a repository that asks for these defaults."""
    text = ""
    for default in defaults:
        text = _SYNTAX.write(text, default.key, default.value)
    return {FILE: Entry(text)} if text else {}


def describe_kept(overlay: Overlay, edited: Edited, target: str) -> Iterator[ConfigChange]:
    for default in list_undeclared(overlay, edited, target):
        yield ConfigChange(
            f"/{FILE}",
            f'without the new default {default.key} = "{default.value}", which would give VMs '
            f"{default.effect}; `onebaton inventory --fetch` records that in the repository",
        )
