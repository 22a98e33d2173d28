"""Many leader changes under a workload that nothing holds, so that some hit an operation's edge.

``LEADER_CHANGES`` sets their number. Users begin no operation while a follower restarts, which
would slow that restart down on two processors.
"""

import os
import re
import time
from collections import Counter

import pytest
from tests.e2e.running import wait_until
from tests.real.across.adoption import move_to_nodes
from tests.real.across.checker import require_all_intact
from tests.real.across.workload import NOT_BEGUN, Workload
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.in_use import operations
from tests.real.on_files.ledger import checksum_of
from tests.real.on_files.site import FileSite

CHANGES = int(os.environ.get("LEADER_CHANGES", "50"))
_SUBJECT = r"((?:VM|image) \d+) \(\S+\) \w+"
HANDED_OVER, RECOVERED, LEFT = "handed over", "recovered", "left to the operator"
#: What onebaton's log says of an operation.
FATES = {
    HANDED_OVER: f"handed over: {_SUBJECT}",
    "moved on": f"not delivered: {_SUBJECT}",
    RECOVERED: f"{_SUBJECT}: (?:completed|repeated|failed), because",
    LEFT: f"{_SUBJECT}: undecided",
}
#: The argument of ``one.vm.recover`` for ``--delete``.
RECOVER_DELETE = 3


def remove_unharmed(site: FileSite, subject: str) -> None:
    """Get rid of an object that was left to the operator. Some machine must have a VM's data."""
    estate, number = site.estate, int(subject.split()[1])
    if subject.startswith("image"):
        site.call("image.delete", number, True)
        return
    vm = site.read("vm", number)
    with site.recording() as ledger:
        content = ledger.disks.pop(vm.findtext("NAME"), None)
    if content is not None:
        path, size = site.locate_disk(vm)[1], operations.size_of(vm)
        found = {site.read_checksum(one, path) for one in (*estate.hypervisors, *estate.running())}
        # The operation may be a resize.
        assert found & {checksum_of(content, size), checksum_of(content, size - 1)}, subject
    site.call("vm.recover", number, RECOVER_DELETE)
    wait_until(
        f"the end of {subject}",
        lambda: operations.state_of(site.read("vm", number)) == operations.DONE,
        interval_s=1,
    )


def switch_over(
    site: FileSite, administrator: Administrator, workload: Workload
) -> dict[str, set[str]]:
    """Returns the subjects of each fate."""
    former = site.estate.leader()
    with administrator.running("switchover", "--verbose") as command:
        command.wait_for_line(r"\] done in", timeout_s=COMMAND_TIMEOUT_S)
        workload.may_begin.set()
        command.wait_for_line(r"\[[3-9]/\d\] restart", timeout_s=COMMAND_TIMEOUT_S)
        workload.may_begin.clear()
        outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
    said = " ".join((outcome.err + outcome.out).split())
    fates = {fate: {*re.findall(pattern, said)} for fate, pattern in FATES.items()}
    assert (outcome.status != 0) == bool(fates[LEFT]), outcome.err
    assert site.estate.leader() not in (None, former)
    workload.abandoned |= fates[LEFT]
    for subject in fates[LEFT]:
        remove_unharmed(site, subject)
    if fates[LEFT]:
        administrator.onebaton("recover")
    return fates


@pytest.mark.timeout(1800 + 180 * CHANGES)
def test_no_operation_is_harmed(site: FileSite, administrator: Administrator, capsys):
    def say(text: str) -> None:
        with capsys.disabled():
            print(text, flush=True)  # noqa: T201 - for a human to read

    move_to_nodes(administrator)
    workload, subjects = Workload(site.estate), {fate: Counter() for fate in FATES}
    with workload.running():
        for number in range(1, CHANGES + 1):
            began = time.monotonic()
            for fate, found in switch_over(site, administrator, workload).items():
                subjects[fate].update(found)
            counts = ", ".join(f"{found.total()} {fate}" for fate, found in subjects.items())
            say(f"leader change {number} took {time.monotonic() - began:.0f} s; total: {counts}")
            workload.require_working()
    say(f"the users' operations: {dict(workload.count_outcomes())}")
    require_all_intact(site)
    failed = [one for one in workload.requests if one.outcome == operations.FAILED]
    assert Counter(one.subject for one in failed) <= subjects[RECOVERED], failed
    assert [one for one in workload.requests if one.outcome == NOT_BEGUN] == []
    assert subjects[HANDED_OVER]
