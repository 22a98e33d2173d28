"""A revert is an ordinary rollout: to an older patch release, and without a package."""

import json
import re
from dataclasses import replace

import pytest
from tests.fakes.cloud import FakeCloud
from tests.fakes.desired import desired, image
from tests.fakes.hypervisors import FakeHypervisors, software, survey_of
from tests.fakes.simulated.cluster import let_die
from tests.fakes.simulated.commands import Commands, commands, simulate
from tests.fakes.simulated.hosts import SimulatedHosts
from tests.fakes.simulated.reversal import UNSUPPORTED
from tests.fakes.simulated.single import Single
from tests.fakes.simulated.tool import NEW, OLD, Tool, assert_rolled, running_zone

from onebaton.checks.cloud.baseline import Baseline, baselines
from onebaton.checks.cloud.checks import make_failure
from onebaton.checks.cloud.guard import Findings
from onebaton.checks.cloud.removed import Origins, Unit
from onebaton.core.config.load import load
from onebaton.core.model.image import Schema
from onebaton.core.model.zone import Hypervisor
from onebaton.machines.image.inputs import list_inputs

each_strategy = pytest.mark.parametrize("strategy", ["surge", "one-by-one", "swap"])
NO_VM = Findings((make_failure("canary:small", "z-b1", "it does not boot"),))
REVERT = ("version: 6.10.5", "version: 6.10.0")


@pytest.fixture
def strategy() -> str:
    return "surge"


@pytest.fixture
def cloud() -> FakeCloud:
    return FakeCloud(baseline=Baseline(ports=(443, 9100)))


@pytest.fixture
def hosts() -> FakeHypervisors:
    return FakeHypervisors()


@pytest.fixture
def before(tmp_path, monkeypatch, capsys, strategy, cloud, *, hosts) -> Commands:
    """The zone runs 6.10.0, and the repository has 6.10.5."""
    cluster = running_zone(desired(3, strategy))
    made = commands(tmp_path, cluster, monkeypatch, capsys, strategy=strategy)
    monkeypatch.undo()
    simulate(monkeypatch, cluster, {"store": made.store, "cloud": cloud, "hypervisors": hosts})
    return made


@pytest.fixture
def zone(before: Commands) -> Commands:
    """The zone runs 6.10.5, and its commit is reverted."""
    assert before.run("rollout") == 0, before.err
    before.cluster.elections.clear()
    before.edit(*REVERT)
    return before


def list_warnings(zone: Commands, *words: str) -> str:
    assert zone.run("plan", "--json", *words) == 3, zone.err
    return "\n".join(json.loads(zone.out)["warnings"])


def require_back(zone: Commands, strategy: str = "surge") -> None:
    assert zone.run("plan") == 0, zone.err
    assert_rolled(zone.cluster, desired(3, strategy, of=OLD))


def use_new_feature(zone: Commands) -> None:
    for machine in zone.cluster.machines.values():
        if machine.database is not None:
            machine.database.tables.setdefault("vm_pool", {})["7"] = UNSUPPORTED


@each_strategy
def test_an_older_patch_release_is_rolled_to_with_one_failover(zone, cloud, strategy):
    assert "never downgraded" in list_warnings(zone)
    assert zone.run("doctor") == 0, zone.out
    assert zone.run("rollout") == 0, zone.err
    assert len(zone.cluster.elections) == 1
    assert cloud.verified[-1][0].ports == (443, 9100)
    require_back(zone, strategy)


def test_newer_drivers_are_replaced_before_the_cloud_is_verified_even_without_sync(
    zone, cloud, hosts
):
    cloud.meanwhile = lambda _world: setattr(cloud, "after", Findings() if hosts.waves else NO_VM)
    hosts.old = [Hypervisor(1, "synced", "6.10.5"), Hypervisor(2, "behind", "6.8.0")]
    assert zone.run("rollout") == 0, zone.err
    assert hosts.waves == [(1,)]
    assert "could not be updated" not in zone.out


