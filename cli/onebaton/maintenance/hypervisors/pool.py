"""The port ``HostPool``, by XML-RPC."""

import itertools
import math
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from xml.etree.ElementTree import Element

from onebaton.checks.cloud.canary import HostCanary
from onebaton.checks.cloud.survey import is_machine
from onebaton.core.model.world import Member
from onebaton.core.series.catalogue import first_with, has_trait
from onebaton.core.series.model import Trait
from onebaton.core.util.lists import grouped
from onebaton.machines.oned.answer_xml import stream_objects
from onebaton.machines.oned.api import DONE, PAGE, OneZone, lcm_state_name, vm_state, vm_state_name
from onebaton.maintenance.hypervisors.datastores import choose_datastore
from onebaton.maintenance.hypervisors.model import Host, HostState, Vm
from onebaton.maintenance.hypervisors.ports import HostPool
from onebaton.upgrade.rollout.steps.step import StepContext

#: By STATE of a host.
_STATES: Sequence[HostState] = (
    *("init", "on", "on", "error", "disabled", "error", "init", "disabled", "offline"),
)
#: Arguments of ``one.host.status``.
_ENABLE, _DISABLE = 0, 1
#: STATE of a VM.
_ACTIVE = 3
#: ACTION of a history record that no user has ended: none, and the monitoring.
_NO_USER = ("0", "44")
#: Releases without it can lose data in such a migration.
_THIN_LVM: Trait = "safe live migration on thin LVM"


@dataclass(frozen=True, slots=True)
class OneHostPool(HostPool):
    """``canary_s`` is the timeout of each state of a canary VM."""

    api: OneZone
    canary_s: float

    def list_hosts(self, leader: Member) -> Sequence[Host]:
        clusters = self._read(leader, "CLUSTER", "clusterpool.info")
        inherited = {c.findtext("ID"): _attributes_in(c, "TEMPLATE/*") for c in clusters}
        hosts = filter(is_machine, self._read(leader, "HOST", "hostpool.info"))
        found = (parse_host(h, inherited.get(h.findtext("CLUSTER_ID"), {})) for h in hosts)
        ordered = sorted(found, key=lambda host: host.id)
        return mark_bridges(ordered, self._read(leader, "DATASTORE", "datastorepool.info"))

    def read_host(self, leader: Member, host: int) -> Host:
        return parse_host(next(self._read(leader, "HOST", "host.info", host, False)), {})

    def set_enabled(self, leader: Member, host: int, *, is_enabled: bool) -> None:
        status = _ENABLE if is_enabled else _DISABLE
        self.api.request(leader.server.endpoint, "host.status", host, status)

    def list_vms(self, leader: Member, *, in_full: bool = False) -> Sequence[Vm]:
        method = "vmpool.infoextended" if in_full else "vmpool.info"
        vms: dict[int, Vm] = {}
        for start in itertools.count(0, PAGE):
            # -2: of all users; a negative end is the size of a page.
            listed = self._read(leader, "VM", method, -2, start, -PAGE, _ACTIVE)
            page = [parse_vm(vm, leader.version or "") for vm in listed]
            vms |= {vm.id: vm for vm in page}
            if len(page) < PAGE:
                break
        return [*vms.values()]

    def read_vm(self, leader: Member, vm: int) -> Vm:
        return parse_vm(next(self._read(leader, "VM", "vm.info", vm)), leader.version or "")

    def migrate(self, leader: Member, vm: int, host: int) -> None:
        # Live, within the host's capacity, on the same datastore.
        self.api.request(leader.server.endpoint, "vm.migrate", vm, host, True, True, -1, 0)

    def run_canary(self, ctx: StepContext, leader: Member, host: Host, template: str) -> bool:
        canary = HostCanary(ctx, self.api, leader.server.endpoint, template, self.canary_s)
        return canary.run_on(host.id, host.cluster_id, choose_datastore)

    def remove_canaries(self, ctx: StepContext, leader: Member) -> None:
        HostCanary(ctx, self.api, leader.server.endpoint, "", self.canary_s).remove_older(math.inf)

    def _read(self, leader: Member, tag: str, method: str, *values: object) -> Iterator[Element]:
        answer = self.api.request(leader.server.endpoint, method, *values)
        return stream_objects(answer, method, tag)


def parse_host(host: Element, inherited: Mapping[str, str]) -> Host:
    """Parse a host. ``inherited`` has the attributes of its cluster."""

    def number(path: str) -> int:
        return int(host.findtext(path) or 0)

    return Host(
        id=number("ID"),
        name=host.findtext("NAME", ""),
        state=_STATES[number("STATE")],
        cluster=host.findtext("CLUSTER", ""),
        cluster_id=number("CLUSTER_ID"),
        driver=host.findtext("VM_MAD", ""),
        monitor=host.findtext("IM_MAD", ""),
        vms=frozenset(int(vm.text or 0) for vm in host.iterfind("VMS/ID")),
        free_kib=number("HOST_SHARE/MAX_MEM") - number("HOST_SHARE/MEM_USAGE"),
        free_cpu=number("HOST_SHARE/MAX_CPU") - number("HOST_SHARE/CPU_USAGE"),
        reported_at=number("MONITORING/TIMESTAMP"),
        error=_one_line(host.findtext("TEMPLATE/ERROR", "")),
        attributes={**inherited, **_attributes_in(host, "*", "HOST_SHARE/*", "TEMPLATE/*")},
    )


