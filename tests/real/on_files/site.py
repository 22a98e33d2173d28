"""A cloud that keeps its disks in files, as a default installation does. All have known data."""

import time
from contextlib import AbstractContextManager
from pathlib import Path
from xml.etree.ElementTree import Element, fromstring

from tests.e2e.running import wait_until
from tests.kvm.hosts import WITH_TAP_DEVICES
from tests.real.cloud import TIMEOUT_S
from tests.real.estate import FRONT_ENDS, Estate
from tests.real.hand_built import SHARED, configure_single, configure_zone, start_machines
from tests.real.images import FILE_HYPERVISOR
from tests.real.in_use import operations
from tests.real.in_use.checker import volumes_of
from tests.real.in_use.operations import RUNNING, STOPPED, UNDEPLOYED, Request, host_of, state_of
from tests.real.in_use.site import BACKUPS, FITTING, IMAGES, PASSWORD, SYSTEM, USER, Site
from tests.real.on_files.ledger import BLOCK_BYTES, DISK_MIB, Content, Ledger, checksum_of
from tests.real.packages import Packages

#: The default datastores, with the driver ``ssh``. IMAGES and SYSTEM have ``qcow2``.
SSH_SYSTEM, SSH_IMAGES = 0, 1
#: The image from which VMs on each system datastore are cloned.
BASES = {SSH_SYSTEM: "ssh-base", SYSTEM: "qcow2-base"}
#: The guest has no operating system, and idles in its firmware. Without a timer, that is free.
_NO_TIMER = "<qemu:arg value='-machine'/><qemu:arg value='pit=off'/>"
MACHINE = f"""CPU = 0.01
GRAPHICS = [ TYPE = VNC, LISTEN = 0.0.0.0 ]
MEMORY = 32
FEATURES = [ VIRTIO_SCSI_QUEUES = 1 ]
RAW = [ TYPE = kvm, VALIDATE = no, DATA = "<qemu:commandline>{_NO_TIMER}</qemu:commandline>" ]"""
#: Without the requirement, the scheduler may choose a datastore that cannot take this disk.
DISK_AND_NIC = f"""DISK = [ IMAGE = ssh-base ]
NIC = [ NETWORK = private ]
SCHED_DS_REQUIREMENTS = "ID = {SSH_SYSTEM}"
"""
#: Its bridge has no uplink.
NETWORK = """
NAME = private
VN_MAD = bridge
BRIDGE = private
AR = [ TYPE = IP4, IP = 192.0.2.1, SIZE = 50 ]
"""
#: From the end of a driver's script until oned has its result.
DRIVER_REPORT_S = 3.0


class FileEstate(Estate):
    """Three front-ends that can host nodes, and two hypervisors. The second keeps the backups."""

    hypervisor_names = ("kvm1", "kvm2")
    hypervisor_role = FILE_HYPERVISOR
    has_fireedge = False
    hosts_nodes = hosts_share_files = True
    write_rates_hz = (Estate.write_rates_hz[0], 0.5)
    image_scripts = (*Estate.image_scripts, FITTING)


def build_file_site(estate: FileEstate, packages: Packages, size: int = len(FRONT_ENDS)) -> None:
    roles = dict.fromkeys(estate.hypervisor_names, estate.hypervisor_role)
    machines = (*[*FRONT_ENDS][:size], *roles)
    start_machines(estate, packages, machines, *WITH_TAP_DEVICES, roles=roles)
    configure_file_zone(estate, IMAGES, SYSTEM)
    FileSite(estate).set_up()


def build_single_file_site(estate: FileEstate, packages: Packages) -> None:
    build_file_site(estate, packages, size=1)


def configure_file_zone(estate: FileEstate, *shared_datastores: int) -> None:
    for host in estate.hypervisors:
        estate.run_script(host, "install_gates.sh")
    for address in (front_ends := estate.running()):
        for script in estate.image_scripts[estate.image_scripts.index(FITTING) :]:
            estate.run_script(address, script)
        estate.run_script(address, "fit_front_end_to_emulated_hosts.sh")
    if len(front_ends) == 1:
        configure_single(estate, front_ends[0])
    else:
        configure_zone(estate)
    shared = " ".join(map(str, shared_datastores))
    for address in (*front_ends, *estate.hypervisors):
        estate.run_script(address, "link_datastores.sh", DATASTORES=shared, SHARED=SHARED)


