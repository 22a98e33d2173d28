"""The life of one zone on real OpenNebula. Each test starts from the result of the previous one."""

from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.images import PODMAN
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.zone import Zone


def test_adopt(zone: Zone, administrator: Administrator):
    with zone.under_writes("adoption"):
        adopted = administrator.adopt()
        administrator.onebaton("config", "check")
    assert "not taken over" not in adopted.out
    zone.verify(HAND_BUILT, FIRST, led_by=[HAND_BUILT])


def test_roll(zone: Zone, administrator: Administrator, packages: Packages):
    version = packages.roll_target
    administrator.choose_release(version)
    administrator.onebaton("bake")
    administrator.onebaton("doctor")
    administrator.onebaton("plan", status=CHANGES)
    with zone.under_writes(f"roll to {version}"):
        administrator.onebaton("rollout")
    zone.verify("a", version, led_by=[HAND_BUILT, "a"])
    before, after = zone.leaderships
    assert after.term == before.term + 1, "an election failed before the intended one"
    administrator.onebaton("plan")


def test_rehearse(zone: Zone, administrator: Administrator, packages: Packages):
    administrator.choose_release(LATEST)
    administrator.onebaton("bake")
    with zone.under_writes("rehearsal"):
        rehearsal = administrator.onebaton("rehearse")
    assert "the held stand-by" in " ".join(rehearsal.out.split())
    zone.verify("a", packages.roll_target, led_by=["a"])


def test_cut_over(zone: Zone, administrator: Administrator):
    administrator.upgrade_hypervisor(LATEST)
    with zone.under_writes(f"cut-over to {LATEST}"):
        administrator.onebaton("rollout")
    zone.verify("b", LATEST, led_by=["a", "b"])
    zone.last_on_old_schema, first_on_new_schema = zone.leaderships
    assert zone.last_on_old_schema.last_seen < first_on_new_schema.first_seen


def test_roll_back(zone: Zone, administrator: Administrator, packages: Packages):
    # The old generation does not know the VM that was deployed after the cut-over.
    unknown = zone.cloud.newest_vm
    refusal = administrator.onebaton("rollback", "--yes", status=REFUSED)
    assert f"VM {unknown} " in refusal.err
    zone.cloud.terminate_vm(unknown)

    with zone.under_writes("rollback"):
        administrator.onebaton("rollback", "--yes")
    administrator.choose_release(packages.roll_target)
    # A rollback discards the writes of the new generation, and no others.
    left, returned = zone.last_on_old_schema.last_seen, zone.leaderships[-1].first_seen
    zone.writes = [w for w in zone.writes if w.acknowledged < left or w.sent > returned]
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
    zone.verify("a", packages.roll_target, led_by=["a"])
