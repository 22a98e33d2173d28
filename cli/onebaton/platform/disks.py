"""Bakes disks of virtual machines: the file system of a container image, made bootable.

The recipe is that of the container images, with ``packer/platforms/vm`` besides. So an image is
tried as a container, which takes seconds, and no virtual machine is needed to make it.
"""

import hashlib
from pathlib import Path

from onebaton import process
from onebaton.errors import UnavailableError
from onebaton.platform.podman_images import Podman, PodmanBuild
from onebaton.ports import Reporter
from onebaton.shell import script

#: Folder of the disks below ``local``. Not ``images``, which the catalogue may use there.
FOLDER = "disks"
#: It takes half a minute with two cores.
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


class DiskBuild(PodmanBuild):
    """Implements :class:`~onebaton.image.packer.PlatformBuild` for virtual machines.

    :param kind: the platform that the images are for.
    :param images: folder for the disks.
    """

    def __init__(
        self,
        base: str,
        podman: Podman,
        folder: Path,
        reporter: Reporter,
        *,
        kind: str,
        images: Path,
    ) -> None:
        super().__init__(base, podman, folder, reporter)
        self.kind = kind
        self._images = images

    def base(self) -> str:
        """Name the base as configured, and check that all tools are here."""
        missing = [package for package, file in TOOLS.items() if not Path(file).exists()]
        if missing:
            raise UnavailableError(
                "programs to make a disk are missing",
                resolution=f"Install the Debian packages {' '.join(missing)}, then run the same "
                "command again.",
            )
        return super().base()

    def built(self, artifact: str, tag: str) -> tuple[str, str]:
        """Make the disk; its name is the file's, its digest the file's SHA-256."""
        image, _ = super().built(artifact, tag)
        self._images.mkdir(parents=True, exist_ok=True)
        disk = self._images / f"{tag}.qcow2"
        mounted = self._podman.run(["image", "mount", image], timeout_s=MOUNT_TIMEOUT_S)
        self._reporter.progress(f"making the disk {disk.name}")
        try:
            text = script("platform/make_disk.sh", tree=mounted.stdout.strip(), disk=str(disk))
            process.run(
                ["bash", "-euo", "pipefail", "-c", text],
                timeout_s=DISK_TIMEOUT_S,
                what="making a disk of the image",
            )
        finally:
            self._podman.run(["image", "unmount", image], timeout_s=MOUNT_TIMEOUT_S, check=False)
        with disk.open("rb") as content:
            return disk.name, f"sha256:{hashlib.file_digest(content, 'sha256').hexdigest()}"
