"""Moves the leadership, and takes servers out of service, within a running change."""

from collections.abc import Callable
from dataclasses import replace

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError
from onebaton.core.model.world import World
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.observed import is_stopped_and_masked, parked
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.repair import find_member, plan_park, plan_unpark
from onebaton.upgrade.rollout.seeds import is_in_log_window
from onebaton.upgrade.rollout.steps.hand_over import HandOver
from onebaton.upgrade.rollout.switchover import Switchover, begin_switchover, plan_switchover
from onebaton.usecases.shared.change.change import Change, make_step_context
from onebaton.usecases.shared.change.deletions import find_miscounted
from onebaton.usecases.shared.observation import observe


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
    context.notes.deletion.forget()


def recount_servers(change: Change) -> None:
    """Switch over if the leader may still count a deleted server; see ``deletions.py``."""
    context = change.context
    if context.notes.deletion.load() is None:
        return
    world = observe(context)
    if name := find_miscounted(context.notes.deletion, world):
        context.reporter.note(f"switching over, because the leader may still count {name}")
        situation = choose_switchover(context, change.target.desired_or_unbaked, world, None)
        carry_out_switchover(change, situation)
        context.notes.switchover.forget()
    context.notes.deletion.forget()


def _verify_earlier_hand_over(context: Context, situation: Switchover) -> None:
    """An interrupted run may not have checked yet that the new leader has every write."""
    old, leader = situation.old_leader, situation.leader
    if old is None or old.facts is None or leader is None or parked(old):
        return
    position = old.facts.database and replace(old.facts.database, passed_over=None)
    if is_stopped_and_masked(old) and is_in_log_window(situation, position):
        HandOver(old.server, leader.host.name).verify(make_step_context(context), situation.world)


def park_server(change: Change, node: str, *, may_switch_over: bool) -> None:
    context = change.context
    desired, world = change.target.desired_or_unbaked, observe(context)
    switchover = find_switchover(context, desired, world, node)
    if switchover is not None and (may_switch_over or not switchover.old_leads):
        carry_out_switchover(change, switchover)
        context.notes.switchover.forget()
    else:
        change.carry_out(world, lambda now: plan_park(desired, now, node))


def find_switchover(
    context: Context, desired: DesiredState, world: World, node: str
) -> Switchover | None:
    """The switchover away from this node, new or unfinished, if it leads or was stopped by one."""
    member = find_member(world, node)
    if member.node is None or (member.raft is not None and not member.is_leader):
        return None
    switchover = choose_switchover(context, desired, world, None)
    return replace(switchover, parks=True) if member is switchover.old_leader else None


def unpark_server(change: Change, node: str) -> bool:
    """Returns whether it was parked."""
    desired, world = change.target.desired_or_unbaked, observe(change.context)
    return change.carry_out(world, lambda now: plan_unpark(desired, now, node))
