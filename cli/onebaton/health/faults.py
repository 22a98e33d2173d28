"""The known faults of OpenNebula's releases, according to ``faults.toml``."""

import re
import tomllib
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from xml.etree.ElementTree import Element

from pydantic import ConfigDict, TypeAdapter, with_config

from onebaton.health.compatibility import numbers_of
from onebaton.model.survey import Pool

_NO_OTHER_KEYS = ConfigDict(extra="forbid")


@with_config(_NO_OTHER_KEYS)
@dataclass(frozen=True, slots=True)
class Selector:
    """Selects objects of a pool by their XML.

    A test is a path of ElementTree, or several with `` | `` between them, and a regular
    expression. It holds if the expression matches the whole text of an element, in any case.

    :param has: tests that must all hold.
    :param lacks: tests of which none may hold.
    :param part: the path of the elements that are tested. One of them must pass all tests.
    """

    pool: Pool
    has: dict[str, str]
    lacks: dict[str, str] = field(default_factory=dict)
    part: str = "."

    def selects(self, element: Element) -> bool:
        return any(self._passes(part) for part in element.iterfind(self.part))

    def _passes(self, part: Element) -> bool:
        has_all = all(_holds(part, paths, pattern) for paths, pattern in self.has.items())
        return has_all and not any(_holds(part, *test) for test in self.lacks.items())


@with_config(_NO_OTHER_KEYS)
@dataclass(frozen=True, slots=True)
class Precondition(Selector):
    """Objects that a cloud must have for a fault to occur."""

    at_least: int = 1


@with_config(_NO_OTHER_KEYS)
@dataclass(frozen=True, slots=True)
class Fault:
    """A regression or an incompatible change. ``faults.toml`` describes the keys."""

    id: str
    first: str
    refuses: bool
    effect: str
    remedy: str
    source: str
    verified: str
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


def parse_faults(text: str) -> tuple[Fault, ...]:
    return TypeAdapter(tuple[Fault, ...]).validate_python(tomllib.loads(text)["fault"])


@cache
def list_faults() -> tuple[Fault, ...]:
    return parse_faults(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def list_new_faults(running: str, target: str) -> tuple[Fault, ...]:
    """List the faults that the target release has and the running release lacks."""
    return tuple(f for f in list_faults() if f.is_in(target) and not f.is_in(running))


def _holds(element: Element, paths: str, pattern: str) -> bool:
    for path in paths.split(" | "):
        for found in element.iterfind(path):
            if re.fullmatch(pattern, (found.text or "").strip(), re.IGNORECASE | re.DOTALL):
                return True
    return False
