"""The part of ``recover`` that starts a zone whose servers have merely stopped.

It starts only what a reboot would start, and only if that gives the zone a majority. A server that
a step, a cut-over or an operator has masked stays down.
"""

from collections.abc import Mapping, Sequence
from functools import partial

from onebaton.context.context import Context
from onebaton.core.concurrency.parallel import on_each
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import majority
from onebaton.core.util.signals import as_one_step
from onebaton.core.views import StepRow
from onebaton.usecases.shared.change.change import Change, make_step_context
from onebaton.usecases.shared.observation import observe_once

STEP_ID = "servers:start"


def start_stopped_zone(change: Change) -> bool:
    """Return whether any server was started."""
    context = change.context
    if not (stopped := _list_startable(context, change.lock.hosts)):
        return False
    ctx, names = make_step_context(context), ", ".join(host.name for host in stopped)
    started_at, begin = ctx.clock.now(), ctx.clock.monotonic()
    change.lock.require()
    ctx.reporter.progress(f"starting {names}")
    service = ctx.frontends.service
    with as_one_step(ctx.reporter.warn):
        answers = on_each(stopped, partial(service.start, timeout_s=ctx.timeouts.start_s))
    for host, answer in answers.items():
        if isinstance(answer, OnebatonError):
            ctx.reporter.warn(f"{host.name} could not be started: {answer.summary}")

    def poll() -> bool | Pending:
        world = observe_once(context)
        return (world.leader is not None and world.quorum.holds) or Pending(str(world.quorum))

    ctx.wait_for("a leader with a quorum", poll, timeout_s=ctx.timeouts.election_s)
    took_s = ctx.clock.monotonic() - begin
    change.recorder.steps.append(StepRow(STEP_ID, f"start {names}", started_at, took_s, "done"))
    return True


def _list_startable(context: Context, hosts: Sequence[SshTarget]) -> list[SshTarget]:
    record = context.notes.cutover.load()
    if record is not None and (record.is_switching or record.rollback is not None):
        return []
    kept = {server.address for server in record.kept_servers} if record is not None else set()
    answers = on_each([host for host in hosts if host.address not in kept], context.frontends.facts)
    able = {
        host: facts
        for host, facts in answers.items()
        if isinstance(facts, FrontEndFacts) and _serves_after_reboot(facts)
    }
    if not able:
        return []
    newest = _find_newest(able)
    servers = context.frontends.raft.stored_zone(newest).servers
    ids = {server.address: server.id for server in servers}
    members = [
        host
        for host, facts in able.items()
        if facts.server_id == ids.get(host.address) and facts.schema == able[newest].schema
    ]
    # A machine that is listed twice would count as two voters.
    if len(ids) < len(servers) or len(members) < majority(len(servers)):
        return []
    return [host for host in members if not able[host].oned_active]


def _serves_after_reboot(facts: FrontEndFacts) -> bool:
    is_in_service = facts.oned_enabled and not facts.oned_masked and facts.parked_at is None
    return is_in_service and facts.database is not None and not facts.has_no_voting_peers


def _find_newest(able: Mapping[SshTarget, FrontEndFacts]) -> SshTarget:
    logs = {host: facts.database for host, facts in able.items() if facts.database is not None}
    return max(logs, key=lambda host: logs[host].last_applied)
