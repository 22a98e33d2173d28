"""Cross-field rules that apply only on AWS."""

from collections.abc import Callable, Iterable, Iterator
from itertools import combinations, product

from onebaton.core.config.aws import AwsConfig, AwsSubnet
from onebaton.core.config.rules import Conflict, Range, entries, node_addresses, overlaps
from onebaton.core.config.schema import ClusterConfig


def _ranges(key: str, subnets: Iterable[AwsSubnet]) -> list[Range]:
    """The valid ranges of subnets, each with its key."""
    return [
        (f"{at}.cidr", subnet.cidr)
        for at, subnet in entries(key, subnets)
        if "cidr" in subnet.model_fields_set
    ]


def _base(config: ClusterConfig, _platform: AwsConfig) -> Iterator[Conflict]:
    if "base" in config.image.model_fields_set:
        yield "image.base", "is not supported on aws: use platform.source_ami"


def _subnets(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    subnets = _ranges("platform.subnets", platform.subnets)
    yield from overlaps(combinations(subnets, 2))
    for key, subnet in subnets:
        if not subnet.subnet_of(config.network.subnet):
            yield key, f"{subnet} is outside network.subnet {config.network.subnet}"


def _nodes(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    subnets = _ranges("platform.subnets", platform.subnets)
    if len(subnets) < len(platform.subnets):
        return  # the address may be in an invalid subnet
    for key, address in node_addresses(config):
        own = next((subnet for _, subnet in subnets if address in subnet), None)
        if own is None:
            yield key, f"{address} is in none of platform.subnets"
        # The first four addresses and the last one (Amazon VPC, Subnet CIDR blocks).
        elif address < own.network_address + 4 or address == own.broadcast_address:
            yield key, f"{address} of {own} is reserved by AWS"


def _allocation(_config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    is_elastic = platform.address.via == "elastic-ip"
    if is_elastic and platform.address.allocation_id is None:
        yield "platform.address.allocation_id", "is missing: it names the Elastic IP that moves"
    if not is_elastic and platform.address.allocation_id is not None:
        yield "platform.address.allocation_id", "needs platform.address.via elastic-ip"


def _vip(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    if platform.address.via == "elastic-ip":
        address = config.zone.vip.address
        if address.network.prefixlen != address.max_prefixlen:
            yield "zone.vip.address", f"is an Elastic IP: write it as {address.ip}/32"
    elif len(platform.subnets) > 1:
        yield (
            "platform.subnets",
            "a private address cannot move between subnets: use one, or address.via elastic-ip",
        )
    else:
        for _, subnet in _ranges("platform.subnets", platform.subnets):
            address = config.zone.vip.address
            if address.ip not in subnet:
                yield "zone.vip.address", f"{address.ip} is not in {subnet}, the nodes' subnet"


def _hook(config: ClusterConfig, _platform: AwsConfig) -> Iterator[Conflict]:
    if config.zone.more_vips:
        yield "zone.more_vips", "is not supported on aws: a zone has one address"
    if config.zone.hook:
        yield "zone.hook", "is not supported on aws: the image has its own"
    if config.network.nameservers:
        yield "network.nameservers", "is not supported on aws: use inventory.declared.nameservers"


def _clones(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    if config.clones is None:
        return
    if platform.clones is None:
        yield "platform.clones", "is missing: clones are in a VPC of their own"
    elif platform.clones.vpc_id == platform.vpc_id and config.clones.fence != "own":
        yield "platform.clones.vpc_id", "is the zone's own VPC, so clones could reach the zone"


def _clones_profile(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    if config.clones is not None and platform.clones is not None:
        profile = platform.clones.instance_profile
        if profile is not None and profile == platform.instance_profile:
            yield "platform.clones.instance_profile", "is the zone's, which may move its address"


def _clones_subnets(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    if config.clones is not None and platform.clones is not None:
        described = _ranges("platform.clones.subnets", platform.clones.subnets)
        if len(described) < len(platform.clones.subnets):
            return  # the subnet may be an invalid one
        for key, subnet in entries("clones.subnets", config.clones.subnets):
            if subnet not in dict(described).values():
                yield key, f"{subnet} is not in platform.clones.subnets"


def _clones_endpoints(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """Clones must reach neither the zone nor its hypervisors."""
    if config.clones is not None and platform.clones is not None:
        reached = [*entries("platform.clones.endpoints", platform.clones.endpoints)]
        hypervisors = entries("platform.access.hypervisors", platform.access.hypervisors)
        yield from overlaps(product(hypervisors, reached))
        production = "network.subnet", config.network.subnet
        yield from overlaps((production, subnet) for subnet in reached)


AWS_RULES: tuple[Callable[[ClusterConfig, AwsConfig], Iterator[Conflict]], ...] = (
    _base,
    _subnets,
    _nodes,
    _allocation,
    _vip,
    _hook,
    _clones,
    _clones_profile,
    _clones_subnets,
    _clones_endpoints,
)
