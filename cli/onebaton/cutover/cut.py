"""Cut over: stop the old generation for good, and let a new server with the next release lead.

This is the most dangerous step. At every moment:

* no write is acknowledged after the old servers were stopped, and every write acknowledged before
  is in the new leader's database;
* two generations never lead at once, and two machines never hold the virtual IP;
* any failure takes the cut-over back as long as the new server cannot have won its election; once
  it has led, only ``onebaton rollback`` does;
* if this run dies and is not repeated, one generation starts to serve again by itself: the new one
  if it was released in time, otherwise the old one.

The zone takes no writes until the new server leads. So everything in between is short, waits in
small intervals, and reports how long it took.
"""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NoReturn

from onebaton.cutover.premigration import SETTINGS
from onebaton.cutover.prepare import hold, require_warm_parity, server_to_be, start_followers
from onebaton.cutover.rollback import (
    OldServers,
    arm_auto_restart,
    bring_back,
    forget,
    old_servers,
    stop_for_good,
    wait_first_write,
)
from onebaton.errors import (
    DeadlineError,
    OnebatonError,
    RefusedError,
    StepFailedError,
    UnavailableError,
    ZoneRefusal,
)
from onebaton.model import (
    CutoverPhase,
    CutoverRecord,
    FrontEndFacts,
    LogPosition,
    NodeState,
    PremigrationStage,
    Quorum,
    RaftState,
    Server,
    SshTarget,
    World,
)
from onebaton.parallel import meanwhile, on_all, on_each
from onebaton.ports import Clock, Reporter
from onebaton.rollout.progress import kept_generation
from onebaton.rollout.situation import (
    STANDBY_OUTAGE_S,
    CutWay,
    Situation,
    allowed_outage_s,
    stage_of,
)
from onebaton.rollout.steps.hand_over import DRAIN_S
from onebaton.rollout.steps.proof import (
    leads,
    require_parity_before_start,
    ship_until_caught_up,
    wait_one_vip_holder,
)
from onebaton.rollout.steps.step import (
    SOME_TIME,
    Step,
    StepContext,
    booted,
    host_named,
    leading_alone,
    require_leads,
    servers_to_come,
    spec_named,
    stopped,
    with_facts,
)
from onebaton.views import StepRow
from onebaton.waiting import Pending

#: Seconds between two looks at the new server.
LOOK_S = 0.05
#: Seconds to wait until the new server leads. Its election takes about one.
LEAD_S = 15.0
#: Seconds to wait until a candidate accepts a heartbeat. It refuses one at most: if it has begun a
#: new election since its term was read.
HEARTBEAT_S = 5.0
#: Stands for the digest of the secrets on a machine that does not answer.
SOME_SECRETS = "unknown"
#: Stages in which a stand-by runs.
STANDING = (PremigrationStage.HELD, PremigrationStage.RELEASED)


