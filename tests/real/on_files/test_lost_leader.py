"""After a cut-over, the leader's host dies with the only current copy of disks and images.

Each test starts from the result of the previous one. All data is checked by its contents.
"""

import re

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.containers import run_script
from tests.e2e.podman_hosts import switch_off, switch_on
from tests.e2e.running import wait_until
from tests.real.administrator import FAILED, REFUSED, Administrator
from tests.real.estate import find_hosts
from tests.real.failover import TIMEOUT_S, crash_leader, wait_for_other_leader, wait_for_virtual_ip
from tests.real.in_use import operations
from tests.real.on_files.checker import require_intact
from tests.real.on_files.ledger import checksum_of
from tests.real.on_files.site import SSH_SYSTEM, FileSite
from tests.real.on_files.users import LOCAL_DATA, ON_THE_LEADER, work
from tests.real.on_files.using import adopt_as_hosts, list_set_aside, spread_logs
from tests.real.packages import LATEST

pytestmark = pytest.mark.timeout(3600)

#: A VM that is not used after the cut, and a persistent image that comes back by a detachment.
ARCHIVE, DETACHED = "archive", "detached-data"
PROLOG_UNDEPLOY_FAILURE = ("3", "50")
#: An argument of ``one.vm.recover``.
RETRY = 2
LIST_VMS = f"ls /var/lib/one/datastores/{SSH_SYSTEM} || true"
COUNTER = "RUNNING_VMS_USED"


def read_on_leader(site: FileSite) -> dict[str, str]:
    """Whether each VM and image would boot as ``current`` or ``outdated``, or is ``absent``."""
    ledger, leader, found = site.read_ledger(), site.estate.leader(), {}
    for name in ("undeploy", "stop", LOCAL_DATA):
        if name in ledger.disks:
            path = site.locate_disk(site.read("vm", site.find("vm", name, -1)))[1]
        else:
            path = site.read("image", site.find("image", name)).findtext("SOURCE")
        if not site.estate.sh(leader, f"ls {path} || true"):
            found[name] = "absent"
        elif site.read_checksum(leader, path) == checksum_of((ledger.images | ledger.disks)[name]):
            found[name] = "current"
        else:
            found[name] = "outdated"
    return found


@pytest.fixture(scope="module")
def lost(site: FileSite) -> tuple[str, str]:
    """The leader's name and host, which is switched off."""
    estate, leader = site.estate, site.estate.leader()
    host = find_hosts(estate)[name := estate.name_of(leader)]
    spread_logs(site)
    switch_off(host)
    wait_for_other_leader(estate, leader)
    wait_for_virtual_ip(estate)
    return name, host


def test_cut_over(site: FileSite, administrator: Administrator):
    datastore = site.add_local_datastore("local")
    for image in (LOCAL_DATA, DETACHED):
        site.upload_image(image, datastore, is_persistent=True)
    site.write(vm := site.create_vm(ARCHIVE, SSH_SYSTEM))
    site.complete(operations.undeploy(site, vm))
    work(site, *ON_THE_LEADER)
    adopt_as_hosts(administrator, LATEST)
    administrator.onebaton("rollout")


def test_users_write_before_and_after_a_switchover(site: FileSite, administrator: Administrator):
    """The old leader, which has the disks from before the cut, is not the successor's host."""
    estate, leader = site.estate, site.estate.name_of(site.estate.leader())
    followers = {node: host for node, host in find_hosts(estate).items() if node != leader}
    successor = next(node for node, host in followers.items() if not run_script(host, LIST_VMS))
    work(site, *ON_THE_LEADER)
    administrator.onebaton("switchover", successor)
    work(site, *ON_THE_LEADER)
    assert {*read_on_leader(site).values()} == {"current"}


def test_a_persistent_image_is_attached_and_detached(site: FileSite):
    site.complete(operations.power_off(site, vm := site.create_vm("borrower", SSH_SYSTEM)))
    site.call("vm.attach", vm, f"DISK = [ IMAGE_ID = {site.find('image', DETACHED)} ]")
    wait_until(
        "the attachment",
        lambda: operations.state_of(site.read("vm", vm)) == operations.POWEROFF,
        timeout_s=TIMEOUT_S,
    )
    site.complete(operations.detach(site, vm))


