"""The old servers in a cut-over: stopping them, and restoring them in a rollback."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Self

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.errors import StepFailedError
from onebaton.core.model.cutover import CutoverRecord
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.model.zone import Server
from onebaton.upgrade.cutover.downtime import Downtime
from onebaton.upgrade.cutover.restart import start_servers, wait_until_serving
from onebaton.upgrade.cutover.single import remove_change_log, route_vips_back
from onebaton.upgrade.rollout.steps.hand_over import DRAIN_S
from onebaton.upgrade.rollout.steps.proof import wait_one_vip_holder
from onebaton.upgrade.rollout.steps.step import StepContext, host_of


@dataclass(frozen=True, slots=True)
class OldGeneration:
    ctx: StepContext
    servers: Mapping[Server, SshTarget]
    leader: Server

    @classmethod
    def of(cls, ctx: StepContext, record: CutoverRecord, world: World) -> Self:
        servers = {server: host_of(world, server) for server in record.zone.servers}
        return cls(ctx, servers, next(s for s in servers if s.id == record.leader_id))

    @property
    def hosts(self) -> list[SshTarget]:
        return [*self.servers.values()]

    @property
    def source(self) -> SshTarget:
        """The leader's machine, whose database holds every acknowledged write."""
        return self.servers[self.leader]

    def stop_and_mask(self, downtime: Downtime) -> None:
        """Stop and mask all old servers. From here on, no write is acknowledged."""
        others = tuple(host for host in self.hosts if host != self.source)
        with downtime.timed("old servers stopped and masked"):
            self.ctx.frontends.service.freeze(self.source, others, drain_s=DRAIN_S)

    def record_last_index(self, downtime: Downtime) -> int:
        with downtime.timed("last record known"):
            index = self._last_index()
            downtime.save(replace(downtime.record, cut_index=index))
        return index

    def _last_index(self) -> int:
        """Index of the old leader's last applied record, which covers all acknowledged writes."""
        found = on_all(self.hosts, self.ctx.frontends.raft.log_position)
        ours = found[self.source]
        ahead = [
            f"{host.name}: index {theirs.last_applied} applied, term {theirs.term}"
            for host, theirs in found.items()
            if theirs.last_applied > ours.last_applied or theirs.term > ours.term
        ]
        if ahead:
            name = self.source.name
            raise StepFailedError(
                f"{name} was the leader, but other databases hold records that it lacks",
                details=[f"{name}: index {ours.last_applied} applied, term {ours.term}", *ahead],
                resolution="Run the same command again to make a new plan.",
            )
        if ours.last_index > ours.last_applied:
            self.ctx.role.require_all_applied(self.source)
        return ours.last_applied

    def restore(self) -> None:
        """Start the old generation, and wait until it serves."""
        ctx, old = self.ctx, self.servers
        started = start_servers(ctx, old, "old")
        route_vips_back(ctx, old)
        leader = wait_until_serving(ctx, [*old], [*started], self.leader.id)
        on_each(list(started.values()), ctx.cutover.auto_restart.cancel_auto_restart)
        remove_change_log(ctx, old)
        if leader in started:
            wait_one_vip_holder(ctx, old[leader])
        else:
            # Its machine could not be reached to stop or start it: it has never stopped.
            ctx.reporter.warn(f"{old[leader].name} leads, and its machine cannot be inspected")
        ctx.role.announce()


def name_servers(servers: Sequence[Server]) -> str:
    return ", ".join(f"{server.name} (server {server.id})" for server in servers)
