"""What the supervisor can do. ``machine.py`` does it, and ``schedule.py`` decides when."""

from dataclasses import dataclass, field
from typing import ClassVar


@dataclass(frozen=True, slots=True)
class Action:
    """Its text is the journal's line.

    :param after_s: it is taken only once the rules have asked for it without a break for so long.
    """

    #: The text, with the fields in braces.
    what: ClassVar[str]
    #: If it is asked for again and again, the pauses between its repetitions grow.
    backs_off: ClassVar[bool] = False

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
class DeleteRecords(Action):
    what = "deleting the unapplied log records from {self.first} on"

    first: int


@dataclass(frozen=True, slots=True)
class LowerTerm(Action):
    what = "returning to term {self.term}"

    term: int
    leader_id: int


@dataclass(frozen=True, slots=True)
class Isolate(Action):
    what = "blocking Raft's calls from and to {self.address}"

    address: str


@dataclass(frozen=True, slots=True)
class Readmit(Action):
    what = "allowing Raft's calls from and to {self.address}"

    address: str


@dataclass(frozen=True, slots=True)
class RefuseCalls(Action):
    """These addresses replace the earlier ones."""

    what = "refusing oned's calls to {self.listed}"

    addresses: frozenset[str]

    @property
    def listed(self) -> str:
        return ", ".join(sorted(self.addresses)) or "no server"


@dataclass(frozen=True, slots=True)
class Close(Action):
    what = "refusing the other servers' calls"


@dataclass(frozen=True, slots=True)
class Open(Action):
    what = "accepting the other servers' calls"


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
