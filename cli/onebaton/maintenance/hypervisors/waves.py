"""Plans the upgrade: what each host needs, and in which wave. Talks to no machine.

Hosts of an earlier run come first. Then comes one canary for each cluster and operating system,
one at a time, and then the other hosts.
"""

from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from onebaton.checks.health.evidence import abridge
from onebaton.core.config.hypervisors import HostUpgradeConfig
from onebaton.core.model.facts import Unknown
from onebaton.core.options import HostRequest
from onebaton.core.series.catalogue import find_moved_drivers, is_older_series
from onebaton.core.series.model import MovedDrivers
from onebaton.core.series.versions import version_key
from onebaton.core.util.lists import grouped
from onebaton.maintenance.hypervisors.model import Fleet, Host, Machine
from onebaton.maintenance.hypervisors.record import HostRecord

#: The kinds of steps: with packages, a drain or a reboot; and with the drivers alone.
KINDS = ("hypervisors", "drivers")
DEFERRED = "it is a front-end too, and is upgraded once no rollback needs it (`onebaton finalize`)"
NO_PACKAGES = "it has no packages of OpenNebula, so newer drivers may not run there"
UNREACHABLE = "it is unreachable, and a later run catches up"
SKIPPED = "it is in hypervisors.skip"


@dataclass(frozen=True, slots=True)
class Goal:
    """What the hosts are to have, besides the leader's drivers.

    :param release: of the packages; ``None`` leaves them as they are.
    :param only: the ids of the hosts that may change; ``None`` for all.
    :param defers_front_ends: a machine with a front-end's packages may serve, or serve again.
    :param kept_release: the one to which a rollback can still return.
    """

    settings: HostUpgradeConfig
    release: str | None
    request: HostRequest = field(default_factory=HostRequest)
    only: frozenset[int] | None = None
    defers_front_ends: bool = True
    kept_release: str = ""

    @property
    def drains(self) -> bool:
        return self.settings.drain or self.request.drain or self.request.reboot

    @property
    def max_unavailable(self) -> int:
        return self.settings.limit(is_draining=self.drains)

    def includes(self, host: Host) -> bool:
        return not self.request.hosts or host.name in self.request.hosts

    def may_change(self, host: Host) -> bool:
        return self.only is None or host.id in self.only

    def release_for(self, machine: Machine) -> str:
        """Packages are never downgraded: an interrupted upgrade to a newer release is finished."""
        installed = (release for _, release in machine.software.packages)
        return max((self.release, *installed), key=version_key) if self.release else ""

    def find_move(self, machine: Machine, *drivers: str) -> MovedDrivers | None:
        """The move between these drivers, or those of a rollback, and its future packages."""
        oldest = min(filter(None, (*drivers, self.kept_release)), key=version_key, default="")
        return find_moved_drivers(oldest, self.release_for(machine) or machine.software.release)

    def is_outdated(self, machine: Machine) -> bool:
        installed = machine.software.release
        return self.release is not None and version_key(installed) < version_key(self.release)


@dataclass(frozen=True, slots=True)
class Work:
    """What one host needs. Unless it is offline, it gets the leader's drivers in any case."""

    host: Host
    machine: Machine
    packages: bool = False
    drain: bool = False
    reboot: bool = False
    #: Drivers from before this move may run with its packages.
    move: MovedDrivers | None = None

    @property
    def group(self) -> tuple[str, str]:
        return self.host.cluster, self.machine.software.system


@dataclass(frozen=True, slots=True)
class Wave:
    """Hosts that are out of service together. ``is_resumed``: they have been since a kill."""

    works: tuple[Work, ...]
    why: str
    is_canary: bool = False
    is_resumed: bool = False

    @property
    def ids(self) -> tuple[int, ...]:
        return tuple(work.host.id for work in self.works)

    @property
    def is_drivers_only(self) -> bool:
        return not any(work.packages or work.drain for work in self.works)

    def __str__(self) -> str:
        verbs = {"drain": "drain", "packages": "upgrade", "reboot": "reboot"}
        done = [verb for name, verb in verbs.items() if any(getattr(w, name) for w in self.works)]
        what = " and ".join(filter(None, (", ".join(done[:-1]), *done[-1:])))
        names = abridge(work.host.name for work in self.works)
        noun = "hypervisors" if len(self.works) > 1 else "hypervisor"
        return f"{what or 'update the drivers of'} the {noun} {names}"


@dataclass(slots=True)
class Progress:
    """What one run has seen.

    :ivar taken: the hosts that were in a wave, whatever became of them.
    :ivar proven: the groups in which a host has passed.
    """

    taken: set[int] = field(default_factory=set)
    failed: set[int] = field(default_factory=set)
    proven: set[tuple[str, str]] = field(default_factory=set)


