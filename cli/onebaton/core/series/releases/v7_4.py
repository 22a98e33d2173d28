"""OpenNebula 7.4."""

from onebaton.core.series.downgrade import vnc_bitmap
from onebaton.core.series.downgrade.history import UNKNOWN_ACTIONS, clear_actions_above
from onebaton.core.series.downgrade.rows import put, remove
from onebaton.core.series.downgrade.step import Downgrade, Feature, Setting, Subject
from onebaton.core.series.faults import Fault, Selector
from onebaton.core.series.model import Harmless, Misfit, Series, Systems


def _move_template_id(subject: Subject) -> None:
    with subject.row.edit() as network:
        if template_id := network.findtext("TEMPLATE_ID"):
            put(network, "TEMPLATE/TEMPLATE_ID", template_id)
            remove(network, "TEMPLATE_ID")


def _pad_vnc_ports(subject: Subject) -> None:
    values = subject.row.values
    values[vnc_bitmap.COLUMN] = vnc_bitmap.pad(values[vnc_bitmap.COLUMN] or b"")


_BACK = Downgrade(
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

_FAULTS = (
    Fault(
        id="addresses-in-turn",
        first="7.4.0",
        for_clients=True,
        effect="a network assigns its addresses in turn, instead of assigning the lowest "
        "free address",
        remedy="A script that expects a certain address has to ask for it, with IP in the NIC.",
        source="OpenNebula/one#7253",
        verified="An address range of 7.4.0 keeps NEXT_INDEX. The trials show the other addresses.",
    ),
    Fault(
        id="veeam-needs-onebex",
        first="7.4.0",
        effect="Veeam connects to the front-end, and reads disks from OneBEX on the hypervisors",
        remedy="Set the integration up again as the Veeam guide of 7.4 describes. Let "
        "Veeam's server and workers reach the front-end and all hypervisors.",
        source="the compatibility guide of 7.4",
        verified="Only from that guide. VEEAM_DS is from the Veeam guides of 7.0 and 7.2. Not "
        "verified: whether the earlier setup still works.",
        affects=(Selector("datastore", {"TEMPLATE/VEEAM_DS": "YES"}),),
    ),
)

# These were seen between 6.10.0 and 7.4.0. An earlier series may have made the change.
_HARMLESS = (
    Harmless(
        ("VM/BACKUPS/BACKUP_CONFIG/*_ID",),
        "7.x keeps the chain of backups if the disk is not part of them.",
        old="-1",
        call="vm.*tach",
    ),
    Harmless(
        ("VM/BACKUPS/BACKUP_CONFIG/*_ID",),
        "7.x begins a new chain of backups after a restore.",
        new="-1",
        call="vm.restore",
    ),
    Harmless(
        ("VM/*LCM_STATE",),
        "6.10.0 leaves this state in a VM that it has restored and powered off.",
        old="71",
        call="vm.restore",
    ),
    Harmless(
        ("acl/EXISTS",),
        "6.10 leaves a former administrator one of the rules that it gave them.",
        old="1",
        call="group.deladmin",
    ),
)

SERIES = Series(
    "7.4",
    compared="7.4.0",
    # The platform notes on OpenNebula/website's master (55f63e1c, before the release), and the
    # systems in share/install_gems at release-7.4.0, which adds Ubuntu 26.04. The final platform
    # notes were not read: they are reported to add Rocky Linux 9 and SLES 16. The table of
    # OpenNebula/minione ends Ubuntu 22.04 at 7.2.
    systems={
        "7.4.0": Systems(
            {
                "debian": ("12", "13"),
                "ubuntu": ("24.04", "26.04"),
                "rocky": ("9",),
                "rhel": ("9", "10"),
                "almalinux": ("9", "10"),
                "sles": ("15",),
                "opensuse-leap": ("16",),
                "centos": (),
            },
            unconfirmed={"rocky": ("10",), "sles": ("16",)},
        ),
    },
    # OpenNebula/one#8163
    traits={"safe live migration on thin LVM": "7.4.2"},
    misfits=(
        # The host's capacity lacks the VM.
        Misfit("7.4.0", "MIGRATE", ("same host",)),
        # The quota and the list of disks become wrong.
        Misfit("7.4.0", "BACKUP.*", ("backup options",)),
    ),
    harmless=_HARMLESS,
    faults=_FAULTS,
    downgrade=_BACK,
)
