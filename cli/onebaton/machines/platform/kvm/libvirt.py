"""Asks a libvirt host through ``virsh``: its machines, and what it offers to new ones."""

import base64
import json
import re
import secrets
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from xml.etree import ElementTree

from onebaton.core import process
from onebaton.core.config.kvm import KvmConfig, host_name
from onebaton.core.errors import UnavailableError
from onebaton.core.model.node import NodeState
from onebaton.machines.platform.module import Seen

#: Short, because a host that is down is queried again at every step.
QUERY_TIMEOUT_S = 15.0
#: The first query of a host's capabilities starts each of its emulators.
SURVEY_TIMEOUT_S = 60.0
#: The namespace of a node's metadata; libvirt chooses the quotes.
LABELS = "urn:onebaton:node"
_LABEL = re.compile(r"""(\w+)=["']([^"']*)["']""")
#: Precedes the answer to each of several commands.
_SEPARATOR = "onebaton-next-answer"

Command = Sequence[str]


@dataclass(frozen=True, slots=True)
class Pool:
    """A storage pool.

    :param access: owner, group and mode of its directory; ``None`` if libvirt does not show them.
    """

    name: str
    type: str
    is_active: bool
    path: str
    available_bytes: int
    access: tuple[int, int, int] | None = None


@dataclass(frozen=True, slots=True)
class Network:
    """A libvirt network; ``mode`` is that of its forwarding, or ``isolated``."""

    is_active: bool
    mode: str


@dataclass(frozen=True, slots=True)
class Bridge:
    """An interface of the host. libvirt does not recognise those of Open vSwitch as bridges."""

    is_linux_bridge: bool
    mtu: int | None


@dataclass(frozen=True, slots=True)
class HostFacts:
    """What a host offers.

    :param version: of libvirt, e.g. ``(9, 0)``.
    :param qemu_ids: the user and the group that QEMU runs as.
    :param pool: the configured one, or one on the configured directory; ``None`` if it is missing.
    :param bridges: the configured ones that exist; ``None`` if libvirt lists no interfaces.
    :param available_mib: memory that is free, or used by caches only.
    """

    hostname: str
    version: tuple[int, int]
    has_kvm: bool
    qemu_ids: tuple[int, int]
    available_mib: int
    pool: Pool | None
    network: Network | None
    bridges: Mapping[str, Bridge] | None


