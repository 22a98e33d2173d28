"""``park`` and ``unpark``: take a follower out of service, and return it. Any image will do."""

from onebaton.context import Context
from onebaton.rollout.repair import plan_park, plan_unpark
from onebaton.usecases.change import begin_change
from onebaton.usecases.observation import observe
from onebaton.views import ReportView


def park(context: Context, node: str) -> ReportView:
    with begin_change(context, f"park {node}") as change:
        desired = change.target.desired_or_unbaked
        is_done = change.carry_out(observe(context), lambda world: plan_park(desired, world, node))
        state = "is parked" if is_done else "is parked already"
        return change.report(f"zone {desired.zone}: {node} {state}")


def unpark(context: Context, node: str) -> ReportView:
    with begin_change(context, f"unpark {node}") as change:
        desired = change.target.desired_or_unbaked
        if not change.carry_out(observe(context), lambda world: plan_unpark(desired, world, node)):
            return change.report(f"zone {desired.zone}: {node} is not parked, and answers")
        notes = change.introduce_nodes()
        return change.report(f"zone {desired.zone}: {node} is back in service", notes=notes)
