"""Undoes ``7.0.0_to_7.2.0.rb`` (docs/opennebula.md, "Back to an older release")."""

from onebaton.rollback.downgrade.history import UNKNOWN_ACTIONS, clear_actions_above
from onebaton.rollback.downgrade.step import (
    QUOTAS,
    VM_SETTINGS,
    Declared,
    Downgrade,
    Feature,
    Subject,
)
from onebaton.rollback.rows import remove

_PCI = "(RUNNING_)?PCI_(DEV|NIC)"


def _strip_pci_quotas(subject: Subject) -> None:
    with subject.row.edit() as quotas:
        remove(quotas, f"VM_QUOTA/VM/*[re:test(name(), '^{_PCI}(_USED)?$')]")


STEP = Downgrade(
    older="7.0.0",
    newer="7.2.0",
    drivers=("datastore/virtiofs", "tm/virtiofs", "tm/purefa", "datastore/purefa"),
    conversions=((QUOTAS, _strip_pci_quotas), (("history",), clear_actions_above(60))),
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
