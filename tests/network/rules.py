"""Decides where a test may connect. Only the standard library is imported: see ``site``."""

import os
import socket
import sys
from contextlib import suppress
from enum import Enum, auto
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_address
from pathlib import Path
from urllib.parse import urlsplit

#: Every lab takes its subnets from here.
LAB_RANGE = IPv4Network("10.192.0.0/11")
#: Variables by which a contributor gives the labs a server, as comma-separated URLs.
SERVER_VARIABLES = ("ONEBATON_REPO", "ONEBATON_CONTRACT_ENDPOINTS", "HTTP_PROXY", "HTTPS_PROXY")
#: No public host has these top-level domains.
RESERVED_DOMAINS = (".example", ".internal", ".invalid", ".test")

HOSTS = Path("/etc/hosts")
ROUTES = Path("/proc/net/route")
DEVICES = Path("/sys/class/net")


class Verdict(Enum):
    ALLOWED = auto()
    #: Blocked, but no failure: a lab's subnet that is not up, or a made-up name.
    ABSENT = auto()
    #: Blocked, and the test fails.
    OUTSIDE = auto()


def judge(host: str, *, has_lab: bool) -> Verdict:
    """The verdict on a connection to an address or a name."""
    if has_lab and host in _list_configured_servers():
        return Verdict.ALLOWED
    address = parse_address(host) or parse_address(find_in_hosts_file(host))
    if address is None:
        is_made_up = "." not in host or host.endswith(RESERVED_DOMAINS)
        return Verdict.ABSENT if is_made_up else Verdict.OUTSIDE
    if address.is_loopback or address.is_unspecified:
        return Verdict.ALLOWED
    if has_lab and address in LAB_RANGE and _is_behind_bridge(address):
        return Verdict.ALLOWED
    if has_lab and str(address) in _resolve_configured_servers():
        return Verdict.ALLOWED
    return Verdict.ABSENT if has_lab and address in LAB_RANGE else Verdict.OUTSIDE


def parse_address(host: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(host or 0)  # an empty host is this machine
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def find_in_hosts_file(name: str) -> str:
    """The address of a name that needs no name server; otherwise the name itself."""
    for line in HOSTS.read_text().lower().splitlines():
        words = line.partition("#")[0].split()
        if name.lower() in words[1:]:
            return words[0]
    return name


def _is_behind_bridge(address: IPv4Address | IPv6Address) -> bool:
    """Whether the best route is a lab's, and leads to a bridge. Any other leaves this machine."""
    routes = []
    for words in map(str.split, ROUTES.read_text().splitlines()[1:]):
        start = int(words[1], 16).to_bytes(4, sys.byteorder)
        subnet = IPv4Network((start, int(words[7], 16).bit_count()))
        if address in subnet and subnet.subnet_of(LAB_RANGE):
            routes.append((subnet.prefixlen, words[0]))
    return bool(routes) and (DEVICES / max(routes)[1] / "bridge").exists()


def _list_configured_servers() -> set[str]:
    names = (*SERVER_VARIABLES, *map(str.lower, SERVER_VARIABLES))
    urls = (url for name in names for url in os.environ.get(name, "").split(","))
    return {host for url in urls if (host := urlsplit(url.strip()).hostname)}


def _resolve_configured_servers() -> set[str]:
    addresses = set()
    for name in _list_configured_servers():
        with suppress(OSError):
            addresses |= {place[0] for *_, place in socket.getaddrinfo(name, None)}
    return addresses
