"""How the old database differs from the cloud, if newer writes are discarded. No I/O."""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address

from onebaton.core.series.downgrade.rows import Element, Pair, Row, list_differences
from onebaton.machines.oned.api import DONE, vm_state_name
from onebaton.upgrade.rollback.model import Difference

#: The objects of these tables use something on hypervisors, datastores or networks.
WITH_RESOURCES = ("vm_pool", "image_pool", "network_pool", "datastore_pool")


def describe(pair: Pair) -> Difference | None:
    """The difference between the old row and the converted new one, if they have any."""
    row, (old, new) = pair.row, map(unless_ended, (pair.old, pair.new))
    # The migration ends imported VMs, and they are never started elsewhere.
    is_imported = old is not None and old.xml.findtext("TEMPLATE/IMPORTED") == "YES"
    if not list_differences(old, new) or (is_imported and row.table == "vm_pool"):
        return None
    before, after = (set(list_resources(one)) if one else set() for one in (old, new))
    parts = (("now", after - before), ("before", before - after))
    detail = "; ".join(f"{when} {', '.join(sorted(used))}" for when, used in parts if used)
    change = "created" if old is None else "deleted" if new is None else "changed"
    is_dangerous = bool(detail) or (change != "changed" and row.table in WITH_RESOURCES)
    return Difference(row.noun, str(row), change, detail, is_dangerous)


def unless_ended(row: Row | None) -> Row | None:
    is_ended = row is not None and row.table == "vm_pool" and row.text("state") == str(DONE)
    return None if is_ended else row


def list_resources(row: Row) -> Iterator[str]:
    """What an object uses outside of the database, in words."""
    if row.table == "vm_pool":
        yield from _list_vm_resources(row)
    elif row.table == "image_pool":
        image = row.xml
        yield f"volume {image.findtext('SOURCE')} of {image.findtext('SIZE')} MiB"
        if image.findtext("PERSISTENT") == "1":
            yield "persistent"
        yield from (f"used by VM {vm.text}" for vm in image.iterfind("VMS/ID"))
        yield from (f"snapshot {one.text}" for one in image.iterfind("SNAPSHOTS/SNAPSHOT/ID"))
        yield from (f"increment {one.text}" for one in image.iterfind("BACKUP_INCREMENTS/*/ID"))
    elif row.table == "network_pool":
        for addresses in row.xml.iterfind("AR_POOL/AR"):
            yield from (f"lease {name_lease(addresses, index)}" for index in read_leases(addresses))


def _list_vm_resources(row: Row) -> Iterator[str]:
    vm, state = row.xml, vm_state_name(int(row.text("state")))
    host, store = (
        vm.findtext(f"HISTORY_RECORDS/HISTORY[last()]/{n}") for n in ("HOSTNAME", "DS_ID")
    )
    yield f"{state} on {host} in datastore {store}" if host else state
    for disk in vm.iterfind("TEMPLATE/DISK"):
        image = f"image {disk.findtext('IMAGE_ID')}" if disk.findtext("IMAGE_ID") else "volatile"
        yield f"disk {disk.findtext('DISK_ID')} ({image}, {disk.findtext('SIZE')} MiB)"
    for nic in (*vm.iterfind("TEMPLATE/NIC"), *vm.iterfind("TEMPLATE/NIC_ALIAS")):
        yield f"lease {nic.findtext('IP') or nic.findtext('MAC')}"
    yield from (f"PCI device {one.text}" for one in vm.iterfind("TEMPLATE/PCI/ADDRESS"))
    yield from (f"snapshot {one.text}" for one in vm.iterfind("TEMPLATE/SNAPSHOT/SNAPSHOT_ID"))
    for disk in vm.iterfind("SNAPSHOTS"):
        for snapshot in disk.iterfind("SNAPSHOT"):
            active = "active " if snapshot.findtext("ACTIVE") == "YES" else ""
            yield f"{active}snapshot {snapshot.findtext('ID')} of disk {disk.findtext('DISK_ID')}"


def read_leases(addresses: Element) -> Mapping[int, int]:
    """The holder of each used address of a range, by its index."""
    numbers = [*map(int, (addresses.findtext("ALLOCATED") or "").split())]
    return dict(zip(numbers[::2], numbers[1::2], strict=True))


def name_lease(addresses: Element, index: int) -> str:
    if first := addresses.findtext("IP"):
        return str(IPv4Address(first) + index)
    return (read_mac(addresses.findtext("MAC")) + index).to_bytes(6).hex(":")


def read_mac(text: str | None) -> int:
    return int((text or "0").replace(":", ""), 16)
