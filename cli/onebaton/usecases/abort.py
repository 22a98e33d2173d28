"""``abort``: returns from an unfinished rollout to the old generation."""

from dataclasses import replace
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError
from onebaton.core.model.world import World
from onebaton.core.series.versions import version_key
from onebaton.core.views import ReportView
from onebaton.maintenance.hypervisors.record import Records
from onebaton.output.report.status import describe_abort
from onebaton.upgrade.cutover.finalize import kept_generation
from onebaton.upgrade.cutover.single import remove_change_log
from onebaton.upgrade.rollout import repair
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.progress import goal_of, half_done
from onebaton.upgrade.rollout.situation import Situation
from onebaton.usecases.shared.change.change import begin_change, make_step_context
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.going_back import judge_going_back
from onebaton.usecases.shared.servers import recount_servers
from onebaton.usecases.shared.target.target import Target, find_present_image


def abort_rollout(context: Context) -> ReportView:
    _confirm(context)
    with begin_change(context, "abort") as change:
        world, zone = observe(context), context.config.zone.name
        begun = find_begun(context, world)
        remove_change_log(make_step_context(context), {m.server: m.host for m in world.members})
        if begun is None:
            pending = context.notes.read_pending().half_done(world)
            others = [*filter(None, (pending, *kept_generation(world.last_cutover)))]
            return change.report(f"zone {zone}: no rollout is unfinished", nothing=others)
        change.carry_out(world, partial(plan_abort, context, begun))
        context.notes.forget_rollout()
        recount_servers(change)
        title = f"zone {zone}: the rollout to {begun.image.version} is aborted"
        notes = change.introduce_nodes() if begun.strategy == "swap" else ()
        notes += Records(context.store).describe()
        return change.report(title, notes=notes, nothing=("no node of it is left",))


def _confirm(context: Context) -> None:
    context.platform.check()
    world = observe(context)
    if (begun := find_begun(context, world)) is not None:
        plan = plan_abort(context, begun, world)
        if begun.strategy == "swap":
            situation = Situation(_find_way_back(context, begun, world), world)
            for warning in judge_going_back(context, situation, "onebaton abort"):
                context.reporter.warn(warning)
        if question := describe_abort(plan):
            context.confirm(question, "")


def find_begun(context: Context, world: World) -> DesiredState | None:
    """Return the state that the unfinished rollout was to reach; ``None`` if there is none.

    The rollout's image need not be in the catalogue any more: nodes are recognised by its digest.
    """
    record, desired = context.notes.rollout.load(), Target(context).desired_or_unbaked
    if record is None:
        # If the state was lost, so was the note, and with it whether the strategy was a swap.
        desired = replace(desired, strategy="surge")
        is_begun = half_done(goal_of(desired, 0.0), world) and not context.notes.replacement.load()
        return desired if is_begun else _find_rolled_back(context, desired, world)
    image = context.catalogue.by_digest(record.digest) or replace(
        desired.image, name=record.image, digest=record.digest, version=record.version
    )
    return replace(desired, image=image, strategy=record.strategy, revision=record.revision)


def _find_rolled_back(context: Context, desired: DesiredState, world: World) -> DesiredState | None:
    """Find the new nodes that a rollback has left. They are all that remains of the cut-over.

    No server has their build, and their release is not older than the zone's. The configuration
    does not matter, because a revert has changed it.
    """
    leader = world.leader
    if world.last_cutover is not None or leader is None or leader.version is None:
        return None
    serving = {member.node.spec.build for member in world.members if member.node is not None}
    for spec in (node.spec for node in world.nodes):
        image = context.catalogue.by_digest(spec.image_digest)
        is_left = spec.build not in serving and spec.revision >= 0  # not a rehearsal's
        if is_left and image and version_key(image.version) >= version_key(leader.version):
            return replace(desired, image=image, revision=spec.revision)
    return None


def plan_abort(context: Context, begun: DesiredState, world: World) -> Plan:
    """Plan the remaining steps of the abort.

    :raises RefusedError: if there is no safe way back, or the old image no longer exists.
    """
    if begun.strategy != "swap":
        return repair.plan_abort(begun, world)
    return repair.plan_swap_back(_find_way_back(context, begun, world), world)


def _find_way_back(context: Context, begun: DesiredState, world: World) -> DesiredState:
    former = repair.find_former(begun, world)
    image = find_present_image(context, former.image_digest)
    if image is None:
        raise RefusedError(
            "the image that the swap began with no longer exists",
            details=[former.image_digest],
            resolution=repair.RESUME_ROLLOUT,
        )
    return replace(begun, image=image, revision=former.revision, aborted_build=begun.build)
