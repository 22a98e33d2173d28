"""The port ``HostMachines``, over ssh."""

import re
import threading
from base64 import b64decode
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from math import ceil
from typing import get_args

from onebaton.checks.cloud.probe import AT_ONCE, Probe
from onebaton.checks.cloud.survey import parse_software
from onebaton.core import shell
from onebaton.core.config.repository import RepositoryConfig
from onebaton.core.config.types import SecretSource
from onebaton.core.errors import ConfigError, OnebatonError, StepFailedError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.survey import HostSoftware
from onebaton.core.model.world import Member
from onebaton.core.process import SHOWN_LINES, Completed
from onebaton.core.series.model import MovedDrivers
from onebaton.machines.image.releases import describe_systems
from onebaton.machines.image.repository import public_url, with_login
from onebaton.machines.node.access.script_errors import read_error
from onebaton.machines.node.access.ssh import Ssh
from onebaton.maintenance.hypervisors.model import Cause, Host, Inspection, Machine
from onebaton.maintenance.hypervisors.ports import HostMachines
from onebaton.maintenance.hypervisors.repository import choose_repository, pack_repository
from onebaton.maintenance.hypervisors.sudoers import find_denied

QUERY_S = 180.0
#: For the copy of the drivers to one host, and again for the restart of its agent.
DRIVERS_S = 120
#: In /usr and in /var/tmp.
FREE_MIB = 1024
_MACHINE = re.compile(r"machine\|([\w.:%-]+)\|([^|]*)\|([\w.-]*)\|(yes|no)\|(yes|no)\|(.*)")
_LOOPBACK = re.compile(r"127\..*|::1")
#: What apt prints while all goes well, and about the consequences of an error.
_ROUTINE = re.compile(
    r"(Get|Hit|Ign):|\(?Reading |Building |Fetched |Preparing |Unpacking |Selecting |Setting up "
    r"|Processing triggers|debconf: |Inst |Conf |onebaton\t|.*not configured yet|.*; however:$"
    r"|(dpkg: )?dependency problems|Errors were encountered|opennebula[\w -]*$"
    r"|Installing new version|The following .*(upgraded|installed|changed):|\d+ upgraded, "
    r"|Need to get |After this operation|onebaton-error\t"
)


