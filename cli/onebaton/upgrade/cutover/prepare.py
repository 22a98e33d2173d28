"""Before a cut-over: migrate copies of the zone ahead, and hold the next release on one of them."""

from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import ONEDB_TIMEOUT_S
from onebaton.core.model.facts import FrontEndFacts, PremigratedCopy, PremigrationStage
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import World
from onebaton.core.model.zone import SOLO_ID, RaftState, Server, Zone, grpc_endpoint
from onebaton.core.util.plural import plural
from onebaton.upgrade.rollout.observed import stage_of
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.admission import is_waiting_as, start_outside
from onebaton.upgrade.rollout.steps.prediction import predict_server_ids, with_facts
from onebaton.upgrade.rollout.steps.proof import require_parity_after_catch_up, until_caught_up
from onebaton.upgrade.rollout.steps.step import Step, StepContext, host_named

COMPLETE_STAGES = (PremigrationStage.MIGRATED, PremigrationStage.HELD)
#: After a batch with at most this many log records, a copy counts as in sync. Under steady writes a
#: batch may never be so small, because the start of the migrator alone takes 1.6 s.
TINY_BATCH_RECORDS = 40
#: A stand-by is restarted if the zone's settings changed during its start.
MAX_STARTS = 3


@dataclass(frozen=True, slots=True)
class Prepare(Step):
    """Migrate copies ahead on all targets in parallel, and bring them up to date.

    :param source: name of the follower that the changes come from; it is only read.
    """

    stage = "prepared"
    source: str = field(compare=False)
    targets: tuple[str, ...]

    @property
    def id(self) -> str:
        return "prepare:" + ",".join(self.targets)

    def __str__(self) -> str:
        return f"premigrate copies on {', '.join(self.targets)}"

    def world_after(self, situation: Situation) -> World:
        def migrated(facts: FrontEndFacts) -> FrontEndFacts:
            replica = facts.premigrated.replica if facts.premigrated is not None else facts.database
            return replace(
                facts,
                database=replica,
                schema=situation.desired.image.schema,
                premigrated=PremigratedCopy(PremigrationStage.MIGRATED, replica),
            )

        return with_facts(situation.world, self.targets, migrated)

    def apply(self, ctx: StepContext, world: World) -> None:
        hosts = [host_named(world, name) for name in self.targets]
        facts = on_all(hosts, ctx.frontends.facts)
        if seeded := [host for host in hosts if stage_of(facts[host]) not in COMPLETE_STAGES]:
            # This creates the database's user: the migrator needs it, and a seed lacks it.
            on_all(seeded, lambda host: ctx.configure(host, SOLO_ID))
            ctx.reporter.progress("copying the database, and onedb upgrade of the copy")
            run = ctx.cutover.copies.begin(*seeded, timeout_s=ONEDB_TIMEOUT_S)
            ctx.reporter.detail(f"premigrated in {run.seconds:.1f} s")
        source = host_named(world, self.source)
        on_all(hosts, partial(ctx.cutover.copies.follow, source, timeout_s=ctx.timeouts.catch_up_s))


@dataclass(frozen=True, slots=True)
class Hold(Step):
    """Start the next release on its migrated copy, unable to win an election.

    The ``others`` are started as waiting servers.
    """

    stage = "held"
    node: str
    source: str = field(compare=False)
    others: tuple[str, ...] = field(compare=False, default=())

    @property
    def id(self) -> str:
        return f"hold:{self.node}"

    def __str__(self) -> str:
        return f"start the stand-by {self.node}"

    def world_after(self, situation: Situation) -> World:
        def held(facts: FrontEndFacts) -> FrontEndFacts:
            premigrated = facts.premigrated and replace(
                facts.premigrated, stage=PremigrationStage.HELD
            )
            return replace(facts, oned_active=True, oned_masked=False, premigrated=premigrated)

        return with_facts(situation.world, (self.node,), held)

    def check(self, ctx: StepContext, world: World) -> bool:
        facts = ctx.frontends.facts(host_named(world, self.node))
        stage = stage_of(facts)
        if stage not in COMPLETE_STAGES:
            raise RefusedError(f"the copy on {self.node} is not premigrated")
        return stage is not PremigrationStage.HELD or not facts.oned_active

    def apply(self, ctx: StepContext, world: World) -> None:
        host, servers = host_named(world, self.node), world.zone.servers
        server = future_server(ctx, host, world.zone, world)
        source = host_named(world, self.source)
        others = [host_named(world, name) for name in self.others]
        start_followers(ctx, server, others)
        # One start is enough: the cut checks again what has changed during this start.
        hold(ctx, source, host, server, production=servers, max_starts=1)

    def verify(self, ctx: StepContext, world: World) -> None:
        """Wait until the stand-by has ended its warm-up: the cut has no time for that."""
        wait_until_candidate(ctx, host_named(world, self.node))


