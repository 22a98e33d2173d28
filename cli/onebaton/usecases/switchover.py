"""``switchover``: move the leadership to a follower. Any image will do."""

from onebaton.context.context import Context
from onebaton.core.errors import StepFailedError
from onebaton.core.views import ReportView
from onebaton.upgrade.operations.recovery import StrandedError
from onebaton.usecases.shared.change.change import begin_change
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.servers import carry_out_switchover, choose_switchover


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
