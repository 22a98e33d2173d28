"""Whether a rollback can keep the writes: for ``rollback --check``, ``status`` and ``doctor``."""

import math
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState
from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import BlockedError, Finding, Verdict, refuse_if_any
from onebaton.core.model.world import World
from onebaton.core.templates import moment
from onebaton.core.util.lists import name_some
from onebaton.core.views import RollbackView
from onebaton.maintenance.hypervisors.step import as_transitions
from onebaton.maintenance.hypervisors.waves import plan_after
from onebaton.upgrade.rollback import refusals
from onebaton.upgrade.rollback.checked import PassedCheck, passed_checks
from onebaton.upgrade.rollback.exemptions import exempt
from onebaton.upgrade.rollback.keep_writes import proving
from onebaton.upgrade.rollback.model import Sides
from onebaton.upgrade.rollback.plan import choose_rollback, require_possible
from onebaton.upgrade.rollback.sides import (
    find_sides,
    has_new_leader,
    may_have_served,
    new_machines,
    old_machines,
)
from onebaton.usecases.shared import old_servers
from onebaton.usecases.shared.change.change import make_step_context
from onebaton.usecases.shared.change.locking import lock_zone
from onebaton.usecases.shared.forecast import read_rollback_durations
from onebaton.usecases.shared.hypervisors.run import observe_hosts
from onebaton.usecases.shared.observation import observe
from onebaton.zone.divergence.findings import describe_data, require_sound_leader

#: How often ``status --watch`` searches the database.
REFRESH_S = 60.0
NAMED = 5
_unproved = partial(Finding, verdict=Verdict.UNKNOWN)
#: What ``--check`` cannot prove, because it moves no disk and starts no server.
_NEVER_PROVED = (
    _unproved(
        "space",
        "the leader's local disks and images can be copied back",
        "Checked by the rollback, before its downtime",
        "If it fails there, no server is stopped.",
    ),
    _unproved(
        "services",
        "the old servers' services, monitoring and hooks work",
        "Checked after the old servers start",
        "Run `onebaton verify` after the rollback.",
    ),
)


def find_obstacles(
    context: Context, world: World, record: CutoverRecord, *, is_thorough: bool = False
) -> tuple[Finding, ...]:
    """Search without a change. The obstacles of the objects that were named are warnings."""
    if not may_have_served(world, record):
        return ()
    if context.config.zone.federation is not None:
        return (refusals.FEDERATION,)
    sides, cut_index = find_sides(world, record), record.cut_index or 0
    if not sides.new:
        return (refusals.unreadable("no new node has a readable database"),)
    for host, facts in old_machines(world, record).items():
        if facts.database is not None and facts.database.last_applied > cut_index:
            return (refusals.has_diverged(host.name, facts.database.last_applied, cut_index),)
    found = context.reversal.find_obstacles(sides, is_thorough=is_thorough)
    return tuple(exempt(found, context.accepted.items))


def require_complete_source(context: Context, world: World, record: CutoverRecord) -> None:
    """Refuse unless the new server whose writes are converted is known to have them all.

    After its decision, a rollback has taken them already.
    """
    if record.state is CutoverState.ROLLING_BACK or not (new := find_sides(world, record).new):
        return
    if has_new_leader(world, record):
        require_sound_leader(world, "onebaton rollback")
        return
    # Without a leader, the observation may not have compared the new servers.
    machines = new_machines(world, record)
    logs = {name: facts.database for name, facts in machines.items() if facts and facts.database}
    if any(logs[host.name].passed_over for host in new):
        name, found = new[0].name, context.divergence.examine_hosts(new, len(machines))
        if (mark := logs[name].passed_over) is not None:
            unsound = [*describe_data(name, found.conclude(name), mark)]
            refuse_if_any(world.zone.name, unsound, retry_command="onebaton rollback")


def check_rollback(context: Context) -> RollbackView:
    """Make the rollback's checks and proofs. The lock protects the copies that these need."""
    context.platform.check()
    with lock_zone(context, "rollback --check"):
        return _check(context)


