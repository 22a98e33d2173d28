"""Reads what a podman host offers to nodes (``survey.sh``)."""

from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import IPv4Interface, IPv4Network

from onebaton.core import shell
from onebaton.core.config.podman import PodmanConfig, PodmanLink
from onebaton.core.model.node import SshTarget
from onebaton.core.series.catalogue import list_driver_directories
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh

TIMEOUT_S = 90.0


@dataclass(frozen=True, slots=True)
class Device:
    """A network interface of a host.

    :param kind: how a node is attached to it: ``bridge``, ``openvswitch`` or ``macvlan``.
    :param master: the bridge or bond that it is a port of.
    """

    name: str
    kind: str
    mtu: int
    can_tag: bool = False
    master: str = ""


@dataclass(frozen=True, slots=True)
class Directory:
    """The source of a volume.

    :param state: ``shared``, ``local``, ``unmounted``, ``missing``, or ``denied`` to root.
    """

    state: str
    file_system: str
    selinux_label: str
    mount_point: str


@dataclass(frozen=True, slots=True)
class Ownership:
    """Of a directory; ``user`` is the host's name for the uid."""

    uid: int
    gid: int
    mode: int
    user: str


@dataclass(frozen=True, slots=True)
class HostFacts:
    """What a host offers.

    :param podman: its version; empty if it is not installed.
    :param offered_podman: then the version that apt would install, if that is known.
    :param needs_runc: podman's runtime is, or would be, a crun 0.x, and runc is not installed.
    :param storage: podman's directory; ``storage_mib`` are free there.
    :param has_one_disk: that directory and ``/var/tmp`` are on the same file system.
    :param addresses: the name of the device of each address.
    """

    hostname: str
    architecture: str
    package_manager: str
    missing_tools: tuple[str, ...]
    podman: str
    offered_podman: str
    podman_error: str
    needs_runc: bool
    has_systemd: bool
    has_namespaces: bool
    can_limit_memory: bool
    total_mib: int
    available_mib: int
    storage: str
    storage_mib: int
    temporary_mib: int
    has_one_disk: bool
    enforces_selinux: bool
    booleans_off: frozenset[str]
    is_hypervisor: bool
    devices: Mapping[str, Device]
    addresses: Mapping[IPv4Interface, str]
    directories: Mapping[str, Directory]
    owners: Mapping[str, Ownership]

    def find_device(self, link: PodmanLink, subnet: IPv4Network) -> Device | None:
        """The configured device, or else the one with the host's address in the subnet."""
        own = (name for address, name in self.addresses.items() if address.ip in subnet)
        return self.devices.get(link.bridge or link.macvlan or next(own, ""))


def target_of(host: str) -> SshTarget:
    return SshTarget(host, host)


def survey_host(ssh: Ssh, host: str, settings: PodmanConfig, *, has_router: bool) -> HostFacts:
    directories = [volume.directory for volume in settings.mounts]
    script = shell.script(
        "machines/platform/podman/hosts/survey.sh",
        directories="\n".join(directories),
        drivers=" ".join(list_driver_directories()),
        tools="arping sysctl nft" if has_router else "arping sysctl",
    )
    done = ssh.run(target_of(host), script, timeout_s=TIMEOUT_S, what="examining the host")
    return parse_or_raise(host, lambda: parse_facts(done.stdout, directories))


def parse_facts(output: str, directories: list[str]) -> HostFacts:
    values = shell.read_pairs(output)

    def list_rows(prefix: str) -> list[tuple[str, ...]]:
        rows = ((key, text) for key, text in values.items() if key.startswith(prefix))
        return [(key.removeprefix(prefix), *text.split("|", 3)) for key, text in rows]

    return HostFacts(
        hostname=values["hostname"],
        architecture=values["architecture"],
        package_manager=values.get("manager", ""),
        missing_tools=tuple(values["missing"].split()),
        podman=values.get("podman", ""),
        offered_podman=values.get("offered", ""),
        podman_error=values.get("podman_error", ""),
        needs_runc=values.get("crun", "").startswith("0.") and values["runc"] == "no",
        has_systemd=values["systemd"] == "yes",
        has_namespaces=values["namespaces"] == "yes",
        can_limit_memory=values["limits_memory"] == "yes",
        total_mib=int(values["MemTotal"]),
        available_mib=int(values["MemAvailable"]),
        storage=values["storage"],
        storage_mib=int(values["storage_mib"]),
        temporary_mib=int(values["temporary_mib"]),
        has_one_disk=values["storage_device"] == values["temporary_device"],
        enforces_selinux=values["selinux"] == "yes",
        booleans_off=frozenset(values["booleans_off"].split()),
        is_hypervisor=values["hypervisor"] == "yes",
        devices={
            name: Device(name, kind, int(mtu), can_tag == "1", master)
            for name, kind, mtu, can_tag, master in list_rows("device:")
        },
        addresses={IPv4Interface(address): name for address, name in list_rows("address:")},
        directories={
            directories[int(number)]: Directory(*fields) for number, *fields in list_rows("volume:")
        },
        owners={
            directories[int(number)]: Ownership(int(uid), int(gid), int(mode, 8), user)
            for number, uid, gid, mode, user in list_rows("owner:")
        },
    )
