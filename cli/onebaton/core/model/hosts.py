"""The hosts that nodes are virtual machines or containers on."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from onebaton.core.model.finding import Finding, Verdict


class Requirement(StrEnum):
    """What a host must offer to a new node."""

    ACCESS = "access"
    KVM = "kvm"
    PODMAN = "podman"
    MOUNTS = "mounts"
    POOL = "pool"
    NETWORK = "network"
    MEMORY = "memory"
    MAINTENANCE = "maintenance"

    def unmet(
        self, cause: str, what: str, evidence: str, remedy: str, *, blocks: bool = True
    ) -> Finding:
        verdict = Verdict.BLOCKER if blocks else Verdict.WARNING
        return Finding(cause, what, evidence, remedy, verdict, subjects=(self,))


@dataclass(frozen=True, slots=True)
class Placement:
    """Where nodes run or would run; empty on a platform without hosts.

    :param host_of: the name of each node's host, by the node's name.
    :param new: names of the nodes that do not exist yet.
    :param hostnames: what each host that answered calls itself, by its name.
    :param memory_mib: of each node.
    """

    host_of: Mapping[str, str] = field(default_factory=dict)
    new: tuple[str, ...] = ()
    hostnames: Mapping[str, str] = field(default_factory=dict)
    memory_mib: int = 0
    problems: tuple[Finding, ...] = ()
    has_containers: bool = False

    def count_by_host(self, nodes: Iterable[str]) -> Counter[str]:
        return Counter(self.host_of[name] for name in nodes if name in self.host_of)
