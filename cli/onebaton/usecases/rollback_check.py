"""Whether a rollback can keep the writes: for ``rollback --check``, ``status`` and ``doctor``."""

import math
from dataclasses import dataclass

from onebaton.context import Context
from onebaton.errors import OnebatonError, RefusedError, Status
from onebaton.lists import name_some
from onebaton.model.cutover import CutoverRecord, CutoverState
from onebaton.model.facts import Unknown
from onebaton.model.finding import BlockedError, Finding
from onebaton.model.world import World
from onebaton.rollback import refusals
from onebaton.rollback.plan import require_possible
from onebaton.rollback.sides import find_sides, may_have_served, old_machines
from onebaton.usecases.observation import observe
from onebaton.views import ObstacleRow, RollbackView

#: How often ``status --watch`` searches the database.
REFRESH_S = 60.0
NAMED = 5


def find_obstacles(
    context: Context, world: World, record: CutoverRecord, *, is_thorough: bool = False
) -> tuple[Finding, ...]:
    if not may_have_served(world, record):
        return ()
    if context.config.zone.federation is not None:
        return (refusals.FEDERATION,)
    sides, cut_index = find_sides(world, record), record.cut_index or 0
    if not sides.new:
        return (refusals.unreadable("no new node answers with one"),)
    for host, facts in old_machines(world, record).items():
        if facts.database is not None and facts.database.last_applied > cut_index:
            return (refusals.has_diverged(host.name, facts.database.last_applied, cut_index),)
    return tuple(context.reversal.find_obstacles(sides, is_thorough=is_thorough))


def check_rollback(context: Context) -> tuple[RollbackView, Status]:
    context.platform.check()
    world = observe(context, for_rollback=True)
    record = require_possible(world)
    if record.rollback is not None or record.state is CutoverState.ROLLING_BACK:
        resume = context.options.command_line("rollback")
        raise RefusedError("a rollback is in progress", resolution=f"To resume it: {resume}")
    context.role.require_reversible(record, find_sides(world, record).old)
    found = find_obstacles(context, world, record, is_thorough=True)
    rows = tuple(ObstacleRow(one.id, one.what, one.evidence, one.remedy) for one in found)
    view = RollbackView(world.zone.name, record.old_release, not rows, rows)
    return view, Status.REFUSED if rows else Status.OK


def look_for_obstacles(context: Context, world: World) -> tuple[Finding, ...] | Unknown | None:
    """``None`` unless the new generation serves beside a kept old one."""
    record = world.last_cutover
    if record is None or record.state is not CutoverState.SERVED or record.rollback is not None:
        return None
    try:
        return find_obstacles(context, world, require_possible(world))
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
                return ("a rollback can keep the writes since the cut",)
        named = name_some([obstacle.what for obstacle in self._found], NAMED)
        return (f"a rollback cannot keep the writes: {named}. See `onebaton rollback --check`",)
