"""Finds the edits on servers that their overlay lacks, and adds them to the repository. No I/O."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from onebaton.machines.node.files import File, Files
from onebaton.machines.node_files.changes import FOR_MIGRATORS, PER_SERVER, Edited
from onebaton.machines.node_files.overlay.directory import LEFTOVER, MAX_KIB
from onebaton.machines.node_files.overlay.model import (
    Applied,
    Entry,
    Overlay,
    digest_value,
    read_changes,
    read_values,
    syntax_of,
)
from onebaton.machines.node_files.overlay.secret_scanner import SecretScanner
from onebaton.machines.node_files.settings.syntax import (
    REFERENCE,
    Changes,
    InvalidLineError,
    Key,
    Syntax,
    Values,
)

_CONFIGURATION = re.compile(r"(etc/one|var/lib/one/remotes/etc)/.*(\.conf|\.ya?ml|rc)")
_HOOKS = "var/lib/one/remotes/hooks/"


@dataclass(frozen=True)
class ServerFiles:
    """``image`` has a node's files as they were baked; it is empty for an adopted machine."""

    name: str
    edited: Edited
    image: Files = field(default_factory=dict)

    @cached_property
    def applied(self) -> Applied:
        return Applied.of(self.edited)

    def read(self, name: str) -> tuple[Syntax, Values, Values]:
        """A file's syntax, its original settings, and its present ones."""
        edited = self.edited
        original = edited.originals.get(name, self.image.get(name))
        syntax = syntax_of(name, is_shipped=original is not None)
        present = edited.present.get(name, None if name in edited.digests else original)
        return syntax, read_values(syntax, original), read_values(syntax, present)

    def list_files(self) -> list[str]:
        """List the changed configuration and hooks. Drivers and data are only carried over."""
        edited = self.edited
        own = (name for name, file in edited.present.items() if _is_fetched(name, file))
        unknown = edited.digests.keys() - edited.originals.keys()
        return sorted({*own, *self.applied.overlay} - unknown)

    def find_differences(self, name: str) -> Changes:
        """The present value of each setting that is neither the overlay's nor the original."""
        syntax, stock, present = self.read(name)
        expected = {**stock, **read_changes(syntax, self.applied.overlay.get(name), stock)}
        keys = sorted({**present, **expected}, key=lambda key: key.attribute != "NAME")
        return {
            k: present.get(k) for k in keys if not syntax.matches(expected.get(k), present.get(k))
        }

    def list_edits(self) -> Iterator[tuple[str, list[Key]]]:
        """The settings of each file that were edited since onebaton has written it."""
        for name in self.list_files() if self.applied.overlay else ():
            stock, differences = self.read(name)[1], self.find_differences(name).items()
            expect = self.applied.expect
            if keys := [k for k, now in differences if digest_value(now) != expect(name, k, stock)]:
                yield name, keys


def _is_fetched(name: str, file: File) -> bool:
    is_hook = name.startswith(_HOOKS) and file.content.startswith(b"#!")
    is_text = not re.search("[\0\r\ufeff\ufffd\udc80-\udcff]", file.text) and name.isprintable()
    is_plain = is_text and not file.link and 0 < len(file.content) <= MAX_KIB << 10
    is_own = not LEFTOVER.search(name) and name not in (*FOR_MIGRATORS, *PER_SERVER)
    return is_plain and is_own and (is_hook or bool(_CONFIGURATION.fullmatch(name)))


def fetch_edits(
    overlay: Overlay,
    servers: Sequence[ServerFiles],
    scanner: SecretScanner,
    besides: Collection[str] = (),
) -> tuple[Overlay, list[str]]:
    """Returns the overlay with the edits, and a warning for each one that was left out."""
    result, warnings = dict(overlay), []
    for server in servers:
        for name in (name for name in server.list_files() if name not in besides):
            syntax, stock, _ = server.read(name)
            text = before = result.get(name, Entry("")).text
            former = {**stock, **read_changes(syntax, server.applied.overlay.get(name), stock)}
            wanted = {**stock, **read_changes(syntax, result.get(name), stock)}
            for key, value in server.find_differences(name).items():
                if syntax.matches(wanted.get(key), value):
                    continue
                problem = _find_obstacle(servers, name, key, value)
                if value is not None and scanner.may_hold_secret(f"{key} = {value}"):
                    problem = "it may hold a secret"
                if server.applied.overlay and wanted.get(key) != former.get(key):
                    problem = f"the repository changes it too, to another value than {server.name}"
                if value is not None and REFERENCE.search(wanted.get(key) or ""):
                    problem = "it holds a secret"
                if not problem:
                    text, problem = _write(syntax, text, key, value, stock)
                warnings += [f"not fetched: /{name}, {key}: {problem}"] if problem else []
            if text != before and text.strip():
                file = server.edited.present.get(name, File(b""))
                result[name] = Entry(text, bool(file.mode & 0o100) and text.startswith("#!"))
            elif text != before:
                del result[name]
    return result, [*dict.fromkeys(warnings)]


def advise_review(paths: Iterable[object]) -> Iterator[str]:
    """Ask the operator to read each of these fetched files: no search finds every secret."""
    return (f"review {path} before you commit it: it may still hold a secret" for path in paths)


def list_fetched_scripts(before: Overlay, after: Overlay) -> list[str]:
    changed = (name for name in after if after[name] != before.get(name))
    return sorted(name for name in changed if after[name].is_script)


def _find_obstacle(servers: Sequence[ServerFiles], name: str, key: Key, value: str | None) -> str:
    addresses = {*re.findall(r"[\d.]+", value or "")} - {"127.0.0.1"}
    if any(addresses.intersection(server.edited.addresses) for server in servers):
        return "it has the address of one server"
    for server in servers:
        # An edit of one node is meant for all. Adopted servers may differ on purpose.
        unedited = value if server.image else ...
        if server.find_differences(name).get(key, unedited) != value:
            return "it differs between the servers"
    return "it has a backslash" if key.name and "\\" in (value or "") else ""


def _write(
    syntax: Syntax, text: str, key: Key, value: str | None, stock: Values
) -> tuple[str, str]:
    try:
        syntax.check(changed := syntax.write_change(text, key, value, stock), stock)
    except InvalidLineError as error:
        return text, error.args[1]
    if REFERENCE.search(value or ""):
        return text, "it has text that reads like a reference to a secret"
    return changed, ""
