"""``hypervisors status``, ``plan`` and ``upgrade``: the hosts alone, under the present leader."""

from collections.abc import Callable, Iterator
from pathlib import Path

import onebaton
from onebaton.checks.health.hypervisor_checks import find_removed_drivers
from onebaton.context.context import Context
from onebaton.core.errors import UsageError
from onebaton.core.model.finding import Finding
from onebaton.core.model.unknown_series import check_series
from onebaton.core.model.world import World
from onebaton.core.options import HostRequest
from onebaton.core.series.versions import numbers_of
from onebaton.core.util.plural import plural
from onebaton.core.views import ReportView
from onebaton.maintenance.hypervisors.status import HostsView, describe_hosts
from onebaton.maintenance.hypervisors.step import as_transitions
from onebaton.maintenance.hypervisors.upgrade import FleetUpgrade
from onebaton.output.review import plan_file
from onebaton.output.review.artefact import HostsArtefact, PlanOptions
from onebaton.output.review.use import HostsGuard
from onebaton.upgrade.planner import PlanView, describe_step
from onebaton.upgrade.rollout.steps.step import leader_of
from onebaton.usecases.shared.change.change import begin_change, require_no_clone
from onebaton.usecases.shared.hypervisors.run import HostRun, list_host_warnings, observe_hosts
from onebaton.usecases.shared.losses import suggesting_settings
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.plan import HOUR_S, read_key, read_settings
from onebaton.usecases.shared.planning.review import NoGuard, require_trusted, use_plan_options

PLAN, UPGRADE = "hypervisors plan", "hypervisors upgrade"


def read_status(context: Context) -> HostsView:
    require_no_clone(context, "the hypervisors")
    config = context.config
    upgrade = observe_hosts(context, observe(context), UPGRADE, config.image.version)
    return describe_hosts(config.zone.name, upgrade.goal, upgrade.fleet, upgrade.records.hosts)


def make_plan(
    context: Context, request: HostRequest, *, out: Path | None, key: str | None
) -> PlanView:
    require_no_clone(context, "the hypervisors")
    if key is not None and out is None:
        raise UsageError("--sign-key signs the file of a plan", resolution="Name it: --out FILE")
    config, options, world = context.config, context.options, observe(context)
    command = PLAN + request.words
    upgrade = observe_hosts(context, world, command, config.image.version, request=request)
    view = _decide(context, world, upgrade)
    if out is not None:
        now = context.clock.now()
        artefact = HostsArtefact(
            zone=config.zone.name,
            onebaton=onebaton.__version__,
            created_at=now,
            expires_at=now + config.plans.max_age_hours * HOUR_S,
            asked=PlanOptions(options.version, None, tuple(sorted(options.accepted))),
            request=request,
            to_version=view.to_version,
            settings=read_settings(options),
            steps=view.steps,
            warnings=view.warnings,
        )
        digest = plan_file.write(out, artefact, read_key(context, key))
        context.reporter.note(f"wrote the plan {out}, {digest}")
    return view


def upgrade_hosts(
    given: Context, request: HostRequest, show_plan: Callable[[PlanView], None] | None = None
) -> ReportView:
    """Upgrade the hosts. With ``show_plan``, an unreviewed plan has to be confirmed."""
    require_no_clone(given, "the hypervisors")
    file = plan_file.read_as(given.options.plan, HostsArtefact) if given.options.plan else None
    with (
        use_plan_options(given, file) as context,
        begin_change(context, UPGRADE + request.words) as change,
    ):
        guard, run = _guard_plan(context, file, request), HostRun(change)
        request, release = file.artefact.request if file else request, context.config.image.version
        world, upgrade = run.begin(release, request=request, only=guard.hosts)
        view = _decide(context, world, upgrade)
        if show_plan is not None and file is None and view.steps:
            context.reporter.progress("")
            show_plan(view)
            context.confirm("carry out this plan", "")
        guard.take(change.run)
        run.take_waves(upgrade)
        run.conclude(upgrade)
        run.require_no_failure(run.notes)
        guard.finished()
        title = f"zone {world.zone.name}: upgrade of the hypervisors to {release}"
        return change.report(title, notes=run.notes, nothing=run.notes)


def _decide(context: Context, world: World, upgrade: FleetUpgrade) -> PlanView:
    with suggesting_settings(context):
        upgrade.check(world, _check_zone(context, world, upgrade.goal.request))
    waves = upgrade.plan(world)
    works = [work for wave in waves for work in wave.works]
    releases = (work.machine.software.release for work in works)
    transitions = enumerate(as_transitions(waves, world.quorum), start=1)
    return PlanView(
        title=f"upgrade the hypervisors of zone {world.zone.name}",
        strategy="drained" if upgrade.goal.drains else "with running VMs",
        reason=f"{len(works)} of {plural(len(upgrade.fleet.hosts), 'host')} to do",
        from_version=min(releases, key=numbers_of, default=context.config.image.version),
        to_version=context.config.image.version,
        steps=tuple(describe_step(*numbered) for numbered in transitions),
        warnings=list_host_warnings(upgrade, waves),
        effect="VMs are live-migrated" if upgrade.goal.drains else "VMs keep running",
    )


def _check_zone(context: Context, world: World, request: HostRequest) -> Iterator[Finding]:
    leader, release = leader_of(world), context.config.image.version
    running = leader.version or "0"
    yield from check_series(release)
    if numbers_of(release) < numbers_of(running):
        yield Finding(
            "other-release",
            f"the zone runs {running}",
            f"its drivers may not run with the packages of {release}",
            f"Set image.version to {running} or later, or pass --version.",
        )
    if request.reboot and context.notes.rollout.load() is not None:
        yield Finding(
            "rollout-unfinished",
            "a rollout is unfinished",
            "a reboot could stop its new nodes",
            "Finish it (`onebaton rollout`), or abort it (`onebaton abort`).",
        )
    # The new packages lack what these drivers need on a host.
    accepted = (*context.accepted.items, *context.config.fates.dropped)
    survey = context.cloud.survey(leader, log_in=False)
    yield from find_removed_drivers(survey, release, running=running, accepted=accepted)


def _guard_plan(
    context: Context, file: plan_file.PlanFile[HostsArtefact] | None, request: HostRequest
) -> HostsGuard | NoGuard:
    require_trusted(context, file, PLAN, UPGRADE)
    if file is None:
        return NoGuard()
    options, planned = context.options, file.artefact.request
    if request not in (HostRequest(), planned):
        raise UsageError(
            f"the plan {options.plan} contradicts{request.words}",
            resolution="Leave these options out, or make another plan.",
        )
    replan = f"{options.command_line(PLAN + planned.words)} --out {options.plan}"
    guard = HostsGuard(file, context.store, context.clock, replan)
    guard.begin(onebaton.__version__, read_settings(options))
    return guard
