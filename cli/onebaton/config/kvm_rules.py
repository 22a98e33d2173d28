"""Cross-field rules that apply only on the platform ``kvm``."""

from collections.abc import Callable, Iterator
from ipaddress import IPv4Interface

from onebaton.config.kvm import KvmConfig, KvmInterface
from onebaton.config.rules import Conflict, duplicates, entries
from onebaton.config.schema import ClusterConfig


def _addresses(key: str, interface: KvmInterface) -> Iterator[tuple[str, IPv4Interface]]:
    for name, addresses in interface.addresses:
        yield from entries(f"{key}.addresses.{name}", addresses)


def _bridge_options(_config: ClusterConfig, platform: KvmConfig) -> Iterator[Conflict]:
    for name in ("openvswitch", "vlan"):
        if platform.bridge is None and getattr(platform, name):
            yield f"platform.{name}", "needs platform.bridge: a libvirt network has its own"


def _address_counts(config: ClusterConfig, platform: KvmConfig) -> Iterator[Conflict]:
    for key, interface in entries("platform.interfaces", platform.interfaces):
        for name, nodes in config.network.generations:
            if (count := len(getattr(interface.addresses, name))) != len(nodes):
                yield (
                    f"{key}.addresses.{name}",
                    f"has {count} addresses, but network.generations.{name} has {len(nodes)}",
                )


def _interface_addresses(config: ClusterConfig, platform: KvmConfig) -> Iterator[Conflict]:
    interfaces = entries("platform.interfaces", platform.interfaces)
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


KVM_RULES: tuple[Callable[[ClusterConfig, KvmConfig], Iterator[Conflict]], ...] = (
    _bridge_options,
    _address_counts,
    _interface_addresses,
    _mount_points,
)
