"""What a user asks of the cloud, and how that user can tell the result."""

import itertools
import json
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from xml.etree.ElementTree import Element

from tests.e2e.running import wait_until
from tests.real.in_use.site import BACKUPS, BLANK, IMAGES, READY, SERVICE_RUNNING, SYSTEM, Site

#: ``STATE`` and ``LCM_STATE`` of a VM.
RUNNING, DONE, POWEROFF = ("3", "3"), ("6", "0"), ("8", "0")
STOPPED, SUSPENDED, UNDEPLOYED = ("4", "0"), ("5", "0"), ("9", "0")
AT_REST = (RUNNING, DONE, POWEROFF, STOPPED, SUSPENDED, UNDEPLOYED)
#: ``LCM_STATE`` of a VM whose start or removal has failed, and ``STATE`` of such an image.
VM_FAILURES, IMAGE_ERROR = ("36", "39", "40"), "5"
FAILED_SCALING = 9
COMPLETED, FAILED = "completed", "failed"
#: How a report names the objects of each pool.
SUBJECTS = {"vm": "VM", "image": "image", "marketapp": "app", "document": "service"}
_NUMBERS = itertools.count(int(time.time()))


def new_name(prefix: str) -> str:
    return f"{prefix}-{next(_NUMBERS)}"


def state_of(vm: Element) -> tuple[str, str]:
    return vm.findtext("STATE"), vm.findtext("LCM_STATE")


def host_of(vm: Element) -> int:
    return int(vm.findtext("HISTORY_RECORDS/HISTORY[last()]/HID"))


def disks_of(vm: Element) -> list[str]:
    return [disk.findtext("DISK_ID") for disk in vm.iterfind("TEMPLATE/DISK")]


def snapshots_of(vm: Element) -> list[str]:
    return [number.text for number in vm.iterfind("SNAPSHOTS/SNAPSHOT/ID")]


def size_of(vm: Element) -> int:
    """Of its first disk, in MiB."""
    return int(vm.findtext("TEMPLATE/DISK/SIZE"))


def last_backup_of(vm: Element) -> tuple[int, int]:
    """The ids of the image and of its increment; -1 if there is none."""
    image = vm.findtext("BACKUPS/BACKUP_IDS/ID[last()]", "-1")
    return int(image), int(vm.findtext("BACKUPS/BACKUP_CONFIG/LAST_INCREMENT_ID", "-1"))


@dataclass
class Request:
    """An acknowledged operation on the object ``id`` of the pool ``pool``.

    :param judge: the outcome that the object shows; empty while the user has to wait.
    """

    kind: str
    pool: str
    id: int
    judge: Callable[[Element], str] = field(repr=False)
    began: float = field(default_factory=time.monotonic)
    ended: float | None = None
    outcome: str = ""

    @property
    def subject(self) -> str:
        return f"{SUBJECTS[self.pool]} {self.id}"

    def poll(self, site: Site) -> str:
        if not self.outcome and (outcome := self.judge(site.read(self.pool, self.id))):
            self.outcome, self.ended = outcome, time.monotonic()
        return self.outcome

    def require_completed(self, site: Site) -> int:
        outcome = wait_until(str(self), lambda: self.poll(site), timeout_s=600, interval_s=1)
        assert outcome == COMPLETED, (self, site.read(self.pool, self.id).findtext(".//ERROR"))
        return self.id


def _judge_vm(has_effect: Callable[[Element], bool], earlier_error: str | None = None):
    def judge(vm: Element) -> str:
        is_at_rest = state_of(vm) in AT_REST
        if is_at_rest and has_effect(vm):
            return COMPLETED
        has_error = vm.findtext("USER_TEMPLATE/ERROR") != earlier_error
        return FAILED * (has_error and (is_at_rest or state_of(vm)[1] in VM_FAILURES))

    return judge


def _change_vm(site: Site, kind: str, before: Element, has_effect, method: str, *arguments):
    site.call_as_user(f"vm.{method}", *arguments)
    judge = _judge_vm(has_effect, before.findtext("USER_TEMPLATE/ERROR"))
    return Request(kind, "vm", int(before.findtext("ID")), judge)


def _act(site: Site, kind: str, vm: int, action: str, state: tuple[str, str]) -> Request:
    before = site.read("vm", vm)
    return _change_vm(site, kind, before, lambda now: state_of(now) == state, "action", action, vm)


def deploy(site: Site) -> Request:
    vm = site.call_as_user("template.instantiate", site.worker_template, "", False, "", False)
    return Request("deploy", "vm", vm, _judge_vm(lambda now: state_of(now) == RUNNING))


def deploy_directly(site: Site) -> Request:
    """From 7.0 on, the scheduler waits until a host has no other deployment or migration."""
    vm = site.call_as_user("template.instantiate", site.worker_template, "", True, "", False)
    return place(site, vm, SYSTEM)


def place(site: Site, vm: int, datastore: int, host: int = 0) -> Request:
    """Deploy a VM on a host. Only an administrator may."""
    site.call("vm.deploy", vm, host, False, datastore, "")
    return Request("deploy", "vm", vm, _judge_vm(lambda now: state_of(now) == RUNNING))


def terminate(site: Site, vm: int) -> Request:
    return _act(site, "terminate", vm, "terminate-hard", DONE)


