"""Keeps a release's new defaults from changing the hardware of existing guests. No I/O.

``oned`` applies the defaults of ``vmm_exec_kvm.conf`` at each boot of each VM. The file of a series
lists those that it has added. The trials of a rehearsal find any other (docs/checks.md).
"""

from collections.abc import Iterable, Iterator

from onebaton.core.model.facts import ConfigChange
from onebaton.core.series.catalogue import list_crossed
from onebaton.core.series.model import NewDefault
from onebaton.core.series.versions import version_key
from onebaton.machines.node.files import Files
from onebaton.machines.node_files.changes import Edited
from onebaton.machines.node_files.overlay.model import Entry, Overlay, read_changes, read_values
from onebaton.machines.node_files.settings.statements import Statements
from onebaton.machines.node_files.settings.syntax import Key, append

FILE = "etc/one/vmm_exec/vmm_exec_kvm.conf"
_SYNTAX = Statements("vmm_exec_kvm.conf")


def key_of(default: NewDefault) -> Key:
    return Key(default.section, "", default.attribute)


def list_new_defaults(edited: Edited, target: str) -> list[NewDefault]:
    """List the defaults that an upgrade would bring, unless the operator has set them."""
    own = read_values(_SYNTAX, edited.present.get(FILE))
    crossed = list_crossed(edited.version, target) if version_key(edited.version) else []
    return [one for s in reversed(crossed) for one in s.new_defaults if key_of(one) not in own]


def keep_hardware(files: Files, fresh: Files, defaults: Iterable[NewDefault]) -> Files:
    """Remove these defaults from what a node inherits; ``fresh`` has the files of its image."""
    if (file := files.get(FILE, fresh.get(FILE))) is None or file.link:
        return files
    text = file.text
    for default in defaults:
        if _SYNTAX.read(text).get(key_of(default)) == default.value:
            text = _SYNTAX.write(text, key_of(default), None)
    return files if text == file.text else {**files, FILE: file.with_text(text)}


def list_undeclared(overlay: Overlay, edited: Edited, target: str) -> list[NewDefault]:
    """The new defaults that the repository neither keeps out nor takes. Nodes get none of them."""
    declared = read_changes(_SYNTAX, overlay.get(FILE), {})
    return [one for one in list_new_defaults(edited, target) if key_of(one) not in declared]


def declare_hardware(overlay: Overlay, edited: Edited, target: str) -> Overlay:
    """Add a line to the repository's file for each default that new nodes do not take."""
    text = overlay.get(FILE, Entry("")).text
    if not (defaults := list_undeclared(overlay, edited, target)):
        return overlay
    for default in defaults:
        text = append(
            text,
            f"# Without this line, VMs get {default.effect} at their next boot.\n"
            f'-{default.section} = [ {default.attribute} = "{default.value}" ]',
        )
    return {**overlay, FILE: Entry(text)}


def take(defaults: Iterable[NewDefault]) -> Overlay:
    """The file of a repository that asks for these defaults."""
    text = ""
    for default in defaults:
        text = _SYNTAX.write(text, key_of(default), default.value)
    return {FILE: Entry(text)} if text else {}


def describe_kept(overlay: Overlay, edited: Edited, target: str) -> Iterator[ConfigChange]:
    for default in list_undeclared(overlay, edited, target):
        yield ConfigChange(
            f"/{FILE}",
            f'without the new default {key_of(default)} = "{default.value}", which would give VMs '
            f"{default.effect}; `onebaton inventory --fetch` records that in the repository",
        )
