"""Tells an empty mount point from a new directory."""

import os
from pathlib import Path

from onebaton.core.errors import UnavailableError

FSTAB = Path("/etc/fstab")


def require_mounted(directory: Path) -> None:
    """Raise UnavailableError if a missing or empty directory belongs to an unmounted file system.

    Anything written there would be hidden by the next mount.
    """
    if not FSTAB.exists() or any(directory.glob("*")):
        return
    for fields in map(str.split, FSTAB.read_text(errors="replace").splitlines()):
        if len(fields) < 2 or fields[0].startswith("#") or not fields[1].startswith("/"):
            continue
        point = fields[1].replace(r"\040", " ")
        is_below = any(path.is_relative_to(point) for path in (directory, directory.resolve()))
        if is_below and os.path.realpath(point) not in _list_mounted():
            raise UnavailableError(
                f"{directory} is on {point}, which is not mounted",
                details=[f"{FSTAB} lists that mount point"],
                resolution=f"Mount {point}, or remove its line from {FSTAB} if it is obsolete. "
                "Then run the same command again.",
            )


def _list_mounted() -> set[str]:
    """Unlike ``os.path.ismount``, this includes bind mounts."""
    lines = Path("/proc/self/mounts").read_text(errors="replace").splitlines()
    return {"/", *(line.split()[1].replace(r"\040", " ") for line in lines)}
