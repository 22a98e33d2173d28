"""The port ``Hypervisors`` in memory, and surveys of hypervisors."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.survey import CloudSurvey, DriverUser, HostSoftware
from onebaton.core.model.zone import Hypervisor


def software(system: str = "debian 12", node: str = "6.10.5", manager: str = "apt") -> HostSoftware:
    """``node`` is the version of opennebula-node-kvm; empty if that is not installed."""
    distribution, _, version = system.partition(" ")
    packages = (("opennebula-node-kvm", node),) if node else ()
    return HostSoftware(distribution, version, manager, packages)


def survey_of(*others: DriverUser, **hosts: HostSoftware | Unknown) -> CloudSurvey:
    """KVM hosts by name, and other users of drivers."""
    users = (DriverUser("host", name, frozenset({"kvm"})) for name in hosts)
    return CloudSurvey((*users, *others), tuple(hosts.items()))


@dataclass
class FakeHypervisors:
    """Hypervisors that get new drivers, except for some.

    :ivar old: those whose drivers are of another release.
    :ivar current: those that the database notes with the leader's release.
    :ivar unreachable: ids of those that stay as they are.
    :ivar waves: ids of each call.
    :ivar meanwhile: called while they are updated.
    """

    old: list[Hypervisor] = field(default_factory=list)
    current: list[Hypervisor] = field(default_factory=list)
    unreachable: set[int] = field(default_factory=set)
    waves: list[tuple[int, ...]] = field(default_factory=list)
    meanwhile: Callable[[], None] = lambda: None

    def outdated(self, leader: SshTarget, *, every: bool = False) -> tuple[Hypervisor, ...]:  # noqa: ARG002 - part of the interface
        return (*self.old, *(self.current if every else ()))

    def update(self, leader: SshTarget, chosen: Sequence[Hypervisor], *, timeout_s: float) -> bool:  # noqa: ARG002 - part of the interface
        ids = tuple(one.id for one in chosen)
        self.waves.append(ids)
        self.meanwhile()
        self.old = [one for one in self.old if one.id not in ids or one.id in self.unreachable]
        return self.unreachable.isdisjoint(ids)

    def find_lacking(self, _leader: SshTarget, hosts: Sequence[Hypervisor]) -> dict[int, str]:
        return {host.id: "No route to host" for host in hosts if host.id in self.unreachable}
