"""Which effects on the workloads refuse a rollout, and which are only shown. No I/O."""

from collections.abc import Collection, Iterator

from onebaton.config.inventory import is_accepted
from onebaton.model.finding import Finding
from onebaton.model.losses import offer_losses
from onebaton.views import EffectRow, WorkloadsView


def refuse_effects(
    view: WorkloadsView | None, accepted: Collection[str], *, is_cut_over: bool
) -> Iterator[Finding]:
    for row in view.effects if view else ():
        if _blocks(row, accepted, is_cut_over=is_cut_over):
            remedy = f"{row.remedy} To go on regardless: {offer_losses([row.id])}"
            yield Finding("workload-affected", row.what, row.evidence, remedy, loss=row.id)


def list_warnings(
    view: WorkloadsView | None, accepted: Collection[str], *, is_cut_over: bool
) -> Iterator[str]:
    for row in view.effects if view else ():
        if not _blocks(row, accepted, is_cut_over=is_cut_over):
            yield f"{row.what}: {row.evidence}"


def _blocks(row: EffectRow, accepted: Collection[str], *, is_cut_over: bool) -> bool:
    """In a roll, another result is the purpose of a changed setting. A failure never is."""
    return (row.is_failure or is_cut_over) and not is_accepted(row.id, accepted)
