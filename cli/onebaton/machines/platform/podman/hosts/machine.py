"""Describes a node to its podman host: its interfaces, its unit's program, and its container."""

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from ipaddress import IPv4Interface

from onebaton.core import shell
from onebaton.core.config.podman import PodmanConfig, PodmanLink
from onebaton.core.config.schema import NetworkConfig, UplinkConfig
from onebaton.core.model.node import NodeSpec
from onebaton.core.templates import part
from onebaton.machines.platform.placement import derive_mac, further_address
from onebaton.machines.platform.podman.hosts.survey import HostFacts

RUNTIME = "/run/onebaton-nodes"
#: podman's default of 2048 leaves each unit about 300 threads and processes.
MAX_TASKS = 32768


@dataclass(frozen=True, slots=True)
class HostedMachine:
    """A new node on a host that has passed the pre-flight; a clone's is behind a router."""

    settings: PodmanConfig
    network: NetworkConfig
    spec: NodeSpec
    facts: HostFacts
    router: UplinkConfig | None = None

    def describe(self, created_at: float) -> dict[str, object]:
        """The node's entry in the module's variable ``machines``."""
        runtime = f"{RUNTIME}/{self.spec.name}"
        sysctls = part("packer", "files/etc/sysctl.d/90-onebaton.conf").read_text()
        # A former leader then passes clients on to the next. It must not connect two networks.
        sysctls += f"net.ipv4.ip_forward = {int(not self.settings.interfaces)}\n"
        guard = part("packer", "platforms/vm/files/usr/local/lib/onebaton/is-replaced")
        program = shell.script(
            "machines/platform/podman/hosts/service.sh",
            node=self.spec.name,
            runtime=runtime,
            links="\n".join(self._list_links(created_at)),
            gateway=self.network.gateway_address,
            volumes="\n".join(self._list_volumes()),
            sysctls=sysctls,
            is_replaced=guard.read_text(),
            router=self._router_script(self.router) if self.router else "",
        )
        return {"program": program, "runtime": runtime, "options": [*self._list_options(runtime)]}

    def probe_script(self, wait_s: int, host_ports: Iterable[int]) -> str:
        """Its MAC address has the earliest time, so no node takes it for its successor."""
        return shell.script(
            "machines/platform/podman/hosts/probe.sh",
            runtime=f"{RUNTIME}/probe.{self.spec.address}",
            links=next(self._list_links(created_at=0)),
            gateway=self.network.gateway_address,
            own_address=self.spec.address,
            wait_s=wait_s,
            host_ports=" ".join(map(str, host_ports)),
        )

    def _router_script(self, router: UplinkConfig) -> str:
        """All clones on the host share its uplink, which is like that of a node at its address."""
        name, subnet = f"router.{router.address}", self.network.subnet
        spec = replace(self.spec, name=name, address=str(router.address))
        uplink = replace(self, spec=spec, router=None)
        address = IPv4Interface((router.address, router.subnet.prefixlen))
        return shell.script(
            "machines/platform/podman/hosts/router.sh",
            runtime=f"{RUNTIME}/{name}",
            links=uplink.format_link(0, self.settings, address, created_at=0),
            gateway=router.gateway,
            own_address=router.address,
            bridge=f"clone{subnet.network_address.packed.hex()}",
            bridge_address=f"{self.network.gateway_address}/{subnet.prefixlen}",
            clients=",".join(map(str, router.clients)),
        )

    def _list_options(self, runtime: str) -> Iterator[str]:
        """Arguments of ``podman create``."""
        yield f"--network=ns:{runtime}/net"
        # The host's /etc/hosts may have its own name at a loopback address.
        yield from ("--no-hosts", "--http-proxy=false")
        yield from (f"--dns={server}" for server in self.network.nameservers)
        yield from ("--log-driver=k8s-file", "--log-opt=max-size=10mb", f"--pids-limit={MAX_TASKS}")
        for number, volume in enumerate(self.settings.mounts):
            yield f"--volume={runtime}/volume{number}:{volume.mount_point}:rslave"

    def _list_volumes(self) -> Iterator[str]:
        """The lines of the parameter ``volumes`` of ``volumes.sh``."""
        for directory, _, is_read_only in self.settings.mounts:
            access = "ro" if is_read_only else "rw"
            yield f"{directory}:{access}:{self.facts.directories[directory].mount_point}"

    def _list_links(self, created_at: float) -> Iterator[str]:
        first = IPv4Interface((self.spec.address, self.network.subnet.prefixlen))
        yield self.format_link(0, self.settings, first, created_at)
        for number, link in enumerate(self.settings.interfaces, 1):
            address = further_address(self.network, link.addresses, self.spec.address)
            yield self.format_link(number, link, address, created_at)

    def format_link(
        self, number: int, link: PodmanLink, address: IPv4Interface, created_at: float
    ) -> str:
        """A line of the parameter ``links`` of ``network.sh``."""
        device = self.facts.find_device(
            link, self.router.subnet if self.router else address.network
        )
        if device is None:
            raise LookupError(f"the pre-flight has accepted a host without {address.network}")
        mac = derive_mac(self.spec.address, number, created_at)
        # Network managers leave interfaces alone whose names begin with veth.
        port = f"vethob{hashlib.sha256(f'{self.spec.name} {mac}'.encode()).hexdigest()[:8]}"
        kind = "routed" if self.router else device.kind
        fields = (f"eth{number}", address, mac, kind, device.name, port)
        return "|".join(map(str, (*fields, link.vlan or "", link.mtu or device.mtu)))
