"""What a check of the doctor is.

A check is a function with ``@check``. Its docstring says what has to be true, and ``because`` says
why; users see both. It yields a result for each thing that is wrong or unknown, and at the end what
it saw, which is shown only if nothing else was found. Checks do no input or output.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial
from typing import TypeVar

from pydantic.json_schema import SkipJsonSchema

from onebaton.health.checkup import Checkup
from onebaton.model import (
    Examination,
    FrontEndFacts,
    Member,
    RaftHook,
    Unknown,
)
from onebaton.rollout.gates import Finding
from onebaton.rollout.progress import AT_REST, PendingChanges
from onebaton.rollout.situation import Situation
from onebaton.views import NOT_IN_JSON

T = TypeVar("T")
_RESTORE_ACCESS = "Restore ssh and API access to the machine, then check again."


class Verdict(StrEnum):
    """How bad a finding is. Unknown is not ok."""

    OK = "ok"
    WARNING = "warning"
    BLOCKER = "blocker"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """One result of one check, as it is shown.

    :param check: the check's id, which stays the same in later versions.
    :param blocks: a rollout has to wait: this is a blocker, or unknown and may be one.
    :param what: what is true, or what is wrong, in a sentence without a full stop.
    :param subjects: as in :class:`Result`.
    """

    check: str
    verdict: Verdict
    blocks: bool
    what: str
    evidence: str
    why: str
    way_out: str
    subjects: SkipJsonSchema[tuple[str, ...]] = field(default=(), metadata=NOT_IN_JSON)


@dataclass(frozen=True, slots=True)
class DoctorInputs:
    """What the checks judge: a zone as it was seen, and what a rollout would make of it.

    :param monitored_at: where hypervisors are to send their monitoring.
    :param hook: the leader's, as new nodes get it.
    :param baked: the wanted image exists; if not, its schema in ``situation`` is unknown.
    """

    situation: Situation
    checkup: Checkup
    monitored_at: str
    hook: RaftHook
    baked: bool = True
    under_way: PendingChanges = AT_REST

    @property
    def members(self) -> tuple[Member, ...]:
        return self.situation.world.members

    @property
    def answering(self) -> tuple[Member, ...]:
        """Members that must answer: one that an interrupted step was changing may be down."""
        return tuple(m for m in self.members if m not in busy_members(self.situation))

    @property
    def machines(self) -> dict[str, Examination]:
        """Examinations of the members' machines by name, without those that failed."""
        found = {m.host.name: self.checkup.examinations.get(m.host.name) for m in self.members}
        return {name: one for name, one in found.items() if isinstance(one, Examination)}

    def facts(self, read: Callable[[FrontEndFacts], T | None]) -> dict[str, T]:
        """One fact of each member's machine by name, where it is known."""
        facts = {m.host.name: m.facts for m in self.members if m.facts is not None}
        values = {name: read(one) for name, one in facts.items()}
        return {name: value for name, value in values.items() if value is not None}


def busy_members(situation: Situation) -> tuple[Member | None, ...]:
    """Members that an interrupted step was changing."""
    return (situation.interrupted, *situation.exchanged)


@dataclass(frozen=True, slots=True)
class Result:
    """One result of a check.

    :param subjects: what could not be checked; for a blocker, what it reports as down.
    :param by_gate: a gate found it, and refuses the rollout by itself if necessary.
    """

    verdict: Verdict
    what: str
    evidence: str
    remedy: str
    by_gate: bool = False
    subjects: tuple[str, ...] = ()


blocker = partial(Result, Verdict.BLOCKER)
warning = partial(Result, Verdict.WARNING)


def seen(evidence: str) -> Result:
    """What a check saw; shown only if nothing is wrong."""
    return Result(Verdict.OK, "", evidence, "")


def from_gate(findings: Iterable[Finding], *subjects: str) -> Iterator[Result]:
    """Turn what a gate of the rollout found into blockers."""
    for found in findings:
        yield blocker(found.what, found.evidence, found.way_out, by_gate=True, subjects=subjects)


def unknown(names: Iterable[str], reason: str, remedy: str = _RESTORE_ACCESS) -> Iterator[Result]:
    """Report servers or machines that could not be checked, if there are any."""
    if subjects := tuple(names):
        yield Result(Verdict.UNKNOWN, "", reason or "no answer", remedy, subjects=subjects)


def others_unknown(case: DoctorInputs, known: Iterable[str], reason: str) -> Iterator[Result]:
    """Report all members whose machines are not among those known."""
    yield from unknown([m.host.name for m in case.members if m.host.name not in known], reason)


def not_examined(case: DoctorInputs) -> Iterator[Result]:
    """Report members whose machines could not be examined."""
    examinations = case.checkup.examinations
    found = {
        m.host.name: examinations.get(m.host.name, Unknown("was not asked")) for m in case.members
    }
    reasons = {name: one.reason for name, one in found.items() if isinstance(one, Unknown)}
    yield from unknown(reasons, "; ".join(dict.fromkeys(reasons.values())))


Look = Callable[[DoctorInputs], Iterator[Result]]


@dataclass(frozen=True, slots=True)
class Check:
    """A condition for a rollout, and the function that looks whether it holds.

    :param is_so: what has to be true, in a sentence without a full stop.
    :param because: why, in one clause.
    :param blocks: it can find blockers, so a rollout also has to wait for what it could not see.
    """

    id: str
    is_so: str
    because: str
    blocks: bool
    look: Look

    def diagnose(self, case: DoctorInputs) -> Iterator[Diagnosis]:
        """Everything that is wrong or unknown; if nothing is, what was seen."""
        results = list(self.look(case))
        problems = [one for one in results if one.verdict is not Verdict.OK]
        for found in problems or results:
            yield Diagnosis(
                check=self.id,
                verdict=found.verdict,
                blocks=self.waits_for(found),
                what=self.sentence(found),
                evidence=found.evidence,
                why=self.because,
                way_out=found.remedy,
                subjects=found.subjects,
            )

    def waits_for(self, found: Result) -> bool:
        """Whether a rollout has to wait because of a result."""
        is_unknown = found.verdict is Verdict.UNKNOWN
        return found.verdict is Verdict.BLOCKER or (is_unknown and self.blocks)

    def sentence(self, found: Result) -> str:
        """What is true, wrong or unknown."""
        if found.verdict is Verdict.UNKNOWN:
            return f"{', '.join(found.subjects)}: it is unknown whether {self.is_so}"
        return found.what or self.is_so


def check(id: str, *, because: str, blocks: bool = True) -> Callable[[Look], Check]:  # noqa: A002 - as Check.id
    """Make a function a :class:`Check`; its docstring becomes ``is_so``."""

    def make(look: Look) -> Check:
        sentence = (look.__doc__ or "").removesuffix(".")
        return Check(id, sentence[:1].lower() + sentence[1:], because, blocks, look)

    return make
