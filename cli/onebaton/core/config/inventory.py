"""The section ``inventory``: the fate of everything that a front-end has and a fresh image lacks.

An *item* is named by its absolute path, or by ``KIND:NAME`` such as ``package:jq``.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from fnmatch import fnmatchcase
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, ip_address
from pathlib import PurePosixPath
from typing import Annotated, Literal

from pydantic import AfterValidator

from onebaton.core.config.firewall import FIREWALL_ITEM, Allowance
from onebaton.core.config.types import (
    Address,
    DeviceName,
    Line,
    Many,
    Port,
    Seconds,
    Section,
    Text,
    absolute,
)
from onebaton.core.util.lists import grouped

Fate = Literal["baked", "carried", "declared", "dropped"]

_HOST_NAME = r"[A-Za-z0-9_][A-Za-z0-9_.-]*"
_UNIT = r"[A-Za-z0-9_][A-Za-z0-9:_.@\\-]*\.[a-z]+"
#: The names that each kind of baked item may have.
_BAKED = {
    "package": r"[a-z0-9][a-z0-9+.-]+",
    "unit": _UNIT,
    "disabled": _UNIT,
    "removed": r"/etc/.+",
    "user": r"[A-Za-z_][A-Za-z0-9_.-]{0,31}",
}
#: Kinds that the inventory or the checks of the cloud name, besides those that can be baked.
_OTHER_KINDS = (
    *("host", "nameserver", "search", "time-server", "mount", "route", "interface", "port"),
    *("hypervisor", "bridge", "way-back", "drivers", "monitoring", "datastore", "hook", "ldap"),
    *("server", "canary", "removed-driver", "web", "datastore-driver", "reference", "site"),
    *("firewall", "exposed", "database", "database-user", "database-password", "fault", "driver"),
    "raft-port",
)
#: Each machine has its own of these, or onebaton writes them.
_RESERVED = (
    *("/etc/passwd", "/etc/shadow", "/etc/group", "/etc/machine-id", "/etc/hostname", "/etc/hosts"),
    *("/etc/fstab", "/etc/ssh/ssh_host_ed25519_key", "/etc/one/oned.conf", "/usr/bin"),
    *("/var/lib/mysql", "/var/lib/onebaton", "/var/lib/one/.one", "/var/lib/one/datastores"),
    *("/root/.ssh/authorized_keys", "/proc", "/sys", "/dev", "/run"),
)
#: The package with the client of each network file system.
MOUNT_HELPERS = {
    "nfs": "nfs-common",
    "nfs4": "nfs-common",
    "cifs": "cifs-utils",
    "smb3": "cifs-utils",
    "ceph": "ceph-common",
    "fuse.ceph": "ceph-fuse",
    "glusterfs": "glusterfs-client",
    "fuse.glusterfs": "glusterfs-client",
}
#: Mount options that hold a secret.
SECRET_OPTION = re.compile(r"(?:^|,)(?:pass|password2?|secret)=")


def is_below(path: str, directory: str) -> bool:
    return path == directory or path.startswith(f"{directory.rstrip('/')}/")


def covers(entry: str, item: str) -> bool:
    """Whether an entry names an item: exactly, by a parent directory, or by a * pattern."""
    if "*" in entry:
        return fnmatchcase(item, entry.replace("[", "[[]"))
    return entry == item or (entry.startswith("/") and is_below(item, entry))


def is_accepted(item: str, accepted: Collection[str]) -> bool:
    """Whether ``--accept-loss`` names an item. ``/etc/fstab`` stands for all mounts."""
    is_mount = item.startswith("mount:") and "/etc/fstab" in accepted
    return is_mount or any(covers(entry, item) for entry in accepted)


def _path(value: str) -> str:
    path = PurePosixPath(value)
    if not value.startswith("/") or str(path) != value or ".." in path.parts or "\n" in value:
        raise ValueError("must be an absolute path without .. or a trailing slash")
    return value


def _movable_path(value: str) -> str:
    _path(value)
    if "*" in value:
        raise ValueError("must name one file or directory: patterns work only in `dropped`")
    for reserved in _RESERVED:
        if is_below(value, reserved) or is_below(reserved, value):
            raise ValueError(f"would replace {reserved}, which belongs to each machine")
    return value


def can_move(path: str) -> bool:
    """Whether a path can be baked or carried."""
    try:
        _movable_path(path)
    except ValueError:
        return False
    return True


def _baked_item(value: str) -> str:
    if value.startswith("/"):
        return _movable_path(value)
    kind, _, name = value.partition(":")
    if kind not in _BAKED:
        raise ValueError(f"must be an absolute path, or begin with {':, '.join(_BAKED)}:")
    if not re.fullmatch(_BAKED[kind], name) or ".." in name.split("/"):
        raise ValueError(f"{name!r} is not a valid name after {kind}:")
    return value


def _any_item(value: str) -> str:
    kind, _, name = value.partition(":")
    if value.startswith("/"):
        return _path(value)
    if kind not in (*_BAKED, *_OTHER_KINDS) or not name:
        raise ValueError("must be an absolute path, or an item such as package:vim")
    return value


def _hosts_line(value: str) -> str:
    address, *names = value.split() or [""]
    try:
        ip_address(address)
    except ValueError:
        names = []
    if not names or not all(re.fullmatch(_HOST_NAME, name) for name in names):
        raise ValueError('must be an address and its names, such as "10.0.0.31 kvm1"')
    return " ".join([address, *names])


def _host_name(value: str) -> str:
    if not re.fullmatch(rf"{_HOST_NAME}|[0-9a-fA-F:]+", value):
        raise ValueError("must be a host name or an address")
    return value


def _route(value: str) -> str:
    try:
        network, via, gateway = value.split()
        if via == "via":
            return f"{IPv4Network(network)} via {IPv4Address(gateway)}"
    except ValueError:
        pass
    raise ValueError('must be a network and its gateway, such as "10.8.0.0/16 via 10.0.0.1"')


def _word(value: str) -> str:
    if not re.fullmatch(r"[^\s#]\S*", value):
        raise ValueError("must be one word; write a space as \\040, as in fstab(5)")
    return value


def _mount_options(value: str) -> str:
    if SECRET_OPTION.search(value):
        raise ValueError("must contain no secret: name a carried file (credentials=, secretfile=)")
    return _word(value)


AbsolutePath = Annotated[str, AfterValidator(_path)]
HostName = Annotated[str, AfterValidator(_host_name)]


class Mount(Section):
    """A file system that every node mounts."""

    source: Annotated[str, AfterValidator(_word)]
    """Device or share, e.g. nas.example.org:/export/one."""
    path: AbsolutePath
    """The mount point."""
    type: Annotated[str, AfterValidator(_word)] = "nfs"
    """Type of the file system. The client of nfs, cifs, ceph or glusterfs is baked."""
    options: Annotated[str, AfterValidator(_mount_options)] = "defaults"
    """Options as in fstab(5)."""

    @property
    def fstab_line(self) -> str:
        place = self.path.replace("\\", r"\134").replace(" ", r"\040").replace("\t", r"\011")
        options = self.options if "_netdev" in self.options else f"{self.options},_netdev"
        return f"{self.source} {place} {self.type} {options} 0 0"


class Link(Section):
    """A symbolic link that every node has."""

    path: AbsolutePath
    """The link."""
    target: Line
    """The link's target."""


