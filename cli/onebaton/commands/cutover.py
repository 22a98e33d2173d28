"""Before and after a change of the database schema: ``rehearse``, ``rollback``, ``finalize``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from onebaton.commands.options import Answer, command, new_app
from onebaton.errors import OnebatonError, RefusedError, UsageError
from onebaton.model import ClonePhase, World
from onebaton.operation import begin_change, follow_up_drivers, open_cluster, run_id
from onebaton.views import RehearsalView, ReportView

if TYPE_CHECKING:
    from onebaton.cluster import Cluster, Options
    from onebaton.cutover.rollback import RollBack
    from onebaton.rollout.plan import Plan

app = new_app()

#: Name of a clone that is made for one rehearsal.
MADE_FOR_IT = "for-rehearsal"


@command(app, "clone", "version", "accept_loss", "break_lock", "json")
def rehearse(
    options: Options,
    name: Annotated[
        str | None,
        typer.Argument(metavar="CLONE", help="With --in clone: which clone, if there are more."),
    ] = None,
    *,
    inside: Annotated[
        Literal["clone"] | None,
        typer.Option(
            "--in",
            help="clone: try the whole rollout in a clone. If there is none, one is made for it.",
        ),
    ] = None,
    keep: Annotated[
        bool,
        typer.Option("--keep", help="Keep the node, or the clone, that was made for this."),
    ] = False,
) -> Answer:
    """Try a change of the database schema on a copy, on one new node; the zone is only read.

    With --in clone the whole rollout is carried out, in a clone; what it took becomes the forecast
    of production's plan. The status is 4 if tables lose rows that were not accepted by name.
    """
    if name is not None and inside is None:
        raise UsageError(
            f"{name}: a clone can only be named with --in clone",
            resolution=f"To rehearse in it: onebaton rehearse --in clone {name}",
        )
    if inside is None:
        view = rehearse_migration(options, keep=keep)
    else:
        view = rehearse_in_clone(options, name, keep=keep)
    if not view.refusals:
        return Answer(view)
    refused = RefusedError(
        f"the rehearsal of OpenNebula {view.version} found what stops a cut-over",
        details=view.refusals,
        resolution="Production was not touched. When that is in order, rehearse again.",
    )
    return Answer(view, refused)


def rehearse_migration(options: Options, *, keep: bool) -> RehearsalView:
    """Migrate a copy of the database on a new node, and save what was measured."""
    from onebaton.cutover.rehearse import Rehearsal

    with begin_change(options, "rehearse") as change:
        cluster = change.cluster
        view = Rehearsal(
            cluster.ctx,
            cluster.migrations,
            cluster.desired,
            options.again("rehearse"),
        ).run(accepted=options.accepted, keep=keep)
        return _keep(cluster, view)


def rehearse_in_clone(options: Options, name: str | None, *, keep: bool) -> RehearsalView:
    """Rehearse and roll out in a clone, and save what was measured in production's state.

    :param name: of the clone; ``None`` for the only one, or one that is made for this.
    :raises UsageError: if there are several clones.
    :raises RefusedError: if the clone cannot be rolled; production was not touched.
    """
    from onebaton.commands.clones import CloneWish, create_clone, destroy_clone

    chosen = name or _only_clone(options)
    if chosen == MADE_FOR_IT and name is None:
        # An earlier rehearsal left it, perhaps in the middle of a cut-over, or with --keep.
        destroy_clone(options, MADE_FOR_IT)
        chosen = None
    if chosen is None:
        create_clone(replace(options, version=None), CloneWish(MADE_FOR_IT))
    try:
        view = _roll_clone(replace(options, clone=chosen or MADE_FOR_IT))
    except OnebatonError as error:
        if chosen is None and not keep:
            again = "With --keep it stays to be looked at."
            error.resolution = f"The clone that was made for this is destroyed. {again}"
        raise
    finally:
        if chosen is None and not keep:
            destroy_clone(options, MADE_FOR_IT)
    with open_cluster(options) as production:
        title = f"{view.title}, a clone of {production.config.zone.name}"
        return _keep(production, replace(view, title=title))


def _roll_clone(inside: Options) -> RehearsalView:
    from onebaton.commands.rollout import roll

    view = replace(rehearse_migration(inside, keep=False), clone=inside.clone or "")
    if view.refusals:
        return view
    report = roll(inside)
    # The longest times without an acknowledged write through the virtual IP.
    seen = [gap.longest_s for gap in report.gaps if (gap.target, gap.kind) == ("VIP", "write")]
    return replace(
        view,
        measured_s=round(max(seen), 2) if seen else None,
        measured=report.gaps,
        notes=(*view.notes, *(note for note in report.notes if not note.startswith("kept as "))),
    )


def _keep(cluster: Cluster, view: RehearsalView) -> RehearsalView:
    """Save a rehearsal in the cluster's state, and add to it where it is."""
    from onebaton.cutover.rehearse import keep_rehearsal, key_of

    key = key_of(run_id(cluster, view.version))
    view = replace(view, kept_as=cluster.place(key))
    keep_rehearsal(cluster.store, key, view)
    return view


