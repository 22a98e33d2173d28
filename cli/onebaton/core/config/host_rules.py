"""Cross-field rules that apply only on the platforms with hosts: ``kvm`` and ``podman``."""

from collections.abc import Callable, Iterator
from ipaddress import IPv4Interface

from onebaton.core.config.kvm import KvmConfig, KvmInterface
from onebaton.core.config.podman import (
    HOST_SETTINGS,
    PRIVILEGED_PACKAGES,
    HostVolume,
    PodmanConfig,
    PodmanInterface,
    PodmanLink,
    find_covered,
)
from onebaton.core.config.rules import Conflict, duplicates, entries
from onebaton.core.config.schema import ClusterConfig


def _interfaces(
    platform: KvmConfig | PodmanConfig,
) -> Iterator[tuple[str, KvmInterface | PodmanInterface]]:
    return entries("platform.interfaces", platform.interfaces)


def _addresses(
    key: str, interface: KvmInterface | PodmanInterface
) -> Iterator[tuple[str, IPv4Interface]]:
    for name, addresses in interface.addresses:
        yield from entries(f"{key}.addresses.{name}", addresses)


def _bridge_options(_config: ClusterConfig, platform: KvmConfig) -> Iterator[Conflict]:
    for name in ("openvswitch", "vlan"):
        if platform.bridge is None and getattr(platform, name):
            yield f"platform.{name}", "needs platform.bridge: a libvirt network has its own"


def _address_counts(
    config: ClusterConfig, platform: KvmConfig | PodmanConfig
) -> Iterator[Conflict]:
    for key, interface in _interfaces(platform):
        for name, nodes in config.network.generations:
            if (count := len(getattr(interface.addresses, name))) != len(nodes):
                yield (
                    f"{key}.addresses.{name}",
                    f"has {count} addresses, but network.generations.{name} has {len(nodes)}",
                )


def _interface_addresses(
    config: ClusterConfig, platform: KvmConfig | PodmanConfig
) -> Iterator[Conflict]:
    interfaces = _interfaces(platform)
    addresses = [pair for key, interface in interfaces for pair in _addresses(key, interface)]
    vips = entries("zone.more_vips", config.zone.more_vips)
    taken = [(f"{key}.address", vip.address) for key, vip in vips]
    yield from duplicates((key, address.ip) for key, address in (*taken, *addresses))
    for key, address in addresses:
        if address.network.overlaps(config.network.subnet):
            yield key, f"{address} overlaps network.subnet, which is on eth0"


def _mount_points(config: ClusterConfig, platform: KvmConfig) -> Iterator[Conflict]:
    mounts = entries("inventory.declared.mounts", config.fates.declared.mounts)
    declared = {mount.path: f"{key}.path" for key, mount in mounts}
    shares = [(f"{key}.path", s.path) for key, s in entries("platform.shares", platform.shares)]
    yield from duplicates([*((key, path) for path, key in declared.items()), *shares])


def _podman_hosts(config: ClusterConfig, platform: PodmanConfig) -> Iterator[Conflict]:
    for name in () if platform.hosts else HOST_SETTINGS:
        if getattr(platform, name) != PodmanConfig.model_fields[name].default:
            yield f"platform.{name}", "needs platform.hosts"
    if not platform.hosts and config.network.nameservers:
        yield "network.nameservers", "needs platform.hosts: use inventory.declared.nameservers"
    yield from duplicates(entries("platform.hosts", platform.hosts))
    for key, host in entries("platform.hosts", platform.hosts):
        if host in (*config.network.places, *(vip.address for vip in config.zone.vips)):
            yield key, f"{host} is a node's address or a virtual IP: name the host's own address"


def _podman_links(_config: ClusterConfig, platform: PodmanConfig) -> Iterator[Conflict]:
    links: dict[str, PodmanLink] = {"platform": platform}
    links.update(entries("platform.interfaces", platform.interfaces))
    for key, link in links.items() if platform.hosts else ():
        if link.bridge and link.macvlan:
            yield f"{key}.macvlan", "cannot be combined with `bridge`: remove one of them"
        if link.vlan and not link.bridge:
            yield f"{key}.vlan", "needs `bridge`: with macvlan, name the host's VLAN interface"


def _container_limits(config: ClusterConfig, platform: PodmanConfig) -> Iterator[Conflict]:
    if not platform.hosts:
        return
    volumes = entries("platform.volumes", platform.volumes)
    yield from duplicates((key, HostVolume.parse(volume).mount_point) for key, volume in volumes)
    for key, mount in entries("inventory.declared.mounts", config.fates.declared.mounts):
        volume = f"{mount.path}:{mount.path}"
        yield key, f"a container cannot mount: mount it on the hosts, and add the volume {volume}"
    for key, entry in entries("inventory.baked", config.fates.baked):
        if entry.removeprefix("package:") in PRIVILEGED_PACKAGES:
            yield key, f"{entry} cannot work in a container: drop it, and leave it on the hosts"


def _volume_places(_config: ClusterConfig, platform: PodmanConfig) -> Iterator[Conflict]:
    for key, volume in entries("platform.volumes", platform.volumes):
        if own := find_covered(HostVolume.parse(volume).mount_point):
            remedy = "choose a mount point such as /var/lib/one/datastores"
            yield key, f"would share {own}, of which each node needs its own: {remedy}"


PODMAN_RULES: tuple[Callable[[ClusterConfig, PodmanConfig], Iterator[Conflict]], ...] = (
    _podman_hosts,
    _podman_links,
    _address_counts,
    _interface_addresses,
    _container_limits,
    _volume_places,
)
KVM_RULES: tuple[Callable[[ClusterConfig, KvmConfig], Iterator[Conflict]], ...] = (
    _bridge_options,
    _address_counts,
    _interface_addresses,
    _mount_points,
)
