"""The values of ``--accept-loss``."""

from onebaton.core.model.losses import AcceptedLosses


def test_each_value_has_one_type():
    losses = AcceptedLosses.parse(["zone:east", "/etc/fstab", "vm_import", "hypervisor:kvm3"])
    assert losses.tables == {"vm_import"}
    assert losses.zones == {"east"}
    assert losses.items == {"/etc/fstab", "hypervisor:kvm3"}
    assert AcceptedLosses.parse(losses.words) == losses


def test_a_pattern_without_a_kind_matches_items():
    assert AcceptedLosses.parse(["*"]).items == {"*"}
