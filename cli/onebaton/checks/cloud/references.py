"""Compares the files that the cloud refers to on the leader and on a rehearsal's node.

That node has neither production's volumes, nor its network, nor the operator's services. Whatever
depends on these is left to the rollout.
"""

import re
from collections.abc import Sequence
from dataclasses import replace

from onebaton.checks.cloud.checks import Key, Result, find_failures, passed
from onebaton.checks.cloud.probe import Probe
from onebaton.core.concurrency.parallel import on_all
from onebaton.core.config.inventory import is_below
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.machines.definition.settings import list_items

_KINDS = ("reference:", "hook:", "driver:")
#: References to sockets and to the network.
_NEEDS_SERVICE = re.compile(r"(reference:)?((service|tls|port):|/(var/)?run/)")
_PATH = re.compile(r"/\S+")


def compare_files(probe: Probe, leader: SshTarget, node: SshTarget) -> list[Finding]:
    targets = replace(probe.read_targets(leader), datastores={}, images={})
    results = on_all((leader, node), lambda host: probe.check_local(host, targets, ()))
    outside = list_outside(probe.config)
    comparable = [
        key
        for key in passed(results[leader])
        if is_comparable(key, results[node].get(key, Result("ok")), outside)
    ]
    return find_failures(node.name, results[node], comparable)


def list_outside(config: ClusterConfig) -> list[str]:
    """The mount points and the links, which may lead to storage that the node lacks."""
    mounts = (i.removeprefix("mount:") for i in list_items(config) if i.startswith("mount:"))
    return [*mounts, *(link.path for link in config.fates.declared.links)]


def is_comparable(key: Key, result: Result, outside: Sequence[str]) -> bool:
    if not key[0].startswith(_KINDS) or any(map(_NEEDS_SERVICE.match, key)):
        return False
    paths = _PATH.findall(" ".join((*key, result.detail)))
    return not any(is_below(path, place) for path in paths for place in outside)
