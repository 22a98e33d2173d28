"""A rollout's canary waits behind another user's VM, whose disk takes seven minutes to copy."""

import contextlib
import time
from http.client import HTTPException

import pytest
from tests.e2e.running import wait_until
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.cloud import CANARY
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import RUNNING, state_of
from tests.real.on_files.site import MACHINE, SSH_SYSTEM
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import LATEST
from tests.real.workloads.site import GuestSite

pytestmark = pytest.mark.timeout(2400)

HELD_S = 420


def test_the_rollout_passes(site: GuestSite, administrator: Administrator):
    gates, estate = Gates(site.estate), site.estate
    site.call("template.allocate", f"NAME = {CANARY}\n{MACHINE}")
    slow = site.allocate_vm("slow", SSH_SYSTEM, "", "")
    adopt_and_bake(administrator, LATEST)
    with administrator.edit() as settings:
        settings["verify"] = {"template": CANARY}
        # The hypervisors' upgrade would wait for the copy.
        del settings["hypervisors"]
    administrator.onebaton("rehearse")
    gates.close("copy", f"^tar .*/{slow}\\b")
    estate.own_address = ""  # the clients move

    with administrator.running("rollout") as rollout:
        wait_until(
            "the cut", lambda: serves_latest(site), timeout_s=COMMAND_TIMEOUT_S, interval_s=1
        )
        # Seven VMs fill the scheduler's window, so it places them before the canary exists.
        site.call("vm.action", "release", slow)
        for _ in range(6):
            site.call("vm.allocate", f"NAME = quick\n{MACHINE}", False)
        gates.wait_until_reached("copy")
        time.sleep(HELD_S)
        gates.release("copy")
        outcome = rollout.finish(timeout_s=COMMAND_TIMEOUT_S)

    assert outcome.status == 0, outcome.err
    assert f"VM {slow} (PROLOG)" in outcome.err
    wait_until("the slow VM", lambda: state_of(site.read("vm", slow)) == RUNNING)


def serves_latest(site: GuestSite) -> bool:
    with contextlib.suppress(AssertionError, OSError, HTTPException):  # during the cut
        return bool(site.estate.vip_holders()) and site.call("system.version") == LATEST
    return False
