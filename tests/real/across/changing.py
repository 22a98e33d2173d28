"""Changes the leader while operations are held, and checks their ends and the report."""

import re

from tests.e2e.running import Outcome
from tests.real.across import reports
from tests.real.across.holding import Held
from tests.real.across.tasks import FAILING
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.on_files.using import wait_for_new_leader
from tests.real.zone import Zone

#: The monitoring may end these first, once their domain has appeared or gone.
MONITORED = (
    *("ceph-boot", "ceph-resume", "ceph-power-off", "ceph-terminate"),
    *("undeploy", "shared-persistent", "local-persistent"),
)
WRITES_HZ = 2.0


def change_leader(
    zone: Zone,
    administrator: Administrator,
    held: Held,
    *words: str,
    last: str = "",
) -> None:
    """The gates open when the new leader serves.

    :param last: this one opens when the command has nothing else left to do.
    """
    estate, former = zone.estate, zone.estate.leader()
    handed_over = [*held.requests]
    with (
        zone.under_writes(words[0], vip_hz=WRITES_HZ),
        administrator.running(*words, "--json", "--verbose") as command,
    ):
        wait_for_new_leader(estate, former, command)
        held.require_running(*handed_over)
        held.release(*{*handed_over} - {last})
        if last:
            command.wait_for_line(reports.WAITING_AFTER, timeout_s=COMMAND_TIMEOUT_S)
            assert {*estate.servers().values()} == {*map(estate.endpoint, estate.addresses("a"))}
            assert held.requests[last].subject in reports.list_pending(administrator)
            held.require_running(last)
            held.release(last)
        outcome = command.finish(timeout_s=COMMAND_TIMEOUT_S)
    assert outcome.status == 0, outcome.err
    held.require_ended(*held.requests)
    held.require_not_repeated()
    require_reported(outcome, held, handed_over)
    assert reports.list_pending(administrator) == []
    for address in estate.running():
        units = "systemctl list-units --no-legend --state active 'onebaton-drivers-*'"
        assert estate.sh(address, units) == ""


def require_reported(outcome: Outcome, held: Held, names: list[str]) -> None:
    wrong = {}
    for name in names:
        notes = reports.list_notes(outcome, held.requests[name])
        expected = reports.DRIVER_FAILED if name == FAILING else reports.SUCCEEDED
        if notes != [expected] and not (name in MONITORED and notes == [reports.MOVED_ON]):
            wrong[name] = notes
    assert wrong == {}
    assert re.findall('"interrupted: .*', outcome.out) == []
