"""Matches podman's containers and networks with Terraform's state. Pure."""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Network

from onebaton.core.model.node import Node, NodeState
from onebaton.machines.platform.nodes import Inventory, Machine, address_of, spec_from
from onebaton.machines.platform.ownership import node_of
from onebaton.machines.platform.terraform import Resource

LABEL = "onebaton."
PARTS = ("terraform_data.node",)
NETWORK = "terraform_data.network[0]"
#: States in which podman has never started a container.
NEVER_STARTED = frozenset({"created", "configured", "initialized"})


@dataclass(frozen=True, slots=True)
class Container:
    id: str
    name: str
    state: str
    labels: Mapping[str, str]
    networks: tuple[str, ...]
    #: Empty on this machine.
    host: str = ""
    created_at: int = field(default=0, compare=False)

    @property
    def node(self) -> Node:
        state = NodeState.RUNNING if self.state == "running" else NodeState.STOPPED
        return Node(spec_from(self.labels, LABEL), state, self.labels.get(f"{LABEL}instance", ""))


@dataclass(frozen=True, slots=True)
class PodmanNetwork:
    """A podman network; an ``internal`` one has no egress."""

    name: str
    interface: str
    subnets: tuple[IPv4Network, ...]
    labels: Mapping[str, str]
    internal: bool = False


def take_inventory(
    resources: Iterable[Resource],
    containers: Iterable[Container],
    networks: Iterable[PodmanNetwork],
    *,
    cluster: str,
) -> Inventory:
    """Combine Terraform's state with podman's containers and networks.

    They are matched by the id that Terraform gives each container: a foreign one may have any name.
    """
    recorded = {resource.address: resource for resource in resources}
    lost = {
        container.name: replace(container.node, state=NodeState.VANISHED)
        for container in list_recorded(recorded.values(), cluster)
    }
    for address, resource in recorded.items():
        if address.startswith(f"{PARTS[0]}[") and node_of(address) not in lost:
            # An import was interrupted: repeat it.
            recorded[address] = replace(resource, values={}, tainted=False)
    machines: dict[str, Machine] = {}
    leftovers: dict[str, str] = {}
    foreign_networks: set[str] = set()
    for container in containers:
        if not is_ours(container.labels, cluster):
            foreign_networks.update(container.networks)
            continue
        node, name = container.node, container.node.spec.name
        address = address_of(PARTS[0], name)
        known = recorded.get(address)
        has_started = bool(node.instance) and container.state not in NEVER_STARTED
        is_recorded = known is not None and known.holds(node.instance)
        if is_recorded or (has_started and (known is None or not known.tainted)):
            lost.pop(name, None)
            machines[name] = Machine(node, {address: node.instance})
        else:
            lost.setdefault(name, node)
            leftovers[name] = container.id
    network = recorded.get(NETWORK)
    ours = [item.name for item in networks if is_ours(item.labels, cluster)]
    return Inventory(
        parts=PARTS,
        sees_losses=False,
        machines=machines,
        lost=lost,
        leftovers=leftovers,
        recorded=recorded,
        shared=tuple(f"network {name}" for name in ours if name not in foreign_networks),
        missing=(NETWORK,) if network is not None and not network.tainted and not ours else (),
    )


def is_ours(labels: Mapping[str, str], cluster: str) -> bool:
    return labels.get(f"{LABEL}cluster") == cluster


def parse_containers(text: str) -> tuple[Container, ...]:
    """Parse ``podman ps --all --format json``."""
    return tuple(
        Container(
            id=item["Id"],
            name=item["Names"][0],
            state=item["State"],
            labels=item.get("Labels") or {},
            networks=tuple(item.get("Networks") or ()),
            created_at=item.get("Created", 0),
        )
        for item in json.loads(text or "[]") or ()
    )


def parse_networks(text: str) -> tuple[PodmanNetwork, ...]:
    """Parse ``podman network ls --format json``, without IPv6 subnets."""
    return tuple(
        PodmanNetwork(
            name=item["name"],
            interface=item.get("network_interface") or "",
            subnets=tuple(
                IPv4Network(subnet["subnet"])
                for subnet in item.get("subnets") or ()
                if ":" not in subnet["subnet"]
            ),
            labels=item.get("labels") or {},
            internal=bool(item.get("internal")),
        )
        for item in json.loads(text or "[]") or ()
    )


def list_recorded(resources: Iterable[Resource], cluster: str) -> Iterator[Container]:
    """The containers that Terraform has created, as if all of them were running."""
    for resource in resources:
        # Terraform stores an input of any type as an object with ``value`` and ``type``.
        given = (resource.values.get("input") or {}).get("value")
        if resource.address.startswith(f"{PARTS[0]}[") and isinstance(given, Mapping):
            name, instance = node_of(resource.address), resource.values["id"]
            values = {**given, "cluster": cluster, "node": name, "instance": instance}
            labels = {f"{LABEL}{key.replace('_', '-')}": value for key, value in values.items()}
            yield Container(instance, name, "running", labels, (), given.get("host", ""))
