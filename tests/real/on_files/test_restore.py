"""A backup is enough to get a default installation back, with its images and disks.

Each test starts from the result of the previous one. All data is checked by its contents.
"""

import json
import os
import re
import time

import pytest
from tests.bench.bench_release import export
from tests.e2e.conftest import wait_whole
from tests.e2e.containers import run_script
from tests.real.administrator import FAILED, Administrator
from tests.real.estate import Estate, find_hosts
from tests.real.failover import TIMEOUT_S, wait_for_other_leader, wait_for_virtual_ip
from tests.real.in_use import operations
from tests.real.in_use.site import SYSTEM
from tests.real.on_files.checker import require_intact
from tests.real.on_files.ledger import checksum_of
from tests.real.on_files.site import SSH_SYSTEM, FileSite
from tests.real.on_files.users import HABITS, LOCAL_DATA, ON_THE_LEADER, work
from tests.real.on_files.using import adopt_as_hosts, list_set_aside, working
from tests.real.packages import LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

LAST_RELEASE, CLONES = "040cb993", "10.201.89.0/28"
#: After the backup, the first VM migrates, and the second is resumed, written to and powered off.
MOVED, RESUMED = "moved", "resumed"
#: The disks of three VMs, and the persistent image. The other images are on a shared directory.
LOCAL_FILES = 4
OTHERS = [name for name in HABITS if name not in ON_THE_LEADER]


def destroy(site: FileSite, *nodes: str) -> None:
    """With their volumes. The logs of VMs are in no backup."""
    hosts = find_hosts(site.estate)
    for node in nodes:
        volumes = """podman inspect --format '{{range .Mounts}}{{.Name}} {{end}}'"""
        remove = f"systemctl stop --no-block onebaton-node-{node}; podman rm --force --time 0"
        run_script(
            hosts[node], f"own=$({volumes} {node}); {remove} {node}; podman volume rm -f $own"
        )
    with site.recording() as ledger:
        ledger.logs.update(dict.fromkeys(ledger.logs, ""))


def list_offers(error: str) -> list[str]:
    return re.findall(r"(\w+:\d+@\w+): [^@]*? in the backup \w+, which is", " ".join(error.split()))


def use_copies(administrator: Administrator, names: list[str], status: int) -> None:
    administrator.onebaton("recover", "--yes", *(f"--use-copy={n}" for n in names), status=status)


def test_cut_over(site: FileSite, administrator: Administrator):
    site.upload_image(LOCAL_DATA, site.add_local_datastore("local"), is_persistent=True)
    site.write(site.create_vm(MOVED, SYSTEM))
    site.write(vm := site.create_vm(RESUMED, SSH_SYSTEM))
    site.complete(operations.undeploy(site, vm))
    work(site, *ON_THE_LEADER)
    adopt_as_hosts(administrator, LATEST)
    administrator.onebaton("rollout")
    administrator.onebaton("finalize", "--yes")


def test_the_last_release_makes_a_backup(administrator: Administrator, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(export(LAST_RELEASE) / "cli"), prepend=os.pathsep)
    assert "the backup lacks the files of" in administrator.onebaton("backup").err


def test_backups_under_writes(site: FileSite, zone: Zone, administrator: Administrator):
    with zone.under_writes("backups"), working(site, absent=OTHERS):
        administrator.onebaton("backup")
        administrator.onebaton("backup")
        administrator.onebaton("backup", "verify")
    work(site, "undeploy")
    with zone.under_writes("the log's backup"):
        began = time.monotonic()
        administrator.onebaton("backup", "--log")
    # A backup promises the writes from before its start.
    zone.writes[:] = [write for write in zone.writes if write.acknowledged < began]
    assert len(zone.writes) > 100


def test_a_drill_compares_the_contents(site: FileSite, administrator: Administrator):
    with administrator.edit() as settings:
        settings["clones"] = {"subnets": [CLONES]}
    assert f"the {LOCAL_FILES} that have not changed since" in " ".join(
        administrator.onebaton("drill").out.split()
    )
    leader, path = site.locate_disk(site.read("vm", site.find("vm", "undeploy", -1)))
    flip = "perl -e 'open F, \"+<\", $ARGV[0]; read F, $b, 1; seek F, 0, 0; print F ~$b'"
    rot = f"f=$(readlink -f {path}); touch -r $f /tmp/time; {flip} $f; touch -r /tmp/time $f"
    site.estate.sh(leader, rot)
    try:
        assert "the backup has other contents" in administrator.onebaton("drill", status=FAILED).err
    finally:
        site.estate.sh(leader, rot)


