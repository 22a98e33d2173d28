"""A cloud as operators have it: Ceph, LDAP, a backup server, OneFlow, and a guest with Linux.

Nothing is remembered here: objects are looked up by name.
"""

import json
from dataclasses import dataclass
from functools import cached_property, partial
from xml.etree import ElementTree as ET

import requests
from tests.e2e.running import wait_until
from tests.kvm.hosts import SCRIPTS as KVM_SCRIPTS
from tests.kvm.hosts import WITH_TAP_DEVICES, disable_hairpin
from tests.real.cloud import CANARY, HOOK, MONITORED, PORTS, TIMEOUT_S, answers
from tests.real.estate import FRONT_ENDS, HAND_BUILT, MACHINES, Estate
from tests.real.hand_built import SHARED, configure_single, configure_zone, start_machines
from tests.real.images import CEPH_HYPERVISOR, STORAGE
from tests.real.packages import Packages

USER, PASSWORD = "tenant", "only-for-tests"
FITTING = "fit_drivers_to_shared_processors.sh"
#: The id of libvirt's secret for Ceph.
SECRET = "0b0e1c5a-0000-4000-8000-00000000ceb4"
#: The names of the datastores, and their ids. The default ones, 0 to 2, are there too.
IMAGES, SYSTEM, BACKUPS = 100, 101, 102
#: Without an operating system, a VM can only give up a disk that is on a SCSI bus.
WORKER = f"""
NAME = {CANARY}
CPU = 0.1
MEMORY = 32
DISK = [ IMAGE = base, IMAGE_UNAME = oneadmin ]
NIC = [ NETWORK = public, NETWORK_UNAME = oneadmin, MODEL = virtio ]
FEATURES = [ VIRTIO_SCSI_QUEUES = 1 ]
SCHED_DS_REQUIREMENTS = "ID = {SYSTEM}"
"""
GUEST = f"""
NAME = guest
CPU = 0.1
MEMORY = 192
OS = [ KERNEL_DS = "$FILE[IMAGE=kernel]", INITRD_DS = "$FILE[IMAGE=ramdisk]", KERNEL_CMD = quiet ]
DISK = [ IMAGE = base ]
NIC = [ NETWORK = public, MODEL = virtio ]
FEATURES = [ VIRTIO_SCSI_QUEUES = 1 ]
CONTEXT = [ NETWORK = YES, TOKEN = YES ]
SCHED_DS_REQUIREMENTS = "ID = {SYSTEM}"
"""
BLANK = "TYPE = DATABLOCK\nSIZE = 4\nDEV_PREFIX = sd"
#: ``STATE`` of an image, and of a service.
READY, ERROR = "1", "5"
SERVICE_RUNNING = 2
SERVICE_TYPE = 100
#: Anyone may use the object: the arguments of ``chmod``.
PUBLIC = (1, 1, 0, 1, 0, 0, 1, 0, 0)


class CephEstate(Estate):
    """Two hypervisors, and a machine with Ceph, LDAP and the backups."""

    hypervisor_names = ("kvm1", "kvm2")
    has_fireedge = False
    write_rates_hz = (4.0, 1.0)
    image_scripts = (*Estate.image_scripts, FITTING)

    @property
    def storage(self) -> str:
        return f"{self.net}.{MACHINES['storage']}"

    @property
    def ceph_attributes(self) -> str:
        """Of each datastore on Ceph."""
        return f"""TM_MAD = ceph\nDISK_TYPE = RBD\nPOOL_NAME = one\nBRIDGE_LIST = kvm1
            CEPH_HOST = {self.storage}\nCEPH_USER = libvirt\nCEPH_SECRET = {SECRET}"""


def build_site(estate: CephEstate, packages: Packages) -> None:
    _build(estate, packages, [*FRONT_ENDS], configure_zone)


def build_single_site(estate: CephEstate, packages: Packages) -> None:
    """One front-end with SQLite and local images. Clients and guests use a second address of it."""

    def configure(estate: Estate) -> None:
        estate.sh(estate.addresses(HAND_BUILT)[0], f"ip address add {estate.vips[0]}/24 dev eth0")
        configure_single(estate, estate.vips[0])
        estate.own_address = ""

    _build(estate, packages, ["fe1"], configure)


