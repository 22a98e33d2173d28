"""The supervisor's table in nftables. It counts each server's packets, and blocks Raft's calls.

Connections from privileged ports pass: they are those of the supervisors.
"""

import re
from dataclasses import dataclass, replace

from onebaton.supervisor import programs

TABLE = "inet onebaton_supervisor"


@dataclass(frozen=True, slots=True)
class Rules:
    ports: tuple[int, ...] = ()
    counted: frozenset[str] = frozenset()
    isolated: frozenset[str] = frozenset()
    refused: frozenset[str] = frozenset()
    is_closed: bool = False

    def __str__(self) -> str:
        empty = f"table {TABLE}\ndelete table {TABLE}\n"
        if not self.counted:
            return empty
        ports = f"{{ {', '.join(map(str, self.ports))} }}"
        call = f"tcp dport {ports} tcp sport >= 1024"
        answer = f"tcp sport {ports} tcp dport >= 1024"
        incoming = [f"ip saddr {one} tcp dport {ports} counter" for one in sorted(self.counted)]
        unheard = sorted(self.counted if self.is_closed else self.isolated)
        incoming += [f"ip saddr {one} {call} reject with tcp reset" for one in unheard]
        # A late answer becomes a reset. If it were dropped, a call by gRPC would never end.
        incoming += [f"ip saddr {one} {answer} tcp flags set rst" for one in sorted(self.isolated)]
        blocked = sorted(self.isolated | self.refused)
        outgoing = [f"ip daddr {one} {call} reject with tcp reset" for one in blocked]
        lines = [
            f"table {TABLE} {{",
            *("chain input { type filter hook input priority -20;", *incoming, "}"),
            *("chain output { type filter hook output priority -20;", *outgoing, "}"),
            "}\n",
        ]
        return empty + "\n".join(lines)


@dataclass
class Firewall:
    rules: Rules = Rules()

    def change(self, **changes: frozenset[str] | bool) -> None:
        """Replace some fields of the rules. That resets the counters."""
        self.write(replace(self.rules, **changes))  # type: ignore[arg-type] # not the ports

    def write(self, rules: Rules) -> None:
        programs.run("nft", "-f", "-", stdin=str(rules))
        self.rules = rules

    def count_packets(self) -> dict[str, int]:
        """The packets from each server to this one's API; raises an error without the table."""
        listed = programs.run("nft", "list", "table", *TABLE.split())
        found = re.findall(r"ip saddr (\S+) .*counter packets (\d+)", listed)
        return {address: int(count) for address, count in found}
