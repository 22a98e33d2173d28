"""The cloud on file storage, with a Linux guest and the services of ``tests/cases``."""

import contextlib
import json
from collections.abc import Iterator
from xml.etree.ElementTree import fromstring

from tests.e2e.lab import ROOT
from tests.e2e.running import wait_until
from tests.real.cloud import CANARY, TIMEOUT_S
from tests.real.in_use import operations
from tests.real.in_use.site import PUBLIC, SERVICE_RUNNING, SERVICE_TYPE
from tests.real.on_files.site import BASES, MACHINE, SSH_IMAGES, SSH_SYSTEM, FileSite

CONTEXT_FILE, GREETING = "/srv/context/first-boot.sh", "echo first boot"
#: It has no ``OS/MACHINE``, as most VMs. With two processors, its NIC could get two queues.
GUEST = f"""
NAME = guest
CPU = 0.1
VCPU = 2
MEMORY = 192
OS = [ KERNEL = /srv/guest/kernel, INITRD = /srv/guest/ramdisk, KERNEL_CMD = quiet ]
DISK = [ IMAGE = {BASES[SSH_SYSTEM]} ]
NIC = [ NETWORK = private, MODEL = virtio ]
FEATURES = [ VIRTIO_SCSI_QUEUES = 1 ]
CONTEXT = [ NETWORK = YES, FILES = {CONTEXT_FILE} ]
"""
INSTALL_TOOLS = "apt-get update -q && apt-get install -q -y busybox-static cpio kmod </dev/null"
#: The hypervisor joins the guest's network.
_ASK_GUEST = """ip address replace 192.0.2.254/24 dev private
    timeout 10 bash -c 'cat < /dev/tcp/{address}/7' || true"""
_SERVICES = ROOT / "tests/cases/services-broken-by-migrator/services.json"


class GuestSite(FileSite):
    def add_guest(self) -> None:
        estate = self.estate
        estate.sh(estate.hypervisor, INSTALL_TOOLS)
        estate.run_script(estate.hypervisor, "build_guest.sh")
        estate.sh(estate.leader(), f"mkdir /srv/context; echo '{GREETING}' > {CONTEXT_FILE}")
        vm = self.call("vm.allocate", GUEST, True)
        self._give_to_user("vm", vm)
        operations.place(self, vm, SSH_SYSTEM).require_completed(self)

    def _give_to_user(self, kind: str, number: int) -> None:
        user = fromstring(self.call_as_user("user.info", -1))
        self.call(f"{kind}.chown", number, int(user.findtext("ID")), -1)

    def ask_guest(self) -> str:
        """Its chipset, its devices and their places, its context file, and its disk's checksum."""
        address = self.read("vm", self.find("vm", "guest", -1)).findtext("TEMPLATE/NIC/IP")
        script = _ASK_GUEST.format(address=address)
        return wait_until(
            "the guest's answer",
            lambda: self.estate.sh(self.estate.hypervisor, script),
            timeout_s=TIMEOUT_S,
            interval_s=3,
        )

    def power_cycle_guest(self) -> None:
        vm = self.find("vm", "guest", -1)
        operations.power_off(self, vm).require_completed(self)
        operations.resume(self, vm).require_completed(self)

    def add_what_services_need(self) -> None:
        template = self.call("template.allocate", f"NAME = {CANARY}\n{MACHINE}")
        self.call("template.chmod", template, *PUBLIC, False)
        self.call("vn.chmod", self.find("vn", "private"), *PUBLIC)
        self.upload_image("base-12", SSH_IMAGES)
        self._give_to_user("image", self.find("image", "base-12"))
        for name in ("web", "mail"):
            self.call_as_user("secgroup.allocate", f"NAME = {name}")
        self.wait_for_flow()

    def register_case(self, name: str) -> None:
        """One of the service templates that the vendor's migrator damages."""
        (template,) = (one for one in json.loads(_SERVICES.read_text()) if one["name"] == name)
        for role in template["roles"]:
            role["vm_template"] = self.worker_template
        self.ask_flow("POST", "/service_template", template | {"shutdown_action": "terminate-hard"})

    def delete_case(self, name: str) -> None:
        self.call("document.delete", self.find("document", name, SERVICE_TYPE + 1))

    @contextlib.contextmanager
    def closed_shop(self) -> Iterator[None]:
        """Its VM is off, so OneFlow gives it the state WARNING, and does not scale it."""
        service = self.read_service(self.find("document", "shop", SERVICE_TYPE))
        vm = int(service["roles"][0]["nodes"][0]["deploy_id"])
        operations.power_off(self, vm).require_completed(self)
        yield
        operations.resume(self, vm).require_completed(self)

    def open_shop(self, shop_name: str) -> str:
        """Deploy that service; returns the name that its VM has in its context."""
        is_old = self.call("system.version").startswith("6.")
        values = {f"{'custom_attrs' if is_old else 'user_inputs'}_values": {"SHOP_NAME": shop_name}}
        action = {"perform": "instantiate", "params": {"merge_template": values}}
        path = f"/service_template/{self.find('document', 'shop', SERVICE_TYPE + 1)}/action"
        self.wait_for_flow()
        number = int(self.ask_flow("POST", path, {"action": action}).json()["DOCUMENT"]["ID"])

        def is_running() -> bool:
            service = self.read_service(number)
            assert not [one for one in service.get("log", ()) if one["severity"] == "E"], service
            return service["state"] == SERVICE_RUNNING

        wait_until("the shop", is_running, timeout_s=TIMEOUT_S, interval_s=1)
        vm = self.read_service(number)["roles"][0]["nodes"][0]["deploy_id"]
        return self.read("vm", vm).findtext("TEMPLATE/CONTEXT/SHOP_NAME")
