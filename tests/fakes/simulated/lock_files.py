"""The zone's lock on simulated machines, behind :class:`onebaton.core.ports.LockFiles`."""

from collections.abc import Callable
from dataclasses import dataclass, field

from tests.fakes.simulated.cluster import SimulatedCluster, nobody_looks
from tests.fakes.simulated.machines import find_machine

from onebaton.core.model.node import SshTarget


@dataclass
class SimulatedLockFiles:
    """``before`` is told of each call, as in ``replace z-a1``."""

    cluster: SimulatedCluster
    content: dict[SshTarget, str] = field(default_factory=dict)
    before: Callable[[str], None] = nobody_looks

    def read(self, host: SshTarget) -> str:
        self.before(f"read {host.name}")
        find_machine(self.cluster.machines, host)
        return self.content.get(host, "")

    def replace(self, host: SshTarget, expected: str, content: str) -> str:
        self.before(f"replace {host.name}")
        find_machine(self.cluster.machines, host)
        if self.content.get(host, "") == expected:
            self.content[host] = content
        return self.content.get(host, "")
