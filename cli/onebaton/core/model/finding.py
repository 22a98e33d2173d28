"""What gates, pre-flights and the doctor's checks find."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from pydantic.json_schema import SkipJsonSchema

from onebaton.core.errors import RefusedError
from onebaton.core.model.fields import NOT_IN_JSON


class Verdict(StrEnum):
    """Severity of a finding. Unknown is not ok."""

    OK = "ok"
    WARNING = "warning"
    BLOCKER = "blocker"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Finding:
    """``id`` names the cause; ``what`` has no full stop; ``remedy`` is in full sentences.

    :param subjects: what it is about, e.g. servers that are down or could not be checked.
    :param by_gate: a check repeats it from a gate, which refuses the rollout itself.
    :param is_next_step: it blocks, but is a regular part of the upgrade and no fault.
    :param loss: the value of ``--accept-loss`` that lifts it, if its remedy offers one.
    """

    id: str
    what: str
    evidence: str
    remedy: str
    verdict: SkipJsonSchema[Verdict] = field(default=Verdict.BLOCKER, metadata=NOT_IN_JSON)
    subjects: SkipJsonSchema[tuple[str, ...]] = field(default=(), metadata=NOT_IN_JSON)
    by_gate: SkipJsonSchema[bool] = field(default=False, metadata=NOT_IN_JSON)
    is_next_step: SkipJsonSchema[bool] = field(default=False, metadata=NOT_IN_JSON)
    loss: SkipJsonSchema[str] = field(default="", metadata=NOT_IN_JSON)

    @property
    def blocks(self) -> bool:
        return self.verdict is Verdict.BLOCKER

    def __str__(self) -> str:
        return f"{self.what}: {self.evidence}.\n→ {self.remedy}"


class BlockedError(RefusedError):
    def __init__(
        self, message: str, *, findings: Sequence[Finding], details: Sequence[str], resolution: str
    ) -> None:
        losses = [finding.loss for finding in findings if finding.loss]
        super().__init__(message, details=details, resolution=resolution, losses=losses)
        self.findings = findings


def refuse_if_any(zone: str, findings: Sequence[Finding], *, retry_command: str) -> None:
    """Raise a BlockedError with all findings, if any."""
    if not findings:
        return
    count = f"{len(findings)} problems block" if len(findings) > 1 else "1 problem blocks"
    raise BlockedError(
        f"zone {zone}: {count} the next step; nothing more was done",
        findings=findings,
        details=[str(finding) for finding in findings],
        resolution=f"Once fixed, run: {retry_command}",
    )
