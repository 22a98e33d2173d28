"""Decides how to end a VM's interrupted operation, from what its hosts show. No I/O.

``one.vm.recover`` tells ``oned`` the result that the lost driver would have sent, whatever has
happened on the host (docs/opennebula.md, "Interrupted operations").
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from onebaton.operations import actions
from onebaton.operations.actions import (
    Action,
    Call,
    Once,
    Program,
    Verdict,
    Wait,
    report_failure,
    report_success,
    retry,
    run_network_drivers,
)
from onebaton.operations.model import BOOTED, Disk, Inspection, Place, VmOperation

Actions = tuple[Action, ...]
RUNNING = "running"
#: Transfer drivers that move a VM by moving its directory.
_DIRECTORY_DRIVERS = frozenset({"ceph", "local", "qcow2", "shared", "ssh"})
#: The snapshots from which Ceph's driver exports a full backup, in 6.10 and in 7.x.
_BACKUP_SNAPSHOTS = ("backup", "one_backup")
#: The actions that ``retry`` repeats as they were asked for. It turns the others into hard ones.
_RETRIED_SHUTDOWNS = ("terminate", "terminate-hard", "poweroff-hard", "undeploy-hard")


@dataclass(frozen=True, slots=True)
class Case:
    """An operation, and what the places of :func:`list_places` show."""

    vm: VmOperation
    found: Mapping[Place, Inspection]
    now: float

    @property
    def here(self) -> Inspection:
        return self.found[self.vm.place]

    def show_error(self, request: str) -> Call:
        return actions.show_error("vm", self.vm.id, request, self.now)

    def delete_disks(self, *disks: Disk) -> tuple[Program, ...]:
        """Those that exist and belong to this VM alone."""
        own = (disk for disk in disks if not disk.is_persistent and self.here.has(disk))
        return tuple(actions.delete_disk(self.vm, disk) for disk in own)

    def leave(self, reason: str) -> Verdict:
        return leave(self.vm, reason)

    def leave_for_domain(self) -> Verdict:
        states = (f"{seen.domain or 'absent'} on {p.host}" for p, seen in self.found.items())
        return self.leave(f"its domain is {' and '.join(states)}")


def leave(vm: VmOperation, reason: str) -> Verdict:
    host = vm.place.host or "its host"
    return actions.undecided(
        reason,
        f"check the result on {host}, then run `onevm recover --success {vm.id}` if the operation "
        f"took effect, otherwise `onevm recover --failure {vm.id}`",
    )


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
    reason = "it has no domain"
    # In this state, retry would restore a checkpoint that does not exist.
    if vm.state == "BOOT_UNDEPLOY":
        return Verdict("repeated", reason, (report_failure(vm),), Call("vm.recover", (vm.id, 2)))
    return Verdict("repeated", reason, (retry(vm),))


def _decide_booted(case: Case) -> Verdict:
    networks = run_network_drivers(case.vm, "post", case.vm.place) if case.here.domain else ()
    return Verdict("completed", "it runs; its network rules were applied", (*networks, Once()))


def _decide_shutdown(case: Case) -> Verdict:
    vm = case.vm
    if not case.here.domain:
        rest: Actions = (*run_network_drivers(vm, "clean", vm.place), report_success(vm))
        return Verdict("completed", "its domain is gone", rest)
    reason = "its domain still exists"
    if vm.action in _RETRIED_SHUTDOWNS:
        return Verdict("repeated", reason, (retry(vm),))
    if vm.action not in ("poweroff", "undeploy"):
        return case.leave(reason)
    return Verdict("repeated", reason, (report_failure(vm),), Call("vm.action", (vm.action, vm.id)))


def _decide_epilog(case: Case) -> Verdict:
    """The driver handles one disk after another, and removes the directory last."""
    vm, here = case.vm, case.here
    if here.domain:
        return case.leave_for_domain()
    is_untouched = here.files is not None and all(here.has(d) for d in vm.disks if d.volume)
    if is_untouched and not vm.has_left_host:
        return Verdict("repeated", "its disks still exist", (retry(vm),))
    if any(d.is_copied_back for d in vm.disks) and (vm.has_left_host or here.files is not None):
        return case.leave("a persistent disk may not have been copied back to its datastore")
    rest: Actions = (
        *case.delete_disks(*vm.disks),
        actions.delete_directory(vm),
        report_success(vm),
    )
    return Verdict("completed", "its removal had begun", rest)


def _decide_move(case: Case) -> Verdict:
    """The driver deletes the target first: repeated after its end, it would destroy the VM."""
    vm = case.vm
    source, target = (case.found[place].files for place in list_places(vm))
    if source is None and target:
        return Verdict("completed", "its files have been moved", (report_success(vm),))
    if source and source >= (target or frozenset()):
        return Verdict("repeated", "its files have not been moved", (retry(vm),))
    return case.leave("neither place has all of its files; they may be on the former leader")


def _decide_migration(case: Case) -> Verdict:
    vm, (source, target) = case.vm, list_places(case.vm)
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
    assert disk is not None  # noqa: S101 - _find_rule has checked it
    if case.here.domain != RUNNING:
        return case.leave_for_domain()
    is_attaching = vm.previous_action == "disk-attach"
    if disk.target in case.here.targets:
        reason = f"its domain has disk {disk.id}"
        if is_attaching:
            return Verdict("completed", reason, (report_success(vm),))
        again = Call("vm.detach", (vm.id, disk.id))
        return Verdict("repeated", reason, (report_success(vm),), again)
    reason, removal = f"its domain lacks disk {disk.id}", case.delete_disks(disk)
    if is_attaching:
        error = case.show_error("the attachment of a disk")
        return Verdict("failed", reason, (*removal, error, report_failure(vm)))
    return Verdict("completed", reason, (*removal, report_failure(vm)))


def _decide_cold_plug(case: Case) -> Verdict:
    vm, disk = case.vm, case.vm.changing_disk
    assert disk is not None  # noqa: S101 - _find_rule has checked it
    if case.here.domain:
        return case.leave_for_domain()
    removal = case.delete_disks(disk)
    if vm.state == "HOTPLUG_EPILOG_POWEROFF":
        return Verdict("completed", f"disk {disk.id} is unused", (*removal, report_success(vm)))
    error = case.show_error("the attachment of a disk")
    return Verdict(
        "failed", f"disk {disk.id} may be incomplete", (*removal, error, report_failure(vm))
    )


def _decide_snapshot(case: Case) -> Verdict:
    vm, disk = case.vm, case.vm.changing_disk
    assert disk is not None  # noqa: S101 - _find_rule has checked it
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
    if vm.state == "BACKUP" and not case.here.domain:
        return case.leave_for_domain()
    cleanup = [
        actions.run_rbd(vm.place.host, disk.volume, "snap", "rm", f"{disk.volume.name}@{name}")
        for disk in vm.disks
        for name in _BACKUP_SNAPSHOTS
        if disk.volume and name in case.here.volumes.get(disk.volume.name, ())
    ]
    if case.here.domain and vm.freeze != "NONE":
        cleanup.insert(0, actions.thaw(vm, "resume" if vm.freeze == "SUSPEND" else "domfsthaw"))
    again = Call("vm.backup", (vm.id, vm.backup_datastore, False))
    if vm.backup_job >= 0:
        again = Call("backupjob.retry", (vm.backup_job,))
    reason = f"its backup was not recorded; datastore {vm.backup_datastore} may keep a part of it"
    return Verdict("repeated", reason, (*cleanup, report_failure(vm)), again)


def _decide_cloning(case: Case) -> Verdict | Wait:
    """``oned`` looks at the images again only for a VM in CLONING_FAILURE."""
    vm = case.vm
    if vm.awaits_images:
        return Wait("its images are not ready")
    old, new = "<STATE>10</STATE><LCM_STATE>", "<STATE>11</STATE><LCM_STATE>"
    statement = (
        f"UPDATE vm_pool SET state = 11, body = REPLACE(body, '{old}', '{new}'), short_body = "  # noqa: S608 - constants and a number
        f"REPLACE(short_body, '{old}', '{new}') WHERE oid = {vm.id:d} AND state = 10"
    )
    error = case.show_error("the creation of this VM's images")
    return Verdict("failed", "its images were not created", (error, actions.run_sql(statement)))


Rule = Callable[[Case], Verdict | Wait]
_FROM_FRONT_END = ("PROLOG_RESUME", "PROLOG_UNDEPLOY")
_TO_FRONT_END = ("EPILOG_STOP", "EPILOG_UNDEPLOY")
_BETWEEN_HOSTS = ("PROLOG_MIGRATE", "PROLOG_MIGRATE_POWEROFF", "PROLOG_MIGRATE_SUSPEND")
_RULES: Mapping[str, Rule] = {
    "PROLOG": _decide_prolog,
    **dict.fromkeys(("BOOT", "BOOT_POWEROFF", "BOOT_UNDEPLOY", "BOOT_UNKNOWN"), _decide_boot),
    **dict.fromkeys(("BOOT_MIGRATE", "BOOT_STOPPED", "BOOT_SUSPENDED"), _decide_boot),
    BOOTED: _decide_booted,
    **dict.fromkeys(("SHUTDOWN", "SHUTDOWN_POWEROFF", "SHUTDOWN_UNDEPLOY"), _decide_shutdown),
    "EPILOG": _decide_epilog,
    **dict.fromkeys((*_FROM_FRONT_END, *_TO_FRONT_END, *_BETWEEN_HOSTS), _decide_move),
    "MIGRATE": _decide_migration,
    "HOTPLUG": _decide_hotplug,
    **dict.fromkeys(("HOTPLUG_PROLOG_POWEROFF", "HOTPLUG_EPILOG_POWEROFF"), _decide_cold_plug),
    **dict.fromkeys(("DISK_SNAPSHOT", "DISK_SNAPSHOT_POWEROFF"), _decide_snapshot),
    "DISK_SNAPSHOT_SUSPENDED": _decide_snapshot,
    **dict.fromkeys(("BACKUP", "BACKUP_POWEROFF"), _decide_backup),
    "CLONING": _decide_cloning,
}


def _find_rule(vm: VmOperation) -> Rule | None:
    """``None`` if the hosts cannot show how far the operation got, or it cannot be repeated."""
    rule, disk = _RULES.get(vm.state), vm.changing_disk
    drivers = {place.driver for place in (vm.place, vm.previous_place) if place}
    is_attaching = vm.previous_action == "disk-attach"
    is_pluggable = disk is not None and (is_attaching or not disk.is_copied_back)
    is_same_datastore = vm.previous_place and vm.previous_place.datastore == vm.place.datastore
    conditions: Mapping[Rule | None, object] = {
        _decide_move: drivers <= _DIRECTORY_DRIVERS
        and (vm.previous_place or vm.state in _TO_FRONT_END)
        # The front-end's own disk does not follow the leader.
        and (vm.state in _BETWEEN_HOSTS or vm.place.driver not in ("local", "ssh")),
        _decide_migration: is_same_datastore,
        _decide_hotplug: is_pluggable and vm.previous_action in ("disk-attach", "disk-detach"),
        _decide_cold_plug: is_pluggable,
        _decide_snapshot: disk and disk.volume,
        # A live backup of a file switches the domain to an overlay, and back.
        _decide_backup: vm.state == "BACKUP_POWEROFF" or all(disk.volume for disk in vm.disks),
    }
    return rule if (vm.is_kvm or rule is _decide_cloning) and conditions.get(rule, True) else None


def can_finish(vm: VmOperation) -> bool:
    return _find_rule(vm) is not None


def list_places(vm: VmOperation) -> tuple[Place, ...]:
    """The places to inspect; of an operation that moves the VM, its source comes first."""
    place, previous = vm.place, vm.previous_place
    if not can_finish(vm) or vm.state == "CLONING":
        return ()
    if vm.state in _TO_FRONT_END:
        return place, Place("", place.directory)
    if previous is not None and vm.state in _FROM_FRONT_END:
        return Place("", previous.directory), place
    if previous is not None and vm.state in (*_BETWEEN_HOSTS, "MIGRATE"):
        return previous, place
    return (place,)


def decide(vm: VmOperation, found: Mapping[Place, Inspection], now: float) -> Verdict | Wait:
    rule = _find_rule(vm)
    if rule is None:
        return leave(vm, "onebaton cannot tell how far this operation got")
    if busy := [place for place, seen in found.items() if seen.is_busy]:
        reason = f"the former leader's driver still works on {busy[0].host or 'the leader'}"
        # A backup only reads, and its result is of no use.
        workers = found[vm.place].workers if rule is _decide_backup else ()
        stop = Program(vm.place.host, ("kill", *map(str, workers)), may_fail=True)
        return Wait(reason, (stop,) if workers else ())
    return rule(Case(vm, found, now))
