"""The verdicts that the simulated cloud does not reach."""

import re
from dataclasses import replace

import pytest

from onebaton.upgrade.operations import rules
from onebaton.upgrade.operations.actions import Call, Verdict, Wait
from onebaton.upgrade.operations.model import Disk, Inspection, Place, VmOperation, Volume

HERE, THERE = Place("kvm1", "/ds/101/7", 101, "ceph"), Place("kvm2", "/ds/101/7", 101, "ceph")
RBD = Disk(id=0, target="sda", driver="ceph", datastore=100, volume=Volume("one/one-0-7-0"))
FILE = Disk(id=1, target="sdb", driver="ssh", datastore=1)
COPIED = replace(FILE, is_persistent=True, is_copied_back=True)
NOTHING, RUNS = Inspection(), Inspection(domain="running")
PAUSED = Inspection(domain="paused")
SUCCESS, FAILURE, RETRY = (f"onevm recover --{word} 7" for word in ("success", "failure", "retry"))
VIRSH = "ssh kvm1 virsh --connect qemu:///system"
RESET, RESUME = "onevm backup --reset -d 102 7", f"{VIRSH} resume one-7"
REDEFINE = f"{VIRSH} snapshot-create one-7 --redefine /ds/101/7/snap-0.xml"
FULL = {"backup_datastore": 102, "backup_driver": "rsync"}
INCREMENT, SNAPSHOTS = {**FULL, "is_incremental": True}, {"system_snapshots": ("snap-0",)}


def vm(state: str, *disks: Disk, **more) -> VmOperation:
    fields = {"place": HERE, "previous_place": THERE, "disks": disks or (RBD,), **more}
    return VmOperation(id=7, name="web", state=state, **fields)


def decide(operation: VmOperation, *seen: Inspection) -> Verdict | Wait:
    found = dict(zip(rules.list_places(operation), seen, strict=True))
    return rules.decide(operation, found, waited_s=0.0, now=0.0)


def list_advised(operation: VmOperation, *seen: Inspection) -> list[str]:
    verdict = decide(operation, *seen)
    assert (verdict.outcome, verdict.actions, verdict.follow_up) == ("undecided", (), None)
    return re.findall("`(.*?)`", verdict.command)


def on(driver: str, state: str, disk: Disk = FILE, **more) -> VmOperation:
    here, there = (replace(place, driver=driver) for place in (HERE, THERE))
    return vm(state, replace(disk, driver=driver), place=here, previous_place=there, **more)


def files(*names: str, **more) -> Inspection:
    return Inspection(files=frozenset(names), **more)


@pytest.mark.parametrize("seen", [RUNS, files("deployment.0", "disk.1")])
@pytest.mark.parametrize("disk", [RBD, FILE])
def test_a_prolog_of_a_vm_that_has_run_is_left(seen, disk):
    assert list_advised(vm("PROLOG", disk), seen) == []


@pytest.mark.parametrize(
    "domains", [("running", "running"), ("", ""), ("paused", ""), ("running", "paused")]
)
def test_a_migration_without_exactly_one_running_domain_is_left(domains):
    assert list_advised(vm("MIGRATE"), *(Inspection(domain=state) for state in domains)) == []


def test_a_snapshot_is_protected_as_its_driver_would_have():
    disk = replace(RBD, is_changing=True, snapshot="3")
    seen = Inspection(volumes={RBD.volume.name: {"2": True, "3": False}})
    verdict = decide(vm("DISK_SNAPSHOT", disk), seen)
    assert verdict.actions[0].words == ("rbd", "snap", "protect", "one/one-0-7-0@3")


def test_a_full_backup_on_ceph_is_stopped_cleaned_up_and_repeated():
    operation = vm("BACKUP", **FULL)
    assert decide(operation, Inspection(workers=(81,), is_busy=True)).actions[0].words == (
        "kill",
        "81",
    )
    seen = Inspection(domain="running", volumes={RBD.volume.name: {"0": True, "backup": False}})
    verdict = decide(operation, seen)
    assert verdict.actions[0].words[-1] == "one/one-0-7-0@backup"
    assert verdict.follow_up == Call("vm.backup", (7, 102, False))


def test_other_drivers_are_waited_for_and_not_stopped():
    assert decide(vm("PROLOG"), Inspection(workers=(81,), is_busy=True)).actions == ()


