"""What an operator can run to end a VM's operation, given what its hosts show. No I/O.

Commands are for oneadmin on the leader. Where the hosts do not show that a command is safe, the
remedy names the check that has to come first (docs/opennebula.md, "Interrupted operations").
"""

import shlex
from collections.abc import Mapping

from onebaton.upgrade.operations.actions import BY_HAND, LIBVIRT
from onebaton.upgrade.operations.model import (
    BACKUP_SNAPSHOTS,
    MOVES,
    PAUSED,
    RUNNING,
    Inspection,
    Place,
    VmOperation,
)

#: Transfer drivers that move a VM by moving its directory.
_DIRECTORY_DRIVERS = frozenset({"ceph", "local", "qcow2", "shared", "ssh"})
_NO_RULES = "Its security groups may be missing until it is migrated, or powered off and resumed"
_REPAIR = 'see "Damage from an interrupted operation" in docs/recovery.md'


def advise(vm: VmOperation, found: Mapping[Place, Inspection]) -> str:
    """Return the remedy for a VM's interrupted operation.

    ``found`` has the VM's ``places``, on which no driver works any more.
    """
    if vm.state == "CLONING":
        return f"run `onevm terminate {vm.id}`, and create the VM again once its images are ready"
    if not found:
        return BY_HAND
    if vm.state in (*MOVES, "MIGRATE"):
        advise_both = _advise_move if vm.state in MOVES else _advise_migration
        return advise_both(vm, found) if len(found) > 1 else BY_HAND
    by_family = {
        "BACKUP": _advise_backup,
        "BOOT": _advise_boot,
        "DISK": _advise_change,
        "EPILOG": _advise_epilog,
        "HOTPLUG": _advise_hotplug,
        "PROLOG": _advise_prolog,
        "RESTORE": _advise_change,
        "SAVE": _advise_shutdown,
        "SHUTDOWN": _advise_shutdown,
    }
    advise_one = by_family.get(vm.state.partition("_")[0])
    return advise_one(vm, found[vm.place]) if advise_one else BY_HAND


def _recover(vm: VmOperation, result: str) -> str:
    return f"`onevm recover --{result} {vm.id}`"


def _on_host(place: Place, *words: str) -> str:
    """Quoted for both shells."""
    return f"`{shlex.join(('ssh', place.host, *map(shlex.quote, words)))}`"


def _virsh(vm: VmOperation, place: Place, command: str, *arguments: str) -> str:
    return _on_host(place, *LIBVIRT, command, f"one-{vm.id}", *arguments)


def _run(*commands: str) -> str:
    return f"run {', then '.join(commands)}"


def _advise_repair(vm: VmOperation, here: Inspection) -> str:
    """Return the repair of the disks' links; empty if each leads to its latest data."""
    for disk in vm.disks:
        name = f"disk.{disk.id}"
        if disk.volume or name not in here.paths:
            continue
        path = here.paths[name]
        # The link to an inactive logical volume dangles too.
        if not path and disk.driver in _DIRECTORY_DRIVERS:
            return f"first repair the dangling link {vm.place.directory}/{name}: {_REPAIR}"
        if (used := here.sources.get(disk.target, path)) != path:
            return (
                f"first repair {name}, and do not power off or back up the VM before that, "
                f"because the guest writes to {used}: {_REPAIR}"
            )
    return ""


def _advise_backup(vm: VmOperation, here: Inspection) -> str:
    if repair := _advise_repair(vm, here):
        return repair
    if bool(here.domain) != (vm.state == "BACKUP"):
        return BY_HAND
    commands = [
        _on_host(vm.place, "rbd", *disk.volume.login, "snap", "rm", f"{disk.volume.name}@{name}")
        for disk in vm.disks
        for name in BACKUP_SNAPSHOTS
        if disk.volume and name in here.volumes.get(disk.volume.name, ())
    ]
    if here.domain == PAUSED:
        commands.insert(0, _virsh(vm, vm.place, "resume"))
    elif here.domain and vm.freeze == "AGENT":
        commands.insert(0, _virsh(vm, vm.place, "domfsthaw"))
    commands.append(_recover(vm, "failure"))
    if not vm.is_incremental:
        return _run(*commands, f"`onevm backup -d {vm.backup_datastore} {vm.id}`")
    remedy = _run(*commands, f"`onevm backup --reset -d {vm.backup_datastore} {vm.id}`")
    warning = "No other backup may come in between: without a reset it can damage disk and chain"
    return f"{remedy}. {warning}"


def _advise_migration(vm: VmOperation, found: Mapping[Place, Inspection]) -> str:
    source, target = vm.places
    domains = found[source].domain, found[target].domain
    if domains not in ((RUNNING, ""), ("", RUNNING), ("", PAUSED)):
        return BY_HAND
    place = source if found[source].domain else target
    commands = [_virsh(vm, place, "resume")] if PAUSED in domains else []
    # The driver deletes libvirt's records of them first, and defines them again last.
    lost = [name for name in vm.system_snapshots if name not in found[place].system_snapshots]
    commands += [
        _virsh(vm, place, "snapshot-create", "--redefine", f"{place.directory}/{name}.xml")
        for name in lost
    ]
    if place == source:
        return f"{_run(*commands, _recover(vm, 'failure'))}, and repeat the migration"
    remedy = f"{_run(*commands, _recover(vm, 'success'))}. {_NO_RULES}"
    if lost and PAUSED in domains:
        remedy += f". Keep {_name(source)}: it may have the only copy of the system snapshots"
    return remedy


