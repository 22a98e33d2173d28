"""``image.version`` is set back before ``finalize``: the plan is then the rollback."""

import onebaton
from onebaton.context.context import Context
from onebaton.core.model.cutover import CutoverState
from onebaton.core.views import ReportView
from onebaton.output.review.artefact import PlanOptions, RollbackArtefact
from onebaton.output.review.plan_file import PlanFile
from onebaton.output.review.use import RollbackGuard
from onebaton.upgrade.planner import PlanView, describe_step
from onebaton.upgrade.rollback.plan import plan_rollback, require_possible
from onebaton.upgrade.rollback.refusals import refuse_obstacles
from onebaton.usecases.rollback import roll_back
from onebaton.usecases.rollback_check import find_obstacles
from onebaton.usecases.shared.observation import observe
from onebaton.usecases.shared.planning.plan import HOUR_S, read_settings
from onebaton.usecases.shared.planning.review import require_trusted, use_plan_options


def is_reverted(context: Context) -> bool:
    record, version = context.notes.cutover.load(), context.config.image.version
    if record is None or record.state is CutoverState.FINAL or record.old_release != version:
        return False
    # A single front-end is cut over within its release too.
    image = context.catalogue.by_digest(record.image_digest)
    return image is not None and image.version != version


def plan_revert(context: Context) -> tuple[PlanView, RollbackArtefact]:
    """Raises RefusedError unless the rollback can keep all writes."""
    config, world = context.config, observe(context, for_rollback=True)
    record, now = require_possible(world), context.clock.now()
    if record.rollback is None:
        refuse_obstacles(find_obstacles(context, world, record, is_thorough=True))
    hosts = "the hypervisors get the old drivers, and keep their packages"
    view = PlanView(
        title=f"roll back zone {world.zone.name}",
        strategy="with all writes since the cut",
        reason="image.version is that of the old servers: `onebaton rollback` brings them back",
        from_version=world.leader.version if world.leader is not None else None,
        to_version=record.old_release,
        steps=tuple(describe_step(*step) for step in enumerate(plan_rollback(world), start=1)),
        warnings=(hosts,) if config.upgrades_hosts else (),
        effect="the API pauses once; VMs keep running, and no write is lost",
    )
    return view, RollbackArtefact(
        zone=config.zone.name,
        onebaton=onebaton.__version__,
        created_at=now,
        expires_at=now + config.plans.max_age_hours * HOUR_S,
        asked=PlanOptions(context.options.version, None, ()),
        cutover=record.id,
        from_version=view.from_version,
        to_version=view.to_version,
        settings=read_settings(context.options),
        steps=view.steps,
        warnings=view.warnings,
    )


def apply_revert(given: Context, file: PlanFile[RollbackArtefact]) -> ReportView:
    """Run ``rollout --plan`` with the plan of a rollback."""
    with use_plan_options(given, file) as context:
        require_trusted(context, file, "plan", "rollout")
        options, record = context.options, context.notes.cutover.load()
        replan = f"{options.command_line('plan')} --out {options.plan}"
        guard = RollbackGuard(file, context.store, context.clock, replan)
        guard.begin(onebaton.__version__, read_settings(options), record.id if record else None)
        report = roll_back(context, reviewed=guard)
        guard.finished()
        return report
