"""Defaults that onebaton has never heard of are found by their effects."""

import json

import pytest
from tests.real.administrator import REFUSED, Administrator
from tests.real.on_files.site import MACHINE, SSH_SYSTEM
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import LATEST
from tests.real.workloads.site import GuestSite

pytestmark = pytest.mark.timeout(2400)


def test_new_defaults_in_the_image(site: GuestSite, administrator: Administrator):
    site.create_vm("with-disk", SSH_SYSTEM)
    site.call("vm.allocate", f"NAME = without-disk\n{MACHINE}", True)
    site.call_as_user("template.allocate", "NAME = plain\nCPU = 1\nMEMORY = 32")
    site.call_as_user("template.allocate", "NAME = labelled\nCPU = 1\nMEMORY = 32\nPROJECT = x")
    site.estate.image_scripts += ("change_defaults.sh",)
    adopt_and_bake(administrator, LATEST)

    report = json.loads(administrator.onebaton("rehearse", "--json", status=REFUSED).out)

    found = {
        (row["what"], row["evidence"].split(" (")[0]) for row in report["workloads"]["effects"]
    }
    assert found == {
        ("1 VM would get domain/devices/disk/driver/@discard", "with-disk"),
        ("1 VM template would fail to instantiate", "labelled"),
        ("1 VM template would reject an update that changes nothing", "labelled"),
    }