def test_all_nodes_are_destroyed_and_restored(
    site: FileSite, zone: Zone, administrator: Administrator
):
    site.complete(operations.migrate(site, site.find("vm", MOVED, -1), is_live=False))
    site.complete(operations.resume(site, resumed := site.find("vm", RESUMED, -1)))
    site.write(resumed)
    site.complete(operations.power_off(site, resumed))
    later_disk = site.locate_disk(site.read("vm", resumed))
    destroy(site, *site.estate.containers())
    administrator.onebaton("restore", "--yes")
    zone.require_writes(site.list_servers())

    assert list_locked(site) == {MOVED, RESUMED}
    for name in (MOVED, RESUMED):
        for call in (site.call_as_user, site.call):
            with pytest.raises(AssertionError, match=r"Not authorized|locked"):
                call("vm.action", "resume", site.find("vm", name, -1))
    assert len(list_hosts_running(site.estate, site.find("vm", MOVED, -1))) == 1
    with site.recording() as ledger:
        assert site.read_checksum(*later_disk) == checksum_of(ledger.disks.pop(RESUMED))


def list_locked(site: FileSite) -> set[str]:
    vms = (site.read("vm", int(vm.findtext("ID"))) for vm in site.list("vm", -1))
    return {vm.findtext("NAME") for vm in vms if vm.findtext("LOCK/LOCKED")}


def list_hosts_running(estate: Estate, vm: int) -> list[str]:
    names = "virsh.real --quiet list --name"
    return [host for host in estate.hypervisors if f"one-{vm}" in estate.sh(host, names).split()]


def test_every_disk_has_its_contents_and_the_vms_resume(
    site: FileSite, administrator: Administrator
):
    """The moved VM is corrected as the manual says."""
    estate, vm = site.estate, site.find("vm", MOVED, -1)
    (host,) = list_hosts_running(estate, vm)
    estate.sh(host, f"virsh.real destroy one-{vm}")
    site.call("vm.unlock", vm)
    site.complete(operations.power_off(site, vm))
    site.complete(operations.resume(site, vm))
    require_intact(site)
    work(site, *ON_THE_LEADER)
    require_intact(site)
    assert list_set_aside(administrator) == []


def test_recover_offers_the_disks_of_a_lost_leader(site: FileSite, administrator: Administrator):
    estate, leader = site.estate, site.estate.leader()
    administrator.onebaton("backup")
    destroy(site, node := estate.name_of(leader))
    wait_for_other_leader(estate, leader)
    wait_for_virtual_ip(estate)
    problems = json.loads(administrator.onebaton("status", "--json", status=FAILED).out)["problems"]
    assert any("leads without the files of" in problem for problem in problems)
    error = administrator.onebaton("recover", status=FAILED).err
    offers = list_offers(error)
    assert len(offers) == " ".join(error.split()).count("lacks no write") == LOCAL_FILES
    use_copies(administrator, offers, FAILED)  # the lost server cannot be compared
    administrator.onebaton("replace", node, "--yes")
    administrator.onebaton("recover")
    administrator.onebaton("status")
    require_intact(site)


def test_the_last_releases_backup_is_restored(site: FileSite, administrator: Administrator):
    """It has no disks, so the restore names them, and offers those of the newest backup."""
    oldest, *_ = json.loads(administrator.onebaton("backup", "list", "--json").out)
    images = {image.findtext("NAME") for image in site.list("image")}
    destroy(site, *site.estate.containers())
    error = administrator.onebaton("restore", oldest["name"], "--yes", status=FAILED).err
    wait_whole(site.estate, "a", timeout_s=TIMEOUT_S)
    assert {image.findtext("NAME") for image in site.list("image")} == images
    offers = list_offers(error)
    assert len(offers) == LOCAL_FILES
    use_copies(administrator, offers, 0)
    require_intact(site)


def test_prune_keeps_the_disks_that_an_older_backup_has_stored(administrator: Administrator):
    administrator.onebaton("backup")
    with administrator.edit() as settings:
        settings["backup"]["keep"] = {"daily": 1, "weekly": 0}
    assert "removed 2" in administrator.onebaton("backup", "prune").out
    assert "all 1 backups are intact" in administrator.onebaton("backup", "verify").out
    assert f"the {LOCAL_FILES} that" in " ".join(administrator.onebaton("drill").out.split())
