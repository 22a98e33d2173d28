"""The known faults of releases: their data, each condition, and the findings."""

import re
from functools import partial
from xml.etree.ElementTree import Element

import pytest
from tests.cases import read_case
from tests.fakes.cloud import FakeCloud

from onebaton.checks.health.check import CloudInputs
from onebaton.checks.health.evidence import LISTED
from onebaton.checks.health.fault_checks import judge_faults, list_client_changes
from onebaton.checks.health.fault_search import search_faults
from onebaton.core.errors import UnavailableError
from onebaton.core.model.facts import Unknown
from onebaton.core.model.finding import Finding, Verdict
from onebaton.core.series.catalogue import list_faults, list_new_faults
from onebaton.core.series.faults import Fault
from onebaton.core.series.versions import numbers_of

FAULTS = {fault.id: fault for fault in list_faults()}
NOW = 1_800_000_000
TRUNK = "fault:ovs-access-port-becomes-trunk"
ACCESS_PORT = read_case("access-port-becomes-trunk/cloud.xml")


def xml(tag: str, **children: object) -> str:
    """An element. A dict is a nested element, and a list repeats one."""
    inner = ""
    for name, values in children.items():
        for value in values if isinstance(values, list) else [values]:
            inner += xml(name, **value) if isinstance(value, dict) else f"<{name}>{value}</{name}>"
    return f"<{tag}>{inner}</{tag}>"


def network(driver: str, **children: object) -> str:
    return xml("VNET", **{"ID": 1, "NAME": "net", "VN_MAD": driver, "VLAN_ID": "", **children})


def datastore(kind: int, driver: str, number: int = 0, **template: object) -> str:
    return xml("DATASTORE", ID=number, NAME="store", TYPE=kind, TM_MAD=driver, TEMPLATE=template)


def vm(number: int = 7, *, on: str = "qcow2", backups: object = "", **template: object) -> str:
    history = {"HISTORY": {"TM_MAD": on}}
    return xml(
        "VM", ID=number, NAME="web", TEMPLATE=template, HISTORY_RECORDS=history, BACKUPS=backups
    )


def backed_up_on(driver: str, **settings: str) -> str:
    return vm(DISK={"TM_MAD": driver}, backups={"BACKUP_CONFIG": settings, "BACKUP_IDS": {"ID": 3}})


def filtered(driver: str, *rules: tuple[str, str]) -> str:
    listed = [{"PROTOCOL": protocol, "RULE_TYPE": direction} for protocol, direction in rules]
    return network("fw") + vm(NIC={"VN_MAD": driver}, SECURITY_GROUP_RULE=listed)


def objects_of(case: str) -> str:
    return re.sub("</?CLOUD>", "", read_case(f"{case}/cloud.xml"))


def cloud_of(objects: str) -> FakeCloud:
    return FakeCloud(objects=f"<CLOUD>{objects}</CLOUD>")


def find(
    cloud: FakeCloud, running: str = "6.10.0", target: str = "7.4.0", accepted: tuple[str, ...] = ()
) -> list[Finding]:
    impacts = search_faults(partial(cloud.read_pool, None), running=running, target=target, now=NOW)
    return [*judge_faults(impacts, target, accepted=accepted)]


ONE_SYSTEM = datastore(1, "qcow2")
TWO_SYSTEMS = ONE_SYSTEM + datastore(1, "qcow2", 100)
CEPH = datastore(0, "ceph") + datastore(3, "-", 101)
LVM_BRIDGE = datastore(1, "fs_lvm_ssh", 100, BRIDGE_LIST="kvm1")
DPDK = network("ovswitch", BRIDGE_TYPE="openvswitch_dpdk")
SNAPSHOT = {"SNAPSHOT": {"SNAPSHOT_ID": 0}, "DISK": {"DRIVER": "qcow2"}}
ACCESS_NIC = {"VN_MAD": "ovswitch", "VLAN_ID": 20}
SCALING, SLOW = objects_of("guests-cannot-scale"), objects_of("placement-waits-for-slowest")
KEY_HOLDER = objects_of("security-key-ignored")
APP = "<TWO_FACTOR_AUTH_SECRET>made-up</TWO_FACTOR_AUTH_SECRET>"
STUCK, LABELLED = objects_of("stuck-vm-blocks-host"), objects_of("labels-vanish")


