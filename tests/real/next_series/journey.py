"""The steps of an upgrade that moves the hosts' drivers, and what must hold after each."""

from dataclasses import dataclass, field

from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.hosts import Hosts
from tests.real.in_use import operations
from tests.real.in_use.operations import host_of
from tests.real.in_use.site import SYSTEM
from tests.real.on_files.checker import require_intact
from tests.real.on_files.patient import PatientSite
from tests.real.on_files.site import SSH_SYSTEM, FileSite
from tests.real.on_files.using import wait_for_new_leader
from tests.real.zone import Zone

FORMER, MOVED = "/var/tmp/one", "/var/lib/one-remotes"
RULES = "/etc/sudoers.d/onebaton-former-drivers"
TPM = "TPM = [ MODEL = tpm-tis ]"


@dataclass
class Journey:
    """:ivar tpms: the key and the boots of each vTPM when its VM was last powered off."""

    site: FileSite
    zone: Zone
    administrator: Administrator
    vms: list[int] = field(default_factory=list)
    tpms: dict[int, tuple[str, int] | None] = field(default_factory=dict)

    @property
    def hosts(self) -> Hosts:
        return Hosts(self.site.estate)

    def start_vm(self, name: str, host: int, *, has_tpm: bool) -> int:
        datastore = (SSH_SYSTEM, SYSTEM)[host]
        vm = self.site.allocate_vm(name, datastore, "", TPM * has_tpm)
        self.site.complete(operations.place(self.site, vm, datastore, host))
        self.vms.append(vm)
        if has_tpm:
            self.tpms[vm] = None
        return vm

    def power_cycle(self) -> None:
        """Write to each VM's disk, power it off, check its vTPM, and resume it."""
        site = PatientSite(self.site.estate)
        for vm in self.vms:
            site.write(vm)
            site.complete(operations.power_off(site, vm, "poweroff"))
            if vm in self.tpms:
                before, self.tpms[vm] = self.tpms[vm], self.read_tpm(vm)
                is_kept = before is None or self.tpms[vm] == (before[0], before[1] + 1)
                assert is_kept, f"the vTPM of VM {vm} went from {before} to {self.tpms[vm]}"
            site.complete(operations.resume(site, vm))

    def read_tpm(self, number: int) -> tuple[str, int]:
        """From the copy beside the disks of a VM that is powered off. It has no other."""
        address, disk = self.site.locate_disk(self.site.read("vm", number))
        state = f"{disk.rpartition('/')[0]}/tpm/tpm2-00.permall"
        key, boots = self.site.estate.run_script(address, "read_tpm.sh", STATE=state).split()
        return key, int(boots)

    def change_leader(self, name: str, *words: str, led_by: list[str], release: str) -> None:
        """The VMs are used once the leader serves, before it has installed its drivers."""
        former = self.site.estate.leader()
        with (
            self.zone.under_writes(name, vip_hz=2.0),
            self.administrator.running(*words, "--verbose") as command,
        ):
            wait_for_new_leader(self.site.estate, former, command)
            self.power_cycle()
            outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
            assert outcome.status == 0, outcome.err
        self.zone.verify(led_by[-1], release, led_by=led_by)

    def require_hosts(self, packages: str, drivers: str, directory: str) -> None:
        """Each host has one agent, of these drivers; the VMs work, and sudo has refused nothing."""
        hosts = self.hosts
        assert hosts.packages() == [packages] * 2
        assert hosts.on_each(f"tail -n 1 {directory}/VERSION") == [drivers] * 2
        agents = "ps -e -o args | grep -o '^[^ ]*ruby /.*/im/[a-z]*.d/monitord-client' | sort -u"
        assert {found.split()[1].partition("/im/")[0] for found in hosts.on_each(agents)} == {
            directory
        }
        assert [found.count("\n") for found in hosts.on_each(agents)] == [0, 0]
        self.power_cycle()
        assert self.list_refusals() == ["", ""]
        assert {host_of(self.site.read("vm", vm)) for vm in self.vms} == {0, 1}
        require_intact(self.site)
        self.administrator.onebaton("verify")

    def list_refusals(self) -> list[str]:
        refused = "command not allowed|password is required|NOT in sudoers"
        return self.hosts.on_each(f"journalctl -q -t sudo | grep -E '{refused}' || true")

    def list_rules(self) -> list[str]:
        return self.hosts.on_each("ls /etc/sudoers.d/onebaton* /etc/tmpfiles.d/onebaton* || true")
