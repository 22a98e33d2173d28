"""Compares the contents of a cloud at rest with the ledger. It shares no code with onebaton."""

import re
from collections.abc import Iterator
from xml.etree.ElementTree import Element

from tests.e2e.running import wait_until
from tests.real.in_use.operations import AT_REST, RUNNING, disks_of, host_of, size_of, state_of
from tests.real.in_use.site import IMAGES
from tests.real.on_files.ledger import DISK_MIB, Content, Ledger, checksum_of
from tests.real.on_files.site import FileSite


def require_intact(site: FileSite, *, restores_all: bool = False) -> None:
    """Nothing that was stored is lost.

    :param restores_all: otherwise only each VM's latest backup is restored, from its whole chain.
    """
    ledger, leader = site.read_ledger(), site.estate.leader()
    numbers = {vm.findtext("NAME"): int(vm.findtext("ID")) for vm in site.list("vm", -1)}
    vms = {name: site.read("vm", number) for name, number in numbers.items()}
    found = [
        *_compare_domains(site, vms),
        *_compare_vms(site, ledger, leader, vms),
        *_compare_images(site, ledger, leader),
        *_compare_backups(site, ledger, leader, restores_all=restores_all),
        *_compare_routers(site, ledger),
        *_compare_edits(site, ledger),
    ]
    assert not found, "\n".join(found)


def _compare(
    site: FileSite,
    what: str,
    content: Content,
    address: str,
    path: str,
    *,
    size_mib: int = DISK_MIB,
) -> Iterator[str]:
    if (found := site.read_checksum(address, path)) != checksum_of(content, size_mib):
        yield f"{what} lacks its data in {address}:{path}: {found}"


def _compare_domains(site: FileSite, vms: dict[str, Element]) -> Iterator[str]:
    running = [vm for vm in vms.values() if state_of(vm) == RUNNING]
    for host, address in enumerate(site.estate.hypervisors):
        rows = site.estate.sh(address, "virsh.real --quiet list --all").splitlines()
        found = dict(row.strip().split(maxsplit=2)[1:] for row in rows)
        expected = {f"one-{vm.findtext('ID')}": "running" for vm in running if host_of(vm) == host}
        for name in sorted({*found, *expected}):
            actual, desired = found.get(name, "absent"), expected.get(name, "absent")
            if actual != desired:
                yield f"the domain {name} on {address} is {actual}, not {desired}"


def _compare_vms(
    site: FileSite, ledger: Ledger, leader: str, vms: dict[str, Element]
) -> Iterator[str]:
    for name in ledger.disks:
        if (vm := vms.get(name)) is None:
            yield f"VM {name} is gone"
            continue
        if state_of(vm) not in AT_REST:
            yield f"VM {name} is in the state {state_of(vm)}"
        yield from _compare_disks(site, ledger, vm)
        log = site.estate.sh(leader, f"cat /var/log/one/{vm.findtext('ID')}.log || true")
        if ledger.logs[name] not in log:
            yield f"the log of VM {name} on {leader} lacks its first line"


def _compare_disks(site: FileSite, ledger: Ledger, vm: Element) -> Iterator[str]:
    name = vm.findtext("NAME")
    yield from _compare(
        site, f"VM {name}", ledger.disks[name], *site.locate_disk(vm), size_mib=size_of(vm)
    )
    for disk in vm.findall("TEMPLATE/DISK")[1:]:
        place = site.locate_disk(vm, disk.findtext("DISK_ID"))
        yield from _compare(site, f"VM {name}", ledger.images[disk.findtext("IMAGE")], *place)
    for snapshot, content in ledger.snapshots.get(name, {}).items():
        place = site.locate_disk(vm, snapshot=snapshot)
        yield from _compare(site, f"snapshot {snapshot} of VM {name}", content, *place)
    if state_of(vm) == RUNNING:
        listing = f"virsh.real --quiet domblklist one-{vm.findtext('ID')} || true"
        attached = site.estate.sh(site.estate.hypervisors[host_of(vm)], listing).splitlines()
        if len(attached) != len(disks_of(vm)):
            yield f"VM {name} has the disks {disks_of(vm)}, and its domain has {attached}"


def _compare_images(site: FileSite, ledger: Ledger, leader: str) -> Iterator[str]:
    sources = {image.findtext("NAME"): image.findtext("SOURCE") for image in site.list("image")}
    for name, content in ledger.images.items():
        if name in sources:
            place = site.locate_image(sources[name], leader)
            yield from _compare(site, f"image {name}", content, *place)
        else:
            yield f"image {name} is gone"


def _compare_backups(
    site: FileSite, ledger: Ledger, leader: str, *, restores_all: bool
) -> Iterator[str]:
    for name, backups in ledger.backups.items():
        for backup, increment, content in backups if restores_all else backups[-1:]:
            what = f"increment {increment} of the backup {backup} of VM {name}"
            try:
                choice = f"INCREMENT_ID = {increment}" * (increment >= 0)
                made = site.call("image.restore", backup, IMAGES, choice)
                template, image = map(int, made.split())
                source = site.read("image", site.wait_for_image(image)).findtext("SOURCE")
            except AssertionError as error:
                yield f"{what} cannot be restored: {error}"
                continue
            yield from _compare(site, what, content, leader, source)
            _delete_restored(site, template, image)


def _delete_restored(site: FileSite, template: int, image: int) -> None:
    site.call("template.delete", template, True)
    wait_until(
        f"the deletion of image {image}",
        lambda: site.list("image").find(f"IMAGE[ID='{image}']") is None,
        interval_s=0.5,
    )


def _compare_routers(site: FileSite, ledger: Ledger) -> Iterator[str]:
    network = site.read("vn", site.find("vn", "private"))
    for name, address in ledger.floating_ips.items():
        holder = network.findtext(f".//LEASE[IP='{address}']/VROUTER")
        if holder != str(site.find("vrouter", name)):
            yield f"router {name} has no lease of its floating IP {address}"


def _compare_edits(site: FileSite, ledger: Ledger) -> Iterator[str]:
    for address in site.list_servers():
        text = site.estate.sh(address, "cat /etc/one/oned.conf")
        values = re.findall(r'^\s*VM_RESTRICTED_ATTR\s*=\s*"?(\w+)', text, re.MULTILINE)
        if lost := [value for value in ledger.edits if value not in values + ledger.left_edits]:
            yield f"oned.conf on {address} lacks {', '.join(lost)}"
    places = "/etc/one/oned.conf /var/lib/onebaton/edits"
    for value in ledger.left_edits:
        search = f"grep -rlsw {value} {places} || true"
        if not any(site.estate.sh(address, search) for address in site.estate.running()):
            yield f"no machine has the edit {value} of oned.conf"
