"""What a node has inherited of the configuration, so that only differences are written again."""

import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.changes import BASIS

#: On a node: the digest of each file that was written there, and "" for each that was removed.
RECORD = "var/lib/onebaton/inherited.json"
_ORIGINALS = {basis: name for name, basis in BASIS.items()}


@dataclass(frozen=True, slots=True)
class Update:
    """The files to write on a node, its new record among them, and those to remove."""

    files: Files
    removed: tuple[str, ...]

    @property
    def paths(self) -> frozenset[str]:
        """The files' paths as the operator knows them."""
        names = {*self.files, *self.removed} - {RECORD}
        return frozenset(f"/{_ORIGINALS.get(name, name)}" for name in names)

    @property
    def needs_restart(self) -> bool:
        """Hooks and the drivers' scripts are read each time that they run."""
        return any(path.startswith("/etc/") for path in self.paths)


def plan_update(record: str, files: Files, removed: Sequence[str], fresh: Files) -> Update:
    """What makes a node with this record have exactly these changes of its image's files."""
    before: Mapping[str, str] = json.loads(record or "{}")
    wanted = {name: _digest(file) for name, file in files.items()} | dict.fromkeys(removed, "")
    # A change that the operator has taken back gives way to the image's file, if there is one.
    results: dict[str, File | None] = {
        name: fresh.get(_ORIGINALS.get(name, name)) for name in before.keys() - wanted
    }
    results |= {name: files.get(name) for name in wanted if wanted[name] != before.get(name)}
    written = {name: file for name, file in sorted(results.items()) if file is not None}
    own = File(json.dumps(wanted).encode(), 0o600, "root", "root")
    return Update({**written, RECORD: own}, tuple(sorted(results.keys() - written)))


def is_inherited(record: str, name: str, file: File) -> bool:
    """Whether a file is as onebaton has written it on the node with this record."""
    return bool(json.loads(record or "{}").get(name) == _digest(file))


def _digest(file: File) -> str:
    attributes = f"{file.mode} {file.owner} {file.group} {file.link}\n".encode()
    return hashlib.sha256(attributes + file.content).hexdigest()
