"""Keeps secrets and the local state out of the operator's git repository."""

import os.path
import re
from collections.abc import Iterable
from pathlib import Path

from onebaton.core.config.schema import DEFAULT_STATE
from onebaton.core.errors import writing

#: The manual's directory for passwords and keys.
SECRETS_DIRECTORY = "secrets"


def ignore_private_files(config: Path, secrets: Iterable[Path] = ()) -> list[str]:
    """Add the local state and the secrets to ``.gitignore``; returns a line for each changed file.

    A secret outside of the configuration's directory is ignored at the root of its repository.
    """
    base = config.parent.resolve()
    roots = [base, *(parent for parent in base.parents if (parent / ".git").exists())]
    rules = {base: [f"/{DEFAULT_STATE}/", f"/{SECRETS_DIRECTORY}/"]}
    for path in map(Path.resolve, secrets):
        if (root := next(filter(path.is_relative_to, roots), None)) is not None:
            literal = re.sub(r"[\\*?\[ ]", r"\\\g<0>", path.relative_to(root).as_posix())
            rules.setdefault(root, []).append(f"/{literal}")
    notes = []
    for root, wanted in rules.items():
        file = root / ".gitignore"
        if added := _append_missing(file, wanted):
            notes.append(f"added to {os.path.relpath(file)}: {', '.join(added)}")
    return notes


def _append_missing(file: Path, rules: Iterable[str]) -> list[str]:
    with writing(file):
        text = os.fsdecode(file.read_bytes()) if file.exists() else ""
        if missing := [rule for rule in rules if rule not in text.splitlines()]:
            lines = ["", *missing] if text and not text.endswith("\n") else missing
            file.parent.mkdir(parents=True, exist_ok=True)
            with file.open("ab") as opened:
                opened.write(os.fsencode("\n".join(lines) + "\n"))
    return missing
