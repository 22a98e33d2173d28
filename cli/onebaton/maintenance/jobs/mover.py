"""Keeps the operator's cron jobs and timers on the generation that leads.

The place of the jobs follows from each observation, so every command corrects it, also after an
interrupted one. They are stopped on one generation before they are started on the other.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import OnebatonError, StepFailedError
from onebaton.core.model.node import SshTarget, machine_of
from onebaton.core.model.world import World
from onebaton.core.ports import Reporter
from onebaton.maintenance.jobs.adapter import SshJobs
from onebaton.maintenance.jobs.rules import list_runners
from onebaton.upgrade.rollout.progress import RolloutRecord


@dataclass
class JobMover:
    jobs: SshJobs
    reporter: Reporter
    #: Whether each machine runs the jobs, as far as this run has switched it.
    _runs: dict[SshTarget, bool] = field(default_factory=dict)
    #: By address: the adopted machines that this run has seen as servers.
    _adopted: dict[str, SshTarget] = field(default_factory=dict)
    _failures: dict[SshTarget, OnebatonError] = field(default_factory=dict)

    def follow_leader(self, world: World, rollout: RolloutRecord | None) -> None:
        """Move the jobs to the leader. This raises no error: the next step may be urgent."""
        self._adopted |= {m.host.address: m.host for m in world.members if m.node is None}
        if (leader := world.leader) is None or world.cutting:
            return
        runners = list_runners(world, leader, rollout.build if rollout else None)
        others = [n.host for n in world.nodes if n.spec.name in world.node_facts]
        others += [member.host for member in world.members]
        if leader.node is not None:
            others += self._list_adopted(world, rollout)
        self._stop((host for host in others if host not in runners), leader.host)
        answering = {member.host for member in world.members if member.facts is not None}
        self._start(host for host in runners if host in answering)

    def require_started(self, resume_command: str) -> None:
        if self._failures:
            raise StepFailedError(
                f"the cron jobs and timers were not started on {_name(self._failures)}",
                details=[error.summary for error in self._failures.values()],
                resolution=f"The zone is running. Correct that, then: {resume_command}",
            )

    def _list_adopted(self, world: World, rollout: RolloutRecord | None) -> Iterator[SshTarget]:
        """List the adopted machines, including those that have left the zone."""
        nodes = {node.spec.address for node in world.nodes}
        former = [
            *(rollout.stranger_hosts if rollout else ()),
            *(machine_of(server, world.nodes) for server in world.kept_servers),
        ]
        machines = {host.address: host for host in former} | self._adopted
        return (host for address, host in machines.items() if address not in nodes)

    def _stop(self, hosts: Iterable[SshTarget], leader: SshTarget) -> None:
        due = [host for host in dict.fromkeys(hosts) if self._runs.get(host, True)]
        if not due:
            return
        self.reporter.progress(f"making sure that no cron job or timer runs on {_name(due)}")
        answers = on_each(due, lambda host: self.jobs.stop(host, leader))
        self._runs |= dict.fromkeys(due, False)
        for host, answer in answers.items():
            if isinstance(answer, OnebatonError):
                self.reporter.warn(
                    f"the cron jobs and timers of {host.name} were not stopped, and may run beside "
                    f"those of {leader.name} (docs/inventory.md): {answer.message}"
                )
        if stopped := [host for host, answer in answers.items() if answer is True]:
            self.reporter.note(f"stopped the cron jobs and timers on {_name(stopped)}")

    def _start(self, hosts: Iterable[SshTarget]) -> None:
        answers = on_each([host for host in hosts if not self._runs.get(host)], self.jobs.start)
        self._failures = {host: error for host, error in answers.items() if error is not None}
        self._runs |= dict.fromkeys(answers.keys() - self._failures.keys(), True)


def _name(hosts: Iterable[SshTarget]) -> str:
    return ", ".join(host.name for host in hosts)
