"""Compares OpenNebula's view of a cloud at rest with libvirt's and Ceph's.

It shares no code with onebaton.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Iterator
from xml.etree import ElementTree as ET

from tests.real.in_use.operations import POWEROFF, RUNNING, VM_FAILURES, host_of, state_of
from tests.real.in_use.site import SERVICE_RUNNING, SERVICE_TYPE, Site

#: ``STATE`` of an image: READY, USED, ERROR.
IMAGE_AT_REST = ("1", "2", "5")
#: The snapshot of an image from which Ceph's driver clones disks.
CLONE_SOURCE = "snap"


def find_differences(site: Site) -> list[str]:
    vms = [site.read("vm", int(vm.findtext("ID"))) for vm in site.list("vm", -1)]
    images = [*site.list("image")]
    return [
        *_find_transient(site, vms, images),
        *_compare_domains(site, vms),
        *compare_volumes(site, vms, images),
        *_compare_services(site, vms),
    ]


def _find_transient(site: Site, vms: list, images: list) -> Iterator[str]:
    for vm in vms:
        has_failed = state_of(vm)[1] in VM_FAILURES and vm.findtext("USER_TEMPLATE/ERROR")
        if state_of(vm) not in (RUNNING, POWEROFF) and not has_failed:
            yield f"VM {vm.findtext('ID')} is in the state {state_of(vm)}"
    for image in images:
        if image.findtext("STATE") not in IMAGE_AT_REST:
            yield f"image {image.findtext('ID')} is in the state {image.findtext('STATE')}"
        if (image.findtext("CLONING_OPS"), image.findtext("CLONING_ID")) != ("0", "-1"):
            yield f"image {image.findtext('ID')} takes part in a clone"
    for job in site.list("backupjob"):
        if job.findall("BACKING_UP_VMS/ID") or job.findall("OUTDATED_VMS/ID"):
            yield f"backup job {job.findtext('ID')} has not ended"


def volumes_of(vm: ET.Element) -> dict[str, ET.Element]:
    def name(disk: ET.Element) -> str:
        suffix = f"-{vm.findtext('ID')}-{disk.findtext('DISK_ID')}"
        return disk.findtext("SOURCE") + suffix * (disk.findtext("CLONE") == "YES")

    return {name(disk): disk for disk in vm.iterfind("TEMPLATE/DISK[TYPE='RBD']")}


def _compare_domains(site: Site, vms: list) -> Iterator[str]:
    expected = {
        (f"one-{vm.findtext('ID')}", host_of(vm)): vm for vm in vms if state_of(vm) == RUNNING
    }
    users, found = Counter(), set()
    for number, address in enumerate(site.estate.hypervisors):
        host = ET.fromstring(site.estate.run_script(address, "list_domains.sh"))
        chains = {chain.text for chain in host.iterfind("chain")}
        for domain in host.iterfind("domain"):
            name = domain.findtext("name")
            found.add((name, number))
            volumes = {s.get("name") for s in domain.iterfind(".//source[@protocol='rbd']")}
            users.update(volumes)
            if (vm := expected.get((name, number))) is None:
                yield f"host {number} has the orphaned domain {name}"
                continue
            if volumes != volumes_of(vm).keys():
                yield f"{name} has the disks {sorted(volumes)}, not {sorted(volumes_of(vm))}"
            if f"{name}-0-o" not in chains:
                yield f"{name} runs without its security groups"
    yield from (f"host {number} lacks {name}" for name, number in expected.keys() - found)
    yield from (f"{volume} is in {count} VMs" for volume, count in users.items() if count > 1)


def compare_volumes(site: Site, vms: list, images: list) -> Iterator[str]:
    estate = site.estate
    found = defaultdict(set)
    for row in json.loads(estate.sh(estate.storage, "rbd ls --long --format json one")):
        found[f"one/{row['image']}"] |= {row.get("snapshot", CLONE_SOURCE)} - {CLONE_SOURCE}
    expected = {
        image.findtext("SOURCE"): set()
        for image in images
        if image.findtext("SOURCE").startswith("one/")
    }
    optional = set()
    for vm in vms:
        for name, disk in volumes_of(vm).items():
            path = f"SNAPSHOTS[DISK_ID='{disk.findtext('DISK_ID')}']/SNAPSHOT/ID"
            expected[name] = {number.text for number in vm.iterfind(path)}
            optional |= {name} if state_of(vm)[1] in VM_FAILURES else set()
    yield from (f"Ceph has the orphaned volume {name}" for name in found.keys() - expected)
    yield from (f"Ceph lacks {name}" for name in expected.keys() - found - optional)
    for name in found.keys() & expected:
        if found[name] != expected[name]:
            yield f"{name} has the snapshots {sorted(found[name])}, not {sorted(expected[name])}"


def _compare_services(site: Site, vms: list) -> Iterator[str]:
    for document in site.list("document", SERVICE_TYPE):
        number, service = document.findtext("ID"), json.loads(document.findtext("TEMPLATE/BODY"))
        if service["state"] != SERVICE_RUNNING:
            yield f"service {number} is in the state {service['state']}"
        listed = sorted(node["deploy_id"] for role in service["roles"] for node in role["nodes"])
        own = [vm for vm in vms if vm.findtext("USER_TEMPLATE/SERVICE_ID") == number]
        if listed != (existing := sorted(int(vm.findtext("ID")) for vm in own)):
            yield f"service {number} lists the VMs {listed}, and has {existing}"
        if sum(role["cardinality"] for role in service["roles"]) != len(listed):
            yield f"the cardinality of service {number} is not {len(listed)}"
