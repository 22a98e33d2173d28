"""OpenNebula's drivers and virtual machines on the hypervisors.

Front-ends reach hypervisors over ssh. OpenNebula copies its drivers only when it begins to monitor
a host, so after a rollout most hosts still have the previous release's (docs/opennebula.md,
"Hypervisors").
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import Hypervisor
from onebaton.core.ports import Hypervisors
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import SHORT_TIMEOUT_S, Ssh

#: For the answer of one hypervisor, and of all.
ANSWER_TIMEOUT_S, ANSWERS_TIMEOUT_S = 15, 600.0


def find_outdated(output: str, *, every: bool = False) -> tuple[Hypervisor, ...]:
    """Hosts whose drivers differ from the leader's: older, or newer after a rollback."""
    release, *rows = output.splitlines()
    hosts = (row.split("\t", 2) for row in rows)
    found = (Hypervisor(int(number), name, drivers) for number, drivers, name in hosts)
    return tuple(host for host in found if every or host.drivers != release)


@dataclass(frozen=True, slots=True)
class SshHypervisors(Hypervisors):
    """Queries the leader's database, and runs ``onehost`` there against ``oned``'s ``port``."""

    ssh: Ssh
    database: str
    port: int

    def outdated(self, leader: SshTarget, *, every: bool = False) -> tuple[Hypervisor, ...]:
        script = shell.script("machines/node/drivers/hypervisors.sh", database=self.database)
        what = "listing hypervisors with outdated drivers"
        done = self.ssh.run(leader, script, what=what)
        return parse_or_raise(leader.name, lambda: find_outdated(done.stdout, every=every))

    def update(self, leader: SshTarget, chosen: Sequence[Hypervisor], *, timeout_s: float) -> bool:
        script = shell.script(
            "machines/node/drivers/sync_hypervisors.sh",
            ids=",".join(str(host.id) for host in chosen),
            hosts="".join(f"{host.id}\tany\t{host.name}\n" for host in chosen),
            port=self.port,
            timeout_s=f"{timeout_s:.0f}",
        )
        what = "updating the drivers of hypervisors"
        done = self.ssh.run(leader, script, timeout_s=timeout_s + SHORT_TIMEOUT_S, what=what)
        return done.stdout.strip() != "failed"

    def find_lacking(self, leader: SshTarget, hosts: Sequence[Hypervisor]) -> Mapping[int, str]:
        done = self.ssh.run(
            leader,
            shell.script("machines/node/drivers/check_drivers.sh", timeout_s=ANSWER_TIMEOUT_S),
            stdin="".join(f"{host.id}\t-\t{host.name}\n" for host in hosts),
            timeout_s=ANSWERS_TIMEOUT_S,
            what="reading the drivers on hypervisors",
        )
        rows = (line.partition("\t") for line in done.stdout.splitlines())
        return {int(number): reason for number, _, reason in rows if number.isdecimal()}
