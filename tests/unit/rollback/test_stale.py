"""If writes are discarded, what the old database is wrong about is named, and locked or held."""

import pytest
from tests.fakes.rows import row

from onebaton.core.series.downgrade.rows import Pair
from onebaton.machines.node.drivers.stale_database import find_unrecorded_use
from onebaton.upgrade.rollback import protections, stale
from onebaton.upgrade.rollback.protections import MANAGE, USE

USED = "<VMS><ID>3</ID></VMS>"
PERSISTENT = "<PERSISTENT>1</PERSISTENT>"


def vm(body: str = "", state: int = 3):
    return row("vm_pool", body, name="web", state=state)


def network(allocated: str):
    addresses = "<IP>192.0.2.10</IP><MAC>02:00:00:00:00:ff</MAC><SIZE>4</SIZE>"
    return row(
        "network_pool", f"<AR_POOL><AR>{addresses}<ALLOCATED>{allocated}</ALLOCATED></AR></AR_POOL>"
    )


@pytest.mark.parametrize(
    ("new", "named"),
    [
        (
            vm("<TEMPLATE><DISK><DISK_ID>1</DISK_ID><IMAGE_ID>4</IMAGE_ID></DISK></TEMPLATE>"),
            "image 4",
        ),
        (vm("<TEMPLATE><NIC><IP>192.0.2.1</IP></NIC></TEMPLATE>"), "192.0.2.1"),
        (vm("<SNAPSHOTS><SNAPSHOT><ID>2</ID></SNAPSHOT></SNAPSHOTS>"), "snapshot 2"),
        (
            vm("<HISTORY_RECORDS><HISTORY><HOSTNAME>kvm2</HOSTNAME></HISTORY></HISTORY_RECORDS>"),
            "kvm2",
        ),
        (vm(state=8), "POWEROFF"),
        (vm(state=6), "ACTIVE"),
    ],
)
def test_a_vm_with_other_resources_is_named_and_locked(new, named):
    found = stale.describe(pair := Pair("", vm(), new))
    assert (found.subject, found.is_dangerous, named in found.detail) == ("VM 7 (web)", True, True)
    assert protections.find_usage(pair).locks == {("vm_pool", 7): USE}


def test_other_changes_are_only_named():
    assert not stale.describe(
        Pair("", vm(), vm("<USER_TEMPLATE><A/></USER_TEMPLATE>"))
    ).is_dangerous
    assert not stale.describe(Pair("", None, row("user_pool", ""))).is_dangerous


@pytest.mark.parametrize("old", [None, vm("<TEMPLATE><IMPORTED>YES</IMPORTED></TEMPLATE>")])
def test_a_vm_that_came_and_went_or_was_imported_is_no_difference(old):
    assert stale.describe(Pair("", old, vm(state=6))) is None


@pytest.mark.parametrize(
    ("old", "new", "levels"),
    [
        (PERSISTENT, PERSISTENT + USED, [USE]),
        ("", PERSISTENT, [USE]),
        ("", None, [USE]),
        ("", USED, [MANAGE]),
        (USED, "", []),
    ],
)
def test_an_image_is_locked_as_far_as_needed(old, new, levels):
    pair = Pair("", row("image_pool", old), None if new is None else row("image_pool", new))
    assert [*protections.find_usage(pair).locks.values()] == levels


def test_a_pending_vm_is_kept_from_the_scheduler():
    protections.lock(pending := vm("<STATE>1</STATE>", state=1), USE, 5.0)
    assert (pending.text("state"), pending.xml.findtext("STATE")) == ("2", "2")
    assert pending.xml.findtext("LOCK/LOCKED") == "1"


def test_new_leases_are_put_on_hold_once():
    pair = Pair("", network(" 0 68719476737"), network(" 0 68719476738 2 68719476739"))
    assert stale.describe(pair).detail == "now lease 192.0.2.12"
    macs = protections.find_usage(pair).macs
    assert "192.0.2.12" in protections.hold_leases(pair.old, macs)
    assert pair.old.xml.findtext("AR_POOL/AR/ALLOCATED") == " 0 68719476737 2 73014444031"
    assert not protections.hold_leases(pair.old, macs)


@pytest.mark.parametrize(("more", "images"), [("", {1, 2}), ("\nsilent,kvm9", {1, 2, 4})])
def test_without_the_new_database_the_hypervisors_tell_what_is_used(more, images):
    rows = (
        *(f"known,{number},,kvm1,3" for number in (1, 2, 3, 4)),
        *("asked,kvm1", "runs,one-1,kvm1", "runs,one-2,kvm1", "runs,one-3,kvm2", "runs,one-9,kvm2"),
        *(
            "persistent,1,one/one-1,",
            "persistent,2,/ds//1/ab,",
            "persistent,3,one/one-3,1",
            "persistent,4,one/one-4,",
        ),
        *("disk,one-2,one/one-1", "disk,one-9,/ds/1/ab.snap/0", "disk,one-1,one/one-3"),
        "mac,one-9,02:00:00:00:00:09",
    )
    used = find_unrecorded_use(("\n".join(rows) + more).replace(",", "\t"))
    assert (used.vms, used.images, used.macs) == ({2, 3, 4}, images, {"02:00:00:00:00:09"})


@pytest.mark.parametrize(
    ("more", "locked"),
    [
        ("files,1,kvm1", set()),
        ("files,1,kvm2", {1}),
        ("files,1,kvm1 files,1,kvm2", set()),
        ("files,2,kvm1", {2}),
        ("files,9,kvm1", set()),
        ("silent,kvm2", {1, 2}),
    ],
)
def test_a_vm_is_locked_if_its_disks_are_elsewhere_or_a_silent_host_may_run_it(more, locked):
    """VM 1 is powered off on kvm1, VM 2 is undeployed, and VM 3 runs where it should."""
    rows = "known,1,,,0 known,2,,,0 known,3,,kvm1,3 home,1,kvm1 home,2, home,3,kvm1 asked,kvm1"
    output = f"{rows} runs,one-3,kvm1 {more}".replace(" ", "\n").replace(",", "\t")
    assert find_unrecorded_use(output).vms == locked
