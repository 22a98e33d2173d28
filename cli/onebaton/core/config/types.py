"""The value types of a configuration. Their error messages follow ``FILE:LINE: KEY:``."""

import ast
import inspect
import os
import re
import sys
from collections.abc import Iterator, Mapping
from functools import cache
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal, Self, TypeVar, get_args
from urllib.parse import urlsplit

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    Strict,
    StringConstraints,
    ValidationInfo,
    model_validator,
)

_BUCKET = r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]"
_PREFIX_PART = r"[A-Za-z0-9_][A-Za-z0-9._%+=-]*"
#: The error message for each pattern.
PATTERNS: dict[str, str] = {}
#: Validation context: the base directory of relative paths, and whether named files must exist.
DIRECTORY = "directory"
FILES = "files"


def _read_address(value: object) -> IPv4Address:
    try:
        return IPv4Address(str(value))  # as text: Python also accepts a number
    except ValueError:
        raise ValueError(f"{value!r} is not an IPv4 address") from None


def _read_interface(value: object) -> IPv4Interface:
    try:
        # Without a prefix, Python would assume /32.
        return IPv4Interface(str(value) if "/" in str(value) else "")
    except ValueError:
        raise ValueError(
            f"{value!r} is not an IPv4 address with its prefix, such as 10.0.0.100/24"
        ) from None


def _read_subnet(value: object) -> IPv4Network:
    try:
        found = _read_interface(value)
    except ValueError:
        raise ValueError(f"{value!r} is not an IPv4 subnet, such as 10.0.0.0/24") from None
    if found.ip != found.network.network_address:
        raise ValueError(f"{value!r} is an address within a subnet; did you mean {found.network}?")
    return found.network


def _read_address_or_subnet(value: object) -> IPv4Network:
    if isinstance(value, str) and "/" not in value:
        return IPv4Network(_read_address(value))
    return _read_subnet(value)


def absolute(text: str, info: ValidationInfo) -> str:
    """Resolve a path against the configuration's directory, if that is known."""
    directory = info.context.get(DIRECTORY) if isinstance(info.context, dict) else None
    # expanduser() of os.path leaves the "~name" of an unknown user as it is; pathlib would raise.
    return str(directory / os.path.expanduser(text)) if isinstance(directory, Path) else text  # noqa: PTH111 - see above


def _existing_file(value: object, info: ValidationInfo) -> object:
    if not isinstance(value, str):
        return value
    if not value:
        raise ValueError("is empty")
    path = Path(absolute(value, info))
    if files_are_here(info):
        require_file(path)
    return path


def _existing_directory(value: object, info: ValidationInfo) -> object:
    if not isinstance(value, str):
        return value
    path = Path(absolute(value, info))
    if files_are_here(info) and not os.path.isdir(path):  # noqa: PTH112 - as in require_file
        raise ValueError(f"there is no directory {path}")
    return path


def _existing_path(value: object, info: ValidationInfo) -> object:
    if not isinstance(value, str):
        return value
    path = Path(absolute(value, info))
    if Path(os.path.normpath(absolute(".", info))).is_relative_to(os.path.normpath(path)):
        raise ValueError("must not contain the configuration: name a directory beside it")
    if files_are_here(info) and not os.path.exists(path):  # noqa: PTH110 - as in require_file
        raise ValueError(f"there is no file or directory {path}")
    return path


def files_are_here(info: ValidationInfo) -> bool:
    return isinstance(info.context, dict) and info.context.get(FILES) is not False


def require_file(path: Path) -> None:
    if not os.path.isfile(path):  # noqa: PTH113 - pathlib raises for a name that is too long
        raise ValueError(f"there is no file {path}")
    if not os.access(path, os.R_OK):
        raise ValueError(f"the file {path} cannot be read")


def _encoded_password(value: str) -> str:
    """Refuse a URL whose password would be read, and then shown, as a port or a path."""
    login = re.search(r"://[^/:\[]*:(?!\d+/)(.*)@", value)
    if login and re.search(r"[/?#\[\]\s]|%(?![0-9A-Fa-f]{2})", login[1]):
        raise ValueError("must have its password percent-encoded, such as %2F for a slash")
    return value