def listing(labels: str) -> str:
    """The labelled cloud, with a user who has these labels."""
    return LABELLED + xml("USER", ID=6, TEMPLATE={"LABELS": labels})


#: For each fault: the objects of clouds that it affects, and of similar ones that it does not.
EXAMPLES = {
    "ovs-access-port-becomes-trunk": (
        [
            network("ovswitch", VLAN_ID=20, USED_LEASES=0),
            network("ovswitch_vxlan", VLAN_ID=20),
            network("ovswitch", VLAN_ID=20, TEMPLATE={"VLAN_TAGGED_ID": ""}),
            network("ovswitch", AR_POOL={"AR": {"VLAN_ID": 20}}),
            network("bridge", AR_POOL={"AR": ACCESS_NIC}),
            network("ovswitch") + vm(NIC=[{**ACCESS_NIC, "VLAN_TAGGED_ID": 20}, ACCESS_NIC]),
        ],
        [
            network("ovswitch"),
            network("802.1Q", VLAN_ID=20),
            network("ovswitch", VLAN_ID=20, TEMPLATE={"VLAN_TAGGED_ID": 20}),
            network("ovswitch", VLAN_ID=20, TEMPLATE={"CVLANS": "101,102"}),
            network("ovswitch") + vm(NIC={**ACCESS_NIC, "VLAN_TAGGED_ID": 20}),
            network("ovswitch") + vm(NIC=[{"VN_MAD": "ovswitch"}, {"VN_MAD": "fw", "VLAN_ID": 2}]),
        ],
    ),
    "dpdk-socket-moves": (
        [DPDK + vm(NIC={"BRIDGE_TYPE": "openvswitch_dpdk"})],
        [DPDK + vm(NIC={"BRIDGE_TYPE": "openvswitch"})],
    ),
    "bridges-filter-vlans": (
        [
            network("802.1Q", TEMPLATE={"CVLANS": "101"}),
            network("bridge", PHYDEV="eth1", TEMPLATE={"VLAN_TAGGED_ID": "10-20"}),
        ],
        [
            network("802.1Q", VLAN_ID=20),
            network("bridge", PHYDEV="", TEMPLATE={"VLAN_TAGGED_ID": "10-20"}),
            network("ovswitch", PHYDEV="eth1", TEMPLATE={"VLAN_TAGGED_ID": "10-20"}),
        ],
    ),
    "security-groups-filter-host": (
        [filtered("fw", ("ALL", "INBOUND"), ("TCP", "OUTBOUND"))],
        [
            filtered("fw", ("TCP", "INBOUND"), ("ALL", "OUTBOUND")),
            filtered("fw", ("all", "outbound")),
            filtered("fw"),
            filtered("bridge", ("TCP", "OUTBOUND")),
        ],
    ),
    "addresses-in-turn": ([], []),
    "placement-waits-for-slowest": (
        [SLOW, SLOW.replace(">ssh<", ">fs_lvm<")],
        [SLOW.replace(">ssh<", ">ceph<"), SLOW.replace("204800", "2048")],
    ),
    "storage-migration-loses-data": (
        [TWO_SYSTEMS + vm(**SNAPSHOT)],
        [
            ONE_SYSTEM + vm(**SNAPSHOT),
            TWO_SYSTEMS + vm(on="ceph", **SNAPSHOT),
            TWO_SYSTEMS + vm(DISK={"DRIVER": "qcow2"}),
        ],
    ),
    "storage-migration-removes-ovs-port": (
        [TWO_SYSTEMS + network("ovswitch")],
        [ONE_SYSTEM + network("ovswitch"), TWO_SYSTEMS + network("bridge")],
    ),
    "storage-migration-keeps-uefi-domain": (
        [TWO_SYSTEMS + vm(OS={"FIRMWARE": "/usr/share/OVMF/OVMF_CODE.fd"})],
        [TWO_SYSTEMS + vm(OS={"FIRMWARE": "BIOS"}), TWO_SYSTEMS + vm()],
    ),
    "lvm-bridge-list-moves": (
        [LVM_BRIDGE + datastore(0, "fs_lvm_ssh")],
        [
            LVM_BRIDGE + datastore(0, "fs_lvm_ssh", BRIDGE_LIST="kvm1"),
            datastore(1, "fs_lvm", 100) + datastore(0, "fs_lvm"),
        ],
    ),
    "ceph-backup-without-snapshot": (
        [CEPH + backed_up_on("ceph"), CEPH + backed_up_on("ceph", MODE="FULL")],
        [
            CEPH + backed_up_on("ceph", MODE="INCREMENT"),
            CEPH + backed_up_on("qcow2", MODE="FULL"),
            CEPH + vm(DISK={"TM_MAD": "ceph"}),
        ],
    ),
    "ceph-backup-ignores-freeze": (
        [CEPH + backed_up_on("ceph", FS_FREEZE="AGENT")],
        [
            CEPH + backed_up_on("ceph", FS_FREEZE="NONE"),
            CEPH + backed_up_on("qcow2", FS_FREEZE="AGENT"),
        ],
    ),
    "backup-bridge-list-separator": (
        [datastore(3, "-", BRIDGE_LIST="kvm1,kvm2")],
        [datastore(3, "-", BRIDGE_LIST="kvm1 kvm2"), datastore(3, "-")],
    ),
    "restic-password-keeps-quotes": (
        [xml("DATASTORE", ID=1, DS_MAD="restic")],
        [xml("DATASTORE", ID=1, DS_MAD="rsync")],
    ),
    "veeam-needs-onebex": ([datastore(3, "-", VEEAM_DS="yes")], [datastore(3, "-")]),
    "onegate-rejects-old-guests": ([vm(CONTEXT={"TOKEN": "YES"})], [vm(CONTEXT={"TOKEN": "NO"})]),
    "guests-cannot-scale": (
        [SCALING],
        [SCALING.replace(">YES<", ">NO<"), SCALING.replace("SERVICE_ID", "OTHER")],
    ),
    "host-move-lowers-quota-usage": ([], []),
    "router-chmod-misses-vms": (
        [network("bridge", VROUTERS={"ID": 0}) + vm(VROUTER_ID=0)],
        [network("bridge", VROUTERS={"ID": 0}) + vm()],
    ),
    "security-keys-ignored": (
        [KEY_HOLDER],
        [
            KEY_HOLDER.replace("<SUNSTONE>", f"<SUNSTONE>{APP}"),
            KEY_HOLDER.replace("<SUNSTONE>", f"<FIREEDGE>{APP}</FIREEDGE><SUNSTONE>"),
            re.sub(r"\[.*\]", "[]", KEY_HOLDER),
        ],
    ),
    "stuck-vm-blocks-host": (
        [STUCK],
        [
            STUCK.replace("1700000000", str(NOW - 60)),
            STUCK.replace("<STATE>1<", "<STATE>2<"),
            STUCK.replace("SCHED_MESSAGE", "OTHER"),
        ],
    ),
    "labels-vanish": (
        [LABELLED, listing("Billing"), xml("IMAGE", ID=1, TEMPLATE={"LABELS": "Old"})],
        [listing("Billing, Production"), vm()],
    ),
    "restic-server-needs-directory": (
        [xml("DATASTORE", ID=1, DS_MAD="restic", TEMPLATE={"RESTIC_SFTP_SERVER": "192.0.2.9"})],
        [xml("DATASTORE", ID=1, DS_MAD="restic", TEMPLATE={"RESTIC_BACKEND": "S3"})],
    ),
    "drivers-directory-moves": ([], []),
    "ldap-passwords-not-decoded": ([objects_of("ldap-encoded-passwords")], [KEY_HOLDER]),
}


