"""Reads the output of ``nft --json list ruleset``, which has the rules of firewalld too.

libnftables-json(5) describes the format.
"""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from onebaton.upgrade.adoption.firewall.ruleset import (
    NEVER,
    TEMPORARY,
    Match,
    Rule,
    Ruleset,
    Value,
    parse_network,
)

Json = Any
#: A packet's fields, by the words of their expression.
_FIELDS = {
    "payload ip saddr": "source",
    "payload ip daddr": "destination",
    "payload ip protocol": "protocol",
    "meta l4proto": "protocol",
    "meta nfproto": "family",
    "meta pkttype": "cast",
    "payload tcp flags": "flags",
    "ct state": "state",
    "ct status": "status",
    "fib type daddr": "type",
    **{f"meta {key}": "interface" for key in ("iif", "iifname", "oif", "oifname")},
    **{f"payload {header} dport": "port" for header in ("tcp", "udp", "th")},
    **{f"payload {header} sport": "sport" for header in ("tcp", "udp", "th")},
}
#: nft prints their numbers on a machine without /etc/protocols.
_PROTOCOLS: Mapping[Value, Value] = {range(6, 7): "tcp", range(17, 18): "udp"}
_VERDICTS = {"accept": "accept", "drop": "drop", "reject": "drop", "return": "return"}
_WITHOUT_EFFECT = ("counter", "log", "mangle", "ct helper")


def read_nftables(text: str, ruleset: Ruleset, of_iptables: Collection[str]) -> None:
    """The tables ``of_iptables`` are read with that tool, which knows their extensions."""
    objects = [pair for entry in json.loads(text)["nftables"] for pair in entry.items()]
    sets = {
        f"{body['family']} {body['table']} @{body['name']}": body.get("elem", [])
        for kind, body in objects
        if kind in ("set", "map")
    }
    for kind, body in objects:
        family, name = body.get("family"), body.get("table", "")
        if name.startswith(TEMPORARY) or (family == "ip" and name in of_iptables):
            continue
        table = _Table(f"{family} {name}", sets)
        if kind == "chain" and "hook" in body and family in ("ip", "inet"):
            ruleset.hooks.append((body["hook"], f"{table.name} {body['name']}", body["policy"]))
        elif kind == "rule":
            rules = ruleset.chains.setdefault(f"{table.name} {body['chain']}", [])
            rules += table.parse_rule(body["expr"], [])


@dataclass(frozen=True, slots=True)
class _Table:
    name: str
    sets: Mapping[str, Json]

    def parse_rule(self, statements: Json, matches: list[Match]) -> Iterator[Rule]:
        """A map of verdicts becomes a rule for each of its entries."""
        for statement in statements:
            ((kind, body),) = (statement if isinstance(statement, dict) else {"xt": {}}).items()
            if kind == "match":
                matches = [*matches, *self._parse_match(body["left"], body["op"], body["right"])]
            elif kind == "vmap":
                for key, verdict in self._list_elements(body["data"]):
                    entry = [*matches, *self._parse_match(body["key"], "==", key)]
                    yield from self.parse_rule([verdict], entry)
            elif kind in _VERDICTS:
                yield Rule(matches, _VERDICTS[kind])
            elif kind in ("jump", "goto"):
                yield Rule(matches, kind, f"{self.name} {body['target']}")
            elif kind in ("redirect", "dnat"):
                yield Rule([*matches, Match("port forwarding")], "accept")
            elif kind not in _WITHOUT_EFFECT and (kind != "limit" or body.get("inv")):
                matches = [*matches, Match(kind)]

    def _parse_match(self, left: Json, operator: str, right: Json) -> Iterator[Match]:
        words = _describe(left)
        if words.startswith("& tcp flags"):
            is_syn = right == ("syn" if "syn" in words else 0)
            yield Match("protocol", ["tcp"]) if is_syn != (operator == "!=") else NEVER
            return
        header = words.split()[1] if words.startswith("payload") else "ip"
        if header not in ("ip", "th"):
            yield Match("protocol", [header])
        if words in _FIELDS and operator in ("==", "in", "!="):
            values = [*map(_parse_value, self._list_elements(right))]
            if _FIELDS[words] == "protocol":
                values = [_PROTOCOLS.get(value, value) for value in values]
            yield Match(_FIELDS[words], values, operator == "!=")
        else:
            # A reverse path filter passes the packets that are considered here.
            yield NEVER if words.startswith("fib oif") and not right else Match(words)

    def _list_elements(self, right: Json) -> list[Json]:
        if isinstance(right, str) and right.startswith("@"):
            right = self.sets[f"{self.name} {right}"]
        right = right["set"] if isinstance(right, dict) and "set" in right else right
        return right if isinstance(right, list) else [right]


def _describe(expression: Json) -> str:
    """Such as ``payload tcp dport``: its kind and its values."""
    kind, _, rest = json.dumps(expression).partition(":")
    return " ".join([kind.strip('{"'), *re.findall(r'"(\w+)"(?!:)', rest)])


def _parse_value(value: Json) -> Value:
    match value:
        case int():
            return range(value, value + 1)
        case {"elem": {"val": inner}}:
            return _parse_value(inner)
        case {"prefix": {"addr": address, "len": length}}:
            return parse_network(f"{address}/{length}")
        case {"range": [int(first), int(last)]}:
            return range(first, last + 1)
        case {"range": [first, last]}:
            return range(parse_network(first).start, parse_network(last).stop)
    return parse_network(value) if re.fullmatch(r"\d+(\.\d+){3}", str(value)) else str(value)
