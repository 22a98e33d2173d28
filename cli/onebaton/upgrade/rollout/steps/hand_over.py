"""The step that stops the old leader, and has a chosen server elected."""

from dataclasses import dataclass, replace
from functools import partial

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import DeadlineError, RefusedError, StepFailedError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import Quorum, RaftState, Server
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.files import FileHandOver
from onebaton.upgrade.rollout.steps.prediction import stopped_member
from onebaton.upgrade.rollout.steps.proof import (
    leads,
    require_parity,
    wait_has_record,
    wait_one_vip_holder,
    wait_write_through,
    write_once,
)
from onebaton.upgrade.rollout.steps.step import (
    Preparing,
    Step,
    StepContext,
    host_of,
    member_named,
    preparing,
    require_leads,
)
from onebaton.zone.localfiles.surveying import Machines

#: How long the old leader accepts no new requests before it is killed. In that time all earlier
#: requests reach every follower (12 to 18 ms a record), so that no follower is ahead of the chosen
#: server.
DRAIN_S = 0.2
#: How many records the chosen server may lack when the drain begins. That many records reach it
#: during the drain.
IN_SYNC_RECORDS = 8
#: The other servers are asked whether they lead only after this time, to spare the election.
ELECTED_S = 3.0


class OtherLeaderError(DeadlineError):
    """Another server than the chosen one has won the election, and the zone serves."""


@dataclass(frozen=True, slots=True)
class HandOver(Step):
    """Kill the old leader, so that the chosen server wins the one election of a roll.

    OpenNebula has no call that transfers leadership. SIGKILL loses no data, and is quicker than a
    stop, which refuses requests at once but takes 6 s. The step releases the virtual IP and the
    lock, as a stop would. The old leader is masked and stays listed, for a later step to
    retire, restart or park.
    """

    stage = "handed-over"
    from_server: Server
    to_server: str

    @property
    def id(self) -> str:
        return f"hand-over:{self.from_server.id}:{self.from_server.name}:{self.to_server}"

    def __str__(self) -> str:
        old = self.from_server
        return f"hand over from server {old.id} ({old.name}) to {self.to_server}"

    def quorum_during(self, situation: Situation) -> Quorum:
        is_stopped = situation.handing_over is not None
        return situation.quorum if is_stopped else situation.quorum.stopping()

    def world_after(self, situation: Situation) -> World:
        def moved(member: Member) -> Member:
            if member.server.id == self.from_server.id:
                return stopped_member(member)
            is_next = member.server.name == self.to_server
            raft = member.raft and replace(
                member.raft,
                state=RaftState.LEADER if is_next else RaftState.FOLLOWER,
                term=member.raft.term + 1,
            )
            facts = member.facts and replace(member.facts, holds_vip=is_next)
            return replace(member, health=Health.HEALTHY, raft=raft, lag=0, facts=facts)

        return replace(situation.world, members=tuple(moved(m) for m in situation.world.members))

    def find_next_release(self, world: World) -> str:
        return member_named(world, self.to_server).version or ""

    def compare(self, ctx: StepContext, world: World) -> None:
        """Refuse unless all databases are equal, and copy the leader's local files.

        The databases are compared once more, because the last of the old ones is lost with the old
        leader. A server that fails to apply a record marks it as applied anyway, and an earlier run
        that found a difference may simply have been started again.
        """
        if self._is_begun(ctx, world):
            return
        new, old_host = member_named(world, self.to_server), host_of(world, self.from_server)
        require_parity(ctx, old_host, new.host)
        others = [m.host for m in world.members if m.host not in (old_host, new.host)]
        on_all(others, partial(require_parity, ctx, new.host))
        ctx.role.require_in_sync(with_tables=True)
        ctx.mover.collect(Machines.of(world, old_host))
        self._files(ctx, world).copy_ahead()

    def _files(self, ctx: StepContext, world: World) -> FileHandOver:
        new = member_named(world, self.to_server).host
        return FileHandOver(ctx.mover, host_of(world, self.from_server), new, is_follower=True)

    def _is_begun(self, ctx: StepContext, world: World) -> bool:
        """Whether an earlier run has stopped the old leader, so that only the election is left."""
        if leads(ctx, member_named(world, self.to_server).server):
            return True
        old = ctx.frontends.facts(host_of(world, self.from_server))
        return old.oned_masked and not old.oned_active and not old.holds_vip

    def check(self, ctx: StepContext, world: World) -> bool:
        """Refuse unless the old server leads, and all others receive its records."""
        if self._is_begun(ctx, world):
            return False
        ctx.role.require_in_sync(with_tables=False)
        # A stalled follower looks healthy until something is written.
        write_once(ctx, ctx.vip_endpoint)
        index = require_leads(ctx, self.from_server).log_index
        for member in world.members:
            wait_has_record(ctx, member.server, index)
        new = member_named(world, self.to_server)
        ahead = require_leads(ctx, self.from_server)
        own = ctx.api.raft_status(new.server.endpoint)
        if own.term != ahead.term:
            raise RefusedError(
                f"{self.to_server} is in term {own.term}, the leader in {ahead.term}"
            )
        # Refuse instead of waiting: meanwhile the maintenance window may close.
        if ahead.log_index - own.log_index > ctx.gates.max_lag_records:
            raise RefusedError(
                f"{self.to_server} is {ahead.log_index - own.log_index} records behind"
            )
        return True

    def apply(self, ctx: StepContext, world: World) -> None:
        """Wait until the chosen server has nearly all of the log, then kill the old leader."""
        files = self._files(ctx, world)
        with preparing(ctx, member_named(world, self.to_server).host):
            files.copy_logs()
            files.copy_ahead()
        with ctx.guard.quiesce(world, self.find_next_release(world)) as look:
            files.catch_up(lambda: look() | ctx.guard.hold_results())
            self._wait_in_sync(ctx, world)
            ctx.require_no_stop()
            ctx.frontends.service.cut_off_leader(host_of(world, self.from_server), drain_s=DRAIN_S)
            files.reveal()

    def _wait_in_sync(self, ctx: StepContext, world: World) -> None:
        """Servers do not vote for a candidate whose log is behind theirs.

        The next attempt would take a whole election timeout.
        """
        endpoint = member_named(world, self.to_server).server.endpoint

        def read_lag() -> int:
            ahead = require_leads(ctx, self.from_server)
            return ahead.log_index - ctx.api.raft_status(endpoint).log_index

        def poll() -> bool | Pending:
            if (lag := read_lag()) <= IN_SYNC_RECORDS:
                # The waits may have taken long enough for another run to take the lock.
                ctx.require_lock_now()
                if (lag := read_lag()) <= IN_SYNC_RECORDS:
                    return True
            # On busy machines, the probe's full rate can keep a follower behind for minutes.
            ctx.emit(Preparing(is_over=False))
            return Pending(f"{lag} records behind")

        ctx.wait_for(
            f"{self.to_server} to catch up with {self.from_server.name}",
            poll,
            timeout_s=ctx.timeouts.catch_up_s,
            interval_s=0.1,
        )

    def verify(self, ctx: StepContext, world: World) -> str | None:
        new = member_named(world, self.to_server)
        if (winner := self._wait_for_leader(ctx, world)) != new:
            prove_nothing_lost(ctx, host_of(world, self.from_server), winner.host)
            ctx.reporter.warn(
                f"{winner.server.name} was elected; {self.from_server.name} stays stopped"
            )
            raise OtherLeaderError(
                f"{winner.server.name} leads instead of {self.to_server}",
                resolution="The zone serves. Run the same command again to resume.",
            )
        wait_write_through(ctx, "the virtual IP", ctx.vip_endpoint)
        wait_one_vip_holder(ctx, new.host)
        proved = prove_nothing_lost(ctx, host_of(world, self.from_server), new.host)
        ctx.role.announce()
        ctx.mover.gather_on(Machines.of(world, new.host))
        if proved is not None:
            self._files(ctx, world).copy_logs()
        return proved

    def _wait_for_leader(self, ctx: StepContext, world: World) -> Member:
        """Start the old leader again if no server is elected.

        Perhaps another server failed during the hand-over: with the old one there is a majority.
        """
        new, began = member_named(world, self.to_server), ctx.clock.monotonic()
        others = [m for m in world.members if m.server not in (new.server, self.from_server)]

        def poll() -> Member | Pending:
            asked = (new, *others) if ctx.clock.monotonic() - began > ELECTED_S else (new,)
            return next((m for m in asked if leads(ctx, m.server)), Pending("no server leads"))

        try:
            return ctx.wait_for(
                f"{self.to_server} to lead", poll, timeout_s=ctx.timeouts.election_s, interval_s=0.1
            )
        except DeadlineError:
            ctx.reporter.warn(f"no server leads: {self.from_server.name} is started again")
            old = host_of(world, self.from_server)
            ctx.frontends.service.start(old, timeout_s=ctx.timeouts.start_s)
            raise


