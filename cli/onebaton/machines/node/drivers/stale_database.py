"""A database that is behind its cloud: after a restore, or a rollback that discards writes."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from onebaton.core import shell
from onebaton.core.errors import OnebatonError
from onebaton.core.model.node import SshTarget
from onebaton.core.util.lists import group_rows, grouped
from onebaton.machines.node.access.answers import parse_or_raise
from onebaton.machines.node.access.ssh import Ssh
from onebaton.machines.node.drivers.hypervisors import ANSWER_TIMEOUT_S, ANSWERS_TIMEOUT_S

#: Ids that are skipped if the last ones are unknown. OpenNebula has forgotten the newer objects,
#: but they still exist, and their disks and bridges are named after their ids.
LOST_IDS = 10_000
#: LCM_STATE of an active virtual machine that runs.
RUNNING = "3"


def ask_hypervisors(ssh: Ssh, frontend: SshTarget, database: str) -> str:
    """The output of ``running_machines.sh``."""
    answer_s = f"{ANSWER_TIMEOUT_S * ssh.deadline_factor:.0f}"
    script = shell.script(
        "machines/node/drivers/running_machines.sh", database=database, answer_s=answer_s
    )
    what = "comparing virtual machines with the hypervisors"
    return ssh.run(frontend, script, timeout_s=ANSWERS_TIMEOUT_S, what=what).stdout


def find_misplaced_vms(ssh: Ssh, frontend: SshTarget, database: str) -> tuple[str, ...]:
    """Describe the VMs that libvirt runs elsewhere than the database expects, and any errors."""
    try:
        output = ask_hypervisors(ssh, frontend, database)
        return parse_or_raise(frontend.name, lambda: tuple(compare_placements(output)))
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
    yield from (
        f"virtual machine {number} has later disks on {' and '.join(sorted(holders))}"
        for number, holders in _find_moved_files(group_rows(output)).items()
        if not found.get(f"one-{number}")
    )
    for domain in sorted(found.keys() - known.keys()):
        # OpenNebula names its virtual machines one-ID.
        if domain.startswith("one-"):
            hosts = " and ".join(sorted(found[domain]))
            yield f"{domain} runs on {hosts}, a virtual machine that OpenNebula does not know"


@dataclass(frozen=True, slots=True)
class UnrecordedUse:
    """Ids of the VMs and persistent images that the database is wrong about, and all used MACs."""

    vms: frozenset[int]
    images: frozenset[int]
    macs: frozenset[str]


def _find_moved_files(rows: Mapping[str, Sequence[Sequence[str]]]) -> dict[str, list[str]]:
    """The hosts that have a VM's disks, by the id of each VM whose disks are expected elsewhere.

    A start would overwrite these disks with older ones, or use the older ones instead.
    """
    holders = grouped((number, host) for number, host in rows.get("files", ()))
    homes = rows.get("home", ())
    return {vm: holders[vm] for vm, home in homes if vm in holders and home not in holders[vm]}


def find_unrecorded_use(output: str) -> UnrecordedUse:
    rows = defaultdict(list, group_rows(output))
    hosts, asked = grouped((d, host) for d, host in rows["runs"]), {h for (h,) in rows["asked"]}
    ids, vms, images = {}, set(), set()
    for number, name, host, state in rows["known"]:
        ids[domain := name or f"one-{number}"] = number
        found = {*hosts.get(domain, ())}
        is_missed = state == RUNNING and host in asked - found
        # A silent host may run any VM that no other host does.
        if found - {host} or is_missed or (rows["silent"] and not found):
            vms.add(number)
    vms |= _find_moved_files(rows).keys()
    # The snapshots of a file are in a directory beside it.
    users = grouped((path.partition(".snap/")[0], ids.get(d, "")) for d, path in rows["disk"])
    for number, source, recorded in rows["persistent"]:
        others = {*users.get(source.replace("//", "/"), ())} - {*recorded.split()}
        # A silent host may have any of them.
        if others or (rows["silent"] and not recorded):
            images.add(int(number))
            vms |= others - {""}
    macs = frozenset(mac for _, mac in rows["mac"])
    return UnrecordedUse(frozenset(map(int, vms)), frozenset(images), macs)
