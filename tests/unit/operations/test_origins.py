"""Which leader began an operation. The present term is 5."""

import pytest

from onebaton.upgrade.operations.model import Operation, Origin
from onebaton.upgrade.operations.origins import RECENT_S, History

NOW = 1_000_000
PROLOG, BOOT, RUNNING = (3, 1), (3, 2), (3, 3)
VM = Operation(kind="VM", id=7, name="web", state="PROLOG")


def history(*records, before=10, marks=(), term=5, subject="VM><ID>7", at=NOW - 60) -> History:
    lines = [f"now\t{NOW}", f"tenure\t{NOW - 30}", f"before\t{before}"]
    lines += [f"mark\t{key}" for key in marks]
    lines += [f"record\t{t}\t{at}\t0\t{subject}\t{state}\t{lcm}" for t, (state, lcm) in records]
    return History.parse("\n".join(lines), term)


@pytest.mark.parametrize(
    ("records", "origin"),
    [
        ([(4, RUNNING), (4, PROLOG)], Origin.FORMER),
        # Its user has renamed it since.
        ([(4, PROLOG), (5, PROLOG)], Origin.FORMER),
        ([(4, RUNNING), (5, PROLOG)], Origin.CURRENT),
        ([(4, PROLOG), (5, RUNNING), (5, PROLOG)], Origin.CURRENT),
        # It has moved on since it was listed.
        ([(4, PROLOG), (5, BOOT)], Origin.CURRENT),
        ([], Origin.OLD),
    ],
)
def test_the_record_that_entered_the_state_decides(records, origin):
    assert history(*records).origin_of(VM) is origin


def test_a_long_operation_whose_records_were_purged_may_be_the_leaders_own():
    assert history(before=0).origin_of(VM) is Origin.UNKNOWN


def test_an_operation_of_long_ago_is_old():
    assert history((4, PROLOG), at=NOW - RECENT_S).origin_of(VM) is Origin.OLD


def test_a_repeated_operation_is_the_leaders_own():
    assert history((4, PROLOG), marks=[VM.key]).origin_of(VM) is Origin.CURRENT


def test_a_locked_image_stays_stranded_when_a_vm_is_created_from_it():
    image = Operation(kind="image", id=2, name="disk", state="LOCKED_USED")
    seen = history((4, (4, "")), (5, (9, "")), subject="IMAGE><ID>2")
    assert seen.origin_of(image) is Origin.FORMER


def test_a_start_that_the_monitoring_has_ended_is_found_until_it_is_marked():
    records = (4, BOOT), (5, RUNNING)
    assert [*history(*records).list_booting()] == [7]
    assert [*history(*records, marks=["VM-7-0-BOOTED"]).list_booting()] == []
    assert [*history((4, BOOT), (4, RUNNING), (5, BOOT)).list_booting()] == []


@pytest.mark.parametrize(
    ("age_s", "is_dated", "origin"),
    [(10, False, Origin.CURRENT), (40, True, Origin.FORMER), (40, False, Origin.UNKNOWN)],
)
def test_without_raft_the_start_of_oned_decides(age_s, is_dated, origin):
    vm = Operation(kind="VM", id=7, name="", state="X", began_at=NOW - age_s, is_dated=is_dated)
    assert history(term=None).origin_of(vm) is origin


def test_without_raft_a_rollback_records_what_it_has_interrupted():
    assert history((0, PROLOG), term=None).origin_of(VM) is Origin.FORMER
    assert history((0, BOOT), term=None).origin_of(VM) is Origin.UNKNOWN