@each_strategy
def test_an_older_schema_is_refused_for_that_reason_alone(before):
    before.add_image(image("6.8.0", schema=Schema("6.8.0", "6.8.0")))
    before.edit("version: 6.10.5", "version: 6.8.0")
    before.refused("plan", naming="Set image.version to 6.10.0 again")
    assert "1 problem blocks" in before.err
    before.edit("version: 6.8.0", "version: 6.10.0")
    assert before.run("plan") == 0, before.err


def test_an_object_that_needs_the_newer_release_has_to_be_named(zone):
    use_new_feature(zone)
    zone.refused("plan", naming="--accept-loss row:vm_pool:7")
    zone.refused("rollout", "--accept-loss", "row:*", naming="VM 7")
    assert len(zone.cluster.platform.nodes()) == 3
    assert "VM 7" in list_warnings(zone, "--accept-loss", "row:vm_pool:7")
    assert zone.run("rollout", "--accept-loss", "row:vm_pool:7") == 0, zone.err
    require_back(zone)


def test_an_object_that_is_created_during_the_roll_stops_it_before_the_leader_changes(zone, cloud):
    cloud.meanwhile = lambda _world: use_new_feature(zone)
    zone.refused("rollout", naming="row:vm_pool:7")
    assert zone.cluster.elections == []


@pytest.mark.parametrize("strategy", ["swap"])
def test_the_abort_of_a_swap_searches_too_once_the_newer_patch_leads(before):
    before.killed("rollout", at="after cut_off_leader z-a1")
    before.cluster.clock.sleep(30.0)
    use_new_feature(before)
    before.refused("abort", "--yes", naming="--accept-loss row:vm_pool:7")
    assert before.run("abort", "--yes", "--accept-loss", "row:vm_pool:7") == 0, before.err
    assert_rolled(before.cluster, desired(3, "swap", of=OLD))


def follow_remedies(zone: Commands) -> None:
    """Roll out; after a refusal, try the commands that it names, in their order."""
    if zone.run("rollout") == 0:
        return
    remedy = zone.err
    for command in re.findall(r"`onebaton ([^`]+)`", " ".join(remedy.split())):
        if zone.run(*command.split()) == 0:
            break
    else:
        pytest.fail(f"{remedy}\n{zone.err}")
    assert zone.run("rollout") == 0, f"{remedy}\n{zone.err}"


@pytest.mark.parametrize(
    ("strategy", "moment"),
    [
        ("surge", "after create z-b1"),
        ("surge", "after add_server z-b2"),
        ("surge", "after stop z-a3"),
        ("surge", "after cut_off_leader z-a1"),
        ("surge", "before delete_server 0"),
        ("surge", "after destroy z-a1"),
        ("one-by-one", "after destroy z-a2"),
        ("one-by-one", "before destroy z-a1"),
        ("swap", "after destroy z-a2"),
        ("swap", "after cut_off_leader z-a1"),
        ("swap", "before load z-a1"),
    ],
)
def test_a_revert_during_the_rollout_of_the_newer_patch_leads_back(before, strategy, moment):
    before.killed("rollout", at=moment)
    before.cluster.clock.sleep(30.0)
    before.edit(*REVERT)
    follow_remedies(before)
    require_back(before, strategy)


@each_strategy
def test_a_patch_that_fails_its_checks_is_reverted_with_new_machines(before, cloud, strategy):
    def verify_by_release(world) -> None:
        cloud.after = Findings() if world.leader.version == OLD.version else NO_VM

    machines = {node.instance for node in before.cluster.platform.nodes()}
    cloud.meanwhile = verify_by_release
    assert before.run("rollout") == 1
    before.edit(*REVERT)
    if strategy != "swap":
        before.killed("rollout", at="after destroy z-a1")
    assert before.run("rollout") == 0, before.err
    assert machines.isdisjoint(node.instance for node in before.cluster.platform.nodes())
    assert baselines(before.store).load().is_verified
    require_back(before, strategy)


@pytest.mark.parametrize("death", [None, "after install"])
def test_the_hypervisors_get_the_older_drivers_and_keep_their_packages(death):
    hosts = SimulatedHosts(running_zone(desired(3)), 3)
    newer = Tool(hosts.cluster, desired(3), hosts=hosts, host_settings={})
    older = replace(newer, desired=desired(3, of=OLD))
    if death:
        replace(newer, hosts=None).roll()
        assert let_die(hosts.cluster, newer.upgrade_hosts, death)
    else:
        newer.roll()
    packages = hosts.of_all("packages")
    assert NEW.version in packages
    older.roll()
    assert hosts.of_all("packages") == packages
    assert {*hosts.of_all("drivers")} == {OLD.version}
    assert {*hosts.of_all("state")} == {"on"}


