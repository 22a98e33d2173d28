"""Record what a release offers and writes, for ``test_releases.py``. Recordings are never changed.

In a checkout of the release::

    RELEASE=$(git rev-parse --short HEAD) pytest tests/simulation/record_release.py
"""

import contextlib
import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands, die, simulate
from tests.fakes.simulated.cutover import NEXT
from tests.fakes.simulated.drivers import UNKNOWN_DRIVERS
from tests.fakes.simulated.federation import OTHER, OTHER_ZONES
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.single import Single
from tests.fakes.simulated.tool import Tool, running_zone
from tests.fakes.store import notes_in
from tests.simulation.interface import read_interface
from tests.simulation.podman_hosts import run_module, use_podman_hosts
from tests.simulation.test_plans import rehearse

from onebaton import main
from onebaton.checks.cloud.baseline import Baseline


@pytest.fixture
def release() -> Path:
    directory = Path(__file__).parent / "releases" / os.environ["RELEASE"]
    directory.mkdir(parents=True, exist_ok=True)
    return directory


@pytest.fixture
def zone(tmp_path: Path, monkeypatch, capsys) -> Iterator[Commands]:
    """Its paths are relative, because a plan's digest covers the commands that the plan advises."""
    with contextlib.chdir(tmp_path):
        yield commands(Path(), running_zone(desired(3), leader=1), monkeypatch, capsys)


def keep(zone: Commands, file: Path) -> None:
    state = {key: content.decode() for key, content in zone.store.content.items()}
    # The lock names this machine, and the pages of a report are for people.
    state = {
        k: v for k, v in state.items() if k != "lock.json" and not k.endswith((".html", ".md"))
    }
    text = json.dumps({"plan": zone.plan.read_text(), "state": state}, indent=1)
    file.write_text(text.replace(str(zone.folder.absolute()), "FOLDER") + "\n")


def test_interface(release: Path):
    lines = sorted(read_interface())
    assert lines
    (release / "interface.txt").write_text("\n".join(lines) + "\n")


@pytest.mark.parametrize("platform", ["podman", "aws", "kvm", "module"])
@pytest.mark.parametrize("form", ["short", "full"])
def test_init(release: Path, tmp_path: Path, monkeypatch, platform: str, form: str):
    monkeypatch.chdir(tmp_path)
    assert main.main(["init", "--platform", platform, *(["--full"] if form == "full" else [])]) == 0
    (release / f"{platform}-{form}.yaml").write_text((tmp_path / "cluster.yaml").read_text())
    if platform == "module":
        (release / "module").mkdir(exist_ok=True)
        (release / "module" / "main.tf").write_text((tmp_path / "module" / "main.tf").read_text())


def test_roll(release: Path, zone: Commands):
    zone.planned()
    zone.killed("rollout", "--plan", str(zone.plan), at="after add_server z-b2")
    keep(zone, release / "roll-interrupted.json")


def cut_over(zone: Commands) -> None:
    zone.add_image(NEXT)
    zone.edit("version: 6.10.5", "version: 7.4.0")
    rehearse(zone)
    zone.planned("--accept-loss", "document_pool")
    assert zone.run("rollout", "--plan", str(zone.plan)) == 0, zone.err


def test_cut_over(release: Path, zone: Commands):
    cut_over(zone)
    notes_in(zone.store).cutover.save(zone.cluster.cutover_note.load())
    keep(zone, release / "cut-over-done.json")


def test_cloud_baseline(release: Path, zone: Commands, monkeypatch):
    baseline = Baseline((("hypervisor:kvm1", "z-a2"),), (443, 2474), (443,), ("kvm1",))
    monkeypatch.undo()
    simulate(
        monkeypatch, zone.cluster, {"store": zone.store, "cloud": FakeCloud(baseline=baseline)}
    )
    zone.planned()
    zone.killed("rollout", at="after add_server z-b2")
    assert "cloud.json" in zone.store.content
    keep(zone, release / "cloud-baseline.json")