def is_reported(fault: Fault, objects: str) -> bool:
    return fault.loss in {found.id for found in find(cloud_of(objects), target=fault.first)}


@pytest.mark.parametrize("name", [fault.id for fault in list_faults() if fault.affects])
def test_a_condition_tells_affected_clouds_from_similar_ones(name):
    fault, (affected, spared) = FAULTS[name], EXAMPLES[name]
    assert {is_reported(fault, objects) for objects in affected} == {True}
    assert {is_reported(fault, objects) for objects in spared} == {False}


def test_ids_are_unique_and_none_was_renamed():
    assert sorted(fault.id for fault in list_faults()) == sorted(EXAMPLES)


@pytest.mark.parametrize("fault", list_faults(), ids=FAULTS)
def test_an_entry_is_well_formed(fault):
    assert re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)+", fault.id)
    assert re.fullmatch(r"\d+\.\d+\.\d+", fault.first)
    if fault.fixed is not None:
        assert re.fullmatch(r"\d+\.\d+\.\d+", fault.fixed)
        assert numbers_of(fault.first) < numbers_of(fault.fixed)
    assert not fault.effect.endswith(".")
    assert fault.remedy.endswith(".")
    assert fault.verified.endswith(".")
    assert fault.source
    for selector in (*fault.provided, *fault.affects):
        assert selector.has or selector.unlisted
        for paths, pattern in (*selector.has.items(), *selector.lacks.items()):
            assert not re.fullmatch(pattern, ""), "oned writes empty elements for unset values"
            # A malformed path raises an error.
            assert {Element("A").find(path) for path in paths.split(" | ")} == {None}