def find_work(goal: Goal, fleet: Fleet, host: Host, record: HostRecord | None) -> Work | str | None:  # noqa: PLR0911 - one for each reason
    """The host's work, or why it is left as it is; ``None`` if it is up to date."""
    machine = fleet.machines[host.id]
    if host.name in goal.settings.skip:
        return SKIPPED
    if isinstance(machine, Unknown):
        return UNREACHABLE
    installed, request = machine.software.release, goal.request
    packages = goal.is_outdated(machine) or (record is not None and record.needs_packages)
    if not installed:
        return NO_PACKAGES
    if packages and goal.defers_front_ends and machine.software.is_front_end:
        return DEFERRED
    if goal.release is None and (packages or is_older_series(installed, fleet.drivers)):
        return "its packages have to be upgraded first"
    is_due = packages or bool(request.hosts) or record is not None
    reboot = request.reboot and (is_due or machine.needs_reboot)
    drain = reboot or (goal.drains and packages) or (request.drain and is_due)
    drivers = machine.drivers != fleet.drivers and host.state != "offline"
    move = goal.find_move(machine, fleet.drivers, machine.drivers)
    if not (packages or drain or drivers or record or (move and not machine.keeps_former)):
        return None
    work = Work(host, machine, packages, drain, reboot, move)
    return work if goal.may_change(host) else "it is not in the plan"


def list_work(
    goal: Goal, fleet: Fleet, records: Mapping[int, HostRecord]
) -> Iterator[tuple[Host, Work | str | None]]:
    for host in filter(goal.includes, fleet.hosts.values()):
        yield host, find_work(goal, fleet, host, records.get(host.id))


def plan_waves(
    goal: Goal,
    fleet: Fleet,
    records: Mapping[int, HostRecord],
    progress: Progress,
    *,
    alone: Collection[int] = (),
) -> list[Wave]:
    """The remaining waves. The hosts in ``alone`` run front-ends, and share no wave."""
    found = (work for _, work in list_work(goal, fleet, records) if isinstance(work, Work))
    works = [work for work in found if work.host.id not in progress.taken]
    waves, proven = [], {*progress.proven}
    if begun := tuple(work for work in works if work.host.id in records):
        is_resumed = not all(records[work.host.id].error for work in begun)
        waves.append(Wave(begun, "an earlier run left it out of service", is_resumed=is_resumed))
        proven |= {work.group for work in begun}
    groups = grouped((work.group, work) for work in works if work.host.id not in records)
    for (cluster, system), group in groups.items():
        if (cluster, system) not in proven:
            canary = min(group, key=lambda work: _rank_as_canary(work.host, alone))
            group.remove(canary)
            why = f"the canary of the cluster {cluster} with {system}"
            waves.append(Wave((canary,), why, is_canary=True))
    rest = [work for group in groups.values() for work in group]
    shared = [work for work in rest if work.host.id not in alone]
    size = max(1, goal.max_unavailable - len(progress.failed))
    why = f"hypervisors.max_unavailable is {goal.max_unavailable}"
    waves += (Wave(batch, why) for batch in _split(shared, size, fleet))
    waves += (Wave((work,), "it runs a front-end") for work in rest if work.host.id in alone)
    return waves


def _split(works: Iterable[Work], size: int, fleet: Fleet) -> Iterator[tuple[Work, ...]]:
    """Form waves in order. A datastore's last usable bridge waits for a later wave."""
    left, usable = deque(works), _count_bridges(fleet.hosts.values())
    while left:
        batch, postponed, disabled = list[Work](), list[Work](), Counter[str]()
        while left and len(batch) < size:
            work = left.popleft()
            stores = _count_bridges([work.host])
            if any(0 < disabled[store] == usable[store] - 1 for store in stores):
                postponed.append(work)
            else:
                batch.append(work)
                disabled.update(stores)
        left.extendleft(reversed(postponed))
        yield tuple(batch)


def _count_bridges(hosts: Iterable[Host]) -> Counter[str]:
    """Count the bridges that OpenNebula's drivers would use, by datastore."""
    return Counter(
        store for host in hosts if host.state in ("on", "init") for store in host.bridged
    )


def warn_of_bridges(fleet: Fleet, waves: Iterable[Wave]) -> Iterator[str]:
    usable = _count_bridges(fleet.hosts.values())
    for host in {work.host.id: work.host for wave in waves for work in wave.works}.values():
        if stores := [store for store in _count_bridges([host]) if usable[store] == 1]:
            yield (
                f"creating or cloning an image fails while {host.name} is disabled: it is the "
                f"only usable host in the BRIDGE_LIST of {abridge(stores)}. Add a second one"
            )


def _rank_as_canary(host: Host, alone: Collection[int]) -> tuple[bool, bool, bool, int]:
    """A host in service with few VMs, but some: they prove that VMs survive."""
    return host.state != "on", host.id in alone, not host.vms, len(host.vms)


def plan_after(goal: Goal, fleet: Fleet, waves: Collection[Wave], drivers: str) -> list[Wave]:
    """The waves that follow these once a leader has other drivers."""
    machines = {**fleet.machines}
    for work in (work for wave in waves for work in wave.works):
        software = work.machine.software
        if work.packages and goal.release is not None:
            packages = tuple((name, goal.release) for name, _ in software.packages)
            software = replace(software, packages=packages)
        machines[work.host.id] = replace(
            work.machine, software=software, drivers=fleet.drivers, keeps_former=bool(work.move)
        )
    return plan_waves(goal, Fleet(fleet.hosts, machines, drivers), {}, Progress())
