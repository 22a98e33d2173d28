"""The section ``platform`` of ``cluster.yaml`` for ``kind: kvm``."""

from typing import Annotated, Literal
from urllib.parse import urlsplit

from pydantic import Field

from onebaton.core.config.inventory import AbsolutePath
from onebaton.core.config.types import DeviceName, Interface, Line, Many, Seconds, Section, Some

#: Every libvirt host has this directory, with the right SELinux label.
IMAGES = "/var/lib/libvirt/images"

Vlan = Annotated[int, Field(ge=1, le=4094)]
Mtu = Annotated[int, Field(ge=1280, le=65535)]


class InterfaceAddresses(Section):
    """An address with its prefix for each one in network.generations, in the same order."""

    a: Many[Interface]
    """Addresses of generation a, e.g. [10.1.0.11/24, 10.1.0.12/24, 10.1.0.13/24]."""
    b: Many[Interface]
    """Addresses of generation b."""


class KvmInterface(Section):
    """A further network interface of each node."""

    bridge: DeviceName
    """Host bridge that it is connected to."""
    openvswitch: bool = False
    """The bridge is one of Open vSwitch."""
    vlan: Vlan | None = None
    """VLAN tag of its port on the bridge."""
    mtu: Mtu | None = None
    """Its MTU; at most that of the bridge. Default: 1500."""
    addresses: InterfaceAddresses


class KvmShare(Section):
    """A directory of the hosts that each node mounts by virtiofs."""

    source: AbsolutePath
    """The directory on each host. It must be shared storage if there are several hosts."""
    path: AbsolutePath
    """The mount point on the nodes."""


class KvmConfig(Section):
    """Nodes are virtual machines of libvirt, on one or more hosts."""

    kind: Literal["kvm"]
    """The platform: podman, aws, kvm or module."""
    hosts: Some[Line]
    """libvirt URIs, e.g. qemu+ssh://root@kvm1/system. A generation is spread over the hosts."""
    bridge: DeviceName | None = None
    """Host bridge that the nodes' eth0 is connected to."""
    network: Line = "default"
    """libvirt network to use if there is no bridge."""
    openvswitch: bool | None = None
    """The bridge is one of Open vSwitch."""
    vlan: Vlan | None = None
    """VLAN tag of the nodes' ports. Needs Open vSwitch, or libvirt 11."""
    mtu: Mtu | None = None
    """MTU of the nodes' eth0; at most that of the bridge. Default: 1500."""
    interfaces: Many[KvmInterface] = ()
    """Further interfaces, which become eth1, eth2 and so on, e.g. [{bridge: br-storage, mtu: 9000,
    addresses: {a: [10.1.0.11/24], b: [10.1.0.21/24]}}]. Clones do not get them."""
    shares: Many[KvmShare] = ()
    """Host directories to mount by virtiofs, e.g. [{source: /srv/images, path:
    /var/lib/one/datastores/1}]. Clones do not get them."""
    pool: Line = "default"
    """Where the disks go on each host: the name of a libvirt storage pool that holds files, or a
    directory such as /var/lib/libvirt/images, which needs no pool to be defined."""
    memory_mib: int = Field(default=4096, ge=1024)
    """Memory of a node, in MiB."""
    vcpus: int = Field(default=2, ge=1)
    """Number of processors of a node."""
    disk_gib: int = Field(default=40, ge=8)
    """Size of a node's disk, in GiB."""
    emulated: bool = False
    """Emulate the processor, and raise all deadlines: slow, for tests on hosts without KVM."""
    apply_s: Seconds = 1800.0
    """Timeout of changes to the nodes, in seconds."""

    @property
    def bridged(self) -> "tuple[KvmConfig | KvmInterface, ...]":
        """The settings of each interface that is connected to a bridge."""
        return (*([self] if self.bridge else []), *self.interfaces)

    @property
    def interface_names(self) -> tuple[str, ...]:
        """The nodes' interfaces, as their kernel names them."""
        return tuple(f"eth{number}" for number in range(1 + len(self.interfaces)))


def host_name(uri: str) -> str:
    """A host's name for messages: the machine in its URI, or else the URI."""
    return urlsplit(uri).hostname or uri
