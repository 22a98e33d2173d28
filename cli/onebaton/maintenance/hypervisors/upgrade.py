"""One run over the hosts: observes them, plans the waves, and enforces the limit of failures."""

import contextlib
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from onebaton.checks.health.evidence import abridge
from onebaton.core.concurrency.parallel import map_limited
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.config.inventory import VerifyConfig
from onebaton.core.errors import (
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UsageError,
)
from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.world import Member, World
from onebaton.core.ports import Reporter
from onebaton.core.util.plural import plural
from onebaton.maintenance.hypervisors import preflight
from onebaton.maintenance.hypervisors.drain import Capacity, check_drains
from onebaton.maintenance.hypervisors.maintenance import CALLERS, POLL_S, Maintenance, Operator
from onebaton.maintenance.hypervisors.model import Fleet, Host, Inspection, Machine
from onebaton.maintenance.hypervisors.ports import HostMachines, HostPool
from onebaton.maintenance.hypervisors.record import HostRecord, Records
from onebaton.maintenance.hypervisors.waves import (
    DEFERRED,
    SKIPPED,
    Goal,
    Progress,
    Wave,
    Work,
    list_work,
    plan_waves,
)
from onebaton.upgrade.rollout.steps.step import StepContext, leader_of

#: Hosts that the pre-flight logs in to at a time.
INSPECTED_AT_ONCE = 25


