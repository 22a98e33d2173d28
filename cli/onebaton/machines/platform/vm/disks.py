"""Bakes VM disks by making the file system of a container image bootable.

The recipe is the container recipe plus ``packer/platforms/vm``, so the build needs no VM.
"""

import hashlib
from dataclasses import dataclass
from pathlib import Path

from onebaton.core import process
from onebaton.core.environment import BASIC
from onebaton.core.errors import UnavailableError
from onebaton.core.shell import script
from onebaton.machines.platform.podman.images import PodmanBuild

#: Directory of the disks under ``local``. The catalogue may use ``images`` there.
DIRECTORY = "disks"
#: A disk takes half a minute on two cores.
DISK_TIMEOUT_S = 1800.0
MOUNT_TIMEOUT_S = 60.0
#: What ``make_disk.sh`` uses, by the Debian package that has it.
TOOLS = {
    "dosfstools": "/usr/sbin/mkfs.vfat",
    "e2fsprogs": "/usr/sbin/mke2fs",
    "fdisk": "/usr/sbin/sfdisk",
    "mtools": "/usr/bin/mcopy",
    "qemu-utils": "/usr/bin/qemu-img",
    "syslinux": "/usr/bin/syslinux",
    "syslinux-common": "/usr/lib/syslinux/mbr/gptmbr.bin",
    "systemd-boot-efi": "/usr/lib/systemd/boot/efi/systemd-bootx64.efi",
}


@dataclass(kw_only=True)
class DiskBuild(PodmanBuild):
    """Implements ``PlatformBuild`` for VM disks in ``images``."""

    images: Path

    def base(self) -> str:
        """Name the base as configured, and check that all tools are installed."""
        missing = [package for package, file in TOOLS.items() if not Path(file).exists()]
        if missing:
            raise UnavailableError(
                "tools for building a disk are missing",
                resolution=f"Install the Debian packages {' '.join(missing)}, then run the same "
                "command again.",
            )
        return super().base()

    def built(self, artifact: str, tag: str) -> tuple[str, str]:
        """Build the disk; return its file name and SHA-256."""
        image, _ = super().built(artifact, tag)
        self.images.mkdir(parents=True, exist_ok=True)
        disk = self.images / f"{tag}.qcow2"
        mounted = self.podman.run(["image", "mount", image], timeout_s=MOUNT_TIMEOUT_S)
        self.reporter.progress(f"building the disk {disk.name}")
        try:
            text = script(
                "machines/platform/vm/make_disk.sh", tree=mounted.stdout.strip(), disk=str(disk)
            )
            process.run(
                ["bash", "-euo", "pipefail", "-c", text],
                needs=BASIC,
                timeout_s=DISK_TIMEOUT_S,
                what="building a disk from the image",
            )
        finally:
            self.podman.run(["image", "unmount", image], timeout_s=MOUNT_TIMEOUT_S, check=False)
        with disk.open("rb") as content:
            return disk.name, f"sha256:{hashlib.file_digest(content, 'sha256').hexdigest()}"