def _check(context: Context) -> RollbackView:
    world = observe(context, for_rollback=True)
    record = require_possible(world)
    if record.rollback is not None or record.state is CutoverState.ROLLING_BACK:
        resume = context.options.command_line("rollback")
        raise RefusedError("a rollback is in progress", resolution=f"To resume it: {resume}")
    context.role.require_reversible(record, find_sides(world, record).old)
    require_complete_source(context, world, record)
    obstacles = find_obstacles(context, world, record)
    if may_have_served(world, record) and not any(one.blocks for one in obstacles):
        obstacles = _prove(context, find_sides(world, record))
    cloud = old_servers.check_cloud(context, world, record)
    if any(one.id == "missing-driver" for one in obstacles):
        # Such a driver's monitor fails too, and that failure's remedy would mislead.
        cloud = [one for one in cloud if not one.id.startswith("datastore-driver:")]
    found = (
        *obstacles,
        *old_servers.merge_servers(cloud),
        *old_servers.find_references(context, world, record),
        *old_servers.find_edits(context, world, record),
    )
    rows, warnings, unknown = (
        tuple(f for f in found if f.verdict is kind)
        for kind in (Verdict.BLOCKER, Verdict.WARNING, Verdict.UNKNOWN)
    )
    not_proved = (*_NEVER_PROVED, *unknown)
    view = RollbackView(world.zone.name, record.old_release, not rows, rows, warnings, not_proved)
    checks = passed_checks(context.store)
    if rows:
        checks.forget()
        return view
    checks.save(PassedCheck(record.id, context.clock.now()))
    return replace(view, duration_s=_estimate(context, world, record))


def _prove(context: Context, sides: Sides) -> tuple[Finding, ...]:
    try:
        with proving(make_step_context(context), context.reversal, sides) as (conversion, notes):
            for note in notes:
                context.reporter.note(note)
            return tuple(conversion.list_exempted())
    except BlockedError as error:
        return tuple(error.findings)


def _estimate(context: Context, world: World, record: CutoverRecord) -> float | None:
    """Estimate the duration, with the waves of drivers if a leader can list the hosts."""
    step_ids = [choose_rollback(world).id]
    if context.config.upgrades_hosts:
        with suppress(OnebatonError):
            hosts = observe_hosts(context, world, "rollback", None)
            waves = plan_after(hosts.goal, hosts.fleet, (), record.old_release)
            step_ids += (one.step.id for one in as_transitions(waves, world.quorum))
    return read_rollback_durations(context, record).estimate_command(step_ids)


def look_for_obstacles(context: Context, world: World) -> tuple[Finding, ...] | Unknown | None:
    """Find the obstacles; ``None`` unless the new generation serves beside a kept old one."""
    record = world.last_cutover
    if record is None or record.state is not CutoverState.SERVED or record.rollback is not None:
        return None
    try:
        found = find_obstacles(context, world, require_possible(world))
        return tuple(one for one in found if one.blocks)
    except BlockedError as error:
        return tuple(error.findings)
    except OnebatonError as error:
        return Unknown(error.message)


@dataclass(slots=True)
class RollbackNotes:
    """What ``status`` says about a rollback."""

    context: Context
    _found: tuple[Finding, ...] | Unknown | None = None
    _read_at: float = -math.inf

    def read(self, world: World) -> tuple[str, ...]:
        now = self.context.clock.monotonic()
        if self._found is None or not world.kept_servers or now > self._read_at + REFRESH_S:
            self._found, self._read_at = look_for_obstacles(self.context, world), now
        match self._found:
            case None:
                return ()
            case Unknown(reason):
                return (f"it is unknown whether a rollback can keep the writes: {reason}",)
            case ():
                return (
                    f"a quick search finds no obstacle to a rollback; {self._tell_check(world)}",
                )
        named = name_some([obstacle.what for obstacle in self._found], NAMED)
        return (f"a rollback cannot keep the writes: {named}. See `onebaton rollback --check`",)

    def _tell_check(self, world: World) -> str:
        passed, record = passed_checks(self.context.store).load(), world.last_cutover
        if passed is None or record is None or passed.cutover != record.id:
            return "for the full check, run `onebaton rollback --check`"
        return f"the full check last passed at {moment(passed.at)} UTC"
