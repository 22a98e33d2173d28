"""What any release has stored is still read, and the last release's interface still works.

``releases/`` has all that ``record_release.py`` recorded of the last release. Of the earlier ones,
it has one sample of each stored format.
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
from tests.fakes.simulated.upkeep import SimulatedStateCopies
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

from onebaton.checks.cloud.baseline import baselines
from onebaton.core.config.load import load
from onebaton.core.model.cutover import CutoverPhase, RollbackMethod
from onebaton.core.model.node import NodeSpec
from onebaton.core.model.zone import SOLO_ID
from onebaton.core.state import journal
from onebaton.core.state.store import digest_of
from onebaton.machines.image.catalogue import Catalogue
from onebaton.machines.platform.podman.inventory import list_recorded
from onebaton.machines.platform.terraform import parse_state
from onebaton.output.report.kept import load as load_report
from onebaton.output.review import plan_file
from onebaton.output.review.artefact import HostsArtefact
from onebaton.upgrade.rehearsal.rehearse import newest_rehearsal

RELEASES = Path(__file__).parent / "releases"
(LAST_INTERFACE,) = RELEASES.glob("*/interface.txt")
#: Removed on purpose, with an upgrade step in the release notes.
REMOVED = re.compile(r"command rebake --packages|setting .*expected_seed_s|.*(cut|way)=plain")


@pytest.fixture(scope="module")
def interface() -> set[str]:
    return read_interface()


@pytest.fixture
def zone(tmp_path: Path, monkeypatch, capsys) -> Commands:
    """Its nodes get no copy of the state, which would replace the recorded one."""
    monkeypatch.setattr(SimulatedStateCopies, "write", lambda *_: None)
    return commands(tmp_path, running_zone(desired(3), leader=1), monkeypatch, capsys)


def each_release_with(name: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("release", [f.parent.name for f in RELEASES.glob(f"*/{name}")])


def put_back(release: str, name: str, store: MemoryStore, plan: Path) -> None:
    text = (RELEASES / release / name).read_text()
    recorded = json.loads(text.replace("FOLDER", str(plan.parent)))
    plan.write_text(recorded["plan"])
    store.content = {key: content.encode() for key, content in recorded["state"].items()}


def test_nothing_of_the_last_interface_has_disappeared(interface: set[str]):
    gone = {*LAST_INTERFACE.read_text().splitlines()} - interface
    assert [line for line in gone if not (line.endswith(REQUIRED) or REMOVED.fullmatch(line))] == []


def test_nothing_of_the_last_interface_requires_more(interface: set[str]):
    """A new required key or option would refuse the files and command lines of the release."""
    recorded = {*LAST_INTERFACE.read_text().splitlines()}
    owners = recorded | {line.partition(" ")[0] for line in recorded}
    new = (line for line in interface - recorded if line.endswith(REQUIRED))
    owner = re.compile(rf"[ .][^ .]+{REQUIRED}$")
    assert sorted(line for line in new if owner.sub("", line) in owners) == []


@pytest.mark.parametrize(
    "file", sorted(RELEASES.glob("*/*.yaml")), ids=lambda f: "/".join(f.parts[-2:])
)
def test_the_file_of_its_init_is_accepted(file: Path):
    config = load(file, environ={}, files=False, examples=True)
    assert config.platform.kind == file.stem.partition("-")[0]


@each_release_with("roll-interrupted.json")
def test_its_interrupted_roll_is_resumed(release: str, zone: Commands):
    zone.killed("rollout", at="after add_server z-b2")
    put_back(release, "roll-interrupted.json", zone.store, zone.plan)
    assert "join:z-b2" in [step.id for step in plan_file.read(zone.plan).artefact.steps]
    assert (zone.run("status"), "z-b2: is a candidate" in zone.out) == (1, True), zone.err
    zone.refused("rollout", "--plan", str(zone.plan), naming="the plan is stale")
    assert zone.run("rollout") == 0, zone.err
    assert_rolled(zone.cluster, desired(3))


@each_release_with("cut-over-done.json")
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


@each_release_with("cut-over-done.json")
def test_the_former_name_of_the_offline_migration_is_read(release: str, tmp_path: Path):
    store, plan = MemoryStore(), tmp_path / "plan.json"
    put_back(release, "cut-over-done.json", store, plan)
    store.content = {k: v.replace(b'"stand-by"', b'"plain"') for k, v in store.content.items()}
    file = json.loads(plan.read_text())
    file["plan"]["cut_way"] = file["plan"]["asked"]["cut"] = "plain"
    plan.write_text(json.dumps(file | {"digest": digest_of(file["plan"])}))
    artefact = plan_file.read(plan).artefact
    rehearsal = newest_rehearsal(store, Catalogue(store).by_digest(artefact.image.digest))
    record = notes_in(store).cutover.load()
    assert {artefact.cut_way, artefact.asked.cut, rehearsal.way, record.way} == {"offline"}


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


@pytest.mark.parametrize(
    ("release", "name"),
    [(file.parent.name, name) for name in ROLLBACK_KILLS for file in RELEASES.glob(f"*/{name}")],
)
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
