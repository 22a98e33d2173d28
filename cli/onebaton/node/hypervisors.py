"""OpenNebula's drivers and virtual machines on the hypervisors.

Front-ends reach hypervisors over ssh. OpenNebula copies its drivers only when it begins to monitor
a host, so after a rollout most hosts still have the previous release's (docs/opennebula.md,
"Hypervisors").
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from onebaton import shell
from onebaton.errors import OnebatonError
from onebaton.model.node import SshTarget
from onebaton.model.zone import Hypervisor
from onebaton.node.facts import parse_or_raise
from onebaton.node.ssh import Ssh
from onebaton.ports import Hypervisors

QUERY_TIMEOUT_S = 30.0
#: For the answer of one hypervisor, and of all.
ANSWER_TIMEOUT_S, ANSWERS_TIMEOUT_S = 15, 600.0
#: LCM_STATE of an active virtual machine that runs.
RUNNING = "3"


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
        script = shell.script("node/hypervisors.sh", database=self.database)
        what = "listing hypervisors with outdated drivers"
        done = self.ssh.run(leader, script, timeout_s=QUERY_TIMEOUT_S, what=what)
        return parse_or_raise(leader.name, lambda: find_outdated(done.stdout, every=every))

    def update(self, leader: SshTarget, chosen: Sequence[Hypervisor], *, timeout_s: float) -> bool:
        script = shell.script(
            "node/sync_hypervisors.sh",
            ids=",".join(str(host.id) for host in chosen),
            port=self.port,
            timeout_s=f"{timeout_s:.0f}",
        )
        what = "updating the drivers of hypervisors"
        done = self.ssh.run(leader, script, timeout_s=timeout_s + QUERY_TIMEOUT_S, what=what)
        return done.stdout.strip() != "failed"

    def find_lacking(self, leader: SshTarget, hosts: Sequence[Hypervisor]) -> Mapping[int, str]:
        done = self.ssh.run(
            leader,
            shell.script("node/check_drivers.sh", timeout_s=ANSWER_TIMEOUT_S),
            stdin="".join(f"{host.id}\t-\t{host.name}\n" for host in hosts),
            timeout_s=ANSWERS_TIMEOUT_S,
            what="reading the drivers on hypervisors",
        )
        rows = (line.partition("\t") for line in done.stdout.splitlines())
        return {int(number): reason for number, _, reason in rows if number.isdecimal()}


def find_misplaced_vms(ssh: Ssh, frontend: SshTarget, database: str) -> tuple[str, ...]:
    """Describe the VMs that libvirt runs elsewhere than the database expects, and any errors."""
    answer_s = f"{ANSWER_TIMEOUT_S * ssh.deadline_factor:.0f}"
    script = shell.script("node/running_machines.sh", database=database, patience_s=answer_s)
    what = "comparing virtual machines with the hypervisors"
    try:
        done = ssh.run(frontend, script, timeout_s=ANSWERS_TIMEOUT_S, what=what)
        return parse_or_raise(frontend.name, lambda: tuple(compare_placements(done.stdout)))
    except OnebatonError as error:
        return (f"where virtual machines run is not known: {error.message}",)


@dataclass(frozen=True, slots=True)
class Placement:
    """A virtual machine in the database; ``host`` is empty if it should not run."""

    name: str
    host: str
    runs: bool


def compare_placements(output: str) -> Iterator[str]:
    known: dict[str, Placement] = {}
    found: defaultdict[str, set[str]] = defaultdict(set)
    asked: set[str] = set()
    silent: set[str] = set()
    for line in output.splitlines():
        match line.split("\t"):
            case ["known", number, domain, host, state]:
                machine = Placement(f"virtual machine {number}", host, state == RUNNING)
                known[domain or f"one-{number}"] = machine
            case ["runs", domain, host]:
                found[domain].add(host)
            case ["asked", host]:
                asked.add(host)
            case ["silent", host]:
                silent.add(host)
    for host in sorted(silent):
        yield f"{host} does not answer: its virtual machines are unknown"
    unasked = {vm.host for vm in known.values() if vm.runs} - asked - silent
    for host in sorted(unasked):
        yield f"{host} was not queried: only KVM hypervisors that are not offline are"
    for domain, machine in known.items():
        elsewhere = " and ".join(sorted(found[domain] - {machine.host}))
        if elsewhere:
            where = f"on {machine.host}" if machine.host else "nowhere"
            yield f"{machine.name} runs on {elsewhere}; OpenNebula expects it {where}"
        elif machine.runs and machine.host in asked and machine.host not in found[domain]:
            yield f"{machine.name} does not run on {machine.host}, where OpenNebula expects it"
    for domain in sorted(found.keys() - known.keys()):
        # OpenNebula names its virtual machines one-ID.
        if domain.startswith("one-"):
            hosts = " and ".join(sorted(found[domain]))
            yield f"{domain} runs on {hosts}, a virtual machine that OpenNebula does not know"
