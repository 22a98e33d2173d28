"""Checks for steps: who leads, which machines reach each other, which databases are equal.

``require_…`` raises StepFailedError if a check fails; ``wait_…`` raises DeadlineError on timeout.
"""

import uuid
from collections.abc import Callable, Collection, Sequence
from functools import partial

from onebaton.core.concurrency.parallel import on_all
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import (
    DeadlineError,
    RefusedError,
    StepFailedError,
    UnavailableError,
    ZoneRefusal,
)
from onebaton.core.model.facts import FrontEndFacts, differing_tables
from onebaton.core.model.finding import refuse_if_any
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Health, Member, World
from onebaton.core.model.zone import GRPC_PORT, RaftState, Server
from onebaton.core.ports import Checksums
from onebaton.core.util.plural import plural
from onebaton.machines.oned.probe import CHECK_PREFIX
from onebaton.upgrade.rollout.steps.step import StepContext, require_leads
from onebaton.zone.divergence.findings import RECOVER, check_data

#: How often a comparison with a stopped copy is repeated while the source has records pending.
MAX_COMPARISONS = 12
#: Seconds that the vendor's hook spends on each virtual IP.
HOOK_S = 10.0


def _require_reached(ctx: StepContext, leader: SshTarget, host: SshTarget, server: Server) -> None:
    """Check that the machines of the leader and a new server reach each other, before its start.

    A server that the leader does not reach stands for election again and again, and deposes the
    leader.
    """
    ports = _raft_ports(ctx, server)
    try:
        ctx.wait_for(
            f"{leader.name} and {host.name} to reach each other",
            # The new machine probes first: that announces its address, which another machine may
            # have had before.
            lambda: _probe(ctx, host, leader, ports) or _probe(ctx, leader, host, ports),
            timeout_s=ctx.timeouts.election_s,
        )
    except DeadlineError as error:
        raise _unreached(leader, host, ports, "started", error.details) from error


def _probe(
    ctx: StepContext, sender: SshTarget, receiver: SshTarget, ports: Sequence[int]
) -> Pending | None:
    if silent := ctx.frontends.unreached(sender, receiver, ports):
        return Pending(f"{receiver.name} does not answer {sender.name} on port {_join(silent)}")
    return None


def require_reached_now(
    ctx: StepContext, leader: SshTarget, host: SshTarget, server: Server
) -> None:
    """Check once that the leader's machine reaches a server that is about to be listed."""
    ports = _raft_ports(ctx, server)
    if silence := _probe(ctx, leader, host, ports):
        raise _unreached(leader, host, ports, "listed", [silence.reason])


def _raft_ports(ctx: StepContext, server: Server) -> tuple[int, ...]:
    """Return the ports that Raft uses: also gRPC, if the server has such an endpoint."""
    return (ctx.port, GRPC_PORT) if server.grpc else (ctx.port,)


def _unreached(
    leader: SshTarget, host: SshTarget, ports: Sequence[int], not_done: str, details: Sequence[str]
) -> StepFailedError:
    return StepFailedError(
        f"{leader.name} and {host.name} do not reach each other; {host.name} would stand for "
        f"election against a healthy leader, and was not {not_done}",
        details=details,
        resolution=f"Let the servers of the zone reach each other's port {_join(ports)} "
        "(firewalls, security groups, routes), then run the same command again.",
    )


def _join(ports: Sequence[int]) -> str:
    return " and ".join(map(str, ports))


def leads(ctx: StepContext, server: Server) -> bool:
    try:
        return server.leads_in(ctx.api.raft_status(server.endpoint).state)
    except (RefusedError, UnavailableError):
        return False


def wait_leads(ctx: StepContext, server: Server) -> None:
    def poll() -> bool | Pending:
        state = ctx.api.raft_status(server.endpoint).state
        return state is RaftState.LEADER or Pending(state.name.lower())

    ctx.wait_for(
        f"{server.name} to lead",
        poll,
        timeout_s=ctx.timeouts.election_s,
        through_refusals=True,
    )


def wait_leads_alone(ctx: StepContext, host: SshTarget) -> None:
    endpoint = ctx.endpoint(host.address)
    woken_at: float | None = None

    def poll() -> bool | Pending:
        nonlocal woken_at
        own = ctx.api.raft_status(endpoint)
        now = ctx.clock.monotonic()
        is_late = woken_at is None or now - woken_at > ctx.timeout_ms(preferred=False) / 1000 + 1
        if own.state is RaftState.FOLLOWER and is_late:
            # No other server can lead. An empty heartbeat ends its warm-up of 15 s early.
            ctx.api.heartbeat(endpoint, own.term + 1)
            woken_at = now
        return own.state is RaftState.LEADER or Pending(own.state.name.lower())

    ctx.wait_for(
        f"{host.name} to lead its zone",
        poll,
        timeout_s=ctx.timeouts.election_s,
        interval_s=0.2,
        through_refusals=True,
    )
    wait_write_through(ctx, "the virtual IP", ctx.vip_endpoint)
    wait_one_vip_holder(ctx, host)


