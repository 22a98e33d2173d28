"""The rules for placing nodes that libvirt hosts and podman hosts share. Pure."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Interface

from onebaton.core.config.kvm import InterfaceAddresses
from onebaton.core.config.schema import NetworkConfig
from onebaton.core.errors import ConfigError, RefusedError
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Placement, Requirement
from onebaton.core.model.node import NodeSpec
from onebaton.core.util.plural import plural

#: A disk grows as it is written. With less free space for each, the first seed may fail.
LEAST_DISK_GIB = 8
_MAC_EPOCH = 1735689600


def choose_hosts(
    hosts: Sequence[str],
    existing: Mapping[NodeSpec, str],
    new: Sequence[NodeSpec],
    places: Mapping[str, int],
) -> dict[str, str]:
    """The host of each new node, by its name: the one with the fewest nodes of its generation.

    Those nodes are the voters once a rollout has ended. Of equal hosts, the nth address of a
    generation prefers the nth host, so that the result does not depend on the other generation.

    :param existing: hosts of the nodes that stay, and of those that a new one replaces.
    :param places: the position of each address in its generation.
    """
    placed = {spec.name: (spec.generation, host) for spec, host in existing.items()}
    for spec in new:
        placed.pop(spec.name, None)
        voters = Counter(host for slot, host in placed.values() if slot == spec.generation)
        first = places.get(spec.address, 0) % len(hosts)
        placed[spec.name] = spec.generation, min((*hosts[first:], *hosts), key=voters.__getitem__)
    return {spec.name: placed[spec.name][1] for spec in new}


def derive_mac(address: str, interface: int, created_at: float) -> str:
    """The MAC address of the nth interface of the node at an address.

    It ends with the time of its creation, by which a machine recognises its successor (the script
    ``is-replaced``). That has 28 bits, in steps of 4 s from 2025 on.
    """
    # The two lowest bits of the first byte mean a locally administered unicast address.
    first = (0x52 + 4 * interface) & 0xFF
    time = max(0, int(created_at) - _MAC_EPOCH) // 4 & 0xFFFFFFF
    return (first << 40 | (int(IPv4Address(address)) & 0xFFF) << 28 | time).to_bytes(6).hex(":")


def further_address(
    network: NetworkConfig, addresses: InterfaceAddresses, node: str
) -> IPv4Interface:
    """The address of a further interface of the node at the address ``node``."""
    for own, further in (
        (network.generations.a, addresses.a),
        (network.generations.b, addresses.b),
    ):
        if node in map(str, own):
            return further[network.places[node]]
    raise ConfigError(
        f"platform.interfaces has no addresses for the node at {node}",
        resolution=f"Add {node} to network.generations, and an address to each interface.",
    )


def check_vip_interfaces(needed: Sequence[str], further: int) -> Iterator[Finding]:
    """Check the virtual IPs' interfaces. A node has eth0, and ``further`` others."""
    names = [f"eth{number}" for number in range(1 + further)]
    for missing in sorted({*needed} - {*names}):
        yield Requirement.NETWORK.unmet(
            "vip-interface",
            f"new nodes have no interface {missing} for a virtual IP",
            f"they have {', '.join(names)}",
            "Correct `interface` in zone.vip and zone.more_vips, or add platform.interfaces.",
        )


def check_memory(host: str, added: int, needed_mib: int, available_mib: int) -> Iterator[Finding]:
    if needed_mib > available_mib:
        yield Requirement.MEMORY.unmet(
            "memory",
            f"{host} lacks the memory for {plural(added, 'new node')}",
            f"{needed_mib} MiB are needed, and {available_mib} MiB available",
            "Migrate VMs to other hosts, lower platform.memory_mib, or add hosts to "
            "platform.hosts.",
        )


def require_placeable(placement: Placement) -> None:
    if blockers := [problem for problem in placement.problems if problem.blocks]:
        raise RefusedError(
            "the hosts cannot run the new nodes; nothing was created",
            details=[f"{problem.what}: {problem.evidence}" for problem in blockers],
            resolution=" ".join(dict.fromkeys(problem.remedy for problem in blockers)),
        )
