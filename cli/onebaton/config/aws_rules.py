"""Cross-field rules that apply only on AWS."""

from collections.abc import Callable, Iterable, Iterator
from itertools import combinations, product

from onebaton.config.rules import Conflict, Range, entries, node_addresses, overlaps
from onebaton.config.schema import (
    AwsConfig,
    AwsSubnet,
    ClusterConfig,
)


def _aws_ranges(place: str, subnets: Iterable[AwsSubnet]) -> list[Range]:
    """The valid ranges of subnets, each with its place."""
    return [
        (f"{at}.cidr", subnet.cidr)
        for at, subnet in entries(place, subnets)
        if "cidr" in subnet.model_fields_set
    ]


def _aws_base(config: ClusterConfig, _platform: AwsConfig) -> Iterator[Conflict]:
    if "base" in config.image.model_fields_set:
        yield "image.base", "is for other platforms: on aws, use platform.source_ami"


def _aws_subnets(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    subnets = _aws_ranges("platform.subnets", platform.subnets)
    yield from overlaps(combinations(subnets, 2))
    for place, subnet in subnets:
        if not subnet.subnet_of(config.network.subnet):
            yield place, f"{subnet} is outside network.subnet {config.network.subnet}"


def _aws_nodes(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """Each node's address is in a subnet, and free there."""
    subnets = _aws_ranges("platform.subnets", platform.subnets)
    if len(subnets) < len(platform.subnets):
        return  # the address may be in one that is wrong
    for place, address in node_addresses(config):
        own = next((subnet for _, subnet in subnets if address in subnet), None)
        if own is None:
            yield place, f"{address} is in none of platform.subnets"
        # The first four addresses and the last one (Amazon VPC, Subnet CIDR blocks).
        elif address < own.network_address + 4 or address == own.broadcast_address:
            yield place, f"{address} of {own} is reserved by AWS"


def _aws_allocation(_config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """An Elastic IP is named by its allocation."""
    is_elastic = platform.address.via == "elastic-ip"
    if is_elastic and platform.address.allocation_id is None:
        yield "platform.address.allocation_id", "is missing: it names the Elastic IP that moves"
    if not is_elastic and platform.address.allocation_id is not None:
        yield "platform.address.allocation_id", "is for platform.address.via elastic-ip"


def _aws_vip(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """A private address moves within its subnet only."""
    if platform.address.via == "elastic-ip":
        address = config.zone.vip.address
        if address.network.prefixlen != address.max_prefixlen:
            yield "zone.vip.address", f"is an Elastic IP: write it as {address.ip}/32"
    elif len(platform.subnets) > 1:
        yield (
            "platform.subnets",
            "are several, but a private address cannot move between subnets: use one subnet, or "
            "platform.address.via elastic-ip",
        )
    else:
        for _, subnet in _aws_ranges("platform.subnets", platform.subnets):
            address = config.zone.vip.address
            if address.ip not in subnet:
                yield "zone.vip.address", f"{address.ip} is not in {subnet}, the nodes' subnet"


def _aws_hook(config: ClusterConfig, _platform: AwsConfig) -> Iterator[Conflict]:
    """The image's own hook moves the address, and moves one."""
    if config.zone.more_vips:
        yield "zone.more_vips", "is for other platforms: on aws a zone has one address"
    if config.zone.hook:
        yield "zone.hook", "is for other platforms: on aws the image has its own"


def _aws_clones(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """Clones have a VPC apart from the zone's."""
    if config.clones is None:
        return
    if platform.clones is None:
        yield "platform.clones", "is missing: clones are in a VPC of their own"
    elif platform.clones.vpc_id == platform.vpc_id and config.clones.fence != "own":
        yield "platform.clones.vpc_id", "is the zone's own VPC, so clones could reach the zone"


def _aws_clones_profile(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """Clones have no right to act on the zone."""
    if config.clones is not None and platform.clones is not None:
        profile = platform.clones.instance_profile
        if profile is not None and profile == platform.instance_profile:
            yield (
                "platform.clones.instance_profile",
                "is the zone's own, which may move the zone's address",
            )


def _aws_clones_subnets(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """Each subnet for clones is described."""
    if config.clones is not None and platform.clones is not None:
        described = _aws_ranges("platform.clones.subnets", platform.clones.subnets)
        if len(described) < len(platform.clones.subnets):
            return  # it may be one that is wrong
        for place, subnet in entries("clones.subnets", config.clones.subnets):
            if subnet not in dict(described).values():
                yield place, f"{subnet} is not in platform.clones.subnets"


def _aws_clones_endpoints(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """What clones may reach is apart from the zone and its hypervisors."""
    if config.clones is not None and platform.clones is not None:
        reached = [*entries("platform.clones.endpoints", platform.clones.endpoints)]
        hypervisors = entries("platform.access.hypervisors", platform.access.hypervisors)
        yield from overlaps(product(hypervisors, reached))
        whole = "network.subnet", config.network.subnet
        yield from overlaps((whole, subnet) for subnet in reached)


AWS_RULES: tuple[Callable[[ClusterConfig, AwsConfig], Iterator[Conflict]], ...] = (
    _aws_base,
    _aws_subnets,
    _aws_nodes,
    _aws_allocation,
    _aws_vip,
    _aws_hook,
    _aws_clones,
    _aws_clones_profile,
    _aws_clones_subnets,
    _aws_clones_endpoints,
)
