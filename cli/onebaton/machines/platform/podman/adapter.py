"""The ``podman`` platform: each node is a container with systemd.

The nodes run on this machine, unless ``podman_hosts/`` places them on others.
"""

import base64
import contextlib
import json
import os
import secrets
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

from onebaton.core.config import schema
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.errors import RefusedError, UnavailableError
from onebaton.core.model.image import Image
from onebaton.core.model.node import Node, NodeSpec
from onebaton.core.process import Completed
from onebaton.machines.platform.nodes import (
    HOST_KEY,
    Difference,
    Inventory,
    TerraformPlatform,
    require_addresses,
)
from onebaton.machines.platform.podman.images import CHANGE_TIMEOUT_S, Podman
from onebaton.machines.platform.podman.inventory import (
    LABEL,
    Container,
    PodmanNetwork,
    is_ours,
    list_recorded,
    parse_containers,
    parse_networks,
    take_inventory,
)
from onebaton.machines.platform.podman.registry import Registry
from onebaton.machines.platform.terraform import Resource

APPLY_TIMEOUT_S = 900.0
BOOT_TIMEOUT_S = 120.0
#: podman itself stops and removes a trial's container after this time, if nothing else has.
LIFETIME_S = 1800

ROUTES = Path("/proc/net/route")


def parse_routes(text: str) -> tuple[tuple[str, IPv4Network], ...]:
    """Parse interfaces and destinations of ``/proc/net/route``, without default routes."""
    found = []
    for line in text.splitlines()[1:]:
        words = line.split()
        if len(words) < 8 or int(words[7], 16) == 0:
            continue
        destination, mask = (
            IPv4Address(int(words[column], 16).to_bytes(4, "little")) for column in (1, 7)
        )
        found.append((words[0], IPv4Network(f"{destination}/{mask}")))
    return tuple(found)


def check_addresses(desired: Sequence[NodeSpec], subnet: IPv4Network) -> None:
    """Raise ConfigError for unusable node addresses."""
    reserved = {
        subnet.network_address: "is the subnet's own address",
        subnet.network_address + 1: "is the gateway, which this machine holds",
        subnet.broadcast_address: "is the subnet's broadcast address",
    }
    wrong = {}
    for spec in desired:
        address = IPv4Address(spec.address)
        if address not in subnet:
            wrong[spec.address] = f"is not in {subnet}"
        elif address in reserved:
            wrong[spec.address] = reserved[address]
    require_addresses(desired, wrong)


@dataclass(frozen=True, slots=True)
class DesiredNetwork:
    """The podman network that a cluster needs. If ``fenced``, it must have no egress."""

    cluster: str
    subnet: IPv4Network
    fenced: bool = False

    @property
    def name(self) -> str:
        return f"onebaton-{self.cluster}"

    def check(
        self,
        networks: Sequence[PodmanNetwork],
        routes: Sequence[tuple[str, IPv4Network]],
        *,
        has_nodes: bool,
    ) -> None:
        """Raise RefusedError if the name or subnet is in use, or a required fence is missing.

        :param routes: this machine's interfaces and their destinations.
        """
        name, subnet = self.name, self.subnet
        exists = False
        for network in networks:
            subnets = ", ".join(map(str, network.subnets))
            if network.name == name and is_ours(network.labels, self.cluster):
                exists = True
                if self.fenced and not network.internal:
                    raise RefusedError(
                        f"this cluster's network {name} allows egress, but must be isolated",
                        resolution="Another tool created the network. Remove it (podman network "
                        f"rm --force {name}), then run the same command again.",
                    )
                if network.subnets != (subnet,) and has_nodes:
                    raise RefusedError(
                        f"this cluster's network {name} has a different subnet than configured",
                        details=[f"it has {subnets}", f"network.subnet is {subnet}"],
                        resolution="Change network.subnet back: a zone cannot change its subnet.",
                    )
            elif network.name == name:
                raise RefusedError(
                    f"a podman network named {name} exists and does not belong to this cluster",
                    resolution=f"Remove it (podman network rm {name}) or rename the zone.",
                )
            elif any(other.overlaps(subnet) for other in network.subnets):
                raise RefusedError(
                    f"the subnet {subnet} is in use by the podman network {network.name}",
                    details=[f"it has {subnets}"],
                    resolution="Choose another network.subnet, or remove that network.",
                )
        bridges = {network.interface for network in networks}
        for interface, route in routes:
            if not exists and interface not in bridges and route.overlaps(subnet):
                raise RefusedError(
                    f"the subnet {subnet} is in use by this machine's {interface}",
                    details=[f"it has a route to {route}"],
                    resolution="Choose another network.subnet.",
                )


@dataclass(frozen=True, slots=True)
class PodmanTrial:
    """Implements :class:`~onebaton.core.ports.TrialNode` on a container."""

    podman: Podman
    name: str

    def run(self, script: str, *, timeout_s: float) -> tuple[int, str]:
        completed = self.podman.run(
            ["exec", "--interactive", self.name, "/bin/sh", "-c", "exec /bin/sh -s 2>&1"],
            stdin=script,
            timeout_s=timeout_s,
            check=False,
            what=f"a script on {self.name}",
        )
        return completed.status, completed.stdout + completed.stderr


