"""A single front-end with SQLite becomes one node on its own machine, also in miniONE's layout.

Each test starts from the result of the previous one.
"""

from collections.abc import Iterator

import pytest
from tests.real.administrator import Administrator
from tests.real.cloud import Cloud, set_up_like_minione
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT, Estate
from tests.real.hand_built import build_like_minione, build_single
from tests.real.hosts import Hosts
from tests.real.lab import LOGS, Place, built_estate
from tests.real.packages import LATEST, Packages
from tests.real.zone import Zone

PLACE = Place("real-single", "single", "10.201.88")
CLONES = "10.201.89.0/28"


class SingleHost(Estate):
    hosts_nodes, has_fireedge = True, False


class MiniHost(SingleHost):
    hypervisor_names = ("fe1",)


LAYOUTS = {"plain": (build_single, SingleHost), "minione": (build_like_minione, MiniHost)}


@pytest.fixture(scope="module", params=LAYOUTS)
def estate(packages: Packages, request: pytest.FixtureRequest) -> Iterator[Estate]:
    build, kind = LAYOUTS[request.param]
    with built_estate(build, packages, LOGS / "test_single_on_host", kind, PLACE) as made:
        yield made.resized(1)


@pytest.fixture(scope="module")
def zone(estate: Estate, pytestconfig: pytest.Config) -> Zone:
    if isinstance(estate, MiniHost):
        estate.run_script(estate.own_address, "install_nodejs.sh")
        cloud = set_up_like_minione(estate)
    else:
        (cloud := Cloud(estate)).set_up()
    cloud.deploy_vm()
    return Zone(estate, cloud, pytestconfig.stash.setdefault(FIGURES, []))


def test_adopt(zone: Zone, administrator: Administrator):
    estate = zone.estate
    administrator.install_podman(estate.own_address)
    administrator.adopt("--version", LATEST, upgrades_hosts=True)
    administrator.accept_proposals()
    assert "package:podman" not in administrator.config.read_text()
    with administrator.edit() as settings:
        assert (settings["platform"]["hosts"], settings["zone"]["size"]) == (
            [estate.own_address],
            1,
        )
        settings["zone"]["vip"]["address"] = f"{estate.vips[0]}/24"
        settings["clones"] = {"subnets": [CLONES]}
        if isinstance(estate, MiniHost):
            settings["image"]["packages"].remove("opennebula-fireedge")
            settings["inventory"]["dropped"].append("package:opennebula-fireedge")
        else:
            # A backup has no images: on the host they outlast the node.
            estate.sh(estate.own_address, "install -d -o oneadmin -g oneadmin /srv/datastores")
            settings["platform"]["volumes"].append("/srv/datastores:/var/lib/one/datastores")
    for command in ("bake", "rehearse", "doctor"):
        administrator.onebaton(command)


def test_cut_over(zone: Zone, administrator: Administrator):
    administrator.onebaton("rollout", "--until", "provisioned")
    zone.estate.own_address = ""  # the clients move
    with zone.under_writes("a single front-end onto its own machine"):
        administrator.onebaton("rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_roll_back(zone: Zone, administrator: Administrator):
    zone.roll_back_to_single(administrator)


def test_cut_over_again_and_finalize(zone: Zone, administrator: Administrator):
    with zone.under_writes("onto its own machine again, and finalize"):
        administrator.onebaton("rollout")
        assert "apt-get remove" in " ".join(administrator.onebaton("finalize", "--yes").out.split())
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    with administrator.edit() as settings:
        del settings["zone"]["single_server"]


def test_node_js_has_not_held_the_hypervisor_back(zone: Zone, packages: Packages):
    estate = zone.estate
    if not isinstance(estate, MiniHost) or not packages.has_nodejs:
        pytest.skip("the conflict needs a hypervisor with FireEdge, and the vendor's Node.js")
    assert Hosts(estate).packages() == Hosts(estate).drivers() == [LATEST]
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
    estate.sh(estate.addresses(HAND_BUILT)[0], "podman rm --force --time 0 single-a1")
    with zone.under_writes("restore on the host", is_down=True):
        administrator.onebaton("restore", "--yes")
    zone.verify("a", LATEST, led_by=["a"])
