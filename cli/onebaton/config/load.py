"""Reads a ``cluster.yaml``, and lists all its mistakes at once, each with its line.

:mod:`onebaton.config.yaml_file` gives the file's values with their lines, pydantic checks each
value by itself (:mod:`onebaton.config.schema`), and the rules at the end of this module find values
that contradict each other.
"""

import difflib
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cache
from ipaddress import IPv4Address, IPv4Network
from itertools import combinations, product
from pathlib import Path
from types import UnionType
from typing import Annotated, Literal, TypeVar, Union, get_args, get_origin

import pydantic
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaValue
from pydantic_core import ErrorDetails
from pydantic_core.core_schema import ModelSchema

from onebaton.config.schema import (
    RETIRED_SETTINGS,
    AwsConfig,
    AwsSubnet,
    ClusterConfig,
    PodmanConfig,
    VipConfig,
)
from onebaton.config.types import (
    FILES,
    FOLDER,
    PATTERNS,
    SecretSource,
    Section,
    describe_settings,
    kind_of,
    sections_in,
)
from onebaton.config.yaml_file import Location, YamlFile, split_name

#: The name of a setting, such as ``clones.subnets[0]``, and how it contradicts another one.
Conflict = tuple[str, str]
#: A subnet's place, such as ``clones.subnets[0]``, and the subnet.
Range = tuple[str, IPv4Network]
T = TypeVar("T")
S = TypeVar("S", bound=Section)

#: Addresses for documentation.
EXAMPLES = IPv4Network("192.0.2.0/24")

#: Messages by pydantic's name for a mistake. For all others, pydantic's own text is used.
_WORDS = {
    "string_type": "must be text; put a number in quotes",
    "int_type": "must be a whole number",
    "float_type": "must be a number",
    "bool_type": "must be true or false",
    "tuple_type": "must be a list",
    "dict_type": "must hold keys of its own",
    "model_attributes_type": "must hold keys of its own",
    "model_type": "must hold keys of its own",
    "is_instance_of": "must be text",
    "missing": "is missing",
    "value_error": "{error}",
    "literal_error": "must be {expected}",
    "string_too_short": "is empty",
    "string_too_long": "is longer than {max_length} characters",
    "greater_than_equal": "must be {ge} or more",
    "greater_than": "must be more than {gt}",
    "less_than_equal": "must be {le} or less",
}


def load(
    path: Path,
    *,
    version: str | None = None,
    state: str | None = None,
    environ: Mapping[str, str] | None = None,
    files: bool = True,
    examples: bool = False,
    warn: Callable[[str], None] | None = None,
) -> ClusterConfig:
    """Read and check a whole configuration file.

    Relative paths in it start at its own folder; in the result they are absolute.

    :param version: overrides ``image.version``.
    :param state: overrides ``state``; relative to the working folder.
    :param environ: where ``${NAME}`` is looked up, by default this process's environment.
    :param files: whether the files that it names must be on this machine.
    :param examples: accept the addresses of a file that ``onebaton init`` has just written.
    :param warn: is given a line for each retired setting in the file.
    :raises ConfigError: if it has mistakes; ``details`` lists them as ``FILE:LINE: KEY: MESSAGE``.
    """
    file = YamlFile(
        path,
        os.environ if environ is None else environ,
        resolution=f"Correct it and look again: onebaton config check --config {path}",
    )
    data = file.read()
    if version is not None:
        file.override(data, ("image", "version"), version)
    if state is not None:
        file.override(data, ("state",), state if "://" in state else str(Path(state).absolute()))
    for name, reason in RETIRED_SETTINGS.items():
        line = file.remove(data, split_name(name))
        if line is not None and warn is not None:
            warn(f"{path}:{line}: {name}: is retired and has no effect ({reason}); remove it")
    _unquote_settings(file, ClusterConfig, data)
    context = {FOLDER: path.absolute().parent, FILES: files}
    config = _validate(file, ClusterConfig, data, context)
    known = config or _right_settings(ClusterConfig, data, context)
    conflicts = [*_find_conflicts(known), *([] if examples else _until_wrong(_examples(known)))]
    for name, message in conflicts:
        file.add_error(split_name(name), message)
    if file.mistakes or config is None:
        raise file.error()
    return config


