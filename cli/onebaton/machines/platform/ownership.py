"""Finds what does not belong to a zone in Terraform's state or plan.

Terraform destroys whatever its state has and its module lacks. A resource is the zone's only if
the module declares it, and if it is either shared or has one of the zone's nodes as its key.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

from onebaton.core.errors import RefusedError

_INDEX = re.compile(r'\[(?:"(?:[^"\\]|\\.)*"|\d+)\]')
_RESOURCE = re.compile(r'^resource "(\w+)" "(\w+)"', re.MULTILINE)


def node_of(address: str) -> str:
    """The name of a resource's node; empty for shared resources."""
    return address.partition('["')[2].partition('"]')[0]


def is_node(name: str, cluster: str) -> bool:
    """Whether the zone may have a node of this name. ``shop-test-a1`` is not one of ``shop``."""
    return re.fullmatch(rf"{re.escape(cluster)}-[^-]+", name) is not None


def foreign_in_state(addresses: Iterable[str], module: Path, cluster: str) -> list[str]:
    """The foreign resources in the state of one of onebaton's own modules.

    Each resource of these modules has a node's name as its key, or the index 0.
    """
    return [
        address
        for address in addresses
        if _without_indexes(address) not in _declared_in_files(module)
        or not (address.endswith("[0]") or is_node(node_of(address), cluster))
    ]


@cache
def _declared_in_files(module: Path) -> frozenset[str]:
    texts = (file.read_text("utf-8") for file in module.glob("*.tf"))
    return frozenset(".".join(found) for text in texts for found in _RESOURCE.findall(text))


def foreign_in_plan(shown: Mapping[str, Any], cluster: str) -> list[str]:
    """The foreign resources that a plan (``terraform show -json``) of any module would delete.

    Every other action needs a block in the module, so it is the module's own.
    """
    declared = set(_declared_in_plan(shown["configuration"]["root_module"]))
    actions = {c["address"]: c["change"]["actions"] for c in shown.get("resource_changes") or []}
    of_nodes = {_without_indexes(at) for at in actions if is_node(node_of(at), cluster)}
    shared = declared - of_nodes
    own = {
        address
        for address in actions
        if _without_indexes(address) in shared
        or (_without_indexes(address) in declared and is_node(node_of(address), cluster))
    }
    return sorted(at for at in actions if actions[at] == ["delete"] and at not in own)


def _declared_in_plan(module: Mapping[str, Any]) -> Iterator[str]:
    for resource in module.get("resources") or []:
        yield resource["address"]
    for name, call in (module.get("module_calls") or {}).items():
        for address in _declared_in_plan(call.get("module") or {}):
            yield f"module.{name}.{address}"


def _without_indexes(address: str) -> str:
    return _INDEX.sub("", address)


def explain_foreign(foreign: Sequence[str], command: str) -> RefusedError:
    """The error for foreign resources. ``command`` runs Terraform with this state."""
    return RefusedError(
        "Terraform's state has resources that do not belong to this zone",
        details=foreign,
        resolution="Terraform has not changed them. If another project or zone uses this state, "
        "give this zone its own `state` in cluster.yaml. To destroy a resource that your module "
        "used to have, declare it again with count = 0. Otherwise remove each resource from the "
        f"state, which does not destroy it: {command} state rm 'ADDRESS'",
    )