class DeclaredConfig(Section):
    """Settings applied to new nodes before they join, and again at each boot."""

    hosts: Many[Annotated[str, AfterValidator(_hosts_line)]] = ()
    """Lines of /etc/hosts, e.g. "10.0.0.31 kvm1"."""
    nameservers: Many[Address] = ()
    """DNS servers. Default: those of the platform."""
    search: Many[HostName] = ()
    """DNS search domains."""
    time_servers: Many[HostName] = ()
    """NTP servers, for chrony if it is baked, else for systemd-timesyncd."""
    mounts: Many[Mount] = ()
    """File systems, mounted in this order."""
    links: Many[Link] = ()
    """Symbolic links, e.g. from a datastore's directory into a mount."""
    routes: Many[Annotated[str, AfterValidator(_route)]] = ()
    """Static routes, e.g. "10.8.0.0/16 via 10.0.0.1"."""
    interfaces: Many[DeviceName] = ()
    """Additional interfaces from the platform. onebaton only checks that they have an address."""
    ports: Many[Port] = ()
    """Your TCP ports on the virtual IP: checked after a rollout, and opened to clients on AWS."""
    firewall: Many[Annotated[str, AfterValidator(lambda text: str(Allowance.parse(text)))]] = ()
    """What the nodes accept, e.g. 443/tcp, "22/tcp from 10.0.0.0/24" or "all from 10.0.0.5". The
    zone's nodes always reach each other. Default: no filter."""

    def items(self) -> Iterator[tuple[str, str]]:
        """Each declared item with its value. In a file with errors, invalid entries are None."""
        for address, *names in map(str.split, filter(None, self.hosts)):
            yield from ((f"host:{name}", address) for name in names)
        for kind, values in (
            ("nameserver", self.nameservers),
            ("search", self.search),
            ("time-server", self.time_servers),
            ("interface", self.interfaces),
            ("port", self.ports),
        ):
            yield from ((f"{kind}:{value}", "") for value in values if value)
        yield from ((f"mount:{mount.path}", "") for mount in self.mounts if mount)
        yield from ((link.path, link.target) for link in self.links if link)
        yield from ((f"route:{route.split()[0]}", "") for route in self.routes if route)
        if self.firewall:
            yield FIREWALL_ITEM, ""


