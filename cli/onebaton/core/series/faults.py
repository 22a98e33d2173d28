"""A known fault of OpenNebula, and the objects that it affects."""

import re
from dataclasses import dataclass, field
from typing import Literal, NamedTuple
from xml.etree.ElementTree import Element

from onebaton.core.series.versions import numbers_of

#: The pools that a selector can test, by the noun for their objects.
Pool = Literal[
    "host", "datastore", "network", "image", "VM", "VM template", "user", "group", "service"
]


class Unlisted(NamedTuple):
    """The comma-separated values at ``path`` that no object of ``pool`` has at ``listing``."""

    path: str
    pool: Pool
    listing: str
    noun: str


@dataclass(frozen=True, slots=True)
class Selector:
    """Selects objects of a pool by their XML.

    A test is a path of ElementTree, or several with `` | `` between them, and a regular
    expression. It holds if the expression matches the whole text of an element, in any case. The
    ``TYPE`` of a datastore is 0 for images, 1 for system and 3 for backups.

    :param has: tests that must all hold.
    :param lacks: tests of which none may hold.
    :param part: the path of the elements that are tested. One of them must pass all tests.
    :param min_age_s: since the object's ``STIME``.
    :param unlisted: the object must have such a value.
    """

    pool: Pool
    has: dict[str, str]
    lacks: dict[str, str] = field(default_factory=dict)
    part: str = "."
    min_age_s: int = 0
    unlisted: Unlisted | None = None

    def selects(self, element: Element, now: float) -> bool:
        if self.min_age_s and int(element.findtext("STIME") or now) > now - self.min_age_s:
            return False
        return any(self._passes(part) for part in element.iterfind(self.part))

    def _passes(self, part: Element) -> bool:
        has_all = all(_holds(part, paths, pattern) for paths, pattern in self.has.items())
        return has_all and not any(_holds(part, *test) for test in self.lacks.items())


@dataclass(frozen=True, slots=True)
class Precondition(Selector):
    """Objects that a cloud must have for a fault to occur."""

    at_least: int = 1


@dataclass(frozen=True, slots=True)
class Fault:
    """A regression or an incompatible change that harms an existing cloud.

    :param id: a value of ``--accept-loss``: never change one.
    :param first: the first release with the fault; ``fixed`` is the first later one without it.
    :param effect: continues "with OpenNebula 7.4.0,".
    :param verified: the evidence, and what is unverified.
    :param affects: selects the objects that the message names.
    :param provided: selects objects that must exist for the fault to apply.
    :param backported: the first release of an earlier series that has it too.
    :param for_clients: it is listed under what clients have to change; without ``affects``, only
        there.
    """

    id: str
    first: str
    effect: str
    remedy: str
    source: str
    verified: str
    refuses: bool = False
    affects: tuple[Selector, ...] = ()
    provided: tuple[Precondition, ...] = ()
    fixed: str | None = None
    backported: str | None = None
    for_clients: bool = False

    @property
    def loss(self) -> str:
        """The value of ``--accept-loss`` that accepts it."""
        return f"fault:{self.id}"

    def is_in(self, release: str) -> bool:
        numbers = numbers_of(release)
        if self.backported is not None and numbers_of(self.backported)[:2] == numbers[:2]:
            return numbers_of(self.backported) <= numbers
        is_fixed = self.fixed is not None and numbers_of(self.fixed) <= numbers
        return numbers_of(self.first) <= numbers and not is_fixed


def _holds(element: Element, paths: str, pattern: str) -> bool:
    for path in paths.split(" | "):
        for found in element.iterfind(path):
            if re.fullmatch(pattern, (found.text or "").strip(), re.IGNORECASE | re.DOTALL):
                return True
    return False
