"""``status``: the zone, its servers and their nodes."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.world import World
from onebaton.core.util.lists import name_some
from onebaton.maintenance.backup.backup import latest
from onebaton.maintenance.clone.clone import find_clones, noted
from onebaton.maintenance.hypervisors.record import Records
from onebaton.output.report.status import StatusView, status_view
from onebaton.usecases.rollback_check import RollbackNotes
from onebaton.usecases.shared.change.deletions import find_miscounted
from onebaton.usecases.shared.change.locking import describe_holder
from onebaton.usecases.shared.observation import observe_once, read_alert, survey_zones
from onebaton.usecases.shared.target.target import read_revoked
from onebaton.zone.localfiles.model import NAMED


def open_status(context: Context) -> Callable[[], StatusView]:
    """A function that reads the status each time that it is called."""
    return partial(_read_status, context, RollbackNotes(context))


def _read_status(context: Context, rollback: RollbackNotes) -> StatusView:
    world, pending = observe_once(context), context.notes.read_pending()
    pending = replace(pending, run=pending.run or describe_holder(context, world))
    progress = context.notes.stages.load() if pending.goal is not None else None
    view = status_view(
        world,
        context.config.zone.vip.to_model(),
        context.clock.now(),
        pending,
        read_revoked(context),
        waiting=progress.waiting if progress is not None else None,
        clones=find_clones(context.store),
        itself=noted(context.store).load() if context.config.clone is not None else None,
        backup=latest(context.store).load(),
    )
    hosts = filter(None, (read_alert(context, world), *Records(context.store).describe()))
    found = (*_describe_absent_files(context, world), *_describe_miscount(context, world), *hosts)
    view = replace(
        view, problems=(*view.problems, *found), notes=(*view.notes, *rollback.read(world))
    )
    if rows := (*context.driver_results.describe(),):
        command = context.options.command_line(context.driver_results.list_kept()[-1].command)
        notes = [f"on the former leader {r.machine}: {r.subject}: {r.state}" for r in rows]
        notes.append(f"to deliver the results of these operations: {command}")
        view = replace(view, operations=rows, notes=(*view.notes, *notes))
    if isinstance(zones := survey_zones(context, world), Unknown):
        return replace(view, problems=(*view.problems, f"the zones are unknown: {zones.reason}"))
    problems = (f"zone {zone.name}: {zone.problem}" for zone in zones if zone.problem)
    return replace(view, problems=(*view.problems, *problems), federation=zones)


def _describe_absent_files(context: Context, world: World) -> Iterator[str]:
    if (leader := world.leader) is None or leader.facts is None:
        return
    try:
        absent = context.mover.list_absent(leader.host)
    except OnebatonError as error:
        yield f"the disks and images on {leader.host.name} are unknown: {error.message}"
        return
    if absent:
        yield (
            f"{leader.host.name} leads without the files of {name_some(absent, NAMED)}: run "
            "`onebaton recover`"
        )


def _describe_miscount(context: Context, world: World) -> Iterator[str]:
    if name := find_miscounted(context.notes.deletion, world):
        yield f"the leader may still count the deleted server {name}: resume the failed command"
