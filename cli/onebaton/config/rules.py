"""Cross-field rules: settings that are valid alone, but contradict each other."""

from collections.abc import Callable, Iterable, Iterator
from ipaddress import IPv4Address, IPv4Network
from itertools import combinations
from typing import TypeVar

from onebaton.config.schema import (
    AwsConfig,
    ClusterConfig,
    PodmanConfig,
    VipConfig,
)

#: The name of a setting, such as ``clones.subnets[0]``, and how it contradicts another one.
Conflict = tuple[str, str]
#: A subnet's place, such as ``clones.subnets[0]``, and the subnet.
Range = tuple[str, IPv4Network]
T = TypeVar("T")

#: Addresses for documentation.
EXAMPLES = IPv4Network("192.0.2.0/24")


def entries(place: str, values: Iterable[T]) -> Iterator[tuple[str, T]]:
    """The valid entries of a list, each with its place."""
    for number, value in enumerate(values):
        if value is not None:
            yield f"{place}[{number}]", value


def node_addresses(config: ClusterConfig) -> Iterator[tuple[str, IPv4Address]]:
    for name, addresses in config.network.generations:
        yield from entries(f"network.generations.{name}", addresses)


def overlaps(pairs: Iterable[tuple[Range, Range]]) -> Iterator[Conflict]:
    """The second range of each pair that overlaps."""
    for (other_place, other), (place, subnet) in pairs:
        if subnet.overlaps(other):
            yield place, f"{subnet} overlaps {other_place} ({other})"


def _sizes(config: ClusterConfig) -> Iterator[Conflict]:
    for name, addresses in config.network.generations:
        if len(addresses) < config.zone.size:
            yield (
                f"network.generations.{name}",
                f"has {len(addresses)} addresses, but zone.size is {config.zone.size}",
            )


def _addresses_given_twice(config: ClusterConfig) -> Iterator[Conflict]:
    taken: dict[IPv4Address, str] = {}
    for place, address in node_addresses(config):
        if address in taken:
            yield place, f"{address} is already {taken[address]}"
        taken.setdefault(address, place)
    for vip_place, vip in _vips(config):
        for place, address in node_addresses(config):
            if address == vip.address.ip:
                yield place, f"{address} is already the zone's virtual IP ({vip_place}.address)"


def _vips(config: ClusterConfig) -> Iterator[tuple[str, VipConfig]]:
    yield "zone.vip", config.zone.vip
    yield from entries("zone.more_vips", config.zone.more_vips)


def _vips_given_twice(config: ClusterConfig) -> Iterator[Conflict]:
    taken: dict[IPv4Address, str] = {}
    for place, vip in _vips(config):
        first = taken.setdefault(vip.address.ip, place)
        if first != place:
            yield f"{place}.address", f"{vip.address.ip} is already {first}.address"


def _addresses_in_subnet(config: ClusterConfig) -> Iterator[Conflict]:
    for place, address in node_addresses(config):
        yield from _is_free(place, address, config.network.subnet)


def _vip_in_subnet(config: ClusterConfig) -> Iterator[Conflict]:
    platform = config.platform
    # An Elastic IP is not in the nodes' own network.
    if not (isinstance(platform, AwsConfig) and platform.address.via == "elastic-ip"):
        yield from _is_free("zone.vip.address", config.zone.vip.address.ip, config.network.subnet)


def _is_free(place: str, address: IPv4Address, subnet: IPv4Network) -> Iterator[Conflict]:
    """The reason why a machine of the subnet cannot have the address, if there is one."""
    if address not in subnet:
        yield place, f"{address} is outside the subnet {subnet}"
    elif address == subnet.network_address:
        yield place, f"{address} is the address of the subnet itself"
    elif address == subnet.broadcast_address:
        yield place, f"{address} is the broadcast address of {subnet}"
    elif address == subnet.network_address + 1:
        yield place, f"{address}, the first of {subnet}, is its gateway"


def find_examples(config: ClusterConfig) -> Iterator[Conflict]:
    """The example addresses of a new file (RFC 5737) were replaced by real ones."""
    if config.network.subnet.overlaps(EXAMPLES):
        yield "network.subnet", f"{config.network.subnet} is an example: put the nodes' own subnet"
    if config.zone.vip.address.ip in EXAMPLES:
        yield "zone.vip.address", f"{config.zone.vip.address} is an example: put the zone's own"


def _steered_after_broadcasts(config: ClusterConfig) -> Iterator[Conflict]:
    """The steered node starts no election against a healthy leader.

    With 500 ms beside a broadcast timeout of 500 ms it did (docs/opennebula.md, "Elections").
    """
    steered = config.rollout.steered_election_timeout_ms
    broadcast = config.oned.broadcast_timeout_ms
    if steered < 2 * broadcast:
        yield (
            _steered_or(config, "broadcast_timeout_ms"),
            f"the steered timeout {steered} is less than twice oned.broadcast_timeout_ms "
            f"({broadcast}): the node would start elections against a healthy leader",
        )