@dataclass(frozen=True, slots=True)
class CutOver(Step):
    """Stop the old generation for good, bring the last records over, and let the new one lead.

    The new zone has one server then, and the other new nodes join it next.

    :param way: ``stand-by``: the node's ``oned`` runs already; ``plain``: its database is migrated
        during the outage.
    :param others: new nodes whose copies are migrated ahead too and are completed afterwards.
    """

    stage = "cut"
    restarts_zone = True
    node: str
    way: CutWay
    others: tuple[str, ...] = field(compare=False, default=())

    @property
    def id(self) -> str:
        return f"cut-over:{self.node}"

    def __str__(self) -> str:
        if self.way == "stand-by":
            return f"cut over to {self.node}, which is held"
        return f"cut over to {self.node}, the plain way: migrate during the outage"

    def quorum_during(self, situation: Situation) -> Quorum:
        """The zone stops for a moment; then it has one server."""
        return Quorum(1, 1)

    def world_after(self, situation: Situation) -> World:
        """The new zone has one server; the old ones are stopped, masked, and not in it."""
        world, last_cutover = situation.world, _served(situation, self)
        index = last_cutover.cut_index or 0
        old = {
            member.host.name: stopped(member.facts)
            for member in world.members
            if member.facts is not None and member.server in last_cutover.zone.servers
        }
        world = replace(world, node_facts=world.node_facts | old)
        if self.way == "stand-by":
            last = LogPosition(index, index, 1)
            world = with_facts(
                world, self.others, lambda facts: replace(facts, database=last, ahead=None)
            )
        spec = spec_named(situation, self.node)
        alone = Server(-1, spec.name, situation.desired.endpoint(spec.address))
        (server,) = servers_to_come(last_cutover.zone.servers, (alone,))
        # If an earlier run nearly finished the cut-over, the new server is a member already.
        there = situation.member_of(spec)
        # Its machine may have failed after a run was killed in the outage; the step handles that.
        unseen = replace(booted(situation), secret_digest=SOME_SECRETS)
        first = leading_alone(
            situation,
            there.server if there is not None else server,
            situation.facts_of(spec) or unseen,
            index=index,
            steered=True,
        )
        return replace(
            world,
            zone=replace(last_cutover.zone, enabled=True, servers=(first.server,)),
            members=(first,),
            node_facts={name: f for name, f in world.node_facts.items() if name != self.node},
            last_cutover=last_cutover,
        )

    def check(self, ctx: StepContext, world: World) -> bool:
        """Refuse unless the old leader leads and the new node is ready to take its place.

        A cut-over that was begun is always needed: it is finished or taken back.
        """
        record = ctx.cutover_note.load()
        if record is not None and record.phase is CutoverPhase.SERVED:
            return False
        if record is not None and record.phase is CutoverPhase.CUTTING:
            if record.served_at is not None:
                raise RefusedError(
                    "the last cut-over is being taken back: `onebaton rollback` goes on"
                )
            return True
        CutoverRun.of(self, ctx, world).require_ready()
        return True

    def apply(self, ctx: StepContext, world: World) -> None:
        """Do what takes time first, then cut over.

        If a killed run left its record, finish its cut-over, or take it back if that is impossible.
        """
        crossing = CutoverRun.of(self, ctx, world)
        record = ctx.cutover_note.load()
        if record is not None and record.phase is not CutoverPhase.CUTTING:
            record = None
        if record is not None and (problem := crossing.find_fatal_problem(record)) is not None:
            crossing.roll_back(record, problem, harmless=record.cut_index is None)
        if record is not None and not leads(ctx, crossing.leader):
            crossing.cross(record)
            return
        crossing.prepare()
        with crossing.primed():
            old = list(crossing.old.values())
            arm_auto_restart(ctx, old, crossing.host, after_s=crossing.allowed_s)
            record = replace(
                crossing.last_cutover, phase=CutoverPhase.CUTTING, began_at=ctx.clock.now()
            )
            accepted = tuple(sorted(ctx.accepted))
            record = replace(record, cut_index=None, served_at=None, accepted=accepted)
            ctx.cutover_note.save(record)
            crossing.cross(record)

    def verify(self, ctx: StepContext, world: World) -> str:
        """Wait until only the new server's machine holds the virtual IP."""
        wait_one_vip_holder(ctx, host_named(world, self.node))
        return "every record brought over"  # otherwise it would have been taken back