def test_an_access_port_is_refused_with_its_network_and_the_fixing_release():
    (found,) = find(FakeCloud(objects=ACCESS_PORT))
    assert (found.id, found.verdict, found.loss) == (TRUNK, Verdict.BLOCKER, TRUNK)
    assert "1 network: tenant-blue (3)" in found.evidence
    assert "7.4.1" in found.remedy


def test_an_accepted_fault_is_a_warning():
    (found,) = find(FakeCloud(objects=ACCESS_PORT), accepted=(TRUNK,))
    assert (found.verdict, found.loss) == (Verdict.WARNING, "")


@pytest.mark.parametrize(
    ("running", "target", "is_new"),
    [
        ("6.10.0", "7.4.0", True),
        ("7.2.1", "7.2.2", True),
        ("6.10.0", "7.2.1", False),
        ("6.10.0", "7.4.1", False),
        ("7.2.2", "7.4.0", False),
        ("7.4.0", "7.4.0", False),
    ],
)
def test_only_a_fault_that_the_target_adds_is_new(running, target, is_new):
    assert (TRUNK in {fault.loss for fault in list_new_faults(running, target)}) is is_new


@pytest.mark.parametrize(
    ("release", "is_affected"),
    [("6.10.4", False), ("6.10.5", True), ("7.0.1", False), ("7.0.2", True), ("7.4.0", True)],
)
def test_a_fault_can_be_backported_to_an_earlier_series(release, is_affected):
    assert FAULTS["ldap-passwords-not-decoded"].is_in(release) is is_affected


def test_a_weaker_login_refuses_the_rollout():
    (found,) = find(cloud_of(KEY_HOLDER))
    assert (found.verdict, found.loss) == (Verdict.BLOCKER, "fault:security-keys-ignored")
    assert "1 user: keyholder (5)" in found.evidence


