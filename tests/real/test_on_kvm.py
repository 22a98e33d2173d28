"""A single front-end becomes one node of the latest release, a VM on the zone's own hypervisor.

The steps are those of the README. Each test starts from the result of the previous one.
"""

import json
from collections.abc import Iterator
from xml.etree import ElementTree as ET

import pytest
from tests.e2e.running import wait_until
from tests.kvm.hosts import ssh_configured
from tests.real.administrator import CHANGES, Administrator
from tests.real.estate import HAND_BUILT, Estate, VmEstate
from tests.real.hand_built import build_single_with_bridge
from tests.real.images import SCRIPTS
from tests.real.lab import LOGS, built_estate
from tests.real.packages import LATEST, Packages
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

MEMORY_MIB = 3072


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[Estate]:
    with built_estate(build_single_with_bridge, packages, LOGS / "test_on_kvm", VmEstate) as made:
        key = made.folder / "ssh_key"
        with ssh_configured(made.folder / "bin", {"kvm1": made.hypervisor}, key):
            yield made.resized(1)


def verdict_of(administrator: Administrator, check: str) -> str:
    rows = json.loads(administrator.onebaton("doctor", "--json").out)["rows"]
    return next(row["verdict"] for row in rows if row["check"] == check)


def test_adopt_drafts_the_hypervisor(zone: Zone, administrator: Administrator):
    # The old front-end is a container, so this platform is not the default.
    administrator.adopt("--platform", "kvm")
    administrator.complete_single()
    with administrator.edit() as settings:
        platform = settings["platform"]
        assert platform["hosts"] == [f"qemu+ssh://root@{zone.estate.hypervisor}/system"]
        assert (platform["bridge"], platform["emulated"]) == ("br0", True)
        assert platform["pool"] == "/var/lib/libvirt/images"
        # A container reports the size of the whole machine.
        platform.update(vcpus=2, memory_mib=MEMORY_MIB, disk_gib=20)
        settings["image"]["scripts"].append(str(SCRIPTS / "fit_drivers_to_emulation.sh"))
        # The test starts its own VMs; an emulated front-end needs minutes for each.
        del settings["verify"]
    administrator.onebaton("config", "check")
    administrator.onebaton("bake")


def test_rehearse(zone: Zone, administrator: Administrator):
    assert " s with an offline" in " ".join(administrator.onebaton("rehearse").out.split())
    assert zone.estate.containers() == []


def test_doctor_checks_the_reserved_memory(zone: Zone, administrator: Administrator):
    estate = zone.estate
    assert verdict_of(administrator, "reserved-memory") == "warning"
    estate.call(estate.vip, "one.host.update", 0, f"RESERVED_MEM = {MEMORY_MIB * 1024}", 1)

    def is_reserved() -> bool:
        share = ET.fromstring(estate.call(estate.vip, "one.host.info", 0, False))
        return share.findtext("HOST_SHARE/MAX_MEM") != share.findtext("HOST_SHARE/TOTAL_MEM")

    wait_until("the reservation", is_reserved, timeout_s=180, interval_s=2)
    assert verdict_of(administrator, "reserved-memory") == "ok"


def test_cut_over(zone: Zone, administrator: Administrator):
    estate = zone.estate
    plan = json.loads(administrator.onebaton("plan", "--json", status=CHANGES).out)
    assert plan["hosts"] == {f"{estate.name}-a1": estate.hypervisor}
    administrator.onebaton("rollout", "--until", "provisioned")
    estate.own_address = ""  # the clients move
    with zone.under_writes(f"single front-end to {LATEST} in an emulated VM"):
        administrator.onebaton("rollout")
    # This starts a new VM from the copied image, and checks that the others have kept running.
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    assert estate.sh(estate.leader(), "systemd-detect-virt").strip() == "qemu"


def test_roll_back(zone: Zone, administrator: Administrator):
    zone.roll_back_to_single(administrator)
