"""One machine as miniONE installs it, with a running VM, hosts its own successor.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator
from xml.etree import ElementTree as ET

import pytest
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.cloud import set_up_like_minione
from tests.real.conftest import FIGURES
from tests.real.downloads import downloading
from tests.real.estate import HAND_BUILT, Estate
from tests.real.hand_built import build_like_minione
from tests.real.hosts import Hosts
from tests.real.lab import LOGS, built_estate
from tests.real.on_files.using import wait_for_new_leader
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone

CLONES = "10.201.89.0/28"


class OneMachineEstate(Estate):
    hypervisor_names = ("fe1",)
    hosts_nodes = True


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    logs = LOGS / "test_minione"
    with built_estate(build_like_minione, packages, logs, OneMachineEstate) as made:
        yield made.resized(1)


@pytest.fixture(scope="module")
def zone(estate: Estate, pytestconfig: pytest.Config) -> Zone:
    estate.run_script(estate.own_address, "install_nodejs.sh")
    cloud = set_up_like_minione(estate)
    cloud.deploy_vm()
    return Zone(estate, cloud, pytestconfig.stash.setdefault(FIGURES, []))


def hand_download_over(estate: Estate, administrator: Administrator, *words: str) -> None:
    """Run a command that changes the leader, while a driver downloads an image."""
    former = estate.leader()
    with downloading(estate, words[0]) as download, administrator.running(*words) as command:
        wait_for_new_leader(estate, former, command)
        download.release()
        outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
    assert outcome.status == 0, outcome.err
    note = f"handed over: image {download.image} ({words[0]}) LOCKED: its driver succeeded"
    assert note in " ".join(outcome.out.split())
    download.require_complete(estate.hypervisor)


def test_adopt(zone: Zone, administrator: Administrator):
    estate = zone.estate
    zone.cloud.require_working()
    administrator.install_podman(estate.own_address)
    adopted = " ".join(administrator.adopt("--version", LATEST, upgrades_hosts=True).out.split())
    assert "not taken over" not in adopted
    assert "is a hypervisor too, and stays one" in adopted
    administrator.accept_proposals()
    assert "package:podman" not in administrator.config.read_text()
    with administrator.edit() as settings:
        assert settings["platform"]["hosts"] == [estate.own_address]
        assert settings["zone"]["size"] == 1
        settings["clones"] = {"subnets": [CLONES]}
        # The lab expects its nodes at fixed addresses.
        settings["zone"]["vip"]["address"] = f"{estate.vips[0]}/24"
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")
    administrator.onebaton("doctor")


def test_cut_over(zone: Zone, administrator: Administrator):
    estate = zone.estate
    administrator.onebaton("rollout", "--until", "held")
    estate.own_address = ""  # the clients move
    with zone.under_writes(f"miniONE to {LATEST}"):
        hand_download_over(estate, administrator, "rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    host = ET.fromstring(estate.call(estate.vip, "one.host.info", 0, False))
    assert host.findtext("NAME") == estate.hypervisor
    zone.cloud.create_image("made-by-a-new-node")


def test_the_old_front_end_keeps_its_packages_and_drivers(zone: Zone, administrator: Administrator):
    hosts = Hosts(zone.estate)
    hosts.cycle_offline(0)
    assert hosts.packages() == hosts.drivers() == [FIRST]
    zone.cloud.require_vms_running()
    assert "must wait for `onebaton finalize`" in administrator.onebaton("status", status=1).out


def test_roll_back(zone: Zone, administrator: Administrator):
    with zone.under_writes("rollback to miniONE"):
        hand_download_over(zone.estate, administrator, "rollback", "--yes")
    zone.verify_single(led_by=["a", HAND_BUILT])


def test_finalize_upgrades_the_old_front_end(zone: Zone, administrator: Administrator):
    hosts = Hosts(zone.estate)
    administrator.onebaton("abort", "--yes")
    with zone.under_writes("miniONE again, and finalize"):
        administrator.onebaton("rollout")
        administrator.onebaton("finalize", "--yes")
    hosts.cycle_offline(0)
    assert hosts.packages() == hosts.drivers() == [LATEST]
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    # That check has booted a VM with a NIC, with the new drivers.
    assert zone.estate.sh(zone.estate.hypervisor, "find /var/tmp/one -name firecracker") == ""
    assert "cannot run the drivers" not in administrator.onebaton("status").out
    with administrator.edit() as settings:
        del settings["zone"]["single_server"]


def test_node_js_has_not_held_the_hypervisor_back(zone: Zone, packages: Packages):
    estate = zone.estate
    if not packages.has_nodejs:
        pytest.skip("the conflict needs the vendor's Node.js")
    states = "dpkg-query -Wf '${db:Status-Status} ' nodejs-doc opennebula opennebula-fireedge"
    assert estate.sh(estate.hypervisor, states).split() == [*["installed"] * 2, "config-files"]


def test_back_up_and_drill(zone: Zone, administrator: Administrator):
    with zone.under_writes("backup and drill"):
        administrator.onebaton("backup")
        administrator.onebaton("drill")
    zone.verify("a", LATEST, led_by=["a"])


def test_restore(zone: Zone, administrator: Administrator):
    estate = zone.estate
    administrator.onebaton("backup", "--log")
    estate.sh(estate.addresses(HAND_BUILT)[0], f"podman rm --force --time 0 {estate.name}-a1")
    with zone.under_writes("restore on the host", is_down=True):
        administrator.onebaton("restore", "--yes")
    zone.verify("a", LATEST, led_by=["a"])
