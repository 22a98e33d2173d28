"""OpenNebula 6.10."""

from onebaton.core.series.faults import Fault, Precondition, Selector
from onebaton.core.series.model import Misfit, Series, Systems

_FAULTS = (
    Fault(
        id="bridges-filter-vlans",
        first="6.10.2",
        effect="Linux bridges begin to enforce VLAN_TAGGED_ID and CVLANS, which they ignored "
        "before, and drop the traffic of other VLANs",
        remedy="Check that these attributes list all VLANs that the VMs use, or remove them "
        "(`onevnet update`).",
        source="OpenNebula/one#6669",
        verified="The drivers have VLAN filters from 6.10.2 on, and none in 6.10.1. Not run.",
        affects=(
            Selector(
                "network", {"VN_MAD": r"802\.1Q", "TEMPLATE/VLAN_TAGGED_ID | TEMPLATE/CVLANS": ".+"}
            ),
            Selector(
                "network", {"VN_MAD": "bridge", "PHYDEV": ".+", "TEMPLATE/VLAN_TAGGED_ID": ".+"}
            ),
        ),
    ),
    Fault(
        id="security-groups-filter-host",
        first="6.10.3",
        effect="the outbound rules of security groups also filter what a VM sends to its own "
        "hypervisor, from the VM's next boot or migration",
        remedy="If these VMs use a service on the hypervisor, such as DNS, DHCP or OneGate, "
        "add an outbound rule for it (`onesecgroup update`).",
        source="OpenNebula/one#6704",
        verified="The driver adds a rule to the chain INPUT from 6.10.3 on. Not run. A VM with "
        "an outbound rule for all protocols is not reported, even if that rule names "
        "addresses.",
        provided=(Precondition("network", {"VN_MAD": r"fw|802\.1Q|vxlan"}),),
        affects=(
            Selector(
                "VM",
                {
                    "TEMPLATE/NIC/VN_MAD": r"fw|802\.1Q|vxlan",
                    "TEMPLATE/SECURITY_GROUP_RULE/PROTOCOL": ".+",
                },
                lacks={
                    "TEMPLATE/SECURITY_GROUP_RULE[PROTOCOL='ALL']/RULE_TYPE": "outbound",
                    "TEMPLATE/SECURITY_GROUP_RULE[PROTOCOL='all']/RULE_TYPE": "outbound",
                },
            ),
        ),
    ),
    Fault(
        id="ceph-backup-ignores-freeze",
        first="6.10.1",
        fixed="7.4.1",
        effect="backups of running VMs on Ceph ignore FS_FREEZE, so they are only as "
        "consistent as a disk after a power failure",
        remedy="If a VM needs consistent backups, power it off for them.",
        source="OpenNebula/one#8011",
        verified="From 6.10.1 to 7.4.0, the driver gives fsfreeze the VM as text. That method "
        "of 7.4.0 was run: for text it returns no commands, and for parsed XML, which "
        "6.10.0 gives it, the right ones. The issue names a second cause, a "
        "BRIDGE_LIST. 7.4.1 is from its release notes. Not verified: that 7.4.1 "
        "removes both causes.",
        provided=(
            Precondition("datastore", {"TM_MAD": "ceph"}),
            Precondition("datastore", {"TYPE": "3"}),
        ),
        affects=(
            Selector(
                "VM",
                {
                    "TEMPLATE/DISK/TM_MAD": "ceph",
                    "BACKUPS/BACKUP_CONFIG/FS_FREEZE": "AGENT|SUSPEND",
                },
            ),
        ),
    ),
    Fault(
        id="restic-password-keeps-quotes",
        first="6.10.4",
        effect="quotes inside a RESTIC_PASSWORD are no longer removed, so such a password no "
        "longer opens its repository",
        remedy="If the password has quotes, set it again without them (`onedatastore update`).",
        source="restic.rb of 6.10.3 and 6.10.4",
        verified="The datastore pool has only the encrypted password, so each such datastore "
        "is reported.",
        affects=(Selector("datastore", {"DS_MAD": "restic"}),),
    ),
)

SERIES = Series(
    "6.10",
    compared="6.10.5",
    # OpenNebula/docs, platform notes, "KVM Nodes", at release-6.10.0 and one-6.10-maintenance.
    systems={
        "6.10.0": Systems(
            {
                "debian": ("11", "12"),
                "ubuntu": ("22.04", "24.04"),
                "rhel": ("8", "9"),
                "almalinux": ("8", "9"),
                "centos": (),
            }
        ),
    },
    removed_drivers={"host": ("firecracker", "lxd")},
    misfits=(
        # The state is unknown.
        Misfit("6.10.0", "RESTORE"),
        # The quota and the list of disks become wrong.
        Misfit("6.10.1", "BACKUP.*", ("cd",), is_mutual=True),
        # The chain gets the wrong format.
        Misfit("6.10.1", "BACKUP.*", ("rbd", "increments")),
        # The chain is not reset.
        Misfit("6.10.1", "RESTORE", ("increments",)),
        # The wrong PCI devices or NUMA nodes are freed.
        Misfit("6.10.1", "SAVE_MIGRATE", ("host devices",)),
    ),
    faults=_FAULTS,
)