def require_stopped_and_masked(host: SshTarget, facts: FrontEndFacts) -> None:
    if facts.oned_active or not facts.oned_masked or facts.holds_vip:
        raise StepFailedError(
            f"{host.name} is not confirmed as stopped and masked without the virtual IP",
            resolution=f"Stop and mask opennebula.service on {host.name}, remove the virtual IP, "
            "then run the same command again.",
        )


def wait_caught_up(ctx: StepContext, leader: Server, member: Server) -> None:
    """Wait until a member is observed caught up several times in a row.

    That is: it is in the leader's term, and lacks no more records than the gate allows, compared
    with the leader's index that was read *before* its own.
    """
    in_a_row = 0

    def poll() -> bool | Pending:
        nonlocal in_a_row
        seen_before, in_a_row = in_a_row, 0
        ahead = require_leads(ctx, leader)
        try:
            own = ctx.api.raft_status(member.endpoint)
        except ZoneRefusal as refusal:
            return Pending(refusal.message)
        lag = ahead.log_index - own.log_index
        if own.server_id != member.id:
            raise StepFailedError(
                f"{member.name} calls itself server {own.server_id}, the zone calls it {member.id}",
                resolution="Its oned.conf is wrong; run the same command again to rewrite it.",
            )
        if own.state not in (RaftState.FOLLOWER, RaftState.LEADER) or own.term != ahead.term:
            return Pending(
                f"{own.state.name.lower()} in term {own.term}, the leader's is {ahead.term}"
            )
        if lag > ctx.gates.max_lag_records:
            return Pending(f"{lag} records behind")
        in_a_row = seen_before + 1
        if in_a_row < ctx.gates.caught_up_in_a_row:
            return Pending(f"caught up, seen {in_a_row} of {ctx.gates.caught_up_in_a_row} times")
        return True

    ctx.wait_for(
        f"{member.name} to catch up", poll, timeout_s=ctx.timeouts.catch_up_s, interval_s=0.1
    )


def wait_for_slow_followers(ctx: StepContext, world: World) -> bool:
    """Wait for followers that lag on a busy machine; ``True`` if any did and all caught up."""
    leader, slow = world.leader, [member.server for member in world.members if _is_slow(member)]
    if leader is None or not slow:
        return False
    try:
        for server in slow:
            wait_caught_up(ctx, leader.server, server)
            # It may have the record that changed the list, and not have applied it yet.
            ctx.wait_for(
                f"{server.name} to have the leader's server list",
                partial(_has_list, ctx, server, world.zone.servers),
                timeout_s=ctx.timeouts.election_s,
            )
    except (DeadlineError, RefusedError, StepFailedError):
        return False
    return True


def _is_slow(member: Member) -> bool:
    """Whether a member is not healthy, although it runs and shows no sign of an election."""
    if member.health is Health.HEALTHY or member.facts is None or not member.facts.oned_active:
        return False
    if member.raft is None:
        return member.health is Health.UNKNOWN
    return member.raft.state is RaftState.FOLLOWER


def _has_list(ctx: StepContext, server: Server, listed: Sequence[Server]) -> bool | Pending:
    return {*ctx.api.zone(server.endpoint).servers} == {*listed} or Pending("it has another one")


def wait_listed_by(ctx: StepContext, host: SshTarget, server: Server) -> None:
    endpoint = ctx.endpoint(host.address)
    ctx.wait_for(
        f"{host.name} to list {server.name}",
        lambda: server in ctx.api.zone(endpoint).servers or Pending("it does not yet"),
        timeout_s=ctx.timeouts.catch_up_s,
        interval_s=0.1,
    )


def wait_write_through(
    ctx: StepContext, name: str, endpoint: str, *, interval_s: float = 0.3
) -> None:
    """Wait until a harmless write through one endpoint succeeds.

    Only a write proves health: a server that does not know its leader looks healthy, and refuses
    every write that it should forward (docs/opennebula.md, "Known servers").
    """
    ctx.wait_for(
        f"a write through {name}",
        lambda: write_once(ctx, endpoint),
        timeout_s=ctx.timeouts.election_s,
        interval_s=interval_s,
        through_refusals=True,
    )


