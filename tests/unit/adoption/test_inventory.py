"""The proposals for what a scan has found on one machine."""

import pytest
from tests.cases import read_case
from tests.fakes.cluster_config import cluster_config

from onebaton.core.config.distributions import named_by_base
from onebaton.core.config.inventory import InventoryConfig
from onebaton.upgrade.adoption.debian import is_machine_state
from onebaton.upgrade.adoption.interpreters import fit_to_system
from onebaton.upgrade.adoption.inventory import Inventory, compare, find_items, review
from onebaton.upgrade.adoption.needs import keep_needed, parse_needs
from onebaton.upgrade.adoption.scan import parse

MODULE = "/usr/local/lib/python3.11/dist-packages/blockstore.py"


class Machine:
    """Collects the records of ``scan.sh``."""

    def __init__(self) -> None:
        self.records = [("system", "debian", "12"), ("hostname", "fe1")]
        self.package("opennebula")

    def add(self, *fields: str) -> None:
        self.records.append(fields)

    def package(self, name: str, *paths: str, needs: str = "", is_manual: bool = True) -> None:
        self.add("package", name, needs, "", "", "optional")
        self.add("installed", name)
        self.records += [("vendor", name)] * (name.startswith("opennebula") and "addon" not in name)
        self.records += [("manual", name)] * is_manual + [("owned", name, path) for path in paths]

    def unit(self, name: str, package: str = "") -> None:
        self.add("unit", name)
        if package:
            self.add("owned", package, f"/lib/systemd/system/{name}")
        else:
            self.file(f"/etc/systemd/system/{name}")

    def file(self, path: str, *, packaged: bool = False) -> None:
        self.add("file", "f", "644", "root:root", "10", path)
        self.records += [("digest", "new", path), ("text", path)]
        self.records += [("packaged", "old", path)] * packaged

    def need(self, file: str, path: str, package: str = "") -> None:
        self.add("need", file, file, "path", path, path, "f", "10", package)

    @property
    def inventory(self) -> Inventory:
        output = "".join("\t".join(record) + "\0" for record in self.records)
        scan = parse(f"{output}end\0", "192.0.2.5")
        needs = (*parse_needs("fe1", scan.rows("need"), scan),)
        return Inventory(compare({"fe1": keep_needed(find_items(scan), needs)}), {}, needs)

    @property
    def fates(self) -> dict[str, str]:
        """With a question mark if it is a decision."""
        return {item.name: item.fate + "?" * bool(item.doubt) for item in self.inventory.items}


@pytest.fixture
def machine() -> Machine:
    return Machine()


def test_units_are_judged_by_their_package_and_not_by_their_name(machine):
    *add_on, timer = read_case("prometheus-units-not-enabled/enabled-units.txt").split()
    machine.package("opennebula-prometheus")
    machine.package("mariadb-server")
    for unit in add_on:
        machine.unit(unit, "opennebula-prometheus")
    own = (timer, "mysql-backup.timer", "cloud-sync.service", "systemd-own.service")
    for unit in own:
        machine.unit(unit)
    machine.unit("opennebula-hem.service", "opennebula")
    machine.unit("mariadb.service", "mariadb-server")
    machine.add("port", "9090", "*", "opennebula-prometheus.service")
    machine.add("data", "/var/lib/prometheus")
    fates = machine.fates
    units = {name: fate for name, fate in fates.items() if name.startswith("unit:")}
    assert units == {f"unit:{unit}": "baked" + "?" * (unit in own) for unit in (*add_on, *own)}
    assert (fates["port:9090"], fates["/var/lib/prometheus"]) == ("declared", "dropped?")


def test_what_serves_the_vms_stays_with_a_front_end_that_is_a_hypervisor(machine):
    machine.add("hypervisor", "yes")
    machine.package("opennebula-node-kvm", needs="libvirt-daemon-system")
    machine.package("libvirt-daemon-system", "/etc/libvirt", is_manual=False)
    machine.unit("libvirtd.service", "libvirt-daemon-system")
    machine.file("/etc/libvirt/nwfilter/allow-arp.xml")
    machine.package("dnsmasq", "/etc/dnsmasq.conf")
    machine.file("/etc/dnsmasq.conf", packaged=True)
    machine.unit("dnsmasq.service", "dnsmasq")
    machine.add("port", "53", "172.16.100.1", "dnsmasq.service")
    machine.records += [("address", "eth0", "192.0.2.5/24"), ("address", "br", "172.16.100.1/24")]
    machine.records += [("bridge", "br"), ("bound", "/etc/dnsmasq.conf")]
    fates = machine.fates
    assert {name for name, fate in fates.items() if fate != "dropped"} == {
        *("package:opennebula", "package:dnsmasq", "interface:br")
    }
    assert fates["package:dnsmasq"] == fates["interface:br"] == "dropped?"


