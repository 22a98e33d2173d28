"""Shows a difference to the operator, by object and attribute."""

import re
from collections.abc import Iterator, Sequence

from onebaton.core.model.secret import SUSPECTED_SECRET
from onebaton.core.util.lists import grouped
from onebaton.zone.divergence.attributes import Attributes, read_attributes
from onebaton.zone.divergence.model import Cause, Difference

MAX_ROWS, MAX_ATTRIBUTES = 20, 6
#: A longer value, such as a script, may hold a secret.
MAX_VALUE = 60
_SECRET = re.compile(f"{SUSPECTED_SECRET}|_KEY\\b", re.IGNORECASE)
_CAUSES = {
    Cause.SKIPPED: "a skipped log record explains the difference",
    Cause.UNEXPLAINED: "no skipped log record explains the difference",
    Cause.OVERWRITTEN: "it was changed after a server had skipped a write to it, which the log has",
    Cause.UNCOUNTED: "its leases, ports or quotas may lack a write that a server has skipped",
    Cause.UNCLEAR: "the log does not show which version is right",
}


def describe_all(differences: Sequence[Difference]) -> list[str]:
    shown = ["\n".join(_describe(difference)) for difference in differences[:MAX_ROWS]]
    more = len(differences) - len(shown)
    return [*shown, f"and {more} more rows"] if more else shown


def _describe(difference: Difference) -> Iterator[str]:
    sources = difference.sources
    existing = {name: read_attributes(own) for name, own in sources.items() if own is not None}
    names = (value for own in existing.values() for path, value in own if path.upper() == "NAME")
    name = next((f" ({_show('NAME', [value])})" for value in names), "")
    yield f"{difference.row}{name}: {_CAUSES[difference.cause]}"
    if difference.cause in (Cause.SKIPPED, Cause.UNEXPLAINED):
        holders = [source for source, own in sources.items() if own == difference.proposed]
        yield f"  proposed: the version of {', '.join(holders)}"
    if lacking := [source for source in sources if source not in existing]:
        yield f"  it is missing in: {', '.join(lacking)}"
    paths = _list_differing([*existing.values()])
    for path in paths[:MAX_ATTRIBUTES]:
        by_value = grouped((_list_values(own, path), source) for source, own in existing.items())
        parts = (f"{', '.join(own)}: {_show(path, values)}" for values, own in by_value.items())
        yield f"  {path}: {'; '.join(parts)}"
    if len(paths) > MAX_ATTRIBUTES:
        yield f"  and {len(paths) - MAX_ATTRIBUTES} more attributes"
    elif not paths and not lacking and difference.cause is not Cause.UNCOUNTED:
        yield "  its attributes are equal, but their order, formatting or copies in columns differ"


def _list_differing(versions: Sequence[Attributes]) -> list[str]:
    pairs = (pair for one in versions for other in versions for pair in one - other)
    return sorted({path for path, _ in pairs})


def _list_values(attributes: Attributes, path: str) -> tuple[str, ...]:
    return tuple(sorted(value for own, value in attributes.elements() if own == path))


def _show(path: str, values: Sequence[str]) -> str:
    text = ", ".join(values)
    if len(text) > MAX_VALUE or _SECRET.search(f"{path} {text}"):
        return f"{len(text)} characters" if values else "none"
    return repr(text) if values else "none"
