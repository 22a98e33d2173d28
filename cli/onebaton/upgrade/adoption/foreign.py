"""Reads settings from front-ends that onebaton did not build. Passwords stay on the machine."""

import base64
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Address, IPv4Interface, IPv4Network
from typing import NamedTuple

from onebaton.core import shell
from onebaton.core.model.facts import RaftHook
from onebaton.core.model.node import SshTarget
from onebaton.core.model.topology import read_topology
from onebaton.machines.node import oned_conf
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh

#: The first query of a large database on a cold disk may take minutes.
TIMEOUT_S = 300.0


@dataclass(frozen=True, slots=True)
class Repository:
    """A package source. ``signed_by`` is the path of its key, the key itself, or empty."""

    url: str
    suite: str
    components: tuple[str, ...]
    signed_by: str
    needs_login: bool = False


class Size(NamedTuple):
    processors: int
    memory_mib: int
    disk_gib: int
    used_gib: int


@dataclass(frozen=True, slots=True)
class ForeignMachine:
    """One front-end.

    :param system: distribution, release and code name, e.g. ``("debian", "12", "bookworm")``.
    :param virtualisation: from ``systemd-detect-virt``, e.g. ``kvm``, or ``none``.
    :param version: of OpenNebula; empty if its package is not installed.
    :param settings: the managed ones of ``oned.conf`` and ``monitord.conf``, e.g. ``DB/USER``.
    :param packages: those of OpenNebula.
    :param gateway: of its default route; empty if it has none.
    :param database: the server's version and the character set; each is empty if unreadable.
    :param keys: paths of apt keys with OpenNebula in their name.
    :param rpm_keys: the text of the keys in rpm's database with OpenNebula in their name.
    :param mtus: by the name of the interface.
    :param sunstone_port: 0 unless the Ruby Sunstone is enabled.
    """

    system: tuple[str, str, str]
    virtualisation: str
    version: str
    settings: Mapping[str, str]
    packages: tuple[str, ...]
    addresses: tuple[tuple[str, IPv4Interface], ...]
    gateway: str
    nameservers: tuple[str, ...]
    database: tuple[str, str]
    repositories: tuple[Repository, ...]
    keys: tuple[str, ...]
    size: Size
    mtus: Mapping[str, int]
    vm_logs: int = 0
    topology: Mapping[str, str] = field(default_factory=dict)
    sunstone_port: int = 0
    rpm_keys: str = ""

    def hook(self, role: str) -> RaftHook:
        name = f"RAFT_{role.upper()}_HOOK"
        arguments = self.settings.get(f"{name}/ARGUMENTS", "").split()
        return RaftHook(role, self.settings.get(f"{name}/COMMAND"), tuple(arguments))


def read(ssh: Ssh, host: SshTarget, reached: str = "") -> ForeignMachine:
    script = shell.script(
        "upgrade/adoption/foreign.sh", managed=" ".join(oned_conf.MANAGED), reached=reached
    )
    done = ssh.run(host, script, timeout_s=TIMEOUT_S, what="inspecting the machine")
    return parse_or_raise(host.name, lambda: parse(done.stdout))


def parse(output: str) -> ForeignMachine:
    values = shell.read_pairs(output)
    distribution, release, name = values["system"].split(" ")
    places = (word.split(",") for word in values["addresses"].split())
    return ForeignMachine(
        system=(distribution, release, name),
        virtualisation=values["virtualisation"],
        version=values["version"],
        settings=oned_conf.settings(_decode(values["config"]), file="oned.conf")
        | oned_conf.settings(_decode(values["network"]), file="monitord.conf"),
        packages=tuple(values["packages"].split()),
        addresses=tuple((interface, IPv4Interface(address)) for interface, address in places),
        gateway=values["gateway"],
        nameservers=tuple(values["nameservers"].split()),
        database=(values["database_server"], values["charset"]),
        repositories=tuple(
            _without_login(source, values["logins"].split())
            for source in parse_sources(_decode(values["sources"]))
        ),
        keys=tuple(values["keys"].split()),
        rpm_keys=_decode(values.get("rpm_keys", "")),
        size=Size(*map(int, values["size"].split())),
        mtus={name: int(mtu) for name, mtu in re.findall(r"(\S+),(\d+)", values["mtus"])},
        vm_logs=int(values.get("vm_logs", 0)),
        topology=read_topology(values),
        sunstone_port=int(values.get("sunstone_port") or 0),
    )


