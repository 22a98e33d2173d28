"""Collects what the doctor judges, in addition to the observation of the zone."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from onebaton.errors import OnebatonError
from onebaton.model import (
    ConfigChange,
    Examination,
    Member,
    SshTarget,
    Transients,
    Undecided,
    Unknown,
    World,
)
from onebaton.parallel import meanwhile, on_each
from onebaton.ports import Clock, ZoneApi

#: Of active VMs and of images, at most this many each are looked at.
TRANSIENTS_LIMIT = 5000
#: Examines machines; the result has, by name, what was found or why nothing was.
Examine = Callable[[Sequence[SshTarget]], Mapping[str, Examination | Unknown]]


@dataclass(frozen=True, slots=True)
class Reading:
    """What a server answered when it was asked a second time.

    :param version: the leader's, asked for through this server; ``None`` if that was refused, as is
        then every write through it.
    """

    term: int
    servers: tuple[int, ...]
    version: str | None


@dataclass(frozen=True, slots=True)
class Checkup:
    """What was read in addition to the :class:`~onebaton.model.World`.

    :param window_s: seconds between the observation and the second readings.
    :param examinations: by name of the machine; a text says why there is none.
    :param readings: by server id, without servers that did not answer again.
    :param transients: ``None`` if the zone did not list them.
    :param changes: what an operator changed in configuration files; a text says why it is unknown
        whether that fits the wanted image.
    :param undecided: what the machines have and new nodes would lack.
    """

    window_s: float
    examinations: Mapping[str, Examination | Unknown]
    readings: Mapping[int, Reading]
    transients: Transients | None
    changes: tuple[ConfigChange, ...] | Unknown = ()
    undecided: tuple[Undecided, ...] = ()

    @property
    def carried(self) -> tuple[str, ...]:
        """The changes of configuration files that new nodes take over, a line each."""
        if isinstance(self.changes, Unknown):
            return (f"it is unknown what, because {self.changes.reason}",)
        return tuple(str(one) for one in self.changes if not one.conflict)

    @property
    def lost(self) -> tuple[str, ...]:
        """What the machines have and new nodes would lack, a line each."""
        return tuple(f"new nodes will lack {one}" for one in self.undecided if not one.problem)


def collect_checkup(
    api: ZoneApi,
    examine: Examine,
    world: World,
    *,
    clock: Clock,
    window_s: float,
    compare: Callable[[], tuple[ConfigChange, ...] | Unknown] = tuple,
    take_inventory: Callable[[], tuple[Undecided, ...]] = tuple,
) -> Checkup:
    """Examine all members' machines, and ask all servers again ``window_s`` after ``world``.

    :param compare: finds changed configuration files.
    """
    began = world.read_at if world.read_at is not None else clock.monotonic()
    hosts = tuple(dict.fromkeys(member.host for member in world.members))
    with (
        meanwhile(compare) as comparing,
        meanwhile(take_inventory) as taking,
        meanwhile(lambda: _transients(api, world)) as listing,
    ):
        examinations = examine(hosts)
        transients, changes, undecided = listing.result(), comparing.result(), taking.result()
    rest = window_s - (clock.monotonic() - began)
    if rest > 0:
        clock.sleep(rest)
    readings = _read_again(api, world.members)
    took_s = clock.monotonic() - began
    return Checkup(took_s, examinations, readings, transients, changes, undecided)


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
    return {number: one for number, one in readings.items() if isinstance(one, Reading)}


def _reading(api: ZoneApi, endpoint: str) -> Reading:
    term, zone = api.raft_status(endpoint).term, api.zone(endpoint)
    try:
        version = api.version(endpoint)
    except OnebatonError:
        version = None
    return Reading(term, tuple(sorted(server.id for server in zone.servers)), version)
