"""Other people's services, drivers and storage on a front-end."""

from dataclasses import replace
from xml.etree import ElementTree as ET

import pytest
from tests.cases import read_case
from tests.fakes.cluster_config import cluster_config
from tests.unit.adoption.test_draft import found, printed
from tests.unit.adoption.test_inventory import Machine

from onebaton.core.config.inventory import InventoryConfig
from onebaton.machines.oned.datastores import find_container_obstacles
from onebaton.upgrade.adoption.draft import describe
from onebaton.upgrade.adoption.inventory import review, without_fate
from onebaton.upgrade.adoption.proposal import propose


def with_service(package: str, directory: str, system: str = "debian") -> Machine:
    machine = Machine()
    machine.records[0] = ("system", system, "12")
    machine.package(package, directory)
    machine.unit(f"{package}.service", package)
    machine.file(f"{directory}/own.conf")
    return machine


def list_proposals(machine: Machine) -> list:
    return [p for p in propose(machine.inventory.items) if p.value != "package:opennebula"]


def with_fates(**fates):
    return cluster_config().model_copy(update={"inventory": InventoryConfig(**fates)})


@pytest.mark.parametrize("system", ["debian", "ubuntu", "almalinux"])
@pytest.mark.parametrize(
    ("package", "directory", "hint"),
    [
        ("keepalived", "/etc/keepalived", "zone.more_vips"),
        ("corosync", "/etc/corosync", "another cluster"),
        ("salt-minion", "/etc/salt", "identity"),
        ("never-heard-of", "/etc/mesh", "never-heard-of"),
    ],
)
def test_an_unknown_service_with_its_files_is_one_decision(system, package, directory, hint):
    (entry,) = list_proposals(with_service(package, directory, system))
    assert (entry.key, hint in entry.question) == ("dropped", True)


def test_a_harmless_service_is_no_decision():
    proposals = list_proposals(with_service("nginx", "/etc/nginx"))
    assert [(entry.key, entry.question) for entry in proposals] == [("baked", "")] * 3


def test_a_package_that_would_bring_a_service_is_a_decision():
    machine = with_service("corosync", "/etc/corosync")
    machine.package("tools", needs="corosync")
    assert machine.fates["package:tools"] == "dropped?"


def test_the_files_of_a_service_that_is_baked_after_all_are_decisions():
    inventory = with_service("agent", "/etc/agent").inventory
    (item,) = without_fate(inventory, with_fates(baked=("package:agent",)))
    assert (item.id, item.fate, bool(item.doubt)) == ("/etc/agent/own.conf", "carried", True)


def test_an_identity_and_the_files_of_an_own_service_are_decisions():
    machine = Machine()
    machine.unit("meshd.service")
    for path in ("/etc/krb5.keytab", "/etc/wireguard/wg0.conf", "/etc/mesh/node-id"):
        machine.file(path)
    fates = machine.fates
    assert fates["/etc/krb5.keytab"] == fates["/etc/wireguard"] == "dropped?"
    assert fates["/etc/mesh"] == fates["unit:meshd.service"] == "baked?"


def test_snaps_are_dropped_with_their_files_and_certbot_is_one_decision():
    machine = Machine()
    for unit in read_case("snap-units-baked/enabled-units.txt").split():
        machine.unit(unit)
    proposals = list_proposals(machine)
    assert {entry.key for entry in proposals} == {"dropped"}
    assert [entry.value for entry in proposals if entry.question] == ["unit:snap.certbot.*"]
    machine.unit("snap-core20-2400.mount")  # after a refresh
    assert review(machine.inventory, with_fates(dropped=tuple(p.value for p in proposals))) == ()


def test_a_unit_is_never_baked_without_its_file():
    machine, file = Machine(), "/etc/systemd/system/snapshots.timer"
    machine.unit("snapshots.timer")
    assert machine.fates[file] == "baked"
    config = with_fates(baked=("unit:snapshots.timer",), dropped=(file,))
    assert [one.item for one in review(machine.inventory, config)] == ["unit:snapshots.timer"]
    machine.add("unit", "linked-from-home.service")
    assert machine.fates["unit:linked-from-home.service"] == "dropped?"


def test_an_add_on_is_a_decision_whatever_its_name_and_its_library_is_kept():
    machine, library = Machine(), "/usr/lib/one/ruby/acme_driver.rb"
    machine.package("opennebula-addon-acme", "/usr/lib/one/ruby", library)
    machine.file(library)
    machine.add("packaged", "new", library)
    assert machine.fates["package:opennebula-addon-acme"] == "dropped?"
    assert machine.fates[library] == "baked"


@pytest.mark.parametrize(
    ("line", "fate"),
    [
        *((line, "declared") for line in read_case("cephfs-mounts/fstab").splitlines()),
        ("beegfs_nodev /mnt/fast beegfs rw", "declared?"),
        ("LABEL=disk:2 /mnt/images xfs rw", "dropped?"),
    ],
)
def test_a_mount_is_remote_by_its_type(line, fate):
    machine, (source, place, kind, options, *_) = Machine(), line.split()
    machine.add("mount", place, kind, source, options)
    assert machine.fates[f"mount:{place}"] == fate


def test_adopt_names_a_san_without_a_bridge_and_the_logs_of_vms(tmp_path):
    machine, body = Machine(), read_case("san-without-bridge/input.sql").split("'")[3]
    machine.package("lvm2")
    storage = [*find_container_obstacles(ET.fromstring(f"<POOL>{body}</POOL>"))]
    seen = found(tmp_path, printed(vm_logs="12"))
    seen = replace(seen, machines=dict.fromkeys(("one0", "one1"), seen.machine))
    draft = describe(replace(seen, storage=storage, inventory=machine.inventory), "kvm", tmp_path)
    assert any("san-system" in loss and "BRIDGE_LIST" in loss for loss in draft.losses)
    assert [entry.value for entry in draft.proposals if entry.question] == ["package:lvm2"]
    assert any("(12 on one1)" in note for note in draft.notes)
