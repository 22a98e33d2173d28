"""Takes the hosts of one wave through their maintenance, phase by phase.

A host is disabled from the first phase to the last. So it gets no new VMs, and never enters the
state ERROR, which starts the hooks that fence it (docs/opennebula.md, "Hypervisors"). A host that
fails a phase leaves the wave, and stays disabled.
"""

import contextlib
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from onebaton.checks.health.evidence import abridge
from onebaton.core.concurrency.parallel import map_limited
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.config.inventory import VerifyConfig
from onebaton.core.errors import (
    DeadlineError,
    InterruptedRunError,
    OnebatonError,
    StepFailedError,
    UnavailableError,
)
from onebaton.core.model.facts import Unknown
from onebaton.core.model.world import Member
from onebaton.maintenance.hypervisors.drain import Capacity, Move
from onebaton.maintenance.hypervisors.model import Inspection, Machine, Vm, vm_id_of
from onebaton.maintenance.hypervisors.ports import HostMachines, HostPool
from onebaton.maintenance.hypervisors.preflight import check_reboot, front_ends_among, members_among
from onebaton.maintenance.hypervisors.record import HostRecord, Records
from onebaton.maintenance.hypervisors.waves import Goal, Wave, Work
from onebaton.upgrade.rollout.steps.step import StepContext, leader_of

#: Hosts whose migrations or canary VMs are watched at a time: ``oned`` serves 15 connections.
CALLERS = 8
POLL_S = 2.0


class Operator(Protocol):
    """What a wave needs from the rest of onebaton."""

    def park(self, node: str) -> None:
        """Take a server out of service; a leader hands over first."""

    def unpark(self, node: str) -> None: ...

    def run_command(self, work: Work, release: str) -> None:
        """Run ``hypervisors.command``; raises StepFailedError."""

    def warn(self, text: str) -> None:
        """Show a warning, and keep it for the report."""


