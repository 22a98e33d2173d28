"""The spooler, the relay and the delivery on a machine with systemd, around a toy driver."""

import time
from pathlib import Path

import pytest
from tests.e2e.containers import run_script
from tests.integration.frontend_lab import endpoint, found_zone, front_ends, wait_for

from onebaton.core.errors import RefusedError
from onebaton.core.model.world import Health, Member
from onebaton.core.model.zone import Server
from onebaton.machines.node.database.mariadb import NodeDatabase
from onebaton.upgrade.operations.handover.adapter import SshDrivers
from onebaton.upgrade.operations.handover.model import Examination, Parcel

pytestmark = pytest.mark.integration

IN_PROLOG = (
    "REPLACE INTO vm_pool (oid, name, state, lcm_state, body) VALUES (1, 'a', 3, 1, '<VM/>')"
)
GATE = "until [ -e /tmp/open ]; do sleep 0.1; done"
LINK = "/var/lib/one/.one/one_endpoint"


class Machine:
    def __init__(self, lab) -> None:
        self.lab, (self.host,) = lab, lab.hosts
        self.drivers = SshDrivers(lab.ssh, lab.frontends.config, lab.reporter, lab.frontends.clock)

    def sh(self, script: str) -> str:
        return self.lab.sh(self.host, script)

    def start(self) -> None:
        self.sh("systemctl unmask opennebula; systemctl restart opennebula; rm -f /tmp/open")
        self.sh("install -o oneadmin /dev/null /tmp/received")
        wait_for(lambda: self.drivers.examine(self.host) == Examination(), "the driver")

    def request(self, vm: int, command: str) -> None:
        self.sh(f"echo '{vm} {command}' > /tmp/requests")

    def kill(self) -> None:
        self.lab.frontends.service.cut_off_leader(self.host, drain_s=0.05)

    def wait_for_end(self) -> None:
        wait_for(lambda: not self.drivers.list_running(self.host), "the spooler's end")
        wait_for(lambda: not self.sh(f"readlink {LINK} || true"), "the link's removal")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with front_ends(tmp_path_factory.mktemp("drivers"), 1) as lab:
        found_zone(lab, host := lab.hosts[0])
        lab.frontends.service.stop(host, mask=True, timeout_s=60)
        NodeDatabase(lab.ssh, host, "opennebula").rows(IN_PROLOG, what="adding a VM")
        lab.install(host, "ruby")
        script = Path(__file__).parent / "scripts/install_toy_drivers.sh"
        run_script(host.name, script, timeout_s=600)
        yield lab


@pytest.fixture
def one(lab) -> Machine:
    (machine := Machine(lab)).start()
    return machine


def test_results_are_spooled_and_delivered_once(one):
    one.request(1, f"{GATE}; echo late")
    one.drivers.keep(one.host, "a")
    one.drivers.hold(one.host)
    one.request(2, "echo unread")
    one.kill()
    wait_for(lambda: bool(one.drivers.read(one.host, "a").results), "the first result")
    assert (one.drivers.list_running(one.host), one.sh("cat /tmp/received")) == (["a"], "")
    one.sh("touch /tmp/open")
    one.wait_for_end()
    spool = one.drivers.read(one.host, "a")
    assert [*map(str, spool.stamps.values())] == ["VM 1 (a) PROLOG"]
    assert one.sh("pgrep -f 'one_[t]m' || true") == ""

    one.start()
    leader = Member(Server(0, one.host.name, endpoint(one.host)), Health.HEALTHY)
    first, second = (Parcel(result, (f"mark-{result.number}",)) for result in spool.results)
    for parcels in ([first], [first, second]):
        one.drivers.deliver(leader, parcels)
    wait_for(lambda: "late" in one.sh("cat /tmp/received"), "the results")
    assert one.sh("cat /tmp/received") == "TRANSFER SUCCESS 2 unread\nTRANSFER SUCCESS 1 late"


@pytest.mark.parametrize("ending", ["cancelled", "killed"])
def test_without_a_leader_change_oned_gets_its_results(one, ending):
    one.drivers.keep(one.host, ending)
    one.drivers.hold(one.host)
    one.request(1, "echo own")
    if ending == "cancelled":
        one.drivers.cancel(one.host)
    else:
        one.sh("systemctl kill --kill-who main --signal KILL onebaton-drivers-killed")
    one.wait_for_end()
    wait_for(lambda: one.sh("cat /tmp/received") == "TRANSFER SUCCESS 1 own", "the result")
    assert one.drivers.read(one.host, ending).stamps is None


def test_a_leader_whose_spooler_has_ended_is_not_killed(one):
    one.drivers.keep(one.host, "gone")
    one.drivers.require_kept(one.host)
    one.sh("systemctl kill --kill-who main --signal KILL onebaton-drivers-gone")
    one.wait_for_end()
    with pytest.raises(RefusedError):
        one.drivers.require_kept(one.host)
    with pytest.raises(RefusedError):
        one.kill()
    assert one.sh("systemctl is-active opennebula") == "active"


def test_a_call_outlasts_a_downtime_that_is_longer_than_its_timeout(one):
    one.request(1, f"{GATE}; ruby /usr/lib/one/mads/call.rb")
    one.drivers.keep(one.host, "b")
    assert b"one_endpoint" not in one.lab.frontends.secrets.read_secrets(one.host)
    one.kill()
    one.sh("touch /tmp/open")
    time.sleep(8)
    one.sh(f"ip address add {one.lab.vip.cidr} dev eth0; ruby /usr/lib/one/mads/api.rb")
    one.wait_for_end()
    assert [result.payload for result in one.drivers.read(one.host, "b").results] == ["answer"]


@pytest.mark.parametrize("is_killed", [True, False])
def test_a_running_hook_ends_before_the_hook_manager_is_stopped(one, is_killed):
    one.sh("rm -f /tmp/hooked /tmp/begun; systemctl start opennebula-hem")
    one.sh(f"ip address replace {one.lab.vip.cidr} dev eth0")
    one.sh(f"echo 'touch /tmp/begun; {GATE}; touch /tmp/hooked' > /tmp/events")
    wait_for(lambda: bool(one.sh("ls /tmp/begun 2>/dev/null || true")), "the hook")
    one.drivers.keep(one.host, f"hook{is_killed:d}")
    if is_killed:
        one.kill()
        time.sleep(4)
        assert one.drivers.list_running(one.host)
    else:
        one.drivers.cancel(one.host)
    one.sh("touch /tmp/open")
    one.wait_for_end()
    wait_for(lambda: bool(one.sh("ls /tmp/hooked 2>/dev/null || true")), "the hook's end")
    state = "inactive" if is_killed else "active"
    wait_for(lambda: one.sh("systemctl is-active opennebula-hem || true") == state, state)
    one.sh("systemctl stop opennebula-hem")


def test_an_operators_own_endpoint_is_an_obstacle(one):
    one.sh(f"echo http://localhost:2633/RPC2 > {LINK}")
    obstacle = one.drivers.examine(one.host).obstacle
    one.sh(f"rm {LINK}")
    assert LINK in obstacle
