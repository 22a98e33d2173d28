"""Evaluates a VM's placement requirements, such as ``RACK = "a*" & !(ID = 3)``, for a host.

A migration through the API ignores them. As in the scheduler, ``&`` and ``|`` have the same
precedence, and a missing attribute matches nothing (docs/opennebula.md, "Hypervisors").
"""

import re
from collections import deque
from collections.abc import Mapping
from fnmatch import fnmatchcase
from functools import lru_cache

_TOKEN = re.compile(r'"[^"]*"|!=|@>|[\w.-]+|\S')
_NUMBER = re.compile(r"-?\d+(\.\d+)?")
#: Their values change while the VMs of a drain are placed.
_DYNAMIC = re.compile(r"CURRENT_VMS|(FREE|USED)_(CPU|MEM\w*)|\w+_USAGE|RUNNING_VMS")


def is_satisfied(expression: str, attributes: Mapping[str, str]) -> bool:
    """Raises ValueError if the expression cannot be evaluated."""
    tokens = deque(_split(expression))
    try:
        result = _evaluate_chain(tokens, attributes)
    except (IndexError, RecursionError):
        raise ValueError(expression) from None
    if tokens:
        raise ValueError(expression)
    return result


@lru_cache(maxsize=256)
def _split(expression: str) -> list[str]:
    return _TOKEN.findall(expression)


def _evaluate_chain(tokens: deque[str], attributes: Mapping[str, str]) -> bool:
    result = _evaluate_term(tokens, attributes)
    while tokens and tokens[0] in ("&", "|"):
        operator, other = tokens.popleft(), _evaluate_term(tokens, attributes)
        result = result and other if operator == "&" else result or other
    return result


def _evaluate_term(tokens: deque[str], attributes: Mapping[str, str]) -> bool:
    first = tokens.popleft()
    if first == "!":
        return not _evaluate_term(tokens, attributes)
    if first == "(":
        result = _evaluate_chain(tokens, attributes)
        if tokens.popleft() != ")":
            raise ValueError(first)
        return result
    name = first.strip('"')
    if _DYNAMIC.fullmatch(name) or "/" in name:
        raise ValueError(name)
    return _compare(attributes.get(name, ""), tokens.popleft(), tokens.popleft())


def _compare(value: str, operator: str, wanted: str) -> bool:
    if not _NUMBER.fullmatch(wanted):
        if operator not in ("=", "!=", "@>"):
            raise ValueError(operator)
        return bool(value) and fnmatchcase(value, wanted.strip('"')) != (operator == "!=")
    found = _NUMBER.match(value)
    left, right = float(found[0]) if found else 0.0, float(wanted)
    results = {"=": left == right, "!=": left != right, "<": left < right, ">": left > right}
    if operator not in results:
        raise ValueError(operator)
    return bool(found) and results[operator]
