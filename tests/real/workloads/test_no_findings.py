"""An ordinary cloud gets no refusal from the checks of its workloads, and no idle warning."""

import json
import re
from collections.abc import Iterator

import pytest
from tests.real.administrator import CHANGES, Administrator
from tests.real.in_use.site import CephEstate, Site, build_site
from tests.real.in_use.using import require_consistent
from tests.real.lab import LOGS, open_estate
from tests.real.packages import LATEST, Packages

pytestmark = pytest.mark.timeout(2400)


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[CephEstate]:
    with open_estate(build_site, packages, LOGS / "test_no_findings", CephEstate) as made:
        yield made


def test_the_cloud_on_ceph(estate: CephEstate, administrator: Administrator):
    site = Site(estate)
    site.set_up()
    require_consistent(site)
    administrator.adopt("--version", LATEST, upgrades_hosts=True)
    administrator.accept_proposals()
    administrator.onebaton("bake")

    rehearsal = administrator.onebaton("rehearse", "--json")
    plan = administrator.onebaton("plan", "--json", status=CHANGES)
    doctor = administrator.onebaton("doctor", "--json")

    trials = json.loads(rehearsal.out)["workloads"]
    assert (trials["effects"], trials["not_covered"]) == ([], [])
    assert {"VM", "VM template", "service", "service template"} <= dict(trials["objects"]).keys()
    # This operator has changed that setting.
    warnings = re.findall("warning: (.*)", rehearsal.err)
    assert [text for text in warnings if "SCHED_INTERVAL" not in text] == []
    warnings = json.loads(plan.out)["warnings"]
    assert [text for text in warnings if re.search("VM template|spelling", text)] == []
    rows = json.loads(doctor.out)["rows"]
    # This cloud has users in LDAP, and a service whose VMs have tokens.
    faults = [row for row in rows if row["check"] == "known-faults" and row["verdict"] != "ok"]
    assert [
        row for row in faults if not re.search("LDAP password|service scale", row["what"])
    ] == []
