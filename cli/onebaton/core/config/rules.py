"""Cross-field rules: settings that are valid alone, but contradict each other.

A rule ends at the first invalid setting that it reads. Each rule therefore compares few settings,
so that an invalid one hides no conflict between others.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator
from ipaddress import IPv4Address, IPv4Network
from itertools import combinations
from typing import TypeVar

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.distributions import named_by_base, system_of_repository
from onebaton.core.config.inventory import covers
from onebaton.core.config.packages import describe_removal, is_removed
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ClusterConfig, NetworkConfig
from onebaton.core.model.federation import MASTER_ID
from onebaton.core.model.zone import GRPC_PORT

#: The name of a setting, such as ``clones.subnets[0]``, and how it contradicts another one.
Conflict = tuple[str, str]
#: The key of a subnet, such as ``clones.subnets[0]``, and the subnet.
Range = tuple[str, IPv4Network]
T = TypeVar("T")

#: The addresses that ``init`` writes (RFC 5737).
EXAMPLES = IPv4Network("192.0.2.0/24")


def entries(key: str, values: Iterable[T]) -> Iterator[tuple[str, T]]:
    """The valid entries of a list, each with its key."""
    for number, value in enumerate(values):
        if value is not None:
            yield f"{key}[{number}]", value


def node_addresses(config: ClusterConfig) -> Iterator[tuple[str, IPv4Address]]:
    for name, addresses in config.network.generations:
        yield from entries(f"network.generations.{name}", addresses)


def overlaps(pairs: Iterable[tuple[Range, Range]]) -> Iterator[Conflict]:
    """Report the second range of each overlapping pair."""
    for (other_key, other), (key, subnet) in pairs:
        if subnet.overlaps(other):
            yield key, f"{subnet} overlaps {other_key} ({other})"


def duplicates(values: Iterable[tuple[str, Hashable]]) -> Iterator[Conflict]:
    first: dict[Hashable, str] = {}
    for key, value in values:
        if first.setdefault(value, key) != key:
            yield key, f"{value} is already {first[value]}"


def _sizes(config: ClusterConfig) -> Iterator[Conflict]:
    for name, addresses in config.network.generations:
        if (count := len(addresses)) < (size := config.zone.size):
            yield f"network.generations.{name}", f"has {count} addresses, but zone.size is {size}"


def _duplicate_addresses(config: ClusterConfig) -> Iterator[Conflict]:
    yield from duplicates(node_addresses(config))
    for vip_key, vip in _vips(config):
        for key, address in node_addresses(config):
            if address == vip:
                yield key, f"{address} is already the zone's virtual IP ({vip_key})"
    yield from duplicates(_vips(config))


def _single_server(config: ClusterConfig) -> Iterator[Conflict]:
    for key, address in (*node_addresses(config), *_vips(config)):
        if address == config.zone.single_server:
            yield key, f"{address} is zone.single_server, which keeps it for a rollback"


def _federated_id(config: ClusterConfig) -> Iterator[Conflict]:
    zone = config.zone
    if zone.role == "slave" and zone.id == MASTER_ID:
        yield "zone.id", f"{MASTER_ID} is the master's id: set this slave's (`onezone list`)"
    # The clone of a slave is a master without slaves.
    elif zone.role == "master" and zone.id != MASTER_ID and config.clone is None:
        yield "zone.id", f"must be {MASTER_ID} for the master of a federation"


def _vips(config: ClusterConfig) -> Iterator[tuple[str, IPv4Address]]:
    yield "zone.vip.address", config.zone.vip.address.ip
    for key, vip in entries("zone.more_vips", config.zone.more_vips):
        yield f"{key}.address", vip.address.ip


def _addresses_in_subnet(config: ClusterConfig) -> Iterator[Conflict]:
    for key, address in node_addresses(config):
        yield from _unusable(key, address, config.network)


def _vip_in_subnet(config: ClusterConfig) -> Iterator[Conflict]:
    platform = config.platform
    # An Elastic IP is not in the nodes' own network.
    if not (isinstance(platform, AwsConfig) and platform.address.via == "elastic-ip"):
        yield from _unusable("zone.vip.address", config.zone.vip.address.ip, config.network)


def _unusable(key: str, address: IPv4Address, network: NetworkConfig) -> Iterator[Conflict]:
    subnet = network.subnet
    if address not in subnet:
        yield key, f"{address} is outside the subnet {subnet}"
    elif address == subnet.network_address:
        yield key, f"{address} is the address of the subnet itself"
    elif address == subnet.broadcast_address:
        yield key, f"{address} is the broadcast address of {subnet}"
    elif address == network.gateway:
        yield key, f"{address} is network.gateway"
    elif address == network.gateway_address:
        yield key, f"{address}, the first of {subnet}, is its gateway unless network.gateway is set"


def find_examples(config: ClusterConfig) -> Iterator[Conflict]:
    if config.network.subnet.overlaps(EXAMPLES):
        yield "network.subnet", f"{config.network.subnet} is an example: set the nodes' subnet"
    if config.zone.vip.address.ip in EXAMPLES:
        yield "zone.vip.address", f"{config.zone.vip.address} is an example: set the real address"


def _preferred_after_broadcasts(config: ClusterConfig) -> Iterator[Conflict]:
    """With both at 500 ms, such elections were observed (docs/opennebula.md, "Elections")."""
    preferred = config.rollout.steered_election_timeout_ms
    broadcast = config.oned.broadcast_timeout_ms
    if preferred < 2 * broadcast:
        yield (
            _preferred_or(config, "broadcast_timeout_ms"),
            f"the short timeout {preferred} is less than twice oned.broadcast_timeout_ms "
            f"({broadcast}): the node would start elections against a healthy leader",
        )


def _preferred_before_others(config: ClusterConfig) -> Iterator[Conflict]:
    preferred, election = (
        config.rollout.steered_election_timeout_ms,
        config.oned.election_timeout_ms,
    )
    if preferred >= election:
        yield (
            _preferred_or(config, "election_timeout_ms"),
            f"the short timeout {preferred} is not below oned.election_timeout_ms "
            f"({election}): the node would not be the first to stand for election",
        )


def _preferred_or(config: ClusterConfig, other: str) -> str:
    """The key of the short timeout if the file sets it, else that of the other setting."""
    preferred = "steered_election_timeout_ms"
    return (
        f"rollout.{preferred}" if preferred in config.rollout.model_fields_set else f"oned.{other}"
    )


def _downtime(config: ClusterConfig) -> Iterator[Conflict]:
    allowed_s = config.rollout.max_outage_s
    preferred_ms = config.rollout.steered_election_timeout_ms
    if allowed_s * 1000 <= preferred_ms:
        yield (
            "rollout.max_outage_s",
            f"no cut-over fits {allowed_s:g} s: the short timeout alone is {preferred_ms} ms",
        )


def _repository_key(config: ClusterConfig) -> Iterator[Conflict]:
    repository = config.image.repository
    if repository.url.startswith(("http://", "https://")) and repository.key is None:
        yield "image.repository.key", "is missing: a remote repository needs its public key"


def _repository_components(config: ClusterConfig) -> Iterator[Conflict]:
    repository = config.image.repository
    if not repository.suite.endswith("/") and not repository.components:
        yield "image.repository.components", "is required unless the repository is flat (suite ./)"


def _repository_login(config: ClusterConfig) -> Iterator[Conflict]:
    repository = config.image.repository
    if repository.login is not None and not repository.url.startswith(("http://", "https://")):
        yield "image.repository.login", "applies only to a remote repository"


def _registry_of_podman(config: ClusterConfig) -> Iterator[Conflict]:
    if config.image.registry is not None and not isinstance(config.platform, PodmanConfig):
        yield "image.registry", f"needs the platform podman, not {config.platform.kind}"


def _packages_of_release(config: ClusterConfig) -> Iterator[Conflict]:
    for key, name in entries("image.packages", config.image.packages):
        if is_removed(name, config.image.version):
            yield key, describe_removal(name)


def _base_of_repository(config: ClusterConfig) -> Iterator[Conflict]:
    platform, repository = config.platform, config.image.repository
    on_aws = isinstance(platform, AwsConfig)
    section = platform.source_ami if isinstance(platform, AwsConfig) else config.image
    if ("name" if on_aws else "base") not in section.model_fields_set:
        return
    key, base = config.base_setting
    named, system = named_by_base(base), system_of_repository(repository.url, repository.suite)
    if named is not None and system is not None and named is not repository.distribution:
        yield (
            key,
            f"is {named.name}, but image.repository has packages for {system}: name the same "
            "system in both",
        )


def _one_fate(config: ClusterConfig) -> Iterator[Conflict]:
    if config.inventory is not None:
        yield from config.inventory.find_second_fates()
    for path in config.configuration.secret_files if config.configuration else ():
        if not any(entry and covers(entry, path) for entry in config.fates.carried):
            yield "configuration.secrets", f"{path} must be in inventory.carried too"


def _encryption(config: ClusterConfig) -> Iterator[Conflict]:
    chosen = config.s3.encryption
    if config.s3.kms_key_id is not None and chosen != "aws:kms":
        yield "s3.kms_key_id", f"needs s3.encryption aws:kms, not {chosen}"


def _monitoring_port(config: ClusterConfig) -> Iterator[Conflict]:
    taken = {config.ssh.port, config.zone.port, GRPC_PORT, *config.fates.declared.ports}
    if config.monitoring is not None and config.monitoring.port in taken:
        yield "monitoring.port", f"{config.monitoring.port} is used by another service of the nodes"


def _signatures(config: ClusterConfig) -> Iterator[Conflict]:
    if config.plans.require_signature and not config.plans.public_keys:
        yield "plans.require_signature", "needs a key in plans.public_keys"


def _seeds(config: ClusterConfig) -> Iterator[Conflict]:
    if config.seed.via == "ssh" and config.seed.bucket is not None:
        yield "seed.bucket", "needs seed.via s3, not ssh"
    if config.seed.via == "s3" and config.seed.bucket is None and "://" not in config.state:
        yield "seed.via", "seeds through S3 need seed.bucket, or a `state` in s3://"


def _clones_isolated(config: ClusterConfig) -> Iterator[Conflict]:
    if config.clones is not None:
        subnets = [*entries("clones.subnets", config.clones.subnets)]
        yield from overlaps(combinations(subnets, 2))
        production = "network.subnet", config.network.subnet
        yield from overlaps((production, subnet) for subnet in subnets)


def _clones_fenced(config: ClusterConfig) -> Iterator[Conflict]:
    platform, clones = config.platform, config.clones
    is_fenced = isinstance(platform, PodmanConfig | AwsConfig)
    if not is_fenced and clones is not None and clones.fence != "own":
        yield "clones.fence", f"must be own: the platform {platform.kind} fences no network"


def _clones_routed(config: ClusterConfig) -> Iterator[Conflict]:
    if config.clones is None or (router := config.clones.router) is None:
        return
    if not config.podman_hosts:
        yield "clones.router", "needs the platform podman with platform.hosts"
    if router.address not in config.network.subnet:
        yield "clones.router.address", f"must be in network.subnet, {config.network.subnet}"
    for key, address in (*node_addresses(config), *_vips(config)):
        if address == router.address:
            yield "clones.router.address", f"is that of {key}: choose a free one"


def _clones_fit(config: ClusterConfig) -> Iterator[Conflict]:
    if config.clones is None:
        return
    if config.clone is not None:
        yield "clones", "must not be in a clone's own file: a clone has no clones"
    size = config.clones.size
    # The network, gateway, virtual and broadcast addresses; AWS reserves two more.
    reserved = 6 if isinstance(config.platform, AwsConfig) else 4
    for key, subnet in entries("clones.subnets", config.clones.subnets):
        if subnet.num_addresses < 2 * size + reserved:
            yield key, f"{subnet} is too small for two generations of {size} nodes and a VIP"


def _host_failures(config: ClusterConfig) -> Iterator[Conflict]:
    hosts = config.hypervisors
    if hosts is not None and hosts.max_failures >= (limit := hosts.limit(is_draining=hosts.drain)):
        yield (
            "hypervisors.max_failures",
            f"must be below max_unavailable ({limit}): a failed host stays unavailable",
        )


RULES: tuple[Callable[[ClusterConfig], Iterator[Conflict]], ...] = (
    _sizes,
    _duplicate_addresses,
    _single_server,
    _federated_id,
    _addresses_in_subnet,
    _vip_in_subnet,
    _preferred_after_broadcasts,
    _preferred_before_others,
    _downtime,
    _repository_key,
    _repository_components,
    _repository_login,
    _registry_of_podman,
    _packages_of_release,
    _base_of_repository,
    _one_fate,
    _host_failures,
    _encryption,
    _monitoring_port,
    _signatures,
    _seeds,
    _clones_isolated,
    _clones_fenced,
    _clones_routed,
    _clones_fit,
)