def test_recover_puts_no_outdated_copy_in_use(site: FileSite, administrator: Administrator, lost):
    outcome = administrator.run("recover")
    assert read_on_leader(site) == dict.fromkeys(("undeploy", "stop", LOCAL_DATA), "absent")
    assert outcome.status == FAILED
    error = " ".join(outcome.err.rpartition("error: ")[2].split())
    named, _, holders = error.partition(" can have them")[0].partition(": only ")
    assert {*re.findall(r"\((.*?)\)", named)} == {"undeploy", "stop", LOCAL_DATA, DETACHED}
    assert lost[0] in holders


def test_only_a_vm_with_a_current_copy_boots(site: FileSite):
    operations.resume(site, vm := site.find("vm", "undeploy", -1))
    site.complete(operations.resume(site, archive := site.find("vm", ARCHIVE, -1)))
    site.write(archive)
    site.complete(operations.undeploy(site, archive))
    wait_until(
        "the prolog's failure",
        lambda: operations.state_of(site.read("vm", vm)) == PROLOG_UNDEPLOY_FAILURE,
        timeout_s=TIMEOUT_S,
    )


def test_replace_is_refused_and_names_the_disks(site: FileSite, administrator: Administrator, lost):
    refusal = administrator.onebaton("replace", lost[0], "--yes", status=REFUSED)
    vms = {f"vm:{site.find('vm', name, -1)}" for name in ("undeploy", "stop")}
    images = {f"image:{site.find('image', name)}" for name in (LOCAL_DATA, DETACHED)}
    assert {*re.findall(r"--accept-loss\s+(\w+:\d+)", refusal.err)} == vms | images


def test_the_host_returns_with_the_last_contents(
    site: FileSite, administrator: Administrator, lost
):
    estate = site.estate
    switch_on(f"onebaton-{estate.name}", lost[1])
    wait_whole(estate, "a", timeout_s=TIMEOUT_S)
    # Its copy of the archive is outdated by now.
    assert run_script(lost[0], LIST_VMS) == ""
    administrator.onebaton("recover")
    assert {*read_on_leader(site).values()} == {"current"}
    site.call("vm.recover", vm := site.find("vm", "undeploy", -1), RETRY)
    site.complete(operations.Request("resume", "vm", vm, judge_running))
    work(site, *ON_THE_LEADER)
    require_intact(site)


def judge_running(vm) -> str:
    return operations.COMPLETED if operations.state_of(vm) == operations.RUNNING else ""


def test_a_node_whose_oned_has_crashed_hides_its_disks_by_itself(
    site: FileSite, administrator: Administrator
):
    estate, former = site.estate, site.estate.leader()
    spread_logs(site)
    assert estate.sh(former, LIST_VMS)
    crash_leader(estate)
    wait_whole(estate, "a", timeout_s=TIMEOUT_S)
    wait_until(
        "the disks to be hidden",
        lambda: not estate.sh(former, LIST_VMS),
        timeout_s=TIMEOUT_S,
        interval_s=2,
    )
    administrator.onebaton("recover")
    assert {*read_on_leader(site).values()} == {"current"}


def test_rollback_and_abort_keep_them(site: FileSite, administrator: Administrator):
    """A quota counter is wrong, as it can be after a failed boot."""
    user = int(site.read("vm", site.find("vm", ARCHIVE, -1)).findtext("UID"))
    counter = f"VM_QUOTA/VM/{COUNTER}"
    right = site.read("user", user).findtext(counter)
    change = f"REGEXP_REPLACE(body, '<{COUNTER}>.*?</', '<{COUNTER}>99</')"
    update = f"UPDATE user_quotas SET body = {change} WHERE user_oid = {user}"  # noqa: S608
    site.call("system.sql", update, False)
    assert site.read("user", user).findtext(counter) == "99"
    administrator.onebaton("rollback", "--yes")
    assert site.read("user", user).findtext(counter) == right
    administrator.onebaton("abort", "--yes")
    assert site.estate.containers() == []
    require_intact(site)
    assert list_set_aside(administrator) == []
    work(site, *ON_THE_LEADER)
