"""The hypervisors as OpenNebula lists them, and as their machines are."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.survey import HostSoftware

HostState = Literal["on", "init", "error", "disabled", "offline"]


@dataclass(frozen=True, slots=True)
class Host:
    """A host in OpenNebula's database.

    :param driver: ``VM_MAD``; ``monitor`` is ``IM_MAD``.
    :param vms: the ids of the VMs that it has, or that are migrating from or to it.
    :param free_cpu: in percent of a processor.
    :param reported_at: the leader's time of its last monitoring report.
    :param attributes: what ``SCHED_REQUIREMENTS`` can refer to.
    :param bridged: the datastores that have it in their ``BRIDGE_LIST``, and only hosts besides.
    """

    id: int
    name: str
    state: HostState = "on"
    cluster: str = "default"
    cluster_id: int = 0
    driver: str = "kvm"
    monitor: str = "kvm"
    vms: frozenset[int] = frozenset()
    free_kib: int = 0
    free_cpu: int = 0
    reported_at: int = 0
    error: str = ""
    attributes: Mapping[str, str] = field(default_factory=dict)
    bridged: tuple[str, ...] = ()

    @property
    def is_enabled(self) -> bool:
        return self.state not in ("disabled", "offline")


@dataclass(frozen=True, slots=True)
class Machine:
    """What is on a host.

    :param ssh: has the address at which the leader reaches it.
    :param drivers: their release; empty if it has none.
    :param hostname: shows whether that address leads to the same machine from here.
    :param keeps_former: drivers work there from before their directory has moved.
    """

    ssh: SshTarget
    software: HostSoftware
    drivers: str
    hostname: str = ""
    needs_reboot: bool = False
    keeps_former: bool = False


@dataclass(frozen=True, slots=True)
class Fleet:
    """One observation: the hosts and their machines by id, and the leader's drivers."""

    hosts: Mapping[int, Host]
    machines: Mapping[int, Machine | Unknown]
    drivers: str


@dataclass(frozen=True, slots=True)
class Vm:
    """A virtual machine.

    :param state: the name of ``LCM_STATE`` if it is active, otherwise that of ``STATE``.
    :param is_busy: an operation is running.
    :param requirements: the scheduler's expressions, all of which a host must satisfy.
    :param obstacle: why it cannot be live-migrated; empty if it can.
    :param operated_at: when a user's operation last ended or moved its process.
    """

    id: int
    name: str
    host: int
    state: str = "RUNNING"
    is_active: bool = True
    is_busy: bool = False
    memory_kib: int = 0
    cpu: int = 0
    requirements: tuple[str, ...] = ()
    obstacle: str = ""
    operated_at: float = 0.0
    error: str = ""

    def __str__(self) -> str:
        return f"VM {self.id} ({self.name})"


Cause = Literal["access", "busy", "disk", "repository", "dependencies"]


@dataclass(frozen=True, slots=True)
class Inspection:
    """What the pre-flight finds as root.

    :param cause: of the problem that ``evidence`` shows; ``None`` if the host is ready.
    :param packages: those that the upgrade would install.
    :param domains: the names of libvirt's running domains.
    :param changes: those besides the upgrade of OpenNebula's packages: ``install``, ``upgrade``,
        ``replace`` or ``remove``, and the package with its new version.
    :param edited: the edited configuration files that a package changes too: ``kept``, ``replaced``
        or ``unknown``, and the path.
    :param denied: the commands that these files would keep the new drivers from running as root.
    """

    cause: Cause | None = None
    evidence: str = ""
    packages: tuple[str, ...] = ()
    domains: tuple[str, ...] = ()
    changes: tuple[tuple[str, str], ...] = ()
    edited: tuple[tuple[str, str], ...] = ()
    denied: tuple[str, ...] = ()


def vm_id_of(domain: str) -> int | None:
    """OpenNebula names its domains ``one-ID``."""
    prefix, _, number = domain.partition("-")
    return int(number) if prefix == "one" and number.isdecimal() else None
