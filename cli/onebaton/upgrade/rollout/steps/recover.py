"""The step that ends the outage of a new zone whose second server has failed.

Of two servers both are needed, and a new zone passes through that state. If the second one fails,
the leader waits for it with every write, until its API hangs; the server cannot even be deleted
(docs/opennebula.md, "A leader without a quorum").

The leader's log has every acknowledged write, because no majority of two is without it. So it is
restarted as the zone's only server, over ssh, and the second server joins again later.
"""

from contextlib import suppress
from dataclasses import dataclass

from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import RaftState, Server
from onebaton.upgrade.rollout.steps.proof import wait_leads_alone, write_once
from onebaton.upgrade.rollout.steps.step import (
    REPLAN_REMEDY,
    Step,
    StepContext,
    desired_nodes,
    host_of,
)

#: A leader that applies no record of its log in this many seconds has no quorum.
STALLED_S = 2.0


def find_recovery(world: World) -> "Recover | None":
    """The step for a zone of two without a quorum, or for its only server if that does not lead."""
    match world.members:
        case (only,) if _is_idle(only) and only.facts is not None and not only.facts.oned_masked:
            return Recover(only.server, None)
        case (first, second) if (leader := world.stalled_leader) is not None:
            return Recover(leader.server, (second if leader is first else first).server)
    return None


def _is_idle(member: Member) -> bool:
    """Whether a server neither leads nor runs without Raft, as a bootstrap's first one does."""
    return member.raft is None or member.raft.state in (RaftState.FOLLOWER, RaftState.CANDIDATE)


@dataclass(frozen=True, slots=True)
class Recover(Step):
    """Restart a leader that has lost its quorum as the zone's only server.

    :param failed: the second server; ``None`` if it was removed already.
    """

    is_urgent = True
    server: Server
    failed: Server | None

    @property
    def id(self) -> str:
        return f"recover:{self.server.name}"

    def __str__(self) -> str:
        without = f" without {self.failed.name}, which has failed" if self.failed else " alone"
        return f"restore the quorum: {self.server.name} leads{without}"

    def check(self, ctx: StepContext, world: World) -> bool:
        """Refuse if another server might lead, or if the zone does accept writes.

        This machine may merely be unable to reach the second server.
        """
        if self.failed is None:
            return False
        others = [
            n for n, f in world.node_facts.items() if f.oned_active and not f.has_no_voting_peers
        ]
        if others:
            raise RefusedError(
                f"oned runs on {', '.join(others)}, outside of the zone",
                details=["stop and mask opennebula.service there"],
            )
        second = next(m.facts for m in world.members if m.server == self.failed)
        is_seen_down = second is not None and not second.oned_active
        if not is_seen_down and not _is_stalled(ctx, host_of(world, self.server)):
            raise RefusedError(
                f"{self.server.name} may still have a quorum", resolution=REPLAN_REMEDY
            )
        return True

    def apply(self, ctx: StepContext, world: World) -> None:
        """Stop the failed server, and restart the leader without it.

        A machine that does not answer is destroyed while the leader starts: its ``oned`` might come
        back and force elections. It cannot win one, because its log lacks the last record.
        """
        failed = next(m for m in world.members if m.server == self.failed)
        is_stopped = False
        if failed.facts is not None:
            with suppress(OnebatonError):
                ctx.frontends.service.cut_off_leader(failed.host, drain_s=0.0)
                is_stopped = True
        ctx.require_lock()
        ctx.frontends.service.restart_alone(host_of(world, self.server), self.server)
        if not is_stopped:
            ctx.platform.apply(desired_nodes(ctx.platform.nodes(), gone={failed.host.name}))

    def verify(self, ctx: StepContext, world: World) -> None:
        host = host_of(world, self.server)
        ctx.frontends.service.start(host, timeout_s=ctx.timeouts.start_s)
        wait_leads_alone(ctx, host)
        ctx.role.announce()


def _is_stalled(ctx: StepContext, leader: SshTarget) -> bool:
    """Whether the leader's database has records that it does not apply, after a test write."""
    before = ctx.frontends.raft.log_position(leader)
    if before.last_index == before.last_applied:
        with suppress(OnebatonError):
            write_once(ctx, ctx.vip_endpoint)
    ctx.clock.sleep(STALLED_S * ctx.deadline_factor)
    after = ctx.frontends.raft.log_position(leader)
    return before.last_applied == after.last_applied < after.last_index
