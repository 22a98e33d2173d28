"""When the hypervisors are surveyed, and where the findings appear. The survey itself is faked."""

import json
from types import SimpleNamespace

import pytest
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired
from tests.fakes.hypervisors import software, survey_of
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.tool import assert_rolled, running_zone

from onebaton.core.errors import UnavailableError
from onebaton.core.model.survey import CloudSurvey, DriverUser
from onebaton.usecases.shared.observation import survey_cloud


@pytest.fixture
def cloud() -> FakeCloud:
    return FakeCloud(found=survey_of(kvm1=software("debian 10", "6.10.0")))


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, cloud) -> Commands:
    made = commands(tmp_path, running_zone(desired(3)), monkeypatch, capsys)
    monkeypatch.undo()
    simulate(monkeypatch, made.cluster, {"store": made.store, "cloud": cloud})
    return made


def verdicts(zone: Commands) -> dict[str, str]:
    return {row["check"]: row["verdict"] for row in json.loads(zone.out)["rows"]}


def test_old_hypervisors_warn_and_are_in_the_report_but_delay_no_plan(zone, cloud):
    assert zone.run("doctor", "--json") == 0, zone.err
    assert verdicts(zone)["hypervisor-systems"] == verdicts(zone)["node-packages"] == "warning"
    assert zone.run("plan") == 3
    assert zone.run("rollout", "--json") == 0, zone.err
    assert [log_in for _, log_in in cloud.surveyed] == [True, False, False, True]
    assert cloud.surveyed[-1][0].startswith("z-b")
    assert sum("kvm1" in note for note in json.loads(zone.out)["notes"]) == 2


def test_a_removed_driver_refuses_the_rollout_until_it_is_accepted(zone, cloud):
    cloud.found = survey_of(DriverUser("host", "box", frozenset({"lxd"})))
    for machine in zone.cluster.machines.values():
        machine.package_version = "6.8.0"
    assert zone.run("doctor", "--json") == 4
    assert verdicts(zone)["removed-drivers"] == "blocker"
    zone.refused("rollout", naming="removed-driver:lxd")
    assert len(zone.cluster.platform.nodes()) == 3
    assert zone.run("rollout", "--accept-loss", "removed-driver:lxd", "--json") == 0, zone.err
    assert sum("host box" in note for note in json.loads(zone.out)["notes"]) == 1


def test_a_failed_survey_fails_no_rollout_that_removes_no_driver(zone, cloud):
    cloud.found = UnavailableError("the pool is too large")
    assert zone.run("rollout", "--json") == 0, zone.err
    assert sum("too large" in note for note in json.loads(zone.out)["notes"]) == 1
    assert_rolled(zone.cluster, desired(3))


def test_an_interrupted_survey_keeps_the_report(zone, cloud):
    def interrupt_the_next(_world: object) -> None:
        cloud.found = KeyboardInterrupt()

    cloud.meanwhile = interrupt_the_next
    assert zone.run("rollout", "--json") == 130
    assert json.loads(zone.out)["ending"] == "interrupted"


def test_a_clone_is_not_surveyed(cloud):
    context = SimpleNamespace(config=SimpleNamespace(clone=object()), cloud=cloud)
    assert survey_cloud(context, SimpleNamespace(leader=object()), log_in=True) == CloudSurvey()
    assert cloud.surveyed == []
