"""Keeps a copy of a module in Terraform's working directory, beside the files of Terraform."""

import json
import shutil
from collections.abc import Mapping
from pathlib import Path

#: Configures the backend.
BACKEND = "backend.tf.json"
#: Terraform writes its state to this file if the backend does not take it.
UNSAVED = "errored.tfstate"
#: Terraform loads the files with these endings, whatever their names.
_LOADED = (".tf", ".tf.json", ".tofu", ".tofu.json", ".tfvars", ".tfvars.json")


def copy_module(module: Path, directory: Path, backend: Mapping[str, object] | None) -> None:
    """Bring the copy up to date. Another run may be using it, so unchanged files are left alone.

    Terraform writes what it needs for recovery to the top of the directory: unsaved states, backups
    and crash logs. So only configuration is ever deleted there.
    """
    directory.mkdir(parents=True, exist_ok=True)
    delivered = _files_below(module)
    kept = {Path(BACKEND)} if backend is not None else set()
    for name in _files_below(directory) - delivered - kept:
        if len(name.parts) > 1 or name.name.endswith(_LOADED):
            (directory / name).unlink(missing_ok=True)
    for name in delivered:
        source, target = module / name, directory / name
        if not target.is_file() or target.read_bytes() != source.read_bytes():
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target)
    if backend is not None:
        (directory / BACKEND).write_text(json.dumps(backend), "utf-8")


def _files_below(directory: Path) -> set[Path]:
    """List a module's files, without hidden ones and Terraform's states."""
    paths = (path.relative_to(directory) for path in directory.rglob("*") if path.is_file())
    skipped = (".", "terraform.tfstate", UNSAVED)
    return {path for path in paths if not path.parts[0].startswith(skipped)}