def _only_clone(options: Options) -> str | None:
    """The only clone, or ``None``. Several clones, or an unfinished one, are refused."""
    from onebaton.clone.clone import clones_in

    with open_cluster(options) as production:
        clones = clones_in(production.store)
    if len(clones) > 1:
        raise UsageError(
            f"there are several clones: {', '.join(clone.name for clone in clones)}",
            resolution="Name one: onebaton rehearse --in clone NAME",
        )
    if clones and clones[0].phase is not ClonePhase.READY and clones[0].name != MADE_FOR_IT:
        raise RefusedError(
            f"the clone {clones[0].name} is not finished",
            resolution=f"Go on with it: onebaton clone create {clones[0].name}",
        )
    return clones[0].name if clones else None


def ask_rollback(options: Options) -> str:
    """Say what a rollback would do, and note each write that it would lose."""
    with open_cluster(options) as cluster:
        cluster.platform.check()
        step, lost = _decide_rollback(cluster)
    for line in lost:
        options.reporter.note(line)
    brings_back = ", ".join(server.name for server in step.servers)
    return f"stop {', '.join(step.stop) or 'no node'} and bring {brings_back} back"


@command(app, "clone", "accept_loss", "break_lock", "json", ask=ask_rollback)
def rollback(options: Options) -> ReportView:
    """Take the last cut-over back: the old generation serves again.

    What was written since the cut is listed, and lost. Where virtual machines were created, moved
    or deleted since, it is refused until that is accepted (`--accept-loss vm_pool`): one could run
    twice. It can be stopped and killed at any moment: run it again, and it goes on.
    """
    from onebaton.cutover.rollback import plan_rollback
    from onebaton.rollout.plan import Plan

    def decide(world: World) -> Plan:
        # The last step forgets the cut-over: after it nothing is left to do.
        return plan_rollback(world) if world.last_cutover is not None else Plan()

    with begin_change(options, "rollback") as change:
        cluster = change.cluster
        _, lost = _decide_rollback(cluster)
        last_cutover = cluster.cutover_note.load()
        # Every server of both generations stops or starts: only the virtual IP is probed.
        look = partial(cluster.look, for_rollback=True)
        recorder = change.take_steps(look, decide, probed="vip")
        cluster.forget_changes()
        version = last_cutover.version if last_cutover is not None else None
        title = f"zone {cluster.config.zone.name} is back on {version or 'its old servers'}"
        _, drivers = follow_up_drivers(cluster, recorder, every=True)
        return change.report(title, notes=(*lost, *drivers))


def _decide_rollback(cluster: Cluster) -> tuple[RollBack, tuple[str, ...]]:
    """The step that takes the cut-over back, and what would be lost, a sentence each.

    :raises RefusedError: if there is no cut-over to take back, or no way to do it, or if virtual
        machines changed since the cut and that was not accepted.
    """
    from onebaton.cutover.rollback import changed_machines, choose_rollback, lost_writes

    world = cluster.look(for_rollback=True)
    step = choose_rollback(world)
    machines = changed_machines(world, cluster.standby)
    lost = (*lost_writes(world, cluster.standby), *machines)
    if machines and "vm_pool" not in cluster.options.accepted:
        raise RefusedError(
            "the old generation is out of date about virtual machines: one could run twice",
            details=lost,
            resolution="Keep this list, and put these machines right after the rollback. To take "
            f"the cut-over back: {cluster.options.again('rollback')} --accept-loss vm_pool",
        )
    return step, lost


def ask_finalize(options: Options) -> str:
    """Say what would be destroyed, and note the old servers that stay: not our nodes."""
    from onebaton.cutover.rollback import machines_that_stay, plan_finalize
    from onebaton.rollout.steps.provision import Destroy

    with open_cluster(options) as cluster:
        cluster.platform.check()
        world = cluster.look()
        steps = plan_finalize(world, cluster.config.zone.size).steps
    if not steps:
        return ""
    for line in machines_that_stay(world):
        options.reporter.note(line)
    nodes = [name for step in steps if isinstance(step, Destroy) for name in step.names]
    return f"destroy {', '.join(nodes) or 'no node'}, and give up the way back"


@command(app, "clone", "accept_loss", "break_lock", "json", ask=ask_finalize)
def finalize(options: Options) -> ReportView:
    """Give up the old generation that the last cut-over left, and destroy its nodes.

    There is no rollback afterwards. If the cloud has not been seen to work since the cut-over, it
    is verified first.
    """
    from onebaton.cutover.rollback import machines_that_stay, plan_finalize

    def decide(world: World) -> Plan:
        return plan_finalize(world, cluster.config.zone.size)

    with begin_change(options, "finalize") as change:
        cluster = change.cluster
        world, zone = cluster.look(), cluster.config.zone.name
        if not decide(world).steps:
            why = (
                "the last cut-over is final already"
                if world.last_cutover
                else "there was no cut-over"
            )
            return change.report(f"zone {zone} keeps no old generation", nothing=(why,))
        change.verify_cloud()
        change.take_steps(cluster.look, decide)
        return change.report(
            f"zone {zone}: the last cut-over is final", notes=machines_that_stay(world)
        )
