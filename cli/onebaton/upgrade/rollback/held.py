"""The old servers before a rollback's downtime: running, but unable to elect a leader.

They are waiting servers (``node/service/keep_waiting.sh``), and keep their own ids and settings.
A server without Raft is suspended instead (``node/service/keep_solo.sh``).
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Self

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import DeadlineError, StepFailedError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import majority
from onebaton.upgrade.cutover.downtime import timed, wait_first_write
from onebaton.upgrade.cutover.new_leader import LEAD_S, POLL_S, stop_and_mask_all
from onebaton.upgrade.cutover.old_generation import OldGeneration
from onebaton.upgrade.cutover.single import route_vips_back
from onebaton.upgrade.rollback.ports import Reversal
from onebaton.upgrade.rollout.steps.admission import FIRST_TERM
from onebaton.upgrade.rollout.steps.proof import leads


@dataclass(frozen=True, slots=True)
class HeldServers:
    """The old servers that run as stand-bys until the old leader is released.

    :param hosts: the held machines; empty if the old servers have to start in the downtime.
    """

    old: OldGeneration
    hosts: tuple[SshTarget, ...] = ()

    @classmethod
    def start(cls, old: OldGeneration, new: Sequence[SshTarget], reversal: Reversal) -> Self:
        """Start the old servers as stand-bys, if they can be held.

        Raises an error if fewer than a majority start; the new generation still serves then.
        """
        ctx, service = old.ctx, old.ctx.frontends.service
        if old.leader.is_solo:
            return cls._start_solo(old)
        # The only server of a Raft zone needs no vote, so no firewall could keep it from leading.
        if len(old.hosts) == 1:
            return cls(old)
        if lacking := [
            h.name for h, can in on_all(old.hosts, reversal.can_hold).items() if not can
        ]:
            names = ", ".join(lacking)
            ctx.reporter.warn(f"the old servers start in the downtime: {names} cannot use nftables")
            return cls(old)
        # The old leader's machine may still have the decision of an earlier cut.
        ctx.cutover.auto_restart.open_decision(old.source)
        serving = [*(host.address for host in new), *(vip.address for vip in ctx.vips)]

        def hold(host: SshTarget) -> None:
            service.start_held(host, leads=host == old.source, serving=serving)
            service.wait_admissible(host, timeout_s=ctx.timeouts.start_s)

        ctx.reporter.progress("starting the old servers as stand-bys")
        errors = {host: error for host, error in on_each(old.hosts, hold).items() if error}
        ready = tuple(host for host in old.hosts if host not in errors)
        for host, error in errors.items():
            if len(ready) < majority(len(old.hosts)):
                raise error
            ctx.reporter.warn(f"{host.name} is not held as a stand-by: {error.message}")
        ready = ready if old.source in ready else ()
        stop_and_mask_all(ctx, [host for host in old.hosts if host not in ready])
        return cls(old, ready)

    @classmethod
    def _start_solo(cls, old: OldGeneration) -> Self:
        """Start an old server without Raft as a stand-by.

        If it cannot be held, it starts in the downtime instead. The proofs have started it before.
        """
        ctx, service = old.ctx, old.ctx.frontends.service
        ctx.cutover.auto_restart.open_decision(old.source)
        ctx.reporter.progress("starting the old server as a stand-by")
        service.start_held_solo(old.source)
        try:
            service.wait_admissible(old.source, timeout_s=ctx.timeouts.start_s)
        except (StepFailedError, DeadlineError) as error:
            ctx.reporter.warn(
                f"the old server starts in the downtime: {error.message}. For the reason, run "
                f"there: journalctl -u 'onebaton-waiting-*'"
            )
            return cls(old)
        return cls(old, (old.source,))

    @property
    def keeps_old_quotas(self) -> bool:
        """Whether the held servers miss a late change of the default quotas.

        A server without Raft does not miss it, because it restarts for such a change.
        """
        return bool(self.hosts) and not self.old.leader.is_solo

    def admit_followers(self) -> None:
        """Admit the held followers.

        That is safe: only the old leader would call them, and it cannot before it is released.
        """
        admit = partial(self.old.ctx.frontends.service.admit, term=FIRST_TERM)
        on_all([host for host in self.hosts if host != self.old.source], admit)

    def wait_until_serving(self) -> None:
        """Wait until the released old leader leads and accepts a write.

        A timeout is ignored. If a held server has ended, the caller repairs that when it starts all
        old servers.
        """
        if not self.hosts:
            return
        ctx, leader = self.old.ctx, self.old.leader
        with suppress(DeadlineError), timed(ctx, "rolling back", "old leader serves"):
            ctx.wait_for(
                f"{leader.name} to lead",
                lambda: leads(ctx, leader) or Pending("it does not lead yet"),
                timeout_s=LEAD_S * ctx.deadline_factor,
                interval_s=POLL_S,
            )
            route_vips_back(ctx, self.old.servers)
            wait_first_write(ctx)
