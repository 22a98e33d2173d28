"""Three servers with a third party's driver and keepalived, and a mirror in the vendor's layout.

Each test starts from the result of the previous one.
"""

import json
from collections.abc import Iterator

import pytest
from tests.bench.bench_release import PlainEstate, export
from tests.e2e.mirror import Mirror
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.estate import FRONT_ENDS, HAND_BUILT, Estate
from tests.real.hand_built import SHARED, configure_zone, start_machines
from tests.real.lab import LOGS, built_estate
from tests.real.mirror import mirror_of
from tests.real.packages import LATEST, Packages
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

NEWER, SERIES = "7.4.1", "7.4/Debian/12"
LIBRARY, SUDOERS = "/usr/lib/one/ruby/acme_driver.rb", "/etc/sudoers.d/opennebula"
#: The first test leaves a node of another image in generation a.
NEW = "b"


def build(estate: Estate, packages: Packages) -> None:
    start_machines(estate, packages, (*FRONT_ENDS, "kvm1"))
    for address in estate.addresses(HAND_BUILT):
        estate.run_script(address, "install_keepalived.sh", ADDRESS=f"{estate.net}.80")
        estate.run_script(address, "install_third_party.sh")
    configure_zone(estate)


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    if packages.is_remote:
        pytest.skip("the mirror is made of a local directory")
    with built_estate(build, packages, LOGS / "test_third_party", PlainEstate) as made:
        yield made


@pytest.fixture(scope="module")
def mirror(estate: Estate, packages: Packages) -> Iterator[Mirror]:
    with mirror_of(estate, packages) as served:
        yield served


def add_datastore(zone: Zone, generation: str, datastore: str, transfer: str) -> None:
    """An image datastore on the shared storage, a system datastore, and an image."""
    estate, template = zone.estate, f"NAME={transfer}\nDS_MAD={datastore}\nTM_MAD={transfer}"
    number = estate.call(estate.vip, "one.datastore.allocate", template, -1)
    target, link = f"{SHARED}/{number}", f"/var/lib/one/datastores/{number}"
    for address in estate.addresses(generation):
        estate.sh(
            address, f"install -d -o oneadmin {target}; rm -df {link}; ln -sT {target} {link}"
        )
    system = f"NAME=system-{transfer}\nTYPE=SYSTEM_DS\nTM_MAD={transfer}"
    estate.call(estate.vip, "one.datastore.allocate", system, -1)
    zone.cloud.create_image(transfer, number)


def run_vm(zone: Zone, image: str) -> None:
    disk = f'DISK = [ IMAGE = {image} ]\nSCHED_DS_REQUIREMENTS = "TM_MAD = {image}"'
    zone.cloud.create_terminated_vm(f"CPU = 0.1\nMEMORY = 32\n{disk}")


def adopt(administrator: Administrator, version: str) -> tuple[str, str]:
    administrator.adopt("--version", version, upgrades_hosts=True, keeps_repository=True)
    with administrator.edit() as settings:
        return settings["image"]["version"], settings["image"]["repository"]["url"]


def test_a_file_of_d819fc9c_outlasts_the_next_patch(zone, mirror, administrator, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("PYTHONPATH", str(export("d819fc9c") / "cli"), prepend=":")
        assert adopt(administrator, LATEST) == (LATEST, f"{mirror.url}/{SERIES}")
    with administrator.edit() as settings:
        # That release took the add-on for a part of OpenNebula, and could not bake it either.
        settings["image"]["packages"].remove("opennebula-addon-acme")
        assert "package:keepalived" in settings["inventory"]["baked"]
    mirror.announce(SERIES, NEWER)
    mirror.sign()
    administrator.onebaton("bake")
    administrator.onebaton("hypervisors", "plan", status=CHANGES)

    administrator.onebaton("rehearse", "--keep")
    states = "systemctl is-enabled keepalived; systemctl is-active keepalived || true"
    node = zone.estate.addresses("a")[0]
    assert zone.estate.sh(node, states).split() == ["enabled", "inactive"]


def test_adopt(zone: Zone, mirror: Mirror, administrator: Administrator):
    # The scheduler of 7.x does not check whether a system datastore suits a VM's images.
    zone.estate.call(zone.estate.vip, "one.template.update", 0, 'SCHED_DS_REQUIREMENTS="ID=0"', 1)
    add_datastore(zone, HAND_BUILT, "acme", "acme")
    run_vm(zone, "acme")
    assert adopt(administrator, "7.4") == (NEWER, f"{mirror.url}/{SERIES}")
    assert adopt(administrator, LATEST) == (LATEST, f"{mirror.url}/{LATEST}/Debian/12")
    for name in ("keepalived", "opennebula-addon-acme"):
        assert f"# - package:{name}\n" in administrator.config.read_text()
    assert administrator.accept_proposals() == 3  # and the hook's log
    administrator.onebaton("bake")
    administrator.onebaton("rehearse")


def test_an_edited_sudoers_file_is_refused(estate: Estate, administrator: Administrator):
    estate.sh(estate.hypervisor, f"sed -i.packaged '/ONE_NET =/ s|$|, /usr/sbin/tc|' {SUDOERS}")
    assert SUDOERS in administrator.onebaton("hypervisors", "plan", status=REFUSED).err
    accepting = ("hypervisors", "plan", "--json", "--accept-loss", SUDOERS)
    (warning,) = json.loads(administrator.onebaton(*accepting, status=CHANGES).out)["warnings"]
    assert SUDOERS in warning
    estate.sh(estate.hypervisor, f"mv {SUDOERS}.packaged {SUDOERS}")


def test_a_node_on_which_the_driver_fails_is_refused(estate: Estate, administrator: Administrator):
    node = estate.addresses(NEW)[0]
    administrator.onebaton("rollout", "--until", "provisioned")
    estate.sh(node, f"mv {LIBRARY} /root")
    assert "datastore-driver:100" in administrator.onebaton("rollout", status=REFUSED).err
    estate.sh(node, f"mv /root/acme_driver.rb {LIBRARY}")


def test_cut_over(zone: Zone, administrator: Administrator):
    with zone.under_writes("cut-over with a third party's driver"):
        administrator.onebaton("rollout")
    zone.verify(NEW, LATEST, led_by=[HAND_BUILT, NEW])
    zone.cloud.require_drivers(LATEST)


def test_that_driver_and_the_new_ones_work(zone: Zone):
    listing = zone.estate.sh(zone.estate.leader(), "pgrep -af 'one_[t]m|one_[d]atastore'")
    drivers = {*listing.replace(",", " ").split()}
    assert drivers & {"acme", "local", "virtiofs", "vcenter"} == {"acme", "local", "virtiofs"}
    add_datastore(zone, NEW, "fs", "local")
    for image in ("acme", "local"):
        run_vm(zone, image)
