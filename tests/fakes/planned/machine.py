"""One machine of a small model of a zone, for tests of the planner."""

from dataclasses import dataclass

from onebaton.core.model.facts import FrontEndFacts, LogPosition, PremigratedCopy, PremigrationStage
from onebaton.core.model.image import Schema
from onebaton.core.model.node import NodeSpec, NodeState


@dataclass
class Machine:
    """One machine: what is installed, what runs, what its database and oned.conf hold.

    :ivar spec: ``None`` if the platform does not know it.
    :ivar index: last record of its log, all applied; ``None`` without a database.
    :ivar stage: how far it is with a premigrated copy, which ``index`` and ``schema`` are of.
    :ivar passed_over: a record that it will never apply, though later ones are.
    :ivar waits: its ``oned`` runs before the zone lists it, and can ask nobody for a vote.
    :ivar replica: last record of the copy beside it that has the zone's own schema.
    """

    name: str
    address: str
    version: str
    spec: NodeSpec | None = None
    state: NodeState = NodeState.RUNNING
    ssh: bool = True
    oned: bool = False
    masked: bool = False
    vip: bool = False
    solo: bool = False
    server_id: int | None = None
    index: int | None = None
    schema: Schema | None = None
    secret: str | None = None
    known: frozenset[str] = frozenset()
    waits: bool = False
    election_timeout_ms: int | None = None
    stage: PremigrationStage | None = None
    replica: int | None = None
    parked_at: float | None = None
    passed_over: int | None = None
    instance: str = "i"
    database_bytes: int = 0

    def facts(self) -> FrontEndFacts | None:
        """As seen over ssh, ``None`` if nothing is seen."""
        if not self.ssh or self.state is not NodeState.RUNNING:
            return None
        return FrontEndFacts(
            oned_active=self.oned,
            oned_masked=self.masked,
            oned_enabled=self.oned,
            holds_vip=self.vip,
            server_id=self.server_id,
            package_version=self.version,
            database=_position(self.index, self.passed_over),
            schema=self.schema,
            secret_digest=self.secret,
            known_servers=self.known,
            disk_free_bytes=10**10,
            database_bytes=self.database_bytes,
            election_timeout_ms=self.election_timeout_ms,
            premigrated=None
            if self.stage is None
            else PremigratedCopy(self.stage, _position(self.replica)),
            parked_at=self.parked_at,
            has_no_voting_peers=self.waits or self.stage is PremigrationStage.HELD,
        )

    def stop_and_mask(self) -> None:
        """Stop and mask ``oned``, take the virtual IP off."""
        self.oned, self.masked, self.vip, self.waits = False, True, False, False

    def empty(self) -> None:
        """Its database goes, and what was premigrated."""
        self.index = self.schema = self.stage = self.replica = self.passed_over = None


def _position(index: int | None, passed_over: int | None = None) -> LogPosition | None:
    if index is None:
        return None
    return LogPosition(index, index, 1, passed_over)
