"""The verdicts that the simulated cloud does not reach."""

from dataclasses import replace

import pytest

from onebaton.operations import actions, rules
from onebaton.operations.actions import Call, Program, Verdict, Wait
from onebaton.operations.model import Disk, Inspection, Place, VmOperation, Volume
from onebaton.operations.rules import Cost

HERE, THERE = Place("kvm1", "/ds/101/7", 101, "ceph"), Place("kvm2", "/ds/101/7", 101, "ceph")
RBD = Disk(id=0, target="sda", driver="ceph", datastore=100, volume=Volume("one/one-0-7-0"))
FILE = Disk(id=1, target="sdb", driver="ssh", datastore=1)
COPIED = replace(FILE, is_persistent=True, is_copied_back=True)
NOTHING, RUNS = Inspection(), Inspection(domain="running")


def vm(state: str, *disks: Disk, **more) -> VmOperation:
    fields = {"place": HERE, "previous_place": THERE, "disks": disks or (RBD,), **more}
    return VmOperation(id=7, name="web", state=state, **fields)


def decide(operation: VmOperation, *seen: Inspection) -> Verdict | Wait:
    found = dict(zip(rules.list_places(operation), seen, strict=True))
    return rules.decide(operation, found, waited_s=0.0, now=0.0)


def files(*names: str, **more) -> Inspection:
    return Inspection(files=frozenset(names), **more)


def scripts(verdict: Verdict) -> list[str]:
    return [" ".join(step.words[:2]) for step in verdict.actions if isinstance(step, Program)]


@pytest.mark.parametrize(
    ("source", "target", "outcome"),
    [
        (files("disk.0"), NOTHING, "repeated"),
        (files("disk.0", "disk.1"), files("disk.0"), "repeated"),
        (NOTHING, files("disk.0"), "completed"),
        # Repeating these would delete the only complete copy.
        (files("disk.1"), files("disk.0", "disk.1"), "undecided"),
        (files(), files("disk.0"), "undecided"),
        (NOTHING, NOTHING, "undecided"),
    ],
)
@pytest.mark.parametrize("state", ["PROLOG_MIGRATE", "PROLOG_UNDEPLOY", "EPILOG_STOP"])
def test_a_move_is_repeated_only_from_a_complete_source(state, source, target, outcome):
    assert decide(vm(state), source, target).outcome == outcome


def test_a_prolog_removes_only_the_vms_own_partial_disks():
    persistent = replace(RBD, id=2, is_persistent=True, volume=Volume("one/one-5"))
    seen = files("disk.1", volumes={"one/one-5": {}})
    verdict = decide(vm("PROLOG", RBD, FILE, persistent), seen)
    assert scripts(verdict) == ["tm/ssh/delete kvm1:/ds/101/7/disk.1"]


@pytest.mark.parametrize("seen", [RUNS, files("deployment.0", "disk.1")])
def test_a_prolog_of_a_vm_that_has_run_is_left(seen):
    assert decide(vm("PROLOG", FILE), seen).outcome == "undecided"


def test_a_graceful_power_off_is_never_repeated_as_a_hard_one():
    operation = vm("SHUTDOWN_POWEROFF", action="poweroff")
    verdict = decide(operation, RUNS)
    assert verdict.actions == (actions.report_failure(operation),)
    assert verdict.follow_up == Call("vm.action", ("poweroff", 7))


@pytest.mark.parametrize(
    ("operation", "seen", "outcome"),
    [
        (vm("EPILOG", COPIED), files("disk.1"), "repeated"),
        (vm("EPILOG", COPIED), NOTHING, "completed"),
        (vm("EPILOG", COPIED, has_left_host=True), NOTHING, "undecided"),
        (vm("EPILOG", RBD, COPIED), files("disk.1"), "undecided"),
        (vm("EPILOG"), RUNS, "undecided"),
    ],
)
def test_an_epilog_never_drops_a_disk_that_has_to_be_copied_back(operation, seen, outcome):
    assert decide(operation, seen).outcome == outcome


@pytest.mark.parametrize(
    "domains", [("running", "running"), ("", ""), ("paused", ""), ("running", "paused")]
)
def test_a_migration_without_exactly_one_running_domain_is_left(domains):
    verdict = decide(vm("MIGRATE"), *(Inspection(domain=state) for state in domains))
    assert (verdict.outcome, verdict.actions) == ("undecided", ())


def test_a_snapshot_is_protected_as_its_driver_would_have():
    disk = replace(RBD, is_changing=True, snapshot="3")
    seen = Inspection(volumes={RBD.volume.name: {"2": True, "3": False}})
    verdict = decide(vm("DISK_SNAPSHOT_POWEROFF", disk), seen)
    assert verdict.actions[0].words == ("rbd", "snap", "protect", "one/one-0-7-0@3")


def test_a_backup_is_stopped_cleaned_up_and_repeated_by_its_job():
    operation = vm("BACKUP", backup_job=4, freeze="SUSPEND")
    assert decide(operation, Inspection(workers=(81,), is_busy=True)).actions[0].words == (
        "kill",
        "81",
    )
    seen = Inspection(domain="paused", volumes={RBD.volume.name: {"0": True, "backup": False}})
    verdict = decide(operation, seen)
    resume, removal, _ = verdict.actions
    assert (resume.words[-2], removal.words[-1]) == ("resume", "one/one-0-7-0@backup")
    assert verdict.follow_up == Call("backupjob.retry", (4,))


def test_other_drivers_are_waited_for_and_not_stopped():
    assert decide(vm("PROLOG"), Inspection(workers=(81,), is_busy=True)).actions == ()


@pytest.mark.parametrize(
    "operation",
    [
        vm("DISK_SNAPSHOT_REVERT_POWEROFF"),
        vm("SAVE_SUSPEND"),
        vm("BACKUP", RBD, FILE),
        vm("DISK_SNAPSHOT", replace(FILE, is_changing=True)),
        vm("HOTPLUG", replace(COPIED, is_changing=True), previous_action="disk-detach"),
        vm("HOTPLUG"),
        vm("MIGRATE", previous_place=replace(THERE, datastore=0)),
        vm("PROLOG_MIGRATE", place=replace(HERE, driver="fs_lvm")),
        vm("EPILOG_UNDEPLOY", place=replace(HERE, driver="ssh")),
        vm("BOOT", is_kvm=False),
    ],
    ids=str,
)
def test_what_cannot_be_finished_is_waited_for_and_otherwise_named(operation):
    verdict = decide(operation)
    assert (rules.cost_of(operation), verdict.outcome) == (Cost.REPAIR, "undecided")
    assert "onevm recover --failure 7" in verdict.command
