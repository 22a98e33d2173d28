"""What the other zones of a federation must be like."""

from dataclasses import replace

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.tool import Tool, running_zone

from onebaton.core.model.federation import FederatedZone
from onebaton.upgrade.rollout.federation_gates import check_zones
from onebaton.upgrade.rollout.situation import Situation

VIP, SERVER = "http://10.0.0.100:2633/RPC2", "http://10.0.0.11:2633/RPC2"
MASTER = FederatedZone(0, "east", VIP, "master", "6.10.0", 0)
SLAVE = FederatedZone(100, "west", VIP, "slave", "6.10.0", 0, VIP)
SILENT = FederatedZone(101, "north", VIP, problem="no connection")


@pytest.mark.parametrize(
    ("own", "others", "expected"),
    [
        (MASTER, [SLAVE], []),
        (MASTER, [SLAVE, SILENT], ["zone-unreachable"]),
        (SLAVE, [MASTER, SILENT], []),
        (MASTER, [replace(SLAVE, lag=None, problem="it is ahead")], ["zone-out-of-sync"]),
        (MASTER, [replace(SLAVE, master=SERVER)], ["endpoint-of-server"]),
        (replace(SLAVE, endpoint=SERVER), [MASTER], ["endpoint-of-server"]),
        (MASTER, [replace(SLAVE, id=5)], ["server-id-of-zone"]),
        (MASTER, [replace(SLAVE, id=6)], []),
    ],
)
def test_findings_before_a_roll(own, others, expected):
    goal = desired(3)
    world = Tool(running_zone(goal), goal).observe()
    world = replace(world, zone=replace(world.zone, id=own.id))
    situation = Situation(replace(goal, role=own.role), world)
    assert [found.id for found in check_zones(situation, [own, *others])] == expected
