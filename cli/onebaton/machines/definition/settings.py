"""The settings of ``cluster.yaml`` that define a node, as lines that can be compared and shown.

A setting at its default has no line, so a setting that a later onebaton adds outdates no node. The
lines are stored, which makes their wording a format.
"""

import json
from collections.abc import Iterator, Mapping

from onebaton.core.config.kvm import KvmConfig
from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import ClusterConfig

DECLARED = "inventory.declared."
_LINK = {"bridge", "vlan", "mtu", "interfaces"}
#: The others say how onebaton reaches the platform, and where new nodes may be placed.
PLATFORM_SETTINGS = {
    "podman": {*_LINK, "macvlan", "memory_mib", "volumes"},
    "kvm": {
        *_LINK,
        *("network", "openvswitch", "shares", "pool"),
        *("memory_mib", "vcpus", "disk_gib", "emulated"),
    },
    "aws": {
        *("instance_type", "key_pair", "volumes", "access", "address"),
        *("instance_profile", "permissions_boundary", "tags"),
    },
    "module": {"settings"},
}


def list_settings(config: ClusterConfig) -> tuple[str, ...]:
    declared = {*type(config.fates.declared).model_fields} - {"interfaces"}
    # Only there do the ports change more than the checks after a rollout.
    declared -= set() if config.platform.kind == "aws" else {"ports"}
    sections = (
        ("platform", config.platform, PLATFORM_SETTINGS[config.platform.kind]),
        ("network", config.network, {"gateway", "nameservers"}),
        ("zone", config.zone, {"more_vips", "monitor_address"}),
        ("oned", config.oned, None),
        ("database", config.database, {"user"}),
        ("monitoring", config.monitoring, None),
        (DECLARED.removesuffix("."), config.fates.declared, declared),
    )
    lines = [f"zone.hook: {' '.join(config.zone.hook)}"] if config.zone.hook else []
    for key, section, names in sections:
        if section is not None:
            changed = section.model_dump(mode="json", include=names, exclude_defaults=True)
            lines += _flatten(key, changed)
    return tuple(sorted({*lines}))


def _flatten(key: str, value: object) -> Iterator[str]:
    if isinstance(value, Mapping):
        for name, part in value.items():
            yield from _flatten(f"{key}.{name}", part)
    elif isinstance(value, list) and key == "platform.interfaces":
        for number, part in enumerate(value):
            yield from _flatten(f"{key}[{number}]", part)
    else:
        for part in value if isinstance(value, list) else [value]:
            yield f"{key}: {part if isinstance(part, str) else json.dumps(part, sort_keys=True)}"


def list_items(config: ClusterConfig) -> tuple[str, ...]:
    """The items of the inventory that these settings give a node."""
    platform = config.platform
    mounts = [v.mount_point for v in platform.mounts] if isinstance(platform, PodmanConfig) else []
    mounts += [share.path for share in platform.shares] if isinstance(platform, KvmConfig) else []
    servers = (f"nameserver:{server}" for server in config.network.nameservers)
    return (*config.fates.declarations, *(f"mount:{place}" for place in mounts), *servers)
