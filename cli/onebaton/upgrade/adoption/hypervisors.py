"""Finds out which of a zone's hypervisors could run front-ends. Changes nothing."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import IPv4Network
from xml.etree import ElementTree

from onebaton.core import shell
from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.oned.api import OneZone

#: Only a few hosts are needed, so a large cloud is sampled: the ones with the most free memory.
MOST_ASKED = 50
LOGIN_S = 30
#: STATE of a host that is on.
_MONITORED = ("1", "2")
_ANSWER = re.compile(r"hypervisor\|(\S*)\|(yes|no)\|(\d+)\|(\S*)\|(\w+)\|(\d*)\|(yes|no)")


@dataclass(frozen=True, slots=True)
class Attachment:
    """How a host is in the front-ends' subnet.

    :param kind: ``linux`` or ``openvswitch`` for a bridge, else ``other``.
    """

    device: str
    kind: str
    vlan: int | None = None

    @property
    def is_bridge(self) -> bool:
        return self.kind != "other"


@dataclass(frozen=True, slots=True)
class Candidate:
    """A hypervisor; ``address`` is the one that the front-end reaches it at."""

    address: str
    has_kvm: bool
    available_mib: int
    attachment: Attachment
    has_default_pool: bool


def examine_hypervisors(
    api: OneZone, endpoint: str, ssh: Ssh, front_end: SshTarget, subnet: IPv4Network
) -> Mapping[str, Candidate | Unknown]:
    """Log in to the hypervisors from a front-end, as its drivers do; the result is by name."""
    script = shell.script("upgrade/adoption/hypervisor.sh", subnet=subnet)
    answers = ask_hypervisors(api, endpoint, ssh, front_end, script)
    return {name: parse_candidate(line) for name, (_, line) in answers.items()}


def ask_hypervisors(
    api: OneZone, endpoint: str, ssh: Ssh, front_end: SshTarget, remote: str
) -> dict[str, tuple[int, str]]:
    """The exit status and the last line of a script on each hypervisor, by its name."""
    names = list_kvm_hosts(api.read_xml(endpoint, "hostpool.info"))
    if not names:
        return {}
    script = shell.script(
        "checks/cloud/logins.sh",
        remote=remote,
        forward="no",
        at_once=MOST_ASKED,
        deadline_s=LOGIN_S,
    )
    lines = "".join(f"{name}\n" for name in names)
    done = ssh.run(front_end, script, stdin=lines, timeout_s=2 * LOGIN_S, what="asking hypervisors")
    rows = (line.split("\t") for line in done.stdout.splitlines())
    return {row[0]: (int(row[1]), row[2]) for row in sorted(rows) if len(row) == 3}


def list_kvm_hosts(pool: ElementTree.Element) -> list[str]:
    """The names of the hosts that are on, from the answer to ``one.hostpool.info``."""

    def free_kib(host: ElementTree.Element) -> int:
        return int(host.findtext("HOST_SHARE/MAX_MEM") or 0) - int(
            host.findtext("HOST_SHARE/MEM_USAGE") or 0
        )

    hosts = [
        host
        for host in pool
        if host.findtext("VM_MAD") in ("kvm", "qemu") and host.findtext("STATE") in _MONITORED
    ]
    hosts.sort(key=free_kib, reverse=True)
    return [host.findtext("NAME", "") for host in hosts[:MOST_ASKED]]


def parse_candidate(line: str) -> Candidate | Unknown:
    found = _ANSWER.fullmatch(line)
    if found is None:
        return Unknown(line or f"no answer within {LOGIN_S} s")
    address, kvm, memory, device, kind, vlan, pool = found.groups()
    attachment = Attachment(device, kind, int(vlan) if vlan else None)
    return Candidate(address, kvm == "yes", int(memory), attachment, pool == "yes")
