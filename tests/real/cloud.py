"""The cloud as its users see it: virtual machines on the hypervisor, through the virtual IP."""

from xml.etree import ElementTree as ET

from tests.e2e.running import wait_until
from tests.real.estate import Estate

#: An empty volatile disk is enough: the emulated machine stays in its firmware.
TEMPLATE = """
NAME = tiny
CPU = 0.1
MEMORY = 32
DISK = [ TYPE = fs, SIZE = 8, FORMAT = qcow2 ]
"""
#: ``STATE`` and ``LCM_STATE`` of a virtual machine.
RUNNING, DONE = (3, 3), (6, 0)
#: ``STATE`` of a host.
MONITORED = "2"
TIMEOUT_S = 180.0


class Cloud:
    """Deploys virtual machines, and remembers which ones must be running."""

    def __init__(self, estate: Estate) -> None:
        self._estate = estate
        self._template = -1
        #: Process id of QEMU by id of the virtual machine. A restart would change it.
        self._processes: dict[int, int] = {}

    def set_up(self) -> None:
        """Register the hypervisor, by its address, and the template."""
        host = self._call("one.host.allocate", self._estate.hypervisor, "qemu", "qemu", -1)
        self._template = self._call("one.template.allocate", TEMPLATE)

        def is_monitored() -> bool:
            info = ET.fromstring(self._call("one.host.info", host, False))
            error = info.findtext("TEMPLATE/ERROR")
            assert not error, f"the hypervisor cannot be monitored: {error}"
            return info.findtext("STATE") == MONITORED

        wait_until("monitoring of the hypervisor", is_monitored, timeout_s=TIMEOUT_S, interval_s=1)

    def require_drivers(self, version: str) -> None:
        """The hypervisor has the drivers of this release, whatever the database says."""
        installed = self._estate.sh(self._estate.hypervisor, "tail -n 1 /var/tmp/one/VERSION")
        assert installed.strip() == version

    @property
    def newest_vm(self) -> int:
        return next(reversed(self._processes))

    def deploy_vm(self) -> None:
        """Create a virtual machine, and wait until the scheduler has it running."""
        vm = self._call("one.template.instantiate", self._template, "", False, "", False)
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
        assert states == dict.fromkeys(self._processes, RUNNING)

    def _wait_for_state(self, vm: int, state: tuple[int, int]) -> None:
        def has_state() -> bool:
            info = ET.fromstring(self._call("one.vm.info", vm))
            error = info.findtext("USER_TEMPLATE/ERROR")
            assert not error, f"VM {vm} failed: {error}"
            return _state_of(info) == state

        wait_until(f"state {state} of VM {vm}", has_state, timeout_s=TIMEOUT_S, interval_s=0.5)

    def _read_processes(self) -> dict[int, int]:
        lines = self._estate.run_script(self._estate.hypervisor, "list_vms.sh").splitlines()
        return {int(vm): int(process) for vm, process in map(str.split, lines)}

    def _call(self, method: str, *arguments):
        return self._estate.call(self._estate.vip, method, *arguments)


def _state_of(vm: ET.Element) -> tuple[int, int]:
    return int(vm.findtext("STATE")), int(vm.findtext("LCM_STATE"))