@dataclass(slots=True)
class SshHostMachines(HostMachines):
    """``probe`` reaches the leader, and ``ssh`` the hosts."""

    probe: Probe
    ssh: Ssh
    read_secret: Callable[[SecretSource, str], Secret]
    _archives: dict[object, bytes] = field(default_factory=dict, repr=False)
    _repositories: dict[str, RepositoryConfig] = field(default_factory=dict, repr=False)
    _descriptions: dict[str, list[str]] = field(default_factory=dict)
    _packing: threading.Lock = field(default_factory=threading.Lock)

    def read_drivers(self, leader: Member) -> str:
        return self._locate_drivers(leader)[0]

    def examine(self, leader: Member, hosts: Sequence[Host]) -> Mapping[int, Machine | Unknown]:
        if not hosts:
            return {}
        script = shell.script(
            "maintenance/hypervisors/examine.sh", drivers=self._locate_drivers(leader)[1]
        )
        answers = self.probe.log_in(leader.host, [h.name for h in hosts], script, at_once=AT_ONCE)
        return {h.id: parse_machine(h, leader.host.address, *answers[h.name]) for h in hosts}

    def update_drivers(self, leader: Member, hosts: Sequence[Host]) -> Mapping[int, int | str]:
        # A single front-end has no virtual IP before its first rollout.
        has_vip = leader.facts is not None and leader.facts.holds_vip
        script = shell.script(
            "maintenance/hypervisors/update_drivers.sh",
            monitored_at=self.probe.config.zone.monitored_at if has_vip else "",
            timeout_s=DRIVERS_S,
        )
        done = self.probe.ssh.run(
            leader.host,
            script,
            stdin="".join(f"{host.id}\t{host.monitor}\t{host.name}\n" for host in hosts),
            timeout_s=QUERY_S + 2 * DRIVERS_S * ceil(len(hosts) / AT_ONCE),
            what="updating the drivers of hypervisors",
        )
        results: dict[int, int | str] = {host.id: "its drivers were not copied" for host in hosts}
        for line in done.stdout.splitlines():
            match line.split("\t", 2):
                case ["restarted", host, moment]:
                    results[int(host)] = int(moment)
                case ["failed", host, reason]:
                    results[int(host)] = reason
        return results

    def inspect(self, machine: Machine, release: str | None) -> Inspection:
        try:
            domains = tuple(self.list_processes(machine))
            done = self._run_packages(machine, "simulate" if release else "check", release or "")
        except OnebatonError as error:
            is_unset = isinstance(error, ConfigError)
            return Inspection("repository" if is_unset else "access", error.summary)
        if done.status == 0:
            return Inspection(
                packages=tuple(_marked(done, "package")),
                domains=domains,
                changes=_marked_pairs(done, "change"),
                edited=_marked_pairs(done, "edited"),
                denied=find_denied(_read_rules(done, "packaged"), _read_rules(done, "future")),
            )
        causes: list[Cause] = [c for c in _marked(done, "checking") if c in get_args(Cause)]  # type: ignore[misc] # checked here
        cause, errors = causes[-1] if causes else "disk", _list_errors(done)
        if cause == "repository":
            errors += self._describe_repository(machine.software, release or "")
        return Inspection(cause, "; ".join(errors))

    def install(self, machine: Machine, release: str, packages: Sequence[str]) -> Sequence[str]:
        done = self._run_packages(machine, "install", release, packages)
        if done.status != 0:
            message = f"{machine.software.manager} exited with status {done.status}"
            raise StepFailedError(message, details=_list_errors(done))
        return _marked(done, "warning")

    def restart_libvirt(self, machine: Machine) -> None:
        self._run(
            machine,
            shell.script("maintenance/hypervisors/restart_libvirt.sh"),
            "restarting libvirt",
        )

    def list_processes(self, machine: Machine) -> dict[str, str]:
        done = self._run(
            machine, shell.script("maintenance/hypervisors/processes.sh"), "listing domains"
        )
        rows = (line.split("\t") for line in done.stdout.splitlines())
        return {row[0]: row[1] for row in rows if len(row) == 2}

    def reboot(self, machine: Machine) -> None:
        self._run(
            machine, shell.script("maintenance/hypervisors/reboot.sh"), "beginning the reboot"
        )

    def start_domains(self, machine: Machine, names: Sequence[str]) -> None:
        script = shell.script("maintenance/hypervisors/start_domains.sh", names="\n".join(names))
        self._run(machine, script, "starting the front-ends")

    def keep_former_drivers(
        self, leader: Member, machine: Machine, move: MovedDrivers, *, is_installed: bool
    ) -> None:
        script = shell.script(
            "maintenance/hypervisors/keep_former.sh",
            former=move.former,
            directory=move.directory,
            helpers=" ".join(move.helpers),
            present=self._locate_drivers(leader)[1],
            is_installed="yes" if is_installed else "",
        )
        self._run(machine, script, "keeping the former drivers working")

    def release_former_drivers(self, leader: Member, machine: Machine) -> None:
        release, directory = self._locate_drivers(leader)
        script = shell.script(
            "maintenance/hypervisors/release_former.sh", drivers=directory, release=release
        )
        self._run(machine, script, "removing the rules for the former drivers")

    def hold_drivers(self, leader: Member, machine: Machine, move: MovedDrivers | None) -> None:
        directory = move.directory if move else self._locate_drivers(leader)[1]
        script = shell.script("maintenance/hypervisors/hold_drivers.sh", drivers=directory)
        self._run(machine, script, "protecting the drivers")

    def _locate_drivers(self, leader: Member) -> tuple[str, str]:
        """Return the drivers' release, and their directory on the hosts."""
        script, what = (
            shell.script("maintenance/hypervisors/locate_drivers.sh"),
            "reading the drivers' release",
        )
        done = self.probe.ssh.run(leader.host, script, timeout_s=QUERY_S, what=what)
        release, _, directory = done.stdout.rstrip("\n").rpartition("\n")[2].partition("\t")
        return release, directory

    def _run_packages(
        self, machine: Machine, mode: str, release: str, packages: Sequence[str] = ()
    ) -> Completed:
        script = shell.script(
            "maintenance/hypervisors/packages.sh",
            mode=mode,
            manager=machine.software.manager,
            release=release,
            free_mib=FREE_MIB,
        )
        archive = self._pack(machine.software, release, packages) if release else b""
        return self._run(machine, script, "the package manager", archive=archive)

    def _pack(self, software: HostSoftware, release: str, packages: Sequence[str]) -> bytes:
        """Hosts of one system share an archive."""
        key = (software.system, release, *sorted(packages))
        with self._packing:
            if key not in self._archives:
                archive = pack_repository(self._open(software), software.manager, release, packages)
                # Hosts that differ only in the distribution's packages have equal ones.
                equal = (other for other in self._archives.values() if other == archive)
                self._archives[key] = next(equal, archive)
            return self._archives[key]

    def _open(self, software: HostSoftware) -> RepositoryConfig:
        """A system's repository, with its login."""
        if software.system not in self._repositories:
            found = choose_repository(self.probe.config, software)
            login = self.read_secret(found.login, "the repository's login") if found.login else None
            self._repositories[software.system] = with_login(found, login)
        return self._repositories[software.system]

    def _describe_repository(self, software: HostSoftware, release: str) -> list[str]:
        with self._packing:
            if software.system not in self._descriptions:
                repository = self._open(software)
                self._descriptions[software.system] = [
                    f"the repository for {software.system} is {public_url(repository)}",
                    *describe_systems(repository, release),
                ]
            return self._descriptions[software.system]

    def _run(
        self, machine: Machine, script: str, what: str, *, archive: bytes | None = None
    ) -> Completed:
        """With an archive it is the package manager's script, whose caller judges the status."""
        is_query = archive is None
        try:
            return self.ssh.run(
                machine.ssh,
                shell.script("maintenance/hypervisors/require_host.sh", expected=machine.hostname)
                + script,
                stdin=archive,
                timeout_s=QUERY_S if is_query else self.probe.config.host_upgrade.timeout_s,
                what=what,
                check=is_query,
                scale=is_query,
            )
        finally:
            # Each open connection is a process here, and there may be thousands of hosts.
            self.ssh.disconnect(machine.ssh)


