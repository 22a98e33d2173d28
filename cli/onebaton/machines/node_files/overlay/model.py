"""The overlay: an operator's changes against a release, as ``configuration.directory`` has them."""

import hashlib
import json
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from posixpath import basename
from typing import Self

from onebaton.core.config.yaml_file import find_syntax_error
from onebaton.machines.node.files import File
from onebaton.machines.node_files.changes import Edited
from onebaton.machines.node_files.settings.blocks import Blocks
from onebaton.machines.node_files.settings.statements import Statements
from onebaton.machines.node_files.settings.syntax import (
    Changes,
    InvalidLineError,
    Key,
    Syntax,
    Values,
)

ROOTS = ("etc/one/", "var/lib/one/remotes/")
STATEMENTS = re.compile(
    r"etc/one/(oned|monitord|sched|schedulers/rank|vmm_exec/vmm_exec_\w+)\.conf"
)
_BLOCKS = re.compile(r"(etc/one|var/lib/one/remotes/etc)/.*(\.conf|rc)")
#: The service that reads each of these files at its start.
SERVICES = {
    **{f"etc/one/one{name}-server.conf": f"opennebula-{name}" for name in ("flow", "gate", "hem")},
    "etc/one/fireedge-server.conf": "opennebula-fireedge",
}


@dataclass(frozen=True, slots=True)
class Entry:
    text: str
    is_executable: bool = False

    @property
    def is_script(self) -> bool:
        return self.is_executable or self.text.startswith("#!")


#: By the path on a node, without the leading slash.
Overlay = Mapping[str, Entry]


@dataclass(frozen=True, slots=True)
class Applied:
    """What a node records of its overlay.

    :param written: a digest of each value that onebaton has written and that is not the image's, by
        file and setting. After an upgrade, that may be a migrated form of the overlay's value.
    """

    overlay: Overlay = field(default_factory=dict)
    written: Mapping[str, Mapping[str, str]] = field(default_factory=dict)

    @classmethod
    def of(cls, edited: Edited) -> Self:
        return cls.parse(edited.applied)

    @classmethod
    def parse(cls, text: str) -> Self:
        data = json.loads(text or "{}")
        entries = data.get("overlay", {}).items()
        return cls({name: Entry(**entry) for name, entry in entries}, data.get("written", {}))

    def as_file(self) -> File:
        return File(json.dumps(asdict(self), sort_keys=True).encode(), 0o600, "root", "root")

    def expect(self, name: str, key: Key, stock: Values) -> str:
        """The digest of a setting that nobody has edited."""
        return self.written.get(name, {}).get(str(key), digest_value(stock.get(key)))


def digest_value(value: str | None) -> str:
    return hashlib.sha256(json.dumps(value).encode()).hexdigest()


@dataclass(frozen=True)
class WholeFile(Syntax):
    """A hook, or any other file that has no settings or that the release does not ship."""

    file: str

    def read(self, text: str) -> Values:
        return {Key(): text}

    def write(self, text: str, key: Key, value: str | None) -> str:  # noqa: ARG002 - replaced
        return value or ""

    def read_changes(self, changes: str, stock: Values) -> Changes:  # noqa: ARG002 - replaced
        return self.read(changes)

    def write_change(self, changes: str, key: Key, value: str | None, stock: Values) -> str:
        return "" if value == stock.get(key) else self.write(changes, key, value)

    def check(self, changes: str, stock: Values) -> None:  # noqa: ARG002 - replaced
        if self.file.endswith((".yaml", ".yml")) and (error := find_syntax_error(changes)):
            raise InvalidLineError(*error)


def syntax_of(name: str, *, is_shipped: bool) -> Syntax:
    if STATEMENTS.fullmatch(name):
        return Statements(basename(name))
    return Blocks() if is_shipped and _BLOCKS.fullmatch(name) else WholeFile(name)


def read_values(syntax: Syntax, file: File | None) -> Values:
    return syntax.read(file.text) if file is not None and not file.link else {}


def read_changes(syntax: Syntax, entry: Entry | None, stock: Values) -> Changes:
    return syntax.read_changes(entry.text, stock) if entry is not None else {}
