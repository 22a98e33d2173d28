"""Cut over: stop the old generation permanently, and let a server of the next release lead.

This is the most dangerous step. At every moment:

* no write is acknowledged after the old servers were stopped, and every write acknowledged before
  is in the new leader's database;
* two generations never lead at once, and two machines never hold the virtual IP;
* any failure rolls the cut-over back as long as the new server cannot have won its election;
  once it has led, only ``onebaton rollback`` does;
* if this run dies and is not repeated, one generation starts to serve again by itself: the new one
  if it was released in time, otherwise the old one.

The zone accepts no writes until the new server leads, so everything in between is short, polls at
small intervals, and reports its duration.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import NoReturn

from onebaton.cutover.prepare import future_server, hold, require_warm_parity, start_followers
from onebaton.cutover.rollback import (
    OldServers,
    arm_auto_restart,
    bring_back,
    forget,
    old_servers,
    stop_and_mask_all,
    wait_first_write,
)
from onebaton.cutover.single import ImageCopy, prepare_solo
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
from onebaton.model.cutover import SETTINGS
from onebaton.parallel import meanwhile, on_all, on_each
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
    Timed,
    booted,
    host_named,
    leading_alone,
    predict_server_ids,
    require_leads,
    spec_named,
    stopped,
    with_facts,
)
from onebaton.waiting import Pending

POLL_S = 0.05
#: Two polls have to fit into one term of a candidate, which lasts a second or more.
SLOWEST_POLL_S = 0.3
#: Seconds to wait until the new server leads. Its election takes about one.
LEAD_S = 15.0
#: Seconds to wait until a candidate accepts a heartbeat. It refuses one at most: if it has begun a
#: new election since its term was read.
HEARTBEAT_S = 5.0
#: Placeholder for the digest of the secrets on an unreachable machine.
UNKNOWN_DIGEST = "unknown"
#: Stages in which a stand-by runs.
RUNNING_STAGES = (PremigrationStage.HELD, PremigrationStage.RELEASED)


@dataclass(frozen=True, slots=True)
class CutOver(Step):
    """Stop the old generation permanently, transfer the last records, and let the new one lead.

    The new zone then has one server; the other new nodes join it next.

    :param way: ``stand-by``: ``oned`` is already running; ``plain``: the offline migration.
    :param others: new nodes whose copies are also migrated ahead, and completed afterwards.
    :param size: of the new zone when it is complete.
    """

    stage = "cut"
    restarts_zone = True
    node: str
    way: CutWay
    others: tuple[str, ...] = field(compare=False, default=())
    size: int = field(compare=False, default=1)

    @property
    def id(self) -> str:
        return f"cut-over:{self.node}"

    def __str__(self) -> str:
        if self.way == "stand-by":
            return f"cut over to {self.node}, which is held"
        return f"cut over to {self.node} by offline migration: migrate during the downtime"

    def quorum_during(self, situation: Situation) -> Quorum:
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
        (server,) = predict_server_ids(last_cutover.zone.servers, (alone,))
        # If an earlier run nearly finished the cut-over, the new server is a member already.
        there = situation.member_of(spec)
        # Its machine may have failed after a run was killed in the cut-over; the step handles that.
        unseen = replace(booted(situation), secret_digest=UNKNOWN_DIGEST)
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
        """An interrupted cut-over is always needed: it is finished or rolled back."""
        record = ctx.cutover_note.load()
        if record is not None and record.phase is CutoverPhase.SERVED:
            return False
        if record is not None and record.phase is CutoverPhase.CUTTING:
            if record.served_at is not None:
                raise RefusedError(
                    "the last cut-over is being rolled back: run `onebaton rollback` to resume"
                )
            return True
        CutoverRun.of(self, ctx, world).require_ready()
        return True

    def apply(self, ctx: StepContext, world: World) -> None:
        """Prepare and cut over. A killed run's cut-over is finished, or else rolled back."""
        run = CutoverRun.of(self, ctx, world)
        record = ctx.cutover_note.load()
        if record is not None and record.phase is not CutoverPhase.CUTTING:
            record = None
        if record is not None and (problem := run.find_fatal_problem(record)) is not None:
            run.roll_back(record, problem, harmless=record.cut_index is None)
        if record is not None and not leads(ctx, run.leader):
            run.switch_over(record)
            return
        run.prepare()
        with run.primed():
            old = list(run.old.values())
            arm_auto_restart(ctx, old, run.host, after_s=run.allowed_s)
            record = replace(run.last_cutover, phase=CutoverPhase.CUTTING, began_at=ctx.clock.now())
            accepted = tuple(sorted(ctx.accepted))
            record = replace(record, cut_index=None, served_at=None, accepted=accepted)
            ctx.cutover_note.save(record)
            run.switch_over(record)

    def verify(self, ctx: StepContext, world: World) -> str:
        wait_one_vip_holder(ctx, host_named(world, self.node))
        return "every record brought over"  # otherwise it would have been rolled back


