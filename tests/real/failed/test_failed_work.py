"""Each operation fails at each command of its driver, on both releases. Neither blocks a change.

Each test starts from the result of the previous one.
"""

import pytest
from tests.real.administrator import Administrator
from tests.real.failed.failures import fail_other_objects, read_states
from tests.real.failed.sweep import fail_each_command, read_disks, start_and_delete
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import adopt_and_bake
from tests.real.packages import FIRST, LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)


def change_release(site: FileSite, zone: Zone, administrator, version: str, *words: str) -> None:
    before = read_states(site), read_disks(site)
    with zone.under_writes(words[0], vip_hz=2.0):
        administrator.onebaton(*words)
    assert site.call("system.version") == version
    assert (read_states(site), read_disks(site)) == before
    zone.require_writes(site.list_servers())


def record_failures(site: FileSite, administrator: Administrator) -> None:
    lines = (f"{one.operation}: {one.command} (VM {one.vm})\n" for one in fail_each_command(site))
    with administrator.transcript.open("a") as transcript:
        transcript.writelines(lines)


def test_commands_fail_on_the_old_release(site: FileSite, administrator: Administrator):
    record_failures(site, administrator)
    fail_other_objects(site, 250)


def test_the_cut_over(site: FileSite, zone: Zone, administrator: Administrator):
    adopt_and_bake(administrator, LATEST)
    administrator.onebaton("rehearse")
    change_release(site, zone, administrator, LATEST, "rollout")


def test_the_vms_run_on_the_new_release(site: FileSite):
    assert start_and_delete(site) == {}


def test_commands_fail_on_the_new_release(site: FileSite, administrator: Administrator):
    record_failures(site, administrator)
    fail_other_objects(site, 251)


def test_the_rollback(site: FileSite, zone: Zone, administrator: Administrator):
    change_release(site, zone, administrator, FIRST, "rollback", "--yes")


def test_the_vms_run_on_the_old_release(site: FileSite):
    assert start_and_delete(site) == {}