@contextlib.contextmanager
def boot_container(
    podman: Podman, image: str, *, cluster: str, memory_mib: int = 0, lifetime_s: int = LIFETIME_S
) -> Iterator[PodmanTrial]:
    """Run a temporary trial container without a network; ``memory_mib`` 0 means unlimited."""
    name = f"onebaton-trial-{secrets.token_hex(4)}"
    with podman.removing(name):
        podman.run(
            [
                *("run", "--detach", "--rm", "--pull", "never", "--name", name),
                *("--hostname", name, "--network", "none", "--systemd", "always"),
                *("--cap-add", "NET_ADMIN,NET_RAW", "--timeout", str(lifetime_s)),
                *((f"--memory={memory_mib}m",) if memory_mib else ()),
                *("--label", f"onebaton.trial={cluster}", image, "/sbin/init"),
            ],
            timeout_s=CHANGE_TIMEOUT_S,
            what=f"booting {image} for a trial",
        )
        yield PodmanTrial(podman, name)


@dataclass(kw_only=True, eq=False)
class PodmanPlatform(TerraformPlatform):
    """Nodes of one cluster in podman. If ``fenced``, their network has no egress."""

    kind = "podman"

    network: schema.NetworkConfig
    settings: PodmanConfig
    podman: Podman
    registry: Registry | None = None
    fenced: bool = False
    deadline_factor: float = 1.0

    def __post_init__(self) -> None:
        self._apply_s, self._archive = APPLY_TIMEOUT_S * self.deadline_factor, b""
        self._network = DesiredNetwork(self.cluster, self.network.subnet, self.fenced)

    def isolate_new_nodes(self, archive: bytes) -> None:
        self.settings, self._archive = self.settings.model_copy(update={"volumes": ()}), archive

    def _environment(self) -> dict[str, str]:
        return {**self.podman.env, "PODMAN": self.podman.program}

    def check(self) -> None:
        if os.geteuid() != 0:
            raise UnavailableError(
                "podman runs without root here: this machine could not reach its nodes",
                resolution="Run the same command as root.",
            )
        _ = self.podman.version
        super().check()

    def _read_host_key(self, machine: str) -> tuple[str, Completed]:
        """The name of a machine's container, and the attempt to read its key."""
        by_instance = f"label={LABEL}instance={machine}"
        listed = ["ps", "--all", "--format={{.Names}}", "--filter", by_instance]
        name = self.podman.run(listed).stdout.strip()
        return name, self.podman.run(["exec", name, "cat", HOST_KEY], check=False)

    def host_key(self, machine: str) -> str:
        name, shown = self._read_host_key(machine)
        if shown.status != 0:
            raise UnavailableError(
                f"{name or machine} has no ssh host key yet",
                details=shown.stderr.strip().splitlines()[-1:],
                resolution="Check that it runs and has booted, then run the same command again.",
            )
        return " ".join(shown.stdout.split()[:2])

    def image_present(self, image: Image) -> bool:
        return super().image_present(image) or self._pull(image)

    def publish_image(self, image: Image) -> Image:
        registry = self.registry
        if registry is None or image.registry == registry.locate(image):
            return image
        # A mirror may have it already, and need not be writable.
        try:
            if self._pull(image):
                return image
        except UnavailableError:
            if self._image_problem(image.name, image.digest):
                raise
        self._require_local(image)
        return registry.push(image)

    def _pull(self, image: Image) -> bool:
        """Return whether there is a registry to pull it from."""
        if self.registry is None or not image.registry:
            return False
        self.registry.pull(image)
        return True

    def _require_local(self, image: Image) -> None:
        if self._local_image_problem(image.name, image.digest) and not self._fetch(image):
            self._require_image(image.name, image.digest)

    def _fetch(self, image: Image) -> bool:
        """Bring an image to this machine; return whether there is a source."""
        return self._pull(image)

    def remove_image(self, image: Image) -> None:
        if self._local_image_problem(image.name, image.digest):
            return
        done = self.podman.run(["image", "rm", image.name], timeout_s=CHANGE_TIMEOUT_S, check=False)
        # Status 2: the image has children or is used by a container (podman-image-rm(1)).
        if done.status == 2:
            raise RefusedError(
                f"the image {image.name} is still in use on this machine",
                details=done.stderr.strip().splitlines()[-1:],
                resolution=f"List its containers: podman ps --all --filter ancestor={image.name}",
            )
        if done.status != 0:
            raise UnavailableError(
                f"the image {image.name} cannot be removed",
                details=done.stderr.strip().splitlines()[-3:],
                resolution="Correct what podman reports, then run the same command again.",
            )

    @contextlib.contextmanager
    def boot_trial(self, image: Image) -> Iterator[PodmanTrial]:
        self._require_local(image)
        with boot_container(
            self.podman, image.name, cluster=self.cluster, memory_mib=self._memory_mib
        ) as trial:
            self._wait_booted(
                trial,
                image.name,
                timeout_s=BOOT_TIMEOUT_S * self.deadline_factor,
                interval_s=0.3,
                resolution="Bake again, or inspect the image with `podman run --systemd=always`.",
            )
            yield trial

    @property
    def _memory_mib(self) -> int:
        return self.settings.memory_mib if self.podman.can_limit_memory else 0

    def _variables(self) -> dict[str, object]:
        return {
            "authorized_keys": self.authorized_key,
            "archive": base64.b64encode(self._archive).decode(),
            "network": self._network.name,
            "subnet": str(self._network.subnet),
            "internal": self._network.fenced,
            "memory_mib": self._memory_mib,
            "volumes": list(self.settings.volumes),
        }

    def _resources(self) -> tuple[Resource, ...]:
        """Terraform's state. Nodes that these settings cannot reach must not count as lost."""
        resources = self._read_state().resources
        for container in list_recorded(resources, self.cluster):
            if bool(container.host) != bool(self.settings.hosts):
                raise RefusedError(
                    "platform.hosts cannot be added or removed while the zone has nodes",
                    details=[f"{container.name} is on {container.host or 'this machine'}"],
                    resolution="Change platform.hosts back.",
                )
        return resources

    def _containers(self, _resources: Sequence[Resource] | None = None, /) -> tuple[Container, ...]:
        """A caller that has read Terraform's state passes it, as it names the podman hosts."""
        return parse_containers(self.podman.run(["ps", "--all", "--format", "json"]).stdout)

    def _networks(self) -> tuple[PodmanNetwork, ...]:
        return parse_networks(self.podman.run(["network", "ls", "--format", "json"]).stdout)

    def nodes(self) -> tuple[Node, ...]:
        # Every observation calls this, and needs no networks.
        containers = self._containers(resources := self._resources())
        return take_inventory(resources, containers, (), cluster=self.cluster).nodes()

    def _inventory(self) -> Inventory:
        containers = self._containers(resources := self._resources())
        return take_inventory(resources, containers, self._networks(), cluster=self.cluster)

    def _image_problem(self, name: str, digest: str) -> str | None:
        return self._local_image_problem(name, digest)

    def _local_image_problem(self, name: str, digest: str) -> str | None:
        shown = self.podman.run(["image", "inspect", name], check=False)
        if shown.status != 0:
            return "is not on this machine"
        found = json.loads(shown.stdout)[0]
        # podman knows an image by two digests: that of its manifest, and its id.
        present = (found.get("Digest", ""), f"sha256:{found['Id']}")
        if digest in present:
            return None
        return f"is not the selected image; its digest is {' or '.join(present)}"

    def _subnets(self, desired: Sequence[NodeSpec]) -> dict[str, str]:
        check_addresses(desired, self._network.subnet)
        return {}

    def _require_no_conflicts(
        self, inventory: Inventory, desired: Sequence[NodeSpec], todo: Difference
    ) -> None:
        containers = self._containers()
        if desired:
            self._network.check(
                self._networks(),
                parse_routes(ROUTES.read_text("ascii")),
                has_nodes=bool(inventory.nodes()),
            )
        foreign = [c for c in containers if not is_ours(c.labels, self.cluster)]
        self._require_free_names(foreign, todo)
        guests = [c for c in foreign if self._network.name in c.networks]
        taken = self._addresses_on_network(guests)
        for spec in desired:
            if spec.address in taken:
                raise RefusedError(
                    f"the address {spec.address} of node {spec.name} is in use",
                    details=[f"container {taken[spec.address]} holds it"],
                    resolution="Stop that container, then run the same command again.",
                )

    def _require_free_names(self, containers: Iterable[Container], todo: Difference) -> None:
        for container in containers:
            if container.name in todo.made and not is_ours(container.labels, self.cluster):
                raise RefusedError(
                    f"a container named {container.name} exists and does not belong to this "
                    "cluster",
                    details=[f"container {container.id[:12]} is {container.state}"],
                    resolution="Rename or remove it, then run the same command again.",
                )

    def _addresses_on_network(self, guests: Sequence[Container]) -> dict[str, str]:
        found = {}
        for guest in guests:
            shown = self.podman.run(["container", "inspect", guest.id], check=False)
            if shown.status == 0:  # otherwise the container was removed meanwhile
                attached = json.loads(shown.stdout)[0]["NetworkSettings"]["Networks"] or {}
                address = attached.get(self._network.name, {}).get("IPAddress", "")
                if address:
                    found[address] = guest.name
        return found

    def _remove_leftover(self, identity: str) -> None:
        self.podman.remove(identity)

    def _remove_shared(self) -> None:
        """The network stays while adopted front-ends or hypervisors use it."""
        is_used = any(self._network.name in found.networks for found in self._containers())
        if not is_used and any(is_ours(net.labels, self.cluster) for net in self._networks()):
            self.podman.run(
                ["network", "rm", self._network.name],
                timeout_s=CHANGE_TIMEOUT_S,
                what=f"removing the network {self._network.name}",
            )
