"""The entries of ``inventory.declared.firewall``, such as ``443/tcp from 10.0.0.0/24``."""

import re
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import NamedTuple, Self

#: The inventory's item for the filter of a front-end's incoming traffic.
FIREWALL_ITEM = "firewall:input"
ANYWHERE = IPv4Network("0.0.0.0/0")
LAST_PORT = 65535
_ENTRY = re.compile(r"(?:all|(\d{1,5})(?:-(\d{1,5}))?/(tcp|udp))(?: from (\S+))?")


class Allowance(NamedTuple):
    """Traffic that a node accepts; ``protocol`` is ``tcp``, ``udp`` or ``all``."""

    protocol: str
    first: int = 1
    last: int = LAST_PORT
    source: IPv4Network | IPv6Network = ANYWHERE

    @classmethod
    def parse(cls, text: str) -> Self:
        if (found := _ENTRY.fullmatch(" ".join(text.lower().split()))) is None:
            examples = '443/tcp, "4124-4125/udp from 10.0.0.0/24" or "all from 10.0.0.5"'
            raise ValueError(f"must be like {examples}")
        first, last = int(found[1] or 1), int(found[2] or found[1] or LAST_PORT)
        if not 1 <= first <= last <= LAST_PORT:
            raise ValueError(f"must have ports from 1 to {LAST_PORT}, the lower one first")
        if "%" in text:
            raise ValueError("must have a source without an interface")
        return cls(found[3] or "all", first, last, ip_network(found[4] or ANYWHERE))

    @property
    def ports(self) -> str:
        return str(self.first) if self.first == self.last else f"{self.first}-{self.last}"

    def names_tcp_port(self, port: int) -> bool:
        return self.protocol == "tcp" and self.first <= port <= self.last

    def __str__(self) -> str:
        what = "all" if self.protocol == "all" else f"{self.ports}/{self.protocol}"
        source = self.source.network_address if self.source.num_addresses == 1 else self.source
        return what if self.source == ANYWHERE else f"{what} from {source}"
