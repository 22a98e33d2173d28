"""The record of a cut-over, and the results of its migrations."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import Enum, auto
from typing import Self

from onebaton.core.model.facts import LogPosition
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.image import Schema
from onebaton.core.model.node import name_build
from onebaton.core.model.zone import Server, Zone

#: For ``onedb`` on a whole database: with 50,000 VMs an upgrade took 160 to 195 s.
ONEDB_TIMEOUT_S = 4 * 3600.0
#: The table of the zone's settings, such as the default quotas. ``oned`` reads it only at startup.
SETTINGS = "system_attributes"


class CutoverState(Enum):
    """The life cycle of a cut-over. A rollback ends it by removing the record.

    ::

        CUTTING ──> SERVED ──> FINAL
           └──────────┴──> ROLLING_BACK, and back if that fails before an old server starts
    """

    #: The old servers are stopped, or are being stopped; no client writes to the new ones yet.
    CUTTING = auto()
    #: The new generation serves; the old one is kept, stopped and masked.
    SERVED = auto()
    #: The new servers are stopped, or are being stopped; the old ones may have started.
    ROLLING_BACK = auto()
    #: The old generation is discarded.
    FINAL = auto()


class CutoverPhase(Enum):
    """How the state is stored. Only :class:`CutoverRecord` interprets it."""

    CUTTING = "cutting"
    SERVED = "served"
    FINAL = "final"


class RollbackMethod(Enum):
    KEEP = "keep-writes"
    DISCARD = "discard-writes"
    #: The new generation has never served, so the old one only has to start.
    RESTART = "restart"


class RollbackStage(Enum):
    #: The old databases are changed, and the new servers stop. No old server has served, unless the
    #: decision on the old leader's machine says so.
    STOPPING = "stopping"
    #: The old databases are complete, and their servers may have started.
    STARTING = "starting"
    #: The old generation serves, and the new database is dumped.
    CLEANING = "cleaning"


@dataclass(frozen=True, slots=True)
class RollbackProgress:
    """How far a rollback has got.

    :param was_served: the cut-over's state before it was SERVED, and not CUTTING.
    :param notes: for its report.
    :param is_dumped: the new databases hold nothing that is not kept elsewhere.
    :param has_decision: the decision on the old leader's machine is this rollback's.
    """

    method: RollbackMethod
    was_served: bool
    stage: RollbackStage = RollbackStage.STOPPING
    notes: tuple[str, ...] = ()
    is_dumped: bool = False
    has_decision: bool = False


@dataclass(frozen=True, slots=True)
class CutoverRecord:
    """The old generation of a cut-over, as it was when it served.

    :param node: name of the new node that leads, or will lead.
    :param version: the old leader's OpenNebula version, if known.
    :param image_digest: of the new nodes.
    :param began_at: when the stop of the old servers began.
    :param cut_index: last record of the old zone's log; ``None`` until it is known.
    :param served_at: when the new generation accepted its first write.
    :param accepted: the values of ``--accept-loss``.
    :param rollback: it is there as long as the old servers may have other databases than their own,
        so also while the new generation still serves, or serves again.
    :param is_rolled: a later rollout has begun to replace its new nodes.
    :param inherited: what those nodes had inherited of the configuration, as their record has it.
        It is saved before they are replaced, to tell later edits from onebaton's own.
    """

    zone: Zone
    leader_id: int
    node: str
    schema: Schema
    version: str | None
    image_digest: str
    way: MethodName
    phase: CutoverPhase
    began_at: float
    cut_index: int | None = None
    served_at: float | None = None
    accepted: tuple[str, ...] = ()
    rollback: RollbackProgress | None = None
    revision: int = 0
    is_rolled: bool = False
    inherited: str = ""

    def leads_to(self, build: str) -> bool:
        """Whether a rollout to this build is this cut-over, and not a later one."""
        return not self.is_rolled and build == name_build(self.image_digest, self.revision)

    @property
    def id(self) -> str:
        return f"{datetime.fromtimestamp(self.began_at, UTC):%Y%m%dT%H%M%S}"

    @property
    def old_release(self) -> str:
        return self.version or self.schema.local

    @property
    def addresses(self) -> frozenset[str]:
        return frozenset(server.address for server in self.zone.servers)

    @property
    def state(self) -> CutoverState:
        if self.phase is CutoverPhase.CUTTING and self.served_at is not None:
            return CutoverState.ROLLING_BACK
        return CutoverState[self.phase.name]

    @property
    def kept_servers(self) -> tuple[Server, ...]:
        return () if self.state is CutoverState.FINAL else self.zone.servers

    @property
    def is_switching(self) -> bool:
        """Whether the zone is between its generations, in either direction."""
        return self.state in (CutoverState.CUTTING, CutoverState.ROLLING_BACK)

    @property
    def is_offline(self) -> bool:
        """Whether its method is the offline migration, and not the held stand-by."""
        return self.way == "offline"

    def as_served(self, at: float) -> Self:
        return replace(self, phase=CutoverPhase.SERVED, served_at=at)

    def as_rolling_back(self, now: float, progress: RollbackProgress) -> Self:
        served_at = self.served_at or now
        return replace(self, phase=CutoverPhase.CUTTING, served_at=served_at, rollback=progress)

    def as_before_rollback(self) -> Self:
        if self.rollback is None or self.rollback.was_served:
            return replace(self, phase=CutoverPhase.SERVED)
        return replace(self, served_at=None)

    def as_final(self) -> Self:
        return replace(self, phase=CutoverPhase.FINAL, rollback=None)


@dataclass(frozen=True, slots=True)
class OnedbRun:
    """A finished run of ``onedb``; ``peak_rss_bytes`` is that of its largest process."""

    status: int
    seconds: float
    peak_rss_bytes: int
    lines: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Batch:
    """The changes applied to a pre-migrated copy in one round.

    :param records: log records, or rows of a source without a log, copied to the replica.
    :param rows: changed or deleted rows, by table.
    :param reached: the log position of both databases now.
    :param migrator_s: seconds of ``onedb upgrade``; 0 if nothing changed.
    """

    records: int
    rows: Mapping[str, int]
    reached: LogPosition
    migrator_s: float


@dataclass(frozen=True, slots=True)
class WritesSinceCut:
    """What was written since a log index, read from the log.

    :param first_at: when the first record was applied; ``None`` if there is none.
    :param objects: changes by table, e.g. ``{"document_pool": 5}``.
    :param purged: older records were already purged from the log, so there were more.
    """

    records: int
    first_at: float | None
    last_at: float | None
    objects: Mapping[str, int]
    purged: bool = False
