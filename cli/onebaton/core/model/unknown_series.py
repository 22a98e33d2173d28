"""What follows if onebaton has no file for a release's series."""

from collections.abc import Iterator

from onebaton.core.model.finding import Finding
from onebaton.core.series.catalogue import find_series, list_series, series_of

_UNJUDGED = (
    "its supported systems, removed drivers, known faults and new defaults, what it needs on the "
    "hypervisors, its private keys in the database, and the way back"
)


def check_series(release: str) -> Iterator[Finding]:
    """Such a release changes no zone. It can be assessed, rehearsed and cloned."""
    if find_series(release) is None:
        yield Finding(
            "series-unknown",
            f"onebaton does not know OpenNebula {series_of(release)}, so no zone may get {release}",
            f"it cannot judge {_UNJUDGED}",
            f"Upgrade onebaton, or choose a release up to the series {list_series()[-1].name}. "
            "`assess`, `rehearse` and clones work without that.",
        )


def describe_unknown_series(release: str) -> tuple[str, ...]:
    return tuple(f"{found.what}: {found.evidence}" for found in check_series(release))
