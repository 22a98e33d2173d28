"""The two methods of a cut-over, and how much downtime each may take."""

from onebaton.core.model.former_formats import MethodName

METHODS: dict[MethodName, str] = {
    "stand-by": "with the held stand-by",
    "offline": "by offline migration",
}
#: Downtime limit with a stand-by: the cut takes about three seconds unless something hangs.
STANDBY_OUTAGE_S = 60.0


def allowed_outage_s(max_outage_s: float, method: MethodName, deadline_factor: float) -> float:
    """The downtime after which a cut is rolled back; never more than the operator allows."""
    hangs_after_s = STANDBY_OUTAGE_S * deadline_factor
    return min(max_outage_s, hangs_after_s) if method == "stand-by" else max_outage_s
