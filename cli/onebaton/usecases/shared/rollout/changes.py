"""What a rollout changes, for the report of its last run."""

from collections.abc import Iterator
from dataclasses import replace

from onebaton.context.context import Context
from onebaton.machines.image.catalogue import changed_packages
from onebaton.upgrade.rollout.outline import outline_zone
from onebaton.upgrade.rollout.progress import RolloutRecord
from onebaton.usecases.shared.planning.plan import Decision


def add_changes(
    context: Context, decision: Decision, record: RolloutRecord, earlier: RolloutRecord | None
) -> RolloutRecord:
    """A resumed run may no longer find the old nodes, so it takes the first run's findings."""
    if earlier is not None and earlier.before:
        return replace(record, before=earlier.before, changes=earlier.changes)
    changes = (*decision.differences.changes, *_list_packages(context, decision))
    return replace(record, before={**outline_zone(decision.world)}, changes=changes)


def _list_packages(context: Context, decision: Decision) -> Iterator[str]:
    leader, catalogue = decision.world.leader, context.catalogue
    former = catalogue.by_digest(leader.node.spec.image_digest) if leader and leader.node else None
    if former is None or not (before := catalogue.packages(former)):
        return
    for row in changed_packages(before, catalogue.packages(decision.desired.image)):
        yield f"package {row.package}: {row.before or 'none'} → {row.now or 'none'}"
