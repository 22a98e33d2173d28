"""Undoes a rollback that was to keep the writes, as long as the old generation has not served.

The new databases are unchanged until then, so this loses nothing. A conversion is never resumed in
the downtime: it begins again, with all proofs, while the new generation serves.
"""

from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial

from onebaton.core.concurrency.parallel import on_all, on_each
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.cutover import CutoverRecord, CutoverState, RollbackMethod, RollbackStage
from onebaton.core.model.facts import FrontEndFacts
from onebaton.core.model.world import World
from onebaton.core.model.zone import majority
from onebaton.upgrade.cutover.new_leader import stop_and_mask_all
from onebaton.upgrade.cutover.old_generation import OldGeneration
from onebaton.upgrade.rollback.new_generation import UNREACHABLE, NewGeneration
from onebaton.upgrade.rollback.ports import Reversal
from onebaton.upgrade.rollback.sides import find_sides
from onebaton.upgrade.rollout.steps.step import Step, StepContext


def has_open_decision(record: CutoverRecord | None) -> bool:
    """Whether a run has died in the downtime, and may have released the old leader."""
    if record is None or record.state is not CutoverState.ROLLING_BACK:
        return False
    return record.rollback is not None and record.rollback.has_decision


def close_decision(ctx: StepContext, world: World) -> None:
    """Record whether the old leader was released. If not, it no longer can be."""
    if (record := world.last_cutover) is None or record.rollback is None:
        return
    leader = OldGeneration.of(ctx, record, world).source
    try:
        is_released = ctx.cutover.auto_restart.decide(leader, release=False)
    except UNREACHABLE as error:
        # Held servers elect no leader without a release.
        is_released = world.leader is not None and world.leader.server in record.zone.servers
        if not is_released:
            raise RefusedError(
                f"only {leader.name} knows which generation has every write, and it is unreachable",
                details=[error.message],
                resolution="Recover its machine, then run the same command again. If it is lost, "
                'see "If it is interrupted or fails" in docs/rollback.md.',
            ) from error
    stage = RollbackStage.STARTING if is_released else RollbackStage.STOPPING
    progress = replace(record.rollback, stage=stage, has_decision=False)
    ctx.cutover_note.save(replace(record, rollback=progress))


def is_to_be_undone(world: World, *, discard: bool) -> bool:
    """Whether an interrupted rollback that keeps the writes has to be undone first.

    :param discard: also give up converted databases on which the old servers do not serve.
    """
    progress = world.last_cutover.rollback if world.last_cutover is not None else None
    if progress is None or progress.method is not RollbackMethod.KEEP:
        return False
    has_failed = progress.stage is RollbackStage.STARTING and world.leader is None
    return progress.stage is RollbackStage.STOPPING or (discard and has_failed)


def undo(record: CutoverRecord, old: OldGeneration, new: NewGeneration, reversal: Reversal) -> None:
    """Stop the held old servers, restart the new generation, and put the old databases back.

    The converted copies are removed. If the new generation does not start, that is only a warning:
    its failure may be the reason for the rollback.
    """
    ctx = old.ctx
    _stop_held(old)
    if record.state is CutoverState.ROLLING_BACK:
        try:
            new.restart()
            ctx.reporter.note("the new generation serves again")
        except OnebatonError as error:
            ctx.reporter.warn(f"the new generation does not serve: {error.message}")
        record = record.as_before_rollback()
        ctx.cutover_note.save(record)
    on_each([*new.hosts, *old.hosts], ctx.cutover.auto_restart.cancel_auto_restart)
    on_all(old.hosts, partial(reversal.put_back, record=record))
    ctx.cutover_note.save(replace(record, rollback=None))


def _stop_held(old: OldGeneration) -> None:
    """Stop and mask the held old servers.

    :raises RefusedError: if an operator has started or unmasked one by hand while the zone was
        down.
    """
    for host, facts in on_each(old.hosts, old.ctx.frontends.facts).items():
        if not isinstance(facts, FrontEndFacts):
            continue
        if facts.waiting is not None:
            stop_and_mask_all(old.ctx, [host])
        elif facts.oned_active or not facts.oned_masked:
            raise RefusedError(
                f"the old server {host.name} was started or unmasked in the middle of a rollback",
                details=["it may lack the writes since the cut, and may have accepted others"],
                resolution="Stop and mask opennebula.service on the old servers, remove the "
                "virtual IP there, and dump their databases. Then run the same command again.",
            )


def _dump_converted(old: OldGeneration) -> None:
    """Dump the converted databases before their removal; refuse unless a majority is dumped.

    Released servers may have served, and then only a majority of them has those writes.
    """
    ctx = old.ctx
    name = f"converted-{datetime.fromtimestamp(ctx.clock.now(), UTC):%Y%m%dT%H%M%S}"
    results = on_each(old.hosts, lambda host: ctx.cutover.dumps.keep_dump(host, [host], name))
    paths = [f"{host.name}:{path}" for host, path in results.items() if isinstance(path, str)]
    if len(paths) < majority(len(old.hosts)):
        raise RefusedError(
            "the converted databases cannot be dumped, so they were not removed",
            details=[one.summary for one in results.values() if isinstance(one, OnebatonError)],
            resolution="Check MariaDB and the free space on the old servers, then run the same "
            "command again.",
        )
    ctx.reporter.warn(f"writes that the old servers have accepted are only in {', '.join(paths)}")


@dataclass(frozen=True, slots=True)
class ReturnToNew(Step):
    """Undo an interrupted rollback: the new generation serves, and converted copies are removed.

    If the old servers were released already, they are stopped and their databases are dumped first.
    """

    restarts_zone = True
    reversal: Reversal = field(compare=False, repr=False)

    @property
    def id(self) -> str:
        return "undo-rollback:zone"

    def __str__(self) -> str:
        return "start the new generation again, and put the old databases back"

    def apply(self, ctx: StepContext, world: World) -> None:
        if (record := ctx.cutover_note.load()) is None or record.rollback is None:
            return
        old, new = OldGeneration.of(ctx, record, world), find_sides(world, record).new
        if record.rollback.stage is not RollbackStage.STOPPING:
            on_all(old.hosts, ctx.cutover.auto_restart.cancel_auto_restart)
            stop_and_mask_all(ctx, old.hosts)
            _dump_converted(old)
            progress = replace(record.rollback, stage=RollbackStage.STOPPING)
            record = replace(record, rollback=progress)
            ctx.cutover_note.save(record)
        undo(record, old, NewGeneration.read(ctx, new, new), self.reversal)
