"""The cloud as its users see it: virtual machines on the hypervisor, through the virtual IP."""

import socket
from functools import partial
from xml.etree import ElementTree as ET

from tests.e2e.running import wait_until
from tests.real.estate import Estate
from tests.real.packages import FIRST
from tests.real.web import list_vms

from onebaton.core.series.versions import version_key

#: The disk is a copy of an image in the shared datastore. It is empty: the emulated machine stays
#: in its firmware.
CANARY = "tiny"
TEMPLATE = f"""
NAME = {CANARY}
CPU = 0.1
MEMORY = 32
DISK = [ IMAGE = shared ]
"""
LOGOS = "/usr/lib/one/fireedge/dist/client/assets/images/logos"
IMAGE = "TYPE = DATABLOCK\nSIZE = 8\nFORMAT = qcow2"
LIST_A_DELETED_IMAGE = """UPDATE datastore_pool
SET body = REPLACE(body, '<IMAGES></IMAGES>', '<IMAGES><ID>7777</ID></IMAGES>') WHERE oid = 2"""
HOOK = "NAME=billing\nTYPE=state\nRESOURCE=VM\nON=RUNNING\nCOMMAND=billing.sh\nARGUMENTS=started"
#: What answers at the virtual IP besides the API.
PORTS = {"OneGate": 5030, "OneFlow": 2474, "the TLS proxy": 443}
#: ``STATE`` and ``LCM_STATE`` of a virtual machine.
RUNNING, DONE, UNDEPLOYED = (3, 3), (6, 0), (9, 0)
#: ``STATE`` of a host.
MONITORED = "2"
#: ``STATE`` of a virtual network.
NETWORK_READY = "1"
TIMEOUT_S = 600.0


