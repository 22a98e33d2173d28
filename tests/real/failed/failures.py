"""Makes users' operations fail at their drivers' commands, and recovers the objects afterwards."""

import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.e2e.running import wait_until
from tests.real.across.tasks import TASKS, deploy, follow
from tests.real.cloud import TIMEOUT_S
from tests.real.hand_built import SHARED
from tests.real.in_use import operations
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import AT_REST, IMAGE_ERROR, Request, new_name, state_of
from tests.real.in_use.site import BACKUPS, IMAGES, PUBLIC, SERVICE_TYPE, SYSTEM
from tests.real.on_files.site import SSH_SYSTEM, FileSite
from tests.real.on_files.users import Habit

AT_ONCE = 4
#: ``LCM_STATE`` of a VM that waits for ``onevm recover``.
FAILURE_STATES = {*map(str, (*range(36, 43), 44, *range(46, 51), 61))}
RETRY, DELETE = 2, 3
HOST_ERROR, FAILED_DEPLOYING = "3", 7
_BOOT, _UPLOAD = "create .*/{id}/deployment", "^rsync .*/{id}/backup/"


def _run_backup_job(site: FileSite, vm: int) -> Request:
    template = f'NAME = {new_name("job")}\nBACKUP_VMS = "{vm}"\nDATASTORE_ID = {BACKUPS}'
    if not (job := site.read("vm", vm).findtext("BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID")):
        job = site.call("backupjob.allocate", template)
    site.call("backupjob.backup", int(job))
    return Request("backup job", "vm", vm, lambda _vm: "")


_cold_migrate = partial(operations.migrate, is_live=False)
_SHARED_NAMES = (
    *("undeploy", "undeploy-transfer", "suspend", "stop", "live-migrate", "cold-migrate"),
    *("attach", "detach", "snapshot", "resize", "prolog"),
)
#: Each prepares an operation, and names the command that fails.
FAILURES = {
    **{name: TASKS[name] for name in _SHARED_NAMES},
    "boot": partial(deploy, SYSTEM, "", _BOOT),
    "deleted": partial(deploy, SYSTEM, "", _BOOT),
    "migration-transfer": partial(follow, Habit(_cold_migrate, SSH_SYSTEM, "^tar .* -cf - {id}$")),
    "backup": partial(follow, Habit(operations.back_up, SYSTEM, _UPLOAD)),
    "backup-job": partial(follow, Habit(_run_backup_job, SYSTEM, _UPLOAD)),
}


def fail_operations(site: FileSite) -> None:
    with ThreadPoolExecutor(AT_ONCE) as pool:
        vms = dict(zip(FAILURES, pool.map(partial(_fail, site), FAILURES), strict=True))
    site.call("vm.recover", vms["deleted"], DELETE)
    wait_until_settled(site, vms["deleted"])


def _fail(site: FileSite, name: str) -> int:
    gates, task = Gates(site.estate), FAILURES[name](site, name)
    gates.close(name, task.gate)
    vm = task.begin().id
    gates.wait_until_reached(name)
    gates.fail(name)
    wait_until_settled(site, vm)
    return vm


def wait_until_settled(site: FileSite, vm: int, *, may_fail: bool = True) -> None:
    def is_settled() -> bool:
        state = state_of(site.read("vm", vm))
        return state in AT_REST or (may_fail and state[1] in FAILURE_STATES)

    wait_until(f"the end of the operation on VM {vm}", is_settled, timeout_s=TIMEOUT_S)


def fail_other_objects(site: FileSite, host_number: int) -> None:
    """An image, a host and a service. The host's address is in the lab, and unused."""
    path = f"NAME = {new_name('broken')}\nPATH = {SHARED}/failing.qcow2"
    site.estate.sh(site.estate.hypervisor, f"install -m 0 /bin/true {SHARED}/failing.qcow2")
    image = site.call("image.allocate", f"{path}\nSIZE = 1", IMAGES, True)
    host = site.call("host.allocate", f"{site.estate.net}.{host_number}", "qemu", "qemu", -1)
    service = _start_failing_service(site)
    for what, has_failed in {
        "the image": lambda: site.read("image", image).findtext("STATE") == IMAGE_ERROR,
        "the host": lambda: site.read("host", host).findtext("STATE") == HOST_ERROR,
        "the service": lambda: site.read_service(service)["state"] == FAILED_DEPLOYING,
    }.items():
        wait_until(f"the failure of {what}", has_failed, timeout_s=TIMEOUT_S, interval_s=1)


def _start_failing_service(site: FileSite) -> int:
    name = new_name("service")
    machine = f"NAME = {name}\nCPU = 1\nMEMORY = 32\nDISK = [ IMAGE = missing ]"
    site.call("template.chmod", number := site.call("template.allocate", machine), *PUBLIC, False)
    is_old = site.call("system.version").startswith("6.")
    role = {"vm_template": number} if is_old else {"template_id": number, "type": "vm"}
    site.wait_for_flow()
    site.ask_flow("POST", "/service_template", {"name": name, "roles": [{"name": "a", **role}]})
    path = f"/service_template/{site.find('document', name, SERVICE_TYPE + 1)}/action"
    started = site.ask_flow("POST", path, {"action": {"perform": "instantiate", "params": {}}})
    return int(started.json()["DOCUMENT"]["ID"])


def read_states(site: FileSite) -> dict[str, object]:
    """What users see of each object."""
    states: dict[str, object] = {}
    for listed in site.list("vm", -2):
        vm = site.read("vm", number := int(listed.findtext("ID")))
        history = [one.findtext("HID") for one in vm.iterfind("HISTORY_RECORDS/HISTORY")]
        states[f"VM {number}"] = state_of(vm), history, vm.findtext("USER_TEMPLATE/ERROR")
    for image in site.list("image"):
        states[f"image {image.findtext('ID')}"] = image.findtext("STATE")
    for job in site.list("backupjob"):
        states[f"backup job {job.findtext('ID')}"] = job.findtext("ERROR_VMS/ID")
    for service in site.list("document", SERVICE_TYPE):
        body = json.loads(service.findtext("TEMPLATE/BODY"))
        states[f"service {service.findtext('ID')}"] = body["state"]
    return states


def recover_vms(site: FileSite) -> list[int]:
    """Repeat each failed step; returns those VMs."""
    vms = [
        int(vm.findtext("ID")) for vm in site.list("vm", -1) if state_of(vm)[1] in FAILURE_STATES
    ]
    for vm in vms:
        site.call("vm.recover", vm, RETRY)
    for vm in vms:
        wait_until_settled(site, vm, may_fail=False)
    return vms
