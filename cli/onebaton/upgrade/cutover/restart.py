"""Starts a generation whose servers were all stopped."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import OnebatonError, StepFailedError, UnavailableError
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import RaftStatus, Server, majority
from onebaton.upgrade.cutover.downtime import wait_first_write
from onebaton.upgrade.rollout.steps.step import StepContext

POLL_S = 0.1
#: As a leader sends them by default.
HEARTBEAT_S = 0.5


@dataclass(slots=True)
class _Favourite:
    """The server that is to win, and its term until it stands for election."""

    server: Server
    term: int
    next_heartbeat_at: float


def start_servers(
    ctx: StepContext, servers: Mapping[Server, SshTarget], generation: str
) -> dict[Server, SshTarget]:
    """Start a generation's servers, and return those that run.

    :raises StepFailedError: if they are not a majority.
    """
    answers = on_each(
        list(servers.values()),
        lambda host: ctx.frontends.service.start(host, timeout_s=ctx.timeouts.start_s),
    )
    problems = {h: a.summary for h, a in answers.items() if isinstance(a, OnebatonError)}
    started = {server: host for server, host in servers.items() if host not in problems}
    if len(started) < majority(len(servers)):
        raise StepFailedError(
            f"the {generation} generation cannot be restored: {len(started)} of {len(servers)} "
            "of its servers run, and the zone is down",
            details=[f"{host.name}: {message}" for host, message in problems.items()],
            resolution="Their databases are complete. Start opennebula.service on these "
            "machines (systemctl unmask opennebula && systemctl start opennebula), or run the same "
            "command again.",
        )
    for host, message in problems.items():
        ctx.reporter.warn(f"{host.name} could not be started: {message}")
    return started


def wait_until_serving(
    ctx: StepContext, servers: Sequence[Server], started: Sequence[Server], leader_id: int
) -> Server:
    """Wait until the servers have elected a leader and accept a write; return the leader.

    :param leader_id: the server that is preferred among servers with equal logs.
    """
    favourite = _end_warm_up(ctx, started, leader_id)
    leader = ctx.wait_for(
        "the started servers to elect a leader",
        lambda: _find_leader(ctx, servers, favourite),
        timeout_s=ctx.timeouts.election_s,
        interval_s=POLL_S,
    )
    wait_first_write(ctx)
    return leader


def _end_warm_up(ctx: StepContext, started: Sequence[Server], leader_id: int) -> _Favourite | None:
    """Send an empty heartbeat to the server with the newest log, which ends its warm-up.

    Returns that server, which becomes a candidate one election timeout later (docs/opennebula.md,
    "Elections").
    """
    statuses, _ = _raft_statuses(ctx, started)
    if not statuses or any(server.leads_in(own.state) for server, own in statuses.items()):
        return None
    newest = max(
        statuses, key=lambda s: (statuses[s].log_term, statuses[s].log_index, s.id == leader_id)
    )
    highest = max(status.term for status in statuses.values())
    try:
        ctx.api.heartbeat(newest.endpoint, highest + 1)
    except OnebatonError as error:
        ctx.reporter.warn(f"{newest.name} goes through its warm-up: {error.message}")
        return None
    return _Favourite(newest, highest + 1, ctx.clock.monotonic())


def _hold_back_rivals(
    ctx: StepContext, seen: Mapping[Server, RaftStatus], favourite: _Favourite
) -> None:
    """Restart the other servers' election timers, until the favourite stands for election.

    A slow start uses up the others' warm-up, and the favourite may be the only server that has the
    leader's files. The others refuse these heartbeats once they know of a later term.
    """
    if (own := seen.get(favourite.server)) is None or own.term != favourite.term:
        return
    favourite.next_heartbeat_at = ctx.clock.monotonic() + HEARTBEAT_S
    for server in seen:
        if server != favourite.server:
            with suppress(OnebatonError):
                ctx.api.heartbeat(server.endpoint, favourite.term)


def _find_leader(
    ctx: StepContext, servers: Sequence[Server], favourite: _Favourite | None
) -> Server | Pending:
    seen, errors = _raft_statuses(ctx, servers)
    leaders = [server for server, status in seen.items() if server.leads_in(status.state)]
    if len(leaders) == 1:
        return leaders[0]
    if favourite is not None and ctx.clock.monotonic() >= favourite.next_heartbeat_at:
        _hold_back_rivals(ctx, seen, favourite)
    states = (
        f"{server.name} {seen[server].state.name.lower() if server in seen else 'does not answer'}"
        for server in servers
    )
    return Pending(", ".join(states), errors)


def _raft_statuses(
    ctx: StepContext, servers: Sequence[Server]
) -> tuple[dict[Server, RaftStatus], list[str]]:
    """The statuses of the servers that answer, and the errors of the others."""
    statuses, errors = {}, []
    for server in servers:
        try:
            statuses[server] = ctx.api.raft_status(server.endpoint)
        except UnavailableError as error:
            errors.append(error.summary)
    return statuses, errors