def _name(place: Place) -> str:
    return f"{place.directory} on {place.host or 'the former leader'}"


def _advise_move(vm: VmOperation, found: Mapping[Place, Inspection]) -> str:
    """The driver deletes the target, copies the directory, and then deletes the source."""
    source, target = vm.places
    drivers = {place.driver for place in vm.places if place.host}
    if not drivers <= _DIRECTORY_DRIVERS or any(seen.domain for seen in found.values()):
        return BY_HAND
    success, retry = _recover(vm, "success"), _recover(vm, "retry")
    if found[source].files is None and not target.host:
        return (
            f"make sure that the leader has all of {_name(target)}, which may be the VM's only "
            f"copy. Only then run {success}. Never retry it"
        )
    if found[source].files is None and found[target].files and source.host:
        return f"run {success}. Never retry it: that deletes the only copy, {_name(target)}"
    if found[source].files and found[target].files is None:
        return _run(retry)
    return (
        f"compare {_name(source)} with {_name(target)}, and keep both until the VM runs: a retry "
        f"deletes the second. Then {BY_HAND}"
    )


def _advise_prolog(vm: VmOperation, here: Inspection) -> str:
    has_run = here.domain or f"deployment.{vm.serial}" in (here.files or ())
    return BY_HAND if has_run or vm.state != "PROLOG" else _run(_recover(vm, "retry"))


def _advise_epilog(vm: VmOperation, here: Inspection) -> str:
    if here.domain:
        return BY_HAND
    # The driver removes the directory last.
    if here.files is None and not vm.has_left_host:
        return _run(_recover(vm, "success"))
    if persistent := ", ".join(f"disk.{disk.id}" for disk in vm.disks if disk.is_persistent):
        return (
            f"make sure that the image of each persistent disk ({persistent}) has all its data, "
            f"and copy it back from {vm.place.directory} if not. Only then run "
            f"{_recover(vm, 'success')}. Never retry it: that can empty the image"
        )
    return _run(_recover(vm, "retry"))


def _advise_boot(vm: VmOperation, here: Inspection) -> str:
    if here.domain == RUNNING:
        return f"run {_recover(vm, 'success')}. {_NO_RULES}"
    if here.domain:
        return BY_HAND
    # In this state, retry would restore a checkpoint that does not exist.
    first = (_recover(vm, "failure"),) if vm.state == "BOOT_UNDEPLOY" else ()
    return _run(*first, _recover(vm, "retry"))


def _advise_shutdown(vm: VmOperation, here: Inspection) -> str:
    """A retry would turn a graceful shutdown into a hard one."""
    # In SAVE_MIGRATE, the VM's place is its target already.
    if here.domain == RUNNING and vm.state != "SAVE_MIGRATE":
        return f"run {_recover(vm, 'failure')}, and repeat the request"
    is_over = not here.domain and vm.state.startswith("SHUTDOWN")
    return _run(_recover(vm, "success")) if is_over else BY_HAND


def _advise_hotplug(vm: VmOperation, here: Inspection) -> str:
    """Here "success" keeps the device in the VM and "failure" removes it, also when detaching."""
    success, failure = _recover(vm, "success"), _recover(vm, "failure")
    if vm.state == "HOTPLUG_NIC":
        listing = _virsh(vm, vm.place, "domiflist")
        return f"run {success} if {listing} lists the interface, otherwise {failure}"
    if vm.state.startswith(("HOTPLUG_SAVEAS", "HOTPLUG_PROLOG")):
        return f"run {failure}, and repeat the request"
    if vm.state in ("HOTPLUG_SNAPSHOT", "HOTPLUG_RESIZE"):
        return _advise_change(vm, here)
    return _advise_disk_plug(vm, here) if vm.state == "HOTPLUG" else BY_HAND


def _advise_disk_plug(vm: VmOperation, here: Inspection) -> str:
    disk, success, failure = vm.changing_disk, _recover(vm, "success"), _recover(vm, "failure")
    if disk is None or here.domain != RUNNING:
        return BY_HAND
    if disk.target in here.targets:
        return f"run {success}, which keeps disk {disk.id} attached"
    if disk.is_copied_back and vm.previous_action != "disk-attach":
        return (
            f"make sure that the image has all the data of {vm.place.directory}/disk.{disk.id}, "
            f"and copy it back if not. Only then run {failure}, which detaches it"
        )
    return f"run {failure}, which leaves the VM without disk {disk.id}"


def _advise_change(vm: VmOperation, here: Inspection) -> str:
    """Return the remedy for a change of a disk, a snapshot or the capacity.

    Either result changes only the database.
    """
    if repair := _advise_repair(vm, here):
        return repair
    success, failure = _recover(vm, "success"), _recover(vm, "failure")
    if vm.state in ("RESTORE", "DISK_SNAPSHOT_REVERT_POWEROFF"):
        return f"run {failure}, and repeat the request before the VM starts: a disk may be partial"
    resume = f"run {_virsh(vm, vm.place, 'resume')}, " if here.domain == PAUSED else ""
    return (
        f"{resume}check the result on {vm.place.host}, then run {success} if the operation took "
        f"effect, otherwise {failure}"
    )
