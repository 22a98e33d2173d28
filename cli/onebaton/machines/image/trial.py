"""The trial of an image: inspects a machine that has booted from it, and starts its ``oned``."""

import re
from base64 import b64decode
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from onebaton.core.errors import StepFailedError
from onebaton.core.model.image import Schema
from onebaton.core.ports import TrialNode
from onebaton.core.shell import script
from onebaton.core.util.lists import grouped
from onebaton.machines.image.packer import SHOWN_LINES

INSPECT_TIMEOUT_S = 60.0
#: For the three attempts of ``first_start.sh``; `oned` usually needs about 5 s.
START_TIMEOUT_S = 420.0
#: Names and versions of the packages that an image must have.
Packages = Sequence[tuple[str, str]]

#: Prefix of the lines in which ``inspect.sh`` and ``first_start.sh`` report facts.
_FACT = "onebaton-fact "
#: What a booted image must report: each fact's label in messages, and its expected value.
_EXPECTED = {
    "unit-load": ("opennebula.service", "loaded"),
    # A new node needs a copy of the zone's database before its oned may start.
    "unit-active": ("opennebula.service", "inactive"),
    "unit-enabled": ("opennebula.service", "disabled"),
    "active-ssh": ("ssh.service", "active"),
    "enabled-ssh": ("ssh.service", "enabled"),
    "active-mariadb": ("mariadb.service", "active"),
    "enabled-mariadb": ("mariadb.service", "enabled"),
    "active-onebaton-supervisor": ("onebaton-supervisor.service", "active"),
    "enabled-onebaton-supervisor": ("onebaton-supervisor.service", "enabled"),
    "enabled-onebaton-first-boot": ("onebaton-first-boot.service", "enabled"),
    "result-onebaton-first-boot": ("the result of onebaton-first-boot.service", "success"),
    "enabled-onebaton-host-keys": ("onebaton-host-keys.service", "enabled"),
    "result-onebaton-host-keys": ("the result of onebaton-host-keys.service", "success"),
    "isolation": ("MariaDB's transaction isolation", "READ-COMMITTED"),
    "root-login": ("sshd's PermitRootLogin", "prohibit-password"),
    "password-login": ("sshd's PasswordAuthentication", "no"),
}
#: Facts that name forbidden files, and the reason.
_FORBIDDEN = {
    "left": "it is a node's own secret",
    "credentials": "it looks like credentials",
    "old-host-key": "all nodes would have the same ssh host key",
    "source": "it names the package repository of the bake",
}
#: What `onedb version` prints.
_REQUIRED = re.compile(r"^Required (shared|local) version:\s*(\S+)\s*$", re.MULTILINE)


class TrialFailedError(StepFailedError):
    """The trial boot found something wrong with the image."""

    def __init__(self, problems: Sequence[str]) -> None:
        super().__init__(
            "the image failed its trial boot",
            details=problems,
            resolution="Correct the packages, `inventory.baked` or `image.scripts`, then bake "
            "again; the image was removed.",
        )


class TrialResult(NamedTuple):
    """The schema that ``oned`` requires, an archive of the configuration, and package versions."""

    schema: Schema
    configuration: bytes
    packages: Mapping[str, str]
    driver_messages: Sequence[str] = ()


def run_trial(node: TrialNode, packages: Packages) -> TrialResult:
    """Inspect a booted image and start its ``oned``; TrialFailedError lists every problem."""
    status, output = node.run(script("machines/image/inspect.sh"), timeout_s=INSPECT_TIMEOUT_S)
    facts = read_facts(output)
    if "looked" not in facts:
        raise TrialFailedError([f"the inspection aborted with status {status}", *_tail(output)])
    problems = judge(facts, packages)
    status, output = node.run(script("machines/image/first_start.sh"), timeout_s=START_TIMEOUT_S)
    schema = required_schema(output)
    if status != 0:
        problems += [f"oned does not start (status {status})", *_tail(output)]
    elif schema is None:
        problems += ["onedb version did not print the required schema", *_tail(output)]
    if problems or schema is None:
        raise TrialFailedError(problems)
    installed = dict(map(str.split, facts.get("package", ())))
    configuration = b64decode("".join(facts.get("configuration", ())))
    messages = " ".join(facts.get("driver-messages", ())).split()
    return TrialResult(schema, configuration, installed, messages)


def read_facts(output: str) -> dict[str, list[str]]:
    lines = (line for line in output.splitlines() if line.startswith(_FACT))
    facts = (line.removeprefix(_FACT).partition(" ") for line in lines)
    return grouped((key, value.strip()) for key, _, value in facts)


def required_schema(output: str) -> Schema | None:
    """Parse the output of ``onedb version``; ``None`` if it is incomplete."""
    required = dict(_REQUIRED.findall(output))
    if not {"shared", "local"} <= required.keys():
        return None
    return Schema(required["shared"], required["local"])


def judge(facts: Mapping[str, Sequence[str]], packages: Packages) -> list[str]:
    """List everything that is wrong with a booted image."""

    def seen(key: str) -> str:
        return " ".join(facts.get(key, ()))

    problems = [
        f"{what} is {seen(key) or 'unknown'}, not {expected}"
        for key, (what, expected) in _EXPECTED.items()
        if seen(key) != expected
    ]
    problems += [
        f"{program} is not in PATH"
        for program in ("oned", "onedb")
        if not seen(f"program-{program}")
    ]
    installed = dict(map(str.split, facts.get("package", ())))
    problems += [
        f"the package {name} is {installed.get(name, 'not installed')}, not {version}"
        for name, version in packages
        if installed.get(name) != version
    ]
    for key, why in _FORBIDDEN.items():
        problems += [f"{file} is in the image: {why}" for file in facts.get(key, ())]
    if not seen("host-key"):
        problems.append("no ssh host key was generated at boot")
    if not re.fullmatch(r"[0-9a-f]{32}", seen("machine-id")):
        problems.append("no machine-id was generated at boot")
    return problems


def _tail(output: str) -> list[str]:
    lines = [line for line in output.splitlines() if line.strip() and not line.startswith(_FACT)]
    return lines[-SHOWN_LINES:]
