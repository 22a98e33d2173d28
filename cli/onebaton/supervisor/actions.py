"""What the supervisor can do. ``machine.py`` does it, and ``schedule.py`` decides when."""

from dataclasses import dataclass, field
from typing import ClassVar

from onebaton.supervisor.model import Filter


@dataclass(frozen=True, slots=True)
class Action:
    """Its text is the journal's line.

    :param after_s: it is taken only once the rules have asked for it without a break for so long.
    """

    #: The text, with the fields in braces.
    what: ClassVar[str]
    #: If it is asked for again and again, the pauses between its repetitions grow.
    backs_off: ClassVar[bool] = False
    #: The next observation shows its effect, so it needs no pause before a repetition.
    is_instant: ClassVar[bool] = False
    #: It belongs to every boot or election, so it is logged only if it fails.
    is_quiet: ClassVar[bool] = False

    reason: str = field(kw_only=True)
    after_s: float = field(default=0.0, kw_only=True)

    def __str__(self) -> str:
        return f"{self.what.format(self=self)}: {self.reason}"


@dataclass(frozen=True, slots=True)
class Kill(Action):
    """By SIGKILL. After SIGTERM, a leader acknowledges writes that no server keeps."""

    what = "killing oned"


@dataclass(frozen=True, slots=True)
class StepDown(Action):
    """Kill ``oned``, and remember that this server has yielded."""

    what = "killing oned, so that another server leads"


@dataclass(frozen=True, slots=True)
class Start(Action):
    what = "starting oned"
    backs_off = True


@dataclass(frozen=True, slots=True)
class Wait(Action):
    """Nothing but the journal's line."""

    what = "not starting oned yet"


@dataclass(frozen=True, slots=True)
class KillRemains(Action):
    what = "killing the remaining processes of opennebula.service"


@dataclass(frozen=True, slots=True)
class Reload(Action):
    what = "reloading systemd"


@dataclass(frozen=True, slots=True)
class SetTerm(Action):
    what = "setting the stored term to {self.term}"

    term: int
    voted_for: int


@dataclass(frozen=True, slots=True)
class Postpone(Action):
    """Restart ``oned``'s election timer, and name the leader that it forwards calls to."""

    what = "postponing oned's candidacy"

    term: int
    leader_id: int


@dataclass(frozen=True, slots=True)
class HoldElection(Action):
    """Lock the zone's table, which a candidate reads before it raises its term."""

    what = "keeping oned from standing for election"
    is_quiet = True


@dataclass(frozen=True, slots=True)
class ReleaseElection(Action):
    what = "letting oned stand for election"
    is_instant = is_quiet = True


@dataclass(frozen=True, slots=True)
class BeginTerm(Action):
    what = "writing a record that changes nothing"
    is_quiet = True


@dataclass(frozen=True, slots=True)
class Reconnect(Action):
    what = "closing oned's gRPC connections to {self.address}"
    backs_off = True

    address: str


@dataclass(frozen=True, slots=True)
class LoadFilter(Action):
    what = "loading the packet filter"
    backs_off = is_quiet = True


@dataclass(frozen=True, slots=True)
class SetFilter(Action):
    what = "changing the packet filter"
    is_instant = is_quiet = True

    filter: Filter


@dataclass(frozen=True, slots=True)
class Close(Action):
    """It ends by itself, so a supervisor that stands still keeps no server out of its zone."""

    what = "rejecting Raft's calls, and the successes of earlier ones, for a second"
    is_instant = is_quiet = True


@dataclass(frozen=True, slots=True)
class EndProtection(Action):
    what = "letting other leaders and candidates call this server"
    is_instant = is_quiet = True


@dataclass(frozen=True, slots=True)
class Report(Action):
    what = "reporting the supervisor's state"

    problem: str


@dataclass(frozen=True, slots=True)
class ReportFailedUpdate(Action):
    what = "oned may have acknowledged a write that it has not stored"


@dataclass(frozen=True, slots=True)
class TakeAddresses(Action):
    what = "adding the virtual IP"
    backs_off = True


@dataclass(frozen=True, slots=True)
class DropAddresses(Action):
    what = "removing the virtual IP"


@dataclass(frozen=True, slots=True)
class Announce(Action):
    what = "announcing the virtual IP"


@dataclass(frozen=True, slots=True)
class StartService(Action):
    what = "starting {self.unit}"
    backs_off = True

    unit: str


@dataclass(frozen=True, slots=True)
class StopService(Action):
    what = "stopping {self.unit}"

    unit: str


@dataclass(frozen=True, slots=True)
class HideDisks(Action):
    what = "hiding this node's disks and images"
    backs_off = True


@dataclass(frozen=True, slots=True)
class RaiseAlarm(Action):
    what = "raising the disk alarm"
    backs_off = True