@pytest.mark.parametrize(
    "operation",
    [
        vm("DISK_SNAPSHOT_REVERT_POWEROFF"),
        vm("SAVE_SUSPEND"),
        vm("BACKUP", RBD, FILE, **FULL),
        vm("BACKUP", **INCREMENT),
        vm("BACKUP", **FULL, backup_job=4),
        vm("BACKUP", **FULL, freeze="AGENT"),
        vm("BACKUP", backup_driver="restic"),
        on("qcow2", "BACKUP_POWEROFF", **INCREMENT),
        on("ssh", "MIGRATE"),
        on("local", "PROLOG_UNDEPLOY"),
        on("local", "SHUTDOWN_UNDEPLOY"),
        on("ssh", "EPILOG", has_left_host=True),
        on("fs_lvm_ssh", "EPILOG", COPIED),
        vm("MIGRATE", **SNAPSHOTS),
        vm("A_FUTURE_STATE"),
        vm("DISK_SNAPSHOT", replace(FILE, is_changing=True)),
        vm("HOTPLUG", replace(COPIED, is_changing=True), previous_action="disk-detach"),
        vm("HOTPLUG"),
        vm("MIGRATE", previous_place=replace(THERE, datastore=0)),
        vm("PROLOG_MIGRATE", place=replace(HERE, driver="fs_lvm")),
        vm("EPILOG_UNDEPLOY", place=replace(HERE, driver="ssh")),
        vm("MIGRATE", is_kvm=False),
    ],
    ids=str,
)
@pytest.mark.parametrize("seen", [NOTHING, RUNS, Inspection(workers=(81,), is_busy=True)])
def test_what_can_do_harm_is_waited_for_and_never_touched(operation, seen):
    answer = decide(operation, *[seen] * len(operation.places))
    assert answer.actions == ()
    assert isinstance(answer, Wait) or (answer.outcome, answer.follow_up) == ("undecided", None)


LINKED = {"domain": "running", "paths": {"disk.1": "/0"}}
DETACH = {"disk": replace(FILE, is_changing=True), "previous_action": "disk-detach"}


@pytest.mark.parametrize(
    ("operation", "seen", "commands"),
    [
        (on("qcow2", "BACKUP_POWEROFF", **INCREMENT), [NOTHING], [FAILURE, RESET]),
        (on("qcow2", "BACKUP_POWEROFF", **INCREMENT), [files(paths={"disk.1": ""})], []),
        (
            on("qcow2", "BACKUP", **INCREMENT),
            [files(**LINKED, sources={"sdb": "/0"})],
            [FAILURE, RESET],
        ),
        # Another backup would empty the overlay to which the guest writes.
        (on("qcow2", "BACKUP", **FULL), [files(**LINKED, sources={"sdb": "/overlay"})], []),
        (vm("BACKUP", **INCREMENT), [PAUSED], [RESUME, FAILURE, RESET]),
        (on("ssh", "MIGRATE"), [NOTHING, PAUSED], [RESUME, SUCCESS]),
        (on("ssh", "MIGRATE"), [RUNS, PAUSED], []),
        (on("ssh", "MIGRATE"), [RUNS, NOTHING], [FAILURE]),
        (vm("MIGRATE", **SNAPSHOTS), [NOTHING, RUNS], [REDEFINE, SUCCESS]),
        (vm("MIGRATE", **SNAPSHOTS), [NOTHING, replace(RUNS, **SNAPSHOTS)], [SUCCESS]),
        (vm("MIGRATE", **SNAPSHOTS), [RUNS, NOTHING], [REDEFINE.replace("kvm1", "kvm2"), FAILURE]),
        (on("fs_lvm_ssh", "EPILOG", COPIED), [files("disk.1")], [SUCCESS]),
        (on("ssh", "EPILOG"), [files("disk.1")], [RETRY]),
        (on("ssh", "EPILOG"), [RUNS], []),
        (on("ssh", "PROLOG"), [files("disk.1")], [RETRY]),
        (on("ssh", "BOOT_UNDEPLOY"), [NOTHING], [FAILURE, RETRY]),
        (vm("SHUTDOWN_POWEROFF", action="poweroff"), [RUNS], [FAILURE]),
        (on("ssh", "HOTPLUG", **DETACH), [RUNS], [FAILURE]),
        (on("ssh", "HOTPLUG", **DETACH), [replace(RUNS, targets={"sdb"})], [SUCCESS]),
        (on("ssh", "PROLOG_MIGRATE"), [NOTHING, files("disk.1")], [SUCCESS]),
        # The source may be on the former leader, and the target only a part of it.
        (on("ssh", "PROLOG_UNDEPLOY"), [NOTHING, files("disk.1")], []),
    ],
)
def test_the_remedy_fits_what_the_hosts_show(operation, seen, commands):
    assert list_advised(operation, *seen) == commands


@pytest.mark.parametrize("source", [NOTHING, files(), files("disk.1")])
@pytest.mark.parametrize("target", [NOTHING, files("disk.1")])
@pytest.mark.parametrize("state", ["PROLOG_MIGRATE", "PROLOG_UNDEPLOY", "EPILOG_STOP"])
def test_a_retry_of_a_move_is_advised_only_if_it_deletes_nothing(state, source, target):
    is_safe = bool(source.files) and target is NOTHING
    assert (RETRY in list_advised(on("ssh", state), source, target)) is is_safe
