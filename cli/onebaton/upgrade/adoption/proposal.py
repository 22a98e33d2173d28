"""Writes the section ``inventory``; doubtful entries are commented out."""

import re
import textwrap
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from onebaton.core.config.inventory import DeclaredConfig, InventoryConfig, covers
from onebaton.core.config.starter import LINE, render_value
from onebaton.core.errors import writing
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.files import read_files
from onebaton.machines.node_files.carried import read_paths
from onebaton.upgrade.adoption.inventory import by_name, describe
from onebaton.upgrade.adoption.item import Item

#: The section's lists, in output order.
_DECLARED = [f"declared.{name}" for name in DeclaredConfig.model_fields]
_KEYS = ("baked", "carried", *_DECLARED, "dropped")
#: Entries that need no quotes.
_PLAIN = re.compile(r"(/|[a-z-]+:)[\w.@/+*-]+")
HEADING = (
    "What the front-ends have and a fresh image lacks (docs/inventory.md). An entry below DECIDE "
    "is a proposal: uncomment it to accept it, or move it to another list."
)


@dataclass(frozen=True, slots=True)
class Proposal:
    """An entry of a list such as ``declared.hosts``; ``question`` is set if it needs a decision."""

    key: str
    value: object
    question: str = ""


def propose(items: Iterable[Item]) -> list[Proposal]:
    """One proposal for each item or group, except those dropped with their package."""
    items = list(items)
    dropped = {item.id for item in items if item.fate == "dropped"}
    proposals: list[Proposal] = []
    for name, group in by_name(item for item in items if item.package not in dropped).items():
        # A directory is baked only if all of it can be.
        first = max(group, key=lambda item: (item.fate != "baked", bool(item.doubt)))
        doubt = next((item.doubt for item in group if item.doubt), "")
        question = f"{describe(group)}; {doubt}" if doubt else ""
        if first.fate == "declared" and first.entry is not None:
            key, value = first.entry
            values = value if isinstance(value, tuple) else (value,)
            proposals += (Proposal(f"declared.{key}", one, question) for one in values)
        else:
            proposals.append(Proposal(first.fate, name, question))
    return [*_join_hosts(proposals)]


def _join_hosts(proposals: Iterable[Proposal]) -> Iterator[Proposal]:
    """Join the obvious names of an address into one line."""
    names: dict[str, list[str]] = {}
    for entry in proposals:
        if entry.key == "declared.hosts" and not entry.question:
            address, name = str(entry.value).split()
            names.setdefault(address, []).append(name)
        else:
            yield entry
    for address, found in names.items():
        yield Proposal("declared.hosts", " ".join([address, *found]))


def keep(fates: InventoryConfig) -> Iterator[Proposal]:
    data = fates.model_dump(mode="json")
    for key in _KEYS:
        section, _, name = key.rpartition(".")
        yield from (Proposal(key, value) for value in (data[section] if section else data)[name])


def render(proposals: Sequence[Proposal], *, directory: str = "") -> str:
    """The section's text. ``directory`` is that of the baked files, unless it is the default."""
    lines = [*_comment(HEADING, ""), "inventory:" if proposals or directory else "inventory: {}"]
    lines += [f"  directory: {render_value(directory)}"] if directory else []
    for key in _KEYS:
        entries = [entry for entry in proposals if entry.key == key]
        section, _, name = key.rpartition(".")
        indent = "    " if section else "  "
        if entries and section and f"  {section}:" not in lines:
            lines.append(f"  {section}:")
        lines += [f"{indent}{name}:"] if entries else []
        asked = ""
        for entry in sorted(entries, key=lambda entry: bool(entry.question)):
            text = entry.value
            text = text if isinstance(text, str) and _PLAIN.fullmatch(text) else render_value(text)
            # The entries of the firewall are one decision.
            if entry.question and (name, entry.question) != ("firewall", asked):
                asked = entry.question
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

    A file that may hold a secret is never copied, because the directory is in version control.
    """
    plain = {item.id for item in items if item.fate == "baked" and item.id.startswith("/")}
    paths = sorted(path for path in plain if any(covers(entry, path) for entry in entries))
    if not paths:
        return []
    for name, file in read_files(read_paths(ssh, hosts, paths, plain.__contains__)).items():
        if not file.link:
            with writing(path := directory / name):
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(file.content)
                path.chmod(0o755 if file.mode & 0o100 else 0o644)
    return paths
