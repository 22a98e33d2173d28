"""Undoes ``6.10.0_to_7.0.0.rb`` (docs/opennebula.md, "Back to an older release")."""

from onebaton.rollback.downgrade import labels, oneflow, web_settings
from onebaton.rollback.downgrade.step import (
    QUOTAS,
    RECONFIGURE,
    VM_SETTINGS,
    Declared,
    Downgrade,
    Feature,
    Setting,
    Subject,
)
from onebaton.rollback.rows import Row, remove

_LABELLED = tuple(sorted({*labels.TABLES.values()}))
_CLUSTER_QUOTA = "VM_QUOTA/VM[normalize-space(CLUSTER_IDS)]"
_REMOVE_DATASTORE = "Move its images and VMs to another datastore, and delete it."


def _strip_plan(subject: Subject) -> None:
    with subject.row.edit() as history:
        remove(history, "PLAN_ID | ACTION_ID")


def _strip_modification_time(subject: Subject) -> None:
    with subject.row.edit() as image:
        remove(image, "MODTIME")


def _strip_cluster_quotas(subject: Subject) -> None:
    """6.10 reads only the first entry, which has to be the global one."""
    with subject.row.edit() as quotas:
        remove(quotas, _CLUSTER_QUOTA)
        remove(quotas, "VM_QUOTA/VM/CLUSTER_IDS")


def _is_foreign_document(row: Row) -> bool:
    return row.table == "document_pool" and row.text("type") not in oneflow.TYPES