def _repository_url(value: str, info: ValidationInfo) -> str:
    # The message does not repeat the value: it may hold a password.
    parts = urlsplit(_encoded_password(value))
    if parts.scheme in {"http", "https"} and parts.hostname:
        return value
    directory = parts.path if parts.scheme == "file" else value
    if parts.scheme not in {"", "file"} or not directory:
        raise ValueError("must be an http or https address, or a local directory")
    return absolute(directory, info)


def _service_url(value: str) -> str:
    try:
        parts = urlsplit(value)
        is_valid = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or parts.query or parts.fragment:
        raise ValueError("must be an http or https address, such as https://minio.example.org:9000")
    if "@" in parts.netloc:
        raise ValueError("must not contain a login: credentials come from the standard AWS chain")
    return value


def _xmlrpc_url(value: str) -> str:
    if not re.fullmatch(r"http://[\w.-]+(:\d{1,5})?(/[\w./-]*)?", value, re.ASCII):
        raise ValueError("must be an http address, such as http://10.0.0.100:2633/RPC2")
    return value


def bucket_and_prefix(place: str) -> tuple[str, str]:
    """Split ``s3://bucket/prefix/`` and drop the trailing slash; ValueError if invalid."""
    scheme, _, path = place.partition("://")
    bucket, _, prefix = path.partition("/")
    prefix = prefix.rstrip("/")
    if scheme != "s3" or not re.fullmatch(_BUCKET, bucket):
        raise ValueError("must be a directory, or s3://BUCKET/PREFIX with a valid bucket name")
    if prefix and not all(re.fullmatch(_PREFIX_PART, part) for part in prefix.split("/")):
        raise ValueError(
            "each part of the prefix must be letters, digits and _.%+=-, without a leading dot"
        )
    return bucket, prefix


def _bucket_place(value: str) -> str:
    if not value.startswith("s3://"):
        raise ValueError("must be s3://BUCKET/PREFIX")
    return f"s3://{'/'.join(bucket_and_prefix(value))}".rstrip("/")


def _state_place(value: str, info: ValidationInfo) -> str:
    if "://" not in value:
        return absolute(value, info)
    return f"s3://{'/'.join(bucket_and_prefix(value))}".rstrip("/")


def _free_tag(key: str) -> str:
    # Name is the display name, and keys must not differ by case alone.
    if key.lower().startswith(("aws:", "onebaton")) or key.lower() == "name":
        raise ValueError("is a tag that AWS or onebaton sets")
    return key


def _not_empty(values: tuple[object, ...]) -> tuple[object, ...]:
    if not values:
        raise ValueError("must not be empty")
    return values


def _no_boolean(value: object) -> object:
    # Pydantic takes true for the literal 1.
    return str(value) if isinstance(value, bool) else value


def _match(pattern: str, message: str) -> StringConstraints:
    PATTERNS[pattern] = message
    return StringConstraints(pattern=pattern)


T = TypeVar("T")
#: A list in the file.
Many = Annotated[tuple[T, ...], Strict(False)]
#: A non-empty list. Pydantic's ``min_length`` does not count invalid entries.
Some = Annotated[Many[T], AfterValidator(_not_empty), Field(json_schema_extra={"minItems": 1})]

Text = Annotated[str, StringConstraints(min_length=1)]
Seconds = Annotated[float, Field(gt=0, le=86400)]
ZoneSize = Annotated[Literal[1, 3, 5, 7, 9], BeforeValidator(_no_boolean)]
Port = Annotated[int, Field(ge=1, le=65535)]
Address = Annotated[IPv4Address, BeforeValidator(_read_address)]
Interface = Annotated[IPv4Interface, BeforeValidator(_read_interface)]
Subnet = Annotated[IPv4Network, BeforeValidator(_read_subnet)]
AddressOrSubnet = Annotated[IPv4Network, BeforeValidator(_read_address_or_subnet)]
ExistingFile = Annotated[Path, BeforeValidator(_existing_file)]
ExistingFolder = Annotated[Path, BeforeValidator(_existing_directory)]
ExistingPath = Annotated[Path, BeforeValidator(_existing_path)]
#: A URL, or a directory as an absolute path.
RepositoryUrl = Annotated[Text, AfterValidator(_repository_url)]
ResticPlace = Annotated[Text, AfterValidator(_encoded_password)]
XmlRpcUrl = Annotated[str, AfterValidator(_xmlrpc_url)]
ServiceUrl = Annotated[str, AfterValidator(_service_url)]
#: ``s3://bucket/prefix`` without a trailing slash.
BucketPlace = Annotated[Text, AfterValidator(_bucket_place)]
#: The same, or a directory as an absolute path.
StatePlace = Annotated[Text, AfterValidator(_state_place)]

