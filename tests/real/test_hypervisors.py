"""Three front-ends and three hypervisors with running VMs are upgraded together, and rolled back.

Each test starts from the result of the previous one.
"""

import json
import signal
from collections.abc import Iterator

import pytest
from tests.e2e.running import running
from tests.real.administrator import CHANGES, FAILED, REFUSED, Administrator
from tests.real.cloud import Cloud
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT, Estate, ThreeHostEstate
from tests.real.hand_built import build_zone
from tests.real.hosts import DISABLED, ON, Hosts
from tests.real.lab import LOGS, built_estate
from tests.real.packages import FIRST, HYPERVISOR_PACKAGES, LATEST, Packages
from tests.real.zone import Zone

#: Changes when a package is installed, or libvirt is restarted.
FINGERPRINT = "md5sum /var/lib/dpkg/status; systemctl show -p InvocationID libvirtd"
SABOTAGE = "/etc/apt/apt.conf.d/99-sabotage"
#: The commands are killed after these lines.
KILLED_AT = ("upgrading the packages of", "restarting libvirt on", "deploy of the canary VM")


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    with built_estate(build_zone, packages, LOGS / "test_hypervisors", ThreeHostEstate) as made:
        yield made


@pytest.fixture(scope="module")
def hosts(estate: Estate) -> Hosts:
    return Hosts(estate)


@pytest.fixture(scope="module")
def zone(estate: Estate, hosts: Hosts, pytestconfig: pytest.Config) -> Zone:
    """kvm1 has the fewest VMs, so it is the canary."""
    cloud = Cloud(estate)
    cloud.set_up(*estate.hypervisor_names)
    hosts.add_fencing_hook()
    for host in (0, 1, 1, 2, 2):
        cloud.deploy_vm(host)
    return Zone(estate, cloud, pytestconfig.stash.setdefault(FIGURES, []))


def unfolded(text: str) -> str:
    return " ".join(text.split())


def require_maintainable(zone: Zone, administrator: Administrator, hosts: Hosts) -> None:
    """Take a host offline and back, drain and restart another, and migrate its VMs back."""
    cloud, drivers = zone.cloud, hosts.drivers()
    hosts.cycle_offline(0)
    cloud.require_vms_running()
    vms = cloud.list_vms_on(2)
    administrator.onebaton("hypervisors", "upgrade", "--host", "kvm3", "--drain")
    cloud.require_migrated(vms)
    assert (len(vms) >= 2, cloud.list_vms_on(2)) == (True, [])
    hosts.restart(2)
    for vm in vms:
        cloud.migrate_vm(vm, 2)
    assert (hosts.states(), hosts.drivers(), hosts.count_fencings()) == ([ON] * 3, drivers, 0)


@pytest.mark.usefixtures("zone")
def test_the_plan_shows_the_hypervisors(administrator: Administrator):
    administrator.adopt("--version", LATEST, upgrades_hosts=True)
    administrator.accept_proposals()
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")
    administrator.onebaton("doctor")
    plan = json.loads(administrator.onebaton("plan", "--json", status=CHANGES).out)
    steps = [step["step_id"] for step in plan["steps"]]
    cut = next(number for number, step in enumerate(steps) if step.startswith("cut-over"))
    assert steps[cut - 2 : cut] == ["hypervisors:0", "hypervisors:1,2"]
    assert steps[-2:] == ["drivers:0", "drivers:1,2"]


def test_bad_input_changes_nothing(zone: Zone, administrator: Administrator, hosts: Hosts):
    def refusal(*words: str) -> str:
        return unfolded(administrator.onebaton(*words, status=REFUSED).err)

    before = hosts.on_each(FINGERPRINT)
    hosts.sh(2, "echo VERSION_ID=11 >> /etc/os-release")
    assert "does not support debian-11: on kvm3" in refusal("rollout")
    hosts.sh(2, "sed -i --follow-symlinks '$ d' /etc/os-release")
    lacking = refusal("hypervisors", "upgrade", "--version", "7.4.99")
    assert "the repository lacks the packages for kvm[1-3]" in lacking
    for reserved in ("100%", ""):
        zone.estate.call(zone.estate.vip, "one.cluster.update", 0, f'RESERVED_MEM="{reserved}"', 1)
        if reserved:
            assert "spare capacity" in refusal("hypervisors", "upgrade", "--drain")
    assert (hosts.on_each(FINGERPRINT), hosts.states()) == (before, [ON] * 3)
    assert zone.estate.containers() == []


