"""Where the known faults of a release appear, and what they refuse."""

import json
import re

import pytest
from tests.cases import read_case
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.tool import running_zone
from tests.simulation.test_plans import rehearse

TRUNK = "fault:ovs-access-port-becomes-trunk"
TABLE = ("--accept-loss", "document_pool")


@pytest.fixture
def cloud() -> FakeCloud:
    return FakeCloud(objects=read_case("access-port-becomes-trunk/cloud.xml"))


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, cloud) -> Commands:
    made = commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)
    monkeypatch.undo()
    simulate(monkeypatch, made.cluster, {"store": made.store, "cloud": cloud})
    made.add_image(NEXT)
    made.edit("version: 6.10.5", "version: 7.4.0")
    rehearse(made)
    return made


def test_an_access_port_refuses_the_rollout_until_it_is_accepted(zone, cloud):
    assert zone.run("doctor", *TABLE, "--json") == 4
    (row,) = (row for row in json.loads(zone.out)["rows"] if row["blocks"])
    assert row["check"] == "known-faults"
    zone.refused("rollout", *TABLE, naming=TRUNK)
    assert "tenant-blue" in zone.err
    assert "7.4.1" in zone.err
    assert zone.run("rollout", *TABLE, "--accept-loss", TRUNK) == 0, zone.err

    cloud.pools_read.clear()
    assert zone.run("doctor") == 0, zone.out
    assert cloud.pools_read == []


def test_the_lines_of_a_refusal_accept_the_fault_and_the_plan_still_names_it(zone):
    zone.refused("plan", *TABLE, naming=TRUNK)
    lines = re.search(r"^accept_loss:\n( .*\n)+", zone.err, re.MULTILINE)[0]
    zone.edit("rollout:\n", f"{lines}rollout:\n")
    findings = zone.planned(*TABLE)["plan"]["findings"]
    assert [one["verdict"] for one in findings if one["check"] == "known-faults"] == ["warning"]
    assert zone.run("plan", *TABLE) == 3
    assert "tenant-blue" in zone.out


def test_a_pool_that_cannot_be_read_refuses_the_rollout(zone, cloud):
    cloud.objects, cloud.unreadable = "<CLOUD/>", ("network",)
    zone.refused("rollout", *TABLE, naming=TRUNK)
    assert "timed out" in zone.err
