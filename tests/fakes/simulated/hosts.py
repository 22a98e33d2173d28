"""Hypervisors behind the ports ``HostPool`` and ``HostMachines``. They object to each danger."""

import contextlib
import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace

from tests.fakes.cloud import FakeCloud
from tests.fakes.danger import insist
from tests.fakes.hypervisors import software, survey_of
from tests.fakes.simulated.cluster import SimulatedCluster

from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.survey import HostSoftware
from onebaton.core.series.catalogue import find_moved_drivers, is_older_series
from onebaton.maintenance.hypervisors.model import Host, Inspection, Machine, Vm

GIB = 1 << 20
BOOT_S, MIGRATION_S = 6.0, 2.0


@dataclass
class FakeHost:
    """A host and its machine.

    :ivar faults: which of its changes go wrong, e.g. ``install``. A canary VM fails after an
        upgrade with ``canary``, and always with ``bridge``.
    :ivar domains: those that are no VMs of OpenNebula.
    :ivar libvirt: the packages that it was last started with; ``agent`` likewise, the drivers.
    :ivar changes: all that were made to it, in order.
    """

    id: int
    state: str = "on"
    cluster_id: int = 0
    system: str = "debian 12"
    packages: str = "6.10.0"
    drivers: str = "6.10.0"
    libvirt: str = "6.10.0"
    agent: str = "6.10.0"
    memory_gib: int = 16
    is_front_end: bool = False
    is_held: bool = False
    needs_reboot: bool = False
    has_former_rules: bool = False
    keeps_former: bool = False
    bridged: tuple[str, ...] = ()
    up_at: float = 0.0
    inspection: Inspection = field(default_factory=Inspection)
    faults: set[str] = field(default_factory=set)
    domains: list[str] = field(default_factory=list)
    vms: set[int] = field(default_factory=set)
    changes: list[str] = field(default_factory=list)

    @property
    def name(self) -> str:
        return f"kvm{self.id}"

    @property
    def software(self) -> HostSoftware:
        found = software(self.system, self.packages)
        own = (("opennebula", self.packages),) * self.is_front_end
        return replace(found, packages=(*own, *found.packages))


