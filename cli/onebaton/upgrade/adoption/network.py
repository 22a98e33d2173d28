"""The names, DNS, time servers, interfaces, routes and mounts of a front-end."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_address, ip_interface
from itertools import filterfalse

from onebaton.core.config.inventory import MOUNT_HELPERS, SECRET_OPTION
from onebaton.machines.platform.podman.hosts.machine import RUNTIME
from onebaton.upgrade.adoption import debian
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.scan import Scan

#: Names that every machine, or every container, has in its own ``/etc/hosts``.
_LOCAL_NAME = re.compile(
    r"(ip6-)?(localhost|loopback).*|ip6-.*|host\.(containers|docker)\.internal"
)
#: Mount options that the kernel adds for one machine or connection.
_NEGOTIATED = re.compile(r"(client|mount)?addr=.*|mountport=.*|seclabel")
#: The virtual interfaces of containers and VMs that run on the machine.
_VIRTUAL = re.compile(r"(docker|virbr|podman|cni|veth|vnet|lxcbr).*")
#: File systems by type. Any other is remote if its source looks like ``host:path`` or ``//host``.
_is_network_type = debian.match_names(
    """nfs nfs4 cifs smb3 ceph fuse.ceph* glusterfs fuse.glusterfs lustre beegfs gpfs moosefs
    fuse.mfs* lizardfs fuse.lizardfs saunafs quobyte fuse.quobyte wekafs pvfs2 davfs juicefs
    fuse.juicefs fuse.sshfs fuse.s3fs fuse.rclone"""
)
_is_disk_type = debian.match_names("ext? xfs btrfs zfs f2fs vfat bcachefs gfs2 ocfs2")
_SHARED_KINDS = ("virtiofs", "9p", "gfs2", "ocfs2")


def find_items(scan: Scan) -> Iterator[Item]:
    yield from _hosts(scan)
    for address in scan.names("nameserver"):
        # A loopback address is a local cache, and belongs to its package.
        if ":" not in address and not address.startswith("127."):
            yield _declared("nameserver", address, "DNS server", "nameservers")
    for domain in scan.names("search"):
        if domain != ".":
            yield _declared("search", domain, "DNS search domain", "search")
    for server in scan.names("time-server"):
        if not debian.is_default_time_server(server):
            yield _declared("time-server", server, "time server", "time_servers")
    yield from _interfaces_and_routes(scan)
    yield from _mounts(scan)


def _declared(kind: str, name: str, what: str, key: str) -> Item:
    return Item(f"{kind}:{name}", what, "declared", entry=(key, name))


def _hosts(scan: Scan) -> Iterator[Item]:
    own = scan.names("hostname")[0].partition(".")[0]
    seen: set[str] = set()
    for address, *names in map(str.split, scan.names("hosts")):
        try:
            parsed = ip_address(address)
        except ValueError:
            continue
        is_own = any(name.partition(".")[0] == own for name in names)
        if parsed.is_multicast or (is_own and (parsed.is_loopback or scan.is_own)):
            continue
        # Of several lines with one name, the first one counts.
        for name in names:
            if name in seen or _LOCAL_NAME.fullmatch(name):
                continue
            seen.add(name)
            entry = ("hosts", f"{address} {name}")
            yield Item(f"host:{name}", f"{address} in /etc/hosts", "declared", "", address, entry)


def _interfaces_and_routes(scan: Scan) -> Iterator[Item]:
    addresses = [(name, ip_interface(cidr)) for name, cidr in scan.rows("address")]
    names = list(dict.fromkeys(name for name, _ in addresses if not _VIRTUAL.fullmatch(name)))
    main = next((name for name, ip in addresses if str(ip.ip) == scan.address), "".join(names[:1]))
    for name in names:
        if name != main:
            subnet = str(next(ip.network for other, ip in addresses if other == name))
            item = _declared("interface", name, f"interface in {subnet}", "interfaces")
            doubt = "with hosts, add it to platform.interfaces instead; a `module` must provide it"
            if name in scan.names("bridge"):
                item = replace(item, fate="dropped")
                doubt = "a bridge of the hypervisor, which stays; declare it if front-ends need it"
            yield replace(item, doubt=doubt, value=subnet)
    for network, gateway, interface in scan.rows("route"):
        cidr = network if "/" in network else f"{network}/32"
        doubt = "" if interface == main else f"it needs the interface {interface}"
        entry = ("routes", f"{cidr} via {gateway}")
        yield Item(f"route:{cidr}", f"route via {gateway}", "declared", doubt, gateway, entry)


def _mounts(scan: Scan) -> Iterator[Item]:
    """Entries of fstab(5) come first, and override a live mount at the same path."""
    seen = {*map(_unescape, scan.names("image-mount"))}
    for escaped, kind, source, options in scan.rows("mount"):
        target = _unescape(escaped)
        is_remote = _is_remote(kind, source)
        is_system = debian.is_system_mount(target) or not target.startswith("/")
        if target in seen or kind in ("swap", "autofs", "nsfs") or (is_system and not is_remote):
            continue
        if target.startswith(f"{RUNTIME}/") or "/onebaton-files-" in source:
            continue
        if target == "/" or (target in debian.SYSTEM_PARTITIONS and not is_remote):
            continue
        seen.add(target)
        kept = [option for option in options.split(",") if not _NEGOTIATED.fullmatch(option)]
        mount = {"source": _unescape(source).replace(" ", r"\040"), "path": target, "type": kind}
        mount["options"] = ",".join(filterfalse(SECRET_OPTION.search, kept)) or "defaults"
        item = Item(f"mount:{target}", f"mount of {source}", "declared", entry=("mounts", mount))
        if any(map(SECRET_OPTION.search, kept)):
            item = replace(item, doubt="its options contain a secret: move it into a carried file")
        elif kind in ("virtiofs", "9p"):
            doubt = "a directory of the machine's host: on kvm, add it to platform.shares instead"
            item = replace(item, fate="dropped", doubt=doubt)
        elif kind in _SHARED_KINDS:
            doubt = "a cluster file system: new nodes need its disk, and have to join its cluster"
            item = replace(item, fate="dropped", doubt=doubt)
        elif not is_remote:
            doubt = f"{kind} is not a known network file system: new nodes lack its contents"
            item = replace(item, fate="dropped", doubt=doubt)
        elif _is_network_type(kind) and kind not in MOUNT_HELPERS:
            doubt = f"check this entry, and install the client of {kind} with image.scripts"
            item = replace(item, doubt=doubt)
        yield item


def _is_remote(kind: str, source: str) -> bool:
    names_host = re.match(r"[^/]*:|//", source) is not None
    return _is_network_type(kind) or (names_host and not _is_disk_type(kind))


def bound_directory(item: Item) -> str:
    """The source directory of a bind mount within its file system; otherwise empty."""
    found = re.fullmatch(r"mount of /dev/\S+\[(/.*)\]", item.what)
    return _unescape(found[1]) if found else ""


def is_shared_mount(item: Item) -> bool:
    """Whether a mount's files are not the machine's own, so that a container can share them."""
    mount = item.entry[1] if item.entry and item.id.startswith("mount:") else None
    if not isinstance(mount, Mapping):
        return False
    is_remote = _is_remote(mount["type"], mount["source"]) or mount["type"] in _SHARED_KINDS
    return bool(is_remote or bound_directory(item))


def _unescape(text: str) -> str:
    """Undo the ``\\xNN`` of ``findmnt --raw``."""
    raw = re.sub(rb"\\x([0-9a-f]{2})", lambda found: bytes([int(found[1], 16)]), text.encode())
    return raw.decode("utf-8", "replace")