def test_clients_are_told_of_this_clouds_faults_and_of_those_that_no_cloud_shows():
    cloud = cloud_of(objects_of("ldap-encoded-passwords") + KEY_HOLDER)
    impacts = search_faults(
        partial(cloud.read_pool, None), running="6.10.0", target="7.4.0", now=NOW
    )
    lines = list_client_changes(CloudInputs("6.10.0", "7.4.0", {}, Unknown(""), impacts))
    assert sorted(lines) == [
        "fault:addresses-in-turn",
        "fault:host-move-lowers-quota-usage",
        "fault:ldap-passwords-not-decoded",
    ]
    assert "1 user: ci-runner (5)" in lines["fault:ldap-passwords-not-decoded"]


def test_the_labels_that_no_list_has_are_counted():
    (found,) = find(cloud_of(listing("Billing") + xml("HOST", ID=1, TEMPLATE={"LABELS": "GPU"})))
    assert found.verdict is Verdict.WARNING
    assert "1 VM: ledger (4); 1 host:  (1); 2 labels: GPU, Production" in found.evidence
    assert "add these labels to LABELS of the users" in found.remedy


def test_labels_are_not_reported_if_the_users_cannot_be_read():
    cloud = cloud_of(LABELLED)
    cloud.unreadable = {"user"}
    (found,) = (one for one in find(cloud) if one.id == "fault:labels-vanish")
    assert found.what.startswith("it is unknown whether")


def test_a_long_pending_vm_is_named_with_the_remedy():
    (found,) = find(cloud_of(STUCK))
    assert (found.verdict, "forgotten-test (9)" in found.evidence) == (Verdict.WARNING, True)
    assert "onevm hold" in found.remedy


def test_nothing_is_read_without_a_new_fault():
    cloud = FakeCloud(objects=ACCESS_PORT)
    assert (find(cloud, running="7.4.0"), cloud.pools_read) == ([], [])


def test_an_ordinary_cloud_has_no_finding_and_its_vms_are_not_read():
    stores = datastore(1, "qcow2") + datastore(0, "qcow2", 1) + datastore(3, "-", 100)
    cloud = cloud_of(stores + network("bridge") + vm(**SNAPSHOT))
    assert find(cloud) == []
    cloud.pools_read.clear()
    assert find(cloud, running="7.0.2") == []
    assert "VM" not in cloud.pools_read


def test_many_objects_are_counted_once_and_only_some_are_named():
    vms = "".join(vm(number, NIC=ACCESS_NIC) for number in (*range(300), 299))
    cloud = cloud_of(network("ovswitch", VLAN_ID=20) + TWO_SYSTEMS + vms)
    found = find(cloud)[0]
    assert "1 network: net (1); 300 VMs: web (0), " in found.evidence
    assert f"and {300 - LISTED} more" in found.evidence
    assert cloud.pools_read.count("VM") == 1


def test_an_unread_pool_is_unknown_for_a_fault_that_refuses_and_a_warning_for_others():
    verdicts = {found.id: found.verdict for found in find(FakeCloud(unreadable=("network",)))}
    assert verdicts.pop(TRUNK) is Verdict.UNKNOWN
    assert {*verdicts.values()} == {Verdict.WARNING}


def test_an_accepted_fault_needs_no_answer():
    found = find(FakeCloud(unreadable=("network",)), accepted=(TRUNK,))
    assert {one.verdict for one in found} == {Verdict.WARNING}


def test_a_pool_that_breaks_off_is_not_taken_for_complete():
    cloud = cloud_of(network("ovswitch") + vm())

    def read(pool):
        yield from cloud.read_pool(None, pool)
        if pool == "VM":
            raise UnavailableError("timed out")

    (found,) = judge_faults(search_faults(read, running="7.2.0", target="7.4.0", now=NOW), "7.4.0")
    assert (found.id, found.verdict) == (TRUNK, Verdict.UNKNOWN)


def test_what_was_found_refuses_although_another_pool_is_unread():
    (found,) = find(FakeCloud(objects=ACCESS_PORT, unreadable=("VM",)), running="7.0.2")
    assert found.verdict is Verdict.BLOCKER
    assert "timed out" in found.evidence
