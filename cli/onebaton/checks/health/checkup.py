"""Collects what the doctor judges beyond the observed zone."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from onebaton.checks.health.fault_search import Impact
from onebaton.core.concurrency.parallel import in_background, on_each
from onebaton.core.errors import OnebatonError
from onebaton.core.model.facts import (
    ConfigChange,
    Examination,
    ServedCertificate,
    Undecided,
    Unknown,
)
from onebaton.core.model.finding import Finding
from onebaton.core.model.node import SshTarget
from onebaton.core.model.references import Reference
from onebaton.core.model.survey import CloudSurvey
from onebaton.core.model.world import Member, World
from onebaton.core.model.zone import Transients
from onebaton.core.ports import Clock, ZoneApi

#: Maximum number of active VMs, and of images, that are checked.
TRANSIENTS_LIMIT = 5000
#: Examines machines; the result is keyed by name.
Examine = Callable[[Sequence[SshTarget]], Mapping[str, Examination | Unknown]]


@dataclass(frozen=True, slots=True)
class Reading:
    """The second reading of a server.

    :param version: the leader's, read through this server; ``None`` if it forwards no requests.
    """

    term: int
    servers: tuple[int, ...]
    version: str | None


@dataclass(frozen=True, slots=True)
class Checkup:
    """What was read in addition to the :class:`~onebaton.core.model.World`.

    :param window_s: seconds between the observation and the second readings.
    :param readings: by server id, without servers that did not answer again.
    :param transients: ``None`` if the zone did not list them.
    :param references: to the front-ends, in their configuration and in the pools.
    :param stranded: the operations that a former leader has left.
    :param rollback_obstacles: why a rollback cannot keep the writes; ``None`` without a cut-over.
    :param certificates: that each machine served at the time ``checked_at``.
    :param jobs: what happens to the servers' cron jobs and timers.
    :param files: the disks and images that the leader lacks, and the versions that are set aside.
    :param faults: those that are new in the target release; ``None`` if there was no search.
    """

    window_s: float
    examinations: Mapping[str, Examination | Unknown]
    readings: Mapping[int, Reading]
    transients: Transients | None
    changes: tuple[ConfigChange, ...] | Unknown = ()
    undecided: tuple[Undecided, ...] = ()
    survey: CloudSurvey | Unknown = field(default_factory=CloudSurvey)
    references: tuple[Reference, ...] | Unknown = ()
    stranded: tuple[str, ...] | Unknown = ()
    rollback_obstacles: tuple[Finding, ...] | Unknown | None = None
    certificates: Mapping[str, Sequence[ServedCertificate] | Unknown] = field(default_factory=dict)
    checked_at: float = 0.0
    jobs: tuple[str, ...] = ()
    files: tuple[Finding, ...] | Unknown = ()
    faults: tuple[Impact, ...] | None = None

    @property
    def carried(self) -> tuple[str, ...]:
        if isinstance(self.changes, Unknown):
            return (f"it is unknown what, because {self.changes.reason}",)
        return tuple(str(change) for change in self.changes if not change.conflict)

    @property
    def lost(self) -> tuple[str, ...]:
        return tuple(f"new nodes will lack {item}" for item in self.undecided if not item.problem)


def collect_checkup(
    api: ZoneApi,
    examine: Examine,
    world: World,
    *,
    clock: Clock,
    window_s: float,
    compare: Callable[[], tuple[ConfigChange, ...] | Unknown] = tuple,
    take_inventory: Callable[[], tuple[Undecided, ...]] = tuple,
    survey_cloud: Callable[[], CloudSurvey | Unknown] = CloudSurvey,
) -> Checkup:
    """Examine all members' machines, and read all servers again ``window_s`` after ``world``."""
    began = world.read_at if world.read_at is not None else clock.monotonic()
    hosts = tuple(dict.fromkeys(member.host for member in world.members))
    with (
        in_background(compare) as comparing,
        in_background(take_inventory) as taking,
        in_background(survey_cloud) as surveying,
        in_background(lambda: _transients(api, world)) as listing,
    ):
        examinations = examine(hosts)
        transients, changes, undecided = listing.result(), comparing.result(), taking.result()
    rest = window_s - (clock.monotonic() - began)
    if rest > 0:
        clock.sleep(rest)
    readings = _read_again(api, world.members)
    took_s = clock.monotonic() - began
    return Checkup(
        took_s, examinations, readings, transients, changes, undecided, surveying.result()
    )


def _transients(api: ZoneApi, world: World) -> Transients | None:
    if world.leader is None:
        return None
    try:
        return api.transients(world.leader.server.endpoint, limit=TRANSIENTS_LIMIT)
    except OnebatonError:
        return None  # shown as unknown


def _read_again(api: ZoneApi, members: Sequence[Member]) -> dict[int, Reading]:
    endpoints = {member.host: member.server.endpoint for member in members}
    answers = on_each([*endpoints], lambda host: _reading(api, endpoints[host]))
    readings = {member.server.id: answers[member.host] for member in members}
    return {number: read for number, read in readings.items() if isinstance(read, Reading)}


def _reading(api: ZoneApi, endpoint: str) -> Reading:
    term, zone = api.raft_status(endpoint).term, api.zone(endpoint)
    try:
        version = api.version(endpoint)
    except OnebatonError:
        version = None
    return Reading(term, tuple(sorted(server.id for server in zone.servers)), version)
