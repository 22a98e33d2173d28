"""``plan``: all that a pull request does before its merge, and the files for its review."""

from dataclasses import dataclass, replace
from pathlib import Path

from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError, UsageError
from onebaton.core.model.finding import BlockedError
from onebaton.output.review import plan_file
from onebaton.output.review.artefact import WrittenPlan
from onebaton.output.review.comment import plan_comment, refusal_comment, rollback_comment
from onebaton.upgrade.cutover.rules import NEEDS_REHEARSAL
from onebaton.upgrade.planner import PlanView, plan_roll
from onebaton.upgrade.rollout.situation import Situation
from onebaton.usecases.background import collect_background
from onebaton.usecases.bake import bake
from onebaton.usecases.rehearse import rehearse
from onebaton.usecases.revert import is_reverted, plan_revert
from onebaton.usecases.shared.losses import suggesting_settings
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.plan import HOUR_S, compose_plan, read_key, show_plan
from onebaton.usecases.shared.planning.workloads import needs_trials
from onebaton.usecases.shared.target.locked import ImageLock
from onebaton.usecases.shared.target.target import Target


@dataclass(frozen=True, slots=True)
class PlanRequest:
    """The options of ``onebaton plan``."""

    out: Path | None = None
    markdown: str | None = None
    key: str | None = None
    sign: Path | None = None
    bakes: bool = False
    rehearses: bool = False


def make_plan(context: Context, request: PlanRequest) -> tuple[PlanView | None, str]:
    """Show, write or only sign a plan; returns it, and its comment if one was composed."""
    out, key, sign = request.out, request.key, request.sign
    if (sign or key is not None) and (key is None or (out is None) == (sign is None)):
        raise UsageError(
            "--sign-key signs one file of a plan",
            resolution="Name a file to write (--out FILE), or an existing one (--sign FILE).",
        )
    if sign is not None and (request.markdown or request.bakes or request.rehearses):
        raise UsageError(
            "--sign only signs an existing plan",
            resolution="Leave --markdown, --bake and --rehearse out, or make a plan with --out.",
        )
    private_key = read_key(context, key)
    if sign is not None:
        digest = plan_file.write(sign, plan_file.read(sign).artefact, private_key)
        context.reporter.note(f"signed the plan {sign}, {digest}")
        return None, ""
    zone, markdown = context.config.zone.name, request.markdown
    comment_file = Path(markdown) if markdown not in (None, "-") else None
    try:
        with suggesting_settings(context):
            view, artefact, comment = _propose(context, request)
    except OnebatonError as error:
        if comment_file is not None:
            # An older comment would be mistaken for this plan's.
            plan_file.write_text(comment_file, refusal_comment(zone, error))
        raise
    if out is not None and artefact is not None:
        digest = plan_file.write(out, artefact, private_key)
        context.reporter.note(f"wrote the plan {out}, {digest}")
    if comment_file is not None:
        plan_file.write_text(comment_file, comment)
    return view, comment


def _propose(context: Context, request: PlanRequest) -> tuple[PlanView, WrittenPlan | None, str]:
    context.platform.check()
    options = replace(context.options, plan=request.out)
    if is_reverted(context):
        view, rollback = plan_revert(context)
        command = options.command_line("rollout" if request.out else "rollback")
        record = context.notes.cutover.load()
        is_begun = record is not None and record.rollback is not None
        return view, rollback, rollback_comment(rollback, is_begun=is_begun, command=command)
    locked = ImageLock(context).fitting
    if request.bakes:
        bake(context, force=False)
    if request.rehearses:
        _rehearse_if_needed(context)
    if request.out is None and request.markdown is None:
        return show_plan(context), None, ""
    decision, artefact = compose_plan(context, observe(context, with_rate=True))
    background = collect_background(context, decision, artefact, locked=locked)
    comment = plan_comment(artefact, background, command=options.command_line("rollout"))
    return decision.describe(), artefact, comment


def _rehearse_if_needed(context: Context) -> None:
    """The plan repeats a rehearsal's refusals. A roll is planned even if it cannot be rehearsed."""
    world = observe(context)
    situation = Situation(Target(context).choose(world), world)
    is_begun = context.notes.rollout.load() is not None
    if _needs_rehearsal(context, situation) or (not is_begun and needs_trials(context, situation)):
        try:
            rehearse(context, None, in_clone=False, keep=False)
        except RefusedError as error:
            if situation.needs_cut_over:
                raise
            context.reporter.warn(f"the roll was not rehearsed: {error.summary}")


def _needs_rehearsal(context: Context, situation: Situation) -> bool:
    """A rehearsal is reused only if it is still valid when the plan expires."""
    desired, world = situation.desired, situation.world
    cut = desired.cut
    if context.notes.rollout.load() is None:
        lifetime_s = min(context.config.plans.max_age_hours * HOUR_S, cut.rehearsal_max_age_s / 2)
        cut = replace(cut, rehearsal_age_s=cut.rehearsal_age_s + lifetime_s)
    try:
        plan_roll(replace(desired, cut=cut), world)
    except BlockedError as error:
        return any(finding.id in NEEDS_REHEARSAL for finding in error.findings)
    return False
