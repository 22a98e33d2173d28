"""Turns a front-end's packet filter into entries of ``inventory.declared.firewall``.

The rules are not rewritten. They are asked for their verdict on a new connection, once for each
range of sources and of ports that they tell apart. So the result does not depend on the tool that
wrote them, or on the names and addresses of the machine's interfaces.
"""

import re
from base64 import b64decode
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    collapse_addresses,
    summarize_address_range,
)
from itertools import groupby, pairwise

from onebaton.core.config.firewall import FIREWALL_ITEM, LAST_PORT, Allowance
from onebaton.core.util.lists import name_some
from onebaton.upgrade.adoption import debian
from onebaton.upgrade.adoption.firewall.iptables import read_iptables
from onebaton.upgrade.adoption.firewall.nftables import read_nftables
from onebaton.upgrade.adoption.firewall.ruleset import Packet, Ruleset, parse_network
from onebaton.upgrade.adoption.item import Item
from onebaton.upgrade.adoption.scan import Scan

#: Limits on the combinations of sources and ports, and on the entries of a draft.
MAX_CASES, MAX_ENTRIES = 20_000, 200
_INCOMING = ("prerouting", "input")
_NEW = {
    "family": "ipv4",
    "state": "new",
    "status": "",
    "type": "local",
    "cast": "host",
    "flags": "syn",
}
_CLIENT_PORT = 49999
_LOOPBACK = parse_network("127.0.0.0/8")
#: The packages, units and files that the entries replace.
is_firewall_tool = debian.match_names(
    """package:ufw package:firewalld package:*-persistent package:iptables-*services
    unit:ufw.* unit:firewalld.* unit:nftables.* unit:netfilter-persistent.* unit:ip*tables.*
    /etc/ufw /etc/default/ufw /etc/firewalld /etc/nftables* /etc/iptables /etc/sysconfig/*tables*"""
)


def find_firewall(scan: Scan) -> Item | None:
    """Return a machine's firewall as an item; ``None`` if it accepts everything."""
    ports = ", ".join(sorted(scan.names("port"), key=int))
    item = Item(FIREWALL_ITEM, f"packet filter in front of the TCP ports {ports}", "declared")
    try:
        machine = _Filter(scan, _read_ruleset(scan))
        entries, skipped = [*map(str, machine.list_allowances())], machine.list_skipped()
    except (ValueError, LookupError, TypeError) as error:
        remedy = "write inventory.declared.firewall yourself, or drop it to open all these ports"
        return replace(item, fate="dropped", doubt=f"it cannot be translated ({error}): {remedy}")
    doubt = f"rules with {name_some(skipped, 6)} are not taken over" if skipped else ""
    if entries == ["all"]:
        return replace(item, fate="dropped", doubt=f"{doubt}, so all are open") if doubt else None
    # The old machine needs Raft's ports, and its programs all that its loopback offers.
    own = f"all from {scan.address}"
    return replace(item, doubt=doubt, value="\n".join(entries), entry=("firewall", (*entries, own)))


def merge_firewalls(versions: Sequence[Item], count: int) -> Item:
    """Clients may use any server, so new nodes accept what one of them does."""
    item = max(versions, key=lambda version: (version.fate == "dropped", version.doubt))
    lists = (version.entry[1] for version in versions if version.entry)
    entries = dict.fromkeys(entry for own in lists if isinstance(own, tuple) for entry in own)
    if not item.doubt and (len(versions) < count or len({v.value for v in versions}) > 1):
        item = replace(item, doubt="it differs between servers; these entries are their sum")
    return replace(item, entry=("firewall", (*entries,)))


def _read_ruleset(scan: Scan) -> Ruleset:
    texts = {tool: b64decode(text).decode(errors="replace") for tool, text in scan.rows("filter")}
    ruleset = Ruleset()
    for backend in ("iptables-nft", "iptables-legacy"):
        read_iptables(texts.get(backend, ""), ruleset, backend)
    if texts.get("nft"):
        tables = re.findall(r"^\*(\w+)", texts.get("iptables-nft", ""), re.MULTILINE)
        read_nftables(texts["nft"], ruleset, tables)
    return ruleset


