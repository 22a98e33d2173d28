"""The doctor's checks of the hosts that nodes are virtual machines or containers on.

They yield nothing on a platform without hosts.
"""

from collections.abc import Iterator
from dataclasses import replace

from onebaton.checks.health.check import CloudInputs, DoctorInputs, check, seen, warning
from onebaton.checks.health.evidence import list_by_name, list_values
from onebaton.core.model.finding import Finding
from onebaton.core.model.hosts import Placement, Requirement
from onebaton.core.model.survey import CloudSurvey, HostMemory


def _judge(placement: Placement, requirement: Requirement) -> Iterator[Finding]:
    for problem in placement.problems:
        if requirement in problem.subjects:
            yield replace(problem, subjects=())
    if placement.hostnames:
        yield seen(f"checked on {list_values(placement.hostnames)}")


@check("host-access", because="a node is created through its host's libvirt or podman")
def host_access(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts of new nodes answer."""
    yield from _judge(case.placement, Requirement.ACCESS)


@check("host-kvm", because="libvirt refuses to start a machine that the host cannot run")
def host_kvm(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts can run the nodes' type of virtual machine."""
    if not case.placement.has_containers:
        yield from _judge(case.placement, Requirement.KVM)


@check("host-podman", because="a node is a system container, which systemd starts")
def host_podman(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts can run the nodes' containers."""
    if case.placement.has_containers:
        yield from _judge(case.placement, Requirement.PODMAN)


def _find_container_obstacles(case: CloudInputs) -> Iterator[Finding]:
    if case.has_containers and isinstance(case.survey, CloudSurvey):
        yield from case.survey.container_obstacles


@check(
    "host-mounts",
    because="a container gets shared storage only from its host",
    on_cloud=_find_container_obstacles,
    stops_rehearsal=True,
)
def host_mounts(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts have the nodes' volumes, and no datastore needs more than those."""
    if case.placement.has_containers:
        yield from _judge(case.placement, Requirement.MOUNTS)


@check(
    "host-pool",
    because="a node cannot start without its disk, and stops on a full one",
    warns_in_plan=True,
)
def host_pool(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts have usable storage with enough space."""
    yield from _judge(case.placement, Requirement.POOL)


@check(
    "host-network",
    because="the nodes and the virtual IP must share one network segment",
    warns_in_plan=True,
)
def host_network(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts can connect the nodes to their networks."""
    yield from _judge(case.placement, Requirement.NETWORK)


@check("host-memory", because="a host without memory kills virtual machines")
def host_memory(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts have the memory for their new nodes."""
    yield from _judge(case.placement, Requirement.MEMORY)


@check("host-maintenance", because="nodes that stop together cost the quorum", blocks=False)
def host_maintenance(case: DoctorInputs) -> Iterator[Finding]:
    """The hosts' automatic updates do not stop several nodes at once."""
    if case.placement.has_containers:
        placement = replace(case.placement, hostnames={})
        yield from _judge(placement, Requirement.MAINTENANCE)
        yield seen("no host restarts its nodes, or reboots together with another")


@check(
    "host-spread",
    because="a zone without a quorum accepts no writes",
    blocks=False,
    warns_in_plan=True,
)
def host_spread(case: DoctorInputs) -> Iterator[Finding]:
    """The zone keeps its quorum if one host fails."""
    host_of = case.placement.host_of
    voters = [spec.name for spec in case.situation.targets if spec.name in host_of]
    if not voters:
        return
    evidence = list_by_name({name: f"on {host_of[name]}" for name in voters})
    for host, count in case.placement.count_by_host(voters).items():
        # A zone of one server has no quorum to keep, whatever the hosts are.
        if 1 < len(voters) <= 2 * count:
            yield warning(
                f"the loss of {host} would cost the quorum: it has {count} of {len(voters)} voters",
                evidence,
                "List at least three hosts in platform.hosts. `onebaton replace NODE` moves an "
                "existing node to the host with the fewest voters.",
            )
    yield seen(evidence)


@check(
    "reserved-memory",
    because="OpenNebula lists front-ends as wild VMs, and its scheduler gives their memory away",
    blocks=False,
    warns_in_plan=True,
)
def reserved_memory(case: DoctorInputs) -> Iterator[Finding]:
    """OpenNebula reserves the nodes' memory on its hypervisors."""
    placement, survey = case.placement, case.checkup.survey
    hypervisors = survey.memory if isinstance(survey, CloudSurvey) else ()
    reserved = {}
    for host, count in placement.count_by_host(placement.host_of).items():
        found = next((h for h in hypervisors if _is_same_machine(h, host, placement)), None)
        if found is None:
            continue
        needed_mib = count * placement.memory_mib
        reserved[found.name] = f"{found.reserved_mib} MiB"
        if found.reserved_mib < needed_mib:
            yield warning(
                f"the hypervisor {found.name} does not reserve the memory of its front-ends",
                f"they need {needed_mib} MiB, and {found.reserved_mib} MiB are reserved",
                f"Raise RESERVED_MEM to {needed_mib * 1024} (KiB), plus what the host itself "
                f"needs: `onehost update {found.name}`.",
            )
    if reserved:
        yield seen(list_by_name(reserved))


def _is_same_machine(hypervisor: HostMemory, host: str, placement: Placement) -> bool:
    """Compare by name or address. A short host name equals a qualified one."""
    ours = {host, placement.hostnames.get(host, host)} - {"localhost"}
    theirs = {hypervisor.name, hypervisor.hostname}
    return any(
        f"{a}.".startswith(f"{b}.") or b.startswith(f"{a}.") for a in ours for b in theirs if b
    )