@dataclass(frozen=True, slots=True)
class CutoverRun:
    """One cut-over, from the old generation to one new server.

    :param host: the new server's machine.
    :param server: the new server's entry in the new zone's list.
    :param last_cutover: the record of the old generation; a killed run may have written it.
    :param others: machines whose copies are completed afterwards.
    """

    ctx: StepContext
    way: CutWay
    host: SshTarget
    server: Server
    last_cutover: CutoverRecord
    old: OldServers
    others: tuple[SshTarget, ...]

    @classmethod
    def of(cls, step: CutOver, ctx: StepContext, world: World) -> "CutoverRun":
        """Find all that takes part in a cut-over.

        :raises RefusedError: if no server leads, or a machine is missing.
        """
        host, last_cutover = host_named(world, step.node), record_cutover(world, step)
        server = server_to_be(ctx, host, last_cutover.zone, world)
        others = tuple(host_named(world, name) for name in step.others)
        return cls(
            ctx, step.way, host, server, last_cutover, old_servers(last_cutover, world), others
        )

    @property
    def leader(self) -> Server:
        """The old server that leads or led."""
        return next(server for server in self.old if server.id == self.last_cutover.leader_id)

    @property
    def allowed_s(self) -> float:
        """How long nobody may be able to write."""
        return allowed_outage_s(self.ctx.max_outage_s, self.way)

    @property
    def source(self) -> SshTarget:
        """The old leader's machine, whose database holds every acknowledged write."""
        return self.old[self.leader]

    # Before the outage

    def require_ready(self) -> None:
        """Refuse unless the old leader leads and the new node is ready to take its place."""
        require_leads(self.ctx, self.leader)
        facts, name = self._facts(), self.host.name
        if self.way == "stand-by":
            is_held = facts.oned_active and stage_of(facts) is PremigrationStage.HELD
            problem = None if is_held else f"no stand-by is held on {name}"
        elif facts.database is None or facts.schema != self.last_cutover.schema:
            problem = f"{name} holds no copy of the zone's database"
        else:
            problem = f"oned runs on {name} already" if facts.oned_active else None
        if problem is not None:
            raise RefusedError(problem, resolution="Run the same command again: it plans anew.")

    def prepare(self) -> None:
        """Do everything that takes time while the old generation still serves."""
        ctx, source = self.ctx, self.source
        if self.way == "stand-by":
            require_warm_parity(ctx, source, self.host)
        else:
            # This creates the database's user: the migrator needs it, and a seed lacks it.
            ctx.configure(self.host, self.server.id, (self.server,), steered=True)
            ship_until_caught_up(ctx, source, self.host)
            require_parity_before_start(ctx, source, self.host)
        # Passwords may have changed since the new nodes were seeded, and the other servers reject a
        # leader that uses an old one.
        ctx.frontends.copy_secrets(source, [self.host, *self.others])
        if self.way == "stand-by":
            start_followers(ctx, self.server, self.others)
            wait = partial(ctx.frontends.wait_admissible, timeout_s=ctx.timeouts.start_s)
            on_all(self.others, wait)
            hold(ctx, source, self.host, self.server, production=[*self.old], others=self.others)
        self.require_ready()

    @contextmanager
    def primed(self) -> Iterator[None]:
        """Start the migrators of the last batches, which run in this block."""
        ctx = self.ctx
        hosts = (self.host, *self.others) if self.way == "stand-by" else ()
        timeout_s = self.allowed_s + 2 * ctx.timeouts.catch_up_s
        with ExitStack() as migrators:

            def prime(host: SshTarget) -> None:
                migrators.enter_context(ctx.standby.prime(self.source, host, timeout_s=timeout_s))

            ctx.reporter.progress("starting the migrators of the last batch")
            on_all(hosts, prime)
            require_leads(ctx, self.leader)
            yield

    # The outage

    def cross(self, record: CutoverRecord) -> None:
        """Stop the old servers, bring the last records over, and let the new server lead.

        If anything fails before it leads, the cut is taken back.
        """
        facts = self._facts() if record.cut_index is not None else None
        # The plain way, a server that has led may be down now: it counts as released.
        released = facts is not None and (
            self._is_released(facts) or self._has_written(record, facts)
        )
        if not (released and self._new_leads()):
            try:
                self._freeze()
                if not released:
                    record = self._bring_over(record)
            except OnebatonError as error:
                self.roll_back(record, error, harmless=not released)
            try:
                # A stand-by that was released, and has ended since, only has to be started.
                if self.way == "plain" or (released and not self._facts().oned_active):
                    self._start()
                else:
                    self._release()
                self._wait_leads()
            except OnebatonError as error:
                self.roll_back(record, error, harmless=False)
        record = self._serve(record)
        with meanwhile(
            partial(on_each, [*self.old.values()], self.ctx.standby.cancel_auto_restart)
        ):
            self._complete_others(record)

    def _freeze(self) -> None:
        """Stop and mask all old servers; from here on no write is acknowledged."""
        others = tuple(host for server, host in self.old.items() if server != self.leader)
        with self._timed("old servers stopped and masked"):
            self.ctx.frontends.freeze(self.source, others, drain_s=DRAIN_S)

    def _bring_over(self, record: CutoverRecord) -> CutoverRecord:
        """Bring over and migrate the last records; return ``record`` with the last one's index."""
        with self._timed("last record known"):
            index = self._last_index()
            record = replace(record, cut_index=index)
            self.ctx.cutover_note.save(record)
        if self.way == "stand-by":
            self._bring_ahead(record, index)
        else:
            self._bring_plain(record, index)
        self._time_left(record)
        return record

    def _last_index(self) -> int:
        """Index of the last record that the old leader applied, and so of all acknowledged writes.

        :raises StepFailedError: if another old database holds a record that the leader's lacks.
        """
        found = on_all(list(self.old.values()), self.ctx.frontends.log_position)
        ours = found[self.source]
        ahead = [
            f"{host.name}: index {theirs.last_applied} applied, term {theirs.term}"
            for host, theirs in found.items()
            if theirs.last_applied > ours.last_applied or theirs.term > ours.term
        ]
        if ahead:
            name = self.source.name
            raise StepFailedError(
                f"{name} led, and other databases hold what its own lacks",
                details=[f"{name}: index {ours.last_applied} applied, term {ours.term}", *ahead],
                resolution="Run the same command again: it plans anew from what it sees.",
            )
        return ours.last_applied

    def _bring_ahead(self, record: CutoverRecord, index: int) -> None:
        """Migrate the last batch, and compare its rows with the old leader's."""
        ctx, source = self.ctx, self.source
        with self._timed("last records migrated"), meanwhile(self._loosen) as loosened:
            try:
                batch = ctx.standby.follow(
                    source, self.host, up_to=index, timeout_s=self._time_left(record)
                )
            except DeadlineError:
                # This raises a clearer error if the outage has reached its limit.
                self._time_left(record)
                raise
            loosened.result()
        _require_reached(self.host, batch.reached.last_applied, index)
        if SETTINGS in batch.rows:
            ctx.reporter.warn(
                f"the default quotas were changed in the last seconds: {self.server.name} still "
                "goes by the ones before. Set them again (`oneuser defaultquota`, `onegroup "
                "defaultquota`), or restart opennebula.service there when the others have joined"
            )
        with self._timed("last rows compared"):
            differing = ctx.standby.differing_rows(source, self.host)
        if differing:
            raise StepFailedError(
                f"the last records left other rows on {self.host.name} than on {source.name}",
                details=[f"tables: {', '.join(differing)}"],
                resolution="Rehearse again (`onebaton rehearse`), or cut over the plain way "
                "(--cut plain).",
            )

    def _bring_plain(self, record: CutoverRecord, index: int) -> None:
        """Ship the last records, write the real server list, and migrate the whole database."""
        ctx = self.ctx
        if self._facts().schema == record.schema:  # otherwise a killed run has migrated it
            with self._timed("last records shipped"):
                ctx.frontends.ship_log(self.source, self.host, up_to=index)
                reached = ctx.frontends.log_position(self.host).last_applied
                _require_reached(self.host, reached, index)
            ctx.standby.list_alone(self.host, server=self.server)
        with self._timed("database migrated"):
            left_s = self._time_left(record)
            ctx.standby.upgrade(self.host, source=self.source, timeout_s=left_s)

    def _loosen(self) -> None:
        """Remove the stand-by's fence: its server list alone keeps it from winning an election.

        It reads the list when it becomes a candidate. So a heartbeat makes it a follower first; one
        election timeout later, while the last batch is migrated, it is a candidate again.
        """

        def poll() -> bool | Pending:
            own = self.ctx.standby.held_status(self.host)
            if own is None:
                raise StepFailedError(
                    f"the stand-by on {self.host.name} does not answer",
                    resolution=f"Read /var/log/one/oned.log on {self.host.name}.",
                )
            return self._send_heartbeat(own.term + 1)

        self.ctx.wait_for(
            f"{self.server.name} to hear a heartbeat",
            poll,
            timeout_s=HEARTBEAT_S,
            interval_s=LOOK_S,
        )
        self.ctx.standby.unfence(self.host, server=self.server)

    def _release(self) -> None:
        """Give the held stand-by its real server list, with which it wins its election."""
        with self._timed("stand-by released"):
            self.ctx.standby.release(self.host, server=self.server)

    def _send_heartbeat(self, term: int) -> bool | Pending:
        """Send a heartbeat; pending if the server's term has risen meanwhile."""
        try:
            self.ctx.standby.heartbeat(self.host, term)
        except ZoneRefusal as error:
            return Pending(error.message)
        return True

    def _start(self) -> None:
        """Start the new server, and end its warm-up by an empty heartbeat."""
        with self._timed("new server started"):
            self.ctx.require_lock()
            self.ctx.standby.start(self.host)
            self.ctx.frontends.start(self.host, timeout_s=self.ctx.timeouts.start_s)
            own = self.ctx.api.raft_status(self.server.endpoint)
            if own.state is RaftState.FOLLOWER:
                self.ctx.api.heartbeat(self.server.endpoint, own.term + 1)

    def _wait_leads(self) -> None:
        """Wait until the new server leads.

        If it became a candidate with its old server list, it cannot win, and a heartbeat has it try
        again. It is sent only after two looks that found a candidate in the same term: a server
        that was elected right before it would give up the lead.
        """
        seen_in: int | None = None

        def poll() -> bool | Pending:
            nonlocal seen_in
            own = self.ctx.api.raft_status(self.server.endpoint)
            stands_in = own.term if own.state is RaftState.CANDIDATE else None
            if stands_in is not None and stands_in == seen_in:
                self._send_heartbeat(stands_in + 1)
                stands_in = None
            seen_in = stands_in
            return True if own.state is RaftState.LEADER else Pending(own.state.name.lower())

        with self._timed("new server leads"):
            self.ctx.wait_for(
                f"{self.server.name} to lead", poll, timeout_s=LEAD_S, interval_s=LOOK_S
            )

    def _serve(self, record: CutoverRecord) -> CutoverRecord:
        """Wait for the first write through the virtual IP, and record that the new zone serves."""
        with self._timed("first write through the virtual IP"):
            wait_first_write(self.ctx)
        now = self.ctx.clock.now()
        served = replace(record, phase=CutoverPhase.SERVED, served_at=now)
        self.ctx.cutover_note.save(served)
        self.ctx.reporter.note(f"writes were out for {now - record.began_at:.1f} s at most")
        return served

    def _time_left(self, record: CutoverRecord) -> float:
        """Seconds that the outage may still take."""
        allowed_s = self.allowed_s
        passed_s = self.ctx.clock.now() - record.began_at
        if passed_s >= allowed_s:
            raise DeadlineError(
                f"the outage takes longer than the {allowed_s:g} s that are allowed: "
                f"{passed_s:.1f} s so far",
                resolution="Look at which part took the time, then run the same command again. The "
                f"limit is rollout.max_outage_s, and {STANDBY_OUTAGE_S:g} s at most with the "
                "stand-by; the plain way has all of it (--cut plain).",
            )
        return allowed_s - passed_s

    @contextmanager
    def _timed(self, part: str) -> Iterator[None]:
        begin = self.ctx.clock.monotonic()
        self.ctx.reporter.progress(f"cutting over: {part}")
        yield
        self.ctx.reporter.note(f"{part}: {self.ctx.clock.monotonic() - begin:.2f} s")

    # After the outage

    def _complete_others(self, record: CutoverRecord) -> None:
        """Bring the other copies to the old zone's last record, so that they can join at once.

        This only saves time: if a copy fails, its node is seeded from the new leader instead.
        """
        ctx, index = self.ctx, record.cut_index

        def complete(host: SshTarget) -> None:
            timeout_s = ctx.timeouts.catch_up_s
            batch = ctx.standby.follow(self.source, host, up_to=index, timeout_s=timeout_s)
            _require_reached(host, batch.reached.last_applied, index)
            require_parity_before_start(ctx, self.host, host, outside=True)
            ctx.standby.mark_complete(host)

        for host, answer in on_each(self.others, complete).items():
            if isinstance(answer, OnebatonError):
                ctx.reporter.warn(
                    f"the copy on {host.name} cannot be used, it is seeded anew: {answer.message}"
                )
                ctx.standby.discard(host)

    # What a killed run left

    def find_fatal_problem(self, record: CutoverRecord) -> OnebatonError | None:
        """Why the cut-over of a killed run cannot go on; ``None`` if it can."""
        name = self.host.name
        try:
            facts = self._facts()
        except OnebatonError as error:
            if isinstance(error, UnavailableError) or record.cut_index is None:
                return error
            raise
        problem = None
        if self._has_written(record, facts):
            return None
        if self.ctx.standby.is_given_up(self.host):
            problem = "the run that did it died, and the old servers started again"
        elif self._is_released(facts) and leads(self.ctx, self.leader):
            problem = f"{self.leader.name} leads again, and {name} may lead too"
        elif facts.oned_masked:
            problem = f"{name} was stopped and masked"
        elif self.way == "plain" and facts.database is None:
            problem = f"{name} has no database"
        elif self.way == "stand-by" and not (facts.oned_active and stage_of(facts) in STANDING):
            problem = f"no stand-by is held on {name} any more"
        return RefusedError(problem) if problem is not None else None

    def _facts(self) -> FrontEndFacts:
        return self.ctx.frontends.facts(self.host)

    def _is_released(self, facts: FrontEndFacts) -> bool:
        """Whether the new server may have won an election."""
        if self.way == "plain":
            return facts.oned_active
        return stage_of(facts) is PremigrationStage.RELEASED

    def _has_written(self, record: CutoverRecord, facts: FrontEndFacts) -> bool:
        """Whether the new server has led: its database holds records that the old ones lack."""
        if facts.database is None or record.cut_index is None or facts.schema == record.schema:
            return False
        led = self.way == "plain" or self._is_released(facts)
        return led and facts.database.last_index > record.cut_index

    # Taking back

    def roll_back(self, record: CutoverRecord, error: OnebatonError, *, harmless: bool) -> NoReturn:
        """Stop the new server, start the old generation again, and raise an error that says so.

        :param harmless: the new server never had a server list with which it can win an election.
        :raises LockedError: if another run took the lock, because this one stood still for long
            (its machine was suspended). The new server may serve by now.
        """
        with suppress(UnavailableError):
            self.ctx.require_lock()
        try:
            self._stop_unless_served(record, harmless=harmless)
            bring_back(self.ctx, self.old, record.leader_id)
        except OnebatonError as second:
            raise StepFailedError(
                f"the cut-over failed and was not taken back: {second.message}",
                details=[*second.details, f"it failed because: {error.message}", *error.details],
                resolution=second.resolution
                or "Run the same command again: it finishes the cut-over or takes it back.",
            ) from error
        on_each(self.others, partial(self.ctx.frontends.cut_off_leader, drain_s=0.0))
        forget(self.ctx, [self.host])
        raise StepFailedError(
            f"the cut-over failed and was taken back; the old generation serves: {error.message}",
            details=error.details,
            resolution=error.resolution
            or "When that is repaired, run the same command again: it prepares the node anew.",
        ) from error

    def _new_leads(self) -> bool:
        """Whether the new server leads. It is asked on its machine: a firewall may keep this one
        away from its API, and not the clients.

        :raises UnavailableError: if the machine is not reached.
        """
        own = self.ctx.standby.held_status(self.host)
        return own is not None and own.state is RaftState.LEADER

    def _stop_unless_served(self, record: CutoverRecord, *, harmless: bool) -> None:
        """Stop the new server, and refuse to go on if it has taken writes.

        :raises StepFailedError: if it leads, or has led.
        :raises UnavailableError: if its machine cannot be reached, and it may have led.
        """
        again = (
            "Run the same command again to go on with it; 'onebaton rollback' gives up what it "
            "has taken and brings the old generation back."
        )
        try:
            if not harmless and (self._new_leads() or self._has_written(record, self._facts())):
                raise StepFailedError(f"{self.server.name} leads the new zone", resolution=again)
            stop_for_good(self.ctx, [self.host])
        except OnebatonError as error:
            if harmless:
                return
            # A machine that the platform no longer has will never serve.
            there = (n for n in self.ctx.platform.nodes() if n.state is not NodeState.VANISHED)
            is_gone = all(node.spec.name != self.host.name for node in there)
            if isinstance(error, UnavailableError) and is_gone:
                return
            raise
        if not harmless and self._has_written(record, self._facts()):
            # Only it has these writes: it serves on.
            self.ctx.standby.start(self.host)
            raise StepFailedError(f"{self.server.name} has taken writes", resolution=again)
        # If this run dies now, the old servers start by themselves, although this one was released.
        with suppress(OnebatonError):
            self.ctx.standby.give_up(self.host)


