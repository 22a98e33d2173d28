"""``replace``: a new machine from the same image takes the place of a failed one."""

from dataclasses import replace
from functools import partial

from onebaton.context import Context
from onebaton.errors import RefusedError
from onebaton.model import Health, World
from onebaton.rollout.plan import Plan
from onebaton.rollout.repair import begin_replacement, plan_replace, size_of
from onebaton.rollout.situation import DesiredState, Replacement
from onebaton.rollout.steps.provision import Destroy
from onebaton.rollout.steps.retire import Fence
from onebaton.usecases.change import begin_change, warn_of_operations
from onebaton.usecases.observation import observe
from onebaton.usecases.target import Target, find_present_image
from onebaton.views import ReportView


def replace_node(context: Context, node: str) -> ReportView:
    _confirm(context, node)
    with begin_change(context, f"replace {node}") as change:
        desired, world = change.target.desired_or_unbaked, observe(context)
        replacement = _choose_machine(context, desired, world, node)
        decide = partial(_plan, context, desired, replacement)
        if decide(world).steps:
            context.notes.replacement.save(replacement)
            change.take_steps(decide, observer=partial(observe, with_rate=True), probed="servers")
        context.notes.replacement.forget()
        command = context.options.command_line(f"replace {node}")
        return change.report(
            f"zone {desired.zone}: the machine {node} is replaced",
            notes=change.introduce_nodes(),
            nothing=(f"to replace the new machine too, run `{command}` again",),
        )


def _confirm(context: Context, node: str) -> None:
    """List the steps; there is no question if the old machine is gone already."""
    context.platform.check()
    world, desired = observe(context), Target(context).desired_or_unbaked
    plan = _plan(context, desired, _choose_machine(context, desired, world, node), world)
    warn_of_operations(context, world, plan)
    for step in plan.steps:
        context.reporter.note(f"to be done: {step}")
    if any(isinstance(step, Destroy | Fence) for step in plan.steps):
        context.confirm(f"replace {node}, and destroy its machine with all that is on it", "")


def _choose_machine(
    context: Context, desired: DesiredState, world: World, node: str
) -> Replacement:
    """The machine that an interrupted run was replacing, or else the one that has this name."""
    noted = context.notes.replacement.load()
    if noted is not None and noted.name == node:
        return noted
    # If it still serves, nothing was taken from it yet: another one may be more urgent.
    serves = noted is not None and any(
        member.health is Health.HEALTHY
        and member.node is not None
        and member.node.instance == noted.instance
        for member in world.members
    )
    if noted is None or serves or not _plan(context, desired, noted, world).steps:
        return begin_replacement(world, node, context.notes.rollout.load())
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
            "permanently, delete its server (`onezone server-del ZONE ID`), then `onebaton bake` "
            "and `onebaton rollout`.",
        )
    desired = replace(
        desired,
        image=image,
        size=size_of(world, replacement),
        strategy="surge",
        replacement=replacement,
        # The zone runs it already, and a lost server is worse than one more on a revoked image.
        revoked="",
    )
    return plan_replace(desired, world)
