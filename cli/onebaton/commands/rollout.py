"""``plan``, ``rollout``, ``continue`` and ``abort``."""

from pathlib import Path
from typing import Annotated

from typer import Option

from onebaton import usecases
from onebaton.commands.framework import (
    Answer,
    Call,
    SignKey,
    command,
    new_app,
    pending_if,
    plan_viewer,
)
from onebaton.core.errors import InterruptedRunError
from onebaton.core.views import ReportView

app = new_app()

Reviewed = Annotated[
    bool, Option("--reviewed", help="Carry out the reviewed plan that began this rollout.")
]


@command(app, "plan")
def plan(
    call: Call,
    out: Annotated[
        Path | None, Option(help="Write the plan to this file, for `rollout --plan`.")
    ] = None,
    markdown: Annotated[
        str | None, Option(metavar="FILE", help="Write it as a comment for reviewers; - prints it.")
    ] = None,
    sign_key: SignKey = None,
    sign: Annotated[
        Path | None, Option(metavar="FILE", help="Only sign this existing plan.")
    ] = None,
    *,
    bake: Annotated[bool, Option("--bake", help="Bake the image first, if it is missing.")] = False,
    rehearse: Annotated[
        bool, Option("--rehearse", help="Rehearse first, if a cut-over has no valid rehearsal.")
    ] = False,
) -> Answer:
    """Show what a rollout would do now, and why; change nothing in the zone.

    If you have set `image.version` back to the old release before `finalize`, the plan shows the
    rollback. The exit status is 3 if there is something to do, and otherwise 0.
    """
    request = usecases.proposal.PlanRequest(out, markdown, sign_key, sign, bake, rehearse)
    view, comment = usecases.proposal.make_plan(call.obj, request)
    shown = comment.rstrip("\n") if comment and markdown == "-" else view
    return Answer(shown, pending_if(view and view.steps))


@command(app, "rollout")
def rollout(call: Call, *, reviewed: Reviewed = False) -> Answer:
    """Upgrade the zone to the configured image, step by step.

    On a terminal it shows its plan and asks first. If the database schema changes, this is a
    cut-over: it must have been rehearsed, and the old generation is kept until `onebaton finalize`.
    If the rollout is interrupted, run it again. The exit status is 3 if it waits for your approval
    with `onebaton continue`.
    """
    if reviewed:
        return _answer(usecases.rollout.resume_reviewed(call.obj))
    return _answer(usecases.rollout.roll_out(call.obj, plan_viewer(call)))


@command(app, "continue")
def approve(
    call: Call,
    by: Annotated[
        str | None, Option("--as", metavar="NAME", help="Who approves; by default user@machine.")
    ] = None,
    *,
    reviewed: Reviewed = False,
) -> Answer:
    """Approve the next stage of a waiting rollout, and resume the rollout.

    The approval is only for the steps that were left when the rollout stopped.
    """
    return _answer(usecases.rollout.approve_and_resume(call.obj, by, is_reviewed=reviewed))


def _answer(report: ReportView) -> Answer:
    if report.ending != "interrupted":
        return Answer(report, pending_if(report.ending == "waiting"))
    message = "stopped before all hypervisors were updated; the zone itself is complete"
    return Answer(report, InterruptedRunError(message, resolution=f"To resume: {report.go_on}"))


@command(app, "abort")
def abort(call: Call) -> Answer:
    """Abort an unfinished rollout, and return to the old generation.

    The new servers leave the zone one at a time, and their nodes are destroyed. If the old
    generation can no longer run the zone, the command is refused, and says what to run instead. A
    rollout with the strategy `swap` can be aborted only while a machine of the old image exists. If
    the command is interrupted, run it again.
    """
    return Answer(usecases.abort.abort_rollout(call.obj))
