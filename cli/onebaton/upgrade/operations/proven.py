"""The operations on which the recovery may act: those that a test interrupts in a real cloud.

A repetition that is harmless with one driver destroys a disk with another (docs/opennebula.md,
"Interrupted operations"). So an entry is added only together with its case in ``tests/real``.
"""

from collections.abc import Mapping
from typing import NamedTuple

from onebaton.upgrade.operations.model import (
    BOOTED,
    Disk,
    ImageOperation,
    Operation,
    ServiceOperation,
    VmOperation,
)
from onebaton.upgrade.operations.service_rules import PENDING


class Combination(NamedTuple):
    """``storage`` names the drivers; it is empty if the operation uses none."""

    operation: str
    storage: str = ""
    mode: str = ""

    def __str__(self) -> str:
        storage = f" on {self.storage}" if self.storage else ""
        return self.operation + storage + (f" ({self.mode})" if self.mode else "")


#: Each with its case in ``tests/real/in_use/interruptions.py``.
PROVEN: Mapping[Combination, str] = {
    Combination("PROLOG", "ceph"): "prolog",
    Combination("BOOT", "ceph"): "boot",
    Combination(BOOTED): "boot",
    Combination("BOOT_POWEROFF", "ceph"): "resume",
    Combination("SHUTDOWN", "ceph", "terminate-hard"): "terminate",
    Combination("SHUTDOWN_POWEROFF", "ceph", "poweroff-hard"): "power-off",
    Combination("EPILOG", "ceph"): "epilog",
    Combination("MIGRATE", "ceph"): "migrate",
    Combination("HOTPLUG", "ceph", "disk-attach"): "attach",
    Combination("HOTPLUG", "ceph", "disk-detach"): "detach",
    Combination("DISK_SNAPSHOT", "ceph"): "snapshot",
    Combination("BACKUP", "ceph", "to rsync"): "backup",
    Combination("image creation", "ceph"): "create-image",
    Combination("image cloning", "ceph"): "clone-image",
    Combination("scaling up"): "scale",
    Combination("scaling down"): "scale-down",
}


def is_proven(operation: Operation) -> bool:
    return classify(operation) in PROVEN


def classify(operation: Operation) -> Combination:
    match operation:
        case VmOperation() if operation.state != BOOTED:
            return Combination(operation.state, _name_storage(operation), _name_mode(operation))
        case ImageOperation():
            return Combination(f"image {_name_image_operation(operation)}", operation.driver)
        case ServiceOperation() if operation.state != PENDING:
            return Combination("scaling up" if operation.strays else "scaling down")
    return Combination(operation.state)


def _name_image_operation(image: ImageOperation) -> str:
    if image.state == "DELETE":
        return "deletion"
    if not image.is_new:
        return "change"
    if image.saved_from is not None:
        return "saving"
    if image.cloned_from is not None:
        return "cloning"
    return "import" if image.has_path else "creation"


def _name_storage(vm: VmOperation) -> str:
    return " and ".join(sorted({vm.place.driver, *(disk.driver for disk in vm.disks)} - {""}))


def _name_mode(vm: VmOperation) -> str:
    """What makes the drivers take another path through their scripts."""
    modes = {"not KVM": not vm.is_kvm}
    disks: tuple[Disk, ...] = ()
    match vm.state:
        case "SHUTDOWN" | "SHUTDOWN_POWEROFF":
            modes[vm.action] = bool(vm.action)
        case "PROLOG" | "EPILOG":
            disks = vm.disks
            modes["undeployed"] = vm.has_left_host
        case "MIGRATE":
            source = vm.previous_place
            modes["other datastore"] = source is None or source.datastore != vm.place.datastore
            modes["system snapshots"] = bool(vm.system_snapshots)
        case "HOTPLUG" | "DISK_SNAPSHOT":
            disks = (vm.changing_disk,) if vm.changing_disk else ()
            modes[vm.previous_action] = vm.state == "HOTPLUG" and bool(vm.previous_action)
            modes["unknown disk"] = not disks
        case "BACKUP" | "BACKUP_POWEROFF":
            disks = vm.disks
            modes[f"to {vm.backup_driver or 'an unknown datastore'}"] = True
            modes["incremental"] = vm.is_incremental
            modes["backup job"] = vm.backup_job >= 0
            modes["frozen guest"] = vm.freeze != "NONE"
    modes["persistent disk"] = any(disk.is_persistent for disk in disks)
    modes["volatile disk"] = any(disk.datastore == vm.place.datastore for disk in disks)
    modes["disk in a file"] = any(disk.driver == "ceph" and not disk.volume for disk in vm.disks)
    return ", ".join(mode for mode, applies in modes.items() if applies)