class FileSite(Site):
    """Whatever these methods store is recorded in the ledger."""

    @property
    def _ledger_file(self) -> Path:
        return self.estate.folder / "ledger.json"

    def read_ledger(self) -> Ledger:
        return Ledger.read(self._ledger_file)

    def recording(self) -> AbstractContextManager[Ledger]:
        return Ledger.editing(self._ledger_file)

    def set_up(self) -> None:
        """Register hosts, datastores, a network, the user and the base images."""
        self._ledger_file.unlink(missing_ok=True)
        self._register_hosts()
        self._register_datastores()
        self.call("user.allocate", USER, PASSWORD, "core", [])
        self.call("vn.allocate", NETWORK, -1)
        self.call("template.allocate", f"NAME = router\nVROUTER = YES\n{MACHINE}")
        self.upload_image(BASES[SSH_SYSTEM], SSH_IMAGES)
        self.upload_image(BASES[SYSTEM], IMAGES)

    def _register_datastores(self) -> None:
        rsync = "DS_MAD = rsync\nTM_MAD = -\nRSYNC_USER = oneadmin\nRSYNC_HOST = kvm2"
        for number, template in (
            (IMAGES, f"NAME = shared-images\nDS_MAD = fs\nTM_MAD = qcow2\nSAFE_DIRS = {SHARED}"),
            (SYSTEM, "NAME = shared-system\nTYPE = SYSTEM_DS\nTM_MAD = qcow2"),
            (BACKUPS, f"NAME = backups\nTYPE = BACKUP_DS\n{rsync}"),
        ):
            assert self.call("datastore.allocate", template, -1) == number
        self.call("datastore.update", SSH_IMAGES, f"SAFE_DIRS = {SHARED}", 1)
        self.wait_for_capacity(IMAGES, BACKUPS)

    def add_local_datastore(self, name: str) -> int:
        """Its images are on the leader's own disk."""
        template = f"NAME = {name}\nDS_MAD = fs\nTM_MAD = ssh\nSAFE_DIRS = {SHARED}"
        self.wait_for_capacity(number := self.call("datastore.allocate", template, -1))
        return number

    def upload_image(self, name: str, datastore: int, *, is_persistent: bool = False) -> None:
        host, path = self.estate.hypervisor, f"{SHARED}/upload-{name}"
        self.estate.sh(host, f"qemu-img create -f qcow2 {path} {DISK_MIB}M")
        content = self._append_block([], host, path)
        template = f"NAME = {name}\nPATH = {path}\nDEV_PREFIX = vd"
        self.create_image(template + "\nPERSISTENT = YES" * is_persistent, datastore)
        self.estate.sh(host, f"rm {path}")
        with self.recording() as ledger:
            ledger.images[name] = content

    def add_router(self, name: str) -> None:
        nic = "NIC = [ NETWORK = private, FLOATING_IP = YES, MODEL = virtio ]"
        router = self.call("vrouter.allocate", f"NAME = {name}\n{nic}")
        self.call("vrouter.instantiate", router, 1, self.find("template", "router"), name, True, "")
        self.complete(operations.place(self, self.find("vm", name, -1), SYSTEM))
        address = self.read("vrouter", router).findtext("TEMPLATE/NIC/VROUTER_IP")
        assert address
        with self.recording() as ledger:
            ledger.floating_ips[name] = address

    def create_vm(self, name: str, datastore: int, *, image: str = "", increments: str = "") -> int:
        """Start a VM of the user's on a system datastore; ``increments`` is an INCREMENT_MODE."""
        backups = f"BACKUP_CONFIG = [ MODE = INCREMENT, INCREMENT_MODE = {increments} ]"
        vm = self.allocate_vm(name, datastore, image, backups * bool(increments))
        self.complete(operations.place(self, vm, datastore))
        return vm

    def allocate_vm(self, name: str, datastore: int, image: str, attributes: str) -> int:
        """It stays on hold."""
        image = image or BASES[datastore]
        template = f"""NAME = {name}\n{MACHINE}\nDISK = [ IMAGE = {image} ]
            SCHED_DS_REQUIREMENTS = "ID = {datastore}"
            {attributes}"""
        vm = self.call("vm.allocate", template, True)
        user = self.call_as_user("user.info", -1)
        self.call("vm.chown", vm, int(fromstring(user).findtext("ID")), -1)
        return vm

    def complete(self, request: Request) -> None:
        """Wait for the success of an operation on a VM, and record its effect."""
        vm = self.read("vm", request.require_completed(self))
        name = vm.findtext("NAME")
        if request.kind in ("deploy", "resume", "migrate"):
            self._wait_for_driver(vm)
        if request.kind == "deploy" and (image := vm.findtext("TEMPLATE/DISK/IMAGE")):
            first_line = wait_until(
                "the VM's log", lambda: self._read_first_line(request.id), interval_s=1
            )
            with self.recording() as ledger:
                ledger.disks[name], ledger.logs[name] = ledger.images[image], first_line
        with self.recording() as ledger:
            if request.kind == "backup":
                backup = (*operations.last_backup_of(vm), ledger.disks[name])
                ledger.backups.setdefault(name, []).append(backup)
            elif request.kind == "snapshot":
                newest = operations.snapshots_of(vm)[-1]
                ledger.snapshots.setdefault(name, {})[newest] = ledger.disks[name]
            elif request.kind == "delete snapshot":
                del ledger.snapshots[name][min(ledger.snapshots[name], key=int)]
            elif request.kind == "terminate":
                ledger.snapshots.pop(name, None)
                content = ledger.disks.pop(name)
                if vm.findtext("TEMPLATE/DISK/PERSISTENT") == "YES":
                    ledger.images[vm.findtext("TEMPLATE/DISK/IMAGE")] = content

    def _read_first_line(self, vm: int) -> str:
        """Of its log. A new leader gets the latest logs some seconds after it has begun to lead."""
        leader = self.estate.leader()
        return self.estate.sh(leader, f"head -n 1 /var/log/one/{vm}.log || true") if leader else ""

    def _wait_for_driver(self, vm: Element) -> None:
        """The monitoring can report a VM as running before its driver has ended."""
        host = self.estate.hypervisors[host_of(vm)]
        drivers = f"pgrep -f '/vmm/[k]vm/.*/{vm.findtext('ID')}/' || true"
        wait_until(
            "the driver's end",
            lambda: not self.estate.sh(host, drivers),
            timeout_s=TIMEOUT_S,
            interval_s=1,
        )
        time.sleep(DRIVER_REPORT_S)

    def write(self, number: int) -> None:
        """Add a block to the disk of a VM that is running or powered off."""
        vm = self.read("vm", number)
        name, domain = vm.findtext("NAME"), f"one-{number}" * (state_of(vm) == RUNNING)
        before = self.read_ledger().disks[name]
        host, path = self.estate.hypervisors[host_of(vm)], self.locate_disk(vm)[1]
        content = self._append_block(before, host, path, domain, operations.size_of(vm))
        with self.recording() as ledger:
            ledger.disks[name] = content
            disk = vm.find("TEMPLATE/DISK")
            if (disk.findtext("PERSISTENT"), disk.findtext("LN_TARGET")) == ("YES", "NONE"):
                ledger.images[disk.findtext("IMAGE")] = content

    def _append_block(
        self, before: Content, address: str, path: str, domain: str = "", size_mib: int = DISK_MIB
    ) -> Content:
        with self.recording() as ledger:
            ledger.written_blocks += 1
            byte = ledger.written_blocks % 255 + 1
        block = {"OFFSET": len(before) * BLOCK_BYTES, "LENGTH": BLOCK_BYTES, "BYTE": byte}
        said = self.estate.run_script(address, "write_disk.sh", DISK=path, DOMAIN=domain, **block)
        content = [*before, byte]
        found = self.read_checksum(address, path)
        assert found == checksum_of(content, size_mib), (address, path, said)
        return content

    def locate_disk(self, vm: Element, disk: str = "0", snapshot: str = "") -> tuple[str, str]:
        """The machine on which OpenNebula will look for a VM's disk, and the path."""
        for volume, its_disk in volumes_of(vm).items():
            if its_disk.findtext("DISK_ID") == disk:
                return self._locate_volume(volume + f"@{snapshot}" * bool(snapshot))
        estate, datastore = self.estate, vm.findtext("HISTORY_RECORDS/HISTORY[last()]/DS_ID")
        is_on_leader = state_of(vm) in (STOPPED, UNDEPLOYED)
        address = estate.leader() if is_on_leader else estate.hypervisors[host_of(vm)]
        path = f"/var/lib/one/datastores/{datastore}/{vm.findtext('ID')}/disk.{disk}"
        return address, path + f".snap/{snapshot}" * bool(snapshot)

    def locate_image(self, source: str, leader: str) -> tuple[str, str]:
        return (leader, source) if source.startswith("/") else self._locate_volume(source)

    def _locate_volume(self, volume: str) -> tuple[str, str]:
        return self.estate.hypervisor, f"rbd:{volume}:id=libvirt"

    def read_checksum(self, address: str, path: str) -> str:
        """Of a disk's content; or the reason why it cannot be read."""
        return self.estate.run_script(address, "read_disk.sh", DISK=path).strip()

    def list_servers(self) -> "list[str]":
        endpoints = self.estate.servers().values()
        return [one for one in self.estate.front_ends() if self.estate.endpoint(one) in endpoints]

    def edit_oned_conf(self) -> None:
        """Add a setting on all servers, as the operator does."""
        with self.recording() as ledger:
            value = f"EDIT_{len(ledger.edits) + 1}"
            ledger.edits[value] = self.call("system.version")
            for address in self.list_servers():
                line = f'VM_RESTRICTED_ATTR = "{value}"'
                self.estate.sh(address, f"echo '{line}' >> /etc/one/oned.conf")

    def leave_edits(self, version: str) -> None:
        """A rollback does not apply the edits that were made on this release."""
        with self.recording() as ledger:
            ledger.left_edits = [value for value, on in ledger.edits.items() if on == version]
