"""Clones made in memory: what is refused, and that nothing starts or is copied before."""

from pathlib import Path

import pytest
from tests.fakes.desired import desired, image
from tests.fakes.simulated.clone_nodes import FakeCloneNodes
from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.machines import FakeDatabase
from tests.fakes.simulated.tool import OLD, Tool

from onebaton.core.errors import RefusedError, StepFailedError
from onebaton.core.model.image import Schema
from onebaton.core.model.node import SshTarget
from onebaton.core.model.secret import Secret
from onebaton.machines.node.seeding.seed_pipes import Dump, DumpFile
from onebaton.maintenance.clone.clone import CloneBuilder, identity_of
from onebaton.maintenance.clone.isolation import Place
from onebaton.maintenance.clone.scrub import Production
from onebaton.upgrade.rollout.desired import DesiredState
from onebaton.upgrade.rollout.steps.step import Stopwatch

PRODUCTION = ("192.0.2.11", "192.0.2.12")
HYPERVISOR = "192.0.2.50"
SOURCE = SshTarget("cloud-a2", "192.0.2.12")
NEXT = image("7.0.2", schema=Schema("7.0.0", "7.0.0"))
VIP = "10.0.0.100"


class Stage:
    """Production's database, machines for a clone of it, and a clone being made."""

    def __init__(self, goal: DesiredState | None = None) -> None:
        self.goal = goal or desired(1, of=OLD)
        self.cluster = SimulatedCluster([OLD, self.goal.image])
        self.cluster.guarded = self.cluster.traffic = False
        copied = FakeDatabase(OLD.schema)
        copied.append(1, ("zone_pool", PRODUCTION[0], "enabled"))
        copied.append(1, ("zone_pool", PRODUCTION[1], "enabled"))
        copied.append(1, ("user_pool", "oneadmin", "theirs"))
        copied.append(1, ("user_pool", "alice", "hers"))
        copied.append(1, ("host_pool", HYPERVISOR, "kvm"))
        self.nodes = FakeCloneNodes(self.cluster.machines, copied)

    def making(self) -> CloneBuilder:
        ctx = Tool(self.cluster, self.goal).ctx
        return CloneBuilder(
            ctx=ctx,
            nodes=self.nodes,
            desired=self.goal,
            identity=identity_of(
                self.goal, zone_id=0, endpoint="http://v", user="oneadmin", password=Secret("new")
            ),
            rules=(),
            front_ends=PRODUCTION,
            ssh_port=22,
            watch=Stopwatch(ctx),
            retry_command="onebaton clone create try",
        )

    def make(self, source: SshTarget | Dump = SOURCE) -> Production:
        making = self.making()
        making.provision()
        before = making.copy(source)
        making.change()
        making.prove(before)
        return before

    @property
    def started(self) -> list[str]:
        return [name for name, machine in self.cluster.machines.items() if machine.active]


def test_a_copy_is_changed_and_proved_and_the_fence_tried_before_and_after():
    there = Stage()
    before = there.make()
    assert there.nodes.calls == [
        "probe from z-a1",
        "seed z-a1 from cloud-a2",
        "read",
        "change",
        "prove",
        "probe from z-a1",
    ]
    assert before.endpoints == PRODUCTION
    machine = there.cluster.machines["z-a1"]
    assert machine.server_id == 0
    assert machine.secrets == "oneadmin:new"
    assert machine.database is not None
    assert set(machine.database.tables["zone_pool"]) == {"http://10.0.0.11:2633/RPC2"}
    assert there.started == []


def test_a_dump_is_loaded_where_no_zone_is_asked():
    there = Stage()
    there.make(DumpFile(Path("/srv/dump.sql")))
    assert there.nodes.calls[1] == "seed z-a1 from the dump /srv/dump.sql"


@pytest.mark.parametrize("port", [2633, 22, 9869])
def test_a_node_that_reaches_a_front_end_gets_no_data(port):
    there = Stage()
    there.nodes.network.add(Place(PRODUCTION[1], port))
    with pytest.raises(RefusedError) as caught:
        there.make()
    assert "is not isolated" in caught.value.message
    assert caught.value.details == (f"z-a1 reaches {PRODUCTION[1]}:{port}",)
    assert there.cluster.machines["z-a1"].database is None
    assert there.started == []


def test_a_node_that_reaches_a_hypervisor_is_not_started():
    there = Stage()
    there.nodes.network.add(Place(HYPERVISOR, 22))
    with pytest.raises(RefusedError, match="is not isolated"):
        there.make()
    assert there.started == []


def test_every_node_of_a_clone_is_tried():
    there = Stage(desired(3, of=OLD))
    there.make()
    probes = [call for call in there.nodes.calls if call.startswith("probe")]
    assert probes == [f"probe from z-a{n}" for n in (1, 2, 3)] * 2


@pytest.mark.parametrize(
    ("table", "problem"),
    [
        ("zone_pool", "zone_pool names production's 192.0.2.11"),
        ("user_pool", "user alice still has a secret of production"),
        ("host_pool", "host 192.0.2.50 is not switched off"),
    ],
)
def test_a_copy_that_is_still_productions_is_not_started(table, problem):
    there = Stage()
    there.nodes.forgets = frozenset({table})
    with pytest.raises(RefusedError) as caught:
        there.make()
    assert "so it is not started" in caught.value.message
    assert f"z-a1: {problem}" in caught.value.details
    assert "hers" not in " ".join(caught.value.details)
    assert there.started == []


def test_a_copy_for_the_next_release_is_migrated_before_it_is_changed():
    there = Stage(desired(1, of=NEXT))
    migrated: list[list[str]] = []

    def upgrade(host: SshTarget, *, timeout_s: float) -> None:
        assert there.cluster.frontends.secret_digest(host), "onedb needs one_auth"
        migrated.append(list(there.nodes.calls))
        database = there.cluster.machines[host.name].database
        assert database is not None
        database.schema = NEXT.schema

    there.cluster.standby.upgrade = upgrade
    there.make()
    assert migrated == [["probe from z-a1", "seed z-a1 from cloud-a2"]]


def test_a_clone_that_serves_is_proved_on_all_its_machines():
    there = Stage()
    before = there.make()
    making = there.making()
    making.prove(before, started=True)
    assert making.exists()
    there.nodes.network.add(Place(HYPERVISOR, 22))
    with pytest.raises(RefusedError, match="is not isolated"):
        making.prove(before, started=True)
    there.cluster.machines["z-a1"].database.tables["user_pool"]["eve"] = "hers"
    with pytest.raises(RefusedError) as caught:
        making.prove(before, started=True)
    assert caught.value.details == ("z-a1: user eve still has a secret of production",)


def test_nodes_that_are_gone_are_missed():
    there = Stage()
    making = there.making()
    making.provision()
    there.cluster.platform.apply([])
    assert not making.exists()
    with pytest.raises(StepFailedError, match="are gone: z-a1"):
        making.copy(SOURCE)
