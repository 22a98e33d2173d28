"""The view of ``hypervisors status``. The field names are the JSON keys."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from onebaton.core.errors import Status
from onebaton.core.model.facts import Unknown
from onebaton.core.series.catalogue import is_older_series
from onebaton.maintenance.hypervisors.model import Fleet, Host
from onebaton.maintenance.hypervisors.record import HostRecord
from onebaton.maintenance.hypervisors.waves import Goal, Work, list_work

HostStatus = Literal[
    "current", "outdated", "incompatible", "unfinished", "failed", "unreachable", "skipped"
]
_BROKEN = ("incompatible", "unfinished", "failed", "unreachable")


@dataclass(frozen=True, slots=True)
class HostRow:
    """A hypervisor; what is on its machine is ``None`` if unknown.

    :param state: in OpenNebula.
    :param status: ``incompatible`` if its packages are too old for the zone's or its own drivers.
    """

    id: int
    name: str
    cluster: str
    state: str
    vms: int
    status: HostStatus
    detail: str
    system: str | None = None
    packages: str | None = None
    drivers: str | None = None


@dataclass(frozen=True, slots=True)
class HostsView:
    """``drivers`` is the release of the leader's."""

    zone_name: str
    to_version: str
    drivers: str
    hosts: tuple[HostRow, ...]

    @property
    def exit_status(self) -> Status:
        return Status.STEP_FAILED if any(row.status in _BROKEN for row in self.hosts) else Status.OK


def describe_hosts(
    zone: str, goal: Goal, fleet: Fleet, records: Mapping[int, HostRecord]
) -> HostsView:
    rows = (_row(fleet, h, work, records.get(h.id)) for h, work in list_work(goal, fleet, records))
    return HostsView(zone, goal.release or "", fleet.drivers, tuple(rows))


def _row(fleet: Fleet, host: Host, work: Work | str | None, record: HostRecord | None) -> HostRow:
    machine = fleet.machines[host.id]
    listed = (host.id, host.name, host.cluster, host.state, len(host.vms))
    if isinstance(machine, Unknown):
        return HostRow(*listed, "unreachable", str(record) if record else machine.reason)
    packages, detail = machine.software.release, work if isinstance(work, str) else ""
    status: HostStatus = "current" if work is None else "skipped" if detail else "outdated"
    if record is not None:
        status, detail = "failed" if record.error else "unfinished", record.error
    elif any(is_older_series(packages, drivers) for drivers in (fleet.drivers, machine.drivers)):
        status = "incompatible"
    found = (machine.software.system, packages or None, machine.drivers or None)
    return HostRow(*listed, status, detail, *found)
