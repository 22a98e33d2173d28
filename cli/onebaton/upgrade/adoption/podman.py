"""Drafts the section ``platform`` for nodes in containers on the old front-ends themselves."""

from collections.abc import Sequence
from dataclasses import dataclass

from onebaton.core.config.podman import PodmanConfig
from onebaton.core.config.schema import NetworkConfig
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import NodeSpec
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.platform.podman.hosts.examine import HostExaminer
from onebaton.machines.platform.podman.hosts.preflight import PACKAGES_MISSING
from onebaton.upgrade.adoption.document import Draft
from onebaton.upgrade.adoption.survey import ForeignZone

#: The least and the most memory that is drafted for a node.
MEMORY_MIB = (2048, 32768)
#: Problems that one command solves: a host with only these qualifies.
_MINOR = frozenset({PACKAGES_MISSING, "selinux-boolean"})


@dataclass(frozen=True, slots=True)
class Hosting:
    """The old front-ends as hosts, and what the pre-flight has found."""

    settings: PodmanConfig
    problems: tuple[Finding, ...]

    @property
    def obstacles(self) -> list[Finding]:
        return [found for found in self.problems if found.blocks and found.id not in _MINOR]


def examine_front_ends(ssh: Ssh, found: ForeignZone, storage: Sequence[Finding]) -> Hosting:
    """Run the pre-flight for one node on each; ``storage`` has the problems of the datastores."""
    listed = [ssh.resolve(server.address) for server in found.zone.servers]
    hosts = [str(found.solo.address)] if found.solo is not None else listed
    # A third each for two generations of nodes, and for the host itself.
    third = min(machine.size.memory_mib for machine in found.machines.values()) // 3
    memory_mib = max(MEMORY_MIB[0], min(third // 512 * 512, MEMORY_MIB[1]))
    settings = PodmanConfig.model_construct(hosts=tuple(hosts), memory_mib=memory_mib)
    network = NetworkConfig.model_validate(
        {
            "subnet": str(found.address.network),
            **({"gateway": found.machine.gateway} if found.machine.gateway else {}),
            "generations": {"a": [], "b": []},
        }
    )
    places = zip(map(str, found.free), hosts, strict=False)
    nodes = {NodeSpec(f"a{n}", at, "", "", "a"): host for n, (at, host) in enumerate(places, 1)}
    port = int(found.machine.settings.get("PORT", "2633"))
    _, problems = HostExaminer(ssh, settings, network, port).examine(nodes, {})
    return Hosting(settings, (*problems, *storage))


def draft_hosts(draft: Draft, hosting: Hosting) -> None:
    settings = hosting.settings
    draft.settings["platform"] |= {"hosts": [*settings.hosts], "memory_mib": settings.memory_mib}
    draft.guess(
        "platform.hosts",
        "new nodes are containers on the old front-ends, with their own addresses. The old "
        "installation stays beside them for a rollback (docs/podman.md).",
    )
    draft.guess("platform.memory_mib", "the limit of a node. A host has two during an upgrade.")
    draft.notes += map(explain, hosting.problems)


def explain(problem: Finding) -> str:
    return f"{problem.what}: {problem.evidence}. {problem.remedy}"
