"""Takes VMs in a sandbox through their states, and reads what they would boot as."""

import re
import time
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from onebaton.machines.oned.api import lcm_state_name, vm_state_name
from onebaton.upgrade.trials.model import Cloud, TrialError

#: For all that one trial waits for. The simulated drivers answer at once.
WAIT_S = 60.0
#: The longest way to a boot is that of a stopped VM: resume, deploy, power off, resume.
MAX_ACTIONS = 5
_ACTIVE = 3
#: The action that brings a VM in each state closer to a boot. A pending one is deployed.
_TOWARDS_BOOT = {
    **dict.fromkeys(("POWEROFF", "UNDEPLOYED", "STOPPED", "SUSPENDED"), "resume"),
    "HOLD": "release",
    "RUNNING": "poweroff-hard",
}
#: STATE of a host, and the operation of ``one.vm.recover`` that deletes.
_MONITORED, _OFFLINE, _DELETE = "2", "8", 3


def polling(cloud: Cloud, what: str, interval_s: float = 0.03) -> Iterator[None]:
    """Yield until the loop ends; raises TrialError if that takes too long.

    A shorter interval is slower: each poll takes the processor from the work that it waits for.
    """
    until = time.monotonic() + WAIT_S * cloud.deadline_factor
    while time.monotonic() < until:
        yield
        time.sleep(interval_s)
    raise TrialError(f"{what} did not end")


def name_state(vm: Element) -> str:
    state = int(vm.findtext("STATE", "0"))
    if state == _ACTIVE:
        return lcm_state_name(int(vm.findtext("LCM_STATE", "0")))
    return vm_state_name(state)


def boot(cloud: Cloud, vm_id: int, owner: str) -> list[Element]:
    """Have a VM boot; returns its record, and the definition that its hypervisor would get."""
    acted_in: set[tuple[str, str]] = set()
    for _ in polling(cloud, "the boot"):
        vm = cloud.read("vm", vm_id)
        state, sequence = name_state(vm), vm.findtext("HISTORY_RECORDS/HISTORY[last()]/SEQ", "")
        if state == "RUNNING":
            if text := cloud.read_file(f"/var/lib/one/vms/{vm_id}/deployment.{sequence}"):
                return [vm, _parse_definition(text)]
        elif state.endswith("FAILURE") or state in ("CLONING", "DONE"):
            break
        if (state, sequence) in acted_in or state not in (*_TOWARDS_BOOT, "PENDING"):
            continue
        if len(acted_in) == MAX_ACTIONS:
            break
        # oned stores the next history record before the next state, so it may be acting already.
        is_repeated = any(state == earlier for earlier, _ in acted_in)
        acted_in.add((state, sequence))
        with suppress(TrialError) if is_repeated else nullcontext():
            if state == "PENDING":
                deploy(cloud, vm)
            else:
                cloud.call("vm.action", _TOWARDS_BOOT[state], vm_id, user=owner)
    raise TrialError(vm.findtext("USER_TEMPLATE/ERROR") or f"the VM stays in the state {state}")


def deploy(cloud: Cloud, vm: Element) -> None:
    """Take the scheduler's place, and choose the same host in both releases."""
    required = vm.findtext("TEMPLATE/AUTOMATIC_REQUIREMENTS", "")
    clusters = re.findall(r"CLUSTER_ID = (\d+)", required)
    is_container = vm.findtext("USER_TEMPLATE/HYPERVISOR", "").lower() == "lxc"
    last = vm.find("HISTORY_RECORDS/HISTORY[last()]")
    last_host = last.findtext("HID") if last is not None else None

    def rank(host: Element) -> tuple[bool, ...]:
        return (
            host.findtext("STATE") != _OFFLINE,
            not clusters or host.findtext("CLUSTER_ID") in clusters,
            host.findtext("ID") == last_host,
            (host.findtext("VM_MAD") == "lxc") == is_container,
            host.findtext("STATE") == _MONITORED,
        )

    if (host := max(cloud.list_hosts(), key=rank, default=None)) is None:
        raise TrialError("the zone has no host")
    datastore = int(last.findtext("DS_ID", "-1")) if last is not None else -1
    cloud.call(
        "vm.deploy", int(vm.findtext("ID", "")), int(host.findtext("ID", "")), False, datastore, ""
    )


def _parse_definition(text: str) -> Element:
    """A VM's ``RAW`` data can make it invalid, which only the hypervisor would notice."""
    definition = Element("definition")
    try:
        definition.append(ElementTree.fromstring(text))  # noqa: S314 - of the operator's own oned
    except ElementTree.ParseError:
        ElementTree.SubElement(definition, "invalid").text = text
    for domain in definition.iterfind("domain"):
        _sort_devices(domain)
    return definition


def _sort_devices(domain: Element) -> None:
    """Join the lists of devices, as libvirt does, and name each device by what it is."""
    devices = Element("devices")
    for listed in domain.findall("devices"):
        devices.extend(listed)
        domain.remove(listed)
    for device in devices:
        if device.tag == "disk":
            device.tag = device.get("device", "disk")
        elif device.tag == "controller":
            device.tag = f"{device.get('type')}-controller"
    domain.append(devices)


def terminate(cloud: Cloud, vm_id: int) -> None:
    """End a VM, so that the next trial finds its addresses, images and quotas free."""
    try:
        cloud.call("vm.action", "terminate-hard", vm_id)
    except TrialError:
        cloud.call("vm.recover", vm_id, _DELETE)
    for _ in polling(cloud, "the termination"):
        if name_state(cloud.read("vm", vm_id)) == "DONE":
            return
