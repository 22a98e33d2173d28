"""The leader of a 6.10.0 cloud with Ceph crashes during each kind of operation.

Each test starts from the result of the previous one.
"""

import json
import re
import signal
from collections import Counter
from collections.abc import Iterator

import pytest
from tests.e2e.running import running
from tests.real.administrator import Administrator
from tests.real.in_use.checker import find_differences
from tests.real.in_use.interruptions import KINDS, SCALE_DOWN, Interruptions
from tests.real.in_use.recovering import (
    crash_during_operations,
    recover_with_gates,
    require_answered,
)
from tests.real.in_use.site import CephEstate, Site, build_site
from tests.real.in_use.using import require_consistent
from tests.real.lab import LOGS, built_estate
from tests.real.packages import Packages

pytestmark = pytest.mark.timeout(3600)


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[CephEstate]:
    with built_estate(build_site, packages, LOGS / "test_recovery", CephEstate) as made:
        yield made


def test_adopt(site: Site, administrator: Administrator):
    require_consistent(site)
    administrator.adopt()
    administrator.accept_proposals()


@pytest.fixture(scope="module")
def interrupted_early(site: Site, administrator: Administrator) -> Interruptions:
    return recover_with_gates(site, administrator, takes_effect=False)


@pytest.mark.parametrize("kind", [*KINDS, "scale", SCALE_DOWN])
def test_interrupted_before_its_effect(site: Site, interrupted_early: Interruptions, kind: str):
    require_answered(site, interrupted_early, kind, takes_effect=False)


def test_a_killed_recovery_after_a_failover(
    site: Site, interrupted_early: Interruptions, administrator: Administrator
):
    interrupted_early.remove_vms()
    estate, interruptions = site.estate, crash_during_operations(site)
    interruptions.release(takes_effect=False)
    rows = json.loads(administrator.run("doctor", "--json").out)["rows"]
    assert [row["verdict"] for row in rows if row["check"] == "stranded"] == ["warning"]
    assert find_differences(site)

    for _ in range(3):
        with running(estate.command("recover")) as command:
            command.wait_for_line(r"(?s)(, because.*){2}")
            command.signal(signal.SIGKILL)
            command.finish()
    administrator.onebaton("recover")
    require_consistent(site, interruptions.list_unanswered)
    log = estate.sh(estate.leader(), "cat /var/log/one/oned.log")
    # OneFlow makes such calls too, as the service's owner.
    calls = Counter(re.findall(r"UID:0 \S+ one\.vm\.(recover|detach|backup) invoked , (\d+)", log))
    assert (len(calls) >= 10, max(calls.values())) == (True, 1), calls
    assert "nothing to do" in administrator.onebaton("recover").out
    interruptions.remove_vms()
