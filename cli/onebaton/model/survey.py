"""The cloud's hypervisors and drivers, as far as a change of release concerns them."""

from dataclasses import dataclass
from typing import Literal

from onebaton.model.facts import Unknown

DriverKind = Literal["host", "datastore", "network"]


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
    :param packages: the name and the OpenNebula release of each node package, and the front-end's.
    """

    distribution: str
    version: str
    manager: str
    packages: tuple[tuple[str, str], ...]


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
    """All users of drivers, and the software of each hypervisor that was asked, by its name."""

    users: tuple[DriverUser, ...] = ()
    software: tuple[tuple[str, HostSoftware | Unknown], ...] = ()
    memory: tuple[HostMemory, ...] = ()
