"""The content of a plan file: the steps and their inputs.

The file has the same field names, so changing one changes the format. It holds no secret: of the
configuration only digests and the changes for nodes, and nothing that Terraform calls sensitive.
Times are seconds since the epoch, in UTC.
"""

import json
from dataclasses import asdict, dataclass
from typing import Literal, TypeVar

from pydantic import ConfigDict
from pydantic.dataclasses import dataclass as strict_dataclass

from onebaton.core.model.finding import Verdict
from onebaton.core.model.former_formats import MethodChoice, MethodName
from onebaton.core.model.node import RecordedChange, StateIdentity
from onebaton.core.options import HostRequest
from onebaton.core.state.store import digest_of
from onebaton.upgrade.planner import PlanRow

_STRICT = ConfigDict(strict=True, extra="forbid")


@dataclass(frozen=True, slots=True)
class Votes:
    voters: int
    healthy: int
    needed: int


@dataclass(frozen=True, slots=True)
class ListedServer:
    """A server in the zone's list; ``id`` is ``None`` until it has joined."""

    id: int | None
    name: str
    endpoint: str


@dataclass(frozen=True, slots=True)
class Waypoint:
    """The expected zone at one moment of a rollout; ``members`` are ordered by endpoint."""

    leader: str | None
    members: tuple[ListedServer, ...]
    schema: str | None


@dataclass(frozen=True, slots=True)
class PlannedStep:
    """One step: the quorum before, at its worst moment and after, and the expected zone after."""

    id: str
    kind: str
    what: str
    why: str
    before: Votes
    during: Votes
    after: Votes
    zone: Waypoint


@dataclass(frozen=True, slots=True)
class PlannedImage:
    """The new image; without a ``channel`` it is the newest of its version."""

    name: str
    digest: str
    version: str
    schema: str
    recipe_digest: str
    built_at: str
    channel: str | None


@dataclass(frozen=True, slots=True)
class PlannedPlatform:
    """What the platform would do in the first step that creates or destroys machines.

    Later ones cannot be previewed, because they start from what this one leaves.

    :param state: Terraform's, when the plan was made; ``None`` before the first node.
    :param changes: in Terraform's saved plan, ordered by address.
    :param plan_digest: over ``changes``, because the saved plan's file has other bytes each time.
    """

    kind: str
    state: StateIdentity | None
    pending: tuple[str, ...]
    changes: tuple[RecordedChange, ...]
    plan_digest: str


@dataclass(frozen=True, slots=True)
class PlannedRehearsal:
    """The rehearsal that a cut-over relies on; ``digest`` is over its report."""

    kept_as: str
    digest: str
    began_at: float
    ahead_proven: bool
    migrators: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PlannedLoss:
    """A table whose loss of rows was accepted; ``rows`` is e.g. ``2099 → 0``."""

    table: str
    rows: str


@dataclass(frozen=True, slots=True)
class PlannedGap:
    """An expected write downtime; ``seconds`` is ``None`` if unknown."""

    step: str
    seconds: float | None
    source: str


@dataclass(frozen=True, slots=True)
class PlannedFinding:
    check: str
    verdict: Verdict
    what: str
    evidence: str
    way_out: str


@dataclass(frozen=True, slots=True)
class PlanOptions:
    """Options that the plan depends on: the rollout takes them from here."""

    version: str | None
    cut: MethodChoice | None
    accepted: tuple[str, ...]


@strict_dataclass(frozen=True, slots=True, config=_STRICT)
class Artefact:
    """A plan and its inputs.

    :param onebaton: the version that wrote it.
    :param settings: digests of the configuration's values by dotted key.
    :param start: the zone when it was made.
    """

    zone: str
    onebaton: str
    created_at: float
    expires_at: float
    asked: PlanOptions
    title: str
    strategy: str
    cut_way: MethodName | None
    reason: str
    from_version: str | None
    from_schema: str | None
    image: PlannedImage
    settings: dict[str, str]
    start: Waypoint
    steps: tuple[PlannedStep, ...]
    platform: PlannedPlatform
    rehearsal: PlannedRehearsal | None
    losses: tuple[PlannedLoss, ...]
    gaps: tuple[PlannedGap, ...]
    findings: tuple[PlannedFinding, ...]
    warnings: tuple[str, ...]
    carried: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()
    jobs: tuple[str, ...] = ()

    @property
    def waypoints(self) -> tuple[Waypoint, ...]:
        """The expected zone before the first step, and after each."""
        return (self.start, *(step.zone for step in self.steps))


@strict_dataclass(frozen=True, slots=True, config=_STRICT)
class HostsArtefact:
    """A plan of ``hypervisors upgrade``; the fields are as in :class:`Artefact`."""

    zone: str
    onebaton: str
    created_at: float
    expires_at: float
    asked: PlanOptions
    request: HostRequest
    to_version: str
    settings: dict[str, str]
    steps: tuple[PlanRow, ...]
    warnings: tuple[str, ...]


@strict_dataclass(frozen=True, slots=True, config=_STRICT)
class RollbackArtefact:
    """A plan to roll back the cut-over with the id ``cutover``, keeping all writes."""

    zone: str
    onebaton: str
    created_at: float
    expires_at: float
    asked: PlanOptions
    cutover: str
    from_version: str | None
    to_version: str
    settings: dict[str, str]
    steps: tuple[PlanRow, ...]
    warnings: tuple[str, ...]


WrittenPlan = Artefact | HostsArtefact | RollbackArtefact
AnyArtefact = TypeVar("AnyArtefact", bound=WrittenPlan)


@dataclass(frozen=True, slots=True)
class Signature:
    """An Ed25519 signature (RFC 8032) in base64, and the fingerprint of its key."""

    key: str
    signature: str


@strict_dataclass(frozen=True, slots=True, config=_STRICT)
class Envelope:
    """The whole file.

    Plan and digest may have any type here: a changed plan must fail on its digest, not its format.
    """

    format: Literal[1]
    plan: object
    digest: object
    signatures: tuple[Signature, ...]


def plain(artefact: WrittenPlan) -> dict[str, object]:
    data: dict[str, object] = json.loads(json.dumps(asdict(artefact)))
    return data


def essence(artefact: Artefact) -> str:
    """Digest over a plan without its times and without what the doctor found."""
    passing = {"created_at", "expires_at", "findings", "jobs"}
    return digest_of({key: value for key, value in plain(artefact).items() if key not in passing})
