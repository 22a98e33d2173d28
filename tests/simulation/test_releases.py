"""Whatever was written against a release keeps working.

``releases/`` holds what the code of each release offered and wrote (``record_release.py``).
"""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands
from tests.fakes.simulated.cutover import (
    assert_served_by_the_new,
    assert_served_by_the_old,
    goal_of,
)
from tests.fakes.simulated.tool import assert_rolled, running_zone
from tests.fakes.store import MemoryStore, notes_in
from tests.simulation.interface import REQUIRED, read_interface
from tests.simulation.podman_hosts import NODE, use_podman_hosts
from tests.simulation.record_release import (
    ROLLBACK_KILLS,
    add_hypervisors,
    cut_over,
    federate,
    interrupt_recovery,
    roll_back_by_plan,
)

from onebaton import main
from onebaton.cloud.baseline import baselines
from onebaton.config.load import load
from onebaton.image.catalogue import Catalogue
from onebaton.model.cutover import CutoverPhase, RollbackMethod
from onebaton.model.node import NodeSpec
from onebaton.model.zone import SOLO_ID
from onebaton.platform.podman.inventory import list_recorded
from onebaton.platform.terraform import parse_state
from onebaton.rehearsal.rehearse import newest_rehearsal
from onebaton.report.kept import load as load_report
from onebaton.review import plan_file
from onebaton.review.artefact import HostsArtefact
from onebaton.state import journal

RELEASES = Path(__file__).parent / "releases"
each_release = pytest.mark.parametrize("release", sorted(one.name for one in RELEASES.iterdir()))
#: The same files, described by other types today.
RETYPED = {
    # Written around the value, as for every note of the state.
    "file:channel format",
    "file:revocation format",
    # A section in place of a mapping; both keys were always needed.
    "setting network.generations=a",
    "setting network.generations=b",
    "setting network.generations.a required",
    "setting network.generations.b required",
}
#: Removed on purpose, with an upgrade step in the release notes.
REMOVED = {"command rebake --packages"}
RETIRED = "rollout.gates.expected_seed_s: is retired and has no effect"


@pytest.fixture(scope="module")
def interface() -> set[str]:
    return read_interface()


@pytest.fixture
def zone(tmp_path: Path, monkeypatch, capsys) -> Commands:
    return commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)


def recorded_interface(release: str) -> set[str]:
    return set((RELEASES / release / "interface.txt").read_text().splitlines())


