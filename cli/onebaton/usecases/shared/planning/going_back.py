"""A rollout to an older release of the same schema: what that release lacks, and what stays."""

import re
from collections.abc import Collection
from dataclasses import replace
from pathlib import PurePosixPath

from onebaton.context.context import Context
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.image import Image
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.world import Member
from onebaton.core.series.downgrade.step import Setting
from onebaton.machines.node.files import read_files
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollout.situation import Situation

_REMOTES = "var/lib/one/remotes/"


def judge_going_back(context: Context, situation: Situation, retry_command: str) -> tuple[str, ...]:
    """Return a plan's warnings; there are none unless the leader is yet to go back.

    :raises RefusedError: if an object uses what the older release lacks, and was not named.
    """
    leader, image = situation.leader, situation.desired.image
    if leader is None or leader.version is None or not situation.goes_back:
        return ()
    chain = Chain(image.version, leader.version, image.version, leader.version)
    context.reporter.progress(f"searching for what {image.version} lacks")
    settings = [one for one in chain.settings if not _is_reverted(context, leader, one)]
    missing = _list_missing_drivers(context, leader, image)
    found = context.reversal.find_unsupported(leader.host, chain, missing, settings)
    named = [one for one in found if one.loss and one.loss in context.accepted.items]
    blocking = [_offer(one) for one in found if one not in named]
    refuse_if_any(situation.desired.zone, blocking, retry_command=retry_command)
    warnings = [f"{one.what}, and may not work on {image.version}" for one in named]
    if context.config.clone is None:
        warnings.append(
            f"going back from {leader.version} to {image.version}: hypervisors get the older "
            "drivers, but their packages are never downgraded"
        )
    return tuple(warnings)


def _offer(obstacle: Finding) -> Finding:
    if not obstacle.loss:
        return obstacle
    remedy = f"{obstacle.remedy} To go back with it as it is: {offer_losses([obstacle.loss])}"
    return replace(obstacle, remedy=remedy)


def _is_reverted(context: Context, leader: Member, setting: Setting) -> bool:
    """Whether the leader has the setting from the repository, which has removed it since."""
    name, pattern = setting.file.removeprefix("/"), re.compile(setting.pattern, re.I | re.M)
    overlays = context.definitions.find_overlay(leader.host), context.definitions.wanted.overlay
    had, has = (bool(one and name in one and pattern.search(one[name].text)) for one in overlays)
    return had and not has


def _list_missing_drivers(context: Context, leader: Member, image: Image) -> Collection[str]:
    """The paths below ``remotes/`` that the leader's image has, and the older one lacks."""
    catalogue = context.catalogue
    running = catalogue.by_digest(leader.node.spec.image_digest) if leader.node else None
    newer, older = running and catalogue.configuration(running), catalogue.configuration(image)
    return _list_drivers(newer) - _list_drivers(older) if newer and older else ()


def _list_drivers(archive: bytes) -> set[str]:
    names = (name for name in read_files(archive) if name.startswith(_REMOTES))
    paths = (PurePosixPath(name.removeprefix(_REMOTES)) for name in names)
    return {str(part) for path in paths for part in (path, *path.parents)}
