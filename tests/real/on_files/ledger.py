"""What the users and the operator have stored. The record is a file outside of the cloud."""

import contextlib
import hashlib
import json
import threading
from collections.abc import Iterator
from dataclasses import asdict, dataclass, field
from pathlib import Path

BLOCK_BYTES, DISK_MIB = 64 * 1024, 8
#: The byte that fills each written block of a disk, from the first block on.
Content = list[int]

_LOCK = threading.Lock()


def data_of(content: Content) -> bytes:
    return b"".join(bytes([byte]) * BLOCK_BYTES for byte in content)


def checksum_of(content: Content, size_mib: int = DISK_MIB) -> str:
    return hashlib.sha256(data_of(content).ljust(size_mib << 20, b"\0")).hexdigest()


@dataclass
class Ledger:
    """VMs, images, apps and routers are recorded by their names."""

    #: Of each VM's first disk.
    disks: dict[str, Content] = field(default_factory=dict)
    images: dict[str, Content] = field(default_factory=dict)
    apps: dict[str, Content] = field(default_factory=dict)
    #: For each VM: the snapshots of its first disk, by their ids.
    snapshots: dict[str, dict[str, Content]] = field(default_factory=dict)
    #: For each VM: the image's id, the increment's id and the content of each backup.
    backups: dict[str, list[tuple[int, int, Content]]] = field(default_factory=dict)
    #: The first line of each VM's log.
    logs: dict[str, str] = field(default_factory=dict)
    floating_ips: dict[str, str] = field(default_factory=dict)
    #: The values of ``VM_RESTRICTED_ATTR`` that were added to ``oned.conf``, each with the
    #: release that served then.
    edits: dict[str, str] = field(default_factory=dict)
    #: Those that a rollback has left behind, which are saved but not applied.
    left_edits: list[str] = field(default_factory=list)
    written_blocks: int = 0

    @classmethod
    def read(cls, path: Path) -> "Ledger":
        return cls(**json.loads(path.read_text())) if path.exists() else cls()

    @classmethod
    @contextlib.contextmanager
    def editing(cls, path: Path) -> Iterator["Ledger"]:
        with _LOCK:
            yield (ledger := cls.read(path))
            path.with_suffix(".new").write_text(json.dumps(asdict(ledger)))
            path.with_suffix(".new").replace(path)
