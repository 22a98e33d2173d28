"""Writes the section ``inventory``: decided entries as they are, and doubtful ones as comments."""

import io
import re
import tarfile
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from onebaton.adoption.inventory import by_name, describe
from onebaton.adoption.item import Item
from onebaton.config.inventory import DeclaredConfig, InventoryConfig, covers
from onebaton.config.starter import LINE, render_value
from onebaton.errors import UsageError
from onebaton.model import SshTarget
from onebaton.node.carried import read_paths
from onebaton.node.ssh import Ssh

#: The lists of the section, in the order in which they are written.
_KEYS = (
    "baked",
    "carried",
    *(f"declared.{name}" for name in DeclaredConfig.model_fields),
    "dropped",
)
#: Entries that need no quotes.
_PLAIN = re.compile(r"(/|[a-z-]+:)[\w.@/+*-]+")
HEADING = (
    "What the front-ends have and a fresh image lacks (docs/inventory.md). An entry below DECIDE "
    "is a proposal: remove its # to accept it, or put it into another list."
)


@dataclass(frozen=True, slots=True)
class Proposal:
    """An entry of one of the lists.

    :param key: of the list, e.g. ``baked`` or ``declared.hosts``.
    :param question: what a person has to decide; empty if the entry is obvious.
    """

    key: str
    value: object
    question: str = ""


def propose(items: Iterable[Item]) -> list[Proposal]:
    """One proposal for each item or group, except for what is dropped with its package."""
    items = list(items)
    dropped = {item.id for item in items if item.fate == "dropped"}
    proposals = []
    for name, group in by_name(one for one in items if one.package not in dropped).items():
        # A directory is baked only if all of it can be.
        first = max(group, key=lambda item: (item.fate != "baked", bool(item.doubt)))
        doubt = next((item.doubt for item in group if item.doubt), "")
        question = f"{describe(group)}; {doubt}" if doubt else ""
        if first.fate == "declared" and first.entry is not None:
            proposals.append(Proposal(f"declared.{first.entry[0]}", first.entry[1], question))
        else:
            proposals.append(Proposal(first.fate, name, question))
    return [*_join_hosts(proposals)]


def _join_hosts(proposals: Iterable[Proposal]) -> Iterator[Proposal]:
    """Put the obvious names of one address into one line."""
    names: dict[str, list[str]] = {}
    for one in proposals:
        if one.key == "declared.hosts" and not one.question:
            address, name = str(one.value).split()
            names.setdefault(address, []).append(name)
        else:
            yield one
    for address, found in names.items():
        yield Proposal("declared.hosts", " ".join([address, *found]))


def keep(fates: InventoryConfig) -> Iterator[Proposal]:
    """The entries that a configuration has already."""
    data = fates.model_dump(mode="json")
    for key in _KEYS:
        section, _, name = key.rpartition(".")
        yield from (Proposal(key, value) for value in (data[section] if section else data)[name])


def render(proposals: Sequence[Proposal], *, directory: str = "") -> str:
    """The text of the section.

    :param directory: of the baked files, unless it is the default.
    """
    lines = [*_comment(HEADING, ""), "inventory:" if proposals or directory else "inventory: {}"]
    lines += [f"  directory: {render_value(directory)}"] if directory else []
    for key in _KEYS:
        entries = [one for one in proposals if one.key == key]
        section, _, name = key.rpartition(".")
        indent = "    " if section else "  "
        if entries and section and f"  {section}:" not in lines:
            lines.append(f"  {section}:")
        lines += [f"{indent}{name}:"] if entries else []
        for entry in sorted(entries, key=lambda one: bool(one.question)):
            text = entry.value
            text = text if isinstance(text, str) and _PLAIN.fullmatch(text) else render_value(text)
            if entry.question:
                lines += _comment(f"DECIDE: {entry.question}", f"{indent}  ")
            lines.append(f"{indent}  {'# ' if entry.question else ''}- {text}")
    return "\n".join(lines) + "\n"


def _comment(text: str, indent: str) -> list[str]:
    text = "".join(letter if letter.isprintable() else "?" for letter in text)
    lines = textwrap.wrap(text, LINE - len(indent) - 2, break_on_hyphens=False)
    return [f"{indent}# {line}" for line in lines]


def fetch_baked(
    ssh: Ssh,
    hosts: Sequence[SshTarget],
    items: Iterable[Item],
    entries: Sequence[str],
    directory: Path,
) -> list[str]:
    """Copy the plain files below these entries into the directory; returns their paths.

    A file that may hold a secret is never copied, as the directory belongs into version control.
    """
    plain = {item.id for item in items if item.fate == "baked" and item.id.startswith("/")}
    paths = sorted(path for path in plain if any(covers(entry, path) for entry in entries))
    if not paths:
        return []
    with tarfile.open(fileobj=io.BytesIO(read_paths(ssh, hosts, paths, plain.__contains__))) as tar:
        for member in tar:
            if member.isfile() and (content := tar.extractfile(member)) is not None:
                _write(directory / member.name, content.read(), member.mode)
    return paths


def _write(path: Path, content: bytes, mode: int) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        path.chmod(0o755 if mode & 0o100 else 0o644)
    except OSError as error:
        raise UsageError(
            f"{path} cannot be written: {error.strerror}",
            resolution="Make it writable, then run the same command again.",
        ) from None
