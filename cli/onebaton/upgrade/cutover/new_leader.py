"""The first server of the new generation: letting it lead, or stopping it if it never has."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import OnebatonError, StepFailedError, UnavailableError, ZoneRefusal
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.node import NodeState, SshTarget
from onebaton.core.model.zone import RaftState, Server
from onebaton.upgrade.cutover.downtime import Downtime
from onebaton.upgrade.cutover.phase import has_written
from onebaton.upgrade.rollout.steps.proof import require_stopped_and_masked
from onebaton.upgrade.rollout.steps.step import StepContext

POLL_S = 0.05
#: Two polls have to fit into one term of a candidate, which lasts a second or more.
SLOWEST_POLL_S = 0.3
#: Seconds to wait until the new server leads. Its election takes about one.
LEAD_S = 15.0
#: Seconds to wait until a candidate accepts a heartbeat. It refuses one at most: if it has begun a
#: new election since its term was read.
HEARTBEAT_S = 5.0


@dataclass(frozen=True, slots=True)
class NewLeader:
    ctx: StepContext
    host: SshTarget
    server: Server
    downtime: Downtime

    def read_facts(self) -> FrontEndFacts:
        return self.ctx.frontends.facts(self.host)

    def is_leading(self) -> bool:
        """Whether the new server leads.

        The server is asked on its own node, because a firewall may block its API for this machine,
        but not for clients.
        """
        own = self.ctx.cutover.standby.held_status(self.host)
        return own is not None and own.state is RaftState.LEADER

    def prepare_election(self) -> None:
        """Let the stand-by's election timeout pass while the old servers are stopped.

        It reads its server list when it becomes a candidate. So a heartbeat makes it a follower
        first; one election timeout later it is a candidate again, and waits for its release.
        """

        def poll() -> bool | Pending:
            own = self.ctx.cutover.standby.held_status(self.host)
            if own is None:
                raise StepFailedError(
                    f"the stand-by on {self.host.name} does not answer",
                    resolution=f"Read /var/log/one/oned.log on {self.host.name}.",
                )
            return self._send_heartbeat(own.term + 1)

        self.ctx.wait_for(
            f"{self.server.name} to accept a heartbeat",
            poll,
            timeout_s=HEARTBEAT_S * self.ctx.deadline_factor,
            interval_s=POLL_S,
        )
        self.ctx.cutover.standby.pause_election(self.host, server=self.server)

    def start(self) -> None:
        """Start the new server, and end its warm-up by an empty heartbeat."""
        with self.downtime.timed("new server started"):
            self.ctx.require_lock()
            self.ctx.cutover.standby.start(self.host)
            self.ctx.frontends.service.start(self.host, timeout_s=self.ctx.timeouts.start_s)
            own = self.ctx.api.raft_status(self.server.endpoint)
            if own.state is RaftState.FOLLOWER:
                self.ctx.api.heartbeat(self.server.endpoint, own.term + 1)

    def wait_until_leading(self) -> None:
        """Wait until the new server leads.

        If it became a candidate with its old server list, it cannot win, and a heartbeat makes it
        retry. The heartbeat is sent only after two polls found a candidate in the same term,
        because it would make a newly elected leader step down.
        """
        previous_term: int | None = None

        def poll() -> bool | Pending:
            nonlocal previous_term
            own = self.ctx.api.raft_status(self.server.endpoint)
            term = own.term if own.state is RaftState.CANDIDATE else None
            if term is not None and term == previous_term:
                self._send_heartbeat(term + 1)
                term = None
            previous_term = term
            return True if own.state is RaftState.LEADER else Pending(own.state.name.lower())

        # A slow machine is a candidate for longer, also in an election that it wins.
        factor = self.ctx.deadline_factor
        with self.downtime.timed("new server leads"):
            self.ctx.wait_for(
                f"{self.server.name} to lead",
                poll,
                timeout_s=LEAD_S * factor,
                interval_s=min(POLL_S * factor, SLOWEST_POLL_S),
            )

    def _send_heartbeat(self, term: int) -> bool | Pending:
        """Send a heartbeat; pending if the server's term has risen meanwhile."""
        try:
            self.ctx.cutover.standby.heartbeat(self.host, term)
        except ZoneRefusal as error:
            return Pending(error.message)
        return True

    def stop_unless_served(self, *, never_released: bool) -> None:
        """Stop the new server; raise if it leads, has led, or is unreachable and may have led."""
        remedy = (
            "Run the same command again to resume, or 'onebaton rollback' to "
            "restore the old generation."
        )
        try:
            if not never_released and (self.is_leading() or self._has_written()):
                raise StepFailedError(f"{self.server.name} leads the new zone", resolution=remedy)
            stop_and_mask_all(self.ctx, [self.host])
        except OnebatonError as error:
            if never_released:
                return
            # A machine that the platform no longer has will never serve.
            there = (n for n in self.ctx.platform.nodes() if n.state is not NodeState.VANISHED)
            is_gone = all(node.spec.name != self.host.name for node in there)
            if isinstance(error, UnavailableError) and is_gone:
                return
            raise
        if not never_released and self._has_written():
            # Only the new server has these writes, so it keeps serving.
            self.ctx.cutover.standby.start(self.host)
            raise StepFailedError(f"{self.server.name} has accepted writes", resolution=remedy)
        # Mark the cut as abandoned: if this run dies now, the old servers start by themselves,
        # although the new server was released.
        with suppress(OnebatonError):
            self.ctx.cutover.auto_restart.abort_cut(self.host)

    def _has_written(self) -> bool:
        return has_written(self.downtime.record, self.read_facts())


def stop_and_mask_all(ctx: StepContext, hosts: Sequence[SshTarget]) -> None:
    """Stop and mask ``oned`` on these machines, and check that it is stopped.

    SIGKILL is used, because a candidate ignores SIGTERM (docs/opennebula.md, "Elections"), and a
    server that will not serve again has nothing to finish.

    :raises StepFailedError: if one of them still runs or holds the virtual IP.
    :raises UnavailableError: if one of them is unreachable: it may still serve.
    """
    # cut_off_leader itself checks that oned and the virtual IP are gone. The facts are only a
    # second check, because they need MariaDB, which may be what has failed.
    on_all(hosts, lambda host: ctx.frontends.service.cut_off_leader(host, drain_s=0.0))
    for host, facts in on_each(hosts, ctx.frontends.facts).items():
        if isinstance(facts, FrontEndFacts):
            require_stopped_and_masked(host, facts)


def forget(ctx: StepContext, new: Sequence[SshTarget]) -> None:
    """Remove the new nodes' databases, then the cut-over's record; warn of unreachable nodes."""
    for host, answer in on_each(new, ctx.cutover.copies.discard).items():
        if isinstance(answer, OnebatonError):
            ctx.reporter.warn(f"{host.name} keeps its copy of the zone: {answer.message}")
    ctx.cutover_note.forget()
