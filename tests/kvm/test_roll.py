"""A whole zone on the platform ``kvm``: real libvirt, and machines with emulated processors."""

from ipaddress import IPv4Network
from pathlib import Path

import pytest
from tests.contract.kvm_lab import bridge, host
from tests.e2e.conftest import NEW, OLD
from tests.e2e.lab import ROOT
from tests.e2e.platform_labs import EmulatedKvmLab, bootstrap_and_roll, with_disks

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(7200)]

NET, BRIDGE = "10.201.82", "onebaton-roll"
#: `make clean` destroys the zones directly below .cache. This one's host ends with the test.
FOLDER = ROOT / ".cache" / "kvm" / "zone"
#: Three emulated machines that boot at the same time share two cores.
TIMEOUTS = "  timeouts: {boot_s: 900}\n"


def test_a_roll_of_virtual_machines_loses_nothing(tmp_path: Path):
    with bridge(BRIDGE, IPv4Network(f"{NET}.0/24")), host(tmp_path, real=True) as address:
        lab = EmulatedKvmLab(FOLDER, "kvm", NET, strategy="one-by-one", host=address, bridge=BRIDGE)
        with with_disks(lab, (OLD, NEW), rollout=TIMEOUTS):
            bootstrap_and_roll(lab, writes_hz=2.0, timeout_s=3000)
        assert lab.virsh("vol-list", "default").split() == []