def prove_nothing_lost(ctx: StepContext, old: SshTarget, new: SshTarget) -> str | None:
    """Check that the new leader's log has the last record that the old leader applied.

    Then it has all acknowledged writes: in Raft, logs that share a record share all before it. The
    old leader's database still answers, as only its ``oned`` was killed.

    :returns: ``None`` if the old machine cannot be asked.
    :raises StepFailedError: if the record is missing. The old server is parked then, so that no
        later rollout destroys its machine.
    """
    try:
        last = ctx.frontends.raft.log_position(old).last_applied
        reached = ctx.frontends.raft.log_position(new).last_applied
        details = [f"{old.name} applied record {last}, {new.name} only {reached}"]
        if reached >= last:
            # There is nothing to ship, but ship_log refuses if the new leader has a different
            # record at this index.
            ctx.frontends.raft.ship_log(new, old, up_to=last)
            return "no acknowledged write lost"
    except (UnavailableError, DeadlineError) as error:
        ctx.reporter.warn(f"it is not known whether a write was lost: {error.message}")
        return None
    except RefusedError as error:
        details = [error.message, *error.details]
    ctx.frontends.service.note_parked(old, ctx.clock.now())
    dump = f"mariadb-dump --single-transaction {ctx.config.database.name}"
    raise StepFailedError(
        f"{new.name} lacks writes that {old.name} had acknowledged",
        details=details,
        resolution=f"Only the database on {old.name} has these writes. Save it before you run any "
        f"other command, as root on that machine: {dump} "
        f"> FILE. {old.name} was parked, so that no rollout destroys it. To resume, drop its "
        f"database, then `onebaton unpark {old.name}`, and run the same command again.",
    )
