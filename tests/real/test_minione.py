"""One machine as miniONE installs it, with a running VM, is upgraded without any preparation.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator
from xml.etree import ElementTree as ET

import pytest
from tests.real.administrator import Administrator
from tests.real.cloud import set_up_like_minione
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT, Estate, OneMachineEstate
from tests.real.hand_built import build_like_minione
from tests.real.hosts import Hosts
from tests.real.lab import LOGS, built_estate
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    logs = LOGS / "test_minione"
    with built_estate(build_like_minione, packages, logs, OneMachineEstate) as made:
        yield made


@pytest.fixture(scope="module")
def zone(estate: Estate, pytestconfig: pytest.Config) -> Zone:
    cloud = set_up_like_minione(estate)
    cloud.deploy_vm()
    return Zone(estate, cloud, pytestconfig.stash.setdefault(FIGURES, []))


def test_adopt(zone: Zone, administrator: Administrator):
    zone.cloud.require_working()
    adopted = " ".join(administrator.adopt("--version", LATEST, upgrades_hosts=True).out.split())
    assert "not taken over" not in adopted
    assert "is a hypervisor too, and stays one" in adopted
    administrator.accept_proposals()
    # The lab expects its nodes at fixed addresses.
    with administrator.edit() as settings:
        settings["zone"]["vip"]["address"] = f"{zone.estate.vips[0]}/24"
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")
    administrator.onebaton("doctor")


def test_cut_over(zone: Zone, administrator: Administrator):
    estate = zone.estate
    administrator.onebaton("rollout", "--until", "provisioned")
    estate.own_address = ""  # the clients move
    with zone.under_writes(f"miniONE to {LATEST}"):
        administrator.onebaton("rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    zone.last_on_old_schema = zone.leaderships[0]
    host = ET.fromstring(estate.call(estate.vip, "one.host.info", 0, False))
    assert host.findtext("NAME") == estate.hypervisor
    zone.cloud.create_image("made-by-a-new-node")


def test_the_old_front_end_keeps_its_packages_and_drivers(zone: Zone, administrator: Administrator):
    hosts = Hosts(zone.estate)
    hosts.cycle_offline(0)
    assert hosts.packages() == hosts.drivers() == [FIRST]
    zone.cloud.require_vms_running()
    assert "must wait for `onebaton finalize`" in administrator.onebaton("status").out


def test_roll_back(zone: Zone, administrator: Administrator):
    zone.roll_back_to_single(administrator)


def test_finalize_upgrades_the_old_front_end(zone: Zone, administrator: Administrator):
    hosts = Hosts(zone.estate)
    administrator.onebaton("abort", "--yes")
    with zone.under_writes("miniONE again, and finalize"):
        administrator.onebaton("rollout")
        administrator.onebaton("finalize", "--yes")
    hosts.cycle_offline(0)
    assert hosts.packages() == hosts.drivers() == [LATEST]
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    assert "cannot run the drivers" not in administrator.onebaton("status").out