class Cloud:
    """Deploys virtual machines, and remembers which ones must be running.

    :param is_customised: the front-ends have what ``customise_front_end.sh`` adds.
    """

    def __init__(self, estate: Estate, *, is_customised: bool = True) -> None:
        self._estate, self._is_customised = estate, is_customised
        #: The id of the imported VM, which the migration to 7.0 ends.
        self.imported: int | None = None
        self._template = -1
        #: Host and process id of QEMU by id of the virtual machine. A restart would change it.
        self._processes: dict[int, tuple[int, int]] = {}

    def set_up(self, *names: str) -> None:
        """Register the hypervisors, by names in /etc/hosts, a hook, an image and the template."""
        hosts = [self._call("one.host.allocate", n, "qemu", "qemu", -1) for n in names or ["kvm1"]]
        if self._is_customised:
            self._call("one.hook.allocate", HOOK)
        self.create_image("shared")
        self._template = self._call("one.template.allocate", TEMPLATE)

        def is_monitored(host: int) -> bool:
            info = ET.fromstring(self._call("one.host.info", host, False))
            error = info.findtext("TEMPLATE/ERROR")
            assert not error, f"the hypervisor cannot be monitored: {error}"
            return info.findtext("STATE") == MONITORED

        for host in hosts:
            wait_until(
                "monitoring of the hypervisor",
                partial(is_monitored, host),
                timeout_s=TIMEOUT_S,
                interval_s=1,
            )

    def create_image(self, name: str, datastore: int = 1) -> None:
        # The datastore may not be monitored yet. Before 6.10, the argument has the opposite sense.
        skip_capacity_check = version_key(FIRST) >= version_key("6.10.0")
        image = self._call(
            "one.image.allocate", f"NAME = {name}\n{IMAGE}", datastore, skip_capacity_check
        )

        def is_ready() -> bool:
            info = ET.fromstring(self._call("one.image.info", image))
            assert not info.findtext("TEMPLATE/ERROR"), info.findtext("TEMPLATE/ERROR")
            return info.findtext("STATE") == "1"

        wait_until("the image to be ready", is_ready, timeout_s=TIMEOUT_S, interval_s=1)

    def age(self) -> None:
        """Import a VM from the hypervisor, and let a datastore list an image that is gone."""
        estate = self._estate
        estate.run_script(estate.hypervisor, "start_wild_vm.sh")
        uuid = estate.sh(estate.hypervisor, "virsh domuuid legacy").strip()
        # As `onehost importvm` does, without its wait for the host's next report.
        template = f'NAME = legacy\nCPU = 1\nMEMORY = 32\nHYPERVISOR = kvm\nDEPLOY_ID = "{uuid}"'
        self.imported = self._call("one.vm.allocate", template, True)
        self._call("one.vm.deploy", self.imported, 0, False, -1, "")
        self._wait_for_state(self.imported, RUNNING)
        self._call("one.system.sql", LIST_A_DELETED_IMAGE, False)

    def require_working(self) -> None:
        """Ask what a user of the cloud would ask. Leaves one more running VM."""
        estate = self._estate
        leader = estate.leader()

        def billed() -> int:
            return int(estate.sh(leader, "cat /var/lib/one/billing.log 2>/dev/null | wc -l"))

        before = billed()
        self.deploy_vm()
        if self._is_customised:
            wait_until("the operator's hook", lambda: billed() > before, timeout_s=TIMEOUT_S)
        vm = self.newest_vm
        self._call("one.vm.action", "undeploy-hard", vm)
        self._wait_for_state(vm, UNDEPLOYED)
        self._call("one.vm.action", "resume", vm)
        self._wait_for_process(vm)
        host = ET.fromstring(self._call("one.host.info", 0, False))
        assert host.findtext("STATE") == MONITORED, host.findtext("TEMPLATE/ERROR")
        self.require_vms_running()
        address = estate.own_address or estate.vips[0]
        if estate.has_fireedge:
            login = partial(list_vms, address, estate.session)
            assert vm in wait_until("a login to FireEdge", login, timeout_s=TIMEOUT_S, interval_s=1)
        if self._is_customised:
            self._require_customised(address, leader)

    def _require_customised(self, address: str, leader: str) -> None:
        estate = self._estate
        for name, port in PORTS.items():
            wait_until(f"{name} to answer", partial(answers, address, port), timeout_s=TIMEOUT_S)
        estate.sh(leader, "ls /etc/cron.d/one-purge /etc/ceph/ceph.conf /etc/ceph/*.keyring")
        if estate.has_fireedge:
            assert estate.sh(leader, "date -d 2027-01-15 +%Z").strip() == "CET"
            views = "$(dirname $(find /etc/one/fireedge -name sunstone-views.yaml))"
            estate.sh(leader, f"ls {views}/support/vm-tab.yaml {LOGOS}/own.png")

    def require_drivers(self, version: str) -> None:
        """The hypervisor has the drivers of this release, whatever the database says."""
        installed = self._estate.sh(self._estate.hypervisor, "tail -n 1 /var/tmp/one/VERSION")
        assert installed.strip() == version

    @property
    def newest_vm(self) -> int:
        return next(reversed(self._processes))

    def deploy_vm(self, host: int | None = None) -> None:
        """Create a virtual machine, and wait until it runs; by default the scheduler places it."""
        vm = self._call("one.template.instantiate", self._template, "", host is not None, "", False)
        if host is not None:
            self._call("one.vm.deploy", vm, host, False, -1, "")
        self._wait_for_process(vm)

    def list_vms_on(self, host: int) -> list[int]:
        return [vm for vm, (place, _) in self._processes.items() if place == host]

    def migrate_vm(self, vm: int, host: int) -> None:
        self._call("one.vm.migrate", vm, host, True, False, -1, 0)

        def has_arrived() -> bool:
            return self._read_processes().get(vm, (None,))[0] == host

        wait_until(f"VM {vm} on host {host}", has_arrived, timeout_s=TIMEOUT_S, interval_s=1)
        self._wait_for_state(vm, RUNNING)
        self.require_migrated([vm])

    def require_migrated(self, vms: list[int]) -> None:
        """These VMs were live-migrated: each QEMU received a running machine instead of booting."""
        now, estate = self._read_processes(), self._estate
        for vm in vms:
            host, process = now[vm]
            assert host != self._processes[vm][0]
            assert "-incoming" in estate.sh(
                estate.hypervisors[host], f"cat /proc/{process}/cmdline"
            )
            self._processes[vm] = now[vm]
        self.require_vms_running()

    def create_terminated_vm(self, template: str) -> None:
        self._run_once(template, "terminate-hard", DONE)

    def create_undeployed_vm(self, template: str) -> None:
        self._run_once(template, "undeploy-hard", UNDEPLOYED)

    def _run_once(self, template: str, action: str, state: tuple[int, int]) -> None:
        """Create a virtual machine that has run once, so that it has a history."""
        vm = self._call("one.vm.allocate", template, False)
        self._wait_for_state(vm, RUNNING)
        self._call("one.vm.action", action, vm)
        self._wait_for_state(vm, state)

    def _wait_for_process(self, vm: int) -> None:
        self._wait_for_state(vm, RUNNING)
        # The monitor may report it as running while libvirt is still starting it.
        self._processes[vm] = wait_until(
            f"VM {vm} on the hypervisor",
            lambda: self._read_processes().get(vm),
            timeout_s=TIMEOUT_S,
            interval_s=1,
        )

    def terminate_vm(self, vm: int) -> None:
        self._call("one.vm.action", "terminate-hard", vm)
        self._wait_for_state(vm, DONE)
        del self._processes[vm]

    def require_vms_running(self) -> None:
        """OpenNebula and the hypervisor have exactly the deployed VMs, and none was restarted."""
        assert self._read_processes() == self._processes
        pool = ET.fromstring(self._call("one.vmpool.info", -2, -1, -1, -1))
        states = {int(vm.findtext("ID")): _state_of(vm) for vm in pool.findall("VM")}
        states.pop(self.imported, None)
        assert states == dict.fromkeys(self._processes, RUNNING)

    def _wait_for_state(self, vm: int, state: tuple[int, int]) -> None:
        def has_state() -> bool:
            info = ET.fromstring(self._call("one.vm.info", vm))
            error = info.findtext("USER_TEMPLATE/ERROR")
            assert not error, f"VM {vm} failed: {error}"
            return _state_of(info) == state

        wait_until(f"state {state} of VM {vm}", has_state, timeout_s=TIMEOUT_S, interval_s=0.5)

    def _read_processes(self) -> dict[int, tuple[int, int]]:
        lists = (self._estate.run_script(one, "list_vms.sh") for one in self._estate.hypervisors)
        rows = [
            (n, *map(int, r.split())) for n, text in enumerate(lists) for r in text.splitlines()
        ]
        return {vm: (host, process) for host, vm, process in rows}

    def _call(self, method: str, *arguments):
        return self._estate.call(self._estate.vip, method, *arguments)


