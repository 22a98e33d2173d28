"""All drivers of the new release fail. The way back stays open.

Each test starts from the result of the previous one.
"""

import json

import pytest
from tests.e2e.running import wait_until
from tests.real.administrator import REFUSED, Administrator
from tests.real.failed.failures import read_states
from tests.real.in_use import operations
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import MACHINE, FileSite
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import FIRST, LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

GREETING = "/etc/motd.guest"
WRITES_HZ = 2.0


def roll_back(site: FileSite, zone: Zone, administrator: Administrator, *options: str) -> str:
    """Users see the same afterwards. Returns the report."""
    before = read_states(site)
    administrator.onebaton("rollback", "--check", *options)
    with zone.under_writes("rollback", vip_hz=WRITES_HZ):
        outcome = administrator.onebaton("rollback", "--yes", *options)
    assert (site.call("system.version"), read_states(site)) == (FIRST, before)
    assert "was edited" not in outcome.err
    return " ".join(outcome.out.split())


def test_a_file_that_a_template_needs_is_kept(site: FileSite, administrator: Administrator):
    for address in site.list_servers():
        site.estate.sh(address, f"echo welcome > {GREETING}")
    site.call("template.allocate", f'NAME = greeted\n{MACHINE}\nCONTEXT = [ FILES = "{GREETING}" ]')
    adopt_and_bake(administrator, LATEST)
    with administrator.edit() as settings:
        settings["inventory"]["carried"].remove(GREETING)
    refused = administrator.onebaton("rehearse", status=REFUSED)
    assert f"{GREETING} is missing" in refused.err
    assert "Sunstone" not in refused.err
    with administrator.edit() as settings:
        settings["inventory"]["carried"].append(GREETING)
    for command in ("rehearse", "doctor"):
        administrator.onebaton(command)


def test_a_named_object_and_drivers_that_all_fail(site: FileSite, zone: Zone, administrator):
    administrator.onebaton("rollout")
    work(site, "undeploy", "suspend")
    secure = site.call("vm.allocate", f"NAME = secure\n{MACHINE}\nTPM = [ MODEL = tpm-crb ]", True)
    for address in site.list_servers():
        site.estate.run_script(address, "break_drivers.sh")
    failed = operations.resume(site, site.find("vm", "suspend", -1))
    assert wait_until("the failure", lambda: failed.poll(site), interval_s=1) == operations.FAILED
    checked = administrator.onebaton("rollback", "--check", "--json", status=REFUSED)
    (obstacle,) = json.loads(checked.out)["obstacles"]
    item = f"row:vm_pool:{secure}"
    assert obstacle["remedy"].endswith(f"--accept-loss {item}")
    report = roll_back(site, zone, administrator, "--accept-loss", item)
    assert f"VM {secure} (secure) has a vTPM. It is kept, and locked" in report
    assert site.read("vm", secure).findtext("LOCK/LOCKED") == "1"
    site.call("vm.unlock", secure)
    site.call("vm.action", "terminate", secure)
    require_intact(site)