def future_server(ctx: StepContext, host: SshTarget, old: Zone, world: World) -> Server:
    """The new node's entry in the server list after the cut, with an id that no old server had."""
    endpoint = ctx.endpoint(host.address)
    facts = {member.host.name: member.facts for member in world.members} | world.node_facts
    own = facts.get(host.name)
    version = own.package_version if own is not None else None
    alone = Server(-1, host.name, endpoint, grpc_endpoint(endpoint, version or ""))
    return predict_server_ids(old.servers, (alone,))[0]


def keeping_in_sync(ctx: StepContext, world: World) -> AbstractContextManager[None]:
    """Return a block during which the premigrated copies keep following the zone.

    Other steps run in that block, and the cut has less to do afterwards.
    """
    names = (name for name, facts in world.node_facts.items() if stage_of(facts) in COMPLETE_STAGES)
    hosts = [host_named(world, name) for name in names]
    # Without a log, following is useless: each round reads the whole database, however recent the
    # previous round is.
    if not hosts or world.leader is None or world.solo is not None or world.kept_servers:
        return nullcontext()
    return ctx.cutover.copies.keeping_in_sync(
        world.leader.host, hosts, timeout_s=ctx.timeouts.catch_up_s
    )


def catch_up_in_batches(
    ctx: StepContext, source: SshTarget, host: SshTarget, *others: SshTarget
) -> None:
    """Migrate changes in batches, until a batch is tiny or they stop shrinking.

    The ``others`` get a batch in each round too. Fails if the zone writes too fast to follow.
    """

    def follow_batch() -> int:
        follow = partial(ctx.cutover.copies.follow, source, timeout_s=ctx.timeouts.catch_up_s)
        batch = on_all([host, *others], follow)[host]
        ctx.reporter.progress(
            f"{plural(batch.records, 'change')} transferred to {host.name}, "
            f"{batch.migrator_s:.1f} s of it in the migrator"
        )
        return batch.records

    slow = "its changes can be migrated"
    until_caught_up(follow_batch, tiny=TINY_BATCH_RECORDS, source=source, host=host, slow=slow)


def hold(
    ctx: StepContext,
    source: SshTarget,
    host: SshTarget,
    server: Server,
    *,
    production: Sequence[Server],
    others: Sequence[SshTarget] = (),
    max_starts: int = MAX_STARTS,
) -> None:
    """Run the next release on its copy, in sync with the zone and unable to win an election.

    This is repeated right before the cut. A running stand-by is restarted only if something changed
    that ``oned`` reads only at startup, such as the default quotas; it then completes its warm-up
    before the old generation stops.

    :param production: servers that it must not reach, nor their virtual IP.
    """
    for _ in range(max_starts):
        catch_up_in_batches(ctx, source, host, *others)
        ctx.configure(host, server.id, (server,), preferred=True)
        is_new = ctx.cutover.standby.hold(
            host,
            server=server,
            election_timeout_ms=ctx.timeout_ms(preferred=True),
            outside=[*(peer.address for peer in production), *(vip.address for vip in ctx.vips)],
            timeout_s=ctx.timeouts.start_s,
        )
        wait_until_candidate(ctx, host)
        if not is_new:
            return


def start_followers(ctx: StepContext, leader: Server, hosts: Sequence[SshTarget]) -> None:
    """Start waiting servers on the other migrated copies where none run, without waiting.

    The new zone is then redundant seconds after the cut, however long a start takes.
    """

    def entry(host: SshTarget) -> Server:
        grpc = leader.grpc.replace(leader.address, host.address)
        return Server(-1, host.name, ctx.endpoint(host.address), grpc, foreseen_in=0)

    future = dict(zip(hosts, predict_server_ids((leader,), map(entry, hosts)), strict=True))
    servers = (leader, *future.values())

    def start(host: SshTarget) -> None:
        if not is_waiting_as(ctx, host, future[host], servers, preferred=False):
            start_outside(ctx, host, future[host], servers, preferred=False)

    on_all(hosts, start)


def wait_until_candidate(ctx: StepContext, host: SshTarget) -> None:
    """Wait until a held stand-by is a candidate, which ends its warm-up; it cannot win."""

    def poll() -> bool | Pending:
        status = ctx.cutover.standby.held_status(host, must_answer=True)
        if status is None:
            return Pending("it does not answer on its node")
        return True if status.state is RaftState.CANDIDATE else Pending(status.state.name.lower())

    ctx.wait_for(
        f"{host.name} to be ready as a stand-by",
        poll,
        timeout_s=ctx.timeouts.start_s,
    )


def require_replica_parity(ctx: StepContext, source: SshTarget, host: SshTarget) -> None:
    """Refuse unless the replica equals its source at the same log index."""
    timeout_s = ctx.timeouts.catch_up_s
    require_parity_after_catch_up(
        ctx,
        source,
        f"the replica on {host.name}",
        bring=lambda index: ctx.cutover.copies.follow(
            source, host, up_to=index, timeout_s=timeout_s
        ),
        read=lambda: ctx.cutover.copies.replica_checksums(host),
        resolution=(
            "No zone uses it. Run `onebaton abort`, then the same command again to re-create the "
            "new nodes."
        ),
    )