_NAME = "must be up to 40 lower-case letters, digits and hyphens, starting with a letter"
_DURATION = "must be a number of minutes, hours, days or weeks, such as 90m, 12h, 3d or 1w"
_DEVICE = "must be the name of a network interface, such as eth0"
_PACKAGE = "must be the name of a Debian package; its version is image.version"
_HOOK_WORD = "must contain no spaces, quotes or backslashes, which oned does not pass on"
_VOLUME = "must be two absolute paths joined by a colon, such as /srv/images:/mnt or /srv:/srv:ro"
_PARAMETER = "must be the name of a parameter, such as /cloud/oneadmin, or its ARN"
_MANAGER_NAME = "must be the name or ARN of a secret, optionally followed by #KEY"
_REGION = "must be the name of a region, such as eu-central-1"
_AWS_ID = "must be an AWS id, such as vpc-0a1b2c3d4e5f67890"
_INSTANCE_TYPE = "must be an instance type, such as m6i.large"
_AWS_OWNER = "must be an account id (12 digits), self or amazon"
_HOST = "must be a host name or an IPv4 address; the user and the port go into platform.ssh"
_TAG = "must be a tag key: up to 128 letters, digits and _.:/=+@-"
_REGISTRY = "must be HOST[:PORT]/PATH without a tag, such as registry.example.org/cloud/opennebula"
#: podman takes a first part without a dot or a port for a path on Docker Hub.
_REGISTRY_HOST = r"[a-z0-9-]+((\.[a-z0-9-]+)+(:\d{1,5})?|:\d{1,5})"
_DATABASE = _match(r"^[A-Za-z0-9_]+$", "must contain only letters, digits and underscores")

Line = Annotated[str, _match(r"^[^\n]+$", "must be one line of text")]
Name = Annotated[str, _match(r"^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$", _NAME)]
Version = Annotated[str, _match(r"^\d+\.\d+\.\d+(\.\d+)?$", "must be a full version, e.g. 6.10.0")]
Package = Annotated[str, _match(r"^[a-z0-9][a-z0-9+.-]+$", _PACKAGE)]
UserName = Annotated[str, _match(r"^[A-Za-z0-9_][A-Za-z0-9_.-]{0,31}$", "must be a user name")]
DeviceName = Annotated[str, _match(r"^[A-Za-z0-9._-]{1,15}$", _DEVICE)]
HostName = Annotated[str, _match(r"^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$", _HOST)]
DatabaseName = Annotated[str, _DATABASE, Field(max_length=64)]
DatabaseUser = Annotated[str, _DATABASE, Field(max_length=32)]
HookWord = Annotated[str, _match(r'^[^\s"\\]+$', _HOOK_WORD)]
Volume = Annotated[str, _match(r"^/[^:,\n]*:/[^:,\n]+(:r[ow])?$", _VOLUME)]
RegistryPath = Annotated[
    str, _match(rf"^{_REGISTRY_HOST}(/[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*)+$", _REGISTRY)
]
PackerName = Annotated[str, _match(r"^[a-z][a-z0-9_-]*$", "must be a name as in Packer's manual")]
Duration = Annotated[str, _match(r"^[1-9]\d{0,4}[mhdw]$", _DURATION)]
ParameterName = Annotated[str, _match(r"^[A-Za-z0-9_.:/-]{1,2048}$", _PARAMETER)]
SecretName = Annotated[
    str, _match(r"^[A-Za-z0-9/_+=.@:-]{1,2048}(#[^#\s]{1,256})?$", _MANAGER_NAME)
]
Region = Annotated[str, _match(r"^[a-z0-9][a-z0-9-]{0,62}$", _REGION)]
AwsId = Annotated[str, _match(r"^[a-z]+-[0-9a-f]{8,17}$", _AWS_ID)]
AwsName = Annotated[str, _match(r"^[A-Za-z0-9_.:/=+,@ -]{1,255}$", "must be a valid AWS name")]
InstanceType = Annotated[str, _match(r"^[a-z0-9-]+\.[a-z0-9-]+$", _INSTANCE_TYPE)]
AwsOwner = Annotated[str, _match(r"^(\d{12}|self|amazon)$", _AWS_OWNER)]
TagKey = Annotated[str, _match(r"^[A-Za-z0-9_.:/=+@ -]{1,128}$", _TAG), AfterValidator(_free_tag)]


