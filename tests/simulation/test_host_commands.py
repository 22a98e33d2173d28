"""The hypervisors on the command line: output, exit statuses and reviewed plans."""

import json
import math
import re
import signal

import pytest
from tests.fakes.desired import desired
from tests.fakes.hypervisors import FakeHypervisors
from tests.fakes.simulated.cluster import let_happen
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.tool import running_zone

from onebaton.core.model.zone import Hypervisor
from onebaton.maintenance.hypervisors.model import Inspection

PLAN, UPGRADE = "hypervisors plan", "hypervisors upgrade"
ALERT = "1 hypervisor cannot run the drivers of 6.10.5"


@pytest.fixture
def hosts() -> SimulatedHosts:
    return SimulatedHosts(running_zone(desired(3)), 3)


@pytest.fixture
def zone(tmp_path, monkeypatch, capsys, hosts) -> Commands:
    made = commands(tmp_path, hosts.cluster, monkeypatch, capsys)
    monkeypatch.undo()
    simulate(monkeypatch, made.cluster, {"store": made.store, **hosts.ports})
    made.edit("rollout:", "hypervisors: {upgrade: true}\nrollout:")
    return made


def statuses(zone: Commands) -> list[str]:
    status = zone.run("hypervisors", "--json")
    found = [host["status"] for host in json.loads(zone.out)["hosts"]]
    assert status == bool({*found} - {"current", "outdated", "skipped"}), zone.err
    return found


def test_status_plan_and_upgrade(zone, hosts):
    hosts.hosts[1].packages, hosts.hosts[2].up_at = "6.8.0", math.inf
    assert statuses(zone) == ["outdated", "incompatible", "unreachable"]
    assert (zone.run("hypervisors status"), "No route to host" in zone.out) == (1, True)
    assert (zone.run(PLAN), any(hosts.of_all("changes"))) == (3, False)
    assert zone.run(UPGRADE) == 0, zone.err
    assert statuses(zone) == ["current", "current", "unreachable"]
    assert (zone.run(PLAN), "kvm2" in zone.out) == (0, True)


def test_a_failed_host_is_shown_until_it_is_repaired(zone, hosts):
    hosts.hosts[2].faults = {"install"}
    assert zone.run(UPGRADE, "--host", "kvm2", "--drain") == 1
    assert "onebaton hypervisors upgrade --host kvm2 --drain --config" in zone.err
    assert statuses(zone) == ["outdated", "outdated", "failed"]
    for status, words in ((1, ("status",)), (0, ("report last", "--format", "md"))):
        assert (zone.run(*words), "no space left" in zone.out) == (status, True)


def test_all_runs_of_a_rollout_use_the_numbers_of_its_plan(zone):
    def list_planned() -> list[tuple[str, str]]:
        assert zone.run("plan", "--json") == 3, zone.err
        return [(str(step["number"]), step["what"]) for step in json.loads(zone.out)["steps"]]

    def list_taken(*words: str) -> list[tuple[str, str]]:
        assert zone.run("rollout", *words) == 0, zone.err
        assert len(zone.out.rpartition("\n\n")[2].splitlines()) <= 10
        return re.findall(rf"\[(\d+)/{len(planned)}\] (?!done|skipped)(.*)", zone.err)

    planned = list_planned()
    first = list_taken("--until", "joined")
    assert f"{len(planned) - len(first)} steps are left" in zone.out
    assert first + list_planned() == planned
    assert first + list_taken() == planned


def test_a_run_that_begins_with_the_hosts_inspects_each_once(zone, hosts):
    assert zone.run("rollout", "--until", "joined") == 0, zone.err
    zone.killed("rollout", at="before install kvm0")
    inspected, inspect = [], hosts.inspect
    hosts.inspect = lambda machine, release: inspected.append(machine) or inspect(machine, release)
    assert zone.run("rollout") == 0, zone.err
    assert len(inspected) == len(hosts.hosts)


def test_bad_options_are_refused(zone):
    assert zone.run(UPGRADE, "--host", "kvm9") == 2
    zone.refused(UPGRADE, "--version", "6.8.0", naming="the zone runs 6.10.0")


