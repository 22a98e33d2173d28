"""Which effects on the workloads refuse a rollout, and which are only shown. No I/O."""

from collections.abc import Collection

from onebaton.core.config.inventory import is_accepted
from onebaton.core.model.finding import Finding
from onebaton.core.model.losses import offer_losses
from onebaton.core.views import EffectRow, WorkloadsView


def list_refusals(trials: WorkloadsView, accepted: Collection[str]) -> list[Finding]:
    return [_make_finding(row) for row in trials.effects if _blocks(trials, row, accepted)]


def list_warnings(trials: WorkloadsView, accepted: Collection[str]) -> list[str]:
    shown = (row for row in trials.effects if not _blocks(trials, row, accepted))
    return [describe_effect(row) for row in shown]


def describe_effect(row: EffectRow) -> str:
    """A warning has its remedy. That of any other effect is shown when it refuses the rollout."""
    return f"{row.what}: {row.evidence}" + f". {row.remedy}" * row.is_warning


def _blocks(trials: WorkloadsView, row: EffectRow, accepted: Collection[str]) -> bool:
    """Whether an effect refuses the rollout.

    Without an upgrade, another result is the purpose of a change. A failure never is.
    """
    refuses = row.is_failure or (trials.is_upgrade and not row.is_warning)
    return refuses and not is_accepted(row.id, accepted)


def _make_finding(row: EffectRow) -> Finding:
    remedy = f"{row.remedy} To go on regardless: {offer_losses([row.id])}"
    return Finding("workload-affected", row.what, row.evidence, remedy, loss=row.id)
