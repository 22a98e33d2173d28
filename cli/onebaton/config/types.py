"""The kinds of values in a configuration: addresses, paths, names, durations, secrets' places.

A wrong value is refused with words that can follow ``FILE:LINE: KEY:``.
"""

import ast
import inspect
import os
import os.path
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

_NAME = r"^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$"
_VERSION = r"^\d+\.\d+\.\d+(\.\d+)?$"
_DEVICE = r"^[A-Za-z0-9._-]{1,15}$"
_USER = r"^[A-Za-z0-9_][A-Za-z0-9_.-]{0,31}$"
_PACKAGE = r"^[a-z0-9][a-z0-9+.-]+$"
_DATABASE = r"^[A-Za-z0-9_]+$"
_REGION = r"^[a-z0-9][a-z0-9-]{0,62}$"
_PARAMETER_STORE = r"^[A-Za-z0-9_.:/-]{1,2048}$"
_SECRETS_MANAGER = r"^[A-Za-z0-9/_+=.@:-]{1,2048}(#[^#\s]{1,256})?$"
_BUCKET = r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]"
_DURATION = r"^[1-9]\d{0,4}[mhdw]$"
_AWS_ID = r"^[a-z]+-[0-9a-f]{8,17}$"
_AWS_NAME = r"^[A-Za-z0-9_.:/=+,@ -]{1,255}$"
_INSTANCE_TYPE = r"^[a-z0-9-]+\.[a-z0-9-]+$"
_AWS_OWNER = r"^(\d{12}|self|amazon)$"
_TAG_KEY = r"^[A-Za-z0-9_.:/=+@ -]{1,128}$"
_HOOK_WORD = r'^[^\s"\\]+$'
_LINE = r"^[^\n]+$"
_VOLUME = r"^/[^:,\n]*:/[^:,\n]+$"
_PREFIX_PART = r"[A-Za-z0-9_][A-Za-z0-9._%+=-]*"

#: What a text must look like, in words, by the pattern that checks it.
PATTERNS = {
    _NAME: "must start with a letter and hold only lower-case letters, digits and hyphens, "
    "40 at most",
    _VERSION: "must be a whole version such as 6.10.0",
    _DEVICE: "must be the name of a network interface, such as eth0",
    _USER: "must be the name of a user",
    _PACKAGE: "must be the name of a Debian package; its version is image.version",
    _DATABASE: "must hold only letters, digits and underscores",
    _REGION: "must be the name of a region, such as eu-central-1",
    _DURATION: "must be a number of minutes, hours, days or weeks, such as 90m, 12h, 3d or 1w",
    _PARAMETER_STORE: "must be the name of a parameter, such as /cloud/oneadmin, or its ARN",
    _SECRETS_MANAGER: "must be the name of a secret or its ARN, and may have #KEY behind it",
    _AWS_ID: "must be an id as AWS gives them, such as vpc-0a1b2c3d4e5f67890",
    _AWS_NAME: "must be a name as AWS takes them",
    _INSTANCE_TYPE: "must be an instance type, such as m6i.large",
    _AWS_OWNER: "must be the number of an account (12 digits), self or amazon",
    _HOOK_WORD: "must hold no blanks, quotes or backslashes, which oned does not pass on",
    _VOLUME: "must be two absolute paths with a colon between them, such as /srv/images:/mnt",
    _LINE: "must be one line of text",
    _TAG_KEY: "must be the key of a tag: letters, digits and _.:/=+@- alone, 128 at most",
}

#: Keys of the validation's context: the folder that relative paths start at, and whether the files
#: that the configuration names are on this machine.
FOLDER = "folder"
FILES = "files"


# Addresses. As text, because Python would also read a number as an address.


def _read_address(value: object) -> IPv4Address:
    try:
        return IPv4Address(str(value))
    except ValueError:
        raise ValueError(f"{value!r} is not an IPv4 address") from None


def _read_interface(value: object) -> IPv4Interface:
    try:
        # Without a prefix, Python would take it for /32.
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


# Files and folders


def absolute(text: str, info: ValidationInfo) -> str:
    """The absolute path of a text, which starts at the configuration's folder if that is known."""
    folder = info.context.get(FOLDER) if isinstance(info.context, dict) else None
    # expanduser() of os.path leaves the "~name" of an unknown user as it is; pathlib would raise.
    return str(folder / os.path.expanduser(text)) if isinstance(folder, Path) else text  # noqa: PTH111 - see above


def _existing_file(value: object, info: ValidationInfo) -> object:
    if not isinstance(value, str):
        return value
    if not value:
        raise ValueError("is empty")
    path = Path(absolute(value, info))
    if files_are_here(info):
        require_file(path)
    return path


