"""The life of one zone on real OpenNebula. Each test starts from the result of the previous one."""

import json

from tests.real.administrator import CHANGES, FAILED, REFUSED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.images import PODMAN
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone

#: The migration to 7.0 ends the imported VM.
ACCEPT = ("--accept-loss", "vm_import")
#: Prints settings that the operator made, where 7.4 has them.
SETTINGS = """cd /etc/one
grep -hE '^ *(MAX_ACTIONS_PER_CLUSTER|MAC_PREFIX|CONNECTIONS|HOSTNAME) *=' oned.conf
grep -A 1 '^DEFAULT_SCHED' schedulers/rank.conf
grep -h '^CPU_MODEL' vmm_exec/vmm_exec_kvm.conf
grep '^export SHUTDOWN_TIMEOUT' /var/lib/one/remotes/etc/vmm/kvm/kvmrc
"""


def first_line_of_report(administrator: Administrator) -> str:
    return administrator.onebaton("report", "last", "--format", "md").out.partition("\n")[0]


def test_adopt(zone: Zone, administrator: Administrator):
    zone.cloud.age()
    zone.cloud.require_working()
    with zone.under_writes("adoption"):
        adopted = administrator.adopt()
        administrator.onebaton("config", "check")
    assert "not taken over" not in adopted.out
    zone.verify(HAND_BUILT, FIRST, led_by=[HAND_BUILT])


def test_roll(zone: Zone, administrator: Administrator, packages: Packages):
    version = packages.roll_target
    administrator.choose_release(version)
    administrator.onebaton("bake")
    # The hook has written its log on the leader only.
    refusal = administrator.onebaton("plan", status=REFUSED)
    assert "/var/lib/one/billing.log is not in the inventory" in " ".join(refusal.err.split())
    assert administrator.accept_proposals() == 1
    administrator.sync_drivers(sync=True)
    administrator.onebaton("doctor")
    administrator.onebaton("plan", status=CHANGES)
    with zone.under_writes(f"roll to {version}"):
        administrator.onebaton("rollout")
    assert first_line_of_report(administrator).endswith("1 host is monitored, a canary VM ran")
    zone.verify("a", version, led_by=[HAND_BUILT, "a"])
    zone.cloud.require_drivers(version)
    before, after = zone.leaderships
    assert after.term == before.term + 1, "an election failed before the intended one"
    administrator.onebaton("plan")
    administrator.onebaton("drift")


def test_switch_over(zone: Zone, administrator: Administrator, packages: Packages):
    estate = zone.estate
    successor = [address for address in estate.addresses("a") if address != estate.leader()][-1]
    with zone.under_writes("switchover"):
        administrator.onebaton("switchover", estate.name_of(successor))
    zone.verify("a", packages.roll_target, led_by=["a", "a"])
    assert estate.leader() == successor
    administrator.onebaton("drift")


def test_rehearse(zone: Zone, administrator: Administrator, packages: Packages):
    administrator.choose_release(LATEST)
    administrator.onebaton("bake")
    with zone.under_writes("rehearsal"):
        rehearsal = json.loads(administrator.onebaton("rehearse", "--json", *ACCEPT).out)
    assert rehearsal["way"] == "stand-by", rehearsal["doubts"]
    ended = {"table": "vm_pool", "id": zone.cloud.imported, "name": "legacy", "change": "ended"}
    assert ended in rehearsal["removed"]
    assert any("imported wild VMs" in line for line in rehearsal["warnings"])
    assert any("Image 7777" in line for line in rehearsal["fsck_known"])
    assert any("Host 0 RUNNING_VMS" in line for line in rehearsal["fsck_caused"])
    assert not any("7777" in line for line in rehearsal["fsck_caused"])
    zone.verify("a", packages.roll_target, led_by=["a"])


def test_cut_over(zone: Zone, administrator: Administrator):
    # The hypervisor keeps the packages of 6.10, on which the drivers of 7.4 do not run.
    refusal = administrator.onebaton("rollout", *ACCEPT, status=REFUSED)
    assert "drivers:kvm1" in refusal.err
    administrator.sync_drivers(sync=False)
    with zone.under_writes(f"cut-over to {LATEST}"):
        rollout = administrator.onebaton("rollout", *ACCEPT)
    for text in (
        rollout.out[rollout.out.rindex("\nwarning: ") :],
        first_line_of_report(administrator),
        administrator.onebaton("status", status=FAILED).out,
        administrator.onebaton("doctor").out,
        administrator.onebaton("drift", status=CHANGES).out,
    ):
        assert "1 hypervisor cannot run the drivers" in " ".join(text.split())
    assert first_line_of_report(administrator).endswith("1 host is monitored, a canary VM ran")
    zone.verify("b", LATEST, led_by=["a", "b"])
    # The rollout has repaired what the migration left, and only that.
    found = administrator.onebaton("fsck", status=CHANGES).out
    assert ("Image 7777" in found, "Host 0" in found) == (True, False)
    assert "repaired: Image 7777" in administrator.onebaton("fsck", "--repair").out
    for address in zone.estate.addresses("b"):
        settings = "".join(zone.estate.sh(address, SETTINGS).replace('"', "").split())
        for made in (
            *("MAX_ACTIONS_PER_CLUSTER=60", "MAC_PREFIX=02:4e", "CONNECTIONS=30", "POLICY=0"),
            *(f"HOSTNAME={address}", "MODEL=qemu64", "SHUTDOWN_TIMEOUT=20"),
        ):
            assert made in settings
    zone.last_on_old_schema, first_on_new_schema = zone.leaderships
    assert zone.last_on_old_schema.last_seen < first_on_new_schema.first_seen


def test_roll_back(zone: Zone, administrator: Administrator, packages: Packages):
    # The old generation does not know the VM that was deployed after the cut-over.
    unknown = zone.cloud.newest_vm
    refusal = administrator.onebaton("rollback", "--yes", "--discard-writes", status=REFUSED)
    assert f"VM {unknown} " in refusal.err

    with zone.under_writes("rollback"):
        administrator.onebaton("rollback", "--yes")
    administrator.choose_release(packages.roll_target)
    zone.verify("a", packages.roll_target, led_by=["b", "a"])


def test_back_up(zone: Zone, administrator: Administrator, packages: Packages):
    with zone.under_writes("backup"):
        administrator.onebaton("backup")
        administrator.onebaton("backup", "verify")
    zone.verify("a", packages.roll_target, led_by=["a"])


def test_restore(zone: Zone, administrator: Administrator, packages: Packages):
    # The log adds the writes and the VM that came after the full backup.
    administrator.onebaton("backup", "--log")
    for node in zone.estate.containers():
        PODMAN.remove(node)
    with zone.under_writes("restore", is_down=True):
        administrator.onebaton("restore", "--yes")
    assert first_line_of_report(administrator).endswith("1 host is monitored, a canary VM ran")
    zone.verify("a", packages.roll_target, led_by=["a"])


def test_verify(zone: Zone, administrator: Administrator):
    administrator.onebaton("verify")
    estate = zone.estate
    follower = next(one for one in estate.addresses("a") if one != estate.leader())
    estate.sh(follower, "rm /usr/bin/jq /var/lib/one/datastores/1")
    failed = administrator.onebaton("verify", status=FAILED)
    assert "the cloud does not work: datastore 1" in failed.out.partition("\n")[0]
    assert "there is no jq" in " ".join(failed.err.split())
