"""``rehearse``: tries a schema migration on a copy, or a whole rollout in a clone."""

from dataclasses import replace
from functools import partial

from onebaton.checks.health.check import CloudInputs
from onebaton.checks.health.doctor import judge_cloud
from onebaton.checks.health.fault_checks import list_client_changes
from onebaton.context.context import Context
from onebaton.core.errors import OnebatonError, RefusedError, UsageError
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.node import ClonePhase, SshTarget
from onebaton.core.views import RehearsalView, WorkloadsView
from onebaton.machines.definition.records import digest_overlay
from onebaton.maintenance.clone.clone import find_clones
from onebaton.upgrade.rehearsal.isolation import pack_isolation
from onebaton.upgrade.rehearsal.rehearse import Rehearsal, key_of, save_rehearsal
from onebaton.upgrade.rollout.steps.step import Stopwatch
from onebaton.upgrade.trials.findings import list_refusals
from onebaton.usecases.clones import create_clone, remove_clone
from onebaton.usecases.cloning import CloneRequest
from onebaton.usecases.rollout import roll_out
from onebaton.usecases.shared.change.change import begin_change, make_step_context, name_run
from onebaton.usecases.shared.losses import suggest_settings, suggesting_settings
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.check_inputs import collect_cloud_inputs
from onebaton.usecases.shared.target.overlay import check_against_image

#: Name of a clone that is created for one rehearsal.
TEMPORARY = "for-rehearsal"


def rehearse(
    context: Context, clone: str | None, *, in_clone: bool, keep: bool
) -> tuple[RehearsalView, RefusedError | None]:
    """The rehearsal, and the refusal if it found something that blocks a cut-over."""
    if clone is not None and not in_clone:
        raise UsageError(
            f"{clone}: a clone can only be named with --in clone",
            resolution=f"To rehearse in it: onebaton rehearse --in clone {clone}",
        )
    view = (
        rehearse_in_clone(context, clone, keep=keep) if in_clone else _migrate(context, keep=keep)
    )
    tables = [row.name for row in view.tables if row.name in view.losses and not row.accepted]
    effects = list_refusals(view.workloads, context.accepted.items) if view.workloads else []
    refusal = RefusedError(
        f"the rehearsal of OpenNebula {view.version} found problems that block a {view.verdict}",
        details=view.refusals,
        resolution="Production was not touched. Correct that, then rehearse again.",
        losses=[*tables, *(finding.loss for finding in effects)],
    )
    suggest_settings(context, refusal)
    return view, refusal if view.refusals else None


def _migrate(context: Context, *, keep: bool) -> RehearsalView:
    with suggesting_settings(context), begin_change(context, "rehearse") as change:
        ctx, retry = make_step_context(context), change.resume_command
        world = observe(context)
        desired = change.target.choose(world)
        context.reporter.progress("examining the servers and the cloud")
        cloud = collect_cloud_inputs(context, desired, world)
        later_refusals = _check_cloud(context, cloud, retry)
        check_against_image(context, desired.image)
        context.platform.isolate_new_nodes(pack_isolation(context.config))
        rehearsal = Rehearsal(
            ctx,
            context.migrations,
            desired,
            retry,
            Stopwatch(ctx),
            isolate=partial(_isolate, context),
            revision=change.target.compare(world).for_rehearsal,
            try_workloads=partial(_try_workloads, context, cloud),
            compare_files=partial(_compare_files, context),
        )
        view = rehearsal.run(accepted=context.accepted.tables, keep=keep)
        return _save(context, replace(view, notes=(*view.notes, *later_refusals)))


def _isolate(context: Context, node: SshTarget, server: SshTarget) -> None:
    context.isolation.isolate(node, server.address)
    context.jobs.stop(node, server)


