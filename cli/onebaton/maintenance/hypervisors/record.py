"""The hosts in maintenance. OpenNebula does not show who disabled a host, so that is recorded."""

from dataclasses import dataclass, replace

from onebaton.core.ports import Store
from onebaton.core.state.store import Note


@dataclass(frozen=True, slots=True)
class HostRecord:
    """Written before a host is disabled, and removed after its state is restored.

    :param needs_packages: the package step, with the restart of libvirt, is not verified yet.
    :param processes: its QEMU processes before that step, as they were at ``listed_at``.
    :param front_ends: the domains that were taken out of service for its reboot.
    :param error: why it failed; empty while it is in progress, or was interrupted.
    :param canary_before: why the canary VM failed before the host was changed; empty if it ran,
        ``None`` if it was not tried.
    """

    id: int
    name: str
    was_enabled: bool
    is_canary: bool = False
    needs_packages: bool = False
    processes: dict[str, str] | None = None
    listed_at: float = 0.0
    front_ends: tuple[str, ...] = ()
    error: str = ""
    canary_before: str | None = None

    def __str__(self) -> str:
        state = f"has failed: {self.error}" if self.error else "is unfinished"
        return f"the hypervisor {self.name} is out of service, because its upgrade {state}"


@dataclass(frozen=True, slots=True)
class MaintenanceRecord:
    """``is_rolling_back`` until a rollback has restored the old release's drivers."""

    hosts: tuple[HostRecord, ...] = ()
    is_rolling_back: bool = False


class Records:
    """The stored record, as a mutable mapping that is saved explicitly."""

    def __init__(self, store: Store) -> None:
        self._note = Note(
            store,
            MaintenanceRecord,
            key="hypervisors.json",
            about="the record of hypervisors in maintenance",
            resolution="Remove it. After the next upgrade, enable the hosts that it had disabled.",
        )
        stored = self._note.load() or MaintenanceRecord()
        self.hosts = {record.id: record for record in stored.hosts}
        self.is_rolling_back = stored.is_rolling_back

    def update(self, host: int, **fields: object) -> None:
        self.hosts[host] = replace(self.hosts[host], **fields)  # type: ignore[arg-type] # any field

    def save(self) -> None:
        if self.hosts or self.is_rolling_back:
            self._note.save(MaintenanceRecord((*self.hosts.values(),), self.is_rolling_back))
        else:
            self._note.forget()

    def describe(self) -> tuple[str, ...]:
        remedy = "`onebaton hypervisors upgrade` resumes it"
        return tuple(f"{record}; {remedy}" for record in self.hosts.values())
