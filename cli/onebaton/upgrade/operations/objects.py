"""Reads operations from the XML of OpenNebula's objects."""

import copy
import json
import zlib
from collections.abc import Mapping
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from onebaton.machines.oned.api import image_state, lcm_state_name, vm_state_name
from onebaton.upgrade.operations.model import (
    CloneSource,
    Disk,
    ImageOperation,
    Place,
    ServiceOperation,
    StrayVm,
    VmOperation,
    Volume,
)

_ACTIVE = 3
#: ACTION of a history record.
_ACTIONS = {
    **{5: "undeploy", 6: "undeploy-hard", 19: "poweroff", 20: "poweroff-hard"},
    **{21: "disk-attach", 22: "disk-detach", 27: "terminate", 28: "terminate-hard"},
}
_EXEC_ACTIONS = (61, 62, 63)
#: The states of a VM whose beginning its history does not record.
_UNDATED = ("SHUTDOWN", "SAVE_", "CLEANUP_", "LCM_INIT")
_SERVICE_STATES = (
    *("PENDING", "DEPLOYING", "RUNNING", "UNDEPLOYING", "WARNING", "DONE", "FAILED_UNDEPLOYING"),
    *("FAILED_DEPLOYING", "SCALING", "FAILED_SCALING", "COOLDOWN", "DEPLOYING_NETS"),
    *("UNDEPLOYING_NETS", "FAILED_DEPLOYING_NETS", "FAILED_UNDEPLOYING_NETS", "HOLD"),
)
_RBD_OPTIONS = {"CEPH_USER": "--id", "CEPH_CONF": "--conf", "CEPH_KEY": "--keyfile"}
#: The pool of a Ceph datastore that names none.
_DEFAULT_POOL = "one"


def number(element: Element, path: str, default: int = -1) -> int:
    return int(element.findtext(path) or default)


def _is_yes(element: Element, path: str) -> bool:
    return element.findtext(path, "").upper() == "YES"


def _history(vm: Element) -> list[Element]:
    return sorted(vm.iterfind("HISTORY_RECORDS/HISTORY"), key=lambda record: number(record, "SEQ"))


def parse_vm(vm: Element, base_paths: Mapping[int, str]) -> VmOperation:
    """Parse a VM's operation. ``base_paths`` has the directory of each datastore."""
    state, vm_id = number(vm, "STATE"), number(vm, "ID")
    name = lcm_state_name(number(vm, "LCM_STATE")) if state == _ACTIVE else vm_state_name(state)
    *_, previous, last = [Element("HISTORY"), Element("HISTORY"), *_history(vm)]

    def place_of(record: Element) -> Place:
        datastore = number(record, "DS_ID")
        directory = f"{base_paths[datastore]}/{vm_id}" if datastore in base_paths else ""
        return Place(
            record.findtext("HOSTNAME", ""), directory, datastore, record.findtext("TM_MAD", "")
        )

    place = place_of(last)
    interfaces = (*vm.iterfind("TEMPLATE/NIC"), *vm.iterfind("TEMPLATE/PCI"))
    times = (number(last, tag) for tag in ("STIME", "PSTIME", "RSTIME", "ESTIME"))
    return VmOperation(
        id=vm_id,
        name=vm.findtext("NAME", ""),
        state=name,
        serial=number(last, "SEQ", 0),
        began_at=max(number(vm, "STIME"), *times),
        is_dated=not name.startswith(_UNDATED),
        place=place,
        previous_place=place_of(previous) if len(previous) else None,
        action=_ACTIONS.get(number(last, "ACTION"), ""),
        previous_action=_ACTIONS.get(number(previous, "ACTION"), ""),
        has_left_host=number(last, "EETIME", 0) != 0,
        is_kvm=last.findtext("VM_MAD") in ("kvm", "qemu") and bool(place.directory),
        deploy_id=vm.findtext("DEPLOY_ID") or "",
        disks=tuple(_parse_disk(disk, vm_id, place) for disk in vm.iterfind("TEMPLATE/DISK")),
        networks=(*dict.fromkeys(filter(None, (nic.findtext("VN_MAD") for nic in interfaces))),),
        backup_datastore=number(vm, "BACKUPS/BACKUP_CONFIG/LAST_DATASTORE_ID"),
        backup_job=number(vm, "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID"),
        freeze=(vm.findtext("BACKUPS/BACKUP_CONFIG/FS_FREEZE") or "NONE").upper(),
        is_incremental=(vm.findtext("BACKUPS/BACKUP_CONFIG/MODE") or "FULL").upper() != "FULL",
        system_snapshots=tuple(
            snapshot.findtext("HYPERVISOR_ID", "") for snapshot in vm.iterfind("TEMPLATE/SNAPSHOT")
        ),
        error_digest=zlib.crc32(vm.findtext("USER_TEMPLATE/ERROR", "").encode()),
        traits=_find_traits(vm, previous, last),
    )


def _find_traits(vm: Element, previous: Element, last: Element) -> frozenset[str]:
    def read(path: str) -> str:
        return " ".join(found.text or "" for found in vm.iterfind(path)).upper()

    disks, backups = "TEMPLATE/DISK", "BACKUPS/BACKUP_CONFIG"
    traits = {
        "cd": "CDROM" in read(f"{disks}/TYPE"),
        "rbd": "RBD" in read(f"{disks}/TYPE") + read(f"{disks}/DISK_TYPE"),
        "increments": read(f"{backups}/MODE") == "INCREMENT",
        "backup options": read(f"{backups}/DISK_IDS") or _is_yes(vm, f"{backups}/INTERACTIVE"),
        "host devices": vm.findall("TEMPLATE/PCI") or vm.findall("TEMPLATE/NUMA_NODE"),
        "linear snapshots": "LINEAR" in read(f"{disks}/ALLOW_ORPHANS")
        or "NO" in read(f"{disks}/PERSISTENT_SNAPSHOTS"),
        "exec": number(last, "ACTION") in _EXEC_ACTIONS,
        "same host": number(previous, "HID") == number(last, "HID"),
    }
    return frozenset(name for name, applies in traits.items() if applies)