def load_section(path: Path, section: type[S], *, resolution: str) -> S:
    """Read another YAML file in the same way, but without variables and with ``<<``.

    :raises ConfigError: if it has mistakes; ``details`` lists them as of :func:`load`.
    """
    file = YamlFile(path, None, resolution)
    data = file.read()
    _unquote_settings(file, section, data)
    found = _validate(file, section, data, {})
    if found is None or file.mistakes:
        raise file.error()
    return found


def schema() -> dict[str, object]:
    """The file's JSON Schema, for editors."""
    whole = ClusterConfig.model_json_schema(schema_generator=_DescribedSchema)
    for name, reason in RETIRED_SETTINGS.items():
        section, place = _section_at(ClusterConfig, split_name(name))
        whole["$defs"].get(section.__name__, whole)["properties"][place[-1]] = {
            "deprecated": True,
            "description": f"Retired, and ignored with a warning: {reason}.",
        }
    return {"$schema": "https://json-schema.org/draft/2020-12/schema", **whole}


class _DescribedSchema(GenerateJsonSchema):
    """The JSON Schema of sections, with the descriptions of their settings."""

    def model_schema(self, schema: ModelSchema) -> JsonSchemaValue:
        found = super().model_schema(schema)
        for name, text in describe_settings(schema["cls"]).items():
            found["properties"][name]["description"] = text
        return found


# Numbers and booleans as text: templates quote them, and ${NAME} is always text


def _unquote_settings(file: YamlFile, section: type[Section], data: dict[str, object]) -> None:
    """Replace each text in ``data`` whose setting takes a number or a boolean."""
    for name in data.keys() & section.model_fields.keys():
        data[name] = _unquoted(file, section.model_fields[name].annotation, data[name])


def _unquoted(file: YamlFile, kind: object, value: object) -> object:
    origin, inner = get_origin(kind), get_args(kind)
    if origin is Annotated:
        return _unquoted(file, inner[0], value)
    if origin is tuple and isinstance(value, tuple):
        return tuple(_unquoted(file, inner[0], entry) for entry in value)
    if origin is dict and isinstance(value, dict):
        return {key: _unquoted(file, inner[1], entry) for key, entry in value.items()}
    if isinstance(value, dict) and (section := _section_for(kind, value)):
        _unquote_settings(file, section, value)
    elif origin in (Union, UnionType):
        for one in inner:
            value = _unquoted(file, one, value)
    elif isinstance(value, str):
        desired = type(inner[0]) if origin is Literal else kind
        return file.read_unquoted(value) if desired in (int, float, bool) else value
    return value


def _section_for(kind: object, value: Mapping[str, object]) -> type[Section] | None:
    """The section that these keys are for, in a field of this type."""
    sections = sections_in(kind)
    if len(sections) > 1:
        chosen = value.get("kind", kind_of(sections[0]))
        sections = tuple(section for section in sections if kind_of(section) == chosen)
    return sections[0] if sections else None


# What pydantic finds, in words


def _validate(
    file: YamlFile, section: type[S], data: Mapping[str, object], context: Mapping[str, object]
) -> S | None:
    """The values as a section; if there are errors, notes them in the file and returns ``None``."""
    try:
        return section.model_validate(data, context=dict(context))
    except pydantic.ValidationError as error:
        for found in error.errors(include_url=False):
            file.add_error(*_translate(section, found))
    return None


