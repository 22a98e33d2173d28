"""The cloud's hypervisors and drivers, as far as a change of release concerns them."""

from dataclasses import dataclass
from typing import Literal

from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import Finding
from onebaton.core.series.versions import version_key

DriverKind = Literal["host", "datastore", "network"]
#: The hypervisors that a survey logs in to: all, none, or those that are not monitored by drivers
#: of the zone's series.
Logins = bool | Literal["doubtful"]


@dataclass(frozen=True, slots=True)
class DriverUser:
    """A host, datastore or virtual network, and the drivers that it names.

    :param is_idle: an offline host, or a network without leases.
    """

    kind: DriverKind
    name: str
    drivers: frozenset[str]
    is_idle: bool = False


@dataclass(frozen=True, slots=True)
class HostSoftware:
    """What is installed on a hypervisor.

    :param distribution: ``ID`` of ``os-release``; ``version`` is its ``VERSION_ID``.
    :param manager: ``apt``, ``dnf`` or ``zypper``.
    :param packages: the name and the OpenNebula release of each node package, of those that they
        need, and of the front-end's. A package that is half installed has the release 0.
    """

    distribution: str
    version: str
    manager: str
    packages: tuple[tuple[str, str], ...]

    @property
    def system(self) -> str:
        """What packages are built for: ``debian-12``, ``ubuntu-24.04``, ``almalinux-9``."""
        version = self.version if self.distribution == "ubuntu" else self.version.partition(".")[0]
        return f"{self.distribution}-{version}"

    @property
    def release(self) -> str:
        """The release of the oldest package; empty without any."""
        return min((release for _, release in self.packages), key=version_key, default="")

    @property
    def is_front_end(self) -> bool:
        return any(name == "opennebula" for name, _ in self.packages)


@dataclass(frozen=True, slots=True)
class HostMemory:
    """The memory of a host that OpenNebula's scheduler leaves alone.

    :param hostname: what the machine calls itself; empty before it was monitored.
    """

    name: str
    hostname: str
    reserved_mib: int


@dataclass(frozen=True, slots=True)
class CloudSurvey:
    """All users of drivers, and the software of each hypervisor that was asked, by its name.

    :param behind: the hosts whose last report came from drivers of an older series than the zone's.
    """

    users: tuple[DriverUser, ...] = ()
    software: tuple[tuple[str, HostSoftware | Unknown], ...] = ()
    memory: tuple[HostMemory, ...] = ()
    behind: frozenset[str] = frozenset()
    container_obstacles: tuple[Finding, ...] = ()