def _parse_disk(disk: Element, vm: int, place: Place) -> Disk:
    disk_id, source = number(disk, "DISK_ID"), disk.findtext("SOURCE", "")
    is_persistent = _is_yes(disk, "SAVE") or disk.findtext("CLONE", "").upper() == "NO"
    volume = None
    if "RBD" in disk.findtext("DISK_TYPE", "").upper():
        pool = disk.findtext("POOL_NAME") or _DEFAULT_POOL
        name = source if is_persistent else f"{source or f'{pool}/one-sys'}-{vm}-{disk_id}"
        volume = Volume(name, _rbd_login(disk))
    return Disk(
        id=disk_id,
        target=disk.findtext("TARGET", ""),
        # A volatile disk has no source, and belongs to the system datastore.
        driver=disk.findtext("TM_MAD", "") if source else place.driver,
        mode=disk.findtext("TM_MAD_SYSTEM", ""),
        datastore=number(disk, "DATASTORE_ID") if source else place.datastore,
        volume=volume,
        is_persistent=is_persistent,
        is_copied_back=_is_yes(disk, "SAVE") and disk.findtext("LN_TARGET", "") != "NONE",
        is_changing=_is_yes(disk, "ATTACH") or _is_yes(disk, "DISK_SNAPSHOT_ACTIVE"),
        snapshot=disk.findtext("DISK_SNAPSHOT_ID", ""),
    )


def _rbd_login(attributes: Element) -> tuple[str, ...]:
    values = ((option, attributes.findtext(name)) for name, option in _RBD_OPTIONS.items())
    return tuple(word for option, value in values if value for word in (option, value))


def list_cloning_images(vm: Element) -> list[int]:
    disks = (disk for disk in vm.iterfind("TEMPLATE/DISK") if _is_yes(disk, "CLONING"))
    return [number(disk, "IMAGE_ID") for disk in disks]


def as_for_driver(vm: Element) -> bytes:
    """A VM's XML with only its last history record, as ``oned`` gives it to a driver."""
    vm = copy.deepcopy(vm)
    for records in vm.iterfind("HISTORY_RECORDS"):
        records[:] = _history(vm)[-1:]
    return bytes(ElementTree.tostring(vm, encoding="utf-8"))


def parse_image(
    image: Element, datastore: Element, source: Element | None
) -> ImageOperation | None:
    """Parse an image's operation, if it has one. ``source`` is the original of a clone."""
    state, image_id = image_state(number(image, "STATE")), number(image, "ID")
    if state is None:
        return None
    path, volume = image.findtext("SOURCE"), None
    settings = next(datastore.iterfind("TEMPLATE"), datastore)
    bridges = settings.findtext("BRIDGE_LIST", "").split()
    if datastore.findtext("DS_MAD") == "ceph":
        pool = settings.findtext("POOL_NAME") or _DEFAULT_POOL
        volume = Volume(path or f"{pool}/one-{image_id}", _rbd_login(settings))
    is_new, saved_from = not path and state != "DELETE", number(image, "TEMPLATE/SAVED_VM_ID")
    return ImageOperation(
        id=image_id,
        name=image.findtext("NAME", ""),
        state=state,
        began_at=number(image, "REGTIME"),
        is_dated=is_new,
        is_new=is_new,
        traits=frozenset(["snapshot"] if number(image, "TARGET_SNAPSHOT") >= 0 else []),
        driver=datastore.findtext("DS_MAD", ""),
        has_path=bool(image.findtext("PATH")),
        saved_from=saved_from if saved_from >= 0 and state != "DELETE" else None,
        volume=volume,
        # As the drivers choose it.
        bridge=bridges[image_id % len(bridges)] if bridges else "",
        cloned_from=number(source, "ID") if source is not None else None,
        source=_parse_source(source, image_id) if source is not None else None,
    )


def _parse_source(image: Element, clone: int) -> CloneSource | None:
    clones = tuple(int(element.text or 0) for element in image.iterfind("CLONES/ID"))
    numbers = (number(image, tag) for tag in ("ID", "STATE", "RUNNING_VMS", "CLONING_OPS"))
    source, state, running_vms, cloning_ops = numbers
    return CloneSource(source, state, running_vms, cloning_ops, clones) if clone in clones else None


def parse_service(document: Element) -> tuple[ServiceOperation, frozenset[int]] | None:
    """A service, and the VMs that it lists; ``None`` for a document that OneFlow cannot read."""
    text = document.findtext("TEMPLATE/BODY", "")
    try:
        body = json.loads(text)
        nodes = (node for role in body["roles"] for node in role.get("nodes", ()))
        vms = frozenset(int(node["deploy_id"]) for node in nodes)
        state, began_at = _SERVICE_STATES[int(body["state"])], float(body.get("start_time", 0))
    except (ValueError, LookupError, TypeError, AttributeError):
        return None
    name, service = document.findtext("NAME", ""), number(document, "ID")
    return ServiceOperation(id=service, name=name, state=state, began_at=began_at, body=text), vms


def parse_stray(vm: Element) -> StrayVm:
    summary = {tag: vm.findtext(tag, "") for tag in ("ID", "UID", "GID", "UNAME", "GNAME", "NAME")}
    return StrayVm(number(vm, "ID"), vm.findtext("USER_TEMPLATE/ROLE_NAME", ""), summary)
