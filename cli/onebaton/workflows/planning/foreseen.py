"""The checks of the cloud whose failure is known before a new node exists."""

from collections.abc import Iterable, Iterator

from onebaton.config.inventory import is_accepted
from onebaton.context import Context
from onebaton.model.finding import Finding, refuse_if_any
from onebaton.model.losses import offer_losses
from onebaton.model.survey import HostSoftware, is_older_series
from onebaton.model.world import Member
from onebaton.rollout.situation import Situation

#: From this release on, the drivers need a library of the node packages (``services.sh``).
_NEEDS_LIBRARY = "7.0"


def refuse_foreseen(context: Context, situation: Situation) -> None:
    leader, config = situation.leader, context.config
    if leader is None or not situation.old_leads or config.clone is not None:
        return
    found = (
        *_check_canary(context, leader),
        *_check_drivers(context, leader, situation.desired.image.version),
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
    now, then = (is_older_series(one, _NEEDS_LIBRARY) for one in (leader.version or "", release))
    if not (context.config.syncs_drivers and now and not then):
        return
    for name, software in context.cloud.survey(leader, log_in=True).software:
        if isinstance(software, HostSoftware) and is_older_series(software.release, _NEEDS_LIBRARY):
            yield Finding(
                "drivers-cannot-run",
                f"rollout.hypervisors.sync would give {name} drivers that cannot run there",
                f"those of {release} need newer node packages than {software.release}",
                "Upgrade its packages first, or set hypervisors.upgrade. To sync it anyway: "
                + offer_losses([f"drivers:{name}"]),
                loss=f"drivers:{name}",
            )