def _existing_folder(value: object, info: ValidationInfo) -> object:
    if not isinstance(value, str):
        return value
    path = Path(absolute(value, info))
    if files_are_here(info) and not os.path.isdir(path):  # noqa: PTH112 - as in require_file
        raise ValueError(f"there is no folder {path}")
    return path


def files_are_here(info: ValidationInfo) -> bool:
    """Whether the files that the configuration names should be on this machine."""
    return isinstance(info.context, dict) and info.context.get(FILES) is not False


def require_file(path: Path) -> None:
    """Raise ValueError if there is no such file, or it cannot be read."""
    if not os.path.isfile(path):  # noqa: PTH113 - pathlib raises for a name that is too long
        raise ValueError(f"there is no file {path}")
    if not os.access(path, os.R_OK):
        raise ValueError(f"the file {path} cannot be read")


# Web addresses and buckets


def _repository_url(value: str, info: ValidationInfo) -> str:
    # The message does not repeat the value: it may hold a password.
    parts = urlsplit(value)
    if parts.scheme in {"http", "https"} and parts.hostname:
        return value
    folder = parts.path if parts.scheme == "file" else value
    if parts.scheme not in {"", "file"} or not folder:
        raise ValueError("must be an http or https address, or a local folder")
    return absolute(folder, info)


def _service_url(value: str) -> str:
    try:
        parts = urlsplit(value)
        is_one = parts.scheme in {"http", "https"} and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_one = False
    if not is_one or parts.query or parts.fragment:
        raise ValueError("must be an http or https address, such as https://minio.example.org:9000")
    if "@" in parts.netloc:
        raise ValueError("must hold no user and no password: keys come from the usual AWS places")
    return value