def _without_login(repository: Repository, logins: Iterable[str]) -> Repository:
    """Strip the login, and record whether the source, its URL or apt's auth.conf has one."""
    url = repository.url.replace("//LOGIN@", "//")
    known = any(re.match(rf"(\w+://)?{re.escape(machine)}", url) for machine in logins)
    needs_login = repository.needs_login or known or url != repository.url
    return replace(repository, url=url, needs_login=needs_login)


def _decode(text: str) -> str:
    return base64.b64decode(text, validate=True).decode("utf-8", "replace")


def parse_sources(text: str) -> Iterator[Repository]:
    """Enabled repositories in both formats of apt (sources.list(5)), and in that of dnf."""
    for paragraph in re.split(r"\n[ \t]*\n|\n(?=\[)", text):
        lines = [line for line in paragraph.splitlines() if not line.startswith("#")]
        fields = dict(re.findall(r"^([\w-]+):[ \t]*(.*(?:\n[ \t].*)*)", "\n".join(lines), re.M))
        if re.search(r"^enabled\s*[:=]\s*(no|false|0)\s*$", "\n".join(lines), re.I | re.M):
            continue
        if "URIs" in fields and "deb" in fields.get("Types", "").split():
            suite = fields.get("Suites", "./").split()[0]
            components = tuple(fields.get("Components", "").split())
            # In a key that is written out here, a dot is an empty line.
            key = re.sub(r"^ \.?", "", fields.get("Signed-By", "").strip("\n"), flags=re.M)
            yield Repository(fields["URIs"].split()[0], suite, components, key)
            continue
        for line in lines:
            if found := re.match(r"baseurl\s*=\s*(\S+)", line):
                file = re.search(r"^gpgkey\s*=.*?\bfile:/*(/[^\s,$]+)(?![^\s,])", paragraph, re.M)
                has_login = "username=LOGIN" in lines
                yield Repository(found[1], "./", (), file[1] if file else "", has_login)
            found = re.match(r"deb\s+(?:\[([^]]*)\]\s+)?(\S+)\s+(\S+)\s*([^#]*)", line)
            if found is not None:
                options = dict(word.split("=", 1) for word in (found[1] or "").split())
                components = tuple(found[4].split())
                yield Repository(found[2], found[3], components, options.get("signed-by", ""))


def read_key(ssh: Ssh, host: SshTarget, path: str) -> bytes:
    script = f"base64 -w 0 {shlex.quote(path)}"
    done = ssh.run(host, script, timeout_s=TIMEOUT_S, what="reading the repository's key")
    return base64.b64decode(done.stdout)


def find_taken(
    ssh: Ssh, host: SshTarget, addresses: Iterable[IPv4Address], *, database: str
) -> frozenset[IPv4Address]:
    """The addresses in use by a machine, a hypervisor or a virtual network of the zone."""
    desired = tuple(addresses)
    script = shell.script(
        "upgrade/adoption/taken.sh", addresses=" ".join(map(str, desired)), database=database
    )
    done = ssh.run(host, script, timeout_s=TIMEOUT_S, what="checking for free addresses")
    return parse_or_raise(host.name, lambda: frozenset(_taken(done.stdout, desired)))


def _taken(output: str, addresses: Iterable[IPv4Address]) -> Iterator[IPv4Address]:
    ranges = [line.split() for line in output.splitlines()]
    starts = [(IPv4Address(first), int((*count, "1")[0])) for first, *count in ranges]
    for address in addresses:
        if any(start <= address < start + count for start, count in starts):
            yield address


def candidates(subnet: IPv4Network, after: IPv4Address) -> list[IPv4Address]:
    """Up to 250 usable addresses of a subnet, starting after ``after``."""
    first = subnet.network_address + 2  # platforms take the previous one for their gateway
    size = max(0, subnet.num_addresses - 3)
    start = int(after) + 1 - int(first)
    return [first + (start + i) % size for i in range(min(size, 250))]
