"""Reports of runs and rehearsals: plain values for tables, JSON and stored files.

The field names are the JSON keys. Times are seconds since the
epoch, in UTC; ``None`` means that something was not observed.
"""

from dataclasses import dataclass
from typing import Literal

from onebaton.core.errors import Status
from onebaton.core.model.finding import Finding
from onebaton.core.model.former_formats import MethodName

#: How a run ended. stopped: after the stage of ``--until``; waiting: for an approval; unfinished:
#: it still runs, or was killed.
Ending = Literal["finished", "stopped", "waiting", "failed", "interrupted", "unfinished"]


class DetailNote(str):
    """A note for ``--verbose`` and the stored report only."""

    __slots__ = ()


class ClosingNote(str):
    """A note for the last lines of a run: what to do next."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class StepRow:
    """A step of a run.

    :param outcome: ``skipped`` if it had been done before.
    :param proved: what it verified about the zone, in a few words.
    """

    step_id: str
    what: str
    started_at: float
    duration_s: float | None
    outcome: Literal["done", "skipped", "failed", "interrupted", "unfinished"]
    proved: str = ""


@dataclass(frozen=True, slots=True)
class GapRow:
    """The longest time without a successful request of one kind.

    :param target: where requests were sent: ``VIP``, or the name of a member or of a service.
    :param began_at: last success before the gap; ``ended_at`` is the first one after it.
    :param others: begin and end of all gaps that are worth showing, by time.
    """

    target: str
    kind: Literal["read", "write"]
    longest_s: float
    began_at: float | None
    ended_at: float | None
    requests: int
    failed: int
    others: tuple[tuple[float, float], ...] = ()


@dataclass(frozen=True, slots=True)
class SampleRow:
    """The zone from one moment until the next sample; ``needed`` votes are a quorum.

    :param version: of OpenNebula on the leader's machine.
    """

    at: float
    leader: str | None
    term: int | None
    voters: int
    healthy: int
    needed: int
    version: str | None = None


@dataclass(frozen=True, slots=True)
class StageRow:
    at: float
    stage: str
    what: Literal["entered", "over", "soaked", "approved", "waiting"]
    text: str


@dataclass(frozen=True, slots=True)
class Initiator:
    """Who has started a run, and from what. An unknown part is empty.

    :param actor: the user of the CI system, or else ``USER@HOST``.
    :param is_modified: the configuration had changes that the commit lacks.
    :param job: the URL of the CI job.
    """

    actor: str = ""
    commit: str = ""
    is_modified: bool = False
    job: str = ""

    def __str__(self) -> str:
        edits = " with uncommitted changes" if self.is_modified else ""
        parts = (("by", self.actor, ""), ("commit", self.commit[:12], edits), ("job", self.job, ""))
        return ", ".join(f"{word} {value}{more}" for word, value, more in parts if value)


@dataclass(frozen=True, slots=True)
class ReportView:
    """The result of a run.

    :param run: its id; if nothing was done, no report is stored.
    :param go_on: the command to run next; empty if there is none.
    :param samples: by time, one for each change.
    :param gaps: of the API; ``services`` has those of the other services at the virtual IP.
    :param alert: names the hypervisors that cannot run the zone's drivers; empty if all can.
    :param resumes: the earlier runs of the same rollout. The gaps include theirs.
    :param changes: ``WHAT: BEFORE → AFTER``, and the repository's lines that begin with - or +.
    """

    title: str
    steps: tuple[StepRow, ...]
    gaps: tuple[GapRow, ...] = ()
    notes: tuple[str, ...] = ()
    run: str = ""
    ending: Ending = "finished"
    began_at: float | None = None
    ended_at: float | None = None
    problem: tuple[str, ...] = ()
    go_on: str = ""
    samples: tuple[SampleRow, ...] = ()
    stages: tuple[StageRow, ...] = ()
    alert: str = ""
    services: tuple[GapRow, ...] = ()
    resumes: tuple[str, ...] = ()
    initiator: Initiator = Initiator()
    changes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class TableRow:
    """A table before and after migration; ``None`` if it is absent.

    :param change: left alone, changed, lost rows, new, gone.
    """

    name: str
    rows_before: int | None
    rows_after: int | None
    change: str
    accepted: bool = False


@dataclass(frozen=True, slots=True)
class ObjectRow:
    """An object that a migration removes; ``change`` is ended (a VM) or dropped."""

    table: str
    id: int
    name: str
    change: str

    def __str__(self) -> str:
        return f"{self.table.removesuffix('_pool')} {self.id} ({self.name})"


@dataclass(frozen=True, slots=True)
class OperationRow:
    """An operation that the drivers of a former leader's ``machine`` have.

    :param state: ``running``, ``undelivered`` (its result is ready), ``interrupted`` (its driver
        has ended without one), or ``unknown`` (the machine does not answer).
    """

    subject: str
    machine: str
    state: str


@dataclass(frozen=True, slots=True)
class PartRow:
    """How long a part takes; ``source`` is the origin of a figure that was not just measured.

    :param kind: the work that it stands for in the estimate of a rollout's duration, if any.
    """

    what: str
    seconds: float
    source: str = ""
    kind: str = ""


@dataclass(frozen=True, slots=True)
class BackupRow:
    """A backup, with every write that was acknowledged before ``holds_until``."""

    name: str
    holds_until: float
    log_index: int
    version: str
    schema: str


@dataclass(frozen=True, slots=True)
class EffectRow:
    """One thing that new nodes would do otherwise than the old servers, and to how many objects.

    :param id: the value of ``--accept-loss`` that accepts it.
    :param is_failure: an action would fail; otherwise its result would differ.
    :param is_warning: it never refuses a rollout.
    """

    id: str
    what: str
    evidence: str
    remedy: str
    count: int
    is_failure: bool
    is_warning: bool = False


@dataclass(frozen=True, slots=True)
class WorkloadsView:
    """The result of trying a cloud's objects on the old servers' release and on the new nodes'.

    :param objects: how many were tried, by their noun. Equal objects share one of the ``trials``.
    :param not_covered: what could not be compared, and why.
    :param tried: a digest of each group of equal objects, and of both configurations.
    :param is_upgrade: the two releases differ.
    :param overlay: the digest of the files of ``configuration.directory`` that the new node had.
    :param clients: what the scripts and tools that call this cloud have to change.
    """

    objects: tuple[tuple[str, int], ...] = ()
    trials: int = 0
    effects: tuple[EffectRow, ...] = ()
    not_covered: tuple[str, ...] = ()
    tried: tuple[str, ...] = ()
    is_upgrade: bool = False
    overlay: str = ""
    clients: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RehearsalView:
    """What a rehearsal of a schema change found.

    :param verdict: ``roll`` if the schema is the same, else ``cut-over``.
    :param log_index: last record of the zone's log in the copy.
    :param source: the machine that the database was copied from, to ``node``.
    :param files: changes in ``/var/lib/one/.one``.
    :param pools: how many objects the next ``oned`` listed, by table.
    :param peak_rss_bytes: of the migrator.
    :param fsck_errors: found on the migrated copy; ``None`` if fsck reported no count.
    :param forecast: estimated write downtime of an offline migration.
    :param ahead_proven: a pre-migrated, synced copy equalled a full migration; ``None`` if untried.
    :param doubts: why it was not equal.
    :param stamps: tables and columns left out of that comparison, each with the reason.
    :param brought_over: rows that went through batches in that comparison, by table.
    :param batch_s: duration of the last batch.
    :param forecast_ahead: estimated write downtime with the held stand-by.
    :param way: how a rollout will cut over; ``None`` without a schema change or a proved method.
    :param measured: gaps of a whole rollout in ``clone``, if there was one.
    :param measured_s: the longest one of writes through the virtual IP.
    :param refusals: why a rollout must not continue.
    :param warnings: what the migrators printed.
    :param fsck_known: findings of fsck that production has already.
    :param fsck_caused: its other findings, which a cut-over repairs.
    :param workloads: ``None`` in the report of an earlier onebaton.
    """

    title: str
    verdict: str
    version: str
    image: str
    image_digest: str
    from_schema: str
    to_schema: str
    log_index: int
    began_at: float
    source: str
    node: str
    migrators: tuple[str, ...] = ()
    tables: tuple[TableRow, ...] = ()
    files: tuple[str, ...] = ()
    pools: tuple[tuple[str, int], ...] = ()
    parts: tuple[PartRow, ...] = ()
    database_bytes: int = 0
    peak_rss_bytes: int = 0
    fsck_errors: int | None = None
    forecast: tuple[PartRow, ...] = ()
    forecast_s: float | None = None
    ahead_proven: bool | None = None
    doubts: tuple[str, ...] = ()
    stamps: tuple[str, ...] = ()
    brought_over: tuple[tuple[str, int], ...] = ()
    batch_s: float | None = None
    forecast_ahead: tuple[PartRow, ...] = ()
    forecast_ahead_s: float | None = None
    way: MethodName | None = None
    why_this_way: str = ""
    clone: str = ""
    measured_s: float | None = None
    measured: tuple[GapRow, ...] = ()
    refusals: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    kept_as: str = ""
    warnings: tuple[str, ...] = ()
    removed: tuple[ObjectRow, ...] = ()
    fsck_known: tuple[str, ...] = ()
    fsck_caused: tuple[str, ...] = ()
    workloads: WorkloadsView | None = None

    def name_removed(self, table: str, *, limit: int = 10) -> str:
        """The objects that go with a table's rows. ``vm_import`` lists the VMs that are ended."""
        pool = "vm_pool" if table == "vm_import" else table
        names = [str(row) for row in self.removed if row.table == pool]
        listed = ", ".join(names[:limit])
        return f"{listed} and more" if len(names) > limit else listed

    @property
    def losses(self) -> dict[str, str]:
        """Tables that lose rows, each with how many, e.g. ``2099 → 0``."""
        return {
            table.name: f"{table.rows_before} → {table.rows_after or 0}"
            for table in self.tables
            if table.change == "lost rows"
        }

    def outage_s(self, method: MethodName) -> float | None:
        """Write downtime of this cut-over method: measured in a clone, or else estimated."""
        if self.measured_s is not None and method == self.way:
            return self.measured_s
        return self.forecast_ahead_s if method == "stand-by" else self.forecast_s


@dataclass(frozen=True, slots=True)
class AssessmentRow:
    """One finding; ``blocks`` if a rollout would be refused until it is corrected or accepted."""

    id: str
    blocks: bool
    what: str
    evidence: str
    remedy: str


@dataclass(frozen=True, slots=True)
class AssessmentView:
    """The answer of ``assess``."""

    zone_name: str
    from_version: str
    to_version: str
    blocked: bool
    rows: tuple[AssessmentRow, ...]
    workloads: WorkloadsView

    @property
    def exit_status(self) -> Status:
        return Status.REFUSED if self.blocked else Status.OK


@dataclass(frozen=True, slots=True)
class RollbackView:
    """The answer of ``rollback --check``."""

    zone_name: str
    to_version: str
    keeps_writes: bool
    obstacles: tuple[Finding, ...]
    warnings: tuple[Finding, ...] = ()
    not_proved: tuple[Finding, ...] = ()
    duration_s: float | None = None

    @property
    def exit_status(self) -> Status:
        return Status.OK if self.keeps_writes else Status.REFUSED
