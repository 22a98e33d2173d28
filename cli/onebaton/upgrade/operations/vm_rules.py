"""Decides how to end a VM's proven operation, from what its hosts show. No I/O.

``one.vm.recover`` tells ``oned`` the result that the lost driver would have sent, whatever has
happened on the host (docs/opennebula.md, "Interrupted operations").
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from onebaton.upgrade.operations import actions
from onebaton.upgrade.operations.actions import (
    Action,
    Call,
    Once,
    Program,
    Verdict,
    report_failure,
    report_success,
    retry,
    run_network_drivers,
)
from onebaton.upgrade.operations.model import (
    BACKUP_SNAPSHOTS,
    BOOTED,
    RUNNING,
    Disk,
    Inspection,
    Place,
    VmOperation,
)
from onebaton.upgrade.operations.remedies import advise

Actions = tuple[Action, ...]


@dataclass(frozen=True, slots=True)
class Case:
    """An operation, and what its places show."""

    vm: VmOperation
    found: Mapping[Place, Inspection]
    now: float

    @property
    def here(self) -> Inspection:
        return self.found[self.vm.place]

    def show_error(self, request: str) -> Call:
        return actions.show_error("vm", self.vm.id, request, self.now)

    def delete_disks(self, *disks: Disk) -> tuple[Program, ...]:
        """Delete the disks that exist and belong to this VM alone."""
        own = (disk for disk in disks if not disk.is_persistent and self.here.has(disk))
        return tuple(actions.delete_disk(self.vm, disk) for disk in own)

    def leave(self, reason: str) -> Verdict:
        return actions.undecided(reason, advise(self.vm, self.found))

    def leave_for_domain(self) -> Verdict:
        return self.leave(describe_domains(self.found))


def describe_domains(found: Mapping[Place, Inspection]) -> str:
    states = (f"{seen.domain or 'absent'} on {p.host}" for p, seen in found.items() if p.host)
    return f"its domain is {' and '.join(states)}"


def _decide_prolog(case: Case) -> Verdict:
    vm = case.vm
    if case.here.domain or f"deployment.{vm.serial}" in (case.here.files or ()):
        return case.leave("it has been started since")
    cleanup = case.delete_disks(*vm.disks)
    return Verdict("repeated", "it had not been started", (*cleanup, retry(vm)))


def _decide_boot(case: Case) -> Verdict:
    vm = case.vm
    if case.here.domain == RUNNING:
        rest: Actions = (*run_network_drivers(vm, "post", vm.place), report_success(vm), Once())
        return Verdict("completed", "its domain runs", rest)
    if case.here.domain:
        return case.leave_for_domain()
    return Verdict("repeated", "it has no domain", (retry(vm),))


def _decide_booted(case: Case) -> Verdict:
    networks = run_network_drivers(case.vm, "post", case.vm.place) if case.here.domain else ()
    return Verdict("completed", "it runs; its network rules were applied", (*networks, Once()))


def _decide_shutdown(case: Case) -> Verdict:
    vm = case.vm
    if not case.here.domain:
        rest: Actions = (*run_network_drivers(vm, "clean", vm.place), report_success(vm))
        return Verdict("completed", "its domain is gone", rest)
    return Verdict("repeated", "its domain still exists", (retry(vm),))


def _decide_epilog(case: Case) -> Verdict:
    """The driver handles one disk after another, and removes the directory last."""
    vm, here = case.vm, case.here
    if here.domain:
        return case.leave_for_domain()
    if here.files is not None and all(map(here.has, vm.disks)):
        return Verdict("repeated", "its disks still exist", (retry(vm),))
    rest: Actions = (
        *case.delete_disks(*vm.disks),
        actions.delete_directory(vm),
        report_success(vm),
    )
    return Verdict("completed", "its removal had begun", rest)


def _decide_migration(case: Case) -> Verdict:
    vm, (source, target) = case.vm, case.vm.places
    domains = case.found[source].domain, case.found[target].domain
    if domains == (RUNNING, ""):
        return Verdict("repeated", f"it still runs on {source.host}", (retry(vm),))
    if domains != ("", RUNNING):
        return case.leave_for_domain()
    rest: Actions = (
        *run_network_drivers(vm, "clean", source),
        *run_network_drivers(vm, "post", target),
        actions.end_migration(vm, source),
        report_success(vm),
    )
    return Verdict("completed", f"it runs on {target.host}", rest)


def _decide_hotplug(case: Case) -> Verdict:
    """Here "success" keeps the disk in the VM and "failure" removes it, also when detaching."""
    vm, disk = case.vm, case.vm.changing_disk
    assert disk is not None  # noqa: S101 - otherwise it is not proven
    if case.here.domain != RUNNING:
        return case.leave_for_domain()
    is_attaching = vm.previous_action == "disk-attach"
    if disk.target in case.here.targets:
        reason = f"its domain has disk {disk.id}"
        if is_attaching:
            return Verdict("completed", reason, (report_success(vm),))
        repetition = Call("vm.detach", (vm.id, disk.id))
        return Verdict("repeated", reason, (report_success(vm),), repetition)
    reason, removal = f"its domain lacks disk {disk.id}", case.delete_disks(disk)
    if is_attaching:
        error = case.show_error("the attachment of a disk")
        return Verdict("failed", reason, (*removal, error, report_failure(vm)))
    return Verdict("completed", reason, (*removal, report_failure(vm)))


def _decide_snapshot(case: Case) -> Verdict:
    vm, disk = case.vm, case.vm.changing_disk
    assert disk is not None  # noqa: S101 - otherwise it is not proven
    if disk.volume is None or not case.here.has(disk):
        return case.leave(f"the volume of disk {disk.id} was not found")
    first: Actions = (actions.thaw(vm),) if case.here.domain else ()
    is_protected = case.here.volumes[disk.volume.name].get(disk.snapshot)
    if is_protected is None:
        rest: Actions = (case.show_error("a disk snapshot"), report_failure(vm))
        return Verdict("failed", "Ceph lacks the snapshot", (*first, *rest))
    if not is_protected:
        name = f"{disk.volume.name}@{disk.snapshot}"
        first += (actions.run_rbd(vm.place.host, disk.volume, "snap", "protect", name),)
    return Verdict("completed", "Ceph has the snapshot", (*first, report_success(vm)))


def _decide_backup(case: Case) -> Verdict:
    """Only the lost driver knew the backup's name, so even a complete one cannot be recorded."""
    vm = case.vm
    if case.here.domain != RUNNING:
        return case.leave_for_domain()
    cleanup = [
        actions.run_rbd(vm.place.host, disk.volume, "snap", "rm", f"{disk.volume.name}@{name}")
        for disk in vm.disks
        for name in BACKUP_SNAPSHOTS
        if disk.volume and name in case.here.volumes.get(disk.volume.name, ())
    ]
    repetition = Call("vm.backup", (vm.id, vm.backup_datastore, False))
    reason = f"its backup was not recorded; datastore {vm.backup_datastore} may keep a part of it"
    return Verdict("repeated", reason, (*cleanup, report_failure(vm)), repetition)


RULES: Mapping[str, Callable[[Case], Verdict]] = {
    "PROLOG": _decide_prolog,
    **dict.fromkeys(("BOOT", "BOOT_POWEROFF"), _decide_boot),
    BOOTED: _decide_booted,
    **dict.fromkeys(("SHUTDOWN", "SHUTDOWN_POWEROFF"), _decide_shutdown),
    "EPILOG": _decide_epilog,
    "MIGRATE": _decide_migration,
    "HOTPLUG": _decide_hotplug,
    "DISK_SNAPSHOT": _decide_snapshot,
    "BACKUP": _decide_backup,
}


def stop_backup(vm: VmOperation, found: Mapping[Place, Inspection]) -> Actions:
    """A full backup on Ceph only exports a snapshot, and its result is of no use."""
    workers = found[vm.place].workers if vm.state == "BACKUP" else ()
    return (Program(vm.place.host, ("kill", *map(str, workers)), may_fail=True),) if workers else ()
