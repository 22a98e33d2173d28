"""Reads a configuration file as single settings, so that versions of it can be compared."""

import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from posixpath import basename
from typing import NamedTuple

from onebaton.core.config.yaml_file import Pairs, Tree, read_tree
from onebaton.core.util.oned_syntax import ConfigSyntaxError
from onebaton.machines.node_files.settings.blocks import Blocks
from onebaton.machines.node_files.settings.statements import Statements

#: Keys that tell the entries of a YAML list apart.
_NAMING_KEYS = ("name", "job_name", "alert", "record")
#: Ruby rewrites these words when it saves a file.
_SYNONYMS = {"yes": "true", "on": "true", "no": "false", "off": "false", "~": "", "null": ""}


class Setting(NamedTuple):
    """A place in a file. Its ``path`` may be shown, and is empty for a file without settings.

    :param entry: the content of a list's entry that has no name. It may be a secret.
    """

    path: tuple[str, ...]
    entry: str = ""


Values = Mapping[Setting, str]


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings of one file.

    :param repeated: the paths of keys, and of named entries of lists, that appear more than once.
    :param records: the entries of lists that have keys, but no name.
    :param is_valid: if the syntax is wrong, the whole text is the only value.
    """

    values: Values = field(default_factory=dict)
    repeated: frozenset[tuple[str, ...]] = frozenset()
    records: frozenset[Setting] = frozenset()
    is_valid: bool = True


def read_settings(name: str, text: str, kind: str) -> Settings:
    """Parse a file; ``kind`` is its class in the list of ``onecfg``."""
    whole = {Setting(()): text}
    try:
        if kind.startswith("Yaml"):
            return _read_yaml(text)
        if kind == "Augeas::ONE":
            return Settings(dict(_read_statements(name, text)))
        if kind == "Augeas::Shell":
            return Settings(dict(_read_variables(text)))
    except (ConfigSyntaxError, ValueError):
        return Settings(whole, is_valid=False)
    return Settings(whole)


def _read_statements(name: str, text: str) -> Iterator[tuple[Setting, str]]:
    for key, value in Statements(basename(name)).read(text).items():
        if key.attribute:
            yield Setting(tuple(filter(None, key))), value
        else:
            yield Setting((key.name,), key.selector), value


def _read_variables(text: str) -> Iterator[tuple[Setting, str]]:
    for key, block in Blocks().read(text).items():
        value = block.partition("=")[2]
        try:
            yield Setting((key.name,)), " ".join(shlex.split(value, comments=True))
        except ValueError:  # the value continues in the next line
            yield Setting((key.name,)), value


def _read_yaml(text: str) -> Settings:
    root = read_tree(text)
    if root is None:
        raise ValueError("no valid YAML")
    values: dict[Setting, str] = {}
    repeated: set[tuple[str, ...]] = set()
    records: set[Setting] = set()

    def visit(path: tuple[str, ...], tree: Tree) -> None:
        if isinstance(tree, str):
            values[Setting(path)] = _normalise(tree)
        elif isinstance(tree, Pairs):
            counts = Counter(key for key, _ in tree)
            repeated.update((*path, key) for key in counts if counts[key] > 1)
            for key, value in _resolve(tree).items():
                visit((*path, key), value)
        else:
            visit_list(path, tree)

    def visit_list(path: tuple[str, ...], entries: list[Tree]) -> None:
        counts = Counter[str]()
        for entry in entries:
            name = _find_name(entry)
            counts[name] += 1
            if not name:
                setting = Setting(path, _normalise(entry))
                values[setting] = setting.entry
                if isinstance(entry, Pairs):
                    records.add(setting)
            elif counts[name] == 1:
                visit((*path, name), entry)
            else:
                repeated.add((*path, name))
                visit((*path, f"{name}#{counts[name]}"), entry)

    visit((), root)
    return Settings(values, frozenset(repeated), frozenset(records))


def _resolve(pairs: Pairs) -> dict[str, Tree]:
    """Apply ``<<``, and keep the last of repeated keys, as Ruby does."""
    resolved: dict[str, Tree] = {}
    for key, value in pairs:
        if key != "<<":
            resolved[key] = value
            continue
        for merged in reversed(value) if isinstance(value, list) else [value]:
            if isinstance(merged, Pairs):
                resolved |= _resolve(merged)
    return resolved


def _find_name(entry: Tree) -> str:
    keys = _resolve(entry) if isinstance(entry, Pairs) else {}
    names = (keys.get(key) for key in _NAMING_KEYS)
    return next((name for name in names if isinstance(name, str)), "")


def _normalise(tree: Tree) -> str:
    """Return a text that is equal for all spellings of a value."""
    if isinstance(tree, Pairs):
        return repr(sorted((key, _normalise(value)) for key, value in _resolve(tree).items()))
    if isinstance(tree, list):
        return repr([_normalise(entry) for entry in tree])
    if re.fullmatch(r"(?i)true|false", tree):
        return tree.lower()
    return _SYNONYMS.get(tree.lower(), tree)