def _require_reached(host: SshTarget, reached: int, index: int | None) -> None:
    if reached != index:
        raise StepFailedError(
            f"{host.name} is at log index {reached} and should be at {index}",
            resolution="Run the same command again.",
        )


def record_cutover(world: World, step: CutOver) -> CutoverRecord:
    """The record of the old generation.

    A cut-over that was begun has one already; it is updated if an old server leads again.

    :raises RefusedError: if no server leads, or the leader's machine did not tell its schema.
    """
    record, leader = world.last_cutover, world.leader
    if record is not None and record.phase is CutoverPhase.CUTTING:
        if leader is None or leader.server not in record.zone.servers:
            return record
        return replace(record, zone=world.zone, leader_id=leader.server.id)
    if leader is None or leader.facts is None or leader.facts.schema is None:
        raise RefusedError(
            "the zone has no leader, or its machine does not tell the database's schema",
            resolution="Look at it with `onebaton status`.",
        )
    node = next((n for n in world.nodes if n.spec.name == step.node), None)
    if node is None:
        raise RefusedError(f"there is no node called {step.node}")
    return CutoverRecord(
        zone=world.zone,
        leader_id=leader.server.id,
        node=step.node,
        schema=leader.facts.schema,
        version=leader.version,
        image_digest=node.spec.image_digest,
        way=step.way,
        phase=CutoverPhase.CUTTING,
        began_at=0.0,
    )


