"""OpenNebula 7.2."""

from onebaton.core.series.downgrade.history import UNKNOWN_ACTIONS, clear_actions_above
from onebaton.core.series.downgrade.step import (
    QUOTAS,
    VM_SETTINGS,
    Declared,
    Downgrade,
    Feature,
    strip,
)
from onebaton.core.series.faults import Fault, Precondition, Selector
from onebaton.core.series.model import Harmless, Misfit, NewDefault, Series, Systems

_PCI = "(RUNNING_)?PCI_(DEV|NIC)"

_BACK = Downgrade(
    older="7.0.0",
    newer="7.2.0",
    drivers=("datastore/virtiofs", "tm/virtiofs", "tm/purefa", "datastore/purefa"),
    conversions=(
        (QUOTAS, strip(f"VM_QUOTA/VM/*[re:test(name(), '^{_PCI}(_USED)?$')]")),
        (("history",), clear_actions_above(60)),
    ),
    declared=(
        UNKNOWN_ACTIONS,
        Declared(QUOTAS, rf"VM_QUOTA/VM(#\d+)?/{_PCI}(_USED)?", "PCI quotas are dropped"),
        # They are copied. The migrator adds those that a datastore lacks.
        Declared(("datastore_pool",), "TEMPLATE/DS_(LIVE_MIGRATE|MIGRATE|MIGRATE_SNAP)", ""),
    ),
    features=(
        Feature(
            *("pci-quota", "7.2.0", "has a limit for PCI devices", QUOTAS),
            f"VM_QUOTA/VM/*[re:test(name(), '^{_PCI}$')][. >= 0]",
            "Set its PCI limits to -2, which is unlimited (`quota` or `defaultquota` of `oneuser` "
            "or `onegroup`).",
            markers=("<PCI_",),
        ),
        Feature(
            *("filesystem-image", "7.2.0", "has the type FILESYSTEM", ("image_pool",)),
            "TYPE[. = 7]",
            "Detach it from its VMs, and delete it (`oneimage delete`).",
            markers=("<TYPE>7<",),
        ),
        Feature(
            *("shared-range", "7.2.0", "has a shared address range", ("network_pool",)),
            "AR_POOL/AR[re:test(SHARED, '^yes$', 'i')]",
            "Detach its NICs, and remove the range (`onevnet rmar`).",
            markers=("<SHARED>",),
        ),
        Feature(
            *("memory-encryption", "7.2.0", "has MEMORY_ENCRYPTION", VM_SETTINGS),
            "TEMPLATE/MEMORY_ENCRYPTION[normalize-space(TYPE)]",
            "Save the guest's data and terminate the VM, or remove it from the template, "
            "host or cluster.",
            markers=("<MEMORY_ENCRYPTION>",),
        ),
        Feature(
            *("oneform", "7.2.0", "belongs to OneForm", ("document_pool",)),
            "TYPE[. = 103 or . = 104]",
            "Delete the provision or provider (`oneprovision delete`, `oneprovider delete`).",
            markers=("<TYPE>103<", "<TYPE>104<"),
        ),
    ),
)