class SimulatedHosts(FakeCloud):
    """``count`` hosts with ``vms`` VMs of 1 GiB each.

    :ivar while_installing: is called in the middle of each package step.
    :ivar busy_until: when the operation of a VM ends.
    """

    def __init__(self, cluster: SimulatedCluster, count: int, vms: int = 2) -> None:
        super().__init__()
        self.cluster, self.hosts = cluster, [FakeHost(number) for number in range(count)]
        self.vms = {n: Vm(n, f"vm{n}", n // vms, memory_kib=GIB) for n in range(count * vms)}
        for vm in self.vms.values():
            self.hosts[vm.host].vms.add(vm.id)
        self._pids = itertools.count()
        self.processes = {vm: next(self._pids) for vm in self.vms}
        self.busy_until: dict[int, float] = {}
        self.canaries = self.most_disabled = 0
        self.while_installing: Callable[[FakeHost], object] = lambda _host: None

    @property
    def ports(self) -> dict[str, object]:
        return {"host_pool": self, "host_machines": self, "cloud": self}

    def of_all(self, name: str) -> list:
        return [getattr(host, name) for host in self.hosts]

    def restart_vm(self, vm: int) -> None:
        self.processes[vm] = next(self._pids)

    def _is_up(self, host: FakeHost) -> bool:
        return self.cluster.clock.now() >= host.up_at

    def _log_in(self, machine: Machine) -> FakeHost:
        host = self.hosts[int(machine.ssh.address)]
        if not self._is_up(host):
            raise UnavailableError(f"{host.name} does not answer over ssh")
        return host

    @contextlib.contextmanager
    def _change(self, what: str, host: FakeHost) -> Iterator[None]:
        is_harmless = what in ("disable", "hold", "canary", "release")
        insist(is_harmless or host.state != "on", f"{what} on a host in service")
        with self.cluster.change(f"{what} {host.name}"):
            host.changes.append(what)
            yield
            is_denied = (
                find_moved_drivers(host.drivers, host.packages) and not host.has_former_rules
            )
            insist(not is_denied or is_harmless, f"{host.name} would lose a vTPM's state")

    def survey(self, leader, *, log_in):
        found = {h.name: h.software if self._is_up(h) else Unknown("down") for h in self.hosts}
        behind = (h.name for h in self.hosts if is_older_series(h.agent, leader.version))
        self.found = replace(survey_of(**found), behind=frozenset(behind))
        return super().survey(leader, log_in=log_in)

    # HostPool

    def list_hosts(self, leader):
        return [self.read_host(leader, host.id) for host in self.hosts]

    def read_host(self, leader, host):
        if self.cluster.oned_at(leader.server.endpoint) is None:
            raise UnavailableError(f"{leader.server.name} does not answer")
        found = self.hosts[host]
        is_reporting = self._is_up(found) and found.agent and "report" not in found.faults
        return Host(
            *(host, found.name, found.state, f"c{found.cluster_id}", found.cluster_id),
            vms=frozenset(found.vms),
            free_kib=found.memory_gib * GIB - sum(self.vms[vm].memory_kib for vm in found.vms),
            reported_at=int(self.cluster.clock.now()) if is_reporting else 0,
            attributes={"NAME": found.name},
            bridged=found.bridged,
        )

    def set_enabled(self, _leader, host, *, is_enabled):
        found = self.hosts[host]
        insist(found.state != "offline", "an offline host was brought back")
        with self._change("enable" if is_enabled else "disable", found):
            found.state = "on" if is_enabled else "disabled"
            is_whole = (found.libvirt, found.agent) == (found.packages, found.drivers)
            insist(is_whole or not is_enabled, f"{found.name} was enabled half upgraded")
            self.most_disabled = max(self.most_disabled, self.of_all("state").count("disabled"))

    def list_vms(self, leader, **_):
        return [self.read_vm(leader, vm) for vm in self.vms]

    def read_vm(self, _leader, vm):
        is_busy = self.cluster.clock.now() < self.busy_until.get(vm, 0.0)
        return replace(self.vms[vm], is_busy=True, state="MIGRATE") if is_busy else self.vms[vm]

    def migrate(self, leader, vm, host):
        source, target = self.hosts[self.vms[vm].host], self.read_host(leader, host)
        insist(target.state == "on", "a VM was migrated to a host out of service")
        insist(target.free_kib >= self.vms[vm].memory_kib, "a host was overcommitted")
        with self._change("migrate", source):
            self.busy_until[vm] = now = self.cluster.clock.now() + MIGRATION_S
            if "migrate" in source.faults:
                self.vms[vm] = replace(self.vms[vm], error="unable to connect")
                return
            source.vms.remove(vm)
            self.hosts[host].vms.add(vm)
            self.vms[vm] = replace(self.vms[vm], host=host, operated_at=now)

    def run_canary(self, _ctx, _leader, host, _template):
        with self._change("canary", self.hosts[host.id]):
            self.canaries += 1
        self.canaries -= 1
        found = self.hosts[host.id]
        if "bridge" in found.faults or ("canary" in found.faults and "agent" in found.changes):
            raise StepFailedError("deploy of VM 99: no bridge")
        return True

    def remove_canaries(self, _ctx, _leader):
        self.canaries = 0

    # HostMachines

    def read_drivers(self, leader):
        return leader.version

    def examine(self, _leader, hosts):
        def describe(host: FakeHost) -> Machine | Unknown:
            target = SshTarget(host.name, str(host.id))
            found = Machine(target, host.software, host.drivers, host.name, host.needs_reboot)
            found = replace(found, keeps_former=host.keeps_former)
            return found if self._is_up(host) else Unknown("No route to host")

        return {host.id: describe(self.hosts[host.id]) for host in hosts}

    def update_drivers(self, leader, hosts):
        for host in (self.hosts[one.id] for one in hosts):
            insist(not is_older_series(host.packages, leader.version), "the drivers cannot run")
            with self._change("copy", host):
                host.drivers = host.drivers if "copy" in host.faults else leader.version
            with self._change("agent", host):
                host.agent = host.drivers
        return {host.id: int(self.cluster.clock.now()) for host in hosts}

    def inspect(self, machine, _release):
        return replace(self._log_in(machine).inspection, domains=(*self.list_processes(machine),))

    def install(self, machine, release, _packages):
        host = self._log_in(machine)
        insist(not any(self.read_vm(None, vm).is_busy for vm in host.vms), "an operation runs")
        with self._change("install", host):
            host.packages = "0"
            self.while_installing(host)
            if "install" in host.faults:
                raise StepFailedError("apt exited with status 100", details=["E: no space left"])
            host.packages = release
        return ()

    def restart_libvirt(self, machine):
        with self._change("libvirt", host := self._log_in(machine)):
            insist(not any(self.read_vm(None, vm).is_busy for vm in host.vms), "an operation runs")
            host.libvirt, host.is_held = host.packages, False

    def list_processes(self, machine):
        host = self._log_in(machine)
        own = {f"one-{vm}": str(self.processes[vm]) for vm in host.vms}
        return own | dict.fromkeys(host.domains, "1")

    def reboot(self, machine):
        host = self._log_in(machine)
        insist(not host.vms, "a host was rebooted under its VMs")
        insist(self.cluster.raft.oneds.keys().isdisjoint(host.domains), "a server was rebooted")
        with self._change("reboot", host):
            host.up_at = self.cluster.clock.now() + (1e9 if "reboot" in host.faults else BOOT_S)
            host.needs_reboot, host.agent = False, ""

    def start_domains(self, machine, names):
        insist({*names} <= {*self._log_in(machine).domains}, "no such domain")

    def keep_former_drivers(self, _leader, machine, _move, *, is_installed):
        with self._change("keep", host := self._log_in(machine)):
            host.has_former_rules = True
            host.keeps_former |= is_installed

    def release_former_drivers(self, leader, machine):
        if (host := self._log_in(machine)).drivers == leader.version:
            with self._change("release", host):
                host.has_former_rules = host.keeps_former = False

    def hold_drivers(self, _leader, machine, _move):
        with self._change("hold", host := self._log_in(machine)):
            host.is_held = True