def parse_machine(host: Host, leader: str, status: int, line: str) -> Machine | Unknown:
    """Read the answer of ``examine.sh``; ``leader`` is the address of the machine that asked."""
    found = _MACHINE.fullmatch(line)
    software = parse_software(status, found[6] if found else line)
    if found is None or isinstance(software, Unknown):
        return software if isinstance(software, Unknown) else Unknown(line)
    address = leader if _LOOPBACK.fullmatch(found[1]) else found[1]
    ssh = SshTarget(host.name, address)
    return Machine(ssh, software, found[3], found[2], found[4] == "yes", found[5] == "yes")


def _marked(done: Completed, kind: str) -> list[str]:
    return re.findall(rf"^onebaton\t{kind}\t(.*)$", done.stdout, re.MULTILINE)


def _marked_pairs(done: Completed, kind: str) -> tuple[tuple[str, str], ...]:
    return tuple(sorted(text.partition(" ")[::2] for text in _marked(done, kind)))


def _read_rules(done: Completed, kind: str) -> str:
    return b"\n".join(map(b64decode, _marked(done, f"{kind}-rules"))).decode("utf-8", "replace")


def _list_errors(done: Completed) -> list[str]:
    output = done.stdout.rpartition("onebaton\tchecking\t")[2].partition("\n")[2]
    output += f"{read_error(done).problem}\n{done.stderr}"
    # apt names the host's own sources, which may have a login in their address.
    lines = map(str.strip, re.sub(r"(?<=://)[^/@\s]*@", "", output).splitlines())
    return [line for line in lines if line and not _ROUTINE.match(line)][-SHOWN_LINES:]