def bucket_and_prefix(place: str) -> tuple[str, str]:
    """Bucket and prefix of ``s3://bucket/prefix/``, without a last slash; ValueError if wrong."""
    scheme, _, path = place.partition("://")
    bucket, _, prefix = path.partition("/")
    prefix = prefix.rstrip("/")
    if scheme != "s3" or not re.fullmatch(_BUCKET, bucket):
        raise ValueError("must be a folder, or s3://BUCKET/PREFIX with the name of a bucket")
    if prefix and not all(re.fullmatch(_PREFIX_PART, part) for part in prefix.split("/")):
        raise ValueError(
            "the prefix behind the bucket must hold only letters, digits and _.%+=- between its "
            "slashes, and no part that is empty or starts with a dot"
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
    # Without upper case: Name is what people see, and no two keys may differ by case alone.
    if key.lower().startswith(("aws:", "onebaton")) or key.lower() == "name":
        raise ValueError("is a tag that AWS or onebaton sets")
    return key


def _not_empty(values: tuple[object, ...]) -> tuple[object, ...]:
    if not values:
        raise ValueError("must hold at least one entry")
    return values


def _no_boolean(value: object) -> object:
    # Pydantic takes true for the literal 1.
    return str(value) if isinstance(value, bool) else value


T = TypeVar("T")
#: A list in the file.
Many = Annotated[tuple[T, ...], Strict(False)]
#: A list with an entry at least. Pydantic's own ``min_length`` does not count wrong entries.
Some = Annotated[
    tuple[T, ...],
    Strict(False),
    AfterValidator(_not_empty),
    Field(json_schema_extra={"minItems": 1}),
]

Text = Annotated[str, StringConstraints(min_length=1)]
Line = Annotated[str, StringConstraints(pattern=_LINE)]
Name = Annotated[str, StringConstraints(pattern=_NAME)]
Version = Annotated[str, StringConstraints(pattern=_VERSION)]
Package = Annotated[str, StringConstraints(pattern=_PACKAGE)]
UserName = Annotated[str, StringConstraints(pattern=_USER)]
Seconds = Annotated[float, Field(gt=0, le=86400)]
ZoneSize = Annotated[Literal[1, 3, 5, 7, 9], BeforeValidator(_no_boolean)]
Port = Annotated[int, Field(ge=1, le=65535)]
Address = Annotated[IPv4Address, BeforeValidator(_read_address)]
Interface = Annotated[IPv4Interface, BeforeValidator(_read_interface)]
Subnet = Annotated[IPv4Network, BeforeValidator(_read_subnet)]
ExistingFile = Annotated[Path, BeforeValidator(_existing_file)]
ExistingFolder = Annotated[Path, BeforeValidator(_existing_folder)]
DeviceName = Annotated[str, StringConstraints(pattern=_DEVICE)]
DatabaseName = Annotated[str, StringConstraints(pattern=_DATABASE, max_length=64)]
DatabaseUser = Annotated[str, StringConstraints(pattern=_DATABASE, max_length=32)]
HookWord = Annotated[str, StringConstraints(pattern=_HOOK_WORD)]
Volume = Annotated[str, StringConstraints(pattern=_VOLUME)]
Duration = Annotated[str, StringConstraints(pattern=_DURATION)]
ParameterName = Annotated[str, StringConstraints(pattern=_PARAMETER_STORE)]
SecretName = Annotated[str, StringConstraints(pattern=_SECRETS_MANAGER)]
Region = Annotated[str, StringConstraints(pattern=_REGION)]
AwsId = Annotated[str, StringConstraints(pattern=_AWS_ID)]
AwsName = Annotated[str, StringConstraints(pattern=_AWS_NAME)]
InstanceType = Annotated[str, StringConstraints(pattern=_INSTANCE_TYPE)]
AwsOwner = Annotated[str, StringConstraints(pattern=_AWS_OWNER)]
TagKey = Annotated[str, StringConstraints(pattern=_TAG_KEY), AfterValidator(_free_tag)]
#: A web address as it is, a local folder as an absolute path.
RepositoryUrl = Annotated[Text, AfterValidator(_repository_url)]
ServiceUrl = Annotated[str, AfterValidator(_service_url)]
#: ``s3://bucket/prefix`` without a slash at its end.
BucketPlace = Annotated[Text, AfterValidator(_bucket_place)]
#: The same, or a folder as an absolute path.
StatePlace = Annotated[Text, AfterValidator(_state_place)]


def find_problem(text: str, kind: object) -> str | None:
    """What keeps a text from being a :data:`Name`, a :data:`Version` or the like, in words."""
    pattern = get_args(kind)[1].pattern
    return None if re.fullmatch(pattern, text) else PATTERNS[pattern]


def duration_s(text: str) -> float:
    """Seconds of a :data:`Duration`; ValueError if it is none."""
    if not re.fullmatch(_DURATION, text):
        raise ValueError(PATTERNS[_DURATION])
    return int(text[:-1]) * {"m": 60.0, "h": 3600.0, "d": 86400.0, "w": 604800.0}[text[-1]]


class InvalidSettingError(Exception):
    """A cross-field rule read a setting that failed validation."""


class Section(BaseModel):
    """Base of all parts: strict, frozen, no unknown keys; errors never repeat what was typed."""

    model_config = ConfigDict(
        extra="forbid",
        frozen=True,
        strict=True,
        validate_default=True,
        hide_input_in_errors=True,
    )

    if not TYPE_CHECKING:  # mypy would accept any attribute

        def __getattr__(self, name: str) -> object:
            if name in type(self).model_fields:  # removed by load._valid_settings
                raise InvalidSettingError(name)
            return super().__getattr__(name)


def describe_settings(section: type[Section]) -> Mapping[str, str]:
    """The text below each setting in the source, which describes it, in one line."""
    return _read_descriptions(section.__module__)[section.__name__]


@cache
def _read_descriptions(module: str) -> Mapping[str, Mapping[str, str]]:
    """The descriptions of settings, by the names of section and setting.

    Only commands that show them call this: with pydantic's ``use_attribute_docstrings``, every
    command would start 90 ms later.
    """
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
    """Sections that a field of this type may hold: itself, one of several, in a list."""
    kinds = (annotation, *get_args(annotation))
    return tuple(kind for kind in kinds if isinstance(kind, type) and issubclass(kind, Section))


def kind_of(section: type[Section]) -> str:
    """What ``kind`` says in a section that is one of several."""
    (kind,) = get_args(section.model_fields["kind"].annotation)
    return str(kind)


class SecretSource(Section):
    """Where a secret comes from: exactly one of these places. Its first line is the secret."""

    file: ExistingFile | None = None
    """File that holds the secret."""
    env: Text | None = None
    """Environment variable that holds the secret."""
    command: Some[str] | None = None
    """Program and its arguments, run without a shell, that prints the secret."""
    ssm: ParameterName | None = None
    """Name or ARN of a parameter in AWS SSM's Parameter Store. It is decrypted."""
    secretsmanager: SecretName | None = None
    """Name or ARN of a secret in AWS Secrets Manager, with #KEY behind it if the secret is a JSON
    object."""

    @model_validator(mode="after")
    def _exactly_one(self) -> Self:
        names = type(self).model_fields
        if sum(getattr(self, name) is not None for name in names) != 1:
            raise ValueError(f"give exactly one of {', '.join(names)}")
        return self


def secrets_in(section: Section, prefix: str = "") -> Iterator[tuple[str, SecretSource]]:
    """Every secret that a configuration names, by its dotted key."""
    for name in type(section).model_fields:
        value = getattr(section, name)
        if isinstance(value, SecretSource):
            yield f"{prefix}{name}", value
        elif isinstance(value, Section):
            yield from secrets_in(value, f"{prefix}{name}.")
