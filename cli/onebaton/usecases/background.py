"""Collects what the comment of a plan tells its reviewer beyond the plan's file."""

from onebaton.checks.health.doctor import CHECKS
from onebaton.context.context import Context
from onebaton.core.model.image import Image, short_name
from onebaton.machines.image.catalogue import PackageRow, changed_packages
from onebaton.output.review.artefact import Artefact
from onebaton.output.review.comment import Background, Machines
from onebaton.output.review.undo import Change, describe_revert
from onebaton.upgrade.rollout.plan import Plan
from onebaton.upgrade.rollout.situation import Situation
from onebaton.upgrade.rollout.steps.provision import Destroy, Provision
from onebaton.upgrade.rollout.steps.retire import Swap
from onebaton.usecases.shared.planning.plan import Decision
from onebaton.usecases.shared.planning.workloads import can_affect_workloads, find_trials
from onebaton.usecases.shared.target.locked import ImageLock


def collect_background(
    context: Context, decision: Decision, artefact: Artefact, *, locked: Image | None
) -> Background:
    """:param locked: the image that the lock file named before planning, which may write it."""
    desired, catalogue = decision.desired, context.catalogue
    situation, image = Situation(desired, decision.world), desired.image
    nodes = [member.node for member in situation.old or situation.new]
    digests = sorted({node.spec.image_digest if node else "" for node in nodes} - {image.digest})
    formers = [catalogue.by_digest(digest) for digest in digests]
    lock, has_lock = ImageLock(context), locked is not None and locked.digest == image.digest
    change = Change(
        from_version=artefact.from_version,
        is_rebake=artefact.from_version == image.version
        and any(not _has_other_inputs(context, former, image) for former in formers),
        has_lock=has_lock,
        channel=artefact.image.channel if digests else None,
        upgrades_hosts=any(not wave.is_drivers_only for part in decision.waves for wave in part),
        renews_secrets=bool(decision.renewal.steps),
    )
    trials = find_trials(context, desired) if can_affect_workloads(context, situation) else None
    images = {short_name(node.spec.image) if node else "none (adopted)" for node in nodes}
    return Background(
        revert=describe_revert(situation, change),
        machines=_list_machines(situation, decision.plan),
        images=sorted(images),
        packages=_compare_packages(context, formers, image),
        # The image's newest rehearsal may be that of an earlier change.
        rehearsal=desired.cut.rehearsal if artefact.rehearsal or trials else None,
        trials=trials,
        effects=decision.effects,
        checks=len(CHECKS) if decision.examined else 0,
        unsaved_lock=lock.path.name if lock.fitting is not None and not has_lock else "",
    )


def _has_other_inputs(context: Context, former: Image | None, image: Image) -> bool:
    """Whether the configuration is known to tell the two images apart."""
    inputs = context.catalogue.inputs(former) if former else ()
    return bool(inputs) and inputs != context.catalogue.inputs(image)


def _compare_packages(
    context: Context, formers: list[Image | None], image: Image
) -> list[PackageRow] | None:
    """OpenNebula's own packages come first. ``None`` if an image has no list."""
    now, rows = context.catalogue.packages(image), set[PackageRow]()
    for former in formers:
        before = context.catalogue.packages(former) if former else {}
        if not (before and now):
            return None
        rows.update(changed_packages(before, now))
    return sorted(rows, key=lambda r: (not r.package.startswith("opennebula"), r.package, r.before))


def _list_machines(situation: Situation, plan: Plan) -> Machines:
    created, destroyed = list[str](), list[str]()
    for step in plan.steps:
        match step:
            case Provision(nodes=specs):
                created += [spec.name for spec in specs]
            case Destroy(names=names):
                destroyed += names
            case Swap(node=spec):
                created.append(spec.name)
                destroyed.append(spec.name)
    is_cut = situation.cutting or situation.needs_cut_over
    return Machines(
        created=tuple(created),
        destroyed=tuple(destroyed),
        kept=tuple(m.node.spec.name for m in situation.old if m.node and is_cut),
        retired=tuple(m.server.name for m in situation.old if m.node is None),
    )
