"""The trials of the scheduler. Each VM is placed by itself on the cloud's hosts, and is undone."""

import contextlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from xml.etree.ElementTree import Element, SubElement, tostring

from onebaton.upgrade.trials.actions import Action, instantiate_vm
from onebaton.upgrade.trials.machines import name_state, polling
from onebaton.upgrade.trials.model import VM, VM_TEMPLATE, Cloud, Sample, TrialError

#: With equal hosts, a policy shows only in where the following VMs go.
SERIES = 3
_ALL_VMS, _PENDING = (-2, -1, -1), 1
#: What the scheduler reads of a VM, in its template, its user template, a disk or a NIC.
_DEMANDS = re.compile(
    r"(AUTOMATIC|SCHED)_\w+|V?CPU|MEMORY|PCI|TOPOLOGY|NUMA_NODE|VMGROUP|HYPERVISOR|USER_PRIORITY"
    r"|TM_MAD_SYSTEM|DATASTORE_ID|SIZE|NETWORK_MODE"
)
_PARTS = ("TEMPLATE/*", "USER_TEMPLATE/*", "TEMPLATE/DISK/*", "TEMPLATE/NIC/*")


def describe_demands(vm: Element) -> str:
    """Two VMs for which this is equal share a trial."""
    found = (one for path in _PARTS for one in vm.iterfind(path) if _DEMANDS.fullmatch(one.tag))
    texts = (tostring(one, encoding="unicode") for one in found if one.tag != "SCHED_ACTION")
    return " ".join((vm.findtext("UID", ""), vm.findtext("GID", ""), *texts))


def merge_samples(samples: Sequence[Sample]) -> Sample:
    names = tuple(name for sample in samples for name in sample.names)
    return replace(samples[0], count=sum(sample.count for sample in samples), names=names)


def hold_pending(cloud: Cloud) -> None:
    """Leave the scheduler nothing to place, and make that the state to which an undo returns."""
    for vm in cloud.read("vmpool", *_ALL_VMS, _PENDING).iterfind("VM/ID"):
        cloud.call("vm.action", "hold", int(vm.text or ""))
    cloud.journal.keep()


def _place_one(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    with _undoing(cloud):
        vm_id = sample.id if sample.pool == VM else instantiate_vm(cloud, sample)
        yield _place(cloud, vm_id)


def _place_series(cloud: Cloud, sample: Sample) -> Iterator[Element]:
    """Place several VMs. Only the first has to fit into the hosts and its owner's quotas."""
    with _undoing(cloud):
        yield _place(cloud, instantiate_vm(cloud, sample))
        with contextlib.suppress(TrialError):
            for _ in range(1, SERIES):
                yield _place(cloud, instantiate_vm(cloud, sample))


@contextlib.contextmanager
def _undoing(cloud: Cloud) -> Iterator[None]:
    try:
        yield
    finally:
        cloud.journal.undo()


def _place(cloud: Cloud, vm_id: int) -> Element:
    cloud.call("vm.action", "release", vm_id)
    try:
        for _ in polling(cloud, "the placement"):
            state = name_state(vm := cloud.read("vm", vm_id))
            if state == "RUNNING" or state.endswith("FAILURE"):
                break
            reason = vm.findtext("USER_TEMPLATE/SCHED_MESSAGE")
            if state == "PENDING" and (reason := reason or vm.findtext("USER_TEMPLATE/ERROR")):
                raise TrialError(reason)
    except TrialError:
        # The scheduler would otherwise write to the VM while it is undone.
        with contextlib.suppress(TrialError):
            cloud.call("vm.action", "hold", vm_id)
        raise
    return describe_placement(vm)


def describe_placement(vm: Element) -> Element:
    """A host has its id too: a name that is an address would be taken for one of the VM's."""
    placement, record = Element("placement"), "HISTORY_RECORDS/HISTORY[last()]"
    host, number, datastore = (vm.findtext(f"{record}/{n}") for n in ("HOSTNAME", "HID", "DS_ID"))
    networks = ", ".join(one.text or "" for one in vm.iterfind("TEMPLATE/NIC/NETWORK_ID"))
    SubElement(placement, "host").text = f"host {number}, {host}"
    SubElement(placement, "datastore").text = f"datastore {datastore}"
    SubElement(placement, "networks").text = f"networks {networks}"
    return placement


_NOT_PLACED = "not be placed by the scheduler"
PLACE = Action("place", _NOT_PLACED, (VM, VM_TEMPLATE), _place_one, True)
PLACE_SERIES = replace(PLACE, pools=(VM_TEMPLATE,), run=_place_series)
