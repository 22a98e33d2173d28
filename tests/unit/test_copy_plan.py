"""How each file of an entry gets to another machine, and what that writes there."""

from dataclasses import replace

import pytest

from onebaton.zone.localfiles.manifest import INCOMING, CopyPlan, File, plan_copy

DISK, GIB = b"./12/disk.0", 1 << 20
DENSE, THIN = File("f", GIB << 10, "2", GIB), File("f", 200 * GIB << 10, "2", 108)
EARLIER = replace(DENSE, modified="1")


@pytest.mark.parametrize(
    ("file", "present", "plan"),
    [
        pytest.param(THIN, {}, CopyPlan(send={"tar": [DISK]}, written_kib=108), id="thin"),
        pytest.param(THIN, {".": THIN}, CopyPlan(reuse={".": [DISK]}, written_kib=108), id="same"),
        pytest.param(
            THIN,
            {".": replace(THIN, allocated_kib=200 * GIB)},
            CopyPlan(send={"tar": [DISK]}, written_kib=108),
            id="inflated",
        ),
        pytest.param(
            DENSE,
            {".onebaton/spare": EARLIER},
            CopyPlan(send={"rsync": [DISK]}, written_kib=GIB),
            id="an earlier version saves no space",
        ),
        pytest.param(
            DENSE, {INCOMING: EARLIER}, CopyPlan(send={"rsync": [DISK]}, written_kib=GIB), id="half"
        ),
        pytest.param(DENSE, {INCOMING: DENSE}, CopyPlan(), id="arrived"),
    ],
)
def test_a_copy_costs_what_the_target_lacks(file, present, plan):
    assert plan_copy({DISK: file}, {place: {DISK: one} for place, one in present.items()}) == plan


def test_the_partial_copy_of_a_detached_disk_is_discarded():
    assert plan_copy({}, {INCOMING: {DISK: DENSE}}) == CopyPlan([DISK], written_kib=-GIB)
