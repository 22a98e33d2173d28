"""The new servers in a rollback: stopping them, finding their last write, starting them again."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Self

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.errors import DeadlineError, OnebatonError, RefusedError, UnavailableError
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.facts import FrontEndFacts, LogPosition
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.model.zone import Server, majority
from onebaton.machines.node.database.object_xml import UNREACHABLE_ENDPOINTS
from onebaton.upgrade.cutover.restart import start_servers, wait_until_serving
from onebaton.upgrade.rollout.steps.hand_over import DRAIN_S
from onebaton.upgrade.rollout.steps.proof import leads
from onebaton.upgrade.rollout.steps.step import StepContext, host_named

#: Errors of an unreachable machine.
UNREACHABLE = (UnavailableError, DeadlineError)


def find_reachable(
    ctx: StepContext, world: World, record: CutoverRecord, names: Sequence[str]
) -> tuple[SshTarget, ...]:
    """Return the named new machines that are reachable.

    :raises RefusedError: if the unreachable ones might keep serving.
    """
    new = tuple(host_named(world, name) for name in names)
    leading = {record.node, *(m.host.name for m in world.members if m.is_leader)}
    answers = on_each(new, ctx.frontends.facts)
    lost = [host for host, answer in answers.items() if isinstance(answer, UNREACHABLE)]
    if any(host.name in leading for host in lost) or len(lost) >= majority(len(new)):
        listed = ", ".join(host.name for host in lost)
        raise RefusedError(
            f"{listed} cannot be reached and may serve the new zone: nothing was changed",
            details=["the writes of two generations that lead at once could not be merged"],
            resolution=f"Recover {listed}, or remove its machine on the platform if it is "
            "lost; then run the same command.",
        )
    for host in lost:
        ctx.reporter.warn(
            f"{host.name} cannot be reached; when it comes back, stop and mask "
            "opennebula.service there: it would depose the old leader"
        )
    return tuple(host for host in new if host not in lost)


@dataclass(frozen=True, slots=True)
class NewGeneration:
    """The new zone as its database lists it, which works even if no server answers.

    :param hosts: all reachable new machines, including those that have not joined.
    :param servers: the zone's servers; empty if no database can be read.
    """

    ctx: StepContext
    hosts: tuple[SshTarget, ...]
    servers: tuple[Server, ...]

    @classmethod
    def read(
        cls, ctx: StepContext, hosts: Sequence[SshTarget], sources: Sequence[SshTarget]
    ) -> Self:
        """Read the new zone's list of servers from the first of ``sources``.

        :param sources: the machines that have the new database, the newest first.
        """
        listed: Sequence[Server] = ()
        with suppress(OnebatonError):
            listed = ctx.frontends.raft.stored_zone(sources[0]).servers if sources else ()
        # A stand-by lists servers that do not exist.
        return cls(
            ctx, (*hosts,), (*(s for s in listed if s.endpoint not in UNREACHABLE_ENDPOINTS),)
        )

    @property
    def members(self) -> dict[Server, SshTarget]:
        return {s: host for s in self.servers for host in self.hosts if host.address == s.address}

    def find_leader(self) -> SshTarget | None:
        """Return the machine of the new leader; ``None`` if no new server leads.

        :raises RefusedError: if the leader cannot be reached over ssh, and so cannot be stopped.
        """
        for server in self.servers:
            if leads(self.ctx, server):
                if server not in self.members:
                    raise RefusedError(
                        f"{server.name} leads the new zone now, and cannot be reached over ssh",
                        resolution="Recover its machine, then run the same command again.",
                    )
                return self.members[server]
        return None

    def stop_and_mask(self, leader: SshTarget | None) -> None:
        """Stop and mask all reachable new servers. From here on, no write is acknowledged."""
        if self.hosts:
            first = leader or self.hosts[0]
            others = [host for host in self.hosts if host != first]
            self.ctx.frontends.service.freeze(first, others, drain_s=DRAIN_S)

    def find_complete(self, preferred: SshTarget | None) -> SshTarget | None:
        """Find a stopped server whose tables hold every acknowledged write; else ``None``.

        A leader acknowledges a write once a majority has logged it, and the leader has applied it.
        """
        answers = on_each([*self.members.values()], self.ctx.frontends.raft.log_position)
        logs = {host: log for host, log in answers.items() if isinstance(log, LogPosition)}
        if len(logs) < majority(len(self.servers)):
            return None
        # The harmless marks were cleared, so a server with a mark may lack a write.
        trusted = [host for host, log in logs.items() if log.passed_over is None]

        def rank(host: SshTarget) -> tuple[int, bool, bool]:
            return logs[host].last_applied, host in trusted, host == preferred

        newest = max(logs, key=rank)
        is_all_applied = all(log.last_index <= logs[newest].last_applied for log in logs.values())
        if not trusted or not (is_all_applied or len(logs) == len(self.servers)):
            return None
        if (source := max(trusted, key=rank)) != newest:
            self.ctx.frontends.raft.ship_log(newest, source)
        return source

    def list_unparked(self) -> dict[Server, SshTarget]:
        facts = on_each([*self.members.values()], self.ctx.frontends.facts)
        parked = {h for h, f in facts.items() if isinstance(f, FrontEndFacts) and f.parked_at}
        return {server: host for server, host in self.members.items() if host not in parked}

    def restart(self) -> None:
        started = [*start_servers(self.ctx, self.list_unparked(), "new")]
        wait_until_serving(self.ctx, self.servers, started, started[0].id)
