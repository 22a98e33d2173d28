"""7.4.0 to 7.6 and back. Each test starts from the result of the previous one."""

import pytest
from tests.real.administrator import REFUSED, Administrator
from tests.real.estate import HAND_BUILT
from tests.real.in_use import operations
from tests.real.in_use.site import SYSTEM
from tests.real.next_series.journey import FORMER, MOVED, RULES, Journey
from tests.real.on_files.site import FileSite
from tests.real.on_files.using import adopt_as_hosts
from tests.real.packages import NEXT

pytestmark = pytest.mark.timeout(3600)
FROM = "7.4.0"
NETWORK = """NAME = six\nVN_MAD = bridge\nBRIDGE = six
AR = [ TYPE = IP6_STATIC, IP6 = "2001:db8::1", PREFIX_LENGTH = 48, SIZE = 20 ]"""


def add_router(site: FileSite, name: str) -> None:
    """The migrator rewrites the NICs of such a router and of its VM."""
    nic = "NIC = [ NETWORK = six, FLOATING_IP = YES, FLOATING_ONLY = YES, MODEL = virtio ]"
    router = site.call("vrouter.allocate", f"NAME = {name}\n{nic}")
    site.call("vrouter.instantiate", router, 1, site.find("template", "router"), name, True, "")
    site.complete(operations.place(site, site.find("vm", name, -1), SYSTEM))


def read_addresses(site: FileSite, attribute: str, *routers: str) -> list[str | None]:
    """Of each router, and then of each one's VM."""
    found = [site.read("vrouter", site.find("vrouter", name)) for name in routers]
    found += [site.read("vm", site.find("vm", name, -1)) for name in routers]
    return [one.findtext(f"TEMPLATE/NIC/{attribute}") for one in found]


def test_users_fill_the_cloud(journey: Journey):
    journey.start_vm("sealed", 0, has_tpm=True)
    journey.start_vm("plain", 1, has_tpm=False)
    journey.site.call("vn.allocate", NETWORK, -1)
    add_router(journey.site, "old-router")
    journey.power_cycle()


def test_a_rollout_that_leaves_the_hosts_is_refused(administrator: Administrator):
    adopt_as_hosts(administrator, NEXT)
    with administrator.edit() as settings:
        settings["hypervisors"]["upgrade"] = False
    assert (
        "every operation on a VM would fail" in administrator.onebaton("plan", status=REFUSED).err
    )
    with administrator.edit() as settings:
        settings["hypervisors"]["upgrade"] = True


def test_before_the_cut(journey: Journey, administrator: Administrator):
    administrator.onebaton("rollout", "--until", "held")
    administrator.onebaton("hypervisors", "upgrade")
    journey.require_hosts(NEXT, FROM, FORMER)


def test_cut_over(journey: Journey):
    journey.change_leader("cut-over", "rollout", led_by=[HAND_BUILT, "a"], release=NEXT)
    journey.require_hosts(NEXT, NEXT, MOVED)
    assert read_addresses(journey.site, "VROUTER_IP6", "old-router") == ["2001:db8::1"] * 2


def test_roll_back(journey: Journey):
    site = journey.site
    add_router(site, "new-router")
    journey.start_vm("sealed-later", 1, has_tpm=True)
    addresses = read_addresses(site, "VROUTER_IP6", "old-router", "new-router")
    journey.change_leader("rollback", "rollback", "--yes", led_by=["a", HAND_BUILT], release=FROM)
    journey.require_hosts(NEXT, FROM, FORMER)
    assert read_addresses(site, "IP6", "old-router", "new-router") == addresses


def test_after_abort(journey: Journey, administrator: Administrator):
    administrator.onebaton("abort", "--yes")
    journey.require_hosts(NEXT, FROM, FORMER)


def test_with_the_packages_rules_alone_the_state_is_lost(journey: Journey):
    journey.hosts.sh(0, f"rm {RULES}")
    with pytest.raises(AssertionError, match="the vTPM of VM 0"):
        journey.power_cycle()
    assert f"{FORMER}/vtpm_setup" in journey.list_refusals()[0]