def power_off(site: Site, vm: int, action: str = "poweroff-hard") -> Request:
    return _act(site, "power off", vm, action, POWEROFF)


def undeploy(site: Site, vm: int) -> Request:
    return _act(site, "undeploy", vm, "undeploy-hard", UNDEPLOYED)


def stop(site: Site, vm: int) -> Request:
    return _act(site, "stop", vm, "stop", STOPPED)


def suspend(site: Site, vm: int) -> Request:
    return _act(site, "suspend", vm, "suspend", SUSPENDED)


def resume(site: Site, vm: int) -> Request:
    return _act(site, "resume", vm, "resume", RUNNING)


def migrate(site: Site, vm: int, *, is_live: bool = True) -> Request:
    """Only an administrator may."""
    before = site.read("vm", vm)
    target = 1 - host_of(before)

    def has_arrived(now: Element) -> bool:
        return host_of(now) == target and now.findtext(".//HISTORY[last()]/RSTIME") != "0"

    site.call("vm.migrate", vm, target, is_live, False, -1, 0)
    judge = _judge_vm(has_arrived, before.findtext("USER_TEMPLATE/ERROR"))
    return Request("migrate", "vm", vm, judge)


def attach(site: Site, vm: int) -> Request:
    """Another copy of the first disk's image."""
    before = site.read("vm", vm)
    image = before.findtext("TEMPLATE/DISK/IMAGE_ID")
    count, disk = len(disks_of(before)), f"DISK = [ IMAGE_ID = {image}, DEV_PREFIX = sd ]"
    return _change_vm(
        site, "attach", before, lambda now: len(disks_of(now)) > count, "attach", vm, disk
    )


def detach(site: Site, vm: int) -> Request:
    before = site.read("vm", vm)
    disk = disks_of(before)[-1]
    return _change_vm(
        site, "detach", before, lambda now: disk not in disks_of(now), "detach", vm, int(disk)
    )


def _add(site: Site, kind: str, vm: int, path: str, method: str, *arguments) -> Request:
    before = site.read("vm", vm)
    count = len(before.findall(path))
    return _change_vm(
        site, kind, before, lambda now: len(now.findall(path)) > count, method, vm, *arguments
    )


def snapshot(site: Site, vm: int) -> Request:
    return _add(site, "snapshot", vm, "SNAPSHOTS/SNAPSHOT", "disksnapshotcreate", 0, "by-user")


def delete_snapshot(site: Site, vm: int) -> Request:
    """The oldest one."""
    before = site.read("vm", vm)
    number = snapshots_of(before)[0]
    call = "disksnapshotdelete", vm, 0, int(number)
    return _change_vm(
        site, "delete snapshot", before, lambda now: number not in snapshots_of(now), *call
    )


def snapshot_system(site: Site, vm: int) -> Request:
    return _add(site, "system snapshot", vm, "TEMPLATE/SNAPSHOT", "snapshotcreate", "by-user")


def delete_system_snapshot(site: Site, vm: int) -> Request:
    before, path = site.read("vm", vm), "TEMPLATE/SNAPSHOT/SNAPSHOT_ID"
    number = before.findtext(path)
    call = "snapshotdelete", vm, int(number)
    return _change_vm(
        site, "delete system snapshot", before, lambda now: now.findtext(path) != number, *call
    )


def resize(site: Site, vm: int) -> Request:
    before = site.read("vm", vm)
    size = size_of(before) + 1
    return _change_vm(
        site, "resize", before, lambda now: size_of(now) == size, "diskresize", vm, 0, str(size)
    )


def back_up(site: Site, vm: int) -> Request:
    """Only an administrator may."""
    before = site.read("vm", vm)
    site.call("vm.backup", vm, BACKUPS, False)
    judge = _judge_vm(
        lambda now: last_backup_of(now) != last_backup_of(before),
        before.findtext("USER_TEMPLATE/ERROR"),
    )
    return Request("backup", "vm", vm, judge)


def judge_image(image: Element) -> str:
    has_failed = image.findtext("STATE") == IMAGE_ERROR and image.findtext("TEMPLATE/ERROR")
    return COMPLETED if image.findtext("STATE") == READY else FAILED * bool(has_failed)


def create_image(site: Site) -> Request:
    template = f"NAME = {new_name('blank')}\n{BLANK}"
    image = site.call_as_user("image.allocate", template, IMAGES, False)
    return Request("create image", "image", image, judge_image)


def clone_image(site: Site) -> Request:
    image = site.call_as_user("image.clone", site.base_image, new_name("copy"), -1)
    return Request("clone image", "image", image, judge_image)


def scale(site: Site, cardinality: int, number: int | None = None) -> Request:
    number = site.service if number is None else number

    def judge(document: Element) -> str:
        service = json.loads(document.findtext("TEMPLATE/BODY"))
        has_size = len(service["roles"][0]["nodes"]) == cardinality
        if service["state"] == SERVICE_RUNNING and has_size:
            return COMPLETED
        return FAILED * (service["state"] == FAILED_SCALING)

    body = {"role_name": "web", "cardinality": cardinality, "force": False}
    site.ask_flow("POST", f"/service/{number}/scale", body)
    return Request("scale", "document", number, judge)