@dataclass(frozen=True, slots=True)
class Libvirt:
    """One host, by its URI. ``deadline_factor`` multiplies the timeouts."""

    uri: str
    deadline_factor: float = 1.0

    def run(self, *commands: Command, timeout_s: float = QUERY_TIMEOUT_S) -> str:
        """Run commands over one connection; fails only if the last one does."""
        program = process.require_program("virsh", package="the Debian package libvirt-clients")
        return process.run(
            [program, "--quiet", "--connect", self.uri, "; ".join(map(shlex.join, commands))],
            env={"LC_ALL": "C"},
            timeout_s=timeout_s * self.deadline_factor,
            what=f"querying {host_name(self.uri)}",
        ).stdout

    def ask(self, *commands: Command, timeout_s: float = QUERY_TIMEOUT_S) -> list[str]:
        """The output of each command; empty if it failed. Raises if the connection does."""
        steps = [step for command in commands for step in (command, ["echo", _SEPARATOR])]
        # The last command needs the connection, so that a lost one is not taken for "none".
        output = self.run(*steps, ["hostname"], timeout_s=timeout_s)
        return [answer.strip() for answer in output.split(_SEPARATOR)[:-1]]

    def list_machines(self, cluster: str) -> dict[str, Seen]:
        """A zone's machines, by the names of their nodes."""
        ids = self.run(["list", "--all", "--uuid"]).split()
        if not ids:
            return {}
        # Foreign machines lack this metadata; virsh continues with the next command.
        output = self.run(*(["metadata", id_, LABELS] for id_ in ids), ["list", "--uuid"])
        running = {line.strip() for line in output.splitlines()}
        found = {}
        for line in output.splitlines():
            labels = dict(_LABEL.findall(line))
            if labels.get("cluster") == cluster:
                state = NodeState.RUNNING if labels["instance"] in running else NodeState.STOPPED
                found[labels["name"]] = Seen(labels["instance"], state)
        return found

    def read_guest_file(self, machine: str, path: str) -> bytes:
        handle = self._call_agent(machine, "guest-file-open", path=path)
        read = self._call_agent(machine, "guest-file-read", handle=handle)
        self._call_agent(machine, "guest-file-close", handle=handle)
        return base64.b64decode(read["buf-b64"])

    def _call_agent(self, machine: str, command: str, **arguments: object) -> Any:  # noqa: ANN401 - each command has its own answer
        request = json.dumps({"execute": command, "arguments": arguments})
        return json.loads(self.run(["qemu-agent-command", machine, request]))["return"]

    def list_pools(self) -> list[Pool]:
        names, active = self.ask(["pool-list", "--all", "--name"], ["pool-list", "--name"])
        described = self.ask(*(["pool-dumpxml", f"--pool={name}"] for name in _lines(names)))
        return [_parse_pool(xml, _lines(active)) for xml in described if xml]

    def survey(self, settings: KvmConfig) -> HostFacts:
        """Read what the settings need of the host. Leaves nothing behind."""
        names = sorted({str(link.bridge) for link in settings.bridged})
        hostname, version, capabilities, memory, network, networks, interfaces, *bridges = self.ask(
            ["hostname"],
            ["version", "--daemon"],
            ["capabilities"],
            ["nodememstats"],
            ["net-dumpxml", f"--network={settings.network}"],
            ["net-list", "--name"],
            ["iface-dumpxml", "lo"],
            *(["iface-dumpxml", f"--interface={name}"] for name in names),
            timeout_s=SURVEY_TIMEOUT_S,
        )
        if not capabilities or not (release := re.search(r"daemon: (\d+)\.(\d+)", version)):
            raise UnavailableError(f"{host_name(self.uri)} does not report its capabilities")
        offered = _parse(capabilities)
        kibibytes = dict(re.findall(r"^(\w+)\s*:\s*(\d+) KiB", memory, re.MULTILINE))
        label = offered.findtext("host/secmodel[model='dac']/baselabel", "+0:+0")
        user, group = map(int, label.split(":"))
        found = {n: _parse_bridge(xml) for n, xml in zip(names, bridges, strict=True) if xml}
        return HostFacts(
            hostname=hostname,
            version=(int(release[1]), int(release[2])),
            has_kvm=offered.find("guest/arch[@name='x86_64']/domain[@type='kvm']") is not None,
            qemu_ids=(user, group),
            available_mib=sum(int(kibibytes.get(k, 0)) for k in ("free", "buffers", "cached"))
            >> 10,
            pool=self._find_pool(settings.pool),
            network=_parse_network(network, settings.network in _lines(networks)),
            bridges=found if interfaces or found else None,
        )

    def _find_pool(self, wanted: str) -> Pool | None:
        if not wanted.startswith("/"):
            return next((pool for pool in self.list_pools() if pool.name == wanted), None)
        pools = (pool for pool in self.list_pools() if pool.path == wanted.rstrip("/"))
        if (known := next(pools, None)) is not None:
            return known
        # libvirt measures only pools. This one is not stored, and lasts for one connection.
        name = f"onebaton-check-{secrets.token_hex(4)}"
        _, xml, _ = self.ask(
            ["pool-create-as", name, "dir", f"--target={wanted}"],
            ["pool-dumpxml", name],
            ["pool-destroy", name],
            timeout_s=SURVEY_TIMEOUT_S,
        )
        return _parse_pool(xml, [name]) if xml else None


def _lines(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip()]


def _parse(xml: str) -> ElementTree.Element:
    return ElementTree.fromstring(xml)  # noqa: S314 - of the operator's own libvirt


def _parse_pool(xml: str, active: Sequence[str]) -> Pool:
    pool = _parse(xml)
    owner, group, mode = (
        pool.findtext(f"target/permissions/{key}") for key in ("owner", "group", "mode")
    )
    return Pool(
        name=pool.findtext("name", ""),
        type=pool.get("type", ""),
        is_active=pool.findtext("name") in active,
        path=pool.findtext("target/path", ""),
        available_bytes=int(pool.findtext("available", "0")),
        access=(int(owner), int(group), int(mode, 8)) if owner and group and mode else None,
    )


def _parse_network(xml: str, is_active: bool) -> Network | None:
    if not xml:
        return None
    forward = _parse(xml).find("forward")
    return Network(is_active, "isolated" if forward is None else forward.get("mode", "nat"))


def _parse_bridge(xml: str) -> Bridge:
    interface = _parse(xml)
    mtu = interface.find("mtu")
    return Bridge(
        interface.get("type") == "bridge", None if mtu is None else int(mtu.attrib["size"])
    )
