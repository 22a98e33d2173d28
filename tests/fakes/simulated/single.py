"""Simulated zones of a single front-end: how they are made, and judged after a cut-over."""

from dataclasses import dataclass, replace

from tests.fakes.desired import desired, rehearsed
from tests.fakes.simulated.cluster import NORMAL_MS, PASSWORD, SOLO, TRAFFIC, USER, SimulatedCluster
from tests.fakes.simulated.cutover import NEXT, rest
from tests.fakes.simulated.machines import SCHEMA, FakeDatabase, FakeMachine, can_win
from tests.fakes.simulated.raft import endpoint
from tests.fakes.simulated.tool import NEW, OLD, running_zone

from onebaton.core.model.cutover import CutoverPhase
from onebaton.core.model.former_formats import MethodName
from onebaton.core.model.node import SshTarget
from onebaton.core.model.zone import SOLO_ID
from onebaton.upgrade.rollout.desired import CutoverOptions, DesiredState


@dataclass(frozen=True)
class Single:
    """A single front-end, and the zone that is to replace it.

    :param is_solo: it was adopted, and runs without Raft. Otherwise it is a zone of one node.
    """

    is_solo: bool = True
    size: int = 3
    method: MethodName = "stand-by"
    changes_schema: bool = True

    def __str__(self) -> str:
        source = "no Raft" if self.is_solo else "a zone of one"
        schema = "the next" if self.changes_schema else "the same"
        return f"{source} to {self.size} with {schema} schema, {self.method}"

    @property
    def old(self) -> str:
        """The name of the old machine."""
        return SOLO if self.is_solo else "z-a1"

    @property
    def goal(self) -> DesiredState:
        image = NEXT if self.changes_schema else NEW
        found = rehearsed(
            image_digest=image.digest,
            to_schema=str(image.schema),
            forecast_s=12.0,
            forecast_ahead_s=3.0,
        )
        cut = CutoverOptions(method=self.method, rehearsal=found)
        return replace(desired(self.size, of=image), cut=cut)

    def build(self) -> SimulatedCluster:
        """It serves, and has an image on its own disk."""
        cluster = _build_solo() if self.is_solo else running_zone(desired(1))
        cluster.take_in(NEXT)
        cluster.machines[self.old].images["disk"] = "as installed"
        return cluster

    def assert_served_by_the_new(self, cluster: SimulatedCluster) -> None:
        """Only the new generation serves, with every write and image; the old one is intact."""
        rest(cluster)
        leader, old = cluster.leader, cluster.machines[self.old]
        names = cluster.machines.keys() - {self.old}
        assert len(names) == self.size
        assert set(cluster.raft.oneds) == {s.name for s in cluster.servers.values()} == names
        assert [n for n, m in cluster.machines.items() if m.holds_vip] == [leader.machine]
        assert not cluster.late()
        assert cluster.cutover_note.record.phase is CutoverPhase.SERVED
        assert (old.active, old.masked, old.database.schema) == (False, True, SCHEMA)
        assert any(cluster.machines[name].images == old.images for name in names)
        for name in names:
            machine = cluster.machines[name]
            assert set(cluster.acknowledged) <= machine.database.tables[TRAFFIC].keys()
            assert machine.database.checksums() == leader.database.checksums()
            assert (machine.stage, machine.replica, machine.fenced) == (None, None, False)

    def assert_served_by_the_old(self, cluster: SimulatedCluster) -> None:
        rest(cluster)
        old = cluster.machines[self.old]
        assert [n for n, o in cluster.raft.oneds.items() if can_win(o.database)] == [self.old]
        assert [n for n, m in cluster.machines.items() if m.holds_vip] == [self.old]
        assert set(cluster.acknowledged) <= old.database.tables[TRAFFIC].keys()
        assert cluster.cutover_note.record is None


def _build_solo() -> SimulatedCluster:
    cluster = SimulatedCluster([OLD, NEW])
    database = FakeDatabase(SCHEMA, is_logless=True)
    database.append(0, ("system", "bootstrap", SOLO))
    cluster.machines[SOLO] = FakeMachine(
        database=database,
        secrets=f"{USER}:{PASSWORD}",
        server_id=SOLO_ID,
        election_timeout_ms=NORMAL_MS,
        active=True,
        enabled=True,
    )
    cluster.endpoints[endpoint(SOLO)] = SOLO
    cluster.started(SshTarget(SOLO, SOLO))
    cluster.clock.sleep(2.0)
    return cluster