def test_a_link_to_the_own_disk_is_a_decision(machine):
    for number, target in ((100, "/srv/images"), (101, "/mnt/nfs/101")):
        machine.add(
            "file", "l", "777", "oneadmin:oneadmin", "9", f"/var/lib/one/datastores/{number}"
        )
        machine.add("target", target)
    machine.add("local", "/var/lib/one/datastores/100")
    assert machine.fates["/var/lib/one/datastores/100"] == "dropped?"
    assert machine.fates["/var/lib/one/datastores/101"] == "declared"


def test_platform_files_that_change_behaviour_are_not_dropped_silently(machine):
    for path in ("/etc/hosts.allow", "/etc/udev/rules.d/99-disks.rules", "/etc/netplan/50.yaml"):
        machine.file(path)
    machine.package("udev", "/etc/udev", "/etc/udev/rules.d")
    machine.add("setting", "/etc/hosts.allow")
    fates = machine.fates
    assert fates["/etc/hosts.allow"] == fates["/etc/udev/rules.d/99-disks.rules"] == "dropped?"
    assert fates["/etc/netplan"] == "dropped"


@pytest.mark.parametrize(
    ("name", "fate"),
    [
        ("opennebula.service", "dropped?"),
        ("opennebula-gate.service", "dropped?"),
        ("opennebula-prometheus.service", "dropped?"),
        ("opennebula-showback.timer", "dropped?"),
        ("opennebula-billing.service", "baked?"),
        ("opennebula.service.d/proxy.conf", "baked"),
    ],
)
def test_a_whole_unit_file_of_opennebula_is_a_decision(machine, name, fate):
    path = f"/etc/systemd/system/{name}"
    machine.package("opennebula-prometheus", "/lib/systemd/system/opennebula-prometheus.service")
    machine.file(path)
    assert not is_machine_state(path)
    assert machine.fates[path] == fate


@pytest.mark.parametrize(
    ("target", "fate"), [("/dev/null", None), ("/opt/one.service", "dropped?")]
)
def test_a_link_in_place_of_the_unit_of_oned_is_a_decision_unless_it_is_a_mask(
    machine, target, fate
):
    path = "/etc/systemd/system/opennebula.service"
    machine.add("file", "l", "777", "root:root", "9", path)
    machine.add("target", target)
    assert machine.fates.get(path) == fate


def test_a_logo_of_fireedge_is_kept(machine):
    logos = "/usr/lib/one/fireedge/dist/client/assets/images/logos"
    machine.file(f"{logos}/own.svg")
    assert machine.fates[f"{logos}/own.svg"] == "baked"


@pytest.mark.parametrize(
    "path", [MODULE, "/var/lib/gems/3.1.0/gems/a/a.rb", "/usr/local/share/perl/5.36.0/A.pm"]
)
@pytest.mark.parametrize(("suite", "is_decision"), [("bookworm", False), ("trixie", True)])
def test_a_module_for_another_interpreter_is_a_decision(machine, path, suite, is_decision):
    machine.file(path)
    items = fit_to_system(machine.inventory.items, named_by_base(suite))
    (item,) = (item for item in items if item.id == path)
    assert (item.fate == "dropped", bool(item.doubt)) == (is_decision, is_decision)


def test_a_carried_module_blocks_once_the_system_is_changed(machine):
    machine.file(MODULE)
    config = cluster_config().model_copy(update={"inventory": InventoryConfig(carried=(MODULE,))})
    assert review(machine.inventory, config) == ()
    image = config.image.model_copy(update={"base": "mmdebstrap:trixie"})
    (found,) = review(machine.inventory, config.model_copy(update={"image": image}))
    assert "Python 3.11, and Debian 13 has 3.13" in found.problem
    assert found.is_lost
