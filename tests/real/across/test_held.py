"""Operations that are held in their drivers during a leader change complete, and only once.

Each test starts from the result of the previous one.
"""

import re

import pytest
from tests.e2e.running import Outcome
from tests.real.across import reports
from tests.real.across.checker import require_all_intact
from tests.real.across.holding import Held, holding
from tests.real.across.tasks import FAILING, TASKS
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import adopt_as_hosts, wait_for_new_leader
from tests.real.packages import FIRST, LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

#: The monitoring may end these first, once their domain has appeared or gone.
MONITORED = (
    *("ceph-boot", "ceph-resume", "ceph-power-off", "ceph-terminate"),
    *("undeploy", "shared-persistent", "local-persistent"),
)
LONG_BACKUP, RESUMED = "cbt-backup", "resume-undeployed"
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


def list_holders(site: FileSite, name: str) -> list[str]:
    """The new nodes that have a copy of this VM's directory."""
    search = f"ls -d /var/lib/one/datastores/*/{site.find('vm', name, -1)} || true"
    return [node for node in site.estate.addresses("a") if site.estate.sh(node, search)]


def test_adopt(administrator: Administrator):
    adopt_as_hosts(administrator, LATEST)


def test_stand_by(site: FileSite, administrator: Administrator):
    TASKS[RESUMED](site, RESUMED)
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")


def test_cut_over(site: FileSite, zone: Zone, administrator: Administrator):
    assert list_holders(site, RESUMED)
    with holding(site, *TASKS) as held:
        change_leader(zone, administrator, held, "rollout", last=LONG_BACKUP)
    assert not list_holders(site, RESUMED)
    require_all_intact(site)
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_switch_over(site: FileSite, zone: Zone, administrator: Administrator):
    with holding(site, *TASKS) as held:
        change_leader(zone, administrator, held, "switchover")
    require_all_intact(site)
    zone.verify("a", LATEST, led_by=["a", "a"])


def test_roll_back(site: FileSite, zone: Zone, administrator: Administrator):
    with holding(site, "live-migrate", "ceph-snapshot", "download") as held:
        change_leader(zone, administrator, held, "rollback", "--yes")
    require_all_intact(site)
    zone.verify(HAND_BUILT, FIRST, led_by=["a", HAND_BUILT])