def write_once(ctx: StepContext, endpoint: str) -> None:
    """Create a document through an endpoint, and delete it through the virtual IP."""
    document = ctx.api.create_document(endpoint, f"{CHECK_PREFIX}{uuid.uuid4().hex[:12]}")
    # Retried after a refusal, e.g. in an election; otherwise the document would remain.
    ctx.wait_for(
        "the write to be undone",
        lambda: ctx.api.delete_document(ctx.vip_endpoint, document),
        timeout_s=ctx.timeouts.election_s,
        through_refusals=True,
    )


def wait_one_vip_holder(ctx: StepContext, expected: SshTarget) -> None:
    def poll() -> bool | Pending:
        world = ctx.observe()
        holders, missing = world.vip_holders, world.missing_vips
        if holders != (expected.name,):
            return Pending(f"held by {', '.join(holders) or 'no machine'}")
        return not missing or Pending(f"{', '.join(missing)} is still missing")

    addresses = ", ".join(vip.address for vip in ctx.vips)
    ctx.wait_for(
        f"the virtual IP {addresses} to be on {expected.name} alone",
        poll,
        timeout_s=ctx.timeouts.election_s + HOOK_S * ctx.deadline_factor * (len(ctx.vips) - 1),
    )


def require_same_secrets(ctx: StepContext, source: SshTarget, *targets: SshTarget) -> None:
    """Check that the targets have the same secrets as the source.

    A listed server with other secrets deposes the leader (docs/opennebula.md, "Secrets").
    """
    digests = on_all([source, *targets], ctx.frontends.secrets.secret_digest)
    for target in targets:
        if digests[source] is None or digests[target] != digests[source]:
            raise StepFailedError(
                f"the secrets in /var/lib/one/.one of {target.name} are not those of {source.name}",
                resolution="Run the same command again to reseed the node.",
            )


EQUALIZE = f"{RECOVER} Then run the same command again."


class TablesDifferError(StepFailedError):
    """Two databases have different contents at the same log index."""


def require_good_source(ctx: StepContext, world: World, source: SshTarget) -> None:
    """Check that a server has every write, before anything is copied from it.

    A follower may differ from the leader unnoticed, because a record whose SQL failed is marked
    as applied (docs/opennebula.md, "Joining").
    """
    found = [one for m in world.members if m.host == source for one in check_data(m)]
    refuse_if_any(world.zone.name, found, retry_command="the same command")
    if (leader := world.leader) is not None and leader.host.name != source.name:
        require_parity(ctx, leader.host, source)


def require_parity(
    ctx: StepContext, source: SshTarget, target: SshTarget, *, resolution: str = EQUALIZE
) -> None:
    """Compare two databases, table by table, when both have applied the log up to the same index.

    :param resolution: the remedy in the TablesDifferError. By default, either may be the wrong one.
    """

    def poll() -> bool | Pending:
        (source_at, ours), (target_at, theirs) = ctx.frontends.raft.checksums_at_equal_index(
            source, target
        )
        if source_at.last_applied != target_at.last_applied:
            # In a quiet zone, the one that is behind moves on only with the next write.
            write_once(ctx, ctx.vip_endpoint)
            lag = source_at.last_applied - target_at.last_applied
            late = target if lag > 0 else source
            return Pending(f"{late.name} is {plural(abs(lag), 'record')} behind")
        differing = differing_tables(ours, theirs)
        if differing:
            raise TablesDifferError(
                f"the databases of {source.name} and {target.name} differ at log index "
                f"{source_at.last_applied}",
                details=[f"tables: {', '.join(differing)}"],
                resolution=resolution,
            )
        return True

    ctx.wait_for(
        f"{target.name} and {source.name} at an equal log index",
        poll,
        timeout_s=ctx.timeouts.catch_up_s,
        interval_s=0.2,
    )


def require_parity_or_stop(ctx: StepContext, source: SshTarget, host: SshTarget) -> None:
    """Compare a running server's tables; stop it if they differ, because it might be elected."""
    remedy = (
        f"{host.name} was an exact copy before its start, and must not lead now. Drop its "
        "database, then run the same command again to reseed it."
    )
    try:
        require_parity(ctx, source, host, resolution=remedy)
    except TablesDifferError:
        ctx.frontends.service.stop(host, mask=True, timeout_s=ctx.timeouts.stop_s)
        raise


def require_at_index(name: str, reached: int, index: int | None) -> None:
    if reached != index:
        raise StepFailedError(
            f"{name} is at log index {reached} and should be at {index}",
            resolution="Run the same command again.",
        )