def _translate(root: type[Section], found: ErrorDetails) -> tuple[Location, str]:
    """The place and the message of one of pydantic's errors."""
    section, place = _section_at(root, found["loc"])
    kind, context = found["type"], found.get("ctx", {})
    if kind == "extra_forbidden":
        key, known = str(place[-1]), list(section.model_fields)
        close = difflib.get_close_matches(key, known, n=1)
        meant = f"did you mean {close[0]}?" if close else f"known here: {', '.join(known)}"
        return place, f"unknown key; {meant}"
    if kind == "model_type" and section is SecretSource:
        names = ", ".join(SecretSource.model_fields)
        return place, f"must not be the secret itself: say where it is, with one of {names}"
    if kind == "string_pattern_mismatch":
        return place, PATTERNS[context["pattern"]]
    if kind == "union_tag_invalid":
        expected = context["expected_tags"].replace(", ", " or ")
        return (*place, "kind"), f"must be {expected}"
    return place, _WORDS[kind].format(**context) if kind in _WORDS else found["msg"]


def _section_at(section: type[Section], location: Location) -> tuple[type[Section], Location]:
    """The section that a value is, or belongs to, and the value's place in the file.

    Pydantic's ``location`` also marks keys, and names the kind where a section is one of several.
    """
    kinds: dict[str | int, type[Section]] = {}
    place: Location = ()
    for part in location:
        if part in kinds:
            section, kinds = kinds[part], {}
        elif part != "[key]":
            place = (*place, part)
            known = section.model_fields.get(str(part))
            inner = sections_in(known.annotation) if known is not None else ()
            section = inner[0] if inner else section
            kinds = {kind_of(one): one for one in inner} if len(inner) > 1 else {}
    return section, place


# Values that contradict each other


def _right_settings(
    section: type[S], data: Mapping[str, object], context: Mapping[str, object]
) -> S:
    """A section with only its valid settings.

    It has no attribute for the others, because their defaults are not what the file asks for.
    """
    right: dict[str, object] = {}
    for name, known in section.model_fields.items():
        value = _right_part(Annotated[known.annotation, known], data.get(name), context)
        if value is not None:
            right[name] = value
    found = section.model_construct(None, **right)
    for name in data.keys() - right.keys():
        vars(found).pop(name, None)
    return found  # type: ignore[return-value] # of the same class


def _right_part(kind: object, value: object, context: Mapping[str, object]) -> object:
    """The valid part of a value that should be of this type; ``None`` if there is none.

    A list has ``None`` for each wrong entry, so that the others keep their places.
    """
    plain = get_args(kind)[0] if get_origin(kind) is Annotated else kind
    if get_origin(plain) is tuple and isinstance(value, tuple):
        return tuple(_right_part(get_args(plain)[0], entry, context) for entry in value)
    if sections_in(plain):
        if not isinstance(value, Mapping):
            return None
        section = _section_for(plain, value)
        return _right_settings(section, value, context) if section else None
    try:
        return _adapter(kind).validate_python(value, context=dict(context))
    except pydantic.ValidationError:
        return None


@cache
def _adapter(kind: object) -> pydantic.TypeAdapter[object]:
    # Cached, because making one for each entry of long lists takes seconds.
    return pydantic.TypeAdapter(kind, config=pydantic.ConfigDict(strict=True))  # type: ignore[arg-type] # the type is known at run time only


def _find_conflicts(config: ClusterConfig) -> Iterator[Conflict]:
    """Valid settings that contradict each other."""
    for rule in _RULES:
        yield from _until_wrong(rule(config))
    platform = vars(config).get("platform")  # it may be wrong itself
    if isinstance(platform, AwsConfig):
        for aws_rule in _AWS_RULES:
            yield from _until_wrong(aws_rule(config, platform))


def _until_wrong(found: Iterator[Conflict]) -> Iterator[Conflict]:
    """What a rule finds before it reads an invalid setting, for which there is no attribute.

    So each rule compares few settings: an invalid one then hides no conflict between others.
    """
    try:
        yield from found
    except AttributeError as error:
        section = type(error.obj)
        if not (issubclass(section, Section) and error.name in section.model_fields):
            raise  # a mistake in the rule


def _entries(place: str, values: Iterable[T]) -> Iterator[tuple[str, T]]:
    """The valid entries of a list, each with its place."""
    for number, value in enumerate(values):
        if value is not None:
            yield f"{place}[{number}]", value


