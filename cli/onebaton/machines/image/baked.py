"""Packs what ``inventory.baked`` names for the bake; ``35-inventory.sh`` installs it."""

import io
import os
import tarfile
from collections.abc import Iterator
from pathlib import Path

from onebaton.core.config.inventory import InventoryConfig
from onebaton.core.errors import ConfigError
from onebaton.core.model.secret import PRIVATE_KEY

#: File name in the build directory.
ARCHIVE = "inventory.tar"
#: Holds the archive's SHA-256, among an image's configuration files.
DIGEST_FILE = "usr/share/onebaton/inventory.sha256"
LIMIT_BYTES = 256 << 20


def local_copy(fates: InventoryConfig, path: str) -> Path:
    return Path(fates.directory, path.removeprefix("/"))


def pack(fates: InventoryConfig) -> bytes:
    """Build a reproducible archive: a list per kind of item, and the files under ``root/``.

    As in git, the executable bit is the only permission that counts.

    :raises ConfigError: if a file is missing or holds a private key, or the total is too large.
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
        for path, content, mode in read_files(fates):
            add(f"root{path}", content, mode)
    return packed.getvalue()


def read_files(fates: InventoryConfig) -> Iterator[tuple[str, bytes, int]]:
    problems, size = [], 0
    for path in _list_files(fates):
        file = local_copy(fates, path)
        try:
            size += file.stat().st_size
            content = file.read_bytes() if size <= LIMIT_BYTES else b""
        except OSError as error:
            problems.append(f"{path}: {file}: {error.strerror}")
            continue
        if PRIVATE_KEY.search(content):
            problems.append(f"{path}: holds a private key; move it to inventory.carried")
        yield path, content, 0o755 if os.access(file, os.X_OK) else 0o644
    if size > LIMIT_BYTES:
        problems.append(f"the total size exceeds {LIMIT_BYTES >> 20} MiB")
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
            f"{entry}/{file.relative_to(place)}" for file in place.rglob("*") if not file.is_dir()
        )
        paths |= {*below} if place.is_dir() else {entry}
    return sorted(path for path in paths if fates.fate_of(path) == "baked")
