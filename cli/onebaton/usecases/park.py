"""``park`` and ``unpark``: take a server out of service, and return it. Any image will do."""

from onebaton.context.context import Context
from onebaton.core.errors import UsageError
from onebaton.core.views import ReportView
from onebaton.upgrade.rollout.repair import find_member
from onebaton.usecases.shared.change.change import begin_change
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.servers import (
    find_switchover,
    make_planner,
    park_server,
    unpark_server,
)
from onebaton.usecases.shared.target.target import Target


def park(context: Context, node: str) -> ReportView:
    command = f"park {node}"
    is_agreed = _offer_switchover(context, node, command)
    with begin_change(context, command) as change:
        park_server(change, node, may_switch_over=is_agreed)
        state = "is parked" if change.recorder.steps else "is parked already"
        return change.report(f"zone {context.config.zone.name}: {node} {state}")


def _offer_switchover(context: Context, node: str, command: str) -> bool:
    """Ask whether to switch over, if the node leads; ``False`` if there is no terminal."""
    context.platform.check()
    world = observe(context)
    if not find_member(world, node).is_leader:
        return False
    switchover = find_switchover(context, Target(context).desired_or_unbaked, world, node)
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


def unpark(context: Context, node: str) -> ReportView:
    with begin_change(context, f"unpark {node}") as change:
        zone = context.config.zone.name
        if not unpark_server(change, node):
            return change.report(f"zone {zone}: {node} is not parked, and answers")
        notes = change.introduce_nodes()
        return change.report(f"zone {zone}: {node} is back in service", notes=notes)
