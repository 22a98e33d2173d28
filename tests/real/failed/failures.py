"""Makes other objects than VMs fail, and reads what users see of all objects."""

import json

from tests.e2e.running import wait_until
from tests.real.cloud import TIMEOUT_S
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import IMAGE_ERROR, new_name, state_of
from tests.real.in_use.site import BACKUPS, IMAGES, PUBLIC, SERVICE_TYPE, SYSTEM
from tests.real.on_files.site import FileSite

HOST_ERROR, FAILED_DEPLOYING = "3", 7


def fail_other_objects(site: FileSite, host_number: int) -> None:
    """An image, a host, a service and a backup job. The host has an unused address of the lab."""
    blank = f"NAME = {new_name('broken')}\nTYPE = DATABLOCK\nSIZE = 1\nFORMAT = raw\nFS = unknown"
    image = site.call("image.allocate", blank, IMAGES, True)
    host = site.call("host.allocate", f"{site.estate.net}.{host_number}", "qemu", "qemu", -1)
    service, job = _start_failing_service(site), _start_failing_job(site)
    for what, has_failed in {
        "the image": lambda: site.read("image", image).findtext("STATE") == IMAGE_ERROR,
        "the host": lambda: site.read("host", host).findtext("STATE") == HOST_ERROR,
        "the service": lambda: site.read_service(service)["state"] == FAILED_DEPLOYING,
        "the backup job": lambda: site.read("backupjob", job).findtext("ERROR_VMS/ID"),
    }.items():
        wait_until(f"the failure of {what}", has_failed, timeout_s=TIMEOUT_S, interval_s=1)


def _start_failing_job(site: FileSite) -> int:
    gates, vm = Gates(site.estate), site.create_vm(new_name("in-job"), SYSTEM)
    gates.close("job", f"^rsync .*/{vm}/backup/")
    gates.fail("job")
    template = f'NAME = {new_name("job")}\nBACKUP_VMS = "{vm}"\nDATASTORE_ID = {BACKUPS}'
    site.call("backupjob.backup", job := site.call("backupjob.allocate", template))
    return job


def _start_failing_service(site: FileSite) -> int:
    name = new_name("service")
    machine = f"NAME = {name}\nCPU = 1\nMEMORY = 32\nDISK = [ IMAGE = missing ]"
    site.call("template.chmod", number := site.call("template.allocate", machine), *PUBLIC, False)
    is_old = site.call("system.version").startswith("6.")
    role = {"vm_template": number} if is_old else {"template_id": number, "type": "vm"}
    roles = [{"name": "a", "cardinality": 1, **role}]
    site.wait_for_flow()
    site.ask_flow("POST", "/service_template", {"name": name, "roles": roles})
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
