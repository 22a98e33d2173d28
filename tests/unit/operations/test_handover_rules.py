"""The drivers' messages, and the limits of their hand-over."""

import base64
import re
from xml.etree import ElementTree as ET

import pytest

from onebaton.upgrade.operations.handover import limits, protocol
from onebaton.upgrade.operations.handover.adapter import parse_spool, parse_stamps
from onebaton.upgrade.operations.handover.model import Examination, Stamp
from onebaton.upgrade.operations.objects import parse_vm

CD = "<TEMPLATE><DISK><TYPE>CDROM</TYPE></DISK></TEMPLATE>"
RBD = "<TEMPLATE><DISK><TYPE>RBD</TYPE></DISK></TEMPLATE>"
INCREMENTS = "<BACKUPS><BACKUP_CONFIG><MODE>INCREMENT</MODE></BACKUP_CONFIG></BACKUPS>"
EXEC = "<HISTORY_RECORDS><HISTORY><ACTION>61</ACTION></HISTORY></HISTORY_RECORDS>"
HOTPLUG, EPILOG_UNDEPLOY, BACKUP, RESTORE = 17, 30, 69, 71


def vm(lcm_state: int, body: str = ""):
    text = f"<VM><ID>1</ID><STATE>3</STATE><LCM_STATE>{lcm_state}</LCM_STATE>{body}</VM>"
    return parse_vm(ET.fromstring(text), {})


def result(line: str):
    (found,) = protocol.parse_results([line])
    return found


def test_answers_to_requests_in_memory_are_no_results():
    lines = [f"datastore\t{action} SUCCESS 3 x" for action in ("STAT", "RESTORE", "MONITOR")]
    assert [*protocol.parse_results([*lines, "vmm\tINIT SUCCESS - -", "tm\tnoise"])] == []
    assert result("vmm\tRESTORE SUCCESS 3 -").subject == ("VM", 3)


def test_a_failure_comes_with_its_own_log_and_fits_one_write():
    lines = ["tm\tLOG E 3 secret", "tm\tLOG E 4 other", f"tm\tTRANSFER FAILURE 3 {'ä' * 9000}"]
    (found,) = protocol.parse_results(lines)
    log, message = found.messages
    assert (found.number, found.is_success, log) == (2, False, "LOG E 3 secret")
    assert 3900 < len(message.encode()) < 4096
    assert "secret" not in repr(found)


def test_a_success_is_never_shortened():
    message = f"INCREMENT_FLATTEN SUCCESS 3 9 {'1:abcdef,' * 900}"
    assert result(f"datastore\t{message}").messages == (message,)


@pytest.mark.parametrize(
    ("message", "own", "other"),
    [
        ("vmm\tDEPLOY", "BOOT", "MIGRATE"),
        ("vmm\tCANCEL", "SAVE_MIGRATE", "EPILOG"),
        ("vmm\tDISKSNAPSHOTCREATE", "DISK_SNAPSHOT", "DISK_SNAPSHOT_DELETE"),
        ("tm\tTRANSFER", "HOTPLUG_SAVEAS_POWEROFF", "HOTPLUG"),
        ("datastore\tCP", "LOCKED", "DELETE"),
    ],
)
def test_a_late_result_does_not_end_the_next_operation(message, own, other):
    found = result(f"{message} SUCCESS 1 -")
    assert [protocol.is_awaited(found, Stamp("", 1, "", s)) for s in (own, other)] == [True, False]


def test_the_names_of_an_operations_files():
    app = base64.b64encode(b'SOURCE="http://shop/files/def"\nMD5=1').decode()
    (stamp,) = parse_stamps("VM\t7\tweb\t1\t3\t11\t0\t/ds/1/a /ds/1/b\t/ds/1/c").values()
    new = Stamp("image", 7, "", "LOCKED")
    assert protocol.list_names(result("tm\tTRANSFER SUCCESS 7 -"), stamp) == {"7", "a", "b", "c"}
    assert protocol.list_names(result("datastore\tCP SUCCESS 7 /ds/1/abc raw"), new) == {"abc"}
    assert protocol.list_names(result(f"market\tIMPORT SUCCESS 7 {app}"), new) == {"def"}