STEP = Downgrade(
    older="6.10.0",
    newer="7.0.0",
    added=("plan_pool", "vm_pool.resched"),
    emptied={
        "vm_import": "imported VMs that the migration has ended stay wild VMs; import them again "
        "with `onehost importvm`"
    },
    drivers=("tm/local", "tm/netapp", "datastore/netapp", "auth/saml"),
    drops=_is_foreign_document,
    annotate=labels.find_assignments,
    conversions=(
        (("history",), _strip_plan),
        (("image_pool",), _strip_modification_time),
        (QUOTAS, _strip_cluster_quotas),
        (("document_pool",), oneflow.convert),
        (("user_pool",), labels.convert_user),
        (("user_pool", "group_pool"), web_settings.convert),
        (_LABELLED, labels.convert_object),
    ),
    declared=(
        Declared(("history",), "PLAN_ID|ACTION_ID", "the ids of scheduler plans are dropped"),
        Declared(("image_pool",), "MODTIME", "the modification time is dropped"),
        Declared(
            QUOTAS, "VM_QUOTA/VM/CLUSTER_IDS", "the usage by cluster is dropped", _CLUSTER_QUOTA
        ),
        Declared(
            ("document_pool",),
            r"TEMPLATE/BODY/roles(#\d+)?/template_contents.*",
            "the roles' template contents are rewritten as text",
        ),
        Declared(
            ("user_pool", "group_pool"),
            r"TEMPLATE(/(FIREEDGE/)?LABELS.*)?",
            "labels become lists; removed ones return, and those on others' objects are lost",
        ),
        Declared(
            ("user_pool", "group_pool"),
            web_settings.PATHS,
            "",
            applies=web_settings.is_no_own_setting,
        ),
        Declared(_LABELLED, "(short_body/)?(USER_)?TEMPLATE(/LABELS)?", ""),
    ),
    features=(
        Feature(
            *("cluster-quota", "7.0.0", "has a limit for a cluster", QUOTAS),
            f"{_CLUSTER_QUOTA}/*[not(re:test(name(), '_USED$|^CLUSTER_IDS$'))][. >= 0]",
            "Set the limits beside CLUSTER_IDS to -2 (`oneuser quota`, `onegroup quota`).",
            markers=("<CLUSTER_IDS>",),
        ),
        Feature(
            *("running-plan", "7.0.0", "has a running optimization plan", ("plan_pool",)),
            "self::*[ID >= 0 and STATE = 1]",
            "Wait until it has ended, or delete it (`onecluster plandelete`).",
        ),
        Feature(
            *("router-role", "7.0.0", "has a role of the type vr", ("document_pool",)),
            """self::*[TYPE = 100 or TYPE = 101]/TEMPLATE[re:test(BODY, '"type"\\s*:\\s*"vr"')]""",
            "Remove the role, or delete the service or template (`oneflow`, `oneflow-template`).",
            markers=('"vr"',),
        ),
        Feature(
            *("uefi", "7.0.0", "has FIRMWARE = UEFI", VM_SETTINGS),
            "TEMPLATE/OS[re:test(FIRMWARE, '^uefi$', 'i')]",
            f"Name the firmware by its path instead. {RECONFIGURE}",
            markers=("<FIRMWARE>",),
        ),
        Feature(
            *("qcow2-nvram", "7.0.1", "has its NVRAM in qcow2 (FIRMWARE_FORMAT)", VM_SETTINGS),
            "TEMPLATE/OS[re:test(FIRMWARE_FORMAT, '^qcow2$', 'i')]",
            RECONFIGURE,
            markers=("<FIRMWARE_FORMAT>",),
        ),
        Feature(
            *("vtpm", "7.0.1", "has a vTPM", VM_SETTINGS),
            "TEMPLATE/TPM[normalize-space(MODEL)]",
            "Save the guest's data and terminate the VM, or remove TPM from the template, host or "
            "cluster.",
            markers=("<TPM>",),
        ),
        Feature(
            *("thin-lvm", "7.0.0", "has LVM_THIN_ENABLE", ("datastore_pool",)),
            "TEMPLATE[re:test(LVM_THIN_ENABLE, '^yes$', 'i')]",
            _REMOVE_DATASTORE,
        ),
        Feature(
            *("nfs-automount", "7.0.0", "has NFS_AUTO_ENABLE", ("datastore_pool",)),
            "TEMPLATE[re:test(NFS_AUTO_ENABLE, '^yes$', 'i')]",
            "Mount the export on the hosts and the old front-ends, and remove NFS_AUTO_* "
            "(`onedatastore update`).",
        ),
        Feature(
            *("ceph-increments", "6.10.1", "has incremental backups of Ceph disks", ("vm_pool",)),
            "self::*[TEMPLATE/DISK/TYPE = 'RBD']/BACKUPS/BACKUP_CONFIG[MODE = 'INCREMENT']",
            "Set MODE = FULL in its BACKUP_CONFIG (`onevm updateconf`), and take a backup.",
            markers=("[INCREMENT]",),
        ),
        Feature(
            *("ceph-increments", "6.10.1", "is an incremental backup of Ceph", ("image_pool",)),
            "self::*[FORMAT = 'rbd']/BACKUP_INCREMENTS/INCREMENT",
            "Take a full backup of its VM, and delete this one (`oneimage delete`).",
            markers=("<INCREMENT>",),
        ),
        Feature(
            *("ceph-qcow2-chain", "7.0.1", "has a chain of Ceph backups in qcow2", ("vm_pool",)),
            "self::*[TEMPLATE/DISK[TYPE = 'RBD' or DISK_TYPE = 'RBD']]"
            "/BACKUPS/BACKUP_CONFIG[MODE = 'INCREMENT']/INCREMENTAL_BACKUP_ID[. >= 0]",
            "Set MODE = FULL in its BACKUP_CONFIG (`onevm updateconf`), which ends the chain. "
            "Set INCREMENT again only after the rollback.",
            markers=("[INCREMENT]",),
            referred=("image_pool", "self::*[not(FORMAT = 'rbd')]"),
        ),
        Feature(
            *("vlan-filter", "6.10.2", "has CVLANS on 802.1Q", ("network_pool",)),
            "self::*[VN_MAD = '802.1Q']/TEMPLATE[normalize-space(CVLANS)]",
            "Detach its NICs, and remove CVLANS (`onevnet update`).",
            is_ignored=True,
        ),
        Feature(
            *("vlan-filter", "6.10.2", "has VLAN_TAGGED_ID on a Linux bridge", ("network_pool",)),
            "self::*[VN_MAD = 'bridge']/TEMPLATE[normalize-space(VLAN_TAGGED_ID)]",
            "Detach its NICs, and remove VLAN_TAGGED_ID (`onevnet update`).",
            is_ignored=True,
        ),
    ),
    settings=(
        Setting(
            *("transparent-proxy", "6.10.1", "configures the transparent proxy"),
            "/var/lib/one/remotes/etc/vnm/OpenNebulaNetwork.conf",
            "^[^#]*:service_port:",
            "Give the VMs a route to these services, and remove :tproxy on all front-ends.",
        ),
    ),
)
