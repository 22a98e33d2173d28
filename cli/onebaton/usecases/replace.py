"""``replace``: a new machine from the same image takes the place of a failed one."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError
from onebaton.core.model.federation import warn_of_repeated_deletion
from onebaton.core.model.world import Health, World
from onebaton.core.views import ReportView
from onebaton.upgrade.rollout.desired import DesiredState, Replacement
from onebaton.upgrade.rollout.lost import is_left_to_rollout, plan_removal
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.repair import begin_replacement, find_member, plan_replace, size_of
from onebaton.upgrade.rollout.steps.provision import Destroy
from onebaton.upgrade.rollout.steps.retire import Discard, Fence
from onebaton.upgrade.rollout.steps.step import REPLAN_REMEDY, Step
from onebaton.usecases.shared.change.change import Change, begin_change
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.servers import recount_servers
from onebaton.usecases.shared.target.target import Target, find_present_image


def replace_node(context: Context, node: str) -> ReportView:
    """Destroy the machine ``node``, and create a new one from the same image.

    The operator confirms first if there is a machine to destroy. A machine that an unfinished
    rollout will replace anyway is only removed.
    """
    context.platform.check()
    world, desired = observe(context), Target(context).desired_or_unbaked
    if (removal := _choose_removal(context, desired, world, node)) is not None:
        _confirm(context, node, removal(world))
        return _remove_lost(context, node, removal)
    replacement = _choose_machine(context, desired, world, node)
    _confirm(context, node, _plan(context, desired, replacement, world))
    with begin_change(context, f"replace {node}") as change:
        desired, world = change.target.desired_or_unbaked, observe(context)
        if _choose_removal(context, desired, world, node) is not None:
            raise RefusedError("a rollout has begun meanwhile", resolution=REPLAN_REMEDY)
        replacement = _choose_machine(context, desired, world, node)
        decide = partial(_plan, context, desired, replacement)
        if steps := decide(world).steps:
            with _recording(change, replacement, first_step=steps[0]):
                observer = partial(observe, with_rate=True)
                change.take_steps(decide, observer=observer, probed="servers")
        else:
            change.recover(world)
        context.notes.replacement.forget()
        recount_servers(change)
        return change.report(
            f"zone {desired.zone}: the machine {node} is replaced",
            notes=change.introduce_nodes(),
            nothing=(f"to replace the new machine too, run `{change.resume_command}` again",),
        )


@contextmanager
def _recording(change: Change, replacement: Replacement, first_step: Step) -> Iterator[None]:
    """Record the replacement as unfinished, unless its very first step is refused.

    The operator can then repair the machine instead, as the refusal for its disks advises.
    """
    note = change.context.notes.replacement
    is_resumed = note.load() == replacement
    note.save(replacement)
    try:
        yield
    except RefusedError:
        done = {row.step_id for row in change.recorder.steps if row.outcome == "done"}
        if not is_resumed and first_step.id not in done:
            note.forget()
        raise


def _choose_removal(
    context: Context, desired: DesiredState, world: World, node: str
) -> Callable[[World], Plan] | None:
    """The planner for a machine that an unfinished rollout replaces; ``None`` for any other."""
    goal, noted = context.notes.rollout.load(), context.notes.replacement.load()
    if goal is None or noted is not None:
        return None
    member = find_member(world, node)
    is_left = is_left_to_rollout(desired, world, member, goal)
    return partial(plan_removal, desired, goal, member) if is_left else None


def _remove_lost(context: Context, node: str, decide: Callable[[World], Plan]) -> ReportView:
    with begin_change(context, f"replace {node}") as change:
        change.carry_out(observe(context), decide)
        rest = (f"the rollout replaces it; to resume: {context.options.command_line('rollout')}",)
        title = f"zone {context.config.zone.name}: the machine {node} is abandoned"
        return change.report(title, notes=rest, nothing=rest)


def _confirm(context: Context, node: str, plan: Plan) -> None:
    """List the steps, and ask for confirmation unless the old machine is gone already."""
    for step in plan.steps:
        context.reporter.note(f"to be done: {step}")
    if any(isinstance(step, Destroy | Fence | Discard) for step in plan.steps):
        context.confirm(f"replace {node}, and destroy its machine with all that is on it", "")


def _choose_machine(
    context: Context, desired: DesiredState, world: World, node: str
) -> Replacement:
    """The machine that an interrupted run was replacing, or else the one that has this name."""
    noted = context.notes.replacement.load()
    if noted is not None and noted.name == node:
        return noted
    # If the noted machine still serves, its replacement has removed nothing yet, and replacing
    # another machine may be more urgent.
    serves = noted is not None and any(
        member.health is Health.HEALTHY
        and member.node is not None
        and member.node.instance == noted.instance
        for member in world.members
    )
    if noted is None or serves or not _plan(context, desired, noted, world).steps:
        return begin_replacement(world, node)
    raise RefusedError(
        f"the replacement of the machine {noted.name} is unfinished",
        resolution=f"Finish that first: `onebaton replace {noted.name}`.",
    )


def _plan(context: Context, desired: DesiredState, replacement: Replacement, world: World) -> Plan:
    image = find_present_image(context, replacement.image_digest)
    if image is None:
        raise RefusedError(
            f"the image that {replacement.name} was created from no longer exists",
            details=[replacement.image_digest],
            resolution="Run this where the image is. If it is gone: switch the machine off "
            "permanently, and delete its server (`onezone server-del ZONE ID`)."
            f"{warn_of_repeated_deletion(desired.role)} Then run `onebaton bake` and "
            "`onebaton rollout`.",
        )
    desired = replace(
        desired,
        image=image,
        revision=replacement.revision,
        size=size_of(world, replacement),
        strategy="surge",
        replacement=replacement,
        # The zone runs it already, and a lost server is worse than one more on a revoked image.
        revoked="",
    )
    return plan_replace(desired, world)
