"""The interfaces to the hosts: OpenNebula's API at the leader, and the machines over ssh."""

from collections.abc import Mapping, Sequence
from typing import Protocol

from onebaton.core.model.facts import Unknown
from onebaton.core.model.world import Member
from onebaton.core.series.model import MovedDrivers
from onebaton.maintenance.hypervisors.model import Host, Inspection, Machine, Vm
from onebaton.upgrade.rollout.steps.step import StepContext


class HostPool(Protocol):
    def list_hosts(self, leader: Member) -> Sequence[Host]:
        """All hosts that are machines, by id; without ``reported_at``."""

    def read_host(self, leader: Member, host: int) -> Host: ...

    def set_enabled(self, leader: Member, host: int, *, is_enabled: bool) -> None: ...

    def list_vms(self, leader: Member, *, in_full: bool = False) -> Sequence[Vm]:
        """The active VMs; requirements and obstacles are read only ``in_full``."""

    def read_vm(self, leader: Member, vm: int) -> Vm: ...

    def migrate(self, leader: Member, vm: int, host: int) -> None:
        """Begin a live migration."""

    def run_canary(self, ctx: StepContext, leader: Member, host: Host, template: str) -> bool:
        """Start and terminate a VM there; ``False`` if the template is for other clusters."""

    def remove_canaries(self, ctx: StepContext, leader: Member) -> None:
        """Remove those that a killed run has left."""


class HostMachines(Protocol):
    """Calls with a leader log in from there as oneadmin. The others log in from here as root.

    Every change can be repeated after a kill.
    """

    def read_drivers(self, leader: Member) -> str:
        """The release of the drivers that the leader installs on hosts."""

    def examine(self, leader: Member, hosts: Sequence[Host]) -> Mapping[int, Machine | Unknown]: ...

    def update_drivers(self, leader: Member, hosts: Sequence[Host]) -> Mapping[int, int | str]:
        """Copy the leader's drivers, and restart the monitoring agents.

        :returns: for each host the leader's time before that restart, or the reason of a failure.
        """

    def inspect(self, machine: Machine, release: str | None) -> Inspection:
        """The pre-flight; with a release, it simulates the installation too. Changes nothing."""

    def install(self, machine: Machine, release: str, packages: Sequence[str]) -> Sequence[str]:
        """Upgrade OpenNebula's packages, and return warnings. It continues if this run dies.

        :param packages: from the inspection.
        :raises StepFailedError: with the package manager's error.
        """

    def restart_libvirt(self, machine: Machine) -> None:
        """Returns once oneadmin can use it again."""

    def list_processes(self, machine: Machine) -> dict[str, str]:
        """The id and start time of each running domain's QEMU process, by the domain's name."""

    def reboot(self, machine: Machine) -> None:
        """Begin a reboot. The machine ``needs_reboot`` until that is over."""

    def start_domains(self, machine: Machine, names: Sequence[str]) -> None:
        """Start those that do not run."""

    def keep_former_drivers(
        self, leader: Member, machine: Machine, move: MovedDrivers, *, is_installed: bool
    ) -> None:
        """Let the drivers of an earlier series work with packages that move their directory.

        It is called before the packages are installed, and afterwards. Then the machine
        ``keeps_former``.
        """

    def release_former_drivers(self, leader: Member, machine: Machine) -> None:
        """Undo that, if the machine has the leader's drivers."""

    def hold_drivers(self, leader: Member, machine: Machine, move: MovedDrivers | None) -> None:
        """Keep other front-ends from replacing the drivers on an old front-end's machine.

        It has an effect only while ``oned`` is masked there, and until its packages are upgraded.
        """
