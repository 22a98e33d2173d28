"""Machines over ssh in a simulated cluster, behind :class:`onebaton.core.ports.FrontEnds`."""

import itertools
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from tests.fakes.simulated.machines import Checksums, FakeFrontEnds, raise_freeze_errors
from tests.fakes.simulated.raft import Oned

from onebaton.core.errors import DeadlineError, OnebatonError, StepFailedError, UnavailableError
from onebaton.core.model.facts import LogPosition, WaitingState
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.core.model.zone import RaftState, Server

if TYPE_CHECKING:
    from tests.fakes.simulated.cluster import SimulatedCluster

#: The table that clients' records go to.
TRAFFIC = "template_pool"
#: How long a comparison waits for the next record.
LOOKS, LOOK_S = 15, 0.1


class SimulatedFrontEnds(FakeFrontEnds):
    """The machines over ssh; each change takes its time and may be the tool's last."""

    def __init__(self, cluster: "SimulatedCluster") -> None:
        super().__init__(cluster.machines, started=cluster.started, ended=cluster.ended)
        self._cluster = cluster

    def wait_ready(self, host: SshTarget, *, timeout_s: float) -> None:
        deadline = self._cluster.clock.now() + timeout_s
        while not self._is_ready(host):
            if self._cluster.clock.now() >= deadline:
                raise DeadlineError(
                    f"timed out waiting for {host.name} to be ready", resolution="Look at it."
                )
            self._cluster.clock.sleep(1.0)

    def _is_ready(self, host: SshTarget) -> bool:
        try:
            self._asked("wait_ready", host)
        except UnavailableError:
            return False
        return True

    def copy_secrets(self, source: SshTarget, targets: Sequence[SshTarget]) -> None:
        for target in targets:
            with self._cluster.change(f"copy_secrets {target.name}", after_s=0.2):
                super().copy_secrets(source, [target])
                if (oned := self._cluster.raft.oneds.get(target.name)) is not None:
                    oned.secrets = self.machines[target.name].secrets
                elif target.name in self._cluster.faults.other_secrets:
                    self.machines[target.name].secrets = "oneadmin:another"

    def seed(self, source: SshTarget, targets: Sequence[SshTarget], *, timeout_s: float) -> None:
        self._check_seed(source, targets)
        for target in targets:
            with self._cluster.change(f"drop {target.name}"):
                machine = self._asked("seed", target)
                self._refuse_running(machine, target)
                machine.database, machine.seed, machine.enabled = None, None, False
        for target in targets:
            with self._cluster.change(f"load {target.name}", after_s=1.0):
                super().seed(source, [target], timeout_s=timeout_s)
                self._cluster.terms.pop(target.name, None)
                if target.name in self._cluster.faults.bad_seed:
                    self.damage(target.name)

    def damage(self, name: str) -> None:
        """A row is lost, and no log index tells."""
        database = self.machines[name].database
        assert database is not None
        database.tables[TRAFFIC].popitem()

    def ship_log(
        self,
        source: SshTarget,
        target: SshTarget,
        *,
        up_to: int | None = None,
        keep_list: bool = False,
    ) -> int:
        with self._cluster.change(f"ship_log {target.name}", before_s=0.2):
            return super().ship_log(source, target, up_to=up_to, keep_list=keep_list)

    def checksums_at_equal_index(
        self, one: SshTarget, other: SshTarget
    ) -> tuple[tuple[LogPosition, Checksums], tuple[LogPosition, Checksums]]:
        """Each takes its snapshot when it comes to the next index, if one comes in time."""
        machines = {host: self._database(self._asked("wait", host), host) for host in (one, other)}
        goal = 1 + max(database.applied for database in machines.values())
        taken: dict[SshTarget, tuple[LogPosition, Checksums]] = {}
        for _ in range(LOOKS):
            for host, database in machines.items():
                if database.applied >= goal and host not in taken:
                    taken[host] = self.table_checksums(host)
            if len(taken) == len(machines):
                break
            self._cluster.clock.sleep(LOOK_S)
        ours, theirs = (taken.get(host) or self.table_checksums(host) for host in (one, other))
        if ours[0].last_applied != theirs[0].last_applied:
            return (ours[0], {}), (theirs[0], {})
        return ours, theirs

    def configure(
        self,
        host: SshTarget,
        *,
        server_id: int,
        election_timeout_ms: int,
        servers: Sequence[Server] = (),
    ) -> None:
        with self._cluster.change(f"configure {host.name}"):
            super().configure(
                host,
                server_id=server_id,
                election_timeout_ms=election_timeout_ms,
                servers=servers,
            )

    def reaches(self, source: SshTarget, target: SshTarget) -> bool:
        there = super().reaches(source, target)
        return there and self._cluster.reaches(source.name, target.name)

    def create_database(self, host: SshTarget) -> None:
        with self._cluster.change(f"create_database {host.name}"):
            super().create_database(host)

    def set_password(self, host: SshTarget, user: str, password: Secret) -> None:
        with self._cluster.change(f"set_password {host.name}"):
            super().set_password(host, user, password)

    def start(self, host: SshTarget, *, timeout_s: float) -> None:
        with self._cluster.change(f"start {host.name}", before_s=5.0):
            super().start(host, timeout_s=timeout_s)
            if host.name in self._cluster.faults.bad_apply:
                self.damage(host.name)
        self._wait_started(host, self._cluster.raft.is_open, timeout_s)

    def start_waiting(
        self, host: SshTarget, server: Server, *, term: int, future: Sequence[Server] = ()
    ) -> None:
        with self._cluster.change(f"start_waiting {host.name}", after_s=0.3):
            super().start_waiting(host, server, term=term, future=future)
            oned = self._cluster.raft.oneds.get(host.name)
            if oned is not None:
                self._cluster.keeper.hold(oned, term if future else max(term, oned.term))
            if host.name in self._cluster.faults.bad_apply:
                self.damage(host.name)

    def start_held(self, host: SshTarget, *, leads: bool, **_: object) -> None:
        with self._cluster.change(f"start_held {host.name}", after_s=0.3):
            super().start_held(host)
            if (oned := self._cluster.raft.oneds.get(host.name)) is not None:
                self._cluster.keeper.hold(oned, max(1, oned.term), leads=leads)

    def start_held_solo(self, host: SshTarget) -> None:
        with self._cluster.change(f"start_held_solo {host.name}", after_s=0.3):
            super().start_held_solo(host)
            self._cluster.keeper.suspend(host.name)

    def wait_admissible(
        self, host: SshTarget, *, timeout_s: float, meanwhile: Callable[[], object] = lambda: None
    ) -> None:
        machine, looks = self._asked("wait_admissible", host), itertools.count(1)
        if self._cluster.keeper.is_suspended(host.name):
            return

        def has_started(_oned: Oned) -> bool:
            if machine.waiting is WaitingState.STARTING and next(looks) % 20 == 0:
                meanwhile()
            return machine.waiting is not WaitingState.STARTING

        try:
            self._wait_started(host, has_started, timeout_s)
        except (DeadlineError, StepFailedError):
            self.cut_off_leader(host, drain_s=0.0)
            raise
        super().wait_admissible(host, timeout_s=timeout_s)

    def _wait_started(
        self, host: SshTarget, is_done: Callable[[Oned], bool], timeout_s: float
    ) -> None:
        clock, oneds = self._cluster.clock, self._cluster.raft.oneds
        deadline = clock.now() + timeout_s
        while host.name in oneds and not is_done(oneds[host.name]):
            if clock.now() >= deadline:
                raise DeadlineError(f"oned on {host.name} did not start within {timeout_s:g} s")
            clock.sleep(0.5)
        if host.name not in oneds:
            self._asked("wait", host)
            raise StepFailedError(f"oned on {host.name} exited during startup")

    def admit(self, host: SshTarget, *, term: int) -> None:
        with self._cluster.change(f"admit {host.name}"):
            super().admit(host, term=term)
            self._cluster.raft.oneds[host.name].is_gated = False

    def restart_alone(self, host: SshTarget, server: Server) -> None:
        with self._cluster.change(f"restart_alone {host.name}", after_s=0.3):
            super().restart_alone(host, server)

    def note_known(self, host: SshTarget, servers: Sequence[Server]) -> None:
        with self._cluster.change(f"note_known {host.name}"):
            super().note_known(host, servers)

    def stop(self, host: SshTarget, *, mask: bool, timeout_s: float) -> None:
        with self._cluster.change(f"stop {host.name}", after_s=0.3 if mask else 6.0):
            super().stop(host, mask=mask, timeout_s=timeout_s)

    def note_parked(self, host: SshTarget, at: float | None) -> None:
        with self._cluster.change(f"note_parked {host.name}"):
            super().note_parked(host, at)

    def _end(self, machine, host: SshTarget, *, cut_off: bool) -> None:
        if not machine.stuck:
            self._cluster.drivers.outlive(machine)
        super()._end(machine, host, cut_off=cut_off)

    def cut_off_leader(self, host: SshTarget, *, drain_s: float) -> None:
        with self._cluster.change(f"cut_off_leader {host.name}", after_s=0.3):
            self._cluster.drivers.commit(host, drain_s)
            oned = self._cluster.raft.oneds.get(host.name)
            if oned is not None and oned.state is RaftState.LEADER:
                self._cluster.raft.replicate(oned)  # what is in flight, while it drains
            super().cut_off_leader(host, drain_s=drain_s)

    def freeze(self, leader: SshTarget, others: Sequence[SshTarget], *, drain_s: float) -> None:
        """The machines one after the other, and the tool may die between them."""
        errors: list[OnebatonError] = []
        for host in (leader, *others):
            with self._cluster.change(f"freeze {host.name}", after_s=0.1):
                oned = self._cluster.raft.oneds.get(host.name)
                if oned is not None and oned.state is RaftState.LEADER:
                    self._cluster.raft.replicate(oned)
                try:
                    self._cluster.drivers.commit(host, drain_s if host == leader else 0.0)
                    super().freeze(host, [], drain_s=drain_s)
                except OnebatonError as error:
                    errors.append(error)
        raise_freeze_errors(errors)