def _node_addresses(config: ClusterConfig) -> Iterator[tuple[str, IPv4Address]]:
    for name, addresses in config.network.generations:
        yield from _entries(f"network.generations.{name}", addresses)


def _overlaps(pairs: Iterable[tuple[Range, Range]]) -> Iterator[Conflict]:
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
    for place, address in _node_addresses(config):
        if address in taken:
            yield place, f"{address} is already {taken[address]}"
        taken.setdefault(address, place)
    for vip_place, vip in _vips(config):
        for place, address in _node_addresses(config):
            if address == vip.address.ip:
                yield place, f"{address} is already the zone's virtual IP ({vip_place}.address)"


def _vips(config: ClusterConfig) -> Iterator[tuple[str, VipConfig]]:
    yield "zone.vip", config.zone.vip
    yield from _entries("zone.more_vips", config.zone.more_vips)


def _vips_given_twice(config: ClusterConfig) -> Iterator[Conflict]:
    taken: dict[IPv4Address, str] = {}
    for place, vip in _vips(config):
        first = taken.setdefault(vip.address.ip, place)
        if first != place:
            yield f"{place}.address", f"{vip.address.ip} is already {first}.address"


def _addresses_in_subnet(config: ClusterConfig) -> Iterator[Conflict]:
    for place, address in _node_addresses(config):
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


def _examples(config: ClusterConfig) -> Iterator[Conflict]:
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
        subnets = [*_entries("clones.subnets", config.clones.subnets)]
        yield from _overlaps(combinations(subnets, 2))
        whole = "network.subnet", config.network.subnet
        yield from _overlaps((whole, subnet) for subnet in subnets)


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
    for place, subnet in _entries("clones.subnets", config.clones.subnets):
        if subnet.num_addresses < 2 * size + not_for_nodes:
            yield place, f"{subnet} is too small for two generations of {size} nodes and a VIP"


# On AWS


def _aws_ranges(place: str, subnets: Iterable[AwsSubnet]) -> list[Range]:
    """The valid ranges of subnets, each with its place."""
    return [
        (f"{at}.cidr", subnet.cidr)
        for at, subnet in _entries(place, subnets)
        if "cidr" in subnet.model_fields_set
    ]


def _aws_base(config: ClusterConfig, _platform: AwsConfig) -> Iterator[Conflict]:
    if "base" in config.image.model_fields_set:
        yield "image.base", "is for other platforms: on aws, use platform.source_ami"


def _aws_subnets(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    subnets = _aws_ranges("platform.subnets", platform.subnets)
    yield from _overlaps(combinations(subnets, 2))
    for place, subnet in subnets:
        if not subnet.subnet_of(config.network.subnet):
            yield place, f"{subnet} is outside network.subnet {config.network.subnet}"


def _aws_nodes(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """Each node's address is in a subnet, and free there."""
    subnets = _aws_ranges("platform.subnets", platform.subnets)
    if len(subnets) < len(platform.subnets):
        return  # the address may be in one that is wrong
    for place, address in _node_addresses(config):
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
        for place, subnet in _entries("clones.subnets", config.clones.subnets):
            if subnet not in dict(described).values():
                yield place, f"{subnet} is not in platform.clones.subnets"


def _aws_clones_endpoints(config: ClusterConfig, platform: AwsConfig) -> Iterator[Conflict]:
    """What clones may reach is apart from the zone and its hypervisors."""
    if config.clones is not None and platform.clones is not None:
        reached = [*_entries("platform.clones.endpoints", platform.clones.endpoints)]
        hypervisors = _entries("platform.access.hypervisors", platform.access.hypervisors)
        yield from _overlaps(product(hypervisors, reached))
        whole = "network.subnet", config.network.subnet
        yield from _overlaps((whole, subnet) for subnet in reached)


_RULES: tuple[Callable[[ClusterConfig], Iterator[Conflict]], ...] = (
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
_AWS_RULES: tuple[Callable[[ClusterConfig, AwsConfig], Iterator[Conflict]], ...] = (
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