@dataclass(frozen=True)
class _Filter:
    scan: Scan
    ruleset: Ruleset

    def list_allowances(self) -> list[Allowance]:
        routed = (bound for sources, _ in self._routes for bound in (sources.start, sources.stop))
        sources = _split(0, 1 << 32, *routed, *self.ruleset.list_bounds("source", _INCOMING))
        ports = _split(1, LAST_PORT + 1, *self.ruleset.list_bounds("port", _INCOMING))
        if len(sources) * len(ports) > MAX_CASES:
            raise ValueError("it tells too many sources and ports apart")
        accepted = {
            (protocol, part): [
                one for one in sources if self._accepts(one.start, protocol, part.start)
            ]
            for protocol in ("tcp", "udp")
            for part in ports
        }
        trusted = _to_networks(set(sources).intersection(*accepted.values()))
        found = [Allowance("all", source=network) for network in trusted]
        for (protocol, own), cases in groupby(accepted, key=lambda case: (case[0], accepted[case])):
            parts = [part for _, part in cases]
            networks = (network for network in _to_networks(own) if network not in trusted)
            found += [Allowance(protocol, parts[0].start, parts[-1][-1], net) for net in networks]
        if len(found) > MAX_ENTRIES:
            raise ValueError(f"it needs more than {MAX_ENTRIES} entries")
        return found

    def list_skipped(self) -> list[str]:
        own, far = int(IPv4Address(self.scan.address)), int(IPv4Address("203.0.113.1"))
        outgoing = self._make_packet(own, far, "tcp", _CLIENT_PORT, self._find_interface(far))
        skipped = sorted(self.ruleset.skipped)
        if not self.ruleset.accepts(outgoing, ["output"]):
            skipped.append("outgoing traffic")
        return skipped

    def _accepts(self, source: int, protocol: str, port: int) -> bool:
        # No client has such an address, so rules against forged ones do not split the sources.
        source = _LOOPBACK.start - 1 if source in _LOOPBACK else source
        interface = self._find_interface(source)
        own = [int(a.ip) for name, a in self._addresses if name == interface] or [0]
        packets = (self._make_packet(source, to, protocol, port, interface) for to in own)
        return any(self.ruleset.accepts(packet, _INCOMING) for packet in packets)

    def _make_packet(
        self, source: int, to: int, protocol: str, port: int, interface: str
    ) -> Packet:
        ends = {"source": source, "destination": to, "sport": _CLIENT_PORT, "port": port}
        return {**_NEW, **ends, "protocol": protocol, "interface": interface}

    def _find_interface(self, source: int) -> str:
        """A source's packets arrive on the interface that leads to it."""
        return next(name for sources, name in self._routes if source in sources)

    @cached_property
    def _addresses(self) -> list[tuple[str, IPv4Interface]]:
        return [(name, IPv4Interface(at)) for name, at in self.scan.rows("address") if "." in at]

    @cached_property
    def _routes(self) -> list[tuple[range, str]]:
        """The narrowest first."""
        main = (name for name, address in self._addresses if str(address.ip) == self.scan.address)
        routes = [(parse_network(str(address.network)), name) for name, address in self._addresses]
        routes += [(parse_network(network), name) for network, _, name in self.scan.rows("route")]
        routes += [(range(1 << 32), name) for name in (*self.scan.names("uplink"), *main, "")]
        return sorted(routes, key=lambda route: len(route[0]))


def _split(start: int, stop: int, *bounds: int) -> list[range]:
    inner = (bound for bound in bounds if start < bound < stop)
    return [range(*pair) for pair in pairwise(sorted({start, stop, *inner}))]


def _to_networks(sources: Iterable[range]) -> list[IPv4Network]:
    ends = ((IPv4Address(one.start), IPv4Address(one[-1])) for one in sources)
    return [*collapse_addresses(net for pair in ends for net in summarize_address_range(*pair))]