class InventoryConfig(Section):
    """The fate of each item that the front-ends have and a fresh image lacks."""

    baked: Many[Annotated[str, AfterValidator(_baked_item)]] = ()
    """Part of the image: package:NAME, unit:NAME, user:NAME, disabled:UNIT, removed:PATH, and paths
    of files or directories, whose content is in inventory.directory."""
    carried: Many[Annotated[str, AfterValidator(_movable_path)]] = ()
    """Files and directories that are copied from machine to machine, with owner and permissions.
    They are in backups, and never in an image, a plan or a clone."""
    declared: DeclaredConfig = DeclaredConfig()
    dropped: Many[Annotated[str, AfterValidator(_any_item)]] = ()
    """Items that new nodes do not get. * matches any text."""
    directory: Annotated[Text, AfterValidator(absolute)] = "files"
    """Directory with the content of baked files: etc/motd in it becomes /etc/motd."""

    @cached_property
    def declarations(self) -> Mapping[str, frozenset[str]]:
        """The declared values of each item; a host may have several addresses."""
        return {item: frozenset(values) for item, values in grouped(self.declared.items()).items()}

    def fate_of(self, item: str) -> Fate | None:
        """The fate of an item. If several entries match, the longest wins."""
        if item in self.declarations:
            return "declared"
        lists: dict[Fate, tuple[str, ...]] = {
            "baked": self.baked,
            "carried": self.carried,
            "dropped": self.dropped,
        }
        matches = (
            (len(entry.replace("*", "")), fate)
            for fate, entries in lists.items()
            for entry in entries
            if covers(entry, item)
        )
        return max(matches, default=(0, None), key=lambda match: match[0])[1]

    def baked_names(self, kind: str) -> tuple[str, ...]:
        prefix = f"{kind}:"
        return tuple(item.removeprefix(prefix) for item in self.baked if item.startswith(prefix))

    @property
    def packages(self) -> tuple[str, ...]:
        """The baked packages, and those that declared mounts and time servers need."""
        names = {*self.baked_names("package")}
        mounts = self.declared.mounts
        names |= {MOUNT_HELPERS[mount.type] for mount in mounts if mount.type in MOUNT_HELPERS}
        if self.declared.time_servers and "chrony" not in names:
            names.add("systemd-timesyncd")
        return tuple(sorted(names))

    def find_second_fates(self) -> Iterator[tuple[str, str]]:
        """The key of each entry that already has another fate, and a message."""
        first = dict.fromkeys(self.declarations, "declared")
        for fate in ("baked", "carried", "dropped"):
            for number, item in enumerate(getattr(self, fate)):
                if item is not None and first.setdefault(item, fate) != fate:
                    yield f"inventory.{fate}[{number}]", f"{item} is already {first[item]}"


class VerifyConfig(Section):
    """Cloud checks after a rollout or a restore, and in `onebaton verify`."""

    template: Text | None = None
    """A small VM template for the canary VM, which is deployed, undeployed, resumed and terminated.
    Default: no canary."""
    timeout_s: Seconds = 300.0
    """Timeout in seconds of each wait: for ports, host monitoring and each canary state."""
