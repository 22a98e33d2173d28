"""Unknown defaults of an image, and those of a pull request, are found by their effects.

Each test starts from the result of the previous one.
"""

import json
import re

import pytest
from tests.e2e.forge import open_forge
from tests.real.administrator import REFUSED, Administrator
from tests.real.on_files.site import MACHINE, SSH_SYSTEM
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import FIRST, LATEST
from tests.real.workloads.site import GuestSite

from onebaton.machines.node_files import hardware

pytestmark = pytest.mark.timeout(2400)

#: The default prefix applies when a VM is created, and only to a disk that has none.
TEMPLATES = {
    "diskless": "",
    "scratch": "DISK = [ TYPE = fs, SIZE = 1, FORMAT = raw, DISCARD = unmap ]",
    "prefixed": "DISK = [ TYPE = fs, SIZE = 1, FORMAT = raw, DISCARD = unmap, DEV_PREFIX = sd ]",
}
DISCARD = "workload:domain/devices/disk/driver/@discard"
BUS = "workload:domain/devices/disk/target/@bus"
NEW_IMAGES = "workload:one.image.allocate"


def test_new_defaults_in_the_image(site: GuestSite, administrator: Administrator):
    site.create_vm("with-disk", SSH_SYSTEM)
    site.call("vm.allocate", f"NAME = pinned\n{MACHINE}\nOS = [ MACHINE = pc ]", True)
    for name, disk in TEMPLATES.items():
        site.call_as_user("template.allocate", f"NAME = {name}\nCPU = 1\nMEMORY = 32\n{disk}")
    site.estate.image_scripts += ("change_defaults.sh",)
    adopt_and_bake(administrator, LATEST)

    report = json.loads(administrator.onebaton("rehearse", "--json", status=REFUSED).out)

    evidence = {row["id"]: row["evidence"] for row in report["workloads"]["effects"]}
    assert evidence.pop(DISCARD) == "with-disk (unmap → ignore)"
    assert evidence.pop(BUS) == "scratch (not set → virtio)"
    assert evidence.pop(NEW_IMAGES).endswith("IMAGE/TEMPLATE/DEV_PREFIX: sd → vd)")
    # The other bus has further effects.
    assert all(text.startswith("scratch (") for text in evidence.values()), evidence
    assert report["workloads"]["not_covered"] == []


def test_the_rollout_is_refused_until_they_are_accepted(
    site: GuestSite, administrator: Administrator
):
    refusal = administrator.onebaton("rollout", status=REFUSED).err
    assert site.call("system.version") == FIRST
    losses = {*re.findall(r"workload:[\w/@-]+", refusal)}
    assert {DISCARD, BUS} <= losses
    site.estate.own_address = ""  # the clients move
    administrator.onebaton("rollout", *(f"--accept-loss={loss}" for loss in losses))
    administrator.onebaton("finalize", "--yes")
    assert site.call("system.version") == LATEST


def test_a_pull_request_shows_the_vms_that_a_default_affects(site: GuestSite, tmp_path):
    with open_forge("github", site.estate, tmp_path) as forge:
        file = forge.checkout / "opennebula" / hardware.FILE
        file.write_text(file.read_text().replace('-OS = [ MACHINE = "q35" ]\n', ""))
        assert forge.push(), forge.log
        comment = forge.comment().replace("\\", "")
    assert "1 VM and 4 VM templates would boot with another chipset: with-disk, " in comment
    assert "pinned" not in comment
