"""The three old front-ends of a cloud host their own successors, and then restart or are lost.

Each test starts from the result of the previous one.
"""

import re
from collections.abc import Iterator

import pytest
from tests.e2e.conftest import wait_whole
from tests.e2e.elections import require_guarded_election, require_tcp_timeouts
from tests.e2e.podman_hosts import HOST, switch_off, switch_on
from tests.e2e.running import wait_until
from tests.real.administrator import CHANGES, REFUSED, Administrator
from tests.real.conftest import FIGURES
from tests.real.estate import HAND_BUILT, MACHINES, Estate, find_hosts
from tests.real.failover import wait_for_other_leader
from tests.real.hand_built import SHARED, add_machines
from tests.real.images import PODMAN
from tests.real.in_use.site import CephEstate, Site, build_site
from tests.real.in_use.using import require_consistent
from tests.real.lab import LOGS, built_estate
from tests.real.packages import LATEST, Packages
from tests.real.zone import TIMEOUT_S, Zone

pytestmark = pytest.mark.timeout(3600)


class HostingEstate(CephEstate):
    hosts_nodes = True


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[HostingEstate]:
    with built_estate(build_site, packages, LOGS / "test_on_hosts", HostingEstate) as made:
        yield made


@pytest.fixture(scope="module")
def zone(site: Site, pytestconfig: pytest.Config) -> Zone:
    return Zone(site.estate, None, pytestconfig.stash.setdefault(FIGURES, []))


def wait_for_failover(estate: Estate, former: str) -> None:
    wait_for_other_leader(estate, former)
    # A server that led for a moment keeps the address until its hook has announced it for 10 s.
    wait_until("one holder of the virtual IP", lambda: estate.vip_holders() == [estate.leader()])


def require_recovered(site: Site, zone: Zone) -> None:
    """Only the nodes serve, although the old installations have been booted too."""
    estate, servers = zone.estate, zone.estate.addresses("a")
    wait_whole(estate, "a", timeout_s=TIMEOUT_S)
    assert [address for address in estate.running() if estate.raft(address)] == servers
    wait_until("one holder of the virtual IP", lambda: estate.vip_holders() == [estate.leader()])
    zone.require_writes(servers)
    require_consistent(site)


def test_adopt(site: Site, administrator: Administrator):
    front_ends = site.estate.addresses(HAND_BUILT)
    require_consistent(site)
    adopted = administrator.adopt("--version", LATEST, upgrades_hosts=True)
    assert "`apt-get install podman`" in " ".join(adopted.out.split())
    administrator.accept_proposals()
    with administrator.edit() as settings:
        assert settings["platform"]["hosts"] == front_ends
        assert settings["platform"]["volumes"] == [f"{SHARED}:{SHARED}"]
        # Beside Ceph, each canary VM takes minutes.
        del settings["verify"]
    administrator.onebaton("bake")
    administrator.onebaton("rehearse", status=REFUSED)
    administrator.install_podman(*front_ends)


def test_rehearse(administrator: Administrator):
    administrator.onebaton("rehearse")
    administrator.onebaton("doctor")
    administrator.onebaton("plan", status=CHANGES)


def test_cut_over(site: Site, zone: Zone, administrator: Administrator):
    with zone.under_writes("cut-over onto the old machines", vip_hz=2.0):
        administrator.onebaton("rollout")
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
    assert len({*find_hosts(site.estate).values()}) == 3


def test_finalize(site: Site, zone: Zone, administrator: Administrator):
    with zone.under_writes("finalize", vip_hz=2.0):
        finalized = " ".join(administrator.onebaton("finalize", "--yes").out.split())
        removal = re.search(r"`(apt-get remove [^`]+)`", finalized)[1]
        site.estate.sh(site.estate.addresses(HAND_BUILT)[0], f"{removal} --yes")
    zone.verify("a", LATEST, led_by=["a"])


def test_the_worst_election(site: Site, zone: Zone):
    require_tcp_timeouts(zone.estate, zone.estate.leader())
    require_guarded_election(zone.estate, zone.estate.addresses("a"))
    require_recovered(site, zone)


def test_the_leaders_host_is_restarted(site: Site, zone: Zone):
    estate = zone.estate
    host = find_hosts(estate)[estate.name_of(leader := estate.leader())]
    with zone.under_writes("restart of the leader's host"):
        switch_off(host, is_graceful=True)
        wait_for_failover(estate, leader)
        switch_on(f"onebaton-{estate.name}", host)
        wait_until("the node's return", lambda: estate.raft(leader), timeout_s=TIMEOUT_S)
    require_recovered(site, zone)


def test_the_leaders_host_is_destroyed_and_replaced(
    site: Site, zone: Zone, administrator: Administrator, packages: Packages
):
    estate = zone.estate
    host = find_hosts(estate)[node := estate.name_of(leader := estate.leader())]
    lost, spare = (f"{estate.net}.{MACHINES[n]}" for n in (host.rpartition("-")[2], "spare"))
    add_machines(estate, packages, ["spare"], roles={"spare": HOST})
    with zone.under_writes("loss of the leader's host"):
        PODMAN.remove(host)
        wait_for_failover(estate, leader)
        with administrator.edit() as settings:
            hosts = settings["platform"]["hosts"]
            hosts[hosts.index(lost)] = spare
        administrator.onebaton("replace", node, "--yes")
    assert find_hosts(estate)[node] == f"{estate.name}-spare"
    require_recovered(site, zone)


@pytest.mark.parametrize("is_graceful", [True, False])
def test_all_hosts_are_restarted(site: Site, zone: Zone, administrator: Administrator, is_graceful):
    hosts = find_hosts(zone.estate).values()
    with zone.under_writes(f"{'restart' if is_graceful else 'crash'} of all hosts"):
        switch_off(*hosts, is_graceful=is_graceful)
        switch_on(f"onebaton-{zone.estate.name}", *hosts)
    require_recovered(site, zone)
    administrator.onebaton("verify")
    administrator.onebaton("drift")