def _build(estate: CephEstate, packages: Packages, front_ends: list[str], configure) -> None:
    roles = {"storage": STORAGE} | dict.fromkeys(estate.hypervisor_names, CEPH_HYPERVISOR)
    start_machines(estate, packages, (*front_ends, *roles), *WITH_TAP_DEVICES, roles=roles)
    storage, servers = estate.storage, estate.addresses(HAND_BUILT)[: len(front_ends)]
    start_ceph(estate)
    estate.run_script(storage, "start_directory.sh", NAME=USER, PASSWORD=PASSWORD)
    for host in estate.hypervisors:
        estate.run_script(host, "install_gates.sh")
        estate.run_script(host, KVM_SCRIPTS / "create_bridge.sh", BRIDGE="br0", PORT="eth0")
    disable_hairpin(f"onebaton-{estate.name}")
    for address in servers:
        estate.run_script(address, "use_ldap_and_ceph.sh", LDAP=storage)
        estate.run_script(address, FITTING)
    configure(estate)
    estate.copy(servers[0], storage, "/var/lib/one/.ssh")
    estate.copy(storage, servers[0], "/srv/guest")
    estate.sh(servers[0], f"mv /srv/guest {SHARED}")


def start_ceph(estate: CephEstate) -> None:
    storage = estate.storage
    estate.run_script(storage, "start_storage.sh", ADDRESS=storage)
    for host in estate.hypervisors:
        estate.copy(storage, host, "/etc/ceph/ceph.conf", "/etc/ceph/ceph.client.libvirt.keyring")
        estate.run_script(host, "join_ceph.sh", SECRET=SECRET)


