"""What an older release cannot hold or run is named."""

import pytest
from tests.fakes.rows import row

from onebaton.rollback.downgrade.chain import Chain
from onebaton.rollback.downgrade.obstacles import Obstacles

TO_6_10 = Obstacles(Chain("6.10.0", "7.4.0", "6.10.0"), {"tm/local", "auth/saml"})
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
    ("missing-driver", "datastore_pool", "TM_MAD", "local", "ssh"),
    ("missing-driver", "user_pool", "AUTH_DRIVER", "saml", "ldap"),
]


def make(table: str, path: str, value: str, **columns: object):
    for tag in filter(None, reversed(path.split("/"))):
        value = f"<{tag}>{value}</{tag}>"
    rest = "<STATE>1</STATE><TYPE>100</TYPE><TEMPLATE><DISK><TYPE>RBD</TYPE></DISK></TEMPLATE>"
    return row(table, value + rest, **columns)


@pytest.mark.parametrize(("kind", "table", "path", "used", "unused"), CASES)
def test_a_feature_is_named_only_if_it_is_used(kind, table, path, used, unused):
    using = make(table, path, used)
    assert [(one.id, one.subjects) for one in TO_6_10.find(using)] == [(kind, (str(using),))]
    assert any(marker in using.text("body") for marker in TO_6_10.markers[table])
    assert not [*TO_6_10.find(make(table, path, unused))]


def test_every_feature_has_a_case():
    assert {feature.id for feature in TO_6_10.chain.features} <= {case[0] for case in CASES}


def test_a_terminated_vm_is_no_obstacle():
    assert not [*TO_6_10.find(make(*CASES[0][1:4], state=6))]


@pytest.mark.parametrize(("old_version", "count"), [("7.0.0", 1), ("7.0.1", 0)])
def test_the_old_patch_release_counts(old_version, count):
    obstacles = Obstacles(Chain("7.0.0", "7.4.0", old_version), ())
    assert len([*obstacles.find(make(*CASES[0][1:4]))]) == count