def _try_workloads(
    context: Context, cloud: CloudInputs, server: SshTarget, node: SshTarget
) -> WorkloadsView | None:
    """A clone's hosts are simulated, so its VMs have no definitions to compare."""
    if context.config.clone is not None:
        return None
    trials = context.try_workloads(server, node, context.config.database.name, ())
    overlay = digest_overlay(context.definitions.wanted.overlay)
    clients = (*trials.clients, *list_client_changes(cloud).values())
    return replace(trials, overlay=overlay, clients=clients)


def _compare_files(context: Context, leader: SshTarget, node: SshTarget) -> list[Finding]:
    """A clone runs no hooks, and its VMs get no context."""
    if context.config.clone is not None:
        return []
    context.reporter.progress(f"looking on {node.name} for the files that objects and hooks need")
    return [
        replace(one, remedy=f"{one.remedy} To do without it: {offer_losses([one.id])}")
        for one in context.cloud.compare_files(make_step_context(context), leader, node)
    ]


def _check_cloud(context: Context, cloud: CloudInputs, retry: str) -> list[str]:
    """Refuse what would make the rehearsal fail, and describe what will only refuse the rollout."""
    blockers = [(check, found) for check, found in judge_cloud(cloud) if found.blocks]
    fatal = [found for check, found in blockers if check.stops_rehearsal]
    refuse_if_any(context.config.zone.name, fatal, retry_command=retry)
    return [
        f"a rollout will be refused: {found.what} ({found.evidence}). {found.remedy}"
        for _, found in blockers
    ]


def rehearse_in_clone(context: Context, name: str | None, *, keep: bool) -> RehearsalView:
    """Rehearse and roll out in a clone, and save the measurements in production's state.

    :param name: ``None`` for the only clone, or a temporary one if there is none.
    """
    chosen = name or _find_only_clone(context)
    if chosen == TEMPORARY and name is None:
        # An earlier rehearsal left it, perhaps in the middle of a cut-over, or with --keep.
        remove_clone(context, TEMPORARY)
        chosen = None
    if chosen is None:
        with context.derive(version=None) as production:
            create_clone(production, CloneRequest(TEMPORARY))
    is_temporary = chosen is None and not keep
    try:
        view = _roll_clone(context, chosen or TEMPORARY)
    except OnebatonError as error:
        if is_temporary:
            error.resolution = "The temporary clone is destroyed. Use --keep to inspect it."
        raise
    finally:
        if is_temporary:
            remove_clone(context, TEMPORARY)
    title = f"{view.title}, a clone of {context.config.zone.name}"
    return _save(context, replace(view, title=title))


def _roll_clone(context: Context, name: str) -> RehearsalView:
    # A clone's own file has the version that the clone was created with.
    version = context.config.image.version
    with context.derive(clone=name, version=version) as clone:
        view = replace(_migrate(clone, keep=False), clone=name)
    if view.refusals:
        return view
    with context.derive(clone=name, version=version) as clone:
        report = roll_out(clone)
    downtimes = [gap.longest_s for gap in report.gaps if (gap.target, gap.kind) == ("VIP", "write")]
    # The last note of a kept report is its location, which goes with the clone.
    notes = report.notes[:-1] if report.began_at is not None else report.notes
    measured_s = round(max(downtimes), 2) if downtimes else None
    return replace(view, measured_s=measured_s, measured=report.gaps, notes=(*view.notes, *notes))


def _save(context: Context, view: RehearsalView) -> RehearsalView:
    key = key_of(name_run(context, view.version))
    view = replace(view, kept_as=f"{context.config.state}/{key}")
    save_rehearsal(context.store, key, view)
    return view


def _find_only_clone(context: Context) -> str | None:
    clones = find_clones(context.store)
    if len(clones) > 1:
        raise UsageError(
            f"there are several clones: {', '.join(clone.name for clone in clones)}",
            resolution="Name one: onebaton rehearse --in clone NAME",
        )
    if clones and clones[0].phase is not ClonePhase.READY and clones[0].name != TEMPORARY:
        raise RefusedError(
            f"the clone {clones[0].name} is not finished",
            resolution=f"Resume it: onebaton clone create {clones[0].name}",
        )
    return clones[0].name if clones else None
