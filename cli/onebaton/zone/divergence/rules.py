"""Decides which version of a row is right. No I/O.

A leader that was cut off applies its own records that the zone has never accepted, and skips as
many of its successor's (docs/opennebula.md, "A leader that is cut off"). It marks those that it
skips. Its own leave no trace. So a server with N skipped records can be wrong in their rows, and in
up to N *stray* rows. Only for these differences is the right version known.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from onebaton.core.model.zone import majority
from onebaton.zone.divergence.attributes import is_undone, read_settings
from onebaton.zone.divergence.model import Cause, Difference, Entry, Logged, Row, Verb, Version


@dataclass(frozen=True, slots=True)
class Evidence:
    """What is known of one row.

    :param versions: by server, as of one log record; the leader's comes first.
    :param skippers: the servers that have marked a record which writes this row.
    :param logged: what the log's last records make of it.
    :param overwritten: a skipped write that a later one has undone.
    :param is_uncounted: a later write may have undone one in a table of ``COUNTS``.
    """

    row: Row
    versions: Mapping[str, Version] = field(repr=False)
    skippers: frozenset[str] = frozenset()
    logged: Logged | None = None
    overwritten: Logged | None = None
    is_uncounted: bool = False

    def list_others(self, version: Version) -> frozenset[str]:
        return frozenset(server for server, own in self.versions.items() if own != version)


def may_be_stale(skipped: Entry, later: Entry | None) -> bool:
    """Whether a leader that lacked the skipped write may have made the later one.

    The leader of the skipped record's own term has applied that record.
    """
    return later is not None and later.term != skipped.term and not later.is_repair


def was_overwritten(previous: Entry | None, skipped: Entry, later: Entry) -> bool:
    """Whether a later write that :func:`may_be_stale` has undone the skipped one."""
    verbs = skipped.write.verb, later.write.verb
    if verbs in ((Verb.DELETE, Verb.UPDATE), (Verb.INSERT, Verb.INSERT)):
        return True
    if not {*verbs} <= {Verb.UPDATE, Verb.REPLACE}:
        return False
    read = partial(read_settings, skipped.write.table)
    changed, now = read(skipped.write.values), read(later.write.values)
    if previous is None or previous.write.verb is Verb.UNKNOWN:
        return changed != now
    return is_undone(read(previous.write.values), changed, now)


def judge(
    rows: Sequence[Evidence], marks: Mapping[str, Collection[int]], *, is_partial: bool = False
) -> list[Difference]:
    """Return the rows that need a repair or a decision.

    :param marks: the marked records of each server.
    :param is_partial: further rows differ, so the stray ones cannot be counted.
    """
    oldest = min((index for own in marks.values() for index in own), default=None)
    find_right = partial(_find_right, oldest_mark=oldest)
    # A mark alone proves nothing: a record that was received twice has one too.
    proven = {
        server
        for row in rows
        for right in find_right(row, ())
        for server in row.skippers & row.list_others(right)
    }
    rights = [(row, find_right(row, proven)) for row in rows]
    strays = Counter(
        server
        for row, found in rights
        for right in found
        for server in row.list_others(right) - row.skippers
    )
    excused = {s for s in proven if strays[s] <= len(marks[s]) and not is_partial}
    judged = (_judge_row(row, found, proven, excused) for row, found in rights)
    return [difference for difference in judged if difference is not None]


def _find_right(row: Evidence, proven: Collection[str], oldest_mark: int | None) -> list[Version]:
    """The right version, in a list that is empty if it is unknown."""
    if (logged := row.logged) is not None:
        # An older record may precede a migration, which has changed the row since.
        is_recent = oldest_mark is not None and logged.index >= oldest_mark
        if logged.version in row.versions.values() or is_recent:
            return [logged.version]
    for doubted in (row.skippers, {*row.skippers, *proven}):
        trusted = _list_distinct(own for s, own in row.versions.items() if s not in doubted)
        if len(trusted) == 1:
            return trusted
    # A stray write has never reached a majority.
    others = [own for server, own in row.versions.items() if server not in row.skippers]
    return [
        own for own in _list_distinct(others) if others.count(own) >= majority(len(row.versions))
    ]


def _list_distinct(versions: Iterable[Version]) -> list[Version]:
    distinct: list[Version] = []
    for version in versions:
        if version not in distinct:
            distinct.append(version)
    return distinct


def _judge_row(
    row: Evidence, found: Sequence[Version], proven: set[str], excused: set[str]
) -> Difference | None:
    leader, seen = next(iter(row.versions.items()))
    differing = row.list_others(seen)
    result = partial(Difference, row.row, versions=row.versions, proposed=seen, logged=row.logged)
    result = partial(result, is_marked=bool(row.skippers))
    if row.overwritten is not None:
        return result(Cause.OVERWRITTEN, suspects=differing | row.skippers, logged=row.overwritten)
    wrong = row.list_others(found[0]) if found else differing
    # If one of them has applied the record, the record has had this result.
    if not differing and wrong and row.skippers >= row.versions.keys():
        return result(Cause.UNCLEAR, suspects=wrong)
    if not differing:
        return result(Cause.UNCOUNTED, suspects=row.skippers) if row.is_uncounted else None
    if found and wrong <= row.skippers | excused:
        return result(Cause.SKIPPED, proposed=found[0], suspects=wrong)
    if leader in row.skippers | proven and (leader in wrong or not found):
        return result(Cause.UNCLEAR, suspects=differing | {leader})
    return result(Cause.UNEXPLAINED, suspects=differing)
