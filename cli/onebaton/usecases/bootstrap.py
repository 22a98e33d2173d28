"""``bootstrap``: creates a new zone."""

from onebaton.context.context import Context
from onebaton.core.errors import RefusedError
from onebaton.core.views import ReportView
from onebaton.maintenance.backup.restore import restore_note
from onebaton.upgrade.rollout.bootstrap import plan_bootstrap
from onebaton.usecases.shared.change.change import Change, begin_change
from onebaton.usecases.shared.observation import observe_zone_or_nodes
from onebaton.usecases.shared.target.overlay import check_against_image


def bootstrap(context: Context) -> ReportView:
    with begin_change(context, "bootstrap") as change:
        restore = restore_note(context.store).load()
        if restore is not None and restore.is_loading(context.platform.nodes()):
            raise RefusedError(
                f"these machines are for an unfinished restore of the backup {restore.backup}",
                resolution="Resume it: onebaton restore; or abort it: onebaton destroy",
            )
        if restore is None and context.config.zone.federation is not None:
            raise RefusedError(
                "a federated zone cannot begin with an empty database",
                resolution="Add the zone to its federation by the vendor's guide, then adopt it. "
                "For a lost zone: onebaton restore",
            )
        check_against_image(context, change.target.image)
        complete_zone(change)
        version = change.target.image.version
        return change.report(f"zone {context.config.zone.name} bootstrapped on {version}")


def complete_zone(change: Change) -> None:
    """Take the steps to a complete zone; on an existing database, if there is one."""
    change.take_steps(
        lambda world: plan_bootstrap(change.target.desired, world), observer=observe_zone_or_nodes
    )
    restore_note(change.context.store).forget()
