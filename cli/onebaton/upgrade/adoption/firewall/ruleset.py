"""A packet filter's rules, whichever tool has written them, and what they do to a packet."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from ipaddress import IPv4Network
from typing import NamedTuple

#: The first packet of a connection, by field: ``source``, ``port``, ``interface`` and so on.
Packet = Mapping[str, int | str]
#: Numbers, or a pattern of names.
Value = range | str
#: The bans of fail2ban and onebaton's own rules come and go.
TEMPORARY = ("f2b", "onebaton")


class Match(NamedTuple):
    """A condition. One with a field that packets lack is not understood."""

    field: str
    values: Sequence[Value] = ()
    is_negated: bool = False

    def test(self, packet: Packet) -> bool | None:
        if (own := packet.get(self.field)) is None:
            return None
        hits = (own in v if isinstance(v, range) else fnmatchcase(str(own), v) for v in self.values)
        return any(hits) != self.is_negated


NEVER = Match("protocol")


class Rule(NamedTuple):
    """``verdict`` is accept, drop or return; or jump or goto, with the chain ``target``."""

    matches: Sequence[Match]
    verdict: str
    target: str = ""


@dataclass
class Ruleset:
    """The chains of all tables.

    :param hooks: the hook, the name and the policy of each base chain.
    :param skipped: what was not understood, and would have mattered to a packet.
    """

    chains: dict[str, list[Rule]] = field(default_factory=dict)
    hooks: list[tuple[str, str, str]] = field(default_factory=list)
    skipped: set[str] = field(default_factory=set)

    def accepts(self, packet: Packet, hooks: Sequence[str]) -> bool:
        bases = ((name, policy) for hook, name, policy in self.hooks if hook in hooks)
        return all((self._walk(name, packet) or policy) == "accept" for name, policy in bases)

    def list_bounds(self, name: str, hooks: Sequence[str]) -> Iterator[int]:
        """The values of a field at which a verdict may change."""
        chains = [chain for hook, chain, _ in self.hooks if hook in hooks]
        for chain in chains:
            for rule in self.chains.get(chain, ()):
                if rule.target and rule.target not in chains:
                    chains.append(rule.target)
                for value in (
                    v for match in rule.matches if match.field == name for v in match.values
                ):
                    yield from (value.start, value.stop) if isinstance(value, range) else ()

    def _walk(self, chain: str, packet: Packet) -> str | None:
        for rule in self.chains.get(chain, ()):
            if not self._applies(rule, packet):
                continue
            if not rule.target:
                return None if rule.verdict == "return" else rule.verdict
            if (verdict := self._walk(rule.target, packet)) or rule.verdict == "goto":
                return verdict
        return None

    def _applies(self, rule: Rule, packet: Packet) -> bool:
        if any(match.test(packet) is False for match in rule.matches):
            return False
        unknown = {match.field for match in rule.matches} - packet.keys()
        self.skipped |= unknown
        return not unknown


def parse_network(text: str) -> range:
    network = IPv4Network(text, strict=False)
    return range(int(network[0]), int(network[-1]) + 1)
