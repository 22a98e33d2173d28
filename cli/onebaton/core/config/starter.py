"""Writes a first ``cluster.yaml``: short, or with every setting and its default."""

import json
import re
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

from onebaton.core.config.aws import INTERFACE_NAME
from onebaton.core.config.distributions import (
    Distribution,
    baseline,
    choose_for_release,
    named_by_repository,
)
from onebaton.core.config.kvm import IMAGES
from onebaton.core.config.podman import HOSTED_MEMORY_MIB
from onebaton.core.config.release_urls import VENDOR, split_url
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.config.types import (
    HostName,
    Name,
    Section,
    Version,
    describe_settings,
    find_problem,
    kind_of,
    sections_in,
)
from onebaton.core.errors import UsageError, writing
from onebaton.core.templates import part, render_template

#: Texts that need no quotes in YAML, except for a few words.
_PLAIN = re.compile(r"[a-z][a-z0-9_-]*")
#: Addresses and paths need no quotes either: YAML cannot take them for a number or a keyword.
_ADDRESS_OR_PATH = re.compile(
    r"\d+\.\d+\.\d+[\d./]*|(https?://|file:/|[a-z~.]*/)[\w./-]+|[a-z][a-z0-9-]*\.[a-z]+"
)
#: Length of a line of a short file.
LINE = 100
_NOT_TEXT = frozenset({"true", "false", "null"})


@dataclass(frozen=True, slots=True)
class Choices:
    """The options of ``onebaton init``. Without a repository, the vendor's is used."""

    platform: str
    name: str
    version: str
    repository: str | None
    full: bool = False
    hosts: tuple[str, ...] = ()


#: Required settings of each platform. All ids and addresses are examples.
PLATFORMS: Mapping[str, Mapping[str, object]] = {
    "podman": {},
    "aws": {
        "region": "eu-central-1",
        "vpc_id": "vpc-00000000000000000",
        "subnets": [{"id": "subnet-00000000000000000", "cidr": "192.0.2.0/24"}],
        "access": {"operators": ["192.0.2.0/24"]},
    },
    "kvm": {"hosts": ["qemu+ssh://root@kvm1.example.org/system"], "bridge": "br0", "pool": IMAGES},
    "module": {"module": "module"},
}
GENERATIONS = "One generation serves; the addresses of the other stay free for its replacement."
HOSTS = (
    "The Linux machines that run the nodes as containers, best three (docs/podman.md). "
    "Without any, the nodes run on this machine, for a test."
)
HYPERVISORS = "Each rollout upgrades the hypervisors in place. That needs root on them, by ssh."
#: Commands that create the files that a new ``cluster.yaml`` names.
PASSWORD_LINES = ("mkdir -m 700 secrets", "(umask 077; openssl rand -hex 16 > secrets/oneadmin)")
SSH_LINE = 'ssh-keygen -q -t ed25519 -N "" -f secrets/id_ed25519'
KEY_LINE = f"curl -fsSo opennebula.asc {VENDOR}/repo2.key"


def write_config(path: Path, choices: Choices, *, force: bool) -> None:
    write_new(path, render_config(choices), force=force)


def write_new(path: Path, text: str, *, force: bool) -> None:
    """Write a file; only ``force`` overwrites an existing one."""
    with writing(path), path.open("w" if force else "x", encoding="utf-8") as file:
        file.write(text)


def write_module(directory: Path) -> Path:
    """Write a skeleton Terraform module, unless the directory exists."""
    file = directory / "main.tf"
    if not directory.exists():
        with writing(file):
            directory.mkdir()
            file.write_text(part("templates", "module.tf").read_text("utf-8"), "utf-8")
    return file


def render_config(choices: Choices) -> str:
    problems = {
        "--name": find_problem(choices.name, Name),
        "--version": find_problem(choices.version, Version),
        **{f"--host {host}": find_problem(host, HostName) for host in choices.hosts},
    }
    for option, problem in problems.items():
        if problem is not None:
            raise UsageError(f"{option}: {problem}", resolution="See: onebaton init --help")
    if not choices.full:
        return _render_first(choices)
    options = [*_describe(ClusterConfig, choices.platform)]
    system, repository = _choose_system(choices), choose_repository(choices)
    return render_template(
        "cluster.yaml.j2",
        {
            "about": {key: about for key, about, _ in options},
            "default": {key: _yaml(value) for key, _, value in options},
            "platform": choices.platform,
            "name": _yaml(choices.name),
            "version": choices.version,
            "hosts": render_value(choices.hosts),
            "memory_mib": HOSTED_MEMORY_MIB if choices.hosts else None,
            "vendors_url": render_value(repository["url"]),
            "base": _yaml(system.base),
            "source_ami": {key: _yaml(value) for key, value in system.source_ami.items()},
            "repository": None if "suite" in repository else _yaml(choices.repository),
            "on_the_web": _on_the_web(choices),
        },
    )


def _choose_system(choices: Choices) -> Distribution:
    named = named_by_repository(choices.repository or "")
    return named or choose_for_release(choices.version) or baseline()


def _on_the_web(choices: Choices) -> bool:
    return choices.repository is None or choices.repository.startswith(("http://", "https://"))


def interface_of(platform: str) -> str:
    """The nodes' network interface, as the platform's images name it."""
    return INTERFACE_NAME if platform == "aws" else "eth0"