def answers(address: str, port: int) -> bool:
    with socket.socket() as client:
        client.settimeout(3)
        return client.connect_ex((address, port)) == 0


def _state_of(vm: ET.Element) -> tuple[int, int]:
    return int(vm.findtext("STATE")), int(vm.findtext("LCM_STATE"))


def set_up_like_minione(estate: Estate) -> Cloud:
    cloud = Cloud(estate, is_customised=False)
    for datastore in (0, 1):
        shared = "SHARED = YES\nTM_MAD = qcow2\nDISK_TYPE = FILE"
        estate.call(estate.vip, "one.datastore.update", datastore, shared, 1)
    cloud.set_up("localhost")
    addresses = "AR = [ TYPE = IP4, IP = 172.16.100.2, SIZE = 100 ]"
    network = f"NAME = vnet\nVN_MAD = fw\nBRIDGE = minionebr\nSECURITY_GROUPS = 0\n{addresses}"
    number = estate.call(estate.vip, "one.vn.allocate", network, -1)

    def gives_leases() -> bool:
        info = estate.call(estate.vip, "one.vn.info", number)
        return ET.fromstring(info).findtext("STATE") == NETWORK_READY

    wait_until("the network", gives_leases, timeout_s=TIMEOUT_S)
    estate.call(estate.vip, "one.template.update", 0, "NIC = [ NETWORK = vnet ]", 1)
    return cloud
