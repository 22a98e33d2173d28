"""Reads the output of ``iptables-save``, which has the rules of ufw too."""

import re
from collections.abc import Iterator

from onebaton.upgrade.adoption.firewall.ruleset import (
    NEVER,
    TEMPORARY,
    Match,
    Rule,
    Ruleset,
    parse_network,
)

_VERDICTS = {"ACCEPT": "accept", "DROP": "drop", "REJECT": "drop", "RETURN": "return"}
_ADDRESSES = {"-s": "source", "-d": "destination"}
_PORTS = {"--dport": "port", "--dports": "port", "--sport": "sport", "--sports": "sport"}
_NAMES = {"-p": "protocol", "--ctstate": "state", "--state": "state", "--dst-type": "type"}
_INTERFACES = {"-i": "interface", "-o": "interface"}
_WITHOUT_EFFECT = ("-m", "--limit", "--limit-burst")
_COMMENT = re.compile(r' --comment ("(?:\\.|[^"\\])*"|\S+)')
_OPTION = re.compile(r"(! )?(-\S+)((?: [^-!\s]\S*)*)")


def read_iptables(text: str, ruleset: Ruleset, backend: str) -> None:
    table = ""
    for line in text.splitlines():
        if line.startswith("*"):
            table = f"{backend} {line[1:]}"
        elif line.startswith(":"):
            name, policy, *_ = line[1:].split()
            ruleset.chains[f"{table} {name}"] = []
            if policy != "-":
                ruleset.hooks.append((name.lower(), f"{table} {name}", policy.lower()))
        elif found := re.match(r"-A (\S+)(.*?) -([jg]) (\S+)", _COMMENT.sub("", line)):
            chain, conditions, how, target = found.groups()
            rules, matches = ruleset.chains[f"{table} {chain}"], [*_parse_matches(conditions)]
            if target in _VERDICTS:
                rules.append(Rule(matches, _VERDICTS[target]))
            elif target in ("REDIRECT", "DNAT"):
                rules.append(Rule([*matches, Match("port forwarding")], "accept"))
            elif f"{table} {target}" in ruleset.chains and not target.startswith(TEMPORARY):
                rules.append(Rule(matches, "goto" if how == "g" else "jump", f"{table} {target}"))


def _parse_matches(conditions: str) -> Iterator[Match]:
    for negation, option, words in _OPTION.findall(conditions):
        if option not in _WITHOUT_EFFECT:
            yield _parse_match(option, words.strip())._replace(is_negated=bool(negation))


def _parse_match(option: str, value: str) -> Match:
    if option in _ADDRESSES:
        return Match(_ADDRESSES[option], [parse_network(value)])
    if option in _PORTS:
        bounds = (part.split(":") for part in value.split(","))
        return Match(_PORTS[option], [range(int(b[0]), int(b[-1]) + 1) for b in bounds])
    if option in _NAMES:
        return Match(_NAMES[option], value.lower().split(","))
    if option in _INTERFACES:
        return Match(_INTERFACES[option], [value.replace("+", "*")])
    if option == "--tcp-flags":
        mask, expected = value.split()
        is_met = expected == ("SYN" if "SYN" in mask else "NONE")
        return Match("protocol", ["tcp"]) if is_met else NEVER
    return Match(option)