_FAULTS = (
    Fault(
        id="ovs-access-port-becomes-trunk",
        first="7.2.2",
        fixed="7.4.1",
        refuses=True,
        effect="VMs on Open vSwitch lose their VLAN isolation: at the next boot, migration "
        "or attachment of a NIC, its access port becomes a trunk for all VLANs",
        remedy="Set VLAN_TAGGED_ID to the same value as VLAN_ID (`onevnet update`), which "
        "limits the trunk to that VLAN. An address range or a NIC with its own "
        "VLAN_ID needs its own VLAN_TAGGED_ID.",
        source="OpenNebula/one#8028",
        verified="In OpenvSwitch.rb, 7.2.0 sets only the tag; 7.4.0 also sets empty trunks and "
        "native-untagged. The branch one-7.2 has that change (fb21d8cd) after its "
        "bump to 7.2.2. 7.4.1 is from its release notes. Not verified: a fix in "
        "7.2.x, and the remedy on a real switch. A network is still reported if only "
        "its address ranges have VLAN_TAGGED_ID.",
        provided=(Precondition("network", {"VN_MAD | AR_POOL/AR/VN_MAD": "ovswitch(_vxlan)?"}),),
        affects=(
            Selector(
                "network",
                {
                    "VN_MAD | AR_POOL/AR/VN_MAD": "ovswitch(_vxlan)?",
                    "VLAN_ID | AR_POOL/AR/VLAN_ID": ".+",
                },
                lacks={"TEMPLATE/VLAN_TAGGED_ID | TEMPLATE/CVLANS": ".+"},
            ),
            Selector(
                "VM",
                {"VN_MAD": "ovswitch(_vxlan)?", "VLAN_ID": ".+"},
                part="TEMPLATE/NIC",
                lacks={"VLAN_TAGGED_ID | CVLANS": ".+"},
            ),
        ),
    ),
    Fault(
        id="dpdk-socket-moves",
        first="7.2.0",
        effect="Open vSwitch looks for DPDK sockets in another directory, so a VM that was "
        "booted earlier can lose its network in a live migration, or when it is "
        "resumed from a suspension",
        remedy="After the upgrade, power these VMs off and on before you migrate or suspend them.",
        source="OpenNebula/one#7511",
        verified="The socket is in the VM's directory up to 7.0.2, and in a fixed one from "
        "7.2.0. The effect is inferred from the driver; the vendor does not report "
        "it. The directory moves again in 7.2.1 (29575eab), which this entry does not "
        "report to a zone on 7.2.0.",
        provided=(Precondition("network", {"BRIDGE_TYPE": "openvswitch_dpdk"}),),
        affects=(Selector("VM", {"TEMPLATE/NIC/BRIDGE_TYPE": "openvswitch_dpdk"}),),
    ),
    Fault(
        id="storage-migration-loses-data",
        first="7.2.0",
        fixed="7.4.2",
        effect="users can migrate a running VM to another datastore, which can lose data if "
        "the VM has system snapshots",
        remedy="Power such a VM off before you migrate it to another datastore.",
        source="OpenNebula/one#8092",
        verified="7.0.2 refuses the operation, and 7.2.0 allows it. The effect is from the "
        "issue, and 7.4.2 from its release notes. Not verified: that 7.2.0 has the "
        "fault already.",
        provided=(
            Precondition(
                "datastore", {"TYPE": "1", "TM_MAD": "shared|qcow2|ssh|local"}, at_least=2
            ),
        ),
        affects=(
            Selector(
                "VM",
                {
                    "TEMPLATE/SNAPSHOT/SNAPSHOT_ID": ".+",
                    "TEMPLATE/DISK/DRIVER": "qcow2",
                    "HISTORY_RECORDS/HISTORY[last()]/TM_MAD": "shared|qcow2|ssh|local",
                },
            ),
        ),
    ),
    Fault(
        id="storage-migration-removes-ovs-port",
        first="7.2.0",
        fixed="7.4.1",
        effect="users can migrate a running VM to another datastore, which disconnects the "
        "VM from Open vSwitch",
        remedy="Power a VM on these networks off before you migrate it to another datastore.",
        source="OpenNebula/one#7947",
        verified="7.0.2 refuses the operation, and 7.2.0 allows it. The issue reports 7.2.1, "
        "and 7.4.0 lacks the fix (090bafc6). 7.4.1 is from its release notes.",
        provided=(
            Precondition(
                "datastore",
                {"TYPE": "1", "TM_MAD": "shared|qcow2|ssh|local|fs_lvm_ssh"},
                at_least=2,
            ),
        ),
        affects=(Selector("network", {"VN_MAD": "ovswitch(_vxlan)?"}),),
    ),
    Fault(
        id="storage-migration-keeps-uefi-domain",
        first="7.2.0",
        fixed="7.4.1",
        effect="users can migrate a running VM to another datastore, which leaves a UEFI VM "
        "defined in libvirt on its host",
        remedy="Power such a VM off before you migrate it to another datastore.",
        source="OpenNebula/one#7770",
        verified="7.0.2 refuses the operation, and 7.2.0 allows it. 7.4.0 lacks the fix "
        "(150329dc), and 7.4.1 is from its release notes. Not verified: that 7.2.0 "
        "has the fault already. Firmware that only vmm_exec_kvm.conf sets is not "
        "seen.",
        provided=(
            Precondition(
                "datastore",
                {"TYPE": "1", "TM_MAD": "shared|qcow2|ssh|local|fs_lvm_ssh"},
                at_least=2,
            ),
        ),
        affects=(
            Selector("VM", {"TEMPLATE/OS/FIRMWARE": ".+"}, lacks={"TEMPLATE/OS/FIRMWARE": "BIOS"}),
        ),
    ),
    Fault(
        id="router-chmod-misses-vms",
        first="7.2.0",
        for_clients=True,
        effect="`onevrouter chmod` no longer changes the router's VMs. It changes the "
        "routers that have the ids of those VMs instead, or reports that there is "
        "none",
        remedy="Afterwards, run `onevm chmod` for the VMs, and check the permissions of "
        "those routers.",
        source="the trial of one.vrouter.chmod",
        verified="Measured on 7.4.0: the VMs keep their permissions. VirtualRouterAPI.cc of "
        "7.2.0 and 7.4.0 looks each VM's id up in the pool of routers; 7.0.2 uses the "
        "pool of VMs.",
        provided=(Precondition("network", {"VROUTERS/ID": ".+"}),),
        affects=(Selector("VM", {"TEMPLATE/VROUTER_ID": ".+"}),),
    ),
)

_HARMLESS = (
    Harmless(
        ("definition/domain/devices/cdrom/driver/@cache",),
        "7.x gives the context's CD-ROM the cache mode of the disks. A guest only reads it.",
        old="",
    ),
    Harmless(
        ("definition/domain/devices/pci-controller/@index",),
        "7.x writes the numbers that libvirt would give these ports.",
        old="",
    ),
    Harmless(
        ("update/TM_MAD_SYSTEM",),
        "An update copies this list of modes from oned.conf, where 7.4 has no "
        '"shared" for Ceph. oned never reads the copy. It reads each mode\'s own '
        "attributes, which are compared.",
        old="",
    ),
    Harmless(
        ("cluster_vnc_bitmap/EXISTS",),
        "6.10 leaves this row of a deleted cluster behind.",
        new="",
        call="cluster.delete",
    ),
)

SERIES = Series(
    "7.2",
    compared="7.2.0",
    # OpenNebula/website, platform notes, "KVM Nodes", at the release's tag.
    systems={
        "7.2.0": Systems(
            {
                "debian": ("12", "13"),
                "ubuntu": ("22.04", "24.04"),
                "rhel": ("9", "10"),
                "almalinux": ("9", "10"),
                "sles": ("15",),
                "opensuse-leap": ("16",),
                "centos": (),
            }
        ),
    },
    traits={"gRPC": "7.2.0"},
    new_defaults=(NewDefault("OS", "MACHINE", "q35", "another chipset", "workload:chipset"),),
    messages="EXEC EXEC_CANCEL",
    # The message is unknown.
    misfits=(Misfit("7.2.0", "HOTPLUG", ("exec",)),),
    harmless=_HARMLESS,
    faults=_FAULTS,
    downgrade=_BACK,
)
