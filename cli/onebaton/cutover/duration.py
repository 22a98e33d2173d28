"""How long a rollout takes, from the parts of its rehearsal that do the same work."""

from onebaton.rollout.plan import Plan
from onebaton.views import RehearsalView

#: How the names of these parts begin in stored rehearsals.
NODE, SEED, UPGRADE = "one node of the new image", "seed from", "onedb upgrade of the copy"
COPY, START = "copy beside the", "start of the next oned"
_PARTS = {
    "provision": (NODE,),
    "seed": (SEED,),
    "prepare": (COPY, UPGRADE),
    "hold": (START,),
    "restart": (START,),
    "swap": (NODE, SEED, START),
}
#: Typical seconds of a step's observations and proofs, and of all checks of the cloud.
STEP_S, CHECKS_S = 6.0, 60.0


def estimate_duration(plan: Plan, rehearsal: RehearsalView | None) -> float | None:
    if rehearsal is None or not rehearsal.parts or not plan.steps:
        return None
    seconds = CHECKS_S
    for step in plan.steps:
        names = _PARTS.get(step.kind, ())
        seconds += STEP_S + sum(p.seconds for p in rehearsal.parts if p.what.startswith(names))
        if step.restarts_zone and rehearsal.way is not None:
            seconds += rehearsal.outage_s(rehearsal.way) or 0.0
    return round(seconds)
