"""Finds the objects of a cloud that a release's known faults would affect."""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cache
from xml.etree.ElementTree import Element

from onebaton.checks.health.evidence import LISTED
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import Unknown
from onebaton.core.series.catalogue import list_new_faults
from onebaton.core.series.faults import Fault, Pool, Selector
from onebaton.core.util.lists import grouped

#: Yields the objects of a pool, or raises an OnebatonError.
ReadPool = Callable[[Pool], Iterable[Element]]


@dataclass(slots=True)
class Matches:
    """The ids of the objects that a selector has selected, and the names of the first ones.

    :ivar values: those objects' values that are not ``listed``, if the selector asks for them.
    """

    selector: Selector
    ids: set[str] = field(default_factory=set)
    names: list[str] = field(default_factory=list)
    listed: frozenset[str] = frozenset()
    values: set[str] = field(default_factory=set)

    def consider(self, element: Element, now: float) -> None:
        """Add the object if it is selected. Two pages of a changing pool can repeat an object."""
        number = element.findtext("ID", "")
        if number in self.ids or not self.selector.selects(element, now):
            return
        if unlisted := self.selector.unlisted:
            if not (values := _split(element, unlisted.path) - self.listed):
                return
            self.values |= values
        self.ids.add(number)
        if len(self.names) < LISTED:
            self.names.append(f"{element.findtext('NAME', '')} ({number})")


@dataclass(frozen=True, slots=True)
class Impact:
    """What a fault would do to a cloud.

    :param affected: one item for each selector that has selected an object.
    :param unknown: why there may be more.
    """

    fault: Fault
    affected: tuple[Matches, ...] = ()
    unknown: Unknown | None = None


def search_faults(read: ReadPool, *, running: str, target: str, now: float) -> tuple[Impact, ...]:
    """Return the impact of each fault that is new in the target release.

    The preconditions are tested first, so the large pools are read only if a fault can occur.
    """
    faults = list_new_faults(running, target)
    preconditions = _Search(read, [test for fault in faults for test in fault.provided], now)
    possible = [fault for fault in faults if _may_occur(fault, preconditions)]
    objects = _Search(read, [selector for fault in possible for selector in fault.affects], now)
    return tuple(
        _assess(fault, preconditions, objects) if fault in possible else Impact(fault)
        for fault in faults
    )


class _Search:
    """Reads each pool that the selectors name, once."""

    def __init__(self, read: ReadPool, selectors: Sequence[Selector], now: float) -> None:
        self._matches = [Matches(selector) for selector in selectors]
        self._unread: dict[Pool, Unknown] = {}

        @cache
        def read_listed(pool: Pool, path: str) -> frozenset[str]:
            return frozenset(value for element in read(pool) for value in _split(element, path))

        for pool, of_pool in grouped((m.selector.pool, m) for m in self._matches).items():
            try:
                for matches in of_pool:
                    if unlisted := matches.selector.unlisted:
                        matches.listed = read_listed(unlisted.pool, unlisted.listing)
                for element in read(pool):
                    for matches in of_pool:
                        matches.consider(element, now)
            except OnebatonError as error:
                self._unread[pool] = Unknown(f"the {pool}s could not be listed: {error.message}")

    def find_matches(self, selector: Selector) -> Matches:
        return next(matches for matches in self._matches if matches.selector is selector)

    def find_failure(self, selectors: Iterable[Selector]) -> Unknown | None:
        """Return why a pool of these selectors was not read to its end, if there is one."""
        return next((self._unread[s.pool] for s in selectors if s.pool in self._unread), None)


def _split(element: Element, path: str) -> set[str]:
    return {value.strip() for value in element.findtext(path, "").split(",")} - {""}


def _may_occur(fault: Fault, preconditions: _Search) -> bool:
    """Tell whether all preconditions hold. One that could not be tested may hold."""
    return all(
        len(preconditions.find_matches(test).ids) >= test.at_least
        or preconditions.find_failure([test])
        for test in fault.provided
    )


def _assess(fault: Fault, preconditions: _Search, objects: _Search) -> Impact:
    if unknown := preconditions.find_failure(fault.provided):
        return Impact(fault, unknown=unknown)
    selected = (objects.find_matches(selector) for selector in fault.affects)
    affected = tuple(matches for matches in selected if matches.ids)
    return Impact(fault, affected, objects.find_failure(fault.affects))