@dataclass(slots=True)
class FleetUpgrade:
    """``retry_command`` is the command that resumes the run.

    Each observation lists all hosts. A machine is examined once, and again in its wave.
    """

    pool: HostPool
    machines: HostMachines
    records: Records
    goal: Goal
    verify: VerifyConfig
    reporter: Reporter
    retry_command: str
    accepted: Collection[str] = ()
    fleet: Fleet = field(default_factory=lambda: Fleet({}, {}, ""))
    #: The hosts on which the latest canary VM has passed. The parts of one run share it.
    sound: set[int] = field(default_factory=set)
    _leader: Member | None = None
    _progress: Progress = field(default_factory=Progress)
    _inspections: dict[int, Inspection] = field(default_factory=dict)
    _reused: dict[int, Inspection] = field(default_factory=dict)

    def reuse(self, earlier: Self) -> None:
        """Judge what ``earlier`` has just read on the hosts, without reading it again."""
        self.fleet, self._reused = earlier.fleet, earlier._inspections

    def observe(self, world: World) -> None:
        leader, named = _require_serving(world), self.goal.request.hosts
        self._leader, hosts = leader, {host.id: host for host in self.pool.list_hosts(leader)}
        if missing := {*named} - {host.name for host in hosts.values()}:
            raise UsageError(
                f"--host: the zone has no hypervisor {abridge(missing)}",
                resolution="List them: onebaton hypervisors status",
            )
        if self.fleet.hosts:
            # A host that was added since has had no pre-flight.
            known = {number: host for number, host in hosts.items() if number in self.fleet.hosts}
            self.fleet = replace(self.fleet, hosts=known)
        elif hosts:
            self.reporter.progress(f"examining {plural(len(named or hosts), 'hypervisor')}")
            self.fleet = Fleet(hosts, {}, self.machines.read_drivers(leader))
            self._examine(leader, filter(self.goal.includes, hosts.values()))
        self.records.hosts = {n: r for n, r in self.records.hosts.items() if n in hosts}

    def _examine(self, leader: Member, hosts: Iterable[Host]) -> None:
        found = self.machines.examine(leader, [*hosts])
        self.fleet = replace(self.fleet, machines={**self.fleet.machines, **found})

    def wait_for_interrupted(self, ctx: StepContext, world: World) -> None:
        """A killed run may have left a host in the middle of its reboot."""

        def poll() -> bool | Pending:
            self._examine(leader_of(world), hosts)
            machines = ((host.name, self.fleet.machines[host.id]) for host in hosts)
            down = [name for name, m in machines if isinstance(m, Unknown)]
            return Pending(abridge(down)) if down else True

        hosts = [self.fleet.hosts[record.id] for record in self._unfinished() if not record.error]
        if hosts:
            what, timeout_s = "the hosts of the interrupted run", self.goal.settings.timeout_s
            with contextlib.suppress(DeadlineError):
                ctx.wait_for(what, poll, timeout_s=timeout_s, interval_s=POLL_S)

    def plan(self, world: World) -> list[Wave]:
        inspected = self._inspections.items() if self.goal.request.reboot else ()
        alone = {n for n, found in inspected if preflight.members_among(world, found.domains)}
        return plan_waves(self.goal, self.fleet, self.records.hosts, self._progress, alone=alone)

    def check(self, world: World, others: Iterable[Finding] = ()) -> None:
        """Raise RefusedError for these findings, or else for those of the pre-flight."""
        refuse_if_any(
            world.zone.name,
            [*others] or self.run_preflight(world),
            retry_command=self.retry_command,
        )

    def run_preflight(self, world: World) -> list[Finding]:
        """Check all hosts, also those that have to wait for ``finalize``."""
        goal = replace(self.goal, defers_front_ends=False)
        found = (work for _, work in list_work(goal, self.fleet, self.records.hosts))
        works = [w for w in found if isinstance(w, Work) and (w.packages or w.reboot)]
        outdated = [work for work in works if work.packages]
        findings = [*preflight.check_skipped(goal.settings.skip, self.fleet)]
        findings += preflight.check_systems(outdated, goal.release or "")
        if findings:
            return findings
        if works:
            self.reporter.progress(f"checking {plural(len(works), 'hypervisor')} as root")
            inspections = map_limited(self._inspect, works, at_once=INSPECTED_AT_ONCE)
            self._inspections = dict(zip((w.host.id for w in works), inspections, strict=True))
        named = {work.host.name: self._inspections[work.host.id] for work in works}
        findings += preflight.check_inspections(named)
        findings += preflight.check_sudoers(named, self.accepted)
        parked = [name for record in self._unfinished() for name in record.front_ends]
        for work in works:
            if work.reboot:
                domains = named[work.host.name].domains
                findings += preflight.check_reboot(world, work, domains, returning=parked)
        return [*findings, *self._check_drains(world, self.plan(world))]

    def list_side_effects(self) -> list[str]:
        hosts = self.fleet.hosts
        named = {hosts[n].name: found for n, found in self._inspections.items() if n in hosts}
        return [*preflight.list_side_effects(named)]

    def _inspect(self, work: Work) -> Inspection:
        if work.host.id in self._reused:
            return self._reused[work.host.id]
        is_simulated = work.packages and not self.goal.settings.command
        release = self.goal.release_for(work.machine) if is_simulated else ""
        return self.machines.inspect(work.machine, release or None)

    def _check_drains(self, world: World, waves: Sequence[Wave]) -> Iterator[Finding]:
        if any(work.drain for wave in waves for work in wave.works):
            hosts = (self._as_restored(host) for host in self.fleet.hosts.values())
            vms = self.pool.list_vms(leader_of(world), in_full=True)
            yield from check_drains(Capacity(hosts, vms), waves)

    def _as_restored(self, host: Host) -> Host:
        """A host of an earlier run is in the first wave, and takes VMs after it."""
        record = self.records.hosts.get(host.id)
        is_back = record is not None and record.was_enabled and host.id not in self._progress.taken
        return replace(host, state="on") if is_back else host

    def execute(self, operator: Operator, ctx: StepContext, world: World, wave: Wave) -> None:
        """Take one wave, without the hosts that have stopped answering since the plan."""
        leader, progress = leader_of(world), self._progress
        self._examine(leader, (work.host for work in wave.works))
        works = tuple(w for w in wave.works if isinstance(self.fleet.machines[w.host.id], Machine))
        wave = replace(wave, works=works)
        refuse_if_any(
            world.zone.name, [*self._check_drains(world, [wave])], retry_command=self.retry_command
        )
        Maintenance(
            ctx=ctx,
            pool=self.pool,
            machines=self.machines,
            operator=operator,
            records=self.records,
            goal=self.goal,
            leader=leader,
            wave=wave,
            inspections=self._inspections,
            verify=self.verify,
            sound=self.sound,
            upcoming=[
                work
                for later in self.plan(world)
                for work in later.works
                if work.host.id not in wave.ids
            ],
        ).run()
        progress.taken |= {*wave.ids}
        progress.failed |= {*wave.ids} & self.records.hosts.keys()
        progress.proven |= {work.group for work in works if work.host.id not in progress.failed}
        failed = [self.records.hosts[number] for number in sorted(progress.failed)]
        is_grave = any(record.is_canary or record.front_ends for record in failed)
        tolerated = min(self.goal.settings.max_failures, self.goal.max_unavailable - 1)
        if is_grave or len(failed) > tolerated:
            raise self._explain(failed, "; the run has stopped")

    def protect_deferred(self, world: World) -> None:
        """Keep the old drivers on each front-end that keeps its old packages."""
        for host, work in list_work(self.goal, self.fleet, self.records.hosts):
            machine = self.fleet.machines[host.id]
            if not isinstance(machine, Machine) or not machine.software.is_front_end:
                continue
            move = self.goal.find_move(machine, machine.software.release)
            if work == DEFERRED:
                self.machines.hold_drivers(leader_of(world), machine, move)
            elif work == SKIPPED and self.goal.is_outdated(machine):
                # It may be skipped because root cannot log in there.
                try:
                    self.machines.hold_drivers(leader_of(world), machine, move)
                except OnebatonError as error:
                    self.reporter.warn(f"{host.name} may lose its old drivers: {error.message}")

    def release_former_drivers(self) -> list[str]:
        """Remove what was kept for drivers that cannot run again; return the warnings."""
        if (leader := self._leader) is None:
            return []

        def is_due(number: int, machine: Machine) -> bool:
            has_just_kept = self.goal.find_move(machine, machine.drivers) is not None
            is_kept = machine.keeps_former or (has_just_kept and number in self._progress.taken)
            return is_kept and self.goal.find_move(machine, self.fleet.drivers) is None

        def release(machine: Machine) -> str:
            try:
                self.machines.release_former_drivers(leader, machine)
            except OnebatonError as error:
                return (
                    f"{machine.ssh.name} still has the sudo rules of its former drivers: "
                    f"{error.message}. To retry: onebaton hypervisors upgrade"
                )
            return ""

        found = self.fleet.machines.items()
        due = [one for n, one in found if isinstance(one, Machine) and is_due(n, one)]
        return [*filter(None, map_limited(release, due, at_once=CALLERS))]

    def list_left(self) -> tuple[str, ...]:
        names, details = defaultdict[str, list[str]](list), dict[str, str]()
        for host, work in list_work(self.goal, self.fleet, self.records.hosts):
            if isinstance(work, str):
                names[work].append(host.name)
                if isinstance(machine := self.fleet.machines[host.id], Unknown):
                    details.setdefault(work, f" ({machine.reason})")
        return tuple(
            f"not upgraded: {abridge(hosts)}: {why}{details.get(why, '')}"
            for why, hosts in names.items()
        )

    def count_done(self) -> int:
        return len(self._progress.taken - self._progress.failed)

    def find_failure(self) -> StepFailedError | None:
        """Return the error for the hosts that are still out of service after the last wave."""
        unfinished = self._unfinished()
        return self._explain(unfinished) if unfinished else None

    def _unfinished(self) -> list[HostRecord]:
        goal, found = self.goal, []
        for record in self.records.hosts.values():
            host = self.fleet.hosts[record.id]
            is_own = (
                goal.includes(host)
                and goal.may_change(host)
                and host.name not in goal.settings.skip
            )
            if is_own and (goal.release is not None or not record.needs_packages):
                found.append(record)
        return found

    def _explain(self, failed: Sequence[HostRecord], ending: str = "") -> StepFailedError:
        parked = [name for record in failed for name in record.front_ends]
        return StepFailedError(
            f"the upgrade has failed on {abridge(record.name for record in failed)}{ending}",
            details=[
                *(f"{record.name}: {record.error or 'it was interrupted'}" for record in failed),
                *(f"the front-end {name} may still be parked" for name in parked),
            ],
            resolution="A failed host stays disabled. Repair it, then resume, which enables it "
            f"again: {self.retry_command}. {preflight.SKIP}",
        )


def can_reach_hosts(world: World) -> bool:
    leader = world.leader
    return bool(leader and leader.facts) and world.quorum.holds and not world.cutting


def _require_serving(world: World) -> Member:
    if not can_reach_hosts(world):
        raise RefusedError(
            "the hypervisors are reached through the leader, and none serves and answers over ssh",
            details=[str(world.quorum), *(f"{name}: {why}" for name, why in world.unseen.items())],
            resolution="Check `onebaton status`.",
        )
    return leader_of(world)
