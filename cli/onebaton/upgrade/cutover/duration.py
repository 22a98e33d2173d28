"""The one estimate of how long steps take: for a plan, a running command and a rollback's check."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from onebaton.core.views import RehearsalView

#: The kinds of a rehearsal's parts, as they are stored.
NODE, SEED, UPGRADE, COPY, START, FSCK = "node", "seed", "upgrade", "copy", "start", "fsck"
#: By kind of step, the parts of a rehearsal that do the same work.
_PARTS = {
    "provision": (NODE,),
    "seed": (SEED,),
    "prepare": (COPY, UPGRADE, COPY),
    "hold": (START,),
    "restart": (START,),
    "swap": (NODE, SEED, START),
    "reinstate": (SEED, SEED, UPGRADE, FSCK, START, SEED),
}
#: Typical seconds of a step's observations and proofs, and of all checks of the cloud.
STEP_S, CHECKS_S = 6.0, 60.0
#: Typical seconds of a wave of hypervisors, used until a run has measured one.
TYPICAL_S = {"hypervisors": 90.0, "drivers": 45.0}


@dataclass(frozen=True, slots=True)
class Durations:
    """Estimates how long steps take, from a rehearsal and from earlier runs.

    The rehearsal counts first, because it used today's database.

    :param earlier: the seconds that earlier runs measured, by kind of step.
    """

    rehearsal: RehearsalView | None = None
    earlier: Mapping[str, float] = field(default_factory=dict)

    def estimate(self, step_ids: Sequence[str]) -> float | None:
        """Estimate the seconds for these steps; ``None`` without steps or enough measurements."""
        seconds = [self._of_kind(one.partition(":")[0]) for one in step_ids]
        return sum(filter(None, seconds)) if seconds and None not in seconds else None

    def estimate_command(self, step_ids: Sequence[str]) -> float | None:
        seconds = self.estimate(step_ids)
        return None if seconds is None else round(seconds + CHECKS_S)

    def _of_kind(self, kind: str) -> float | None:
        rehearsal, known_s = self.rehearsal, self.earlier.get(kind, TYPICAL_S.get(kind))
        if rehearsal is None or not any(part.kind for part in rehearsal.parts):
            return known_s
        if names := _PARTS.get(kind):
            parts = (p for name in names for p in rehearsal.parts if p.kind == name)
            return STEP_S + sum(part.seconds for part in parts)
        if kind == "cut-over" and rehearsal.way is not None:
            return max(known_s or 0.0, STEP_S + (rehearsal.outage_s(rehearsal.way) or 0.0))
        return known_s or STEP_S
