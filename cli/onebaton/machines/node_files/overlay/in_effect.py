"""Whether a node has the values of another overlay already, as after ``inventory --fetch``."""

from collections.abc import Collection
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node_files.changes import APPLIED
from onebaton.machines.node_files.overlay.fetch import ServerFiles
from onebaton.machines.node_files.overlay.model import Applied, Overlay, digest_value, read_changes
from onebaton.machines.node_files.settings.syntax import REFERENCE


def list_changed_files(former: Overlay, wanted: Overlay) -> list[str]:
    return sorted(name for name in {*former, *wanted} if former.get(name) != wanted.get(name))


def has_values(server: ServerFiles, former: Overlay, wanted: Overlay) -> bool:
    """Whether ``wanted`` would change nothing on a server that was created with ``former``."""
    return all(
        _has_file(server, name, former, wanted) for name in list_changed_files(former, wanted)
    )


def _has_file(server: ServerFiles, name: str, former: Overlay, wanted: Overlay) -> bool:
    syntax, stock, present = server.read(name)
    before = read_changes(syntax, former.get(name), stock)
    after = read_changes(syntax, wanted.get(name), stock)
    for key in {*before, *after}:
        if before.get(key, ...) == after.get(key, ...):
            continue
        # A setting that has left the overlay returns to the image's value.
        target = after.get(key, stock.get(key))
        # Any value matches a reference, so the node may have another secret.
        if REFERENCE.search(target or "") or not syntax.matches(target, present.get(key)):
            return False
    entry, file = wanted.get(name), server.edited.present.get(name)
    if entry is None or file is None or name in server.image:
        return True
    return entry.is_executable == bool(file.mode & 0o100)


def record_as_applied(server: ServerFiles, wanted: Overlay) -> Applied:
    """The record of a node that has these values: they are no edits by hand any more."""
    written = {name: dict(digests) for name, digests in server.applied.written.items()}
    for name in list_changed_files(server.applied.overlay, wanted):
        syntax, stock, present = server.read(name)
        for key, value in read_changes(syntax, wanted.get(name), stock).items():
            if syntax.matches(value, present.get(key)):
                written.setdefault(name, {})[str(key)] = digest_value(present.get(key))
    return Applied(wanted, written)


@dataclass(frozen=True)
class NodeOverlays(NodeAdapter):
    def has_unread(self, host: SshTarget, names: Collection[str]) -> bool:
        """Whether one of these files was edited after ``oned`` had read it."""
        script = shell.script("machines/node_files/overlay/list_unread.sh")
        return not {*self._run(host, script, "looking for edits").splitlines()}.isdisjoint(names)

    def write_record(self, host: SshTarget, applied: Applied) -> None:
        content = applied.as_file().content
        script = shell.script(
            "machines/node_files/overlay/record.sh", file=f"/{APPLIED}", size=len(content)
        )
        self._run(host, script, "recording its settings", stdin=content)
