"""When a rollout checks the cloud, and what a failure stops. The checks themselves are faked."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired
from tests.fakes.simulated.commands import Commands, commands, simulate, wired
from tests.fakes.simulated.context import make_folder
from tests.fakes.simulated.cutover import goal_of
from tests.fakes.simulated.cutover import zone as zone_to_cut
from tests.fakes.simulated.tool import Tool, assert_rolled, running_zone
from tests.fakes.store import MemoryStore

from onebaton.checks.cloud.baseline import Baseline, baselines
from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.guard import Findings
from onebaton.core.model.facts import ConfigChange
from onebaton.core.model.world import World
from onebaton.core.views import GapRow
from onebaton.main import main
from onebaton.output.report import kept
from onebaton.upgrade.adoption.item import Item

NO_LOGIN = Findings((make_failure("hypervisor:kvm1", "z-b1", "Could not resolve hostname"),))
NO_PORT = Findings((make_failure("port:443", "z-b1", "nothing listens"),))
WORKS = Findings(checked=("2 ports answer",))
OLD, NEW = ["z-a1", "z-a2", "z-a3"], ["z-b1", "z-b2", "z-b3"]


@pytest.fixture
def cloud() -> FakeCloud:
    return FakeCloud(baseline=Baseline(ports=(443,)), after=WORKS)


@pytest.fixture
def make_zone(tmp_path: Path, monkeypatch, capsys, cloud):
    def make(strategy: str = "surge", *, own: bool = True, **there: object) -> Commands:
        cluster = running_zone(desired(3, strategy), own=own)
        made = commands(tmp_path, cluster, monkeypatch, capsys, strategy=strategy)
        monkeypatch.undo()
        simulate(monkeypatch, cluster, {"store": made.store, "cloud": cloud, **there})
        return made

    return make


def nodes(zone: Commands) -> list[str]:
    return [node.spec.name for node in zone.cluster.platform.nodes()]


def servers(zone: Commands) -> list[str]:
    return sorted(server.name for server in zone.cluster.servers.values())


def first_line(zone: Commands) -> str:
    zone.cluster.clock.sleep(2.0)
    assert zone.run("report", "last", "--format", "md") == 0
    return zone.out.partition("\n")[0]


@pytest.mark.parametrize("strategy", ["surge", "one-by-one"])
def test_a_failure_before_stops_each_run_until_it_is_repaired(make_zone, cloud, strategy):
    zone, cloud.before = make_zone(strategy), NO_LOGIN
    for _ in range(2):
        zone.refused("rollout", naming="hypervisor:kvm1")
        assert "inventory.declared.hosts" in zone.err
        assert (servers(zone), zone.cluster.elections) == (OLD, [])
        zone.cluster.clock.sleep(2.0)
    cloud.before, cloud.compared = Findings(), []
    assert zone.run("rollout") == 0, zone.err
    assert sorted(name for names in cloud.compared for name in names) == NEW
    assert_rolled(zone.cluster, desired(3, strategy))


def test_a_swap_stops_after_its_first_machine(make_zone, cloud):
    zone, cloud.before = make_zone("swap"), NO_LOGIN
    zone.refused("rollout", naming="hypervisor:kvm1")
    assert [len(names) for names in cloud.compared] == [1]
    assert len(zone.cluster.raft.oneds) == 3, "no server was left down"
    assert zone.cluster.elections == []


def test_the_stage_provisioned_ends_with_the_comparison(make_zone, cloud):
    zone, cloud.before = make_zone(), NO_LOGIN
    zone.refused("rollout", "--until", "provisioned", naming="hypervisor:kvm1")


def test_a_failure_afterwards_keeps_the_old_machines_and_leads_the_report(make_zone, cloud):
    zone, cloud.after = make_zone(), NO_PORT
    for _ in range(2):
        assert zone.run("rollout") == 1, zone.err
        assert (servers(zone), nodes(zone)) == (NEW, OLD + NEW)
        assert first_line(zone).startswith("# zone z: the cloud does not work: port 443 does not")
    cloud.after = WORKS
    assert zone.run("rollout") == 0, zone.err
    assert nodes(zone) == NEW
    assert "2 ports answer" in first_line(zone)
    assert {(baseline.ports, strict) for baseline, strict in cloud.verified} == {((443,), False)}


def test_a_failed_verification_is_repeated_although_no_step_is_left(make_zone, cloud):
    zone = make_zone(own=False)

    def fail_at_the_end(world: World) -> None:
        is_last = len(world.members) == 3 and all(m.node for m in world.members)
        cloud.after = NO_PORT if is_last else WORKS

    cloud.meanwhile = fail_at_the_end
    for _ in range(2):
        assert zone.run("rollout") == 1, zone.err
        zone.cluster.clock.sleep(2.0)
    cloud.meanwhile, cloud.after = lambda _world: None, WORKS
    assert zone.run("rollout") == 0, zone.err
    count = len(cloud.verified)
    zone.cluster.clock.sleep(2.0)
    assert zone.run("rollout") == 0, zone.err
    assert len(cloud.verified) == count


def test_verify_asks_for_everything_and_says_what_it_checked(make_zone, cloud):
    zone = make_zone()
    assert zone.run("verify") == 0, zone.err
    assert zone.out.startswith("zone z: 2 ports answer")
    cloud.after = NO_PORT
    assert zone.run("verify", "--json") == 1
    assert json.loads(zone.out)["ending"] == "failed"
    assert [strict for _, strict in cloud.verified] == [True, True]


def test_a_replaced_node_is_introduced_to_the_hypervisors(make_zone, cloud):
    zone, cloud.before = make_zone(), NO_LOGIN
    assert zone.run("replace", "z-a2", "--yes") == 0, zone.err
    assert "z-a2" in cloud.compared[0]
    assert "hypervisor:kvm1" in zone.out


@pytest.mark.parametrize(("own", "status"), [(True, 3), (False, 4)])
def test_an_item_without_a_fate_blocks_only_a_foreign_zone(make_zone, *, own, status):
    job = Item("/etc/cron.d/purge", "added file", "baked", servers=("z-a1", "one-1"))
    zone = make_zone(own=own, added=[job])
    assert zone.run("plan") == status
    assert job.id in zone.out + zone.err
    assert zone.run("plan", "--accept-loss", "/etc/cron.d") == 3


@pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
@pytest.mark.parametrize("stage", ["provisioned", "joined"])
def test_what_changes_in_a_pause_is_on_all_new_servers(make_zone, cloud, stage, strategy):
    zone, changes = make_zone(strategy), (ConfigChange("/etc/one/oned.conf", "VNC_PORTS"),)
    machines = zone.cluster.machines
    assert zone.run("rollout", "--until", stage) == 0, zone.err
    for name in machines.keys() & OLD:
        machines[name].changes = changes
    zone.cluster.clock.sleep(3600.0)
    cloud.compared.clear()
    assert zone.run("rollout") == 0, zone.err
    new = [machines[name] for name in servers(zone)]
    assert [(machine.changes, machine.is_outdated) for machine in new] == [(changes, False)] * 3
    assert {name for names in cloud.compared for name in names} >= {*servers(zone)} - {OLD[0]}
    assert len(zone.cluster.elections) == 1


def test_new_servers_are_restarted_before_old_ones_are_retired(make_zone):
    cluster = (zone := make_zone()).cluster
    assert zone.run("rollout", "--until", "joined") == 0, zone.err
    cluster.machines[cluster.leader.machine].changes = (ConfigChange("/etc/one/a", "added"),)
    cluster.clock.sleep(3600.0)
    assert zone.run("rollout", "--json") == 0, zone.err
    steps = [step["what"].split()[0] for step in json.loads(zone.out)["steps"]]
    assert steps[:4] == ["restart"] * 3 + ["retire"]
    assert_rolled(cluster, desired(3))


def test_an_item_that_is_added_in_a_pause_stops_the_hand_over(make_zone):
    items = []
    zone = make_zone(added=items)
    assert zone.run("rollout", "--until", "joined") == 0, zone.err
    items.append(Item("/usr/local/bin/purge", "added file", "baked", servers=tuple(OLD)))
    zone.refused("rollout", naming="/usr/local/bin/purge")
    assert zone.cluster.elections == []
    assert zone.run("rollout", "--accept-loss", "/usr/local/bin/purge") == 0, zone.err
    assert servers(zone) == NEW


def test_a_cut_over_is_not_final_before_its_cloud_has_worked(tmp_path, cloud, capsys):
    goal, store = goal_of(), MemoryStore()
    cluster = zone_to_cut(goal)
    Tool(cluster, goal).roll()
    baselines(store).save(Baseline(digest=goal.image.digest))
    words = ["finalize", "--yes", "-c", str(make_folder(tmp_path / "z"))]
    with wired(cluster, store, cloud=cloud):
        cloud.after = NO_PORT
        assert main(words) == 1
        assert "`onebaton rollback` restores them" in " ".join(capsys.readouterr().err.split())
        assert len(cluster.platform.nodes()) == 6
        cloud.after = WORKS
        assert main(words) == 0
        assert len(cluster.platform.nodes()) == 3


def test_a_failed_run_ends_with_the_state_and_a_resumed_one_has_all_gaps(make_zone, cloud):
    zone, cloud.after = make_zone(), NO_PORT
    assert zone.run("rollout") == 1
    assert "zone z serves with OpenNebula 6.10.5, " in " ".join(zone.err.splitlines()[-2:])
    first = kept.load(zone.store, kept.newest_run(zone.store))
    kept.keep(zone.store, replace(first, gaps=(GapRow("VIP", "write", 9.5, 1.0, 10.5, 9, 1),)))
    cloud.after = WORKS
    zone.cluster.clock.sleep(2.0)
    assert zone.run("rollout") == 0, zone.err
    assert "write downtime 9.5 s" in (line := first_line(zone))
    assert "no election" not in line


@pytest.mark.parametrize(
    ("recorded", "ports"), [("", (443,)), ("6.10.0", (443,)), ("6.10.5", (443,)), ("7.4.0", ())]
)
def test_verify_expects_what_the_release_that_serves_offers(make_zone, cloud, recorded, ports):
    zone = make_zone()
    baselines(zone.store).save(Baseline(ports=(443, 2634), release=recorded))
    assert zone.run("verify") == 0, zone.err
    assert cloud.verified[-1][0].ports == ports
