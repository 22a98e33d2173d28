"""Packs what ``inventory.baked`` names for the bake; ``35-inventory.sh`` installs it."""

import io
import os
import re
import tarfile
from collections.abc import Iterator
from pathlib import Path

from onebaton.config.inventory import InventoryConfig
from onebaton.errors import ConfigError

#: Its name in the build folder.
ARCHIVE = "inventory.tar"
#: Holds its SHA-256, in the archive of an image's configuration files.
DIGEST_FILE = "usr/share/onebaton/inventory.sha256"
LIMIT_BYTES = 256 << 20
_PRIVATE_KEY = re.compile(rb"^-----BEGIN [A-Z ]*PRIVATE KEY", re.MULTILINE)


def local_copy(fates: InventoryConfig, path: str) -> Path:
    """Where the content of a baked file is on this machine."""
    return Path(fates.directory, path.removeprefix("/"))


def pack(fates: InventoryConfig) -> bytes:
    """The archive: a list of each kind of item, and the files below ``root/``.

    The same items and contents give the same bytes. Of a file's permissions only the one to execute
    counts, as in git.

    :raises ConfigError: if a file is missing, holds a private key, or all are too large.
    """
    lists = {kind: fates.baked_names(kind) for kind in ("user", "removed", "unit", "disabled")}
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:

        def add(name: str, content: bytes, mode: int = 0o644) -> None:
            member = tarfile.TarInfo(name)
            member.size, member.mode = len(content), mode
            tar.addfile(member, io.BytesIO(content))

        for kind, names in {"package": fates.packages, **lists}.items():
            add(kind, "".join(f"{name}\n" for name in sorted(names)).encode())
        for path, content, mode in _read_files(fates):
            add(f"root{path}", content, mode)
    return packed.getvalue()


def _read_files(fates: InventoryConfig) -> Iterator[tuple[str, bytes, int]]:
    problems, size = [], 0
    for path in _list_files(fates):
        file = local_copy(fates, path)
        try:
            size += file.stat().st_size
            content = file.read_bytes() if size <= LIMIT_BYTES else b""
        except OSError as error:
            problems.append(f"{path}: {file}: {error.strerror}")
            continue
        if _PRIVATE_KEY.search(content):
            problems.append(f"{path}: holds a private key; move it to inventory.carried")
        yield path, content, 0o755 if os.access(file, os.X_OK) else 0o644
    if size > LIMIT_BYTES:
        problems.append(f"together they have more than {LIMIT_BYTES >> 20} MiB")
    if problems:
        raise ConfigError(
            "files of inventory.baked cannot be baked",
            details=problems,
            resolution="Correct the entries. To fetch missing files from the front-ends: "
            "`onebaton inventory --fetch`",
        )


def _list_files(fates: InventoryConfig) -> list[str]:
    paths: set[str] = set()
    for entry in (item for item in fates.baked if item.startswith("/")):
        place = local_copy(fates, entry)
        below = (
            f"{entry}/{one.relative_to(place)}" for one in place.rglob("*") if not one.is_dir()
        )
        paths |= {*below} if place.is_dir() else {entry}
    return sorted(path for path in paths if fates.fate_of(path) == "baked")
