"""``park`` and ``unpark``: take a server out of service, and return it. Any image will do."""

from dataclasses import replace

from onebaton.context import Context
from onebaton.errors import UsageError
from onebaton.model.world import World
from onebaton.rollout.desired import DesiredState
from onebaton.rollout.repair import find_member, plan_park, plan_unpark
from onebaton.rollout.switchover import Switchover
from onebaton.usecases.change import Change, begin_change
from onebaton.usecases.observation import observe
from onebaton.usecases.switchover import carry_out_switchover, choose_switchover, make_planner
from onebaton.usecases.target import Target
from onebaton.views import ReportView


def park(context: Context, node: str) -> ReportView:
    command = f"park {node}"
    is_agreed = _offer_switchover(context, node, command)
    with begin_change(context, command) as change:
        park_server(change, node, may_switch_over=is_agreed)
        state = "is parked" if change.recorder.steps else "is parked already"
        return change.report(f"zone {context.config.zone.name}: {node} {state}")


def park_server(change: Change, node: str, *, may_switch_over: bool) -> None:
    context = change.context
    desired, world = change.target.desired_or_unbaked, observe(context)
    switchover = _find_switchover(context, desired, world, node)
    if switchover is not None and (may_switch_over or not switchover.old_leads):
        carry_out_switchover(change, switchover)
        context.notes.switchover.forget()
    else:
        change.carry_out(world, lambda now: plan_park(desired, now, node))


def _offer_switchover(context: Context, node: str, command: str) -> bool:
    """Ask whether to switch over, if the node leads; ``False`` if there is no terminal."""
    context.platform.check()
    world = observe(context)
    if not find_member(world, node).is_leader:
        return False
    switchover = _find_switchover(context, Target(context).desired_or_unbaked, world, node)
    if switchover is None:
        return False
    # A switchover that would be refused is not offered.
    make_planner(context, command)(switchover)
    successor = switchover.record.successor
    try:
        context.confirm(f"switch over from the leader {node} to {successor}, and park {node}", "")
    except UsageError:
        return False
    return True


def _find_switchover(
    context: Context, desired: DesiredState, world: World, node: str
) -> Switchover | None:
    """The switchover away from this node, new or unfinished, if it leads or was stopped by one."""
    member = find_member(world, node)
    if member.node is None or (member.raft is not None and not member.is_leader):
        return None
    switchover = choose_switchover(context, desired, world, None)
    return replace(switchover, parks=True) if member is switchover.old_leader else None


def unpark(context: Context, node: str) -> ReportView:
    with begin_change(context, f"unpark {node}") as change:
        zone = context.config.zone.name
        if not unpark_server(change, node):
            return change.report(f"zone {zone}: {node} is not parked, and answers")
        notes = change.introduce_nodes()
        return change.report(f"zone {zone}: {node} is back in service", notes=notes)


def unpark_server(change: Change, node: str) -> bool:
    """Returns whether it was parked."""
    desired, world = change.target.desired_or_unbaked, observe(change.context)
    return change.carry_out(world, lambda now: plan_unpark(desired, now, node))