def _served(situation: Situation, step: CutOver) -> CutoverRecord:
    """The record as it will be when the new generation serves."""
    last_cutover, leader = record_cutover(situation.world, step), situation.leader
    if last_cutover.cut_index is None and leader is not None and leader.raft is not None:
        last_cutover = replace(last_cutover, cut_index=leader.raft.log_index)
    return replace(last_cutover, phase=CutoverPhase.SERVED, served_at=SOME_TIME)


#: A zone with fewer servers survives no loss.
SMALLEST_REDUNDANT = 3


class CutReport:
    """What a rollout's report says about its cut-over; implements the port ``Reporter``.

    Steps report through it, so that it can list what took time during the outage.
    """

    def __init__(self, clock: Clock, reporter: Reporter, world: World) -> None:
        self._reporter = reporter
        self._clock = clock
        self._world = world
        self._is_cutting = False
        self._parts: list[str] = []
        self._was_alone = False
        self._redundant_at: float | None = None

    def note(self, text: str) -> None:
        if self._is_cutting:
            self._parts.append(text)
        self._reporter.note(text)

    def progress(self, text: str) -> None:
        self._reporter.progress(text)

    def warn(self, text: str) -> None:
        if self._is_cutting:
            self._parts.append(f"warning: {text}")
        self._reporter.warn(text)

    def expect(self, seconds: float | None) -> None:
        self._reporter.expect(seconds)

    def before(self, step: Step) -> None:
        """Take note of the step that is carried out next."""
        self._is_cutting = isinstance(step, CutOver)

    def seen(self, world: World) -> None:
        """Take note of the world after a step."""
        self._is_cutting = False
        self._world = world
        if world.last_cutover is None or world.last_cutover.phase is not CutoverPhase.SERVED:
            return
        if len(world.members) < SMALLEST_REDUNDANT:
            self._was_alone = True
        elif self._was_alone and self._redundant_at is None and world.quorum.tolerance > 0:
            self._redundant_at = self._clock.now()

    def notes(self, taken: Sequence[StepRow] = ()) -> tuple[str, ...]:
        """The report's closing sentences after the steps ``taken``; none without a cut-over."""
        last_cutover, size = self._world.last_cutover, len(self._world.members)
        if (
            last_cutover is None
            or last_cutover.phase is not CutoverPhase.SERVED
            or last_cutover.served_at is None
        ):
            return ()
        way = "held stand-by" if last_cutover.way == "stand-by" else "plain way"
        seconds = last_cutover.served_at - last_cutover.began_at
        notes = [f"the cut ({way}): {seconds:.1f} s from its beginning to the first write"]
        notes += [f"in the cut: {line}" for line in self._parts]
        if size < SMALLEST_REDUNDANT:
            notes.append(f"redundancy: a zone of {size} server{'s' * (size > 1)} survives no loss")
        elif self._redundant_at is not None:
            # The zone is redundant from the end of the step that made it so, not from the
            # observation after it.
            ends = [step.started_at + (step.duration_s or 0.0) for step in taken]
            at = max((end for end in ends if end <= self._redundant_at), default=self._redundant_at)
            notes.append(f"time without redundancy: {at - last_cutover.served_at:.0f} s")
        return (*notes, *kept_generation(last_cutover))
