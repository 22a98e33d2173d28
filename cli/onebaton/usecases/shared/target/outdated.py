"""Why the nodes are outdated, and what keeps a rollout from bringing them up to date."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass

from onebaton.context.context import Context
from onebaton.core.config.monitoring import LIBRARY
from onebaton.core.errors import RefusedError
from onebaton.core.model.cutover import CutoverState
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.image import Image
from onebaton.core.model.world import World
from onebaton.core.util.lists import list_changes, name_some
from onebaton.machines.image.lock import ImageLockError
from onebaton.upgrade.rollout.gates import FINALIZE_OR_UNDO
from onebaton.upgrade.rollout.plan import Plan
from onebaton.usecases.shared.target.overlay import (
    check_against_image,
    check_against_servers,
    has_overlay,
)
from onebaton.usecases.shared.target.own_secrets import make_scanner
from onebaton.usecases.shared.target.revision import Revisions
from onebaton.usecases.shared.target.target import Target

NAMED = 10
_DRIVERS, _HOOKS = " /var/lib/one/remotes/", " /var/lib/one/remotes/hooks/"
_SYNC = (
    "the hypervisors have copies of the changed files in /var/lib/one/remotes. After the rollout, "
    "run `onebaton exec -- onehost sync --force`"
)
_LATER = "the repository has changed during this rollout, which finishes first. Then run another"


@dataclass(frozen=True, slots=True)
class Differences:
    """``changes`` begin with - for what the servers have, and with + for what new nodes get.

    :param follow_ups: what the operator has to do after the rollout.
    """

    changes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    follow_ups: tuple[str, ...] = ()

    @property
    def is_superseded(self) -> bool:
        """The rollout has to be finished, although the repository describes other nodes."""
        return _LATER in self.follow_ups


def compare_repository(context: Context, target: Target, world: World, plan: Plan) -> Differences:
    """Raises an error if the plan cannot apply the repository, or would overwrite an edit."""
    revisions, image = target.compare(world), target.image
    nodes = [member.node for member in world.members if member.node is not None]
    if revisions.is_committed:
        is_superseded = revisions.is_superseded or _names_another(target)
        return Differences(follow_ups=(_LATER,) if is_superseded else ())
    check_against_image(context, image)
    warnings, refusals, follow_ups = list[str](), [], []
    if target.lock.applies:
        follow_ups += _compare_lock(context, target, revisions)
    elif (unbaked := find_unbaked(context, target)) is not None:
        # A channel or an option may name an image of an earlier commit.
        is_chosen = context.config.image.channel or context.options.version
        if plan.steps or is_chosen or context.notes.rollout.load():
            follow_ups.append(f"{unbaked.what}: {unbaked.evidence}. {unbaked.remedy}")
        else:
            refusals.append(unbaked)
    refusals += _check_monitoring(context, image)
    if plan.steps and has_overlay(context):
        conflicts, warnings = check_against_servers(context, world, image)
        refusals += dict.fromkeys(conflicts)
    refuse_if_any(context.config.zone.name, refusals, retry_command="onebaton plan")
    changes, catalogue = revisions.describe(nodes, make_scanner(context, world)), context.catalogue
    for digest in sorted({node.spec.image_digest for node in nodes} - {image.digest}):
        if (former := catalogue.by_digest(digest)) and (inputs := catalogue.inputs(former)):
            changes += (*list_changes(inputs, catalogue.inputs(image) or inputs),)
    if any(line.startswith(_DRIVERS, 1) and not line.startswith(_HOOKS, 1) for line in changes):
        follow_ups.append(_SYNC)
    return Differences(changes, tuple(warnings), tuple(follow_ups))


def _check_monitoring(context: Context, image: Image) -> Iterator[Finding]:
    if context.config.monitoring is not None and LIBRARY not in context.catalogue.packages(image):
        yield Finding(
            "rebake-needed",
            f"the image {image.short} cannot serve what `monitoring` asks for",
            f"it lacks {LIBRARY}",
            f"Bake it again: {context.options.command_line('rebake')}",
        )


def _names_another(target: Target) -> bool:
    """A damaged lock file must not keep a zone from getting its leader."""
    with contextlib.suppress(ImageLockError):
        locked = target.lock.fitting
        return locked is not None and locked.digest != target.image.digest
    return True


def _compare_lock(context: Context, target: Target, revisions: Revisions) -> list[str]:
    """Refuse another image than the lock file's, unless its rollout cannot be aborted any more."""
    lock, image, begun = target.lock, target.image, context.notes.rollout.load()
    is_resumed = begun is not None and begun.digest == image.digest
    if (locked := lock.fitting) is None:
        # A pull request that only edits the configuration has the bake's image in its plan.
        if context.options.image_digest is not None and not target.list_unbaked(image):
            return []
        if is_resumed:
            return [_LATER]
        locked = lock.require_fitting().image
    if locked.digest == image.digest:
        return []
    if is_resumed and not revisions.old_leads:
        return [_LATER]
    record = context.notes.cutover.load()
    if context.options.image_digest is not None and not is_resumed:
        reason, remedy = "the plan has", "Make a new plan: onebaton plan --out FILE"
    elif not is_resumed and record is not None and record.state is CutoverState.SERVED:
        reason, remedy = "the cut-over that is not final has", FINALIZE_OR_UNDO
    else:
        abort = context.options.command_line("abort")
        reason, remedy = "the unfinished rollout has", f"Remove its nodes first: {abort}"
    raise RefusedError(
        f"{lock.path} names the image {locked.short}, but {reason} {image.short}", resolution=remedy
    )


def find_unbaked(context: Context, target: Target) -> Finding | None:
    image = target.image
    if not (changes := target.list_unbaked(image)):
        return None
    remedy = f"A bake is needed: {context.options.command_line('bake')}"
    if target.is_held_by_cutover:
        remedy = f"{FINALIZE_OR_UNDO} {remedy}"
    what = f"the image {image.short} differs from the repository"
    return Finding("bake-needed", what, name_some(changes, NAMED), remedy)
