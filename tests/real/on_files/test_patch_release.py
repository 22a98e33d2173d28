"""A patch release that is newer than onebaton: a cut-over, its rollback, and a roll to it.

Each test starts from the result of the previous one.
"""

import pytest
from tests.real.across.changing import change_leader
from tests.real.across.holding import holding
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.lab import DIRECTORY
from tests.real.on_files.checker import require_intact
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import FIRST, LATEST, Packages, find_packages
from tests.real.renumber import add_renumbered
from tests.real.zone import Zone

NEWER = "7.4.9"
HELD = ("live-migrate", "undeploy-transfer", "cbt-backup")
#: On a podman host, this also affects its nodes, as a firewall in the network would.
CLOSE_GRPC_PORT = """nft 'table netdev closed {
    chain ingress { type filter hook ingress device eth0 priority 0; tcp dport 2634 drop; }; }'"""


@pytest.fixture(scope="module")
def packages() -> Packages:
    if (found := find_packages()).is_remote:
        pytest.skip("only the packages in a directory can be renumbered")
    return add_renumbered(found, LATEST, NEWER, DIRECTORY / "renumbered")


def require_release(zone: Zone, site: FileSite, release: str) -> None:
    servers = site.list_servers()
    installed = "dpkg-query -Wf '${source:Upstream-Version}' opennebula"
    assert {zone.estate.sh(address, installed) for address in servers} == {release}
    zone.require_writes(servers)
    require_intact(site)


def test_the_plan_names_its_fallback(administrator: Administrator):
    adopt_as_hosts(administrator, NEWER)
    plan = " ".join(administrator.onebaton("plan", status=CHANGES).out.split())
    assert f"{NEWER} is a patch release that onebaton has not examined" in plan


def test_a_closed_grpc_port_is_refused(zone: Zone, administrator: Administrator):
    estate = zone.estate
    host, leader = estate.addresses(HAND_BUILT)[1], estate.leader()
    estate.sh(host, CLOSE_GRPC_PORT)
    refusal = " ".join(administrator.onebaton("rollout", status=REFUSED).err.split())
    estate.sh(host, "nft delete table netdev closed")
    assert "on port 2634, which Raft needs" in refusal
    assert estate.leader() == leader


def test_cut_over(site: FileSite, zone: Zone, administrator: Administrator):
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")
    with holding(site, *HELD) as held:
        change_leader(zone, administrator, held, "rollout")
    require_release(zone, site, NEWER)


def test_roll_back(site: FileSite, zone: Zone, administrator: Administrator):
    with holding(site, *HELD) as held:
        change_leader(zone, administrator, held, "rollback", "--yes")
    assert zone.estate.leader() in zone.estate.addresses(HAND_BUILT)
    require_release(zone, site, FIRST)
    administrator.onebaton("abort", "--yes")


def test_cut_over_to_the_known_release(site: FileSite, zone: Zone, administrator: Administrator):
    administrator.choose_release(LATEST)
    for command in ("bake", "rehearse", "rollout"):
        administrator.onebaton(command)
    require_release(zone, site, LATEST)


def test_roll(site: FileSite, zone: Zone, administrator: Administrator):
    administrator.choose_release(NEWER)
    administrator.onebaton("rollout", "--until", "joined")
    with holding(site, *HELD) as held:
        change_leader(zone, administrator, held, "rollout")
    require_release(zone, site, NEWER)
