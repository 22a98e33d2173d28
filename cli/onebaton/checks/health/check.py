"""The framework of the doctor's checks.

A check is a function with ``@check``. Its docstring states the condition and ``because`` the
reason; users see both. It yields a result for each problem or unknown, and last its evidence, which
is shown only if the check passes. Checks do no input or output.

Its inputs say what it needs. One with ``@cloud_check`` needs only :class:`CloudInputs`, so
``assess`` and ``rehearse`` make it too. The others need the zone as ``cluster.yaml`` describes it.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TypedDict, TypeVar, Unpack

from pydantic.json_schema import SkipJsonSchema

from onebaton.checks.health.checkup import Checkup
from onebaton.checks.health.fault_search import Impact
from onebaton.core.model.facts import Examination, FrontEndFacts, RaftHook, Unknown
from onebaton.core.model.federation import FederatedZone
from onebaton.core.model.fields import NOT_IN_JSON
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.model.hosts import Placement
from onebaton.core.model.survey import CloudSurvey
from onebaton.core.model.world import Member
from onebaton.upgrade.rollout.progress import AT_REST, PendingChanges
from onebaton.upgrade.rollout.situation import Situation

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
class CloudInputs:
    """What can be read with the zone's logins alone, and the release that it is judged against.

    :param examinations: of the front-ends, by name.
    :param faults: those that are new in the target release; ``None`` if there was no search.
    :param accepted: the losses that the operator has accepted.
    :param has_containers: the new nodes are known to be containers.
    """

    running: str
    target: str
    examinations: Mapping[str, Examination | Unknown]
    survey: CloudSurvey | Unknown
    faults: tuple[Impact, ...] | None
    accepted: tuple[str, ...] = ()
    is_federated: bool = False
    has_containers: bool = False
    is_clone: bool = False

    @property
    def machines(self) -> dict[str, Examination]:
        return {n: exam for n, exam in self.examinations.items() if isinstance(exam, Examination)}

    def not_examined(self) -> Iterator[Finding]:
        reasons = {n: e.reason for n, e in self.examinations.items() if isinstance(e, Unknown)}
        return unknown(reasons, "; ".join(dict.fromkeys(reasons.values())))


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
    def cloud(self) -> CloudInputs:
        checkup, desired, leader = self.checkup, self.situation.desired, self.situation.leader
        names = (member.host.name for member in self.members)
        return CloudInputs(
            running=(leader.version if leader is not None else None) or "0",
            target=desired.image.version,
            examinations={n: checkup.examinations.get(n, Unknown("was not asked")) for n in names},
            survey=checkup.survey,
            faults=checkup.faults,
            accepted=(*desired.cut.accepted.items, *self.dropped),
            is_federated=desired.role != "standalone",
            has_containers=self.placement.has_containers,
            is_clone=desired.is_clone,
        )

    @property
    def machines(self) -> dict[str, Examination]:
        return self.cloud.machines

    def facts(self, read: Callable[[FrontEndFacts], T | None]) -> dict[str, T]:
        """One fact of each member's machine by name, where it is known."""
        values = {m.host.name: read(m.facts) for m in self.members if m.facts is not None}
        return {name: value for name, value in values.items() if value is not None}

    def others_unknown(self, known: Iterable[str], reason: str) -> Iterator[Finding]:
        return unknown([m.host.name for m in self.members if m.host.name not in known], reason)

    def not_examined(self) -> Iterator[Finding]:
        return self.cloud.not_examined()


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


CloudFunction = Callable[[CloudInputs], Iterable[Finding]]
ZoneFunction = Callable[[DoctorInputs], Iterable[Finding]]


def _find_nothing(_case: object) -> Iterable[Finding]:
    return ()


@dataclass(frozen=True, slots=True)
class Check:
    """A condition for a rollout, and the functions that evaluate it.

    :param blocks: it can find blockers, so its unknown results block a rollout too.
    :param warns_in_plan: a plan repeats its warnings.
    :param stops_rehearsal: a rehearsal cannot be made despite a blocker of ``on_cloud``.
    """

    id: str
    condition: str
    because: str
    blocks: bool = True
    on_cloud: CloudFunction = _find_nothing
    on_zone: ZoneFunction = _find_nothing
    warns_in_plan: bool = False
    stops_rehearsal: bool = False

    def evaluate(self, case: DoctorInputs) -> Iterator[Finding]:
        yield from self.on_cloud(case.cloud)
        yield from self.on_zone(case)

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


class Traits(TypedDict, total=False):
    """The optional fields of a :class:`Check`."""

    blocks: bool
    warns_in_plan: bool
    stops_rehearsal: bool


def check(
    name: str, *, because: str, on_cloud: CloudFunction = _find_nothing, **traits: Unpack[Traits]
) -> Callable[[ZoneFunction], Check]:
    """Turn a function into a :class:`Check`; its docstring becomes ``condition``.

    :param on_cloud: a part of the check that needs less.
    """
    return lambda function: Check(
        name, _read_condition(function), because, on_cloud=on_cloud, on_zone=function, **traits
    )


def cloud_check(
    name: str, *, because: str, **traits: Unpack[Traits]
) -> Callable[[CloudFunction], Check]:
    """As :func:`check`, for a function that needs only :class:`CloudInputs`."""
    return lambda function: Check(
        name, _read_condition(function), because, on_cloud=function, **traits
    )


def _read_condition(function: CloudFunction | ZoneFunction) -> str:
    sentence = (function.__doc__ or "").removesuffix(".")
    return sentence[:1].lower() + sentence[1:]