def test_the_doctor_runs_the_pre_flight(zone, hosts):
    assert zone.run("doctor") == 0, zone.out
    hosts.hosts[1].inspection = Inspection("disk", "/usr is full")
    assert zone.run("doctor", "--json") == 4
    blocking = [row["check"] for row in json.loads(zone.out)["rows"] if row["blocks"]]
    assert blocking == ["hypervisor-upgrade"]


def test_without_the_setting_the_run_ends_with_the_warning(zone, hosts, monkeypatch):
    outdated = [Hypervisor(1, "kvm1", "6.8.0")]
    monkeypatch.setattr(FakeHypervisors, "outdated", lambda *_, **__: outdated)
    zone.edit("hypervisors: {upgrade: true}\n", "")
    hosts.hosts[1].packages = "6.8.0"
    assert zone.run("rollout") == 0, zone.err
    assert ALERT in zone.out.splitlines()[-1]
    assert "--force" not in zone.out, "a sync would break that host"
    assert zone.run("report last", "--format", "md") == 0
    assert ALERT in zone.out.splitlines()[0].replace("\\", "")
    for command in ("status", "doctor", "verify"):
        assert (zone.run(command), ALERT in zone.out) == (int(command == "status"), True)
    assert (zone.run("switchover"), ALERT in zone.out.splitlines()[-1]) == (0, True)
    hosts.hosts[0].faults = {"install"}
    assert (zone.run(UPGRADE), "cannot run the drivers" in zone.err.splitlines()[-1]) == (1, True)
    hosts.hosts[0].faults.clear()
    assert zone.run(UPGRADE) == 0, zone.err
    for command in ("status", "doctor", "verify"):
        assert (zone.run(command), ALERT in zone.out) == (0, False)


@pytest.mark.parametrize(("planning", "applying"), [(PLAN, UPGRADE), ("plan", "rollout")])
def test_a_reviewed_plan_changes_its_own_hosts_once(zone, hosts, planning, applying):
    hosts.hosts[2].up_at = math.inf
    assert zone.run(planning, "--out", str(zone.plan), "--json") == 3, zone.err
    assert "hypervisors:1" in [step["step_id"] for step in json.loads(zone.out)["steps"]]
    hosts.hosts[2].up_at = 0
    words = (applying, "--plan", str(zone.plan))
    zone.edit("{upgrade: true}", "{upgrade: true, drain: true}")
    zone.refused(*words, naming="hypervisors.drain")
    zone.edit(", drain: true", "")
    zone.killed(*words, at="after install kvm1")
    assert zone.run(*words) == 0, zone.err
    assert hosts.of_all("libvirt") == ["6.10.5", "6.10.5", "6.10.0"]
    zone.refused(*words, naming="already applied")


def test_a_plan_keeps_its_options_and_its_command(zone, hosts):
    assert zone.run(PLAN, "--host", "kvm1", "--reboot", "--out", str(zone.plan)) == 3
    assert zone.run("rollout", "--plan", str(zone.plan)) == 65
    assert zone.run(UPGRADE, "--host", "kvm2", "--plan", str(zone.plan)) == 2
    assert zone.run(UPGRADE, "--plan", str(zone.plan)) == 0, zone.err
    assert ["reboot" in changes for changes in hosts.of_all("changes")] == [False, True, False]


def test_a_required_signature_applies_to_the_hypervisors_too(zone):
    required = "plans: {require_signature: true, public_keys: [secrets/key.pub]}"
    zone.edit("rollout:", f"{required}\nrollout:")
    zone.refused(UPGRADE, naming="hypervisors plan --out")


@pytest.mark.parametrize("moment", ["pre-flight", "last wave"])
def test_a_request_to_stop_is_not_lost_before_the_leader_changes(zone, hosts, moment):
    def interrupt() -> None:
        signal.raise_signal(signal.SIGINT)

    def inspect(machine, _release) -> Inspection:
        if len(zone.cluster.machines) > 3 and machine.hostname == "kvm0":
            interrupt()
        return Inspection()

    if moment == "pre-flight":
        hosts.inspect = inspect
    else:
        let_happen(zone.cluster, "after install kvm2", interrupt)
    assert zone.run("rollout") == 130
    assert (zone.cluster.leader.machine, hosts.of_all("state")) == ("z-a1", ["on"] * 3)
    assert any(hosts.of_all("changes")) is (moment == "last wave")
