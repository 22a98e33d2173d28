"""A machine is lost while onebaton is not running: the nodes elect a leader by themselves."""

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.elections import require_guarded_election, require_tcp_timeouts
from tests.e2e.lab import Lab
from tests.e2e.running import wait_until

pytestmark = pytest.mark.e2e


def test_connections_to_a_lost_machine_time_out_early(zone: Lab):
    require_tcp_timeouts(zone, zone.leader())


def test_the_survivors_do_not_outbid_each_other(zone: Lab):
    servers = zone.running()
    require_guarded_election(zone, servers)
    wait_whole(zone)
    wait_until(
        "one holder of the virtual IP", lambda: [*filter(zone.held_by, servers)] == [zone.leader()]
    )
