"""Undoes ``7.2.0_to_7.4.0.rb`` (docs/opennebula.md, "Back to an older release")."""

from onebaton.rollback import vnc_bitmap
from onebaton.rollback.downgrade.history import UNKNOWN_ACTIONS, clear_actions_above
from onebaton.rollback.downgrade.step import Downgrade, Feature, Setting, Subject
from onebaton.rollback.rows import put, remove


def _move_template_id(subject: Subject) -> None:
    with subject.row.edit() as network:
        if template_id := network.findtext("TEMPLATE_ID"):
            put(network, "TEMPLATE/TEMPLATE_ID", template_id)
            remove(network, "TEMPLATE_ID")


def _pad_vnc_ports(subject: Subject) -> None:
    values = subject.row.values
    values[vnc_bitmap.COLUMN] = vnc_bitmap.pad(values[vnc_bitmap.COLUMN] or b"")


STEP = Downgrade(
    older="7.2.0",
    newer="7.4.0",
    added=("group_vlans",),
    drivers=("tm/lvm", "datastore/lvm", "datastore/interactive"),
    conversions=(
        (("network_pool",), _move_template_id),
        (("history",), clear_actions_above(63)),
        ((vnc_bitmap.TABLE,), _pad_vnc_ports),
    ),
    declared=(UNKNOWN_ACTIONS,),
    features=(
        Feature(
            *("vlan-rules", "7.4.0", "has VLAN rules", ("group_vlans",)),
            "RULE",
            "Remove them (`onegroup vlan`).",
        ),
        Feature(
            *("oneks", "7.4.0", "belongs to OneKS", ("document_pool",)),
            "TYPE[. = 120 or . = 121]",
            "Delete its Kubernetes cluster (`oneks`).",
            markers=("<TYPE>12",),
        ),
        Feature(
            *("selected-disks", "7.4.0", "backs up selected disks", ("vm_pool", "backupjob_pool")),
            "(BACKUPS/BACKUP_CONFIG | TEMPLATE)[normalize-space(DISK_IDS)]",
            'Set DISK_IDS = "" (`onevm updateconf`, `onebackupjob update`), take a backup, '
            "and delete the partial ones.",
            markers=("<DISK_IDS>",),
        ),
        Feature(
            *("restic-s3", "7.4.0", "has RESTIC_BACKEND = S3", ("datastore_pool",)),
            "TEMPLATE[re:test(RESTIC_BACKEND, '^s3$', 'i')]",
            "Back its VMs up to another datastore (`onevm backup --reset`), and restore the "
            "backups that you still need. Then delete its backups and the datastore.",
        ),
    ),
    settings=(
        Setting(
            *("global-mac-space", "7.4.0", "sets MAC_GLOBAL_SPACE"),
            "/etc/one/oned.conf",
            '^\\s*MAC_GLOBAL_SPACE\\s*=\\s*"?yes',
            "Set it to NO on all front-ends. Existing ranges keep their addresses, and new ones "
            "are no longer checked against them.",
        ),
    ),
)
