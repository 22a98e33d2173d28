"""A method and the scheduler's policy are changed in the image. Both are found by their effects."""

import json

import pytest
from tests.real.administrator import REFUSED, Administrator
from tests.real.on_files.site import DISK_AND_NIC, SSH_SYSTEM
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import LATEST
from tests.real.workloads.site import GuestSite

pytestmark = pytest.mark.timeout(1800)

SMALL = "CPU = 0.01\nMEMORY = 32"
#: The lab's operator has chosen the policy that the image gets here.
RESTORE_DEFAULT = "sed -i '/^DEFAULT_SCHED/,/]/s/POLICY = 0/POLICY = 1/' /etc/one/sched.conf"


def test_both_are_reported(site: GuestSite, administrator: Administrator):
    site.estate.sh(site.estate.leader(), RESTORE_DEFAULT)
    site.create_vm("running", SSH_SYSTEM)
    site.call_as_user("vm.allocate", f"NAME = waiting\n{SMALL}", True)
    site.call_as_user("template.allocate", f"NAME = small\n{SMALL}")
    site.call("template.allocate", f"NAME = with-disk\n{SMALL}\n{DISK_AND_NIC}")
    site.estate.image_scripts += ("change_behaviour.sh",)
    adopt_and_bake(administrator, LATEST)

    report = json.loads(administrator.onebaton("rehearse", "--json", status=REFUSED).out)

    rows = {row["id"].removeprefix("workload:"): row for row in report["workloads"]["effects"]}
    assert rows["placement"]["what"].startswith("1 VM and 3 VM templates would be placed elsewhere")
    assert {*rows} == {"placement", "one.cluster.adddatastore", "one.cluster.deldatastore"}
    assert report["workloads"]["not_covered"] == []
