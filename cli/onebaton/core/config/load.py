"""Loads ``cluster.yaml`` and reports all of its errors at once, each with its line."""

import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import UnionType
from typing import Annotated, Literal, TypeVar, Union, get_args, get_origin

import pydantic

from onebaton.core.config.aws import AwsConfig
from onebaton.core.config.aws_rules import AWS_RULES
from onebaton.core.config.host_rules import KVM_RULES, PODMAN_RULES
from onebaton.core.config.json_schema import schema
from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.messages import translate
from onebaton.core.config.overlay import DEFAULT_DIRECTORY
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.rules import RULES, Conflict, find_examples
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import (
    DIRECTORY,
    FILES,
    InvalidSettingError,
    Section,
    kind_of,
    sections_in,
)
from onebaton.core.config.yaml_file import YamlFile, split_name

__all__ = ["load", "load_section", "schema"]

S = TypeVar("S", bound=Section)


def load(
    path: Path,
    *,
    version: str | None = None,
    state: str | None = None,
    environ: Mapping[str, str] | None = None,
    files: bool = True,
    examples: bool = False,
    migrate: Callable[[dict[str, object]], None] | None = None,
) -> ClusterConfig:
    """Read and validate a configuration file; relative paths start at its directory.

    :param version: overrides ``image.version``.
    :param state: overrides ``state``; relative to the working directory.
    :param environ: where ``${NAME}`` is looked up, by default this process's environment.
    :param files: whether the named files must exist on this machine.
    :param examples: accept the example addresses of ``onebaton init``.
    :param migrate: updates the values of a file that an earlier onebaton may have written.
    :raises ConfigError: with ``details`` as ``FILE:LINE: KEY: MESSAGE``.
    """
    file = YamlFile(
        path,
        os.environ if environ is None else environ,
        resolution=f"Correct the file, then run: onebaton config check --config {path}",
    )
    data = file.read()
    if migrate is not None:
        migrate(data)
    if version is not None:
        file.override(data.get("image"), ("image", "version"), version)
    if state is not None:
        file.override(data, ("state",), state if "://" in state else str(Path(state).absolute()))
    changes = path.with_name(DEFAULT_DIRECTORY)
    if changes.is_dir() or changes.is_symlink():
        data.setdefault("configuration", {})
    _unquote_settings(file, ClusterConfig, data)
    context = {DIRECTORY: path.absolute().parent, FILES: files}
    config = _validate(file, ClusterConfig, data, context)
    valid = config or _valid_settings(ClusterConfig, data, context)
    for name, message in _find_conflicts(valid, examples=examples):
        file.add_error(split_name(name), message)
    if file.errors or config is None:
        raise file.error()
    return config


def load_section(path: Path, section: type[S], *, resolution: str) -> S:
    """Load another YAML file in the same way, but without variables and with ``<<``."""
    file = YamlFile(path, None, resolution)
    data = file.read()
    _unquote_settings(file, section, data)
    found = _validate(file, section, data, {})
    if found is None or file.errors:
        raise file.error()
    return found


def _unquote_settings(file: YamlFile, section: type[Section], data: dict[str, object]) -> None:
    """Convert quoted numbers and booleans: templates quote them, and ``${NAME}`` is text."""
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
        for member in inner:
            value = _unquoted(file, member, value)
    elif isinstance(value, str):
        desired = type(inner[0]) if origin is Literal else kind
        return file.read_unquoted(value) if desired in (int, float, bool) else value
    return value


def _section_for(kind: object, value: Mapping[str, object]) -> type[Section] | None:
    """The section that these keys belong to, in a field of this type."""
    sections = sections_in(kind)
    if len(sections) > 1:
        chosen = value.get("kind", kind_of(sections[0]))
        sections = tuple(section for section in sections if kind_of(section) == chosen)
    return sections[0] if sections else None


def _validate(
    file: YamlFile, section: type[S], data: Mapping[str, object], context: Mapping[str, object]
) -> S | None:
    """Return the section, or add its errors to the file and return ``None``."""
    try:
        return section.model_validate(data, context=dict(context))
    except pydantic.ValidationError as error:
        for found in error.errors(include_url=False):
            file.add_error(*translate(section, found))
    return None


def _valid_settings(
    section: type[S], data: Mapping[str, object], context: Mapping[str, object]
) -> S:
    """A section with only its valid settings, for the cross-field rules.

    The others are removed, because their defaults are not what the file asks for.
    """
    valid: dict[str, object] = {}
    for name, field in section.model_fields.items():
        value = _valid_part(Annotated[field.annotation, field], data.get(name), context)
        if value is not None:
            valid[name] = value
    found = section.model_construct(None, **valid)
    for name in data.keys() - valid.keys():
        vars(found).pop(name, None)
    return found  # type: ignore[return-value] # of the same class


def _valid_part(kind: object, value: object, context: Mapping[str, object]) -> object:
    """The valid part of a value, or ``None``. Invalid list entries become ``None`` in place."""
    plain = get_args(kind)[0] if get_origin(kind) is Annotated else kind
    if get_origin(plain) is tuple and isinstance(value, tuple):
        return tuple(_valid_part(get_args(plain)[0], entry, context) for entry in value)
    if sections_in(plain):
        if not isinstance(value, Mapping):
            return None
        section = _section_for(plain, value)
        return _valid_settings(section, value, context) if section else None
    try:
        return _adapter(kind).validate_python(value, context=dict(context))
    except pydantic.ValidationError:
        return None


@cache
def _adapter(kind: object) -> pydantic.TypeAdapter[object]:
    # Cached, because creating one for each entry of long lists takes seconds.
    return pydantic.TypeAdapter(kind, config=pydantic.ConfigDict(strict=True))  # type: ignore[arg-type] # the type is known at run time only


def _find_conflicts(config: ClusterConfig, *, examples: bool) -> Iterator[Conflict]:
    """Run the cross-field rules. A rule ends at the first invalid setting that it reads."""
    checks = [rule(config) for rule in (RULES if examples else (*RULES, find_examples))]
    with suppress(InvalidSettingError):
        if isinstance(config.platform, AwsConfig):
            checks += [rule(config, config.platform) for rule in AWS_RULES]
        if isinstance(config.platform, KvmConfig):
            checks += [rule(config, config.platform) for rule in KVM_RULES]
        if isinstance(config.platform, PodmanConfig):
            checks += [rule(config, config.platform) for rule in PODMAN_RULES]
    for check in checks:
        with suppress(InvalidSettingError):
            yield from check
