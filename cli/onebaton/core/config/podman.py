"""The section ``platform`` of ``cluster.yaml`` for ``kind: podman``."""

from posixpath import normpath
from typing import Literal, NamedTuple, Self

from pydantic import Field, model_validator

from onebaton.core.config.hypervisors import HostSshConfig
from onebaton.core.config.inventory import is_below
from onebaton.core.config.kvm import InterfaceAddresses, Mtu, Vlan
from onebaton.core.config.types import DeviceName, HostName, Many, Section, Volume

HOSTED_MEMORY_MIB = 4096
#: Where FireEdge and the drivers put the files that users upload.
UPLOADS = "/var/tmp"  # noqa: S108 - on a node


class HostVolume(NamedTuple):
    """An entry of ``platform.volumes``."""

    directory: str
    mount_point: str
    is_read_only: bool

    @classmethod
    def parse(cls, entry: str) -> Self:
        directory, mount_point, *options = entry.split(":")
        return cls(directory, normpath(f"/{mount_point.lstrip('/')}"), options == ["ro"])


class PodmanInterface(Section):
    """A further network interface of each node."""

    bridge: DeviceName | None = None
    """Host bridge that it is connected to. Default: the host's interface in its subnet."""
    macvlan: DeviceName | None = None
    """Host interface that it is connected to by macvlan, instead of a bridge."""
    vlan: Vlan | None = None
    """VLAN tag of its port on the bridge."""
    mtu: Mtu | None = None
    """Its MTU. Default: that of the host's interface."""
    addresses: InterfaceAddresses


class PodmanConfig(Section):
    """Nodes are system containers: on your Linux machines, or on this one for a test."""

    kind: Literal["podman"] = "podman"
    """The platform: podman, aws, kvm or module."""
    hosts: Many[HostName] = ()
    """Names or addresses of the machines that run the nodes, e.g. the old front-ends. A generation
    is spread over them. Default: this machine, on a private network."""
    ssh: HostSshConfig = HostSshConfig()
    bridge: DeviceName | None = None
    """Linux or Open vSwitch bridge of the hosts that the nodes' eth0 is connected to. Default: each
    host's interface in network.subnet, as a bridge or by macvlan."""
    macvlan: DeviceName | None = None
    """Interface of the hosts that eth0 is connected to by macvlan, e.g. bond0.100."""
    vlan: Vlan | None = None
    """VLAN tag of the nodes' ports on the bridge."""
    mtu: Mtu | None = None
    """MTU of the nodes' eth0. Default: that of the host's interface."""
    interfaces: Many[PodmanInterface] = ()
    """Further interfaces on hosts, which become eth1, eth2 and so on, e.g. [{macvlan: bond1,
    addresses: {a: [10.1.0.11/24], b: [10.1.0.21/24]}}]. Clones do not get them."""
    memory_mib: int = Field(default=1024, ge=256)
    """Memory limit of a node, in MiB. With `hosts`, the default is 4096."""
    volumes: Many[Volume] = ()
    """Directories of the hosts that all nodes share, as DIRECTORY:MOUNT_POINT, because containers
    cannot mount network file systems. Append :ro for a read-only one. Clones and a rehearsal's
    node do not get them."""

    @property
    def mounts(self) -> list[HostVolume]:
        return [*map(HostVolume.parse, self.volumes)]

    @model_validator(mode="after")
    def _memory_on_hosts(self) -> Self:
        if self.hosts and "memory_mib" not in self.model_fields_set:
            vars(self)["memory_mib"] = HOSTED_MEMORY_MIB  # it still counts as unset
        return self


#: The settings of one interface of a node.
PodmanLink = PodmanConfig | PodmanInterface
#: Settings that have no meaning without ``hosts``.
HOST_SETTINGS = ("ssh", "bridge", "macvlan", "vlan", "mtu", "interfaces")
#: Packages that need the kernel's file servers, mounts or block devices.
PRIVILEGED_PACKAGES = ("autofs", "multipath-tools", "nfs-kernel-server", "open-iscsi")
#: What two servers would overwrite for each other, and what the image has to provide.
_OWN_DIRECTORIES = (
    *("/var/lib/mysql", "/var/lib/onebaton", "/var/lib/one/.one", "/var/lib/one/remotes"),
    *("/etc/one", "/etc/onebaton", "/etc/mysql", "/usr/bin", "/usr/lib/one", "/run/one"),
)


def find_covered(mount_point: str) -> str:
    """A node's own directory that a volume at this mount point would cover; empty if none."""
    if is_below(mount_point, "/var/lib/mysql"):
        return "/var/lib/mysql"
    return next((own for own in _OWN_DIRECTORIES if is_below(own, mount_point)), "")
