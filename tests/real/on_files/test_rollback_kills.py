"""A cut-over of an earlier onebaton is rolled back, and the rollback is killed in its downtime.

Each test starts from the result of the previous one.
"""

import signal
import time

import pytest
from tests.bench.bench_release import export
from tests.e2e.conftest import wait_whole
from tests.real.administrator import COMMAND_TIMEOUT_S, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileSite
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import FIRST, LATEST
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

EARLIER = "24fd45b2"
SERVES_WITHIN_S = 120
#: The line after which the command is killed, the delay, and the generation that has to serve.
KILLS = {
    "stopping": ("rolling back: new servers stopped", 0.4, "a"),
    "converting": ("rolling back: last writes converted", 0.0, "a"),
    "released": ("old leader released: ", 0.0, HAND_BUILT),
}


def test_an_earlier_onebaton_cuts_over(administrator: Administrator, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(export(EARLIER) / "cli"), prepend=":")
    adopt_as_hosts(administrator, LATEST)
    administrator.onebaton("rollout")


def test_users_work_on_the_new_release(site: FileSite):
    work(site, "undeploy", "live-migrate")


@pytest.mark.parametrize("moment", KILLS)
def test_the_zone_serves_again_without_onebaton(zone: Zone, administrator: Administrator, moment):
    estate, (line, delay_s, generation) = zone.estate, KILLS[moment]
    with (
        zone.under_writes(f"rollback, killed when {moment}", vip_hz=4.0),
        administrator.running("rollback", "--yes", "--verbose") as command,
    ):
        command.wait_for_line(line, timeout_s=COMMAND_TIMEOUT_S)
        time.sleep(delay_s)
        command.signal(signal.SIGKILL)
    assert zone.figures[-1].downtime_s < SERVES_WITHIN_S
    wait_whole(estate, generation, timeout_s=SERVES_WITHIN_S)
    servers = estate.addresses(generation)
    assert len(zone.leaderships) > 1
    assert all(one.address in servers for one in zone.leaderships[1:])
    assert [address for address in estate.running() if estate.raft(address)] == servers
    assert estate.vip_holders() == [estate.leader()]
    zone.require_writes(servers)


def test_the_next_run_completes_the_rollback(
    site: FileSite, zone: Zone, administrator: Administrator
):
    with zone.under_writes("rest of the rollback", vip_hz=4.0):
        administrator.onebaton("rollback", "--yes", "--verbose")
    zone.verify(HAND_BUILT, FIRST, led_by=[HAND_BUILT])
    work(site, "undeploy", "live-migrate")
    require_intact(site)