def test_a_reviewed_plan_goes_back_with_the_hypervisors(tmp_path, monkeypatch, capsys):
    hosts = SimulatedHosts(running_zone(desired(3)), 3)
    zone = commands(tmp_path, hosts.cluster, monkeypatch, capsys)
    monkeypatch.undo()
    simulate(monkeypatch, zone.cluster, {"store": zone.store, **hosts.ports})
    zone.edit("rollout:", "hypervisors: {upgrade: true}\nrollout:")
    assert zone.run("rollout") == 0, zone.err
    zone.edit(*REVERT)
    zone.planned()
    planned = [step["id"] for step in json.loads(zone.plan.read_text())["plan"]["steps"]]
    assert zone.run("rollout", "--plan", str(zone.plan)) == 0, zone.err
    numbers = re.findall(r"\[(\d+)/(\d+)\] (?!done)", zone.err)
    assert numbers == [(f"{n + 1}", f"{len(planned)}") for n in range(len(planned))]
    assert planned[-1].startswith("destroy:")
    assert {*hosts.of_all("packages")} == {NEW.version}
    assert {*hosts.of_all("drivers"), *hosts.of_all("agent")} == {OLD.version}
    assert zone.run("hypervisors status") == 0, zone.out
    require_back(zone)


def test_a_single_front_end_goes_back_by_a_cut_over():
    case = Single(is_solo=False, size=1, changes_schema=False)
    tool = Tool(case.build(), case.goal)
    tool.roll()
    tool.finalize()
    rehearsal = replace(case.goal.cut.rehearsal, image_digest=OLD.digest)
    older = replace(case.goal, image=OLD, cut=replace(case.goal.cut, rehearsal=rehearsal))
    Tool(tool.cluster, older).roll()
    assert tool.observe().leader.version == OLD.version != case.goal.image.version


# What the commit removes

EXPORTER, UNIT = "prometheus-node-exporter", "prometheus-node-exporter.service"
BAKED = f"inventory:\n  baked: [package:{EXPORTER}]\n"
WITH_IT = Origins(
    {9100: UNIT},
    {UNIT: Unit(f"/lib/systemd/system/{UNIT}", EXPORTER, True, True, True)},
    frozenset({EXPORTER}),
)


def bake(zone: Commands, name: str, *packages: str) -> None:
    baked = replace(
        NEW, name=name, digest=f"sha256:{name}", built_at=f"2099-01-0{len(name)}T00:00Z"
    )
    zone.cluster.take_in(baked)
    baked = replace(baked, platform="fake")
    zone.catalogue.add(baked, packages=dict.fromkeys(("opennebula", *packages), "1"))
    zone.catalogue.add_inputs(baked, list_inputs(load(zone.config)))


@pytest.fixture
def reverted(before: Commands, cloud: FakeCloud) -> Commands:
    """The nodes have a package with a service, which the repository has removed."""
    before.edit("ssh:", f"{BAKED}ssh:")
    bake(before, "a", EXPORTER)
    assert before.run("rollout") == 0, before.err
    before.edit(BAKED, "")
    bake(before, "ab")
    old = {node.spec.name for node in before.cluster.platform.nodes()}
    cloud.origins = lambda name: WITH_IT if name in old else Origins()
    cloud.before = Findings((make_failure("port:9100", "z-a1", "nothing listens"),))
    return before


def test_a_removed_package_takes_its_port_out_of_every_check(reverted, cloud):
    assert f"port 9100 of {UNIT} goes with the package {EXPORTER}" in list_warnings(reverted)
    assert reverted.run("rollout", "--until", "provisioned") == 0, reverted.err
    assert reverted.run("rollout") == 0, reverted.err
    assert reverted.run("verify") == 0, reverted.err
    assert [baseline.ports for baseline, _ in cloud.verified[-2:]] == [(443,), (443,)]


