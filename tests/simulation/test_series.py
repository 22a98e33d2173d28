"""An invented series: without its file no zone gets it, and with it all commands know it."""

import json
import re
import sys
from dataclasses import replace

import pytest
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired, image
from tests.fakes.hypervisors import software, survey_of
from tests.fakes.simulated.cluster import SimulatedCluster
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.cutover import NEXT_SCHEMA, new_names
from tests.fakes.simulated.migrations import FakeMigrations, FakeMigrator
from tests.fakes.simulated.tool import Tool, running_zone

from onebaton.core.config.distributions import baseline, choose_for_release
from onebaton.core.config.packages import is_removed
from onebaton.core.errors import RefusedError
from onebaton.core.model.world import World
from onebaton.core.series import catalogue, releases
from onebaton.main import main
from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollout.bootstrap import plan_bootstrap

INVENTED = image("9.2.0", schema=NEXT_SCHEMA)
FILE = """
from onebaton.core.series.downgrade.step import Downgrade
from onebaton.core.series.faults import Fault, Selector
from onebaton.core.series.model import Series, Systems

HOSTS = (Selector("host", {"NAME": ".+"}),)
SERIES = Series(
    "9.2",
    compared="9.2.0",
    systems={"9.2.0": Systems({"debian": ("13",), "ubuntu": ()})},
    removed_packages={"opennebula-form": ""},
    faults=(Fault("hosts-hum", "9.2.0", "hosts hum", "Oil them.", "none", "No.", affects=HOSTS),),
    downgrade=Downgrade("7.6.0", "9.2.0", (), (), ()),
)
"""
UNKNOWN = "onebaton does not know OpenNebula 9.2"


@pytest.fixture
def add_file(tmp_path, monkeypatch):
    def add() -> None:
        (tmp_path / "series").mkdir()
        (tmp_path / "series/v9_2.py").write_text(FILE)
        monkeypatch.setattr(releases, "__path__", [*releases.__path__, str(tmp_path / "series")])
        catalogue.list_series.cache_clear()

    yield add
    sys.modules.pop(f"{releases.__name__}.v9_2", None)
    catalogue.list_series.cache_clear()


@pytest.fixture
def cloud() -> FakeCloud:
    made = FakeCloud(objects="<CLOUD><HOST><ID>0</ID><NAME>kvm0</NAME></HOST></CLOUD>")
    made.found = survey_of(kvm0=software("debian 12", "6.10.0"))
    return made


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, cloud) -> Commands:
    made = commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)
    monkeypatch.undo()
    migrations = FakeMigrations(made.cluster, FakeMigrator(NEXT_SCHEMA))
    ports = {"store": made.store, "cloud": cloud, "migrations": migrations}
    simulate(monkeypatch, made.cluster, ports)
    made.add_image(INVENTED)
    made.edit("version: 6.10.5", "version: 9.2.0")
    return made


def diagnose(zone: Commands) -> dict[str, dict]:
    zone.run("doctor", "--json")
    return {row["check"]: row for row in json.loads(zone.out)["rows"]}


@pytest.mark.parametrize("command", ["plan", "rollout"])
def test_without_the_file_nothing_is_created(zone: Commands, command):
    before = {*zone.cluster.machines}
    zone.refused(command, naming=UNKNOWN)
    assert {*zone.cluster.machines} == before


def test_without_the_file_no_new_zone_gets_it():
    cluster = SimulatedCluster([INVENTED])
    with pytest.raises(RefusedError) as refused:
        Tool(cluster, desired(3, of=INVENTED)).bootstrap()
    assert (UNKNOWN in refused.value.summary, cluster.machines) == (True, {})


def test_without_the_file_a_clone_gets_it():
    goal = replace(desired(1, of=INVENTED), is_clone=True)
    assert plan_bootstrap(goal, World.without_zone()).steps


def test_without_the_file_a_rehearsal_says_what_it_cannot_judge(zone: Commands):
    assert zone.run("rehearse") == 0, zone.err
    said = " ".join(zone.out.split())
    assert f"a rollout will be refused: {UNKNOWN}" in said
    assert "cannot judge its supported systems, removed drivers, known faults" in said


def test_without_the_file_the_leader_can_still_be_moved(zone: Commands):
    assert zone.run("switchover") == 0, zone.err


def test_a_newer_patch_release_needs_no_file(zone: Commands):
    zone.add_image(image("6.10.99"))
    zone.edit("version: 9.2.0", "version: 6.10.99")
    assert zone.run("rollout") == 0, zone.err


def test_with_the_file_the_doctor_judges_it_and_the_zone_gets_it(zone: Commands, cloud, add_file):
    assert diagnose(zone)["series-known"]["blocks"]
    add_file()
    found = diagnose(zone)
    assert not found["series-known"]["blocks"]
    assert "with OpenNebula 9.2.0, hosts hum" in found["known-faults"]["what"]
    assert "9.2.0 does not support debian 12" in found["hypervisor-systems"]["what"]
    cloud.found = survey_of()
    assert zone.run("rehearse") == 0, zone.err
    assert zone.run("rollout") == 0, zone.err
    assert "does not know" not in zone.out + zone.err
    assert {*zone.cluster.raft.oneds} == new_names(zone.cluster)


def test_with_the_file_new_zones_images_and_rollbacks_know_it(tmp_path, add_file):
    def read_back() -> tuple:
        assert main(["init", str(tmp_path / "cluster.yaml"), "--force"]) == 0
        return (
            re.search(r"^  version: \W*([\d.]+)", (tmp_path / "cluster.yaml").read_text(), re.M)[1],
            baseline().supports("9.2.0"),
            choose_for_release("9.2.0").name,
            Chain("7.4.0", "9.2.0", "7.4.0").is_complete,
            is_removed("opennebula-form", "9.2.0"),
        )

    assert read_back() == ("7.4.0", True, "Debian 13", False, False)
    add_file()
    assert read_back() == ("9.2.0", False, "Debian 13", True, True)
