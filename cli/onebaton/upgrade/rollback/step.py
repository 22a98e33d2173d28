"""The rollback as a step of a plan.

The new servers are stopped and masked before an old one may lead: two leading generations would
both acknowledge writes, which could not be merged. The record says which generation a later run has
to start, and it is deleted last.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace

from onebaton.core.concurrency.parallel import on_each
from onebaton.core.concurrency.waiting import Pending
from onebaton.core.errors import OnebatonError, RefusedError
from onebaton.core.model.cutover import (
    CutoverState,
    RollbackMethod,
    RollbackProgress,
    RollbackStage,
)
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import Server
from onebaton.upgrade.cutover.new_leader import forget, stop_and_mask_all
from onebaton.upgrade.cutover.old_generation import OldGeneration, name_servers
from onebaton.upgrade.rollback.methods import Method, Switch
from onebaton.upgrade.rollback.new_generation import NewGeneration, find_reachable
from onebaton.upgrade.rollback.sides import find_sides
from onebaton.upgrade.rollout.steps.proof import leads, wait_one_vip_holder
from onebaton.upgrade.rollout.steps.step import Step, StepContext
from onebaton.zone.localfiles.surveying import Machines


@dataclass(frozen=True, slots=True)
class RollBack(Step):
    """Stop the new machines ``stop`` permanently, and restart the old ones.

    :param on_end: gets the notes for the report, right before the record is deleted.
    """

    restarts_zone = True
    stop: tuple[str, ...]
    servers: tuple[Server, ...]
    method: Method = field(default_factory=Method, compare=False, repr=False)
    on_end: Callable[[Sequence[str]], object] = field(default=str, compare=False, repr=False)

    @property
    def id(self) -> str:
        return "reinstate:" + ",".join(str(server.id) for server in self.servers)

    def __str__(self) -> str:
        return f"restore the old generation: {name_servers(self.servers)}"

    def find_next_release(self, world: World) -> str:
        return (world.last_cutover.version or "") if world.last_cutover is not None else ""

    def check(self, ctx: StepContext, world: World) -> bool:
        record = ctx.cutover_note.load()
        if record is not None and record.state is CutoverState.FINAL:
            raise RefusedError("the cut-over is final: the old generation was discarded")
        return record is not None

    def apply(self, ctx: StepContext, world: World) -> None:
        if (record := ctx.cutover_note.load()) is None:
            return
        sides = find_sides(world, record)
        new = NewGeneration.read(ctx, find_reachable(ctx, world, record, self.stop), sides.new)
        switch = Switch(ctx, world, record, sides, OldGeneration.of(ctx, record, world), new)
        progress = self._start_old(switch)
        _give_files_to_winner(switch)
        if progress.stage is not RollbackStage.CLEANING:
            progress = replace(progress, notes=(*progress.notes, *self.method.follow_up(switch)))
            progress = replace(_keep_dump(switch, progress), stage=RollbackStage.CLEANING)
            switch.save(progress)
        self.on_end(progress.notes)
        forget(ctx, new.hosts if progress.is_dumped else ())

    def _start_old(self, switch: Switch) -> RollbackProgress:
        progress = switch.record.rollback
        if progress is not None and progress.stage is not RollbackStage.STOPPING:
            on_each(switch.new.hosts, switch.ctx.cutover.auto_restart.cancel_auto_restart)
            stop_and_mask_all(switch.ctx, switch.new.hosts)
            switch.old.restore()
            return progress
        was_served = switch.record.state is not CutoverState.CUTTING
        with self.method.switching(switch) as notes:
            switch.ctx.require_lock()
            progress = RollbackProgress(
                self.method.kind, was_served, RollbackStage.STARTING, (*notes,)
            )
            switch.save(progress)
            with switch.timed("old servers started"):
                switch.old.restore()
        return progress

    def verify(self, ctx: StepContext, world: World) -> str | None:
        def poll() -> Member | Pending:
            seen = ctx.observe()
            problems = [f"{m.server.name}: {m.problem}" for m in seen.members if m.problem]
            return seen.leader or Pending("no server leads", problems)

        leader = ctx.wait_for("the old generation to lead", poll, timeout_s=ctx.timeouts.election_s)
        wait_one_vip_holder(ctx, leader.host)
        return self.method.result


def _give_files_to_winner(switch: Switch) -> None:
    """Give the current local files to the old server that has won the election.

    This is done at once: after a slow or interrupted start, the winner may not be the server that
    was prepared.
    """
    for server, host in switch.old.servers.items():
        if leads(switch.ctx, server):
            switch.ctx.mover.gather_on(replace(Machines.of(switch.world, host), kept=frozenset()))


def _keep_dump(switch: Switch, progress: RollbackProgress) -> RollbackProgress:
    sides, problem = switch.sides, "none of them can be read"
    if progress.method is RollbackMethod.RESTART and (
        sides.record.cut_index is None or not sides.new
    ):
        return replace(progress, is_dumped=True)
    for source in dict.fromkeys(filter(None, (switch.new.find_complete(None), *sides.new))):
        try:
            path = switch.ctx.cutover.dumps.keep_dump(source, sides.old, f"cut-{sides.record.id}")
        except OnebatonError as error:
            problem = error.summary
            continue
        note = (
            f"a dump of the new database is kept as {path} on "
            f"{', '.join(host.name for host in sides.old)}, until a later cut-over is finalized"
        )
        return replace(progress, notes=(*progress.notes, note), is_dumped=True)
    note = (
        f"the new databases could not be dumped ({problem}). They stay on their nodes: save them "
        "before the next rollout or abort"
    )
    return replace(progress, notes=(*progress.notes, note))