@dataclass(slots=True)
class Maintenance:
    """One attempt at one wave.

    :ivar sound: the hosts on which the latest canary VM of this run has passed.
    :ivar upcoming: the work of the later waves.
    :ivar active: the work of the hosts that have not failed, by id.
    """

    ctx: StepContext
    pool: HostPool
    machines: HostMachines
    operator: Operator
    records: Records
    goal: Goal
    leader: Member
    wave: Wave
    inspections: Mapping[int, Inspection]
    verify: VerifyConfig
    sound: set[int]
    upcoming: Sequence[Work]
    active: dict[int, Work] = field(default_factory=dict)

    def run(self) -> None:
        untouched = {work.host.id for work in self.wave.works} - self.records.hosts.keys()
        self._disable()
        self._try_canaries(untouched)
        self._wait_for_operations()
        unknown = {vm.id for vm in self.pool.list_vms(self.leader) if vm.state == "UNKNOWN"}
        self._drain()
        self._keep_former_drivers(is_installed=False)
        self._upgrade_packages()
        self._keep_former_drivers(is_installed=True)
        self._reboot()
        self._update_drivers(unknown)
        self._run_canaries()
        self._restore()

    def _disable(self) -> None:
        self.active = {work.host.id: work for work in self.wave.works}
        for number, work in self.active.items():
            host = work.host
            earlier = self.records.hosts.setdefault(number, HostRecord(number, host.name, False))
            self.records.update(
                number,
                was_enabled=host.is_enabled or (earlier.was_enabled and host.state == "disabled"),
                is_canary=earlier.is_canary or self.wave.is_canary,
                needs_packages=work.packages,
                error="",
            )
        self.records.save()
        for work in self._select(lambda work: work.host.is_enabled):
            self.pool.set_enabled(self.leader, work.host.id, is_enabled=False)
        if self.wave.is_resumed:
            self.pool.remove_canaries(self.ctx, self.leader)

    def _wait_for_operations(self) -> None:
        """A busy host may never be idle, and new drivers alone do not need that."""
        earlier = {vm.id for vm in self.pool.list_vms(self.leader) if vm.is_busy}

        def is_still_busy(vm: Vm) -> bool:
            if not vm.is_busy:
                earlier.discard(vm.id)
            return vm.id in earlier

        def find(works: Sequence[Work]) -> dict[int, str]:
            disturbed = [work for work in works if work.packages or work.drain]
            others = [work for work in works if not (work.packages or work.drain)]
            busy = self._find_vms(disturbed, lambda vm: vm.is_busy) if disturbed else {}
            return busy | (self._find_vms(others, is_still_busy) if others else {})

        self._wait("running operations", self._select(), find)

    def _drain(self) -> None:
        if not (works := self._select(lambda work: work.drain)):
            return
        hosts = self.pool.list_hosts(self.leader)
        moves = Capacity(hosts, self.pool.list_vms(self.leader, in_full=True)).drain(self.wave)

        def migrate_all(work: Work) -> None:
            for move in moves:
                if move.vm.host == work.host.id:
                    self._migrate(move)

        self._each("draining", works, migrate_all, at_once=CALLERS)

    def _migrate(self, move: Move) -> None:
        target = move.target
        if isinstance(target, str):
            raise StepFailedError(f"{move.vm} cannot be live-migrated: {target}")
        # The API would restart a VM that is not RUNNING on the target, instead of moving it.
        vm = self._wait_for_vm(move.vm)
        if vm.state == "RUNNING" and vm.host == move.vm.host:
            self.ctx.reporter.note(f"migrating {vm} to {target.name}")
            self.pool.migrate(self.leader, vm.id, target.id)
            vm = self._wait_for_vm(vm)
        if vm.is_active and (vm.host == move.vm.host or vm.state != "RUNNING"):
            raise StepFailedError(f"{vm} did not move to {target.name}: {vm.error or vm.state}")

    def _wait_for_vm(self, vm: Vm) -> Vm:
        def poll() -> bool | Pending:
            nonlocal vm
            vm = self.pool.read_vm(self.leader, vm.id)
            return Pending(vm.state) if vm.is_busy else True

        self.ctx.wait_for(str(vm), poll, timeout_s=self.goal.settings.timeout_s, interval_s=1.0)
        return vm

    def _keep_former_drivers(self, *, is_installed: bool) -> None:
        def keep(work: Work) -> None:
            if work.move is not None:
                self.machines.keep_former_drivers(
                    self.leader, work.machine, work.move, is_installed=is_installed
                )

        due = self._select(lambda w: bool(w.move) and (w.packages or not w.machine.keeps_former))
        self._each("keeping the former drivers working on", due, keep, at_once=CALLERS)

    def _upgrade_packages(self) -> None:
        def outdated() -> list[Work]:
            return self._select(lambda work: work.packages)

        def judge(machine: Machine) -> str:
            if not self.goal.is_outdated(machine):
                return ""
            found = ", ".join(f"{name} {version}" for name, version in machine.software.packages)
            return f"after the package step it has {found}"

        self._each("listing the QEMU processes of", outdated(), self._record_processes)
        warned: dict[str, list[str]] = {}
        self._each("upgrading the packages of", outdated(), partial(self._install, warned))
        for warning, names in warned.items():
            self.operator.warn(f"{abridge(names)}: {warning}")
        self._fail(self._examine(outdated(), judge))
        self._wait("running operations", outdated(), self._restart_idle)

    def _restart_idle(self, works: Sequence[Work]) -> dict[int, str]:
        """A disabled host still runs scheduled actions and backups, which a restart would break.

        No host waits for another, because it may be busy again by then. Returns the busy ones.
        """
        busy = self._find_vms(works, lambda vm: vm.is_busy)
        idle = [work for work in works if work.host.id not in busy]
        self._each("restarting libvirt on", idle, self._restart_libvirt)
        return busy

    def _record_processes(self, work: Work) -> None:
        if self.records.hosts[work.host.id].processes is None:
            now, processes = self.ctx.clock.now(), self.machines.list_processes(work.machine)
            self.records.update(work.host.id, processes=processes, listed_at=now)

    def _install(self, warned: dict[str, list[str]], work: Work) -> None:
        release = self.goal.release_for(work.machine)
        if self.goal.settings.command:
            self.operator.run_command(work, release)
            return
        packages = self.inspections[work.host.id].packages
        for warning in self.machines.install(work.machine, release, packages):
            warned.setdefault(warning, []).append(work.host.name)

    def _restart_libvirt(self, work: Work) -> None:
        """The same QEMU processes must run afterwards, except where a user has ended one."""
        self.machines.restart_libvirt(work.machine)
        record, now = self.records.hosts[work.host.id], self.machines.list_processes(work.machine)

        def is_excused(domain: str) -> bool:
            vm = vm_id_of(domain)
            if vm is None:
                return False
            return self.pool.read_vm(self.leader, vm).operated_at >= int(record.listed_at)

        changed = (name for name, was in (record.processes or {}).items() if now.get(name) != was)
        if lost := [name for name in changed if not is_excused(name)]:
            raise StepFailedError(f"QEMU has ended or was restarted: {abridge(lost)}")
        self.records.update(work.host.id, needs_packages=False, processes=None)

    def _reboot(self) -> None:
        def due() -> list[Work]:
            return self._select(lambda work: work.reboot)

        def judge(machine: Machine) -> str:
            return "it has not gone down" if machine.needs_reboot else ""

        # One at a time, and in this thread: each changes the quorum for the next.
        for work in due():
            self._fail({work.host.id: _attempt(self._park_front_ends, work)})
        self._each("rebooting", due(), self._reboot_if_empty)
        self._wait("the reboot", due(), partial(self._examine, judge=judge))
        for work in self._select(lambda work: bool(self.records.hosts[work.host.id].front_ends)):
            self._fail({work.host.id: _attempt(self._unpark_front_ends, work)})

    def _park_front_ends(self, work: Work) -> None:
        world, domains = self.ctx.observe(), self.machines.list_processes(work.machine)
        for finding in check_reboot(world, work, domains):
            raise StepFailedError(f"{finding.what}: {finding.evidence}")
        names = {*self.records.hosts[work.host.id].front_ends, *front_ends_among(world, domains)}
        self.records.update(work.host.id, front_ends=tuple(sorted(names)))
        self.records.save()
        for member in sorted(members_among(world, domains), key=lambda m: not m.is_leader):
            self.operator.park(member.host.name)
            self.leader = leader_of(self.ctx.observe())

    def _reboot_if_empty(self, work: Work) -> None:
        parked = self.records.hosts[work.host.id].front_ends
        if running := self.machines.list_processes(work.machine).keys() - parked:
            raise StepFailedError(f"it was not rebooted, because it still runs {abridge(running)}")
        self.machines.reboot(work.machine)

    def _unpark_front_ends(self, work: Work) -> None:
        names = self.records.hosts[work.host.id].front_ends
        self.machines.start_domains(work.machine, names)
        for member in members_among(self.ctx.observe(), names):
            self.ctx.frontends.wait_ready(member.host, timeout_s=self.ctx.timeouts.boot_s)
            self.operator.unpark(member.host.name)
        self.records.update(work.host.id, front_ends=())

    def _update_drivers(self, unknown: set[int]) -> None:
        """This also proves that the leader's drivers run with the host's packages.

        :param unknown: the VMs that had the state UNKNOWN before the maintenance.
        """

        def monitored() -> list[Work]:
            return self._select(lambda work: work.host.state != "offline")

        def judge(machine: Machine) -> str:
            if machine.drivers == release:
                return ""
            return f"after the copy it has the drivers of {machine.drivers or 'no release'}"

        def find_silent(works: Sequence[Work]) -> Mapping[int, str]:
            hosts = (self.pool.read_host(self.leader, work.host.id) for work in works)
            silent = {
                host.id: host.error or "it has sent none"
                for host in hosts
                if host.error or host.reported_at <= int(restarts[host.id])
            }
            lost = self._find_vms(works, lambda vm: vm.state == "UNKNOWN" and vm.id not in unknown)
            return {**lost, **silent}

        if not monitored():
            return
        self._announce("updating the drivers of", monitored())
        release = self.machines.read_drivers(self.leader)
        restarts = self.machines.update_drivers(self.leader, [work.host for work in monitored()])
        self._fail({host: error for host, error in restarts.items() if isinstance(error, str)})
        self._fail(self._examine(monitored(), judge))
        self._wait("a monitoring report", monitored(), find_silent, timeout_s=self.verify.timeout_s)

    def _try_canaries(self, untouched: Collection[int]) -> None:
        """A canary that fails on an unchanged host says nothing about its upgrade.

        The next waves' hosts are tried at the same time. Only a success is remembered for them,
        because that can excuse no later failure.
        """
        own = [work for work in self._list_canary_hosts() if work.host.id in untouched]
        errors = {}
        if works := [work for work in own if work.host.id not in self.sound]:
            later = (w for w in self.upcoming if w.host.is_enabled and self._template_of(w))
            works += [w for w in later if w.host.id not in self.sound][: -len(works) % CALLERS]
            self._announce("trying a canary VM before the upgrade on", works)
            found = map_limited(partial(_attempt, self._run_canary), works, at_once=CALLERS)
            errors = {work.host.id: error for work, error in zip(works, found, strict=True)}
        for work in own:
            self.records.update(work.host.id, canary_before=errors.get(work.host.id, ""))
        self.records.save()

    def _run_canaries(self) -> None:
        def run(work: Work) -> None:
            error, before = _attempt(self._run_canary, work), self.records.hosts[work.host.id]
            if error and not before.canary_before:
                raise StepFailedError(error)
            if error:
                self.operator.warn(
                    f"the upgrade of {work.host.name} is untested: the canary VM failed there "
                    f"before it too ({before.canary_before}). Check the host, and the template "
                    f"{self._template_of(work)}"
                )

        self._each("starting a canary VM on", self._list_canary_hosts(), run, at_once=CALLERS)

    def _list_canary_hosts(self) -> list[Work]:
        # After a rollback, VM ids are given out again. A canary could get that of a VM which was
        # created since the cut, and would destroy its disks.
        if self.records.is_rolling_back:
            return []
        return self._select(lambda work: self._was_enabled(work) and bool(self._template_of(work)))

    def _template_of(self, work: Work) -> str:
        usual = self.verify.template if work.host.driver != "lxc" else None
        return self.goal.settings.templates.get(work.host.cluster) or usual or ""

    def _run_canary(self, work: Work) -> None:
        template = self._template_of(work)
        self.sound.discard(work.host.id)
        if not self.pool.run_canary(self.ctx, self.leader, work.host, template):
            self.operator.warn(
                f"no canary VM ran in the cluster {work.host.cluster}: the template {template} is "
                "for other clusters; see hypervisors.templates"
            )
        self.sound.add(work.host.id)

    def _restore(self) -> None:
        self.ctx.require_lock()
        for number, work in self.active.items():
            # An operator may have taken it offline meanwhile.
            is_disabled = self.pool.read_host(self.leader, number).state == "disabled"
            if is_disabled and self._was_enabled(work):
                self.pool.set_enabled(self.leader, number, is_enabled=True)
            del self.records.hosts[number]
        self.records.save()

    # What the phases share

    def _was_enabled(self, work: Work) -> bool:
        return self.records.hosts[work.host.id].was_enabled

    def _select(self, which: Callable[[Work], bool] = lambda _work: True) -> list[Work]:
        return [*filter(which, self.active.values())]

    def _announce(self, what: str, works: Iterable[Work]) -> None:
        self.ctx.require_lock()
        self.ctx.reporter.progress(f"{what} {abridge(work.host.name for work in works)}")

    def _each(
        self, what: str, works: Sequence[Work], act: Callable[[Work], None], *, at_once: int = 0
    ) -> None:
        if works:
            self._announce(what, works)
            errors = map_limited(lambda w: _attempt(act, w), works, at_once=at_once or len(works))
            self._fail({work.host.id: error for work, error in zip(works, errors, strict=True)})

    def _fail(self, errors: Mapping[int, str]) -> None:
        """Take the hosts with an error out of the wave, and save the records of all."""
        for number, error in errors.items():
            if error:
                self.records.update(number, error=error, processes=None)
                self.ctx.reporter.warn(f"{self.active.pop(number).host.name} has failed: {error}")
        if errors:
            self.records.save()

    def _wait(
        self,
        what: str,
        works: Sequence[Work],
        find: Callable[[Sequence[Work]], Mapping[int, str]],
        *,
        timeout_s: float | None = None,
    ) -> None:
        """Wait until ``find`` has no reason for any host; those left at the deadline fail."""
        timeout_s = timeout_s or self.goal.settings.timeout_s
        left: Mapping[int, str] = {work.host.id: "the leader does not answer" for work in works}

        def poll() -> bool | Pending:
            nonlocal left
            try:
                left = find(self._select(lambda work: work.host.id in left)) if left else {}
            except UnavailableError as error:
                left = dict.fromkeys(left, error.summary)
                raise
            reasons = (f"{self.active[number].host.name}: {why}" for number, why in left.items())
            return Pending(next(reasons)) if left else True

        with contextlib.suppress(DeadlineError):
            self.ctx.wait_for(what, poll, timeout_s=timeout_s, interval_s=POLL_S)
        self._fail({n: f"waited {timeout_s:g} s for {what}: {why}" for n, why in left.items()})

    def _examine(self, works: Sequence[Work], judge: Callable[[Machine], str]) -> dict[int, str]:
        found = self.machines.examine(self.leader, [work.host for work in works]) if works else {}
        reasons = {n: m.reason if isinstance(m, Unknown) else judge(m) for n, m in found.items()}
        return {number: reason for number, reason in reasons.items() if reason}

    def _find_vms(self, works: Sequence[Work], which: Callable[[Vm], bool]) -> dict[int, str]:
        """One such VM for each host that has any, or that one is migrating from."""
        vms = [*filter(which, self.pool.list_vms(self.leader))]
        return {
            host.id: f"{vm} is {vm.state}"
            for host in (self.pool.read_host(self.leader, w.host.id) for w in works if vms)
            for vm in vms
            if vm.host == host.id or vm.id in host.vms
        }


def _attempt(act: Callable[[Work], None], work: Work) -> str:
    """The error as one text; empty after a success."""
    try:
        act(work)
    except InterruptedRunError:
        raise
    except OnebatonError as error:
        return error.summary
    return ""