def test_single_front_end(release: Path, zone: Commands):
    single = Single()
    cluster = single.build()
    Tool(cluster, single.goal).roll()
    zone.plan.write_text("")
    notes_in(zone.store).cutover.save(cluster.cutover_note.load())
    keep(zone, release / "single-cut-over-done.json")


def add_hypervisors(zone: Commands, monkeypatch) -> SimulatedHosts:
    hosts = SimulatedHosts(zone.cluster, 3)
    monkeypatch.undo()
    simulate(monkeypatch, zone.cluster, {"store": zone.store, **hosts.ports})
    zone.edit("rollout:", "hypervisors: {upgrade: true}\nrollout:")
    return hosts


def test_hypervisors(release: Path, zone: Commands, monkeypatch):
    add_hypervisors(zone, monkeypatch)
    assert zone.run("hypervisors plan", "--out", str(zone.plan)) == 3, zone.err
    zone.killed("hypervisors upgrade", "--plan", str(zone.plan), at="after install kvm1")
    keep(zone, release / "hypervisors-interrupted.json")


def federate(zone: Commands, monkeypatch) -> None:
    OTHER_ZONES["slave"](zone.cluster)
    monkeypatch.undo()
    simulate(monkeypatch, zone.cluster, {"store": zone.store})
    zone.cluster.clock.sleep(5.0)
    zone.edit("  size:", f"  id: 100\n  federation: {{role: slave, master: '{OTHER}'}}\n  size:")


def test_federation(release: Path, zone: Commands, monkeypatch):
    federate(zone, monkeypatch)
    zone.planned()
    zone.killed("rollout", "--plan", str(zone.plan), at="after add_server z-b2")
    keep(zone, release / "slave-roll-interrupted.json")


def test_podman_hosts(release: Path, zone: Commands):
    use_podman_hosts(zone)
    zone.planned()
    zone.killed("rollout", "--plan", str(zone.plan), at="after add_server z-b2")
    keep(zone, release / "podman-hosts-roll-interrupted.json")
    (release / "podman-hosts.yaml").write_text(zone.config.read_text())


def test_terraform_state_with_podman_hosts(release: Path, tmp_path: Path):
    done = run_module(tmp_path, "apply", "-auto-approve")
    assert done.returncode == 0, done.stderr
    (release / "podman-hosts.tfstate").write_text((tmp_path / "terraform.tfstate").read_text())


def interrupt_recovery(zone: Commands) -> None:
    """A roll aborts two operations, and is killed just before it requests the backup again."""

    def look(point: str) -> None:
        if point.startswith("before cut_off_leader"):
            for kind in ("prolog", "backup"):
                zone.cluster.cloud.begin(kind, 8.0, outlives=False)
        elif point.startswith("before vm.backup"):
            die()

    zone.planned()
    zone.cluster.at_point = look
    zone.cluster.drivers.examination = UNKNOWN_DRIVERS
    zone.killed("rollout")


def test_operations(release: Path, zone: Commands):
    interrupt_recovery(zone)
    assert "recovery.json" in zone.store.content
    keep(zone, release / "recovery-interrupted.json")


#: Where a rollback is killed, by the name of its recording.
ROLLBACK_KILLS = {
    "rollback-exchanging.json": "after activate z-a1",
    "rollback-starting.json": "after start z-a2",
}


@pytest.mark.parametrize("name", ROLLBACK_KILLS)
def test_interrupted_rollback(release: Path, zone: Commands, name: str):
    cut_over(zone)
    zone.killed("rollback", "--yes", at=ROLLBACK_KILLS[name])
    notes_in(zone.store).cutover.save(zone.cluster.cutover_note.load())
    keep(zone, release / name)


def roll_back_by_plan(zone: Commands) -> None:
    cut_over(zone)
    zone.edit("version: 7.4.0", "version: 6.10.0")
    zone.planned()
    assert zone.run("rollout", "--plan", str(zone.plan)) == 0, zone.err


def test_finished_rollback(release: Path, zone: Commands):
    roll_back_by_plan(zone)
    keep(zone, release / "rollback-done.json")
