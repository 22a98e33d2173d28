"""Which hypervisors have other drivers than the leader, and which machines run elsewhere."""

from onebaton.core.model.zone import Hypervisor
from onebaton.machines.node.drivers.hypervisors import find_outdated
from onebaton.machines.node.drivers.stale_database import compare_placements


def test_older_newer_and_unknown_drivers_are_outdated():
    printed = "7.0.2\n0\t7.0.2\th0\n1\t6.10.0\th1\n2\t\th2\n7\t7.4.0\th 7\n"
    assert find_outdated(printed) == (
        Hypervisor(1, "h1", "6.10.0"),
        Hypervisor(2, "h2", ""),
        Hypervisor(7, "h 7", "7.4.0"),
    )
    assert find_outdated("7.0.2\n") == ()


def test_virtual_machines_that_are_elsewhere_are_reported():
    printed = [
        *("asked\tkvm1", "asked\tkvm2", "silent\tkvm3"),
        *("known\t1\tone-1\tkvm1\t3", "runs\tone-1\tkvm1"),
        *("known\t2\tone-2\tkvm1\t3", "runs\tone-2\tkvm2"),
        *("known\t3\t\t\t0", "runs\tone-3\tkvm2"),
        "known\t4\tone-4\tkvm2\t3",
        "known\t5\tone-5\tkvm3\t3",
        "known\t6\t\tkvm1\t1",  # its disks are still being copied
        *("known\t7\timported\tkvm1\t3", "runs\timported\tkvm1"),
        "known\t8\tone-8\tlxc1\t3",
        *("runs\tone-9\tkvm2", "runs\tsomebody-elses\tkvm2"),
    ]
    assert list(compare_placements("\n".join(printed))) == [
        "kvm3 does not answer: its virtual machines are unknown",
        "lxc1 was not queried: only KVM hypervisors that are not offline are",
        "virtual machine 2 runs on kvm2; OpenNebula expects it on kvm1",
        "virtual machine 3 runs on kvm2; OpenNebula expects it nowhere",
        "virtual machine 4 does not run on kvm2, where OpenNebula expects it",
        "one-9 runs on kvm2, a virtual machine that OpenNebula does not know",
    ]
