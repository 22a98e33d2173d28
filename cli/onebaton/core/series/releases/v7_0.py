"""OpenNebula 7.0."""

from typing import Final

from onebaton.core.series.downgrade import labels, oneflow, web_settings
from onebaton.core.series.downgrade.rows import Row
from onebaton.core.series.downgrade.step import (
    QUOTAS,
    RECONFIGURE,
    VM_SETTINGS,
    Declared,
    Downgrade,
    Feature,
    Setting,
    strip,
)
from onebaton.core.series.faults import Fault, Precondition, Selector, Unlisted
from onebaton.core.series.model import Harmless, Misfit, NewDefault, Series, Systems

_LABELLED = tuple(sorted({*labels.TABLES.values()}))
_CLUSTER_QUOTA = "VM_QUOTA/VM[normalize-space(CLUSTER_IDS)]"
_REMOVE_DATASTORE = "Move its images and VMs to another datastore, and delete it."


def _is_foreign_document(row: Row) -> bool:
    return row.table == "document_pool" and row.text("type") not in oneflow.TYPES


_BACK = Downgrade(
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
        (("history",), strip("PLAN_ID | ACTION_ID")),
        (("image_pool",), strip("MODTIME")),
        # 6.10 reads only the first entry, which has to be the global one.
        (QUOTAS, strip(_CLUSTER_QUOTA, "VM_QUOTA/VM/CLUSTER_IDS")),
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

_USERS_LABELS: Final = ("user", "TEMPLATE/LABELS", "label")
_OTHERS: Final = ("VM template", "image", "network", "datastore", "host")
_FAULTS = (
    Fault(
        id="placement-waits-for-slowest",
        first="7.0.0",
        effect="the scheduler places no pending VM while the disks of an earlier one are "
        "being copied, for up to ACTION_TIMEOUT (300 s)",
        remedy="If copies of these disks take minutes, lower ACTION_TIMEOUT in oned.conf "
        "(configuration.directory). A copy that takes longer goes on.",
        source="OpenNebula/one#7639",
        verified="PlanManager::add_plan of 7.4.0 accepts no plan until each action of the last "
        "one has ended or timed out. Measured: beside a copy of 420 s, a small VM "
        "ran after 13 s on 6.10.0, and after 312 s on 7.4.0. Only disks of 10,000 MB "
        "and more are reported.",
        provided=(
            Precondition("datastore", {"TYPE": "1", "TM_MAD": "ssh|local|shared|(fs_)?lvm(_ssh)?"}),
        ),
        affects=(
            Selector(
                "VM",
                {"TM_MAD | TM_MAD_SYSTEM": "ssh|local|shared|(fs_)?lvm(_ssh)?", "SIZE": r"\d{5,}"},
                part="TEMPLATE/DISK",
                lacks={"TYPE": "fs|swap"},
            ),
        ),
    ),
    Fault(
        id="lvm-bridge-list-moves",
        first="7.0.0",
        refuses=True,
        effect="the LVM drivers read BRIDGE_LIST from the image datastore instead of the "
        "system datastore; without it, they look for an undeployed VM's volumes on "
        "the front-end when they save or delete them",
        remedy="Copy BRIDGE_LIST from the system datastore to these datastores "
        "(`onedatastore update`). Its hosts then also write the image files, so they "
        "have to mount the image datastore.",
        source="the compatibility guide of 7.0",
        verified="fs_lvm and fs_lvm_ssh read the system datastore in 6.10.5, and the image "
        "datastore in 7.0.0 (f2319387). Not run.",
        provided=(
            Precondition(
                "datastore", {"TYPE": "1", "TM_MAD": "fs_lvm(_ssh)?", "TEMPLATE/BRIDGE_LIST": ".+"}
            ),
        ),
        affects=(
            Selector(
                "datastore",
                {"TYPE": "0", "TM_MAD": "fs_lvm(_ssh)?"},
                lacks={"TEMPLATE/BRIDGE_LIST": ".+"},
            ),
        ),
    ),
    Fault(
        id="ceph-backup-without-snapshot",
        first="7.0.1",
        fixed="7.2.1",
        refuses=True,
        effect="a full backup of a running VM on Ceph copies the disk without a snapshot, so "
        "the backup can be inconsistent although it succeeds",
        remedy="Use incremental backups for these VMs, or power them off for their backups.",
        source="OpenNebula/one, commit c90af740",
        verified="tm/ceph/prebackup_live takes the VM for stopped in 7.0.1, 7.0.2 and 7.2.0, "
        "but not in 7.0.0 or 7.4.0. The branch one-7.2 has the fix before its bump to "
        "7.2.1. Not run. Not verified: 7.0.3.",
        provided=(
            Precondition("datastore", {"TM_MAD": "ceph"}),
            Precondition("datastore", {"TYPE": "3"}),
        ),
        affects=(
            Selector(
                "VM",
                {
                    "TEMPLATE/DISK/TM_MAD": "ceph",
                    "BACKUPS/BACKUP_IDS/ID | BACKUPS/BACKUP_CONFIG/MODE | "
                    "BACKUPS/BACKUP_CONFIG/BACKUP_JOB_ID": ".+",
                },
                lacks={"BACKUPS/BACKUP_CONFIG/MODE": "INCREMENT"},
            ),
        ),
    ),
    Fault(
        id="backup-bridge-list-separator",
        first="7.0.3",
        refuses=True,
        effect="spaces separate the hosts in a backup datastore's BRIDGE_LIST, so backups "
        "fail if it has commas",
        remedy="Leave one host in BRIDGE_LIST (`onedatastore update`). After the upgrade, "
        "add the others with spaces.",
        source="OpenNebula/one#7532",
        verified="oned splits the list at commas in 7.0.1 and 7.0.2, and at spaces in 7.2.0 "
        "(74813206). 7.0.3 is from its release notes. Not run.",
        affects=(Selector("datastore", {"TYPE": "3", "TEMPLATE/BRIDGE_LIST": ".*,.*"}),),
    ),
    Fault(
        id="onegate-rejects-old-guests",
        first="7.0.0",
        fixed="7.0.1",
        effect="OneGate does not work with guests whose context packages are older than 7.0",
        remedy="Update the context packages in these VMs, and in their images.",
        source="the compatibility guide of 7.0",
        verified="The guide announces a fix for the next maintenance release, and 7.0.1 "
        "changes how OneGate reads a request (46ceb7ed). Not verified: that this "
        "change is that fix.",
        affects=(Selector("VM", {"TEMPLATE/CONTEXT/TOKEN": "YES"}),),
    ),
    Fault(
        id="guests-cannot-scale",
        first="7.0.0",
        fixed="7.4.2",
        for_clients=True,
        effect="`onegate service scale` inside a VM fails with the status 500",
        remedy="If these VMs scale their service, let them call OneFlow's API instead.",
        source="OpenNebula/one#7954",
        verified="onegate-server.rb of 7.4.0 parses the request's body without rewinding it, "
        "and Rack 3 has consumed it. The releases are from that report. Not run: a "
        "build with Rack 2 does not have the fault.",
        provided=(Precondition("service", {"TYPE": "100"}),),
        affects=(
            Selector("VM", {"USER_TEMPLATE/SERVICE_ID": ".+", "TEMPLATE/CONTEXT/TOKEN": "YES"}),
        ),
    ),
    Fault(
        id="host-move-lowers-quota-usage",
        first="7.0.0",
        for_clients=True,
        effect="moving a host with VMs to another cluster removes those VMs from the usage "
        "of their owners' image and network quotas",
        remedy="Move a host only while it has no VMs, or run `onebaton fsck --repair` afterwards.",
        source="the trial of one.cluster.addhost",
        verified="Measured for image quotas on 7.4.0. ClusterAPI.cc subtracts a VM's whole "
        "template from all quotas, and adds it only to the VM quota again. 7.0.0 has "
        "the same code.",
    ),
    Fault(
        id="security-keys-ignored",
        first="7.0.0",
        refuses=True,
        effect="a user whose only second factor is a security key logs in with the password "
        "alone, because the Ruby Sunstone has ended and FireEdge has no WebAuthn",
        remedy="Let these users enrol an authenticator app too. If your FireEdge has the "
        "setting enforce_2fa, you can set it instead, and accept this fault.",
        source="OpenNebula/one#5492",
        verified="sunstone-server.rb of 6.10.0 demands the key. check2FA in FireEdge 7.4.0 "
        "reads only TWO_FACTOR_AUTH_SECRET, from either section, and enforce_2fa. Not "
        "run.",
        affects=(
            Selector(
                "user",
                {"ENABLED": "1", "TEMPLATE/SUNSTONE/WEBAUTHN_CREDENTIALS": r".*\bid\b.*"},
                lacks={
                    "TEMPLATE/SUNSTONE/TWO_FACTOR_AUTH_SECRET | "
                    "TEMPLATE/FIREEDGE/TWO_FACTOR_AUTH_SECRET": ".+"
                },
            ),
        ),
    ),
    Fault(
        id="ldap-passwords-not-decoded",
        first="7.0.2",
        backported="6.10.5",
        for_clients=True,
        effect="an LDAP password that was written with `oneuser encode` is refused if it has "
        "a blank, a special character or a letter that is not ASCII, and retries can "
        "lock the account in the directory",
        remedy="At the upgrade, write the plain password into the ONE_AUTH files of these "
        "users' scripts.",
        source="OpenNebula/one#7344",
        verified="ldap/authenticate decodes the password in 6.10.4 and 7.0.1, and does not in "
        "6.10.5 and 7.0.2 (7fdfeb47). Not run.",
        affects=(Selector("user", {"ENABLED": "1", "AUTH_DRIVER": "ldap"}),),
    ),
    Fault(
        id="stuck-vm-blocks-host",
        first="7.0.0",
        effect="a pending VM that cannot be deployed takes a host's turn in every round of "
        "the scheduler, so that later VMs stay pending too",
        remedy="Put these VMs on hold (`onevm hold`), or terminate them.",
        source="OpenNebula/one#7382",
        verified="Measured with one host and simulated drivers: beside such a VM, another one "
        "ran after 7 s on 6.10.0, and was still pending after 241 s on 7.4.0. Each VM "
        "that is pending, is older than an hour and has a message of the scheduler "
        "is reported, also if no host matches it.",
        affects=(
            Selector("VM", {"STATE": "1", "USER_TEMPLATE/SCHED_MESSAGE": ".+"}, min_age_s=3600),
        ),
    ),
    Fault(
        id="labels-vanish",
        first="7.0.0",
        effect="the web interface no longer shows a label that is in no user's list, such as "
        "a tag of Terraform",
        remedy="Before the upgrade, add these labels to LABELS of the users who need them "
        "(`oneuser update`). Those in labels_groups of sunstone-views.yaml are kept "
        "without that.",
        source="the compatibility guide of 7.0",
        verified="feature_6648 of the migrator converts only the labels that a user or "
        "labels_groups has, and FireEdge of 7.4.0 shows only converted ones. The "
        "attribute stays on the object. Not run.",
        affects=(
            Selector("VM", {}, unlisted=Unlisted("USER_TEMPLATE/LABELS", *_USERS_LABELS)),
            *(
                Selector(pool, {}, unlisted=Unlisted("TEMPLATE/LABELS", *_USERS_LABELS))
                for pool in _OTHERS
            ),
        ),
    ),
)

_HARMLESS = (
    Harmless(
        ("VM/TEMPLATE/AUTOMATIC_*REQUIREMENTS",),
        "7.0 has no hosts in public clouds to avoid.",
        ignoring=r"( & )?!\(PUBLIC_CLOUD = YES\)( & )?|( & )",
    ),
    Harmless(
        ("update/PERSISTENT_SNAPSHOTS",),
        "From 7.0 on, an update writes this property of its driver into a datastore.",
        old="",
    ),
    Harmless(
        ("HISTORY/CID",),
        "From 7.0 on, the VMs of a host follow it into another cluster, for that cluster's quotas.",
        call="cluster.*host",
    ),
    Harmless(
        ("QUOTAS/IMAGE_QUOTA/*", "QUOTAS/NETWORK_QUOTA/*"),
        "The known fault host-move-lowers-quota-usage reports it, with its remedy.",
        call="cluster.*host",
    ),
    Harmless(
        ("IMAGE/FORMAT",),
        "7.x takes a backup's format from its driver, which is simulated.",
        call="*.backup",
    ),
)

SERIES = Series(
    "7.0",
    compared="7.0.2",
    # OpenNebula/website, platform notes, "KVM Nodes", at each release's tag.
    systems={
        "7.0.0": Systems(
            {
                "debian": ("11", "12"),
                "ubuntu": ("22.04", "24.04"),
                "rhel": ("8", "9"),
                "almalinux": ("8", "9"),
                "centos": (),
            }
        ),
        "7.0.1": Systems(
            {
                "debian": ("11", "12"),
                "ubuntu": ("22.04", "24.04"),
                "rhel": ("8", "9", "10"),
                "almalinux": ("8", "9", "10"),
                "centos": (),
            }
        ),
        "7.0.2": Systems(
            {
                "debian": ("11", "12", "13"),
                "ubuntu": ("22.04", "24.04"),
                "rhel": ("8", "9", "10"),
                "almalinux": ("8", "9", "10"),
                "centos": (),
            }
        ),
    },
    traits={"needs node packages": "7.0.0"},
    removed_packages={
        "opennebula-sunstone": "opennebula-fireedge",
        "opennebula-provision": "",
        "opennebula-provision-data": "",
    },
    # Sunstone and its noVNC proxy.
    removed_ports=dict.fromkeys(("9869", "29876"), "opennebula-sunstone"),
    removed_drivers={
        "host": ("vcenter", "ec2", "az", "one", "equinix"),
        "datastore": ("vcenter",),
        "network": ("vcenter", "ebtables"),
    },
    new_defaults=(
        NewDefault(
            "NIC", "VIRTIO_QUEUES", "auto", "NICs with several queues", "workload:nic-queues"
        ),
    ),
    misfits=(
        # Removed snapshots stay listed.
        Misfit("7.0.0", "DISK_SNAPSHOT.*", ("linear snapshots",)),
        # The chain gets the wrong format.
        Misfit("7.0.1", "BACKUP.*", ("rbd", "increments")),
    ),
    harmless=_HARMLESS,
    faults=_FAULTS,
    downgrade=_BACK,
)