def vendors_repository(version: str, system: Distribution) -> dict[str, object]:
    """``image.repository`` for the vendor's packages of a release."""
    return {
        "url": f"{VENDOR}/{version}/{system.repository}",
        "suite": "stable",
        "components": ["opennebula"],
        "key": "opennebula.asc",
    }


def name_base(settings: Mapping[str, dict[str, object]], system: Distribution) -> str:
    """Set the base of images where the platform expects it; returns the setting's key."""
    if settings["platform"]["kind"] == "aws":
        settings["platform"]["source_ami"] = dict(system.source_ami)
        return "platform.source_ami"
    settings["image"]["base"] = system.base
    return "image.base"


def choose_repository(choices: Choices) -> dict[str, object]:
    url, vendors = choices.repository, vendors_repository(choices.version, _choose_system(choices))
    if url is None:
        return vendors
    if not _on_the_web(choices):
        return {"url": url}
    is_mirror = split_url(url) is not None and named_by_repository(url) is not None
    return {**vendors, "url": url} if is_mirror else {"url": url, "key": vendors["key"]}


def _render_first(choices: Choices) -> str:
    """A short file with example addresses."""
    system = _choose_system(choices)
    repository = choose_repository(choices)
    settings: dict[str, dict[str, object]] = {
        "zone": {
            "name": choices.name,
            "size": 3,
            "vip": {"address": "192.0.2.100/24", "interface": interface_of(choices.platform)},
            "credentials": {"password": {"file": "secrets/oneadmin"}},
        },
        "image": {"version": choices.version, "repository": repository, "packages": ["opennebula"]},
        "platform": {"kind": choices.platform, **PLATFORMS[choices.platform]},
        "network": {
            "subnet": "192.0.2.0/24",
            "generations": {
                "a": ["192.0.2.11", "192.0.2.12", "192.0.2.13"],
                "b": ["192.0.2.21", "192.0.2.22", "192.0.2.23"],
            },
        },
        "ssh": {"key": "secrets/id_ed25519"},
        "hypervisors": {"upgrade": True},
    }
    remarks = {
        "zone.vip": "The leader's address, and the interface of the nodes that carries it.",
        "network": "These addresses are examples: replace them.",
        "network.generations": GENERATIONS,
        "hypervisors": HYPERVISORS,
    }
    if choices.platform == "podman":
        settings["platform"]["hosts"], remarks["platform.hosts"] = choices.hosts, HOSTS
    if system is not (named_by_repository(str(repository["url"])) or baseline()):
        key = name_base(settings, system)
        remarks[key] = f"{system.name}: the repository must have packages for this system."
    missing = [*PASSWORD_LINES, SSH_LINE, *([KEY_LINE] if _on_the_web(choices) else [])]
    return render_short("a zone and the machines it runs on", settings, remarks, missing)


def render_short(
    title: str,
    settings: Mapping[str, object],
    remarks: Mapping[str, str],
    missing: Sequence[str],
) -> str:
    """The text of a short ``cluster.yaml``.

    :param remarks: comments to write above settings, by their dotted keys.
    :param missing: commands that create the files that it names.
    """
    sections = (_write_setting(key, value, remarks, key, "") for key, value in settings.items())
    text = "\n".join(chain.from_iterable(sections))
    heading = textwrap.wrap(title[:1].upper() + title[1:], LINE - 2)
    variables = {"title": heading, "settings": text, "missing": missing}
    return render_template("cluster-short.yaml.j2", variables)


def _write_setting(
    name: str, value: object, remarks: Mapping[str, str], place: str, indent: str
) -> Iterator[str]:
    """Lines of YAML; a short section without remarks gets one line, except at the top level."""
    if place in remarks:
        width = LINE - len(indent) - 2
        for line in textwrap.wrap(remarks[place], width, break_on_hyphens=False):
            yield f"{indent}# {line}"
    line = f"{indent}{name}: {render_value(value)}"
    inside = any(key.startswith(f"{place}.") for key in remarks)
    if isinstance(value, Mapping) and (inside or not indent or len(line) > 80):
        yield f"{indent}{name}:"
        for key, inner in value.items():
            yield from _write_setting(key, inner, remarks, f"{place}.{key}", f"{indent}  ")
    else:
        yield line


def render_value(value: object) -> str:
    """A value in one line of YAML."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key}: {render_value(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list | tuple):
        return f"[{', '.join(map(render_value, value))}]"
    if isinstance(value, str) and _ADDRESS_OR_PATH.fullmatch(value):
        return value
    return _yaml(value).replace("${", "$${")


def _describe(
    section: type[Section], platform: str, prefix: str = ""
) -> Iterator[tuple[str, str, object]]:
    """The dotted key, description and default of every setting and section."""
    texts = describe_settings(section)
    for name, field in section.model_fields.items():
        key, kinds = f"{prefix}{name}", sections_in(field.annotation)
        about = texts.get(name) or (kinds[0].__doc__ or "").partition("\n\n")[0]
        default = None if kinds or field.is_required() else field.default
        yield key, " ".join(about.split()), default
        for kind in kinds:
            if len(kinds) == 1 or kind_of(kind) == platform:
                yield from _describe(kind, platform, f"{key}.")


def _yaml(value: object) -> str:
    if isinstance(value, str) and _PLAIN.fullmatch(value) and value not in _NOT_TEXT:
        return value
    return json.dumps(value, ensure_ascii=False)