def require_parity_after_catch_up(
    ctx: StepContext,
    source: SshTarget,
    target: str,
    *,
    bring: Callable[[int], object],
    read: Callable[[], Checksums],
    but: Collection[str] = (),
    resolution: str,
) -> None:
    """Check that a copy equals its source; nothing else writes to the copy.

    The source's tables are read first. Then the copy is brought to exactly the log index that they
    had, so this works while the zone is written to. If the source was read after a record's SQL and
    before the record was marked as applied, it holds more than its index says. So a difference
    counts only if no record was pending, or if the same table differs every time.

    :param bring: applies the log to the copy, up to an index.
    :param read: returns position and checksums of the copy.
    """
    equal = {*but}
    for attempt in range(MAX_COMPARISONS):
        position, ours = ctx.frontends.raft.table_checksums(source)
        bring(position.last_applied)
        reached, theirs = read()
        require_at_index(target, reached.last_applied, position.last_applied)
        differing = [table for table in differing_tables(ours, theirs) if table not in equal]
        equal |= ours.keys() - differing
        if not differing:
            return
        settled = position.last_index == position.last_applied
        if settled or attempt == MAX_COMPARISONS - 1:
            raise StepFailedError(
                f"{target} was seeded wrongly: it differs from {source.name} at log index "
                f"{position.last_applied}",
                details=[f"tables: {', '.join(differing)}"],
                resolution=resolution,
            )


#: The log is copied in rounds until one has no more records than this; Raft replicates the rest.
SMALL_ROUND_RECORDS = 20
MAX_ROUNDS = 10
#: If a round has at least this share of the previous round's records, rounds have stopped
#: shrinking: each round holds what was written during the previous one.
NO_SMALLER = 0.7
#: If a round has more than this many times the previous round's records, the zone writes too fast.
RUNAWAY_FACTOR = 1.5


def until_caught_up(
    bring: Callable[[], int], *, tiny: int, source: SshTarget, host: SshTarget, slow: str
) -> None:
    """Copy log records in rounds, until a round has at most ``tiny`` or rounds stop shrinking.

    :param bring: runs one round, and returns its number of records.
    :param slow: what is too slow for this zone, for the error if rounds keep growing.
    """
    before: int | None = None
    for _ in range(MAX_ROUNDS):
        records = bring()
        if records <= tiny:
            return
        if before is not None and NO_SMALLER * before <= records <= RUNAWAY_FACTOR * before:
            return
        before = records
    raise StepFailedError(
        f"{host.name} cannot catch up with {source.name}: the zone writes faster than {slow}",
        resolution="Run the same command again under a lower write load.",
    )


def prepare_start(
    ctx: StepContext,
    leading: SshTarget,
    source: SshTarget,
    host: SshTarget,
    server: Server,
    *,
    outside: bool = False,
) -> None:
    """Check that a seeded node can start as a server of the zone, and ship the log to it."""
    _require_reached(ctx, leading, host, server)
    require_same_secrets(ctx, source, host)
    require_parity_before_start(ctx, source, host, outside=outside)


def ship_until_caught_up(
    ctx: StepContext, source: SshTarget, host: SshTarget, *, outside: bool = False
) -> int:
    """Ship the log in rounds (:func:`until_caught_up`), and return the number of records.

    :param outside: the zone does not list the node yet, and it keeps its own list of servers.
    """
    total = 0

    def ship() -> int:
        nonlocal total
        shipped = ctx.frontends.raft.ship_log(source, host, keep_list=outside)
        total += shipped
        ctx.reporter.progress(f"{plural(shipped, 'change')} transferred to {host.name}")
        return shipped

    slow = "its log can be shipped"
    until_caught_up(ship, tiny=SMALL_ROUND_RECORDS, source=source, host=host, slow=slow)
    return total


def require_parity_before_start(
    ctx: StepContext, source: SshTarget, host: SshTarget, *, outside: bool = False
) -> None:
    """Check that a seeded node's database equals its source's.

    :param outside: see :func:`ship_until_caught_up`. The list of servers is then not compared: the
        node gets it with the record that lists it.
    """
    remedy = "Drop its database, then run the same command again to reseed it."
    if not outside:
        # It has served before, so it may be the one that is right.
        remedy = EQUALIZE
    require_parity_after_catch_up(
        ctx,
        source,
        host.name,
        bring=lambda index: ctx.frontends.raft.ship_log(
            source, host, up_to=index, keep_list=outside
        ),
        read=lambda: ctx.frontends.raft.table_checksums(host),
        but={"zone_pool"} if outside else (),
        resolution=f"The server is not running, so the zone is unaffected. {remedy}",
    )


def wait_has_record(ctx: StepContext, server: Server, index: int) -> None:
    def poll() -> bool | Pending:
        reached = ctx.api.raft_status(server.endpoint).log_index
        return reached >= index or Pending(f"it is at {reached}")

    ctx.wait_for(
        f"{server.name} to have record {index}",
        poll,
        timeout_s=ctx.timeouts.election_s,
        interval_s=0.1,
    )
