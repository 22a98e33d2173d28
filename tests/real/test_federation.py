"""A federation is upgraded zone by zone. Each test starts from the result of the previous one."""

import contextlib
import json
from collections.abc import Iterator
from functools import partial
from xml.etree import ElementTree as ET

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.listening import Capture
from tests.e2e.running import wait_until
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT
from tests.real.federated import EAST, WEST, MasterEstate, SlaveEstate, build_master, build_slave
from tests.real.federation import EARLY_USER, Federation, Site, built_site
from tests.real.images import PODMAN
from tests.real.lab import LOGS
from tests.real.packages import FIRST, LATEST, Packages

OWN_LOGS = LOGS / "test_federation"
CLONES = "10.201.71.0/28"


@pytest.fixture(scope="module")
def federation(packages: Packages, pytestconfig: pytest.Config) -> Iterator[Federation]:
    site = partial(built_site, packages, OWN_LOGS, pytestconfig.stash.setdefault(FIGURES, []))
    with (
        site(build=build_master, kind=MasterEstate, place=EAST) as master,
        site(build=partial(build_slave, master.estate), kind=SlaveEstate, place=WEST) as slave,
    ):
        yield Federation(master, slave)


def zones_of(site: Site) -> list[tuple[str, str, str]]:
    zones = json.loads(site.onebaton("status", "--json").out)["federation"]
    return [(zone["name"], zone["role"], zone["version"]) for zone in zones]


def labels_in(site: Site) -> str:
    users = ET.fromstring(site.call("userpool.info"))
    return users.findtext(f"USER[NAME='{EARLY_USER}']/TEMPLATE/LABELS")


@contextlib.contextmanager
def link_cut(federation: Federation) -> Iterator[None]:
    """No server of the master reaches the slave."""
    estate, slave = federation.master.estate, federation.slave.estate.vips[0]
    machines = estate.running()
    for address in machines:
        estate.sh(address, f"ip route add unreachable {slave}")
    try:
        yield
    finally:
        for address in machines:
            estate.sh(address, f"ip route del unreachable {slave}")


def test_adopt(federation: Federation, packages: Packages):
    federation.add_labels()
    federation.write_every_kind()
    for site in (federation.master, federation.slave):
        site.adopt()
        site.administrator.choose_release(packages.roll_target)
        assert zones_of(site) == [("east", "master", FIRST), ("west", "slave", FIRST)]


@pytest.mark.parametrize("role", ["slave", "master"])
def test_roll(federation: Federation, packages: Packages, role):
    site = getattr(federation, role)
    site.bake()
    with federation.under_writes(site, f"roll to {packages.roll_target}"):
        assert "in sync with" in " ".join(site.onebaton("rollout").out.split())
    site.zone.verify("a", packages.roll_target, led_by=[HAND_BUILT, "a"])


def test_the_master_waits_for_its_turn(federation: Federation):
    for site in (federation.master, federation.slave):
        site.administrator.choose_release(LATEST)
        site.bake()
        rehearsal = json.loads(site.onebaton("rehearse", "--json").out)
        assert rehearsal["way"] == "stand-by", rehearsal["doubts"]
    assert "upgrade zone west first" in federation.master.refusal("rollout")


def cut_over(federation: Federation, site: Site) -> None:
    with federation.under_writes(site, f"cut-over to {LATEST}"):
        site.onebaton("rollout")
    site.zone.verify("b", LATEST, led_by=["a", "b"])
    site.zone.last_on_old_schema = site.zone.leaderships[0]
    federation.write_every_kind()


def test_cut_the_slave_over(federation: Federation):
    cut_over(federation, federation.slave)
    assert labels_in(federation.slave) == "web"


def test_roll_the_slave_back(federation: Federation, packages: Packages):
    slave = federation.slave
    with federation.under_writes(slave, "rollback"):
        lost = slave.onebaton("rollback", "--yes", "--discard-writes").err
        assert "user_pool" not in lost, "users are not lost"
    slave.zone.forget_rolled_back_writes()
    slave.zone.verify("a", packages.roll_target, led_by=["b", "a"])


def test_cut_the_slave_over_again(federation: Federation):
    cut_over(federation, federation.slave)
    federation.slave.onebaton("finalize", "--yes")


def test_cut_the_master_over(federation: Federation):
    master = federation.master
    cut_over(federation, master)
    assert json.loads(json.loads(labels_in(federation.slave))) == {"$web": {"vm-template": ["0"]}}
    assert zones_of(master) == [("east", "master", LATEST), ("west", "slave", LATEST)]
    assert "zone west has records that" in master.refusal("rollback", "--yes")
    master.onebaton("finalize", "--yes")


def test_a_cut_link_blocks_until_it_is_accepted(federation: Federation):
    master = federation.master
    with link_cut(federation):
        federation.create_user(master)
        assert "replication with zone west does not work" in master.refusal("switchover")
        master.onebaton("switchover", "--accept-loss", "zone:west")
    federation.require_in_sync()


@pytest.mark.parametrize("role", ["slave", "master"])
def test_restore_a_zone_that_is_behind(federation: Federation, role):
    site = getattr(federation, role)
    site.onebaton("backup")
    federation.write_every_kind()
    for node in site.estate.containers():
        PODMAN.remove(node)
    site.onebaton("restore", "--yes")
    federation.require_in_sync()
    site.zone.require_writes(site.estate.addresses("a"))
    federation.write_every_kind()


@pytest.mark.parametrize("role", ["slave", "master"])
def test_a_leader_dies_while_a_record_is_on_its_way(federation: Federation, role):
    estate = getattr(federation, role).estate
    leader = estate.leader()
    term = estate.raft(leader)["TERM"]
    with link_cut(federation):
        federation.create_user(federation.master)
        estate.sh(leader, "systemctl kill --signal KILL opennebula")
        wait_until(
            "an election",
            lambda: (new := estate.leader()) and estate.raft(new)["TERM"] > term,
            timeout_s=120,
        )
    wait_whole(estate, "a", timeout_s=300)
    federation.master.onebaton("verify")
    federation.require_in_sync()


@pytest.mark.parametrize("role", ["slave", "master"])
def test_repair(federation: Federation, role):
    site = getattr(federation, role)
    estate = site.estate
    follower = estate.name_of(next(a for a in estate.addresses("a") if a != estate.leader()))
    with federation.under_writes(site, "park, unpark and replace"):
        for command in ("park", "unpark", "replace"):
            site.onebaton(command, follower, *["--yes"] * (command != "unpark"))
    site.zone.verify("a", LATEST, led_by=["a"])


def test_abort_a_roll_of_the_slave_and_switch_over(federation: Federation):
    slave = federation.slave
    slave.onebaton("bake", "--force")
    with federation.under_writes(slave, "aborted roll, and switchover"):
        slave.onebaton("rollout", "--until", "joined")
        slave.onebaton("abort", "--yes")
        slave.onebaton("switchover")
    slave.zone.verify("a", LATEST, led_by=["a", "a"])


@pytest.mark.parametrize("role", ["slave", "master"])
def test_a_drill_reaches_no_zone(federation: Federation, role):
    """A drill starts a clone from a backup."""
    site = getattr(federation, role)
    with site.administrator.edit() as settings:
        settings["clones"] = {"subnets": [CLONES]}
    site.onebaton("backup")
    servers = [*federation.master.estate.containers(), *federation.slave.estate.containers()]
    with Capture(servers, CLONES, "10.201.68.0/23", site.estate.folder / "packets") as capture:
        site.onebaton("drill")
    assert capture.packets() == []
    federation.require_in_sync()
