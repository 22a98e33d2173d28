"""Observes the definition of a node that has no record, because an earlier onebaton created it."""

import json
import re
from base64 import b64decode
from collections.abc import Iterator

from onebaton.core.config.podman import HostVolume, PodmanConfig
from onebaton.core.config.schema import ClusterConfig
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import group_rows
from onebaton.machines.definition.records import Definition
from onebaton.machines.definition.settings import DECLARED, list_settings
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.adapter import NodeAdapter
from onebaton.machines.node_files.overlay.model import Applied

Rows = dict[str, list[list[str]]]
_MEMORY = "platform.memory_mib"
#: Version 1 of control groups has a larger number in place of "no limit".
_MAX_BYTES = 1 << 60


class UnrecordedNodes(NodeAdapter):
    def observe(self, host: SshTarget) -> Definition:
        links = "\n".join(link.path for link in self.config.fates.declared.links)
        script = self._script("machines/definition/unrecorded.sh", links=links)
        output = self._run(host, script, "reading a node's settings")
        return parse_or_raise(host.name, lambda: parse_definition(output, self.config))


def parse_definition(output: str, config: ClusterConfig) -> Definition:
    """A setting that cannot be observed is taken to be as configured."""
    rows = group_rows(output)
    settings = [line for line in list_settings(config) if _is_met(line, rows)]
    for memory_mib in _find_other_memory(config, rows):
        others = (line for line in settings if not line.startswith(_MEMORY))
        settings = [*others, f"{_MEMORY}: {memory_mib}"]
    return Definition(tuple(sorted(settings)), Applied.parse(_decode(rows, "overlay.json")).overlay)


def _is_met(line: str, rows: Rows) -> bool:
    key, _, value = line.partition(": ")
    match key.removeprefix(DECLARED):
        case "platform.volumes":
            return [HostVolume.parse(value).mount_point] in rows["mount"]
        case "mounts" | "platform.shares":
            return [json.loads(value)["path"]] in rows["mount"]
        case "firewall":
            return bool(_decode(rows, "firewall.nft"))
        case "links":
            return [json.loads(value)[part] for part in ("path", "target")] in rows.get("link", ())
        case "hosts" | "routes" | "nameservers" | "search" | "time_servers":
            return bool(
                re.search(rf"[\s='](?:{re.escape(value)})[\s']", _decode(rows, "declared.sh"))
            )
    return not key.startswith("monitoring.")


def _find_other_memory(config: ClusterConfig, rows: Rows) -> Iterator[int]:
    if isinstance(platform := config.platform, PodmanConfig) and platform.hosts:
        limits = (int(text) for (text,) in rows.get("memory", ()) if text.isdecimal())
        yield from {limit >> 20 for limit in limits if limit < _MAX_BYTES} - {platform.memory_mib}


def _decode(rows: Rows, file: str) -> str:
    return b64decode(rows[file][0][0]).decode()