def _steered_before_others(config: ClusterConfig) -> Iterator[Conflict]:
    """The steered node wins every election."""
    steered, election = config.rollout.steered_election_timeout_ms, config.oned.election_timeout_ms
    if steered >= election:
        yield (
            _steered_or(config, "election_timeout_ms"),
            f"the steered timeout {steered} is not below oned.election_timeout_ms "
            f"({election}): the node would not be the first to stand for election",
        )


def _steered_or(config: ClusterConfig, other: str) -> str:
    """The place of the steered timeout; if the file does not set it, that of the other setting."""
    steered = "steered_election_timeout_ms"
    return f"rollout.{steered}" if steered in config.rollout.model_fields_set else f"oned.{other}"


def _outage(config: ClusterConfig) -> Iterator[Conflict]:
    allowed_s = config.rollout.max_outage_s
    steered_ms = config.rollout.steered_election_timeout_ms
    if allowed_s * 1000 <= steered_ms:
        yield (
            "rollout.max_outage_s",
            f"no cut-over ends within {allowed_s:g} s: the steered timeout alone, after which the "
            f"new node stands for election, is {steered_ms} ms",
        )


def _repository_key(config: ClusterConfig) -> Iterator[Conflict]:
    repository = config.image.repository
    if repository.url.startswith(("http://", "https://")) and repository.key is None:
        yield "image.repository.key", "is missing: only a local folder needs no public key"


def _repository_components(config: ClusterConfig) -> Iterator[Conflict]:
    repository = config.image.repository
    if not repository.suite.endswith("/") and not repository.components:
        yield (
            "image.repository.components",
            f"is missing: the suite {repository.suite} has components (a flat repository's suite "
            "is ./)",
        )


def _repository_login(config: ClusterConfig) -> Iterator[Conflict]:
    repository = config.image.repository
    if repository.login is not None and not repository.url.startswith(("http://", "https://")):
        yield "image.repository.login", "is for a repository on the web, not for a local folder"


def _one_fate(config: ClusterConfig) -> Iterator[Conflict]:
    if config.inventory is not None:
        yield from config.inventory.find_second_fates()


def _encryption(config: ClusterConfig) -> Iterator[Conflict]:
    chosen = config.s3.encryption
    if config.s3.kms_key_id is not None and chosen != "aws:kms":
        yield "s3.kms_key_id", f"is for s3.encryption aws:kms; chosen is {chosen}"


def _signatures(config: ClusterConfig) -> Iterator[Conflict]:
    if config.plans.require_signature and not config.plans.public_keys:
        yield "plans.require_signature", "needs a key in plans.public_keys to check signatures with"


def _seeds(config: ClusterConfig) -> Iterator[Conflict]:
    if config.seed.via == "ssh" and config.seed.bucket is not None:
        yield "seed.bucket", "is for seed.via s3; chosen is ssh"
    if config.seed.via == "s3" and config.seed.bucket is None and "://" not in config.state:
        yield "seed.via", "seeds through S3 need seed.bucket, or a `state` in s3://"


def _clones_apart(config: ClusterConfig) -> Iterator[Conflict]:
    """Each clone's subnet is apart from the others and from production's."""
    if config.clones is not None:
        subnets = [*entries("clones.subnets", config.clones.subnets)]
        yield from overlaps(combinations(subnets, 2))
        whole = "network.subnet", config.network.subnet
        yield from overlaps((whole, subnet) for subnet in subnets)


def _clones_fenced(config: ClusterConfig) -> Iterator[Conflict]:
    """Either the platform or the operator fences each clone's network."""
    platform, clones = config.platform, config.clones
    is_fenced = isinstance(platform, PodmanConfig | AwsConfig)
    if not is_fenced and clones is not None and clones.fence != "own":
        yield "clones.fence", f"must be own: the platform {platform.kind} fences no network"


def _clones_fit(config: ClusterConfig) -> Iterator[Conflict]:
    """Each clone's subnet holds two generations of it."""
    if config.clones is None:
        return
    if config.clone is not None:
        yield "clones", "must not be in a clone's own file: a clone has no clones"
    size = config.clones.size
    # Its own address, the gateway, the virtual IP and the broadcast; AWS keeps two more.
    not_for_nodes = 6 if isinstance(config.platform, AwsConfig) else 4
    for place, subnet in entries("clones.subnets", config.clones.subnets):
        if subnet.num_addresses < 2 * size + not_for_nodes:
            yield place, f"{subnet} is too small for two generations of {size} nodes and a VIP"


RULES: tuple[Callable[[ClusterConfig], Iterator[Conflict]], ...] = (
    _sizes,
    _addresses_given_twice,
    _vips_given_twice,
    _addresses_in_subnet,
    _vip_in_subnet,
    _steered_after_broadcasts,
    _steered_before_others,
    _outage,
    _repository_key,
    _repository_components,
    _repository_login,
    _one_fate,
    _encryption,
    _signatures,
    _seeds,
    _clones_apart,
    _clones_fenced,
    _clones_fit,
)