def mark_bridges(hosts: Sequence[Host], datastores: Iterable[Element]) -> list[Host]:
    """A bridge that is no host is never disabled, so its datastore needs no care."""
    names = {host.name for host in hosts}
    lists = (
        (store.findtext("NAME", ""), {*store.findtext("TEMPLATE/BRIDGE_LIST", "").split()})
        for store in datastores
    )
    bridged = grouped(
        (host, store) for store, listed in lists if listed <= names for host in listed
    )
    return [replace(host, bridged=(*bridged.get(host.name, ()),)) for host in hosts]


def _attributes_in(element: Element, *paths: str) -> dict[str, str]:
    leaves = (leaf for path in paths for leaf in element.iterfind(path) if leaf.text)
    return {sys.intern(leaf.tag): sys.intern(leaf.text or "") for leaf in leaves}


def parse_vm(vm: Element, release: str = "") -> Vm:
    """Parse a VM. ``release`` is that of the drivers which would migrate it."""
    state, lcm_state = int(vm.findtext("STATE", "")), int(vm.findtext("LCM_STATE", ""))
    name = lcm_state_name(lcm_state) if state == _ACTIVE else vm_state_name(state)
    history = sorted(vm.iterfind("HISTORY_RECORDS/*"), key=lambda r: int(r.findtext("SEQ") or 0))
    # Right after one.vm.migrate, a VM is still RUNNING, and has a record that has not begun.
    is_leaving = name == "RUNNING" and len(history) > 1 and history[-1].findtext("STIME") == "0"
    is_busy = is_leaving or vm_state(state, lcm_state) is not None
    ends = (r.findtext("ETIME") for r in history if r.findtext("ACTION", "0") not in _NO_USER)
    operated_at = max((int(end or 0) for end in ends), default=0)
    requirements = ("TEMPLATE/AUTOMATIC_REQUIREMENTS", "USER_TEMPLATE/SCHED_REQUIREMENTS")
    is_running = is_busy or name == "RUNNING"
    return Vm(
        id=int(vm.findtext("ID", "")),
        name=vm.findtext("NAME", ""),
        host=int(history[-1].findtext("HID", "-1")) if history else -1,
        state=name,
        is_active=state == _ACTIVE,
        is_busy=is_busy,
        memory_kib=round(float(vm.findtext("TEMPLATE/MEMORY") or 0) * 1024),
        cpu=round(float(vm.findtext("TEMPLATE/CPU") or 0) * 100),
        requirements=tuple(filter(None, (vm.findtext(path, "").strip() for path in requirements))),
        obstacle=_find_obstacle(vm, release) if is_running else f"its state is {name}",
        operated_at=math.inf if is_busy or state == DONE else operated_at,
        error=_one_line(vm.findtext("USER_TEMPLATE/ERROR", "")),
    )


def _is_on_thin_lvm(vm: Element) -> bool:
    """A volatile disk may name no driver: it has that of the system datastore."""
    drivers = (*vm.iterfind("TEMPLATE/DISK/TM_MAD"), *vm.findall("HISTORY_RECORDS/*/TM_MAD")[-1:])
    flags = (flag.text or "" for flag in vm.iterfind("TEMPLATE/DISK/LVM_THIN_ENABLE"))
    return any(driver.text == "lvm" for driver in drivers) or "YES" in map(str.upper, flags)


def _find_obstacle(vm: Element, release: str) -> str:
    loses_data = _is_on_thin_lvm(vm) and not has_trait(release, _THIN_LVM)
    pinning = vm.findtext("TEMPLATE/TOPOLOGY/PIN_POLICY", "").upper()
    obstacles = {
        f"on thin LVM, a live migration can lose data before {first_with(_THIN_LVM)}": loses_data,
        "it has a PCI device": vm.find("TEMPLATE/PCI") is not None,
        "its CPUs are pinned": pinning not in ("", "NONE"),
        "it was imported": vm.findtext("TEMPLATE/IMPORTED") == "YES",
        "it is a container": vm.findtext("HISTORY_RECORDS/HISTORY/VM_MAD") == "lxc",
        "its VM group restricts its placement": vm.find("TEMPLATE/VMGROUP") is not None,
    }
    return next(filter(obstacles.get, obstacles), "")


def _one_line(text: str) -> str:
    return " ".join(text.split())[:300]