@dataclass(frozen=True, slots=True)
class CutoverRun:
    """One cut-over, from the old generation to the new ``server`` on ``host``.

    :param last_cutover: the record of the old generation; a killed run may have written it.
    :param images: ``None`` unless the old generation is a single server.
    """

    ctx: StepContext
    way: CutWay
    host: SshTarget
    server: Server
    last_cutover: CutoverRecord
    old: OldServers
    others: tuple[SshTarget, ...]
    images: ImageCopy | None

    @classmethod
    def of(cls, step: CutOver, ctx: StepContext, world: World) -> "CutoverRun":
        host, last_cutover = host_named(world, step.node), record_cutover(world, step)
        server = future_server(ctx, host, last_cutover.zone, world)
        others = tuple(host_named(world, name) for name in step.others)
        old, images = old_servers(last_cutover, world), None
        if len(old) == 1:
            # Another node if possible: the stand-by's fence blocks its network file systems.
            (source,) = old.values()
            images = ImageCopy(ctx, source, (*others, host)[0], is_shared=step.size > 1)
        return cls(ctx, step.way, host, server, last_cutover, old, others, images)

    @property
    def leader(self) -> Server:
        return next(server for server in self.old if server.id == self.last_cutover.leader_id)

    @property
    def allowed_s(self) -> float:
        return allowed_outage_s(self.ctx.max_outage_s, self.way, self.ctx.deadline_factor)

    @property
    def source(self) -> SshTarget:
        """The old leader's machine, whose database holds every acknowledged write."""
        return self.old[self.leader]

    # Before the downtime

    def require_ready(self) -> None:
        require_leads(self.ctx, self.leader)
        facts, name = self._facts(), self.host.name
        if self.way == "stand-by":
            is_held = facts.oned_active and stage_of(facts) is PremigrationStage.HELD
            problem = None if is_held else f"no stand-by is held on {name}"
        elif facts.database is None or facts.schema != self.last_cutover.schema:
            problem = f"{name} holds no copy of the zone's database"
        else:
            problem = f"oned is already running on {name}" if facts.oned_active else None
        if problem is not None:
            raise RefusedError(problem, resolution="Run the same command again to make a new plan.")

    def prepare(self) -> None:
        """Do all slow work while the old generation still serves."""
        ctx, source = self.ctx, self.source
        if self.leader.is_solo:
            prepare_solo(ctx, source)
        if self.images is not None:
            self.images.catch_up(self.allowed_s)
        if self.way == "plain":
            # This creates the database's user: the migrator needs it, and a seed lacks it.
            ctx.configure(self.host, self.server.id, (self.server,), steered=True)
            ship_until_caught_up(ctx, source, self.host)
        self._require_parity()
        # Passwords may have changed since the new nodes were seeded, and the other servers reject a
        # leader that uses an old one.
        ctx.frontends.copy_secrets(source, [self.host, *self.others])
        if self.way == "stand-by":
            start_followers(ctx, self.server, self.others)
            wait = partial(ctx.frontends.wait_admissible, timeout_s=ctx.timeouts.start_s)
            on_all(self.others, wait)
            hold(ctx, source, self.host, self.server, production=[*self.old], others=self.others)
        self.require_ready()

    def _require_parity(self) -> None:
        if self.leader.is_solo:
            return  # without a log, its tables can only be compared once it has stopped
        require = require_warm_parity if self.way == "stand-by" else require_parity_before_start
        require(self.ctx, self.source, self.host)

    @contextmanager
    def primed(self) -> Iterator[None]:
        """Start the migrators of the last batches, which run in this block."""
        ctx = self.ctx
        hosts = (self.host, *self.others) if self.way == "stand-by" else ()
        timeout_s = self.allowed_s + 2 * ctx.timeouts.catch_up_s
        with ExitStack() as migrators:

            def prime(host: SshTarget) -> None:
                migrators.enter_context(ctx.copies.prime(self.source, host, timeout_s=timeout_s))

            ctx.reporter.progress("starting the migrators of the last batch")
            on_all(hosts, prime)
            require_leads(ctx, self.leader)
            yield

    # The downtime

    def switch_over(self, record: CutoverRecord) -> None:
        """Stop the old servers, transfer the last records, and let the new server lead."""
        facts = self._facts() if record.cut_index is not None else None
        # In an offline migration, a server that has led may be down: it counts as released.
        released = facts is not None and (
            self._is_released(facts) or self._has_written(record, facts)
        )
        if not (released and self._is_new_leader()):
            try:
                self._freeze()
                if not released:
                    record = self._transfer_records(record)
            except OnebatonError as error:
                self.roll_back(record, error, harmless=not released)
            try:
                # A released stand-by that has exited since only has to be started.
                if self.way == "plain" or (released and not self._facts().oned_active):
                    self._start()
                else:
                    self._release()
                self._wait_leads()
            except OnebatonError as error:
                self.roll_back(record, error, harmless=False)
        record = self._serve(record)
        with meanwhile(
            partial(on_each, [*self.old.values()], self.ctx.auto_restart.cancel_auto_restart)
        ):
            self._complete_others(record)

    def _freeze(self) -> None:
        """Stop and mask all old servers; from here on no write is acknowledged."""
        others = tuple(host for server, host in self.old.items() if server != self.leader)
        with self._timed("old servers stopped and masked"):
            self.ctx.frontends.freeze(self.source, others, drain_s=DRAIN_S)

    def _transfer_records(self, record: CutoverRecord) -> CutoverRecord:
        with self._timed("last record known"):
            index = self._last_index()
            record = replace(record, cut_index=index)
            self.ctx.cutover_note.save(record)
        if self.way == "stand-by":
            self._migrate_last_batch(record, index)
        else:
            with meanwhile(partial(self._copy_last_images, record)) as copied:
                self._migrate_offline(record, index)
                copied.result()
        self._time_left(record)
        return record

    def _copy_last_images(self, record: CutoverRecord) -> None:
        if self.images is not None:
            with self._timed("last images copied"):
                self.images.copy(is_last=True, timeout_s=self._time_left(record))

    def _last_index(self) -> int:
        """Index of the old leader's last applied record, which covers all acknowledged writes."""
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
                f"{name} was the leader, but other databases hold records that it lacks",
                details=[f"{name}: index {ours.last_applied} applied, term {ours.term}", *ahead],
                resolution="Run the same command again to make a new plan.",
            )
        return ours.last_applied

    def _migrate_last_batch(self, record: CutoverRecord, index: int) -> None:
        ctx, source = self.ctx, self.source

        def unfence_and_copy() -> None:
            self._unfence()
            self._copy_last_images(record)

        with self._timed("last records migrated"), meanwhile(unfence_and_copy) as unfenced:
            try:
                batch = ctx.copies.follow(
                    source, self.host, up_to=index, timeout_s=self._time_left(record)
                )
            except DeadlineError:
                # This raises a clearer error if the downtime has reached its limit.
                self._time_left(record)
                raise
            unfenced.result()
        _require_reached(self.host, batch.reached.last_applied, index)
        if SETTINGS in batch.rows:
            ctx.reporter.warn(
                f"the default quotas were changed in the last seconds: {self.server.name} still "
                "uses the previous ones. Set them again (`oneuser defaultquota`, `onegroup "
                "defaultquota`), or restart opennebula.service there when the others have joined"
            )
        with self._timed("last rows compared"):
            differing = ctx.copies.differing_rows(source, self.host)
        if differing:
            raise StepFailedError(
                f"after the last records, rows on {self.host.name} differ from {source.name}",
                details=[f"tables: {', '.join(differing)}"],
                resolution="Rehearse again (`onebaton rehearse`), or use the offline migration "
                "(--cut plain).",
            )

    def _migrate_offline(self, record: CutoverRecord, index: int) -> None:
        ctx = self.ctx
        if self._facts().schema == record.schema:  # otherwise a killed run has migrated it
            with self._timed("last records shipped"):
                ctx.frontends.ship_log(self.source, self.host, up_to=index)
                reached = ctx.frontends.log_position(self.host).last_applied
                _require_reached(self.host, reached, index)
            ctx.databases.list_alone(self.host, server=self.server)
        with self._timed("database migrated"):
            left_s = self._time_left(record)
            ctx.databases.upgrade(self.host, source=self.source, timeout_s=left_s)

    def _unfence(self) -> None:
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
            f"{self.server.name} to accept a heartbeat",
            poll,
            timeout_s=HEARTBEAT_S * self.ctx.deadline_factor,
            interval_s=POLL_S,
        )
        self.ctx.standby.unfence(self.host, server=self.server)

    def _release(self) -> None:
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
        with self._timed("new server leads"):
            self.ctx.wait_for(
                f"{self.server.name} to lead",
                poll,
                timeout_s=LEAD_S * factor,
                interval_s=min(POLL_S * factor, SLOWEST_POLL_S),
            )

    def _serve(self, record: CutoverRecord) -> CutoverRecord:
        with self._timed("first write through the virtual IP"):
            wait_first_write(self.ctx)
        now = self.ctx.clock.now()
        served = replace(record, phase=CutoverPhase.SERVED, served_at=now)
        self.ctx.cutover_note.save(served)
        self.ctx.reporter.note(f"write downtime: {now - record.began_at:.1f} s at most")
        return served

    def _time_left(self, record: CutoverRecord) -> float:
        allowed_s = self.allowed_s
        passed_s = self.ctx.clock.now() - record.began_at
        if passed_s >= allowed_s:
            held_s = STANDBY_OUTAGE_S * self.ctx.deadline_factor
            raise DeadlineError(
                f"the downtime exceeds its limit of {allowed_s:g} s: {passed_s:.1f} s have passed",
                resolution="Check which part was slow, then run the same command again. The limit "
                f"is rollout.max_outage_s; with the stand-by it is at most {held_s:g} s, which "
                "timeout_factor raises, unlike with the offline migration (--cut plain).",
            )
        return allowed_s - passed_s

    @contextmanager
    def _timed(self, part: str) -> Iterator[None]:
        begin = self.ctx.clock.monotonic()
        self.ctx.reporter.progress(f"cutting over: {part}")
        yield
        self.ctx.emit(Timed(part, self.ctx.clock.monotonic() - begin))

    # After the downtime

    def _complete_others(self, record: CutoverRecord) -> None:
        """Bring the other copies to the old zone's last record, so that they can join at once.

        This only saves time: if a copy fails, its node is seeded from the new leader instead.
        """
        ctx, index = self.ctx, record.cut_index

        def complete(host: SshTarget) -> None:
            timeout_s = ctx.timeouts.catch_up_s
            batch = ctx.copies.follow(self.source, host, up_to=index, timeout_s=timeout_s)
            _require_reached(host, batch.reached.last_applied, index)
            require_parity_before_start(ctx, self.host, host, outside=True)
            ctx.copies.mark_complete(host)

        for host, answer in on_each(self.others, complete).items():
            if isinstance(answer, OnebatonError):
                ctx.reporter.warn(
                    f"the copy on {host.name} is unusable and will be reseeded: {answer.message}"
                )
                ctx.copies.discard(host)

    # Resuming after a killed run

    def find_fatal_problem(self, record: CutoverRecord) -> OnebatonError | None:
        """Why the cut-over of a killed run cannot be resumed; ``None`` if it can."""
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
        if self.ctx.auto_restart.is_abandoned(self.host):
            problem = "its run died, and the old servers restarted"
        elif self._is_released(facts) and leads(self.ctx, self.leader):
            problem = f"{self.leader.name} leads again, and {name} may lead too"
        elif facts.oned_masked:
            problem = f"{name} was stopped and masked"
        elif self.way == "plain" and facts.database is None:
            problem = f"{name} has no database"
        elif self.way == "stand-by" and not (
            facts.oned_active and stage_of(facts) in RUNNING_STAGES
        ):
            problem = f"no stand-by is held on {name}"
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
        # Only a single server is cut over to the same schema.
        is_unmigrated = facts.schema == record.schema and len(self.old) > 1
        if facts.database is None or record.cut_index is None or is_unmigrated:
            return False
        led = self.way == "plain" or self._is_released(facts)
        return led and facts.database.last_index > record.cut_index

    # Rolling back

    def roll_back(self, record: CutoverRecord, error: OnebatonError, *, harmless: bool) -> NoReturn:
        """Stop the new server, restart the old generation, and raise an error that reports it.

        :param harmless: the new server never had a server list with which it can win an election.
        :raises LockedError: if another run took the lock while this one was stalled (its machine
            was suspended). The new server may be serving.
        """
        with suppress(UnavailableError):
            self.ctx.require_lock()
        try:
            self._stop_unless_served(record, harmless=harmless)
            bring_back(self.ctx, self.old, record.leader_id)
        except OnebatonError as second:
            raise StepFailedError(
                f"the cut-over failed and was not rolled back: {second.message}",
                details=[*second.details, f"it failed because: {error.message}", *error.details],
                resolution=second.resolution
                or "Run the same command again to finish the cut-over or roll it back.",
            ) from error
        on_each(self.others, partial(self.ctx.frontends.cut_off_leader, drain_s=0.0))
        forget(self.ctx, [self.host])
        raise StepFailedError(
            f"the cut-over failed and was rolled back; the old generation serves: {error.message}",
            details=error.details,
            resolution=error.resolution
            or "Fix the cause, then run the same command again to retry.",
        ) from error

    def _is_new_leader(self) -> bool:
        """Asks on the node: a firewall may block its API for this machine, but not for clients."""
        own = self.ctx.standby.held_status(self.host)
        return own is not None and own.state is RaftState.LEADER

    def _stop_unless_served(self, record: CutoverRecord, *, harmless: bool) -> None:
        """Stop the new server; raise if it leads, has led, or is unreachable and may have led."""
        remedy = (
            "Run the same command again to resume, or 'onebaton rollback' to discard its writes "
            "and restore the old generation."
        )
        try:
            if not harmless and (self._is_new_leader() or self._has_written(record, self._facts())):
                raise StepFailedError(f"{self.server.name} leads the new zone", resolution=remedy)
            stop_and_mask_all(self.ctx, [self.host])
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
            # Only the new server has these writes, so it keeps serving.
            self.ctx.standby.start(self.host)
            raise StepFailedError(f"{self.server.name} has accepted writes", resolution=remedy)
        # If this run dies now, the old servers start by themselves, although this one was released.
        with suppress(OnebatonError):
            self.ctx.auto_restart.give_up(self.host)


def _require_reached(host: SshTarget, reached: int, index: int | None) -> None:
    if reached != index:
        raise StepFailedError(
            f"{host.name} is at log index {reached} and should be at {index}",
            resolution="Run the same command again.",
        )


def record_cutover(world: World, step: CutOver) -> CutoverRecord:
    """The old generation's record. An existing one is updated if an old server leads again."""
    record, leader = world.last_cutover, world.leader
    if record is not None and record.phase is CutoverPhase.CUTTING:
        if leader is None or leader.server not in record.zone.servers:
            return record
        return replace(record, zone=world.zone, leader_id=leader.server.id)
    if leader is None or leader.facts is None or leader.facts.schema is None:
        raise RefusedError(
            "the zone has no leader, or the leader's database schema is unknown",
            resolution="Check the zone with `onebaton status`.",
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
    last_cutover, leader = record_cutover(situation.world, step), situation.leader
    if last_cutover.cut_index is None and leader is not None and leader.raft is not None:
        last_cutover = replace(last_cutover, cut_index=leader.raft.log_index)
    return replace(last_cutover, phase=CutoverPhase.SERVED, served_at=SOME_TIME)
