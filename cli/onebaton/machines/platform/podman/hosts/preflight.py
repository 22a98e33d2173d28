"""Finds what keeps a podman host from running new nodes. Pure."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import IPv4Network

from onebaton.core.config.podman import UPLOADS, HostVolume, PodmanConfig, PodmanLink
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Requirement
from onebaton.core.util.plural import plural
from onebaton.machines.platform.placement import LEAST_DISK_GIB, check_memory
from onebaton.machines.platform.podman.hosts.survey import Device, Directory, HostFacts

OLDEST_PODMAN, NEWEST_MAJOR = (3, 4), 5
#: ``podman load`` keeps the image's archive in /var/tmp.
ARCHIVE_MIB = 3072
#: oneadmin's uid and gid in OpenNebula's packages.
ONEADMIN = 9869
#: The id of the finding that one command removes.
PACKAGES_MISSING = "packages-missing"
_PACKAGES = {
    "apt-get": {"arping": "iputils-arping", "nft": "nftables", "sysctl": "procps"},
    "dnf": {"arping": "iputils", "nft": "nftables", "sysctl": "procps-ng"},
    "zypper": {"arping": "iputils", "nft": "nftables", "sysctl": "procps"},
}
#: The SELinux boolean that opens a file system to containers, by the start of its type.
_BOOLEANS = {
    "nfs": "virt_use_nfs",
    "cifs": "virt_use_samba",
    "ceph": "container_use_cephfs",
    "fuse": "virt_sandbox_use_fusefs",
}
_OTHER_PLATFORM = "Name another machine in platform.hosts, or use the platform kvm."

_podman = Requirement.PODMAN.unmet
_network = Requirement.NETWORK.unmet
_mounts = Requirement.MOUNTS.unmet


@dataclass(frozen=True, slots=True)
class Preflight:
    """One host, and the change on it.

    :param architecture: the image's, as ``uname -m`` prints it.
    :param added: the number of nodes that it gets.
    :param replaced: the number of its running nodes that make room for new ones.
    """

    settings: PodmanConfig
    subnet: IPv4Network
    architecture: str
    name: str
    facts: HostFacts
    added: int
    replaced: int = 0

    def find_problems(self) -> Iterator[Finding]:
        yield from self._check_system()
        yield from self._check_podman()
        yield from self._check_memory()
        yield from self._check_disk()
        yield from self._check_link(self.settings, self.subnet)
        for link in self.settings.interfaces:
            yield from self._check_link(link, link.addresses.a[0].network)
        for volume in self.settings.mounts:
            yield from self._check_volume(volume, self.facts.directories[volume.directory])
            yield from self._check_owner(volume.directory)
        if self.facts.enforces_selinux:
            yield from self._check_selinux()

    def _check_system(self) -> Iterator[Finding]:
        facts, what = self.facts, f"{self.name} cannot run system containers"
        if facts.architecture != self.architecture:
            evidence = f"it is {facts.architecture}, and images are baked on {self.architecture}"
            yield _podman("architecture", what, evidence, "Run onebaton on a machine of its type.")
        if not facts.has_systemd:
            yield _podman("no-systemd", what, "systemd does not run there", _OTHER_PLATFORM)
        if not facts.has_namespaces:
            evidence = "root cannot create a network namespace with a veth pair there"
            yield _podman("no-namespaces", what, evidence, _OTHER_PLATFORM)
        if not facts.can_limit_memory:
            remedy = "Remove cgroup_disable=memory from its kernel's command line, and reboot it."
            evidence = "its control groups have no memory controller"
            yield _podman("no-memory-controller", what, evidence, remedy)

    def _check_podman(self) -> Iterator[Finding]:
        facts = self.facts
        version = facts.podman or facts.offered_podman
        numbers = tuple(map(int, re.findall(r"\d+", version)[:2]))
        if version and not OLDEST_PODMAN <= numbers < (NEWEST_MAJOR + 1,):
            yield _podman(
                "podman-version",
                f"{self.name} needs podman 3.4 to 5.x",
                f"it has {version}" if facts.podman else f"its repositories have {version}",
                "Debian 12 and 13, Ubuntu 22.04 and 24.04, and RHEL 8.8 to 10 have such a version. "
                f"{_OTHER_PLATFORM}",
            )
        elif facts.podman_error:
            what, remedy = f"podman does not work on {self.name}", "Fix `podman info` there."
            yield _podman("podman-broken", what, facts.podman_error, remedy)
        else:
            yield from self._check_packages()

    def _check_packages(self) -> Iterator[Finding]:
        facts = self.facts
        if tools := [*([] if facts.podman else ["podman"]), *facts.missing_tools]:
            names = " ".join(_PACKAGES.get(facts.package_manager, {}).get(t, t) for t in tools)
            what = f"{self.name} lacks packages"
            yield _podman(PACKAGES_MISSING, what, names, self._advise_installing(names))
        # create-node.sh tries the runtime with the image, and takes runc if it has to.
        if facts.needs_runc:
            yield _podman(
                "runtime-too-old",
                f"the container runtime of {self.name} cannot run an image of Debian 13",
                "its crun is older than 1.0, and forbids the system call fchmodat2",
                self._advise_installing("runc"),
                blocks=False,
            )

    def _advise_installing(self, names: str) -> str:
        manager = self.facts.package_manager
        return f"Run there: `{manager} install {names}`." if manager else f"Install {names}."

    def _check_memory(self) -> Iterator[Finding]:
        each_mib, facts = self.settings.memory_mib, self.facts
        if (both_mib := 2 * self.added * each_mib) > facts.total_mib:
            yield Requirement.MEMORY.unmet(
                "memory-for-both",
                f"{self.name} lacks the memory for two generations of nodes",
                f"they need {both_mib} MiB during an upgrade, and it has {facts.total_mib} MiB",
                "Add memory, lower platform.memory_mib, or add hosts to platform.hosts.",
            )
        else:
            needed_mib = (self.added - self.replaced) * each_mib
            yield from check_memory(self.name, self.added, needed_mib, facts.available_mib)

    def _check_disk(self) -> Iterator[Finding]:
        facts = self.facts
        nodes_mib = self.added * LEAST_DISK_GIB * 1024
        if facts.has_one_disk:
            needs = [(facts.storage, facts.storage_mib, nodes_mib + ARCHIVE_MIB)]
        else:
            needs = [(facts.storage, facts.storage_mib, nodes_mib)]
            needs.append(("/var/tmp", facts.temporary_mib, ARCHIVE_MIB))  # noqa: S108 - only measured
        for path, free_mib, needed_mib in needs:
            if free_mib < needed_mib:
                yield Requirement.POOL.unmet(
                    "disk-space",
                    f"{path} on {self.name} is too small for {plural(self.added, 'new node')}",
                    f"{needed_mib} MiB are needed, and {free_mib} MiB free",
                    "Free space there, or mount a larger file system.",
                )

    def _check_link(self, link: PodmanLink, subnet: IPv4Network) -> Iterator[Finding]:
        device, named = self.facts.find_device(link, subnet), link.bridge or link.macvlan
        if device is None:
            yield _network(
                "interface-missing",
                f"{self.name} has no interface {named or f'with an address in {subnet}'}",
                f"it has {', '.join(sorted(self.facts.devices))}",
                f"Set `bridge` or `macvlan` to the host's interface that carries {subnet}.",
            )
        elif device.master:
            what = f"{device.name} on {self.name} cannot carry nodes"
            evidence = f"it is a port of {device.master}"
            yield _network("interface-enslaved", what, evidence, "Name its bridge or bond instead.")
        elif named and bool(link.macvlan) != (device.kind == "macvlan"):
            wrong, right = ("macvlan", "bridge") if link.macvlan else ("bridge", "macvlan")
            what = f"{named} on {self.name} is {'a' if link.macvlan else 'no'} bridge"
            yield _network("bridge-type", what, f"`{wrong}` names it", f"Set `{right}` instead.")
        else:
            yield from self._check_device(link, device)

    def _check_device(self, link: PodmanLink, device: Device) -> Iterator[Finding]:
        if link.vlan and not device.can_tag:
            yield _network(
                "bridge-vlan",
                f"the bridge {device.name} on {self.name} cannot tag a port",
                "its vlan_filtering is off",
                f"Name the host's interface of VLAN {link.vlan}, and remove `vlan`.",
            )
        if link.mtu and link.mtu > device.mtu:
            yield _network(
                "bridge-mtu",
                f"{device.name} on {self.name} would drop the nodes' large packets",
                f"its MTU is {device.mtu}, and `mtu` is {link.mtu}",
                "Lower or remove `mtu`.",
            )

    def _check_volume(self, volume: HostVolume, directory: Directory) -> Iterator[Finding]:
        path = volume.directory
        is_shared = len(self.settings.hosts) > 1 and volume.mount_point != UPLOADS
        remedy = "Mount the shared storage there, or correct platform.volumes."
        if directory.state == "missing":
            evidence = "it does not exist, or its file server does not answer"
            yield _mounts("volume-missing", f"{self.name} lacks {path}", evidence, remedy)
        elif directory.state == "unmounted":
            what = f"{directory.mount_point} is not mounted on {self.name}"
            yield _mounts("volume-unmounted", what, f"/etc/fstab lists it for {path}", remedy)
        elif directory.state == "denied":
            above = directory.mount_point
            yield _mounts(
                "volume-denied",
                f"root on {self.name} cannot pass {path} to a node",
                f"it has no permission to enter {above}, as with root_squash",
                f"Use the volume {above}:{above}, with a link in inventory.declared.links.",
            )
        elif directory.state == "local" and is_shared and not volume.is_read_only:
            what = f"{path} on {self.name} is not shared with the other hosts"
            evidence = f"it is on the local {directory.file_system} at {directory.mount_point}"
            yield _mounts("volume-local", what, evidence, remedy)

    def _check_owner(self, path: str) -> Iterator[Finding]:
        """An ACL or a script of the image may give access, so the node's own check decides."""
        owner = self.facts.owners.get(path)
        if owner is None or owner.uid == ONEADMIN:
            return
        may_enter = owner.mode & (0o010 if owner.gid == ONEADMIN else 0o001)
        if owner.user == "oneadmin" or not may_enter:
            yield _mounts(
                "volume-owner",
                f"oneadmin on the nodes may have no access to {path} on {self.name}",
                f"its owner has the uid {owner.uid}, its mode is {owner.mode:04o}, and "
                f"OpenNebula's packages give oneadmin the uid {ONEADMIN}",
                "Change the owner, or change oneadmin's uid with a script in image.scripts.",
                blocks=False,
            )

    def _check_selinux(self) -> Iterator[Finding]:
        needed = {"container_manage_cgroup"}
        for path, directory in self.facts.directories.items():
            if not directory.file_system or ":container_file_t:" in directory.selinux_label:
                continue
            kinds = [kind for kind in _BOOLEANS if directory.file_system.startswith(kind)]
            needed.update(_BOOLEANS[kind] for kind in kinds)
            if not kinds:
                yield _mounts(
                    "selinux-label",
                    f"SELinux on {self.name} keeps containers out of {path}",
                    f"its label is {directory.selinux_label}",
                    f"Run there: `chcon -R -t container_file_t {shlex.quote(path)}`.",
                )
        if off := sorted(needed & self.facts.booleans_off):
            yield _podman(
                "selinux-boolean",
                f"SELinux on {self.name} restricts the nodes",
                f"these booleans are off: {', '.join(off)}",
                f"Run there: `setsebool -P {' '.join(f'{name}=on' for name in off)}`.",
            )
