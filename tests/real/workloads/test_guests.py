"""What 7.4 would do to a guest, three services and a network is prevented, or named before the cut.

Each test starts from the result of the previous one.
"""

import json
import re

import pytest
from tests.e2e.listening import Capture
from tests.e2e.running import wait_until
from tests.real.administrator import CHANGES, COMMAND_TIMEOUT_S, REFUSED, Administrator
from tests.real.day_two.repository import ABSENT, WRITES_HZ
from tests.real.estate import HAND_BUILT, Estate
from tests.real.on_files.checker import require_intact
from tests.real.on_files.users import work
from tests.real.on_files.using import adopt_and_bake, working
from tests.real.packages import FIRST, LATEST
from tests.real.workloads.site import CONTEXT_FILE, GREETING, GuestSite
from tests.real.zone import Zone

from onebaton.machines.node_files import hardware
from onebaton.upgrade.trials.sandbox.settings import DIRECTORY

pytestmark = pytest.mark.timeout(2400)

SWITCHED = "NAME = tenant-blue\nVN_MAD = ovswitch\nBRIDGE = ovs0\nVLAN_ID = 100"
TRUNK = "fault:ovs-access-port-becomes-trunk"


def unfolded(text: str) -> str:
    return " ".join(text.split())


def require_same_guest(site: GuestSite) -> None:
    site.power_cycle_guest()
    assert site.ask_guest() == (site.estate.folder / "guest.txt").read_text()


def has_sandboxes(estate: Estate, node: str) -> bool:
    return node in estate.running() and bool(estate.sh(node, f"ls -d {DIRECTORY} || true"))


def test_the_cloud_works_on_the_old_release(site: GuestSite):
    site.add_guest()
    site.add_what_services_need()
    site.call("vn.allocate", SWITCHED, -1)
    for name in ("shop", "wiki", "queue"):
        site.register_case(name)
    assert site.open_shop("first") == "first"
    work(site, "undeploy")
    (site.estate.folder / "guest.txt").write_text(answer := site.ask_guest())
    assert all(part in answer for part in ("i440FX", GREETING, "/net/eth0", "/block/vda")), answer


def test_assess_names_what_would_change(site: GuestSite, administrator: Administrator):
    with site.closed_shop():
        report = json.loads(administrator.assess(LATEST, "--json", status=REFUSED).out)
    rows = {re.sub(r"-[0-9a-f]{6}$", "", row["id"]): row for row in report["rows"]}
    assert {name for name, row in rows.items() if row["blocks"]} == {"workload:deploy", TRUNK}
    assert rows["workload:deploy"]["evidence"].startswith("wiki (")
    assert "tenant-blue" in rows[TRUNK]["what"] + rows[TRUNK]["evidence"]
    assert "guest" in rows["workload:chipset"]["evidence"]
    assert rows["workload:nic-queues"]["evidence"].startswith("guest (")
    assert report["workloads"]["not_covered"] == []


def test_adopt_keeps_the_hardware_and_the_context_file(administrator: Administrator):
    adopt_and_bake(administrator, LATEST)
    assert CONTEXT_FILE in administrator.config.read_text()
    kept = (administrator.estate.folder / "opennebula" / hardware.FILE).read_text()
    assert '-OS = [ MACHINE = "q35" ]' in kept


def test_the_switch_refuses_the_rollout(site: GuestSite, administrator: Administrator):
    assert TRUNK in administrator.onebaton("doctor", status=REFUSED).out
    site.call("vn.update", site.find("vn", "tenant-blue"), "VLAN_TAGGED_ID = 100", 1)


def test_the_rehearsal_has_no_finding(site: GuestSite, administrator: Administrator):
    site.delete_case("wiki")
    trials = json.loads(administrator.onebaton("rehearse", "--json").out)["workloads"]
    assert (trials["effects"], trials["not_covered"]) == ([], [])
    assert dict(trials["objects"])["service template"] == 2
    administrator.onebaton("plan", status=CHANGES)


def test_a_later_object_refuses_the_cut(site: GuestSite, administrator: Administrator):
    """This node has no firewall of a rehearsal, so only its sandboxes keep the trials in."""
    estate, node = site.estate, site.estate.addresses("a")[0]
    machines = [f"{estate.name}-{name}" for name in ("fe1", *estate.hypervisor_names)]
    site.register_case("wiki")
    with administrator.running("rollout", "--verbose") as command:
        command.wait_for_line(r"\] seed ", timeout_s=COMMAND_TIMEOUT_S)
        wait_until("the trials", lambda: has_sandboxes(estate, node), timeout_s=900, interval_s=1)
        with Capture(machines, f"{node}/32", f"{estate.net}.0/24", estate.folder) as capture:
            wait_until("their end", lambda: not has_sandboxes(estate, node), interval_s=1)
        outcome = command.finish()
    assert outcome.status == REFUSED, outcome.err
    assert "1 service template would fail to deploy" in unfolded(outcome.err)
    assert site.call("system.version") == FIRST
    # The connections of this machine prove that the capture works.
    own = re.compile(rf"\b{re.escape(estate.net)}\.1\b")
    packets = capture.packets()
    assert any(map(own.search, packets))
    # An ARP probe only asks whether another machine has the node's own address.
    probe = f"who-has {node} (ff:ff:ff:ff:ff:ff) tell 0.0.0.0"
    assert [one for one in packets if not own.search(one) and probe not in one] == []


def test_cut_over(site: GuestSite, zone: Zone, administrator: Administrator):
    site.delete_case("wiki")
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")
    site.estate.own_address = ""  # the clients move
    with zone.under_writes("cut-over", vip_hz=WRITES_HZ), working(site, absent=ABSENT):
        administrator.onebaton("rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])


def test_the_guest_and_the_shop_work_on_the_new_release(site: GuestSite):
    require_same_guest(site)
    assert site.open_shop("second") == "second"


def test_they_work_after_a_rollback(site: GuestSite, zone: Zone, administrator: Administrator):
    work(site, "undeploy")
    with zone.under_writes("rollback", vip_hz=WRITES_HZ):
        administrator.onebaton("rollback", "--yes")
    zone.verify_single(led_by=["a", HAND_BUILT])
    require_same_guest(site)
    assert site.open_shop("third") == "third"
    require_intact(site)
