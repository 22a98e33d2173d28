"""Finds what keeps a libvirt host from running new nodes. Pure."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.core.config.kvm import IMAGES, KvmConfig, KvmInterface, host_name
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Requirement
from onebaton.core.util.plural import plural
from onebaton.machines.platform.kvm.libvirt import HostFacts, Pool
from onebaton.machines.platform.placement import LEAST_DISK_GIB, check_memory

#: Types of pools whose volumes are files in a directory.
FILE_POOLS = ("dir", "fs", "netfs")
#: Modes of a libvirt network that give each host a private segment.
_PRIVATE_MODES = ("nat", "route", "open", "isolated")
#: The first releases of libvirt with virtiofs, and with VLAN tags on a Linux bridge.
_VIRTIOFS, _BRIDGE_VLAN = (6, 2), (11, 0)

_pool = Requirement.POOL.unmet
_network = Requirement.NETWORK.unmet


@dataclass(frozen=True, slots=True)
class Preflight:
    """One host, and the change on it.

    :param added: the number of nodes that it gets.
    :param replaced: the number of its running nodes that make room for new ones.
    """

    settings: KvmConfig
    uri: str
    facts: HostFacts
    added: int
    replaced: int = 0

    @property
    def name(self) -> str:
        return host_name(self.uri)

    def find_problems(self) -> Iterator[Finding]:
        yield from self._check_virtualisation()
        yield from self._check_pool()
        if self.settings.bridge is None:
            yield from self._check_network()
        for link in self.settings.bridged:
            yield from self._check_bridge(link)
        yield from self._check_memory()

    def _virsh(self, *words: str) -> str:
        return f"`{shlex.join(['virsh', '-c', self.uri, *words])}`"

    @property
    def _libvirt(self) -> str:
        return "it has libvirt {}.{}".format(*self.facts.version)

    def _check_virtualisation(self) -> Iterator[Finding]:
        if not self.facts.has_kvm and not self.settings.emulated:
            yield Requirement.KVM.unmet(
                "no-kvm",
                f"{self.name} has no KVM",
                "libvirt offers no x86-64 machine of the type kvm there",
                "Enable virtualisation in its firmware and load the module kvm_intel or kvm_amd. "
                "For a test, set platform.emulated.",
            )
        if self.settings.shares and self.facts.version < _VIRTIOFS:
            yield Requirement.KVM.unmet(
                "no-virtiofs",
                f"{self.name} cannot share directories: virtiofs needs libvirt 6.2",
                self._libvirt,
                "Replace platform.shares by inventory.declared.mounts.",
            )

    def _check_pool(self) -> Iterator[Finding]:
        pool, wanted = self.facts.pool, self.settings.pool
        other = f"set platform.pool to a directory, such as {IMAGES}"
        if pool is None and wanted.startswith("/"):
            what = f"{self.name} has no directory {wanted}"
            yield _pool("pool-missing", what, "libvirt cannot open it", f"Create it, or {other}.")
        elif pool is None:
            what = f"{self.name} has no storage pool {wanted}"
            yield _pool("pool-missing", what, "libvirt does not list it", f"Define it, or {other}.")
        elif pool.type not in FILE_POOLS:
            yield _pool(
                "pool-type",
                f"the storage pool {pool.name} of {self.name} does not hold files",
                f"its type is {pool.type}",
                f"Name a pool of the type {', '.join(FILE_POOLS)}, or {other}.",
            )
        elif not pool.is_active:
            yield _pool(
                "pool-inactive",
                f"the storage pool {pool.name} of {self.name} is not active",
                f"it is on {pool.path}",
                f"Start it: {self._virsh('pool-start', pool.name)}.",
            )
        else:
            yield from self._check_directory(pool)

    def _check_directory(self, pool: Pool) -> Iterator[Finding]:
        user, group = self.facts.qemu_ids
        if pool.access is not None and user != 0:
            owner, owning_group, mode = pool.access
            # libvirt does not show the user's further groups, which may give access.
            if not mode & (0o100 if owner == user else 0o010 if owning_group == group else 0o001):
                yield _pool(
                    "pool-permissions",
                    f"QEMU on {self.name} cannot enter {pool.path}",
                    f"it runs as {user}:{group}; the directory has the owner "
                    f"{owner}:{owning_group} and the mode {mode:04o}",
                    f"Run `chmod a+x {shlex.quote(pool.path)}` there, then "
                    f"{self._virsh('pool-refresh', pool.name)} if it is a pool.",
                    blocks=owner == user or not mode & 0o010,
                )
        free_gib, size_gib = pool.available_bytes / (1 << 30), self.settings.disk_gib
        if free_gib < (self.added - self.replaced) * size_gib:
            yield _pool(
                "pool-space",
                f"{pool.path} on {self.name} is too small for {plural(self.added, 'new disk')}",
                f"{free_gib:.1f} GiB are free, and each disk grows up to {size_gib} GiB",
                "Free space there, or change platform.pool or platform.disk_gib. A node is paused "
                "when its host's disk is full.",
                blocks=free_gib < self.added * LEAST_DISK_GIB,
            )

    def _check_network(self) -> Iterator[Finding]:
        network, name = self.facts.network, self.settings.network
        bridge = "Set platform.bridge to the bridge that carries network.subnet"
        if network is None:
            what = f"{self.name} has no libvirt network {name}"
            yield _network("network-missing", what, "libvirt does not list it", f"{bridge}.")
        elif network.mode in _PRIVATE_MODES and len({*self.settings.hosts}) > 1:
            yield _network(
                "network-private",
                f"the libvirt network {name} of {self.name} does not reach the other hosts",
                f"its mode is {network.mode}: each host has a segment of its own, and the virtual "
                "IP cannot move between them",
                f"{bridge}.",
            )
        elif not network.is_active:
            yield _network(
                "network-inactive",
                f"the libvirt network {name} of {self.name} is not active",
                f"its mode is {network.mode}",
                f"Start it: {self._virsh('net-start', name)}.",
            )

    def _check_bridge(self, link: KvmConfig | KvmInterface) -> Iterator[Finding]:
        name, bridges = str(link.bridge), self.facts.bridges
        if link.vlan and not link.openvswitch and self.facts.version < _BRIDGE_VLAN:
            yield _network(
                "bridge-vlan",
                f"{self.name} cannot tag a port of the Linux bridge {name}: that needs libvirt 11",
                self._libvirt,
                f"Name a bridge that holds the host's interface of VLAN {link.vlan}, and remove "
                "`vlan`. For a bridge of Open vSwitch, set `openvswitch: true`.",
            )
        if bridges is None:
            yield _network(
                "bridge-unknown",
                f"it is unknown whether {self.name} has the bridge {name}",
                "libvirt shows no interfaces there",
                "Check it with `ip link`, or start virtinterfaced.socket there.",
                blocks=False,
            )
        elif (bridge := bridges.get(name)) is None:
            yield _network(
                "bridge-missing",
                f"{self.name} has no bridge {name}",
                "libvirt does not list it",
                "Create it permanently in the host's network configuration, or name another. "
                "OpenNebula removes a bridge that it has created when its last VM ends.",
            )
        elif bridge.is_linux_bridge == bool(link.openvswitch):
            yield _network(
                "bridge-type",
                f"{name} on {self.name} is {'a' if link.openvswitch else 'no'} Linux bridge",
                f"`openvswitch` is {'set' if link.openvswitch else 'not set'}",
                "Name a bridge, and set `openvswitch: true` only for one of Open vSwitch.",
            )
        elif link.mtu and bridge.mtu and link.mtu > bridge.mtu:
            yield _network(
                "bridge-mtu",
                f"the bridge {name} on {self.name} would drop the nodes' large packets",
                f"its MTU is {bridge.mtu}, and `mtu` is {link.mtu}",
                "Lower `mtu`, or raise that of the bridge and of its uplink.",
            )

    def _check_memory(self) -> Iterator[Finding]:
        needed = (self.added - self.replaced) * self.settings.memory_mib
        yield from check_memory(self.name, self.added, needed, self.facts.available_mib)