def test_a_stamp_survives_a_new_name_and_a_new_user_but_not_a_source():
    first = parse_stamps("image\t7\ta\t100\t4\t-1\t\t")
    assert parse_stamps("image\t7\tb\t100\t9\t-1\t\t") == first
    assert parse_stamps("image\t7\ta\t100\t4\t-1\t/ds/1/abc\t") != first
    assert parse_stamps("image\t7\ta\t200\t4\t-1\t\t") != first


def test_a_spool_has_no_stamps_before_the_kill():
    assert (parse_spool("running\narmed\n").stamps, parse_spool("listed\n").stamps) == (None, {})


@pytest.mark.parametrize(
    ("operation", "releases", "waits"),
    [
        (vm(BACKUP, INCREMENTS), "6.10.0 7.4.0", False),
        (vm(BACKUP, INCREMENTS), "7.4.0 6.10.0.1", False),
        (vm(BACKUP, CD), "6.10.0 7.4.0", True),
        (vm(BACKUP, CD), "6.10.1 7.4.0", False),
        (vm(BACKUP, RBD + INCREMENTS), "6.10.5 7.4.0", False),
        (vm(BACKUP, RBD + INCREMENTS), "7.4.0 6.10.5", True),
        (vm(HOTPLUG, EXEC), "7.4.0 7.0.2", True),
        (vm(HOTPLUG, EXEC), "7.4.0 7.2.0", False),
        (vm(RESTORE, RBD), "7.4.0 7.4.0", True),
        (vm(BACKUP), "7.4.0 7.4.9", False),
        (vm(BACKUP, INCREMENTS), "6.10.0 7.4.9", False),
        (vm(BACKUP, INCREMENTS), "7.4.9 6.10.0", False),
        (vm(BACKUP, CD), "6.10.0 7.4.9", True),
        (vm(BACKUP, RBD + INCREMENTS), "7.4.0 7.4.9", False),
        (vm(BACKUP, RBD + INCREMENTS), "7.4.8 7.4.9", False),
        (vm(BACKUP, RBD + INCREMENTS), "7.4.9 7.4.0", True),
        (vm(BACKUP, RBD + INCREMENTS), "7.2.2 7.4.0", True),
        (vm(BACKUP), "7.4.9 7.8.0", True),
        (vm(BACKUP), "7.4.9 7.4.9", False),
        (vm(BACKUP), "9.0.0 9.0.0", True),
        (vm(BACKUP), "7.4.0 ", True),
    ],
)
def test_what_is_waited_for(operation, releases, waits):
    assert limits.must_wait(operation, Examination(), *releases.split(" ")) == waits


@pytest.mark.parametrize(
    ("releases", "said"),
    [
        ("6.10.0 7.4.0", ""),
        ("7.4.9 7.4.9", ""),
        ("6.10.0 7.4.9", "7.4.9 is a patch .* a return to 6.10.0 waits for incremental"),
        ("7.4.9 7.4.0", "7.4.9 is a patch .* this leader change waits for incremental"),
        ("7.4.0 7.8.0", "does not know OpenNebula 7.8.0: the leader change waits"),
    ],
)
def test_a_plan_names_its_fallback(releases, said):
    text = limits.describe_fallback(*releases.split())
    assert re.search(said, text) if said else not text


def test_the_plan_names_each_risk_of_a_patch_release():
    assert {(one.states, one.traits) for one in limits.list_patch_risks()} == {
        ("BACKUP.*", ("rbd", "increments")),
        ("RESTORE", ("increments",)),
        ("SAVE_MIGRATE", ("host devices",)),
    }


def test_copies_through_the_virtual_ip_are_waited_for():
    drivers = Examination(is_at_vip=True)
    waits = [limits.must_wait(vm(s), drivers, "7.4.0", "7.4.0") for s in (EPILOG_UNDEPLOY, BACKUP)]
    assert waits == [True, False]
