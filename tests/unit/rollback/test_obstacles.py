"""What an older release cannot hold or run is named."""

import pytest
from tests.fakes.rows import Rows, row

from onebaton.upgrade.rollback.chain import Chain
from onebaton.upgrade.rollback.obstacles import Obstacles

TO_6_10 = Obstacles(Chain("6.10.0", "7.4.0", "6.10.0"), {"tm/local", "auth/saml"})
TO_7_4 = Obstacles(Chain("7.4.0", "7.6.0", "7.4.0", "7.5.80"), ())
QINQ = "<VN_MAD>802.1Q</VN_MAD><TEMPLATE><CVLANS>5-7</CVLANS></TEMPLATE>"
TRUNK = "<VN_MAD>bridge</VN_MAD><TEMPLATE><VLAN_TAGGED_ID>5-7</VLAN_TAGGED_ID></TEMPLATE>"
#: The kind, the table, the path, a value that uses the feature, and one that does not.
CASES = [
    ("vtpm", "vm_pool", "TEMPLATE/TPM/MODEL", "tpm-crb", ""),
    ("uefi", "cluster_pool", "TEMPLATE/OS/FIRMWARE", "uefi", "/usr/share/uefi.fd"),
    ("qcow2-nvram", "template_pool", "TEMPLATE/OS/FIRMWARE_FORMAT", "qcow2", "raw"),
    ("memory-encryption", "vm_pool", "TEMPLATE/MEMORY_ENCRYPTION/TYPE", "SEV", ""),
    ("selected-disks", "vm_pool", "BACKUPS/BACKUP_CONFIG/DISK_IDS", "0", ""),
    ("selected-disks", "backupjob_pool", "TEMPLATE/DISK_IDS", "0,2", ""),
    ("ceph-increments", "vm_pool", "BACKUPS/BACKUP_CONFIG/MODE", "<![CDATA[INCREMENT]]>", "FULL"),
    ("thin-lvm", "datastore_pool", "TEMPLATE/LVM_THIN_ENABLE", "Yes", "NO"),
    ("nfs-automount", "datastore_pool", "TEMPLATE/NFS_AUTO_ENABLE", "YES", "no"),
    ("filesystem-image", "image_pool", "TYPE", "7", "6"),
    ("shared-range", "network_pool", "AR_POOL/AR/SHARED", "YES", "NO"),
    ("pci-quota", "system_attributes", "VM_QUOTA/VM/PCI_DEV", "0", "-2"),
    (
        "cluster-quota",
        "user_quotas",
        "VM_QUOTA/VM",
        "<CLUSTER_IDS>0</CLUSTER_IDS><VMS>1</VMS>",
        "<CLUSTER_IDS>0</CLUSTER_IDS><VMS>-1</VMS><VMS_USED>1</VMS_USED>",
    ),
    ("running-plan", "plan_pool", "ID", "0", "-1"),
    ("vlan-rules", "group_vlans", "", "<RULE/>", ""),
    ("router-role", "document_pool", "TEMPLATE/BODY", '{"type": "vr"}', '{"name": "vr"}'),
    ("oneform", "document_pool", "TYPE", "104", "400"),
    ("oneks", "document_pool", "TYPE", "121", "400"),
    ("restic-s3", "datastore_pool", "TEMPLATE/RESTIC_BACKEND", "s3", "SFTP"),
    ("vlan-filter", "network_pool", "", QINQ, QINQ.replace("802.1Q", "ovswitch")),
    ("vlan-filter", "network_pool", "", TRUNK, TRUNK.replace("5-7", "")),
    ("missing-driver", "datastore_pool", "TM_MAD", "local", "ssh"),
    ("missing-driver", "user_pool", "AUTH_DRIVER", "saml", "ldap"),
]
CASES_OF_7_6 = [
    ("port-mirror", "network_pool", "TEMPLATE", "<MIRROR><MIRROR_ID>0</MIRROR_ID></MIRROR>", ""),
    ("vrrp-rule", "secgroup_pool", "TEMPLATE/RULE/PROTOCOL", "vrrp", "TCP"),
    ("pcie-switch", "vm_pool", "TEMPLATE/PCI/SWITCH", "gpus", ""),
    ("oneform-format", "document_pool", "TYPE", "103", "400"),
]