@dataclass(frozen=True)
class Site:
    """The cloud through its virtual IP, as its administrator and as the LDAP user."""

    estate: CephEstate

    def call(self, method: str, *arguments):
        return self.estate.call(self.estate.vip, f"one.{method}", *arguments)

    def call_as_user(self, method: str, *arguments):
        session = f"{USER}:{PASSWORD}"
        return self.estate.call(self.estate.vip, f"one.{method}", *arguments, session=session)

    def read(self, kind: str, number: int) -> ET.Element:
        return ET.fromstring(self.call(f"{kind}.info", number))

    def list(self, kind: str, *more: int) -> ET.Element:
        return ET.fromstring(self.call(f"{kind}pool.info", -2, -1, -1, *more))

    def find(self, kind: str, name: str, *more: int) -> int:
        pool = self.list(kind, *more)
        return next(int(one.findtext("ID")) for one in pool if one.findtext("NAME") == name)

    def read_service(self, number: int) -> dict:
        return json.loads(self.read("document", number).findtext("TEMPLATE/BODY"))

    @property
    def _flow_address(self) -> str:
        return self.estate.own_address or self.estate.vips[0]

    def ask_flow(self, method: str, path: str, body: dict | None = None) -> requests.Response:
        with requests.Session() as client:
            client.trust_env = False
            url = f"http://{self._flow_address}:{PORTS['OneFlow']}{path}"
            answer = client.request(method, url, json=body, auth=(USER, PASSWORD), timeout=120)
        assert answer.ok, answer.text
        return answer

    @cached_property
    def worker_template(self) -> int:
        return self.find("template", CANARY)

    @cached_property
    def base_image(self) -> int:
        return self.find("image", "base")

    @cached_property
    def service(self) -> int:
        return self.find("document", "shop", SERVICE_TYPE)

    def set_up(self) -> None:
        """Register everything, and start the guest and the service."""
        self._register_hosts()
        self._register_datastores()
        self.call("hook.allocate", HOOK)
        self.call("user.allocate", USER, f"cn={USER},dc=domain", "ldap", [])
        addresses = f"AR = [ TYPE = IP4, IP = {self.estate.net}.128, SIZE = 120 ]"
        network = (
            f"NAME = public\nVN_MAD = fw\nBRIDGE = br0\nFILTER_MAC_SPOOFING = YES\n{addresses}"
        )
        self.call("vn.chmod", self.call("vn.allocate", network, -1), *PUBLIC)
        self.call("image.chmod", self.create_image(f"NAME = base\n{BLANK}", IMAGES), *PUBLIC)
        for name in ("kernel", "ramdisk"):
            self.create_image(f"NAME = {name}\nTYPE = {name}\nPATH = {SHARED}/guest/{name}", 2)
        self.call("template.chmod", self.call("template.allocate", WORKER), *PUBLIC, False)
        self.call("vm.allocate", GUEST, False)
        self.wait_for_flow()
        self.register_service("shop", 1)
        self.register_service("depot", 2)
        self.start_service("shop")

    def _register_hosts(self) -> None:
        def is_monitored(host: int) -> bool:
            return self.read("host", host).findtext("STATE") == MONITORED

        names = self.estate.hypervisor_names
        for host in [self.call("host.allocate", name, "qemu", "qemu", -1) for name in names]:
            wait_until("monitoring", partial(is_monitored, host), timeout_s=TIMEOUT_S, interval_s=1)

    def _register_datastores(self) -> None:
        storage, ceph = self.estate.storage, self.estate.ceph_attributes
        rsync = f"DS_MAD = rsync\nTM_MAD = -\nRSYNC_USER = oneadmin\nRSYNC_HOST = {storage}"
        for number, template in (
            (IMAGES, f"NAME = ceph-images\nDS_MAD = ceph\n{ceph}"),
            (SYSTEM, f"NAME = ceph-system\nTYPE = SYSTEM_DS\n{ceph}"),
            (BACKUPS, f"NAME = backups\nTYPE = BACKUP_DS\n{rsync}"),
        ):
            assert self.call("datastore.allocate", template, -1) == number
        self.call("datastore.update", 2, f"SAFE_DIRS = {SHARED}", 1)
        self.wait_for_capacity(IMAGES, SYSTEM, BACKUPS)

    def wait_for_capacity(self, *datastores: int) -> None:
        def has_capacity(number: int) -> bool:
            return self.read("datastore", number).findtext("TOTAL_MB") != "0"

        for number in datastores:
            is_known = partial(has_capacity, number)
            wait_until(
                f"the size of datastore {number}", is_known, timeout_s=TIMEOUT_S, interval_s=1
            )

    def create_image(self, template: str, datastore: int) -> int:
        return self.wait_for_image(self.call("image.allocate", template, datastore, True))

    def wait_for_image(self, image: int) -> int:
        def is_ready() -> bool:
            info = self.read("image", image)
            assert info.findtext("STATE") != ERROR, info.findtext("TEMPLATE/ERROR")
            return info.findtext("STATE") == READY

        wait_until(f"image {image}", is_ready, timeout_s=TIMEOUT_S, interval_s=1)
        return image

    def wait_for_flow(self) -> None:
        """A new leader starts it after it has announced the virtual IP."""
        is_up = partial(answers, self._flow_address, PORTS["OneFlow"])
        wait_until("OneFlow", is_up, timeout_s=TIMEOUT_S, interval_s=1)

    def register_service(self, name: str, size: int) -> None:
        role = {"name": "web", "cardinality": size, "vm_template": self.worker_template}
        template = {"name": name, "shutdown_action": "terminate-hard"}
        self.ask_flow("POST", "/service_template", template | {"roles": [role | {"cooldown": 1}]})

    def start_service(self, name: str) -> int:
        path = f"/service_template/{self.find('document', name, SERVICE_TYPE + 1)}/action"
        started = self.ask_flow("POST", path, {"action": {"perform": "instantiate", "params": {}}})
        service = int(started.json()["DOCUMENT"]["ID"])
        wait_until(
            f"the service {name}",
            lambda: self.read_service(service)["state"] == SERVICE_RUNNING,
            timeout_s=TIMEOUT_S,
            interval_s=1,
        )
        return service

    def require_guest_reporting(self) -> None:
        """The guest reaches OneGate over its network."""
        guest = self.find("vm", "guest", -1)

        def read_count() -> int:
            return int(self.read("vm", guest).findtext("USER_TEMPLATE/HEARTBEAT") or 0)

        before = read_count()
        wait_until("the guest's report", lambda: read_count() > before, timeout_s=300, interval_s=1)
