"""Describes what a rollback loses if it discards the writes since the cut."""

from collections.abc import Sequence

from onebaton.core.errors import OnebatonError
from onebaton.core.model.cutover import WritesSinceCut
from onebaton.core.model.facts import Unknown
from onebaton.core.ports import Databases
from onebaton.core.templates import moment
from onebaton.core.util.lists import grouped, name_some
from onebaton.upgrade.rollback.model import Difference, Sides
from onebaton.upgrade.rollback.ports import Comparison

#: The table in which the probes of a rollout write.
_DOCUMENTS = "document_pool"
#: How many objects of each kind are named, if they use nothing outside of the database. The dump
#: has the rest.
NAMED = 100
NOTHING = "nothing was written since the cut"


def lost_writes(sides: Sides, databases: Databases) -> tuple[str, ...]:
    """Describe the writes since the cut, which would be lost.

    An unreachable database is not an error here: it may be the reason for the rollback.
    """
    if (cut_index := sides.record.cut_index) is None:
        return (NOTHING,)
    if not sides.new:
        return ("what was written since the cut is unknown: no new database can be read",)
    try:
        since = databases.written_since(sides.new[0], cut_index)
    except OnebatonError as error:
        return (f"what was written since the cut is unknown: {error.message}",)
    if not since.records:
        return (NOTHING,)
    count = f"at least {since.records}" if since.purged else str(since.records)
    summary = f"what was written since the cut is lost: {count} log records{_times(since)}"
    summary += "; the log does not go back to the cut" if since.purged else ""
    changes = ", ".join(f"{table} {count}" for table, count in sorted(since.objects.items()))
    if not changes:
        return (summary,)
    own = " (the probes of the rollout write documents too)" if _DOCUMENTS in changes else ""
    return (summary, f"changes lost, by table: {changes}{own}")


def _times(since: WritesSinceCut) -> str:
    if since.first_at is None or since.last_at is None:
        return ""
    return f", from {moment(since.first_at)} to {moment(since.last_at)} UTC"


def compare(comparison: Comparison, sides: Sides) -> Sequence[Difference] | Unknown:
    if not sides.new:
        return Unknown("no new database can be read")
    try:
        return comparison.follow(sides.new[0])
    except OnebatonError as error:
        return Unknown(error.message)


def describe_differences(found: Sequence[Difference] | Unknown) -> tuple[str, ...]:
    """Describe each dangerous difference in a sentence, and the others in one for each kind."""
    if isinstance(found, Unknown):
        return (f"which virtual machines, images and leases changed is unknown: {found.reason}",)
    dangerous = (one for one in found if one.is_dangerous)
    others = grouped(((one.kind, one.change), one.subject) for one in found if not one.is_dangerous)
    return (
        *(f"{d.subject} was {d.change} since the cut: {d.detail}".rstrip(": ") for d in dangerous),
        *(f"also {change}: {name_some(named, NAMED)}" for (_, change), named in others.items()),
    )