def make(table: str, path: str, value: str, **columns: object):
    for tag in filter(None, reversed(path.split("/"))):
        value = f"<{tag}>{value}</{tag}>"
    rest = "<STATE>1</STATE><TYPE>100</TYPE><TEMPLATE><DISK><TYPE>RBD</TYPE></DISK></TEMPLATE>"
    return row(table, value + rest, **columns)


@pytest.mark.parametrize(
    ("obstacles", "case"),
    [*((TO_6_10, case) for case in CASES), *((TO_7_4, case) for case in CASES_OF_7_6)],
)
def test_a_feature_is_named_only_if_it_is_used(obstacles, case):
    kind, table, path, used, unused = case
    using = make(table, path, used)
    found = obstacles.find(using, Rows())
    assert [(one.id, one.subjects) for one in found] == [(kind, (str(using),))]
    assert any(marker in using.text("body") for marker in obstacles.markers[table])
    assert not [*obstacles.find(make(table, path, unused), Rows())]


def test_every_feature_has_a_case():
    tested = {"ceph-qcow2-chain", *(case[0] for case in (*CASES, *CASES_OF_7_6))}
    assert {one.id for to in (TO_6_10, TO_7_4) for one in to.chain.features} <= tested


def test_a_terminated_vm_is_no_obstacle():
    assert not [*TO_6_10.find(make(*CASES[0][1:4], state=6), Rows())]


@pytest.mark.parametrize(("old_version", "count"), [("7.0.0", 1), ("7.0.1", 0)])
def test_the_old_patch_release_counts(old_version, count):
    obstacles = Obstacles(Chain("7.0.0", "7.4.0", old_version), ())
    assert len([*obstacles.find(make(*CASES[0][1:4]), Rows())]) == count


@pytest.mark.parametrize(
    ("old_version", "backup", "kind", "blocks"),
    [
        ("6.10.1", 3, "raw", True),
        ("7.0.0", 3, "raw", True),
        ("7.0.0", 3, "rbd", False),
        ("7.0.0", -1, "raw", False),
        ("7.0.1", 3, "raw", False),
    ],
)
def test_a_ceph_chain_must_have_the_old_releases_format(old_version, backup, kind, blocks):
    chain = f"<MODE>INCREMENT</MODE><INCREMENTAL_BACKUP_ID>{backup}</INCREMENTAL_BACKUP_ID>"
    vm = make("vm_pool", "BACKUPS/BACKUP_CONFIG", chain)
    images = Rows(row("image_pool", f"<FORMAT>{kind}</FORMAT>", 3))
    found = Obstacles(Chain("6.10.0", "7.4.0", old_version), ()).find(vm, images)
    assert [one.id for one in found] == ["ceph-qcow2-chain"] * blocks


def test_an_attribute_that_the_old_release_ignored_before_the_cut_may_stay():
    network = row("network_pool", QINQ)
    assert not [*TO_6_10.find(network, Rows(), network)]
    assert [*TO_6_10.find(network, Rows(), row("network_pool", ""))]


@pytest.mark.parametrize(
    ("running", "older", "kinds"),
    [
        ("6.10.5", "6.10.0", {"ceph-increments", "vlan-filter"}),
        ("6.10.1", "6.10.0", {"ceph-increments"}),
        ("6.10.5", "6.10.2", set()),
    ],
)
def test_going_back_loses_only_the_features_between_the_two_patches(running, older, kinds):
    assert {one.id for one in Chain(older, running, older, running).features} == kinds