def find_problem(text: str, kind: object) -> str | None:
    """Why a text is not a valid :data:`Name`, :data:`Version` or the like."""
    pattern = get_args(kind)[1].pattern
    return None if re.fullmatch(pattern, text) else PATTERNS[pattern]


def duration_s(text: str) -> float:
    """Seconds of a :data:`Duration`; ValueError if invalid."""
    if problem := find_problem(text, Duration):
        raise ValueError(problem)
    return int(text[:-1]) * {"m": 60.0, "h": 3600.0, "d": 86400.0, "w": 604800.0}[text[-1]]


class InvalidSettingError(Exception):
    """A cross-field rule read a setting that failed validation."""


class Section(BaseModel):
    """Base of all sections: strict, frozen, no unknown keys; errors never echo the input."""

    model_config = ConfigDict(
        extra="forbid", frozen=True, strict=True, validate_default=True, hide_input_in_errors=True
    )

    if not TYPE_CHECKING:  # mypy would accept any attribute

        def __getattr__(self, name: str) -> object:
            if name in type(self).model_fields:  # removed by load._valid_settings
                raise InvalidSettingError(name)
            return super().__getattr__(name)


def describe_settings(section: type[Section]) -> Mapping[str, str]:
    """The docstring of each setting, as one line."""
    return _read_descriptions(section.__module__)[section.__name__]


@cache
def _read_descriptions(module: str) -> Mapping[str, Mapping[str, str]]:
    """Parsed on demand: pydantic's ``use_attribute_docstrings`` adds 70 ms to every command."""
    tree = ast.parse(inspect.getsource(sys.modules[module]))
    return {
        section.name: {
            ast.unparse(setting.target): " ".join(ast.literal_eval(text.value).split())
            for setting, text in pairwise(section.body)
            if isinstance(setting, ast.AnnAssign) and isinstance(text, ast.Expr)
        }
        for section in tree.body
        if isinstance(section, ast.ClassDef)
    }


def sections_in(annotation: object) -> tuple[type[Section], ...]:
    """The sections that a field of this type can hold: directly, in a union or in a list."""
    kinds = (annotation, *get_args(annotation))
    return tuple(kind for kind in kinds if isinstance(kind, type) and issubclass(kind, Section))


def kind_of(section: type[Section]) -> str:
    """The ``kind`` that selects this section in a union."""
    (kind,) = get_args(section.model_fields["kind"].annotation)
    return str(kind)


class SecretSource(Section):
    """The source of a secret: exactly one of these. The first line is the secret."""

    file: ExistingFile | None = None
    """File that holds the secret."""
    env: Text | None = None
    """Environment variable that holds the secret."""
    command: Some[str] | None = None
    """Command with arguments that prints the secret. It runs without a shell."""
    ssm: ParameterName | None = None
    """Name or ARN of a parameter in AWS SSM Parameter Store. It is decrypted."""
    secretsmanager: SecretName | None = None
    """Name or ARN of a secret in AWS Secrets Manager; append #KEY if it is a JSON object."""

    @model_validator(mode="after")
    def _exactly_one(self) -> Self:
        names = type(self).model_fields
        if sum(getattr(self, name) is not None for name in names) != 1:
            raise ValueError(f"set exactly one of {', '.join(names)}")
        return self


def secrets_in(
    settings: Section | dict[str, object], prefix: str = ""
) -> Iterator[tuple[str, SecretSource]]:
    """Every secret that a configuration names, by its dotted key."""
    for name, value in dict(settings).items():
        if isinstance(value, SecretSource):
            yield f"{prefix}{name}", value
        elif isinstance(value, Section | dict):
            yield from secrets_in(value, f"{prefix}{name}.")
