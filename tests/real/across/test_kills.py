"""No result arrives twice, or for another operation, whatever dies during a hand-over."""

import re
from collections import Counter

import pytest
from tests.e2e.running import wait_until
from tests.real.across import reports
from tests.real.across.adoption import move_to_nodes
from tests.real.across.checker import require_all_intact
from tests.real.across.holding import holding
from tests.real.administrator import Administrator
from tests.real.cloud import TIMEOUT_S
from tests.real.estate import Estate
from tests.real.failover import switched_off
from tests.real.in_use import operations
from tests.real.in_use.gates import Gates
from tests.real.in_use.operations import Request
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import wait_for_new_leader

pytestmark = pytest.mark.timeout(3600)

#: Each has one result, and the monitoring ends none of them.
RESIZE, SNAPSHOT, DOWNLOAD, ATTACH = NAMES = ("resize", "ceph-snapshot", "download", "attach")
#: The argument of ``one.vm.recover`` for ``--success``.
RECOVER_SUCCESS = 1


@pytest.fixture(autouse=True)
def whole_zone(administrator: Administrator) -> None:
    move_to_nodes(administrator)


def count_results(estate: Estate) -> Counter:
    """How many the leader has received from the VM and transfer drivers, by the VM's id."""
    log = estate.sh(estate.leader(), "grep -a 'Message received' /var/log/one/oned.log || true")
    pattern = r"\[(?:VMM|TrM)\]\[D\]: Message received: \w+ (?:SUCCESS|FAILURE) (\d+)"
    return Counter(map(int, re.findall(pattern, log)))


def wait_for_kept_result(estate: Estate, former: str, request: Request) -> None:
    search = f"grep -rlsw 'SUCCESS {request.id}' /var/lib/onebaton/drivers || true"
    wait_until(f"the result of {request}", lambda: estate.sh(former, search), interval_s=1)


@pytest.mark.parametrize(
    "line", ["", reports.DELIVERING, "handed over: "], ids=["before", "during", "after"]
)
def test_onebaton_is_killed_around_a_delivery(
    site: FileSite, administrator: Administrator, line: str
):
    estate, former = site.estate, site.estate.leader()
    with holding(site, *NAMES) as held:
        # The end of this block sends SIGKILL.
        with administrator.running("switchover", "--verbose") as command:
            leader, before = wait_for_new_leader(estate, former, command), count_results(estate)
            if line:
                held.release(RESIZE, SNAPSHOT)
                command.wait_for_line(line, timeout_s=TIMEOUT_S)
        held.release(*NAMES)
        wait_for_kept_result(estate, former, held.requests[ATTACH])
        held.require_running(ATTACH)
        assert held.requests[ATTACH].subject in reports.list_pending(administrator)

    outcome = administrator.onebaton("switchover", "--json")
    assert estate.leader() == leader
    held.require_ended(*NAMES)
    held.require_not_repeated()
    vms = [request.id for request in held.requests.values() if request.pool == "vm"]
    assert count_results(estate) - before == Counter(vms)
    for name in (DOWNLOAD, ATTACH):
        assert reports.list_notes(outcome, held.requests[name]) == [reports.SUCCEEDED]
    assert reports.list_pending(administrator) == []


def test_a_vm_that_has_moved_on_gets_no_result(site: FileSite, administrator: Administrator):
    """It is in the same state again, for its next operation."""
    estate, former, gates = site.estate, site.estate.leader(), Gates(site.estate)
    with (
        holding(site, RESIZE) as held,
        administrator.running("switchover", "--json", "--verbose") as command,
    ):
        wait_for_new_leader(estate, former, command)
        first, before = held.requests[RESIZE], count_results(estate)
        site.call("vm.recover", first.id, RECOVER_SUCCESS)
        first.require_completed(site)
        gates.close("next", "blockresize")
        try:
            second = operations.resize(site, first.id)
            gates.wait_until_reached("next")
            held.release(RESIZE)
            outcome = command.finish(timeout_s=TIMEOUT_S)
            assert (second.poll(site), count_results(estate)) == ("", before)
        finally:
            gates.release("next")
    site.complete(second)
    assert reports.list_notes(outcome, first) == [reports.MOVED_ON]


def test_the_former_leaders_machine_dies(site: FileSite, administrator: Administrator):
    estate, former = site.estate, site.estate.leader()
    with holding(site, RESIZE, SNAPSHOT) as held:
        finished, unfinished = held.requests[RESIZE], held.requests[SNAPSHOT]
        with administrator.running("switchover", "--verbose") as command:
            command.wait_for_line(reports.WAITING_AFTER, timeout_s=TIMEOUT_S)
        before = count_results(estate)
        held.release(RESIZE)
        wait_for_kept_result(estate, former, finished)
        with switched_off(estate, former):
            refusal = administrator.run("recover")
            said = " ".join(refusal.err.split())
            assert (refusal.status != 0, "handed over: " in said) == (True, False), said
            assert all(f"{one.subject} (" in said for one in (finished, unfinished)), said
            held.require_running(RESIZE, SNAPSHOT)
            held.abandon(SNAPSHOT)

    outcome = administrator.onebaton("recover", "--json")
    held.require_ended(RESIZE)
    held.require_not_repeated()
    assert unfinished.poll(site) == operations.FAILED
    assert count_results(estate) - before == Counter([finished.id])
    assert reports.list_notes(outcome, finished) == [reports.SUCCEEDED]
    (note,) = reports.list_notes(outcome, unfinished)
    assert note.startswith("interrupted: failed")
    assert reports.list_pending(administrator) == []


def test_everything_is_intact(site: FileSite):
    require_all_intact(site)
