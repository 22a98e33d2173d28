"""The checks of the cloud whose failure is known before a new node exists."""

from collections.abc import Iterable, Iterator

from onebaton.context.context import Context
from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.finding import Finding, refuse_if_any
from onebaton.core.model.losses import offer_losses
from onebaton.core.model.survey import HostSoftware
from onebaton.core.model.world import Member
from onebaton.core.series.catalogue import find_moved_drivers, first_with, is_older_series
from onebaton.upgrade.rollout.situation import Situation


def refuse_foreseen(context: Context, situation: Situation) -> None:
    leader, config = situation.leader, context.config
    if leader is None or not situation.old_leads or config.clone is not None:
        return
    found = (
        *_check_canary(context, leader),
        *_check_drivers(context, leader, situation.desired.image.version),
        *_check_moved_drivers(context, leader, situation.desired.image.version),
    )
    refuse_required(context, found)


def refuse_required(context: Context, failures: Iterable[Finding]) -> None:
    """Refuse for the items that are neither dropped nor accepted as lost."""
    fates, accepted = context.config.fates, context.accepted.items
    kept = (one for one in failures if fates.fate_of(one.loss) != "dropped")
    required = [one for one in kept if not is_accepted(one.loss, accepted)]
    refuse_if_any(context.config.zone.name, required, retry_command="onebaton plan")


def _check_canary(context: Context, leader: Member) -> Iterator[Finding]:
    name = context.config.verification.template
    if name is not None and (count := context.cloud.count_templates(leader, name)) != 1:
        yield Finding(
            "canary-template",
            "the canary VM could not be created after the leader has changed",
            f"verify.template is {name}, and {count} VM templates have that name",
            "Name one template that `onetemplate list` shows. To go without the canary: "
            + offer_losses([f"canary:{name}"]),
            loss=f"canary:{name}",
        )


def _check_drivers(context: Context, leader: Member, release: str) -> Iterator[Finding]:
    needed = first_with("needs node packages")
    now, then = (is_older_series(one, needed) for one in (leader.version or "", release))
    if not (context.config.syncs_drivers and now and not then):
        return
    for name, software in context.cloud.survey(leader, log_in=True).software:
        if isinstance(software, HostSoftware) and is_older_series(software.release, needed):
            yield Finding(
                "drivers-cannot-run",
                f"rollout.hypervisors.sync would give {name} drivers that cannot run there",
                f"those of {release} need newer node packages than {software.release}",
                "Upgrade its packages first, or set hypervisors.upgrade. To sync it anyway: "
                + offer_losses([f"drivers:{name}"]),
                loss=f"drivers:{name}",
            )


def _check_moved_drivers(context: Context, leader: Member, release: str) -> Iterator[Finding]:
    """The new leader cannot manage a host that the rollout has not prepared."""
    if (move := find_moved_drivers(leader.version or release, release)) is None:
        return
    config, hosts = context.config, context.cloud.survey(leader, log_in=True).software
    cause = f"{release} looks for its drivers in {move.directory}, and needs its own node packages"
    if not config.upgrades_hosts:
        if hosts:
            yield Finding(
                "drivers-move",
                "after the cut, every operation on a VM would fail",
                cause,
                "Set hypervisors.upgrade to true. hypervisors.command can run your own "
                "installation. Do not install the packages by hand: the present drivers would then "
                "lose the state of vTPMs (docs/hypervisors.md).",
            )
        return
    for name, software in hosts:
        if isinstance(software, HostSoftware) and not software.is_front_end:
            is_skipped = name in config.host_upgrade.skip
            if is_skipped or not software.release:
                yield Finding(
                    "drivers-move",
                    f"after the cut, every operation on the VMs of {name} would fail",
                    f"{cause}; that host {'is skipped' if is_skipped else 'has no packages'}",
                    "Take it out of hypervisors.skip, or install the running release's node "
                    "package there. To do without that host: " + offer_losses([f"drivers:{name}"]),
                    loss=f"drivers:{name}",
                )
