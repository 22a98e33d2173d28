"""Commands for one server or its machine: ``park``, ``unpark``, ``replace``."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Annotated

import typer

from onebaton.commands.options import command, new_app
from onebaton.errors import RefusedError
from onebaton.model import Health, World
from onebaton.operation import begin_change, open_cluster, warn_of_operations
from onebaton.views import ReportView

if TYPE_CHECKING:
    from collections.abc import Callable

    from onebaton.cluster import Cluster, Options
    from onebaton.rollout.plan import Plan
    from onebaton.rollout.situation import DesiredState, Replacement

app = new_app()
Node = Annotated[str, typer.Argument(metavar="NODE", help="Name of a node, as in `status`.")]


@command(app, "clone", "break_lock", "json")
def park(options: Options, node: Node) -> ReportView:
    """Take a follower out of service: it is stopped and masked, but stays listed under its id.

    `status`, `doctor` and `plan` show it as parked, and no rollout begins before `onebaton unpark`.
    This is refused for the leader, and if the other servers would not be a majority.
    """
    from onebaton.rollout.repair import plan_park

    said = (f"{node} is parked", f"{node} is parked already")
    return _change_one(options, "park", node, plan_park, said)


@command(app, "clone", "accept_loss", "break_lock", "json")
def unpark(options: Options, node: Node) -> ReportView:
    """Bring a parked server back into service.

    Before it starts, it gets the log records that it missed. If the leader does not have all of
    them any more, the whole database is copied to it.
    """
    from onebaton.rollout.repair import plan_unpark

    said = (f"{node} is back in service", f"{node} is not parked, and answers")
    return _change_one(options, "unpark", node, plan_unpark, said)


def _change_one(
    options: Options,
    word: str,
    node: str,
    plan: Callable[[DesiredState, World, str], Plan],
    said: tuple[str, str],
) -> ReportView:
    """Change one server on any image; ``said`` has the report's title with and without a change."""
    with begin_change(options, f"{word} {node}") as change:
        cluster = change.cluster
        desired, _ = cluster.desired_or_unbaked
        is_done = change.carry_out(cluster.look(), lambda world: plan(desired, world, node))
        notes = change.introduce_nodes() if is_done and word == "unpark" else ()
        title = f"zone {cluster.config.zone.name}: {said[0 if is_done else 1]}"
        return change.report(title, notes=notes)


def ask_replace(options: Options, node: str) -> str:
    """Note each step of a replacement. There is no question if the old machine is gone already."""
    from onebaton.rollout.steps.provision import Destroy
    from onebaton.rollout.steps.retire import Fence

    with open_cluster(options) as cluster:
        cluster.platform.check()
        world = cluster.look()
        plan = _plan_replacement(cluster, _condemned(cluster, world, node), world)
        warn_of_operations(cluster, world, plan)
    for step in plan.steps:
        options.reporter.note(f"to be done: {step}")
    if any(isinstance(step, Destroy | Fence) for step in plan.steps):
        return f"replace {node}, and destroy its machine with all that is on it"
    return ""


@command(app, "clone", "accept_loss", "break_lock", "json", name="replace", ask=ask_replace)
def replace_node(options: Options, node: Node) -> ReportView:
    """Replace a failed or suspect node by a new one from the same image.

    Its server is stopped and masked, and leaves the zone; if its machine does not answer, the
    machine is destroyed first. A leader hands over before. It can be stopped and killed at any
    moment: run it again, and it goes on.
    """

    def decide(world: World) -> Plan:
        return _plan_replacement(cluster, one, world)

    words = f"replace {node}"
    with begin_change(options, words) as change:
        cluster = change.cluster
        world = cluster.look()
        one = _condemned(cluster, world, node)
        if decide(world).steps:
            cluster.replacement.save(one)
            change.take_steps(cluster.observe, decide, probed="servers")
        cluster.replacement.forget()
        return change.report(
            f"zone {cluster.config.zone.name}: the machine {node} is replaced",
            notes=change.introduce_nodes(),
            nothing=(f"to replace the new machine too, run `{options.again(words)}` again",),
        )


def _condemned(cluster: Cluster, world: World, node: str) -> Replacement:
    """The machine that an interrupted run was replacing; if there is none, the one there now.

    :raises RefusedError: while another one is being replaced.
    """
    from onebaton.rollout.repair import begin_replacement

    noted = cluster.replacement.load()
    if noted is not None and noted.name == node:
        return noted
    # If it still serves, nothing was taken from it yet: another one may be more urgent.
    serves = noted is not None and any(
        member.health is Health.HEALTHY
        and member.node is not None
        and member.node.instance == noted.instance
        for member in world.members
    )
    if noted is None or serves or not _plan_replacement(cluster, noted, world).steps:
        return begin_replacement(world, node, cluster.rollout_note.load())
    raise RefusedError(
        f"the machine {noted.name} is being replaced, and that did not come to its end",
        resolution=f"Finish that first: `onebaton replace {noted.name}`.",
    )


def _plan_replacement(cluster: Cluster, one: Replacement, world: World) -> Plan:
    """What is left of a replacement. The zone keeps the image that the machine was made from.

    :raises RefusedError: if that image is gone, or the zone would not survive the replacement.
    """
    from onebaton.rollout.repair import plan_replace, size_of

    image = cluster.catalogue.by_digest(one.image_digest)
    if image is None or not cluster.platform.image_present(image):
        raise RefusedError(
            f"the image that {one.name} was made from is not there any more",
            details=[one.image_digest],
            resolution="Run this where the image is. If it is gone: switch the machine off for "
            "good, take its server out (`onezone server-del ZONE ID`), then `onebaton bake` and "
            "`onebaton rollout`.",
        )
    desired, _ = cluster.desired_or_unbaked
    desired = replace(
        desired,
        image=image,
        size=size_of(world, one),
        strategy="surge",
        replacement=one,
        # The zone runs it already, and a lost server is worse than one more on a revoked image.
        revoked="",
    )
    return plan_replace(desired, world)
