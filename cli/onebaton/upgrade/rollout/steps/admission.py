"""How a new server enters a zone: it is started as a waiting server, and listed when it is ready.

A waiting server runs without taking part in Raft, for as long as needed
(docs/opennebula.md, "A waiting server"). :func:`list_server` is the only place that adds a server
to a zone that has one already.
"""

from collections.abc import Sequence

from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import StepFailedError, UnavailableError
from onebaton.core.model.facts import WaitingState
from onebaton.core.model.node import SshTarget
from onebaton.core.model.world import Member
from onebaton.core.model.zone import RaftState, Server
from onebaton.upgrade.rollout.steps.proof import require_reached_now
from onebaton.upgrade.rollout.steps.step import StepContext, require_leads

#: The term in which a new server waits. No leader has a lower one.
FIRST_TERM = 1


def start_outside(
    ctx: StepContext, host: SshTarget, server: Server, servers: Sequence[Server], *, preferred: bool
) -> None:
    """Configure an unlisted server, and begin to start it as a waiting server.

    :param servers: the zone's list as it will be after all joins.
    """
    ctx.configure(host, server.id, servers, preferred=preferred)
    ctx.frontends.service.start_waiting(host, server, term=FIRST_TERM, future=servers)


def is_waiting_as(
    ctx: StepContext, host: SshTarget, server: Server, servers: Sequence[Server], *, preferred: bool
) -> bool:
    """Whether :func:`start_outside` was called with these arguments, and the server still waits."""
    facts = ctx.frontends.facts(host)
    known, expected = (
        {name.partition("#")[0] for name in names}
        for names in (facts.known_servers, (peer.known_as for peer in servers))
    )
    return (
        facts.waiting in (WaitingState.STARTING, WaitingState.READY)
        and facts.server_id == server.id
        and facts.election_timeout_ms == ctx.timeout_ms(preferred=preferred)
        and known == expected
        and not facts.is_outdated
    )


def list_server(ctx: StepContext, leader: Member, host: SshTarget, server: Server) -> None:
    """Add a waiting server to the zone, if it is running and ready at this moment.

    The server counts for the quorum at once. If the zone has one server, or one that is down, no
    write is acknowledged without the new server. So its readiness is checked here, for every
    server, whatever was planned.

    :raises StepFailedError: if the server is not ready, or gets another id; it is stopped then.
    """
    ctx.role.prepare_addition(leader)
    term = require_leads(ctx, leader.server).term
    ctx.frontends.service.admit(host, term=term)
    try:
        require_reached_now(ctx, leader.host, host, server)
        _require_ready(ctx, server, term)
        given = ctx.api.add_server(leader.server.endpoint, server.name, server.endpoint)
        if given != server.id:
            raise StepFailedError(
                f"the zone calls {host.name} server {given}, and it was started as "
                f"{server.id}: the zone's servers were changed meanwhile",
                resolution="The server was stopped. Run the same command again to resume.",
            )
    except StepFailedError:
        ctx.frontends.service.cut_off_leader(host, drain_s=0.0)
        raise


def _require_ready(ctx: StepContext, server: Server, term: int) -> None:
    """Check that the server answers at its future endpoint, and cannot depose the leader."""
    try:
        own = ctx.api.raft_status(server.endpoint)
    except UnavailableError as error:
        seen = error.message
    else:
        # It follows already if a leader still has it in memory from an earlier listing.
        can_follow = own.state in (RaftState.CANDIDATE, RaftState.FOLLOWER)
        if can_follow and own.server_id == server.id and own.term <= term:
            return
        seen = f"server {own.server_id}, {own.state.name.lower()} in term {own.term}"
    raise StepFailedError(
        f"{server.name} is not ready to follow the leader, and was not listed",
        details=[f"seen: {seen}", f"needed: server {server.id}, in term {term} at most"],
        resolution="The server was stopped. Run the same command again to restart it.",
    )


def wait_until_released(ctx: StepContext, host: SshTarget) -> None:
    """Wait until an admitted server is an ordinary follower.

    It follows at once, but a slow machine needs longer to enable its unit and to remove the marks
    of a waiting server. Until then, its facts are not those of a member.
    """

    def poll() -> Pending | None:
        is_admitted = ctx.frontends.facts(host).waiting is WaitingState.ADMITTED
        return Pending("its unit is being enabled") if is_admitted else None

    ctx.wait_for(f"{host.name} to be an ordinary follower", poll, timeout_s=ctx.timeouts.start_s)
