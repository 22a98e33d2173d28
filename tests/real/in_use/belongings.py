"""Objects that users make on the new release, and use on the old one after a rollback."""

import json
import time
from dataclasses import dataclass
from xml.etree import ElementTree as ET

from tests.e2e.running import wait_until
from tests.real.in_use import operations
from tests.real.in_use.operations import POWEROFF, state_of
from tests.real.in_use.site import BLANK, PASSWORD, Site
from tests.real.in_use.workload import STARTING_S

NAME = "newcomer"
#: The default datastore for images: on a single front-end, its own disk.
LOCAL_IMAGES = 1
GREETING = "it's café time, isn't it"


@dataclass(frozen=True)
class Belongings:
    site: Site
    moved: int
    reverted: int
    restored: int
    service: int
    user: int
    image: int

    @classmethod
    def create(cls, site: Site) -> "Belongings":
        requests = [operations.deploy_directly(site) for _ in range(3)]
        moved, reverted, restored = (request.require_completed(site) for request in requests)
        role = {"name": "web", "type": "vm", "cardinality": 1, "cooldown": 1}
        role |= {"template_id": site.worker_template, "template_contents": {"GREETING": GREETING}}
        template = {"name": NAME, "shutdown_action": "terminate-hard", "roles": [role]}
        site.ask_flow("POST", "/service_template", template)
        service = site.start_service(NAME)
        image = site.create_image(f"NAME = {NAME}\n{BLANK}\nFORMAT = qcow2", LOCAL_IMAGES)
        user = site.call("user.allocate", NAME, PASSWORD, "core", [])
        site.call("user.quota", user, "VM = [ VMS = 3 ]")
        labels = json.dumps(json.dumps({"$shop": {"$front": {"vm": [str(moved)]}}}))
        site.call("user.update", 0, f"<T><LABELS>{labels}</LABELS></T>", 1)
        time.sleep(STARTING_S)
        made = cls(site, moved, reverted, restored, service, user, image)
        for vm, save in ((reverted, operations.snapshot), (restored, operations.back_up)):
            operations.power_off(site, vm).require_completed(site)
            made._overwrite_disk(vm)
            saved = made._read_disk(vm)
            save(site, vm).require_completed(site)
            site.call("vm.update", vm, f"SAVED_DISK = {saved}", 1)
            made._overwrite_disk(vm)
            assert made._read_disk(vm) != saved
        return made

    def use(self) -> None:
        site, estate = self.site, self.site.estate
        own = ET.fromstring(
            estate.call(estate.vip, "one.user.info", -1, session=f"{NAME}:{PASSWORD}")
        )
        assert (own.findtext("ID"), own.findtext("VM_QUOTA/VM/VMS")) == (str(self.user), "3")
        assert site.read("user", 0).findtext("TEMPLATE/LABELS") == "shop,shop/front"
        assert site.read("vm", self.moved).findtext("USER_TEMPLATE/LABELS") == "shop/front"
        accounting = ET.fromstring(site.call("vmpool.accounting", -2, -1, -1))
        assert accounting.findall(f"HISTORY[OID='{self.moved}']")
        source = site.read("image", self.image).findtext("SOURCE")
        estate.sh(estate.leader(), f"qemu-img check {source}")

        operations.migrate(site, self.moved).require_completed(site)
        site.call_as_user("vm.disksnapshotrevert", self.reverted, 0, 0)
        self._require_saved_disk(self.reverted)
        backup = int(site.read("vm", self.restored).findtext("BACKUPS/BACKUP_IDS/ID"))
        site.call("vm.restore", self.restored, backup, -1, -1)
        self._require_saved_disk(self.restored)
        for vm in (self.moved, self.reverted, self.restored):
            operations.terminate(site, vm).require_completed(site)

        site.wait_for_flow()
        operations.scale(site, 2, self.service).require_completed(site)
        added = site.read_service(self.service)["roles"][0]["nodes"][-1]["deploy_id"]
        assert site.read("vm", added).findtext("USER_TEMPLATE/GREETING") == GREETING
        time.sleep(STARTING_S)
        # This terminates the VM that the new release has started, on the host where it did.
        operations.scale(site, 0, self.service).require_completed(site)

    def _volume(self, vm: int) -> str:
        return f"{self.site.read('vm', vm).findtext('TEMPLATE/DISK/SOURCE')}-{vm}-0"

    def _overwrite_disk(self, vm: int) -> None:
        estate, pattern = self.site.estate, f"-P {time.monotonic_ns() % 255 + 1}"
        target = f"rbd:{self._volume(vm)}:id=libvirt"
        estate.sh(
            estate.hypervisor,
            f"qemu-io -f raw -c 'write {pattern} {int(time.time()) % 100_000} 512' {target}",
        )

    def _read_disk(self, vm: int) -> str:
        estate = self.site.estate
        export = f"set -o pipefail; rbd export --no-progress {self._volume(vm)} - | sha256sum"
        return estate.sh(estate.storage, export).split()[0]

    def _require_saved_disk(self, vm: int) -> None:
        def is_at_rest() -> bool:
            # After a restore, 6.10.0 leaves LCM_STATE as it was.
            return state_of(self.site.read("vm", vm))[0] == POWEROFF[0]

        wait_until(f"the disk of VM {vm}", is_at_rest, timeout_s=300, interval_s=1)
        info = self.site.read("vm", vm)
        assert not info.findtext("USER_TEMPLATE/ERROR"), info.findtext("USER_TEMPLATE/ERROR")
        assert self._read_disk(vm) == info.findtext("USER_TEMPLATE/SAVED_DISK")
