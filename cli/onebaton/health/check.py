"""The framework of the doctor's checks.

A check is a function with ``@check``. Its docstring states the condition and ``because`` the
reason; users see both. It yields a result for each problem or unknown, and last its evidence, which
is shown only if the check passes. Checks do no input or output.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TypeVar

from pydantic.json_schema import SkipJsonSchema

from onebaton.health.checkup import Checkup
from onebaton.model.facts import Examination, FrontEndFacts, RaftHook, Unknown
from onebaton.model.federation import FederatedZone
from onebaton.model.fields import NOT_IN_JSON
from onebaton.model.finding import Finding, Verdict
from onebaton.model.hosts import Placement
from onebaton.model.world import Member
from onebaton.rollout.progress import AT_REST, PendingChanges
from onebaton.rollout.situation import Situation

T = TypeVar("T")
_RESTORE_ACCESS = "Restore ssh and API access to the machine, then check again."


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """One result of one check, as it is shown.

    :param check: its id, which is stable across versions.
    :param blocks: a blocker, or unknown and possibly one.
    """

    check: str
    verdict: Verdict
    blocks: bool
    what: str
    evidence: str
    why: str
    way_out: str
    subjects: SkipJsonSchema[tuple[str, ...]] = field(default=(), metadata=NOT_IN_JSON)
    is_next_step: SkipJsonSchema[bool] = field(default=False, metadata=NOT_IN_JSON)


@dataclass(frozen=True, slots=True)
class DoctorInputs:
    """What the checks judge: the observed zone and the desired state.

    :param monitored_at: the hypervisors' monitoring address.
    :param hook: the leader's, as new nodes get it.
    :param baked: the target image exists; if not, its schema in ``situation`` is unknown.
    :param dropped: the entries of ``inventory.dropped``.
    :param placement: of the existing and the desired nodes.
    :param host_findings: of the hypervisors' pre-flight; ``None`` if it did not run.
    :param zones: of the federation, if there is one.
    :param plan_refusals: why a plan is refused; ``None`` if none was tried.
    """

    situation: Situation
    checkup: Checkup
    monitored_at: str
    hook: RaftHook
    baked: bool = True
    under_way: PendingChanges = AT_REST
    dropped: tuple[str, ...] = ()
    placement: Placement = field(default_factory=Placement)
    host_findings: tuple[Finding, ...] | None = None
    zones: tuple[FederatedZone, ...] | Unknown = ()
    plan_refusals: tuple[Finding, ...] | None = None

    @property
    def members(self) -> tuple[Member, ...]:
        return self.situation.world.members

    @property
    def answering(self) -> tuple[Member, ...]:
        """Members that must answer: one that an interrupted step was changing may be down."""
        return tuple(m for m in self.members if m not in busy_members(self.situation))

    @property
    def machines(self) -> dict[str, Examination]:
        return {name: exam for name, exam in self._examinations() if isinstance(exam, Examination)}

    def facts(self, read: Callable[[FrontEndFacts], T | None]) -> dict[str, T]:
        """One fact of each member's machine by name, where it is known."""
        values = {m.host.name: read(m.facts) for m in self.members if m.facts is not None}
        return {name: value for name, value in values.items() if value is not None}

    def others_unknown(self, known: Iterable[str], reason: str) -> Iterator[Finding]:
        return unknown([m.host.name for m in self.members if m.host.name not in known], reason)

    def not_examined(self) -> Iterator[Finding]:
        reasons = {name: e.reason for name, e in self._examinations() if isinstance(e, Unknown)}
        return unknown(reasons, "; ".join(dict.fromkeys(reasons.values())))

    def _examinations(self) -> Iterator[tuple[str, Examination | Unknown]]:
        for name in (member.host.name for member in self.members):
            yield name, self.checkup.examinations.get(name, Unknown("was not asked"))


def busy_members(situation: Situation) -> tuple[Member | None, ...]:
    """Members that an interrupted step was changing."""
    return (situation.interrupted, *situation.exchanged)


# The id of these is that of their check.
blocker = partial(Finding, "")
warning = partial(blocker, verdict=Verdict.WARNING)


def seen(evidence: str) -> Finding:
    return Finding("", "", evidence, "", Verdict.OK)


def from_gate(findings: Iterable[Finding], *subjects: str) -> Iterator[Finding]:
    for found in findings:
        yield replace(found, by_gate=True, subjects=subjects)


def unknown(names: Iterable[str], reason: str, remedy: str = _RESTORE_ACCESS) -> Iterator[Finding]:
    """Report the servers or machines that could not be checked."""
    if subjects := tuple(names):
        yield Finding("", "", reason or "no answer", remedy, Verdict.UNKNOWN, subjects)


CheckFunction = Callable[[DoctorInputs], Iterator[Finding]]


@dataclass(frozen=True, slots=True)
class Check:
    """A condition for a rollout, and the function that evaluates it.

    :param blocks: it can find blockers, so its unknown results block a rollout too.
    """

    id: str
    condition: str
    because: str
    blocks: bool
    evaluate: CheckFunction

    def diagnose(self, case: DoctorInputs) -> Iterator[Diagnosis]:
        results = list(self.evaluate(case))
        problems = [result for result in results if result.verdict is not Verdict.OK]
        for found in problems or results:
            yield Diagnosis(
                check=self.id,
                verdict=found.verdict,
                blocks=self.is_blocking(found),
                what=self.sentence(found),
                evidence=found.evidence,
                why=self.because,
                way_out=found.remedy,
                subjects=found.subjects,
                is_next_step=found.is_next_step,
            )

    def is_blocking(self, found: Finding) -> bool:
        is_unknown = found.verdict is Verdict.UNKNOWN
        return found.blocks or (is_unknown and self.blocks)

    def sentence(self, found: Finding) -> str:
        if found.verdict is Verdict.UNKNOWN:
            return f"{', '.join(found.subjects)}: it is unknown whether {self.condition}"
        return found.what or self.condition


def check(id: str, *, because: str, blocks: bool = True) -> Callable[[CheckFunction], Check]:  # noqa: A002
    """Turn a function into a :class:`Check`; its docstring becomes ``condition``."""

    def decorate(evaluate: CheckFunction) -> Check:
        sentence = (evaluate.__doc__ or "").removesuffix(".")
        return Check(id, sentence[:1].lower() + sentence[1:], because, blocks, evaluate)

    return decorate