def test_a_failed_canary_stops_the_rollout(zone: Zone, administrator: Administrator, hosts: Hosts):
    before = hosts.on_each(FINGERPRINT)
    hosts.sh(0, f"""echo 'DPkg::Pre-Install-Pkgs {{"/bin/false";}};' > {SABOTAGE}""")
    failed = unfolded(administrator.onebaton("rollout", status=FAILED).err).partition("error:")[2]
    assert "kvm1: apt exited with status 100" in failed
    assert "/bin/false" in failed
    assert hosts.on_each(FINGERPRINT)[1:] == before[1:]
    assert (hosts.states(), hosts.packages()) == ([DISABLED, ON, ON], [FIRST] * 3)
    assert zone.estate.leader() in zone.estate.addresses(HAND_BUILT)
    assert "kvm1 is out of service" in unfolded(administrator.onebaton("abort", "--yes").out)
    zone.cloud.require_vms_running()
    hosts.sh(0, f"rm {SABOTAGE}")


def test_one_rollout_upgrades_everything(zone: Zone, administrator: Administrator, hosts: Hosts):
    with zone.under_writes(f"with hypervisors to {LATEST}"):
        report = json.loads(administrator.onebaton("rollout", "--json").out)
    assert (report["alert"], hosts.states()) == ("", [ON] * 3)
    assert hosts.packages() == hosts.drivers() == [LATEST] * 3
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    zone.cloud.terminate_vm(zone.cloud.newest_vm)
    administrator.onebaton("plan")
    administrator.onebaton("hypervisors", "status")


def test_maintenance_after_the_upgrade(zone: Zone, administrator: Administrator, hosts: Hosts):
    require_maintainable(zone, administrator, hosts)


def test_roll_back(zone: Zone, administrator: Administrator, hosts: Hosts):
    with zone.under_writes("rollback with hypervisors"):
        administrator.onebaton("rollback", "--yes")
    assert (hosts.packages(), hosts.drivers()) == ([LATEST] * 3, [FIRST] * 3)
    zone.verify(HAND_BUILT, FIRST, led_by=["a", HAND_BUILT])


def test_maintenance_after_the_rollback(zone: Zone, administrator: Administrator, hosts: Hosts):
    require_maintainable(zone, administrator, hosts)


def test_killed_three_times(zone: Zone, administrator: Administrator, hosts: Hosts):
    """kvm2 was disabled by its operator. The hosts' own pin still selects the first release."""
    names = " ".join(HYPERVISOR_PACKAGES)
    hosts.on_each(f"apt-get install -q -y --allow-downgrades {names} </dev/null")
    assert hosts.packages() == [FIRST] * 3
    zone.estate.call(zone.estate.vip, "one.host.status", 1, 1)
    for line in KILLED_AT:
        with running(zone.estate.command("hypervisors", "upgrade", "--verbose")) as command:
            command.wait_for_line(line)
            command.signal(signal.SIGKILL)
            command.finish()
        assert hosts.states().count(DISABLED) == 2
    administrator.onebaton("hypervisors", "upgrade")
    assert (hosts.states(), hosts.packages()) == ([ON, DISABLED, ON], [LATEST] * 3)
    zone.cloud.require_vms_running()


def test_reboot(zone: Zone, administrator: Administrator, hosts: Hosts):
    vms = zone.cloud.list_vms_on(2)
    hosts.sh(2, "touch /run/reboot-required")
    administrator.onebaton("hypervisors", "upgrade", "--reboot")
    hosts.sh(2, "test ! -e /run/reboot-required")
    zone.cloud.require_migrated(vms)
    assert (hosts.states(), hosts.count_fencings()) == ([ON, DISABLED, ON], 0)
