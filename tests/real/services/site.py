"""The cloud on file storage, with a service whose Linux guest reports to OneGate each second."""

import json
import socket
from dataclasses import dataclass
from xml.etree.ElementTree import fromstring

import requests
from tests.e2e.running import wait_until
from tests.kvm.hosts import SCRIPTS as KVM_SCRIPTS
from tests.kvm.hosts import disable_hairpin
from tests.real.cloud import PORTS
from tests.real.in_use import operations
from tests.real.in_use.site import PUBLIC, SERVICE_TYPE
from tests.real.on_files.patient import PatientSite
from tests.real.on_files.site import MACHINE, SSH_SYSTEM, FileEstate, FileSite, build_file_site
from tests.real.packages import Packages
from tests.real.services.hooks import register_hooks
from tests.real.workloads.site import INSTALL_TOOLS

GUEST = f"""
NAME = guest
CPU = 0.1
MEMORY = 192
OS = [ KERNEL = /srv/guest/kernel, INITRD = /srv/guest/ramdisk, KERNEL_CMD = quiet, MACHINE = pc ]
NIC = [ NETWORK = public, NETWORK_UNAME = oneadmin, MODEL = virtio ]
FEATURES = [ VIRTIO_SCSI_QUEUES = 1 ]
CONTEXT = [ NETWORK = YES, TOKEN = YES, REPORT_S = 1 ]
SCHED_REQUIREMENTS = "ID = 0"
SCHED_DS_REQUIREMENTS = "ID = {SSH_SYSTEM}"
"""
#: The guest reports READY=YES after a connection to this port.
READY_PORT = 8
BOOT_S = 120.0
#: Nobody else acts as this user. oned remembers one token for each; a new one starts a driver.
OWNER = "service-owner:only-for-tests"


class ServiceEstate(FileEstate):
    image_scripts = (*FileEstate.image_scripts, "fit_logins_to_shared_processors.sh")


def build_service_site(estate: ServiceEstate, packages: Packages, size: int) -> None:
    build_file_site(estate, packages, size)
    host, site = estate.hypervisor, FileSite(estate)
    if estate.own_address:
        _send_guests_to_virtual_ip(estate)
    estate.sh(host, INSTALL_TOOLS)
    estate.run_script(host, "build_guest.sh")
    estate.run_script(host, KVM_SCRIPTS / "create_bridge.sh", BRIDGE="br0", PORT="eth0")
    disable_hairpin(f"onebaton-{estate.name}")
    addresses = f"AR = [ TYPE = IP4, IP = {estate.net}.128, SIZE = 20 ]"
    site.call("vn.allocate", f"NAME = public\nVN_MAD = bridge\nBRIDGE = br0\n{addresses}", -1)
    guest = site.call("template.allocate", GUEST)
    role = {"name": "web", "cardinality": 1, "vm_template": guest}
    template = {"name": "gated", "ready_status_gate": True, "shutdown_action": "terminate-hard"}
    site.wait_for_flow()
    _ask_flow(site, "POST", "/service_template", template | {"roles": [role]}, estate.session)
    _share_with_owner(site)
    run_idle_vms(site)
    register_hooks(site)


def run_idle_vms(site: FileSite) -> None:
    """One on each hypervisor."""
    for host in range(len(site.estate.hypervisors)):
        vm = site.call("vm.allocate", f"NAME = idle-{host}\n{MACHINE}", True)
        site.call("vm.deploy", vm, host, False, SSH_SYSTEM, "")
        wait_until(
            "a VM", lambda vm=vm: operations.state_of(site.read("vm", vm)) == operations.RUNNING
        )


def _send_guests_to_virtual_ip(estate: ServiceEstate) -> None:
    """A single front-end gets that address before the first guest boots."""
    endpoint = f"/^ONEGATE_ENDPOINT/ s,//.*:,//{estate.vips[0]}:,"
    estate.sh(estate.own_address, f"sed -i '{endpoint}' /etc/one/oned.conf")
    estate.sh(estate.own_address, "systemctl restart opennebula")