def each_release_with(name: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("release", [f.parent.name for f in RELEASES.glob(f"*/{name}")])


def put_back(release: str, name: str, store: MemoryStore, plan: Path) -> None:
    text = (RELEASES / release / name).read_text()
    recorded = json.loads(text.replace("FOLDER", str(plan.parent)))
    plan.write_text(recorded["plan"])
    store.content = {key: content.encode() for key, content in recorded["state"].items()}


@each_release
def test_nothing_of_its_interface_has_disappeared(release: str, interface: set[str]):
    gone = recorded_interface(release) - interface - RETYPED - REMOVED
    assert sorted(line for line in gone if not line.endswith(REQUIRED)) == []


@each_release
def test_nothing_that_it_had_requires_more(release: str, interface: set[str]):
    """A new required key or option would refuse the files and command lines of the release."""
    recorded = recorded_interface(release)
    owners = recorded | {line.partition(" ")[0] for line in recorded}
    new = (line for line in interface - recorded - RETYPED if line.endswith(REQUIRED))
    owner = re.compile(rf"[ .][^ .]+{REQUIRED}$")
    assert sorted(line for line in new if owner.sub("", line) in owners) == []


@pytest.mark.parametrize(
    "file", sorted(RELEASES.glob("*/*.yaml")), ids=lambda f: "/".join(f.parts[-2:])
)
def test_the_file_of_its_init_is_accepted(file: Path):
    config = load(file, environ={}, files=False, examples=True)
    assert config.platform.kind == file.stem.partition("-")[0]


def test_config_check_warns_of_a_retired_setting_at_its_line(capsys):
    file = RELEASES / "6db159e" / "podman-full.yaml"
    line = file.read_text().partition("expected_seed_s")[0].count("\n") + 1
    assert main.main(["config", "check", "--without-files", "--config", str(file)]) == 0
    assert f"warning: {file}:{line}: {RETIRED}" in capsys.readouterr().err


def test_a_rollout_warns_once_of_a_retired_setting(zone: Commands):
    zone.edit("rollout:\n", "rollout:\n  gates: {expected_seed_s: 60}\n")
    assert zone.run("rollout", "--json") == 0, zone.err
    assert zone.err.count(RETIRED) == 1
    assert json.loads(zone.out)["ending"] == "finished"


@each_release
def test_its_interrupted_roll_is_resumed(release: str, zone: Commands):
    zone.killed("rollout", at="after add_server z-b2")
    put_back(release, "roll-interrupted.json", zone.store, zone.plan)
    assert "join:z-b2" in [step.id for step in plan_file.read(zone.plan).artefact.steps]
    assert (zone.run("status"), "z-b2: is a candidate" in zone.out) == (1, True), zone.err
    assert zone.run("rollout") == 0, zone.err
    assert_rolled(zone.cluster, desired(3))


@each_release
def test_the_state_and_plan_of_its_cut_over_are_read(release: str, tmp_path: Path):
    store, plan = MemoryStore(), tmp_path / "plan.json"
    put_back(release, "cut-over-done.json", store, plan)
    artefact = plan_file.read(plan).artefact
    assert (artefact.cut_way, artefact.asked.accepted) == ("stand-by", ("document_pool",))
    record = notes_in(store).cutover.load()
    assert record is not None
    assert (record.phase, len(record.zone.servers)) == (CutoverPhase.SERVED, 3)
    (image,) = (one for one in Catalogue(store).list() if one.digest == artefact.image.digest)
    rehearsal = newest_rehearsal(store, image)
    assert rehearsal is not None
    assert rehearsal.losses == {"document_pool": "40 → 0"}
    (run,) = journal.runs(store)
    assert list(journal.read(store, run))[-1].event == "finished"
    assert "cut-over:z-b1" in [step.step_id for step in load_report(store, run).steps]


@each_release_with("cloud-baseline.json")
def test_its_cloud_baseline_is_read(release: str, tmp_path: Path):
    store = MemoryStore()
    put_back(release, "cloud-baseline.json", store, tmp_path / "plan.json")
    baseline = baselines(store).load()
    assert (baseline.passed, baseline.ports) == ((("hypervisor:kvm1", "z-a2"),), (443, 2474))
    assert (baseline.monitored, baseline.is_verified) == (("kvm1",), False)


@each_release_with("single-cut-over-done.json")
def test_its_record_of_a_single_front_end_is_read(release: str, tmp_path: Path):
    store = MemoryStore()
    put_back(release, "single-cut-over-done.json", store, tmp_path / "plan.json")
    record = notes_in(store).cutover.load()
    assert (record.phase, record.leader_id) == (CutoverPhase.SERVED, SOLO_ID)


@each_release_with("hypervisors-interrupted.json")
def test_its_upgrade_of_hypervisors_is_resumed(release: str, zone: Commands, monkeypatch):
    hosts = add_hypervisors(zone, monkeypatch)
    zone.killed("hypervisors upgrade", at="after install kvm1")
    put_back(release, "hypervisors-interrupted.json", zone.store, zone.plan)
    assert plan_file.read_as(zone.plan, HostsArtefact).artefact.steps
    assert zone.run("hypervisors upgrade") == 0, zone.err
    assert (hosts.of_all("libvirt"), hosts.of_all("state")) == (["6.10.5"] * 3, ["on"] * 3)


@each_release_with("slave-roll-interrupted.json")
def test_its_interrupted_roll_of_a_slave_is_resumed(release: str, zone: Commands, monkeypatch):
    federate(zone, monkeypatch)
    zone.killed("rollout", at="after add_server z-b2")
    put_back(release, "slave-roll-interrupted.json", zone.store, zone.plan)
    assert "join:z-b2" in [step.id for step in plan_file.read(zone.plan).artefact.steps]
    assert zone.run("rollout") == 0, zone.err
    assert_rolled(zone.cluster, desired(3))


@each_release_with("podman-hosts-roll-interrupted.json")
def test_its_interrupted_roll_on_podman_hosts_is_resumed(release: str, zone: Commands):
    use_podman_hosts(zone)
    zone.config.write_text((RELEASES / release / "podman-hosts.yaml").read_text())
    zone.killed("rollout", at="after add_server z-b2")
    put_back(release, "podman-hosts-roll-interrupted.json", zone.store, zone.plan)
    assert "join:z-b2" in [step.id for step in plan_file.read(zone.plan).artefact.steps]
    assert zone.run("rollout") == 0, zone.err
    assert_rolled(zone.cluster, desired(3))


@each_release_with("podman-hosts.tfstate")
def test_its_node_on_a_podman_host_is_found_in_terraforms_state(release: str):
    resources = parse_state((RELEASES / release / "podman-hosts.tfstate").read_text())
    (found,) = list_recorded(resources, "lab")
    assert (found.host, found.node.spec) == ("host1", NodeSpec("lab-a1", **NODE))


@each_release_with("recovery-interrupted.json")
def test_the_request_in_its_record_of_operations_is_sent_once(release: str, zone: Commands):
    interrupt_recovery(zone)
    put_back(release, "recovery-interrupted.json", zone.store, zone.plan)
    assert zone.run("rollout") == 0, zone.err
    cloud = zone.cluster.cloud
    cloud.assert_settled()
    assert [request.is_served for request in cloud.requests] == [True, True]
    assert [n for text, n in cloud.performed.items() if text.startswith("vm.backup")] == [1]


@each_release_with("rollback-starting.json")
@pytest.mark.parametrize("name", ROLLBACK_KILLS)
def test_its_interrupted_rollback_is_resumed(release: str, name: str, zone: Commands):
    cut_over(zone)
    zone.killed("rollback", "--yes", at=ROLLBACK_KILLS[name])
    put_back(release, name, zone.store, zone.plan)
    record = notes_in(zone.store).cutover.load()
    assert record.rollback.method is RollbackMethod.KEEP
    # These two depend on how long this cluster took to get to its cut.
    own = zone.cluster.cutover_note.load()
    zone.cluster.cutover_note.save(replace(record, cut_index=own.cut_index, began_at=own.began_at))
    assert zone.run("rollback", "--yes") == 0, zone.err
    assert_served_by_the_old(zone.cluster)


@each_release_with("rollback-done.json")
def test_its_finished_rollback_is_read_and_the_next_cut_over_succeeds(release: str, zone: Commands):
    roll_back_by_plan(zone)
    put_back(release, "rollback-done.json", zone.store, zone.plan)
    planned = [step.step_id for step in plan_file.read(zone.plan).artefact.steps]
    report = load_report(zone.store, max(journal.runs(zone.store)))
    assert planned == [step.step_id for step in report.steps] == ["reinstate:0,1,2"]
    zone.edit("version: 6.10.0", "version: 7.4.0")
    assert zone.run("rollout", "--accept-loss", "document_pool") == 0, zone.err
    assert_served_by_the_new(zone.cluster, goal_of())
