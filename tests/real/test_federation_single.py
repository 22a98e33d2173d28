"""A federation of two single front-ends is upgraded, and each zone gets a new endpoint.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator
from functools import partial
from xml.etree import ElementTree as ET

import pytest
from tests.real import federated
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT
from tests.real.federated import EAST, WEST, MasterEstate, SlaveEstate
from tests.real.federation import EARLY_USER, Federation, Site, built_site
from tests.real.lab import LOGS
from tests.real.packages import LATEST, Packages


@pytest.fixture(scope="module")
def federation(packages: Packages, pytestconfig: pytest.Config) -> Iterator[Federation]:
    figures = pytestconfig.stash.setdefault(FIGURES, [])
    site = partial(built_site, packages, LOGS / "test_federation_single", figures)
    with site(build=federated.build_single_master, kind=MasterEstate, place=EAST) as master:
        build = partial(federated.build_single_slave, master.estate)
        with site(build=build, kind=SlaveEstate, place=WEST) as slave:
            yield Federation(master, slave)


def vip_of(site: Site) -> str:
    return site.estate.endpoint(site.estate.vips[0])


def test_adopt(federation: Federation):
    federation.create_user(federation.master, EARLY_USER)
    federation.write_every_kind()
    federation.master.zone.estate = federation.master.estate.resized(1)
    for site in (federation.master, federation.slave):
        site.adopt()
        site.administrator.choose_release(LATEST)
        with site.administrator.edit() as settings:
            settings["zone"]["size"] = site.estate.size
            settings["zone"]["vip"]["address"] = f"{site.estate.vips[0]}/24"
        site.bake()
        site.onebaton("rehearse")


def test_each_zone_gets_its_virtual_ip_first(federation: Federation):
    master, slave = federation.master, federation.slave
    assert f"Set its MASTER_ONED to {vip_of(master)}" in master.refusal("rollout")
    assert "zone east does not call this zone's virtual IP" in slave.refusal("rollout")
    federation.require_in_sync()
    zones = ET.fromstring(master.call("zonepool.info"))
    assert zones.findtext("ZONE[NAME='west']/TEMPLATE/ENDPOINT") == vip_of(slave)
    for site in (master, slave):
        assert site.estate.containers() == []
        site.estate.own_address = ""  # the clients move
    with slave.administrator.edit() as settings:
        settings["zone"]["federation"]["master"] = vip_of(master)
    assert "MASTER_ONED of zone west is the address of" in master.refusal("rollout")


def test_the_slave_waits_until_the_master_has_read_its_endpoint(federation: Federation):
    assert "no write passed in 5 s" in federation.slave.refusal("rollout")
    east = federation.master.estate
    east.sh(east.leader(), "systemctl restart opennebula")


def cut_over(federation: Federation, site: Site) -> None:
    with federation.under_writes(site, f"single front-end to {LATEST}"):
        site.onebaton("rollout")
    site.zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    site.zone.last_on_old_schema = site.zone.leaderships[0]
    federation.write_every_kind()


def test_cut_the_slave_over_and_roll_it_back(federation: Federation):
    slave = federation.slave
    cut_over(federation, slave)
    with federation.under_writes(slave, "rollback to the single front-end"):
        lost = slave.onebaton("rollback", "--yes", "--discard-writes").err
    assert "document_pool" in lost
    assert "user_pool" not in lost
    slave.zone.forget_rolled_back_writes()
    slave.zone.require_writes(slave.estate.addresses(HAND_BUILT)[:1])


def test_cut_both_over(federation: Federation):
    master, slave = federation.master, federation.slave
    cut_over(federation, slave)
    # The old master ignores this, and the new one calls it.
    master.call("zone.update", 100, f'ENDPOINT_GRPC = "{slave.estate.vips[0]}:2634"', 1)
    cut_over(federation, master)
    assert "the master calls zone west by gRPC" in slave.refusal("rollback", "--yes")