def test_a_service_that_the_new_image_still_has_is_required(reverted, cloud):
    failed = Origins(units={UNIT: replace(WITH_IT.units[UNIT], is_active=False)})
    origins = cloud.origins
    cloud.origins = lambda name: origins(name) if origins(name).ports else failed
    reverted.refused("rollout", naming="port:9100")


def test_a_service_that_was_added_by_hand_is_required(reverted, cloud):
    own = replace(WITH_IT, units={UNIT: Unit(f"/etc/systemd/system/{UNIT}", is_wanted=True)})
    origins = cloud.origins
    cloud.origins = lambda name: own if origins(name).ports else Origins()
    reverted.refused("rollout", naming="port:9100")


def test_a_declared_port_of_a_removed_package_refuses_the_plan(reverted):
    reverted.edit("ssh:", "inventory:\n  declared: {ports: [9100]}\nssh:")
    reverted.refused("plan", naming="inventory.declared.ports")


def test_a_hook_whose_script_is_removed_refuses_the_plan(before, cloud):
    script = before.folder / "opennebula/var/lib/one/remotes/hooks/bill.sh"
    script.parent.mkdir(parents=True)
    script.write_text("#!/bin/sh\n")
    script.chmod(0o755)
    assert before.run("rollout") == 0, before.err
    script.unlink()
    cloud.hooks = {"billing": "/var/lib/one/remotes/hooks/bill.sh"}
    before.refused("plan", naming="hook:billing")
    cloud.hooks = {}
    assert before.run("rollout") == 0, before.err


DATASTORE = "/var/lib/one/datastores/103"
MOUNT = "    mounts: [{source: 'nas.example.org:/one', path: /mnt/second}]\n"
LINK = f"    links: [{{path: {DATASTORE}, target: /mnt/second/one}}]\n"
DECLARED = f"inventory:\n  declared:\n    hosts: [192.0.2.9 kvm9]\n{MOUNT}{LINK}"


@pytest.mark.parametrize(
    ("old", "new", "status"),
    [
        (MOUNT + LINK, "", 4),
        (MOUNT, "", 4),
        (LINK, "", 4),
        ("/mnt/second", "/mnt/renamed", 3),
        ("    hosts: [192.0.2.9 kvm9]\n", "", 3),
    ],
    ids=["both", "the mount", "the link", "a new name", "something else"],
)
def test_images_whose_storage_is_removed_refuse_the_plan(before, cloud, old, new, status):
    before.edit("ssh:", f"{DECLARED}ssh:")
    assert before.run("rollout") == 0, before.err
    before.edit(old, new)
    assert before.run("plan") == 3, before.err
    cloud.images = {"103": (DATASTORE, "/mnt/second/one"), "1": ("/var/lib/one/1",) * 2}
    assert before.run("plan") == status, before.err
    assert before.run("plan", "--accept-loss", "datastore:103") == 3, before.err


def test_a_firewall_that_is_removed_is_not_compared(before, cloud):
    firewall = "inventory:\n  declared: {firewall: [22/tcp, 2633/tcp]}\n"
    before.edit("ssh:", f"{firewall}ssh:")
    assert before.run("rollout") == 0, before.err
    before.edit(firewall, "")
    cloud.before = Findings((replace(make_failure("exposed:25", "z-a1", ""), id="firewall:input"),))
    assert before.run("rollout") == 0, before.err


# What a plan foresees


def test_a_canary_without_its_template_refuses_the_plan(before, cloud):
    before.edit("ssh:", "verify: {template: small}\nssh:")
    cloud.templates = 0
    before.refused("plan", naming="verify.template")
    assert before.run("plan", "--accept-loss", "canary:small") == 3, before.err


def test_drivers_that_a_sync_would_break_refuse_the_plan(before, cloud):
    before.add_image(image("7.0.0"))
    before.edit("version: 6.10.5", "version: 7.0.0")
    cloud.found = survey_of(kvm1=software(node="6.10.0"), kvm2=software(node="7.0.0"))
    assert before.run("plan") == 3, before.err
    before.edit("  probe:", "  hypervisors: {sync: true}\n  probe:")
    before.refused("plan", naming="drivers:kvm1")
    assert "kvm2" not in before.err
