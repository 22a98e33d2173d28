"""The cloud with Ceph gets a staging clone of the next release, and then a pull request for it.

Each test starts from the result of the previous one.
"""

import time
from collections.abc import Iterator

import pytest
from tests.e2e.forge import Forge, open_forge
from tests.e2e.listening import BETWEEN, Capture
from tests.e2e.podman_hosts import HOST
from tests.e2e.routes import route
from tests.e2e.running import wait_until
from tests.real.administrator import Administrator
from tests.real.cloud import MONITORED
from tests.real.conftest import FIGURES
from tests.real.estate import FRONT_ENDS, HAND_BUILT, MACHINES, CloneEstate
from tests.real.hand_built import add_machines
from tests.real.in_use import operations
from tests.real.in_use.site import PASSWORD, USER, Site, build_site
from tests.real.in_use.using import in_use
from tests.real.in_use.workload import Workload
from tests.real.lab import LOGS, Place, built_estate
from tests.real.packages import FIRST, LATEST, Packages
from tests.real.test_on_hosts import HostingEstate
from tests.real.zone import Zone

pytestmark = pytest.mark.timeout(3600)

PLACE = Place("real-staging", "staged", "10.201.72")
NET = "10.202.2"
SUBNET, WORK_S = f"{NET}.0/28", 120


@pytest.fixture(scope="module")
def estate(packages: Packages) -> Iterator[HostingEstate]:
    with built_estate(build_site, packages, LOGS / "test_staging", HostingEstate, PLACE) as made:
        add_machines(made, packages, ["spare"], roles={"spare": HOST})
        with route(SUBNET, "via", f"{made.net}.90"):
            yield made


@pytest.fixture(scope="module")
def zone(site: Site, pytestconfig: pytest.Config) -> Zone:
    return Zone(site.estate, None, pytestconfig.stash.setdefault(FIGURES, []))


@pytest.fixture(scope="module")
def staging(estate: HostingEstate) -> Site:
    return Site(CloneEstate.of(estate, "staging", NET))


@pytest.fixture(scope="module")
def forge(estate: HostingEstate, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Forge]:
    with open_forge("github", estate, tmp_path_factory.mktemp("forge")) as opened:
        yield opened


def test_adopt(site: Site, administrator: Administrator):
    estate, net = site.estate, site.estate.net
    administrator.install_podman(*estate.addresses(HAND_BUILT))
    administrator.adopt(upgrades_hosts=True)
    administrator.accept_proposals()
    # Production does not store the password of a user of LDAP.
    (password := estate.folder / "tenant_password").touch(0o600)
    password.write_text(PASSWORD)
    router = {"address": f"{net}.90", "clients": [f"{net}.1/32"]}
    with administrator.edit() as settings:
        del settings["verify"]
        settings["stages"] = {"approve": ["cut"]}
        settings["clones"] = {
            "subnets": [SUBNET],
            "router": router | {"host": f"{net}.{MACHINES['spare']}"},
            "users": {USER: {"file": password.name}},
            "hooks": ["billing"],
        }


def test_users_work_in_the_clone_and_production_sees_nothing(site, staging, administrator):
    estate = site.estate
    machines = [f"{estate.name}-{name}" for name in (*FRONT_ENDS, "kvm1", "kvm2", "storage")]
    with Capture(machines, SUBNET, f"{estate.net}.0/24", estate.folder) as capture:
        administrator.onebaton("clone", "staging", "--version", LATEST)
        assert staging.call("system.version") == LATEST
        staging.wait_for_flow()
        with Workload(staging, seed=1, starting_s=0) as workload:
            time.sleep(WORK_S)
        wait_until("the last operations", lambda: not workload.list_unanswered())
        administrator.onebaton("clone", "check", "staging")
    administrator.transcript.with_name("workload.log").write_text(f"{workload.count_outcomes()}\n")
    assert workload.refusals == []
    assert {request.outcome for request in workload.requests} == {operations.COMPLETED}
    kinds = {request.kind for request in workload.requests}
    assert kinds >= {"deploy", "power off", "migrate", "terminate", "create image", "scale"}
    # The connections of this machine prove that the capture works.
    packets = capture.packets()
    assert packets
    assert [p for p in packets if not (p.startswith(BETWEEN) and f" {estate.net}.1." in p)] == []


def test_the_clone_has_productions_capacity_and_objects(site: Site, staging: Site):
    for number in (0, 1):
        real, simulated = site.read("host", number), staging.read("host", number)
        for name in ("MAX_CPU", "MAX_MEM"):
            assert simulated.findtext(f".//{name}") == real.findtext(f".//{name}")
        assert simulated.findtext("STATE") == MONITORED
    wait_until("monitoring", lambda: staging.read("host", 0).findtext(".//CAPACITY/FREE_MEMORY"))
    added = staging.call("host.allocate", "added", "kvm", "kvm", -1)
    wait_until("a new host", lambda: staging.read("host", added).findtext(".//MAX_CPU") != "0")
    guest = staging.find("vm", "guest", -1)
    operations.migrate(staging, guest).require_completed(staging)
    reporting = "CPU = 0.1\nMEMORY = 32\nCONTEXT = [ TOKEN = YES, REPORT_READY = YES ]"
    vm = staging.call("vm.allocate", reporting, False)
    wait_until("a guest's report", lambda: staging.read("vm", vm).findtext(".//READY") == "YES")
    assert "started" in staging.estate.sh(f"{NET}.3", "cat /var/lib/one/billing.log")
    site.require_guest_reporting()


def test_the_clone_is_destroyed(administrator: Administrator):
    administrator.onebaton("clone", "destroy", "staging", "--yes")


def test_the_pull_request_rehearses_and_plans(forge: Forge):
    assert forge.push(f"version: {FIRST}", f"version: {LATEST}"), forge.log
    assert "the packages of 2 hosts in 2 waves" in forge.comment()


def test_its_merge_waits_for_the_approval(site: Site, forge: Forge):
    assert forge.merge(), forge.log
    assert site.call("system.version") == FIRST


def test_it_is_approved_and_finalized(site: Site, zone: Zone, forge: Forge):
    with in_use(site, zone, "cut-over by a pull request", seed=2, may_idle=True):
        assert forge.start("continue"), forge.log
    assert forge.start("finalize"), forge.log
    zone.verify("a", LATEST, led_by=[HAND_BUILT, "a"])