def _share_with_owner(site: FileSite) -> None:
    site.call("user.allocate", *OWNER.split(":"), "core", [])
    site.call("vn.chmod", site.find("vn", "public"), *PUBLIC)
    site.call("template.chmod", site.find("template", "guest"), *PUBLIC, False)
    site.call("document.chmod", site.find("document", "gated", SERVICE_TYPE + 1), *PUBLIC)


def _ask_flow(site: FileSite, method: str, path: str, body: dict, session: str = OWNER) -> str:
    estate = site.estate
    with requests.Session() as client:
        client.trust_env = False
        url = f"http://{estate.own_address or estate.vips[0]}:{PORTS['OneFlow']}{path}"
        login = tuple(session.split(":", 1))
        answer = client.request(method, url, json=body, auth=login, timeout=120)
    assert answer.ok, answer.text
    return answer.text


@dataclass(frozen=True)
class GatedService:
    """It is DEPLOYING until its guest is told to report that it is ready."""

    site: PatientSite
    number: int

    @classmethod
    def find(cls, site: PatientSite) -> "GatedService":
        return cls(site, site.find("document", "gated", SERVICE_TYPE))

    @staticmethod
    def delete_all(site: PatientSite) -> None:
        site.wait_for_flow()
        for service in site.list("document", SERVICE_TYPE):
            path = f"/service/{service.findtext('ID')}/action"
            _ask_flow(site, "POST", path, _act("recover", delete=True), site.estate.session)

    @classmethod
    def deploy(cls, site: PatientSite) -> "GatedService":
        """In place of an earlier one. Returns when the guest reports."""
        cls.delete_all(site)
        path = f"/service_template/{site.find('document', 'gated', SERVICE_TYPE + 1)}/action"
        created = json.loads(_ask_flow(site, "POST", path, _act("instantiate")))
        service = cls(site, int(created["DOCUMENT"]["ID"]))
        wait_until("its VM", service._find_guest, timeout_s=BOOT_S, interval_s=1)
        service.wait_for_reports(1)
        return service

    @property
    def state(self) -> int:
        return self.site.read_service(self.number)["state"]

    def _find_guest(self):
        nodes = self.site.read_service(self.number)["roles"][0].get("nodes")
        return [self.site.read("vm", int(node["deploy_id"])) for node in nodes or ()]

    def read_guest_login(self) -> dict[str, str]:
        """The headers with which the guest logs in to OneGate."""
        vm, estate = self._find_guest()[0], self.site.estate
        owner = fromstring(self.site.call("user.info", int(vm.findtext("UID")), True))
        key = owner.findtext("TEMPLATE/TOKEN_PASSWORD")[:32].encode().hex()
        encrypt = f"openssl enc -aes-256-cbc -K {key} -iv {'0' * 32} -base64 -A"
        text = f"{vm.findtext('ID')}:{vm.findtext('STIME')}"
        token = estate.sh(estate.leader(), f"printf {text} | {encrypt}")
        return {"X-ONEGATE-TOKEN": token, "X-ONEGATE-VMID": vm.findtext("ID")}

    def read_report(self, name: str) -> int:
        return int(self._find_guest()[0].findtext(f"USER_TEMPLATE/{name}") or 0)

    def wait_for_reports(self, count: int) -> None:
        enough = self.read_report("HEARTBEAT") + count
        wait_until(
            "the guest's reports",
            lambda: self.read_report("HEARTBEAT") >= enough,
            timeout_s=BOOT_S,
            interval_s=1,
        )

    def make_ready(self) -> None:
        address = self._find_guest()[0].findtext("TEMPLATE/NIC/IP")
        socket.create_connection((address, READY_PORT), timeout=30).close()


def _act(action: str, **parameters: object) -> dict:
    return {"action": {"perform": action, "params": parameters}}
