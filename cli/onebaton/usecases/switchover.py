"""``switchover``: move the leadership to a follower. Any image will do."""

from collections.abc import Callable
from dataclasses import replace

from onebaton.context import Context
from onebaton.errors import RefusedError, StepFailedError
from onebaton.model.world import World
from onebaton.operations.recovery import StrandedError
from onebaton.rollout.desired import DesiredState
from onebaton.rollout.observed import is_stopped_and_masked, parked
from onebaton.rollout.plan import Plan
from onebaton.rollout.repair import find_member
from onebaton.rollout.seeds import is_in_log_window
from onebaton.rollout.steps.hand_over import HandOver
from onebaton.rollout.switchover import Switchover, begin_switchover, plan_switchover
from onebaton.usecases.change import Change, begin_change, make_step_context
from onebaton.usecases.observation import observe
from onebaton.views import ReportView


def switch_over(context: Context, node: str | None = None) -> ReportView:
    command = f"switchover {node}" if node is not None else "switchover"
    with begin_change(context, command) as change:
        desired, world = change.target.desired_or_unbaked, observe(context)
        situation = choose_switchover(context, desired, world, node)
        record = situation.record
        if node is not None and record.leader == record.successor and not situation.is_begun:
            return change.report(f"zone {desired.zone}: {record.leader} leads already")
        carry_out_switchover(change, situation)
        leader = observe(context).leader
        name = leader.host.name if leader is not None else "no server"
        title, failure = f"zone {desired.zone}: {name} leads", None
        # Without NODE any follower will do.
        is_moved = name == record.successor or (node is None and name != record.leader)
        if leader is None or not is_moved:
            retry_command = change.resume_command
            failure = StepFailedError(
                f"{title}, instead of {record.successor}",
                details=["there was an election that the successor did not win"],
                resolution=f"Check `onebaton status`. To switch over again: {retry_command}",
            )
            change.recorder.record_failure(failure, retry_command)
        try:
            report = change.report(title)
        except StrandedError:
            context.notes.switchover.forget()
            raise
        # This comes last: without the note, the same command begins another switchover.
        context.notes.switchover.forget()
        if failure is not None:
            raise failure
        return report


def choose_switchover(
    context: Context, desired: DesiredState, world: World, node: str | None
) -> Switchover:
    """The switchover that an interrupted run began, or else a new one."""
    successor = find_member(world, node) if node is not None else None
    new = Switchover(desired, world, begin_switchover(desired, world, successor))
    noted = context.notes.switchover.load()
    if noted is None:
        return new
    if node is None or new.record.successor == noted.successor:
        return Switchover(desired, world, noted, is_begun=True)
    # Another successor may be named, unless the old leader has yet to return.
    if any(m.host.name == noted.leader and m.raft is None for m in world.members):
        raise RefusedError(
            f"the switchover from {noted.leader} to {noted.successor} is unfinished",
            resolution="Finish that first: `onebaton switchover`.",
        )
    return replace(new, is_begun=True)


def make_planner(context: Context, command: str) -> Callable[[Switchover], Plan]:
    pending, retry_command = context.notes.read_pending(), context.options.command_line(command)
    return lambda situation: plan_switchover(situation, pending, retry_command=retry_command)


def carry_out_switchover(change: Change, situation: Switchover) -> None:
    """Record the switchover, and take its steps. The caller removes the record."""
    context = change.context
    plan = make_planner(context, change.command)
    if not plan(situation).steps:
        change.recover(situation.world)
        return
    context.notes.switchover.save(situation.record)
    _verify_earlier_hand_over(context, situation)
    change.take_steps(
        lambda world: plan(replace(situation, world=world, is_begun=True)), probed="servers"
    )


def _verify_earlier_hand_over(context: Context, situation: Switchover) -> None:
    """An interrupted run may not have checked yet that the new leader has every write."""
    old, leader = situation.old_leader, situation.leader
    if old is None or old.facts is None or leader is None or parked(old):
        return
    position = old.facts.database and replace(old.facts.database, passed_over=None)
    if is_stopped_and_masked(old) and is_in_log_window(situation, position):
        HandOver(old.server, leader.host.name).verify(make_step_context(context), situation.world)
